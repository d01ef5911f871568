/* SPDX-License-Identifier: MIT */
/* Loaded into a verb that runs commands. Once a process has sent SIGTERM, each
 * process whose id is the name of a file in the folder RINGFS_VANISH dies at the
 * worst moment: after it was found, and before its children are. */
#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool has_signalled;

int kill(pid_t pid, int sig)
{
	has_signalled |= sig == SIGTERM;
	return (int)syscall(SYS_kill, pid, sig);
}

static bool has_children(long pid)
{
	char path[64], byte;

	(void)snprintf(path, sizeof(path), "/proc/%ld/task/%ld/children", pid,
		       pid);
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return false;
	bool has = read(fd, &byte, 1) == 1;

	close(fd);
	return has;
}

static void vanish(long pid)
{
	const char *folder = getenv("RINGFS_VANISH");
	char path[4096];

	(void)snprintf(path, sizeof(path), "%s/%ld", folder ? folder : "", pid);
	if (unlink(path) < 0)
		return;
	kill((pid_t)pid, SIGKILL);
	while (has_children(pid))
		poll(NULL, 0, 1);
	poll(NULL, 0, 10); /* it becomes a zombie right after that */
}

DIR *opendir(const char *name)
{
	static const char proc[] = "/proc/";

	if (has_signalled && strncmp(name, proc, strlen(proc)) == 0)
		vanish(strtol(name + strlen(proc), NULL, 10));
	int fd = open(name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd < 0 ? NULL : fdopendir(fd);
}
