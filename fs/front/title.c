/* SPDX-License-Identifier: MIT */
/* The traditional way to set a title overwrites the arguments and the
 * environment, but ringfs reads the environment of its other processes.
 * PR_SET_MM_MAP instead points the kernel to a new buffer, and needs no
 * privilege. */
#include "fs/front/title.h"

#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "gossip/base/text.h"

/* Fields of /proc/PID/stat, numbered as in proc(5). */
enum {
	STAT_NAME = 2,
	STAT_START_CODE = 26,
	STAT_END_CODE,
	STAT_START_STACK,
	STAT_START_DATA = 45,
	STAT_END_DATA,
	STAT_START_BRK,
	STAT_ENV_START = 50,
	STAT_ENV_END,
	N_STAT
};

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

static void read_stat(uint64_t fields[N_STAT])
{
	struct text line = {0};

	read_proc("/proc/self/stat", &line);
	text_add(&line, "", 1);
	const char *at = strrchr(line.base, ')');

	for (int i = STAT_NAME; i < N_STAT && at != NULL; i++) {
		fields[i] = strtoull(at, NULL, 10);
		at = strchr(at + 1, ' ');
	}
	text_finish(&line);
}

/* The call sets all addresses at once, so the others must be passed unchanged.
 * The kernel rejects it if one of them could not be read and is 0. */
static int show(const struct text *words)
{
	uint64_t fields[N_STAT] = {0};

	read_stat(fields);
	struct prctl_mm_map map = {.start_code = fields[STAT_START_CODE],
				   .end_code = fields[STAT_END_CODE],
				   .start_data = fields[STAT_START_DATA],
				   .end_data = fields[STAT_END_DATA],
				   .start_brk = fields[STAT_START_BRK],
				   .brk = (uintptr_t)sbrk(0),
				   .start_stack = fields[STAT_START_STACK],
				   .arg_start = (uintptr_t)words->base,
				   .arg_end =
					   (uintptr_t)words->base + words->len,
				   .env_start = fields[STAT_ENV_START],
				   .env_end = fields[STAT_ENV_END],
				   .exe_fd = UINT32_MAX};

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
	if (show(&words) < 0) {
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
