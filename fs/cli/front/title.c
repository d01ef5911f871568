/* SPDX-License-Identifier: MIT */
/* The traditional way to set a title overwrites the arguments and the
 * environment, but ringfs reads the environment of its other processes.
 * PR_SET_MM_MAP instead points the kernel to a new buffer, and needs no
 * privilege. */
#include "fs/cli/front/title.h"

#include <fcntl.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "gossip/base/proc_stat.h"
#include "gossip/base/text.h"

static pid_t first_pid;
static struct text arguments, title;

static void read_proc(const char *path, struct text *out)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	char bytes[4096];
	ssize_t n = 0;

	if (fd < 0)
		return;
	while ((n = read(fd, bytes, sizeof(bytes))) > 0)
		text_add(out, bytes, (size_t)n);
	close(fd);
}

/* Make words the contents of /proc/self/cmdline. PR_SET_MM_MAP sets all addresses of
 * the memory layout at once, so the others are read from /proc and passed unchanged. If
 * one cannot be read, it is 0, and the kernel rejects the call. */
static int set_cmdline(const struct text *words)
{
	struct text stat = {0};

	read_proc("/proc/self/stat", &stat);
	text_add(&stat, "", 1);
	struct prctl_mm_map map = {
		.start_code = proc_stat_number(stat.base, PROC_START_CODE),
		.end_code = proc_stat_number(stat.base, PROC_END_CODE),
		.start_data = proc_stat_number(stat.base, PROC_START_DATA),
		.end_data = proc_stat_number(stat.base, PROC_END_DATA),
		.start_brk = proc_stat_number(stat.base, PROC_START_BRK),
		.start_stack = proc_stat_number(stat.base, PROC_START_STACK),
		.arg_start = (uintptr_t)words->base,
		.arg_end = (uintptr_t)words->base + words->len,
		.env_start = proc_stat_number(stat.base, PROC_ENV_START),
		.env_end = proc_stat_number(stat.base, PROC_ENV_END),
		.exe_fd = UINT32_MAX};

	text_finish(&stat);
	/* Read the program break last, because free() may move it. */
	map.brk = (uintptr_t)sbrk(0);
	return prctl(PR_SET_MM, PR_SET_MM_MAP, &map, sizeof(map), 0);
}

void title_enable(void)
{
	first_pid = getpid();
	read_proc("/proc/self/cmdline", &arguments);
}

void title_set(const char *role)
{
	struct text words = {0};
	size_t head = 0;

	for (int n_words = 0; n_words < 2; head++) {
		if (head == arguments.len)
			return;
		n_words += arguments.base[head] == '\0';
	}
	text_add(&words, arguments.base, head);
	text_printf(&words, "[%s]", role);
	text_add(&words, arguments.base + head - 1, arguments.len - head + 1);
	if (set_cmdline(&words) < 0) {
		text_finish(&words);
		return;
	}
	text_finish(&title);
	title = words;
}

void title_set_if_forked(const char *role)
{
	if (getpid() != first_pid)
		title_set(role);
}
