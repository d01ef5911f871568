/* SPDX-License-Identifier: MIT */
#include "fs/cli/run/oom.h"

#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/proc.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

/* The oom_score_adj of every command, so that the largest command is killed
 * first. A process with the default score is killed earlier only if it is
 * larger by half of all memory. */
#define SCORE	   500
#define SCORE_TEXT "500"
#define CACHE_MS   1000

static struct {
	uint64_t n_killed, read_ms;
} cache;

void oom_raise_score(void)
{
	char text[8] = "";
	int fd = open("/proc/self/oom_score_adj", O_RDWR | O_CLOEXEC);

	if (fd < 0)
		return;
	if (read(fd, text, sizeof(text) - 1) > 0 &&
	    strtol(text, NULL, 10) < SCORE)
		(void)!pwrite(fd, SCORE_TEXT, strlen(SCORE_TEXT), 0);
	close(fd);
}

static uint64_t read_kill_count(void)
{
	static const char name[] = "\noom_kill ";
	struct text stat = {0};
	const char *at = cli_read_file(-1, "/proc/vmstat", &stat) == 0
				 ? strstr(stat.base, name)
				 : NULL;

	if (at != NULL)
		cache.n_killed = strtoull(at + strlen(name), NULL, 10);
	cache.read_ms = boot_ms();
	text_finish(&stat);
	return cache.n_killed;
}

uint64_t oom_count(void)
{
	return cache.read_ms != 0 && boot_ms() < cache.read_ms + CACHE_MS
		       ? cache.n_killed
		       : read_kill_count();
}

/* Also accept exit status 137, with which a shell reports that its child was
 * killed. */
bool oom_has_killed(int status, uint64_t n_before)
{
	return proc_exit_status(status) == 128 + SIGKILL &&
	       read_kill_count() > n_before;
}
