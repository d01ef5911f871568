/* SPDX-License-Identifier: MIT */
/* A command that is slow to stop, for tests/cli/run/stops.bats.
 *
 *   linger FOLDER NODE MS [ARG]...
 *
 * Locks the file in FOLDER that has the name of its key, writes NODE into it, and
 * runs until MS milliseconds after SIGTERM. If another command has the lock, it
 * adds a line to FOLDER.overlaps.
 *
 * Statuses: 1 it was stopped; 2 the file cannot be written; 64 usage. */
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

int main(int argc, char **argv)
{
	const char *key = getenv("RINGFS_KEY");
	char path[4096];
	sigset_t term;

	if (argc < 4 || key == NULL)
		return 64;
	sigemptyset(&term);
	sigaddset(&term, SIGTERM);
	sigprocmask(SIG_BLOCK, &term, NULL);
	(void)snprintf(path, sizeof(path), "%s/%s", argv[1], key);
	int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);

	if (flock(fd, LOCK_EX | LOCK_NB) < 0) {
		(void)snprintf(path, sizeof(path), "%s.overlaps", argv[1]);
		dprintf(open(path, O_WRONLY | O_CREAT | O_APPEND, 0644),
			"%s begins %s beside another command\n", argv[2], key);
		flock(fd, LOCK_EX);
	}
	if (dprintf(fd, "%s\n", argv[2]) < 0)
		return 2;
	while (sigwaitinfo(&term, NULL) < 0)
		continue;
	poll(NULL, 0, (int)strtol(argv[3], NULL, 10));
	return 1;
}
