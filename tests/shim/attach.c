/* SPDX-License-Identifier: MIT */
/* Loaded into a worker of a queue. If the file "hold" exists when it has attached to
 * a daemon, it writes a byte there, and waits until the file is removed. */
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define ATTACH	"worker\n"
#define STEP_MS 10

static void hold(void)
{
	int fd = open("hold", O_WRONLY | O_CLOEXEC);

	if (fd < 0)
		return;
	syscall(SYS_write, fd, "\n", 1);
	close(fd);
	while (access("hold", F_OK) == 0)
		poll(NULL, 0, STEP_MS);
}

ssize_t write(int fd, const void *buf, size_t n)
{
	ssize_t written = syscall(SYS_write, fd, buf, n);

	if (written >= (ssize_t)strlen(ATTACH) &&
	    memcmp(buf, ATTACH, strlen(ATTACH)) == 0)
		hold();
	return written;
}
