/* SPDX-License-Identifier: MIT */
/* A disk that a test can make slow, stuck or broken: loaded into a daemon by
 * LD_PRELOAD, it stands before fdatasync and fsync. The file that RINGFS_DISK
 * names says how, and is read again at every flush, and all the time during one
 * that waits:
 *
 *   ok               as the kernel does it; so is a file that is missing
 *   delay MS         so much later
 *   rate KB          later by the time that the thread's writes since its last
 *                    flush need at so many KB/s
 *   uneven           up to 30 ms later, and one time in a hundred half a second
 *   stuck            not before the file says something else
 *   error EIO        no flush, and this errno; also ENOSPC
 *
 * It calls the kernel itself, so it needs no other library. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define STEP_MS 2

/* The file's word and number, "ok" if there is none. */
static void ask(char word[16], char arg[16])
{
	const char *path = getenv("RINGFS_DISK");
	char line[64] = "";
	int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;

	word[0] = arg[0] = '\0';
	if (fd < 0)
		return;
	ssize_t n = read(fd, line, sizeof(line) - 1);

	close(fd);
	line[n > 0 ? n : 0] = '\0';
	if (sscanf(line, "%15s %15s", word, arg) < 1)
		word[0] = '\0';
}

static long uneven_ms(void)
{
	unsigned r = 0;

	getrandom(&r, sizeof(r), 0);
	return r % 100 == 0 ? 500 : r / 100 % 31;
}

/* Get how many bytes this thread has written since the last call. */
static long n_new_bytes(void)
{
	static _Thread_local long n_before;
	char text[256] = "";
	int fd = open("/proc/thread-self/io", O_RDONLY | O_CLOEXEC);
	long n = 0, before = n_before;

	if (fd < 0 || read(fd, text, sizeof(text) - 1) < 0 ||
	    sscanf(text, "rchar: %*d wchar: %ld", &n) != 1)
		abort();
	close(fd);
	n_before = n;
	return n - before;
}

/* 0, or the errno the caller gets instead of a flush. */
static int before_flush(void)
{
	const long uneven = uneven_ms();
	char word[16], arg[16];

	for (long waited_ms = 0;;) {
		long step_ms = STEP_MS;

		ask(word, arg);
		if (strcmp(word, "error") == 0)
			return strcmp(arg, "ENOSPC") == 0 ? ENOSPC : EIO;
		if (strcmp(word, "rate") == 0) {
			usleep((useconds_t)(n_new_bytes() * 1000 / atol(arg)));
			return 0;
		}
		if (strcmp(word, "delay") == 0) {
			if (waited_ms >= atol(arg))
				return 0;
			if (waited_ms + step_ms > atol(arg))
				step_ms = atol(arg) - waited_ms;
		} else if (strcmp(word, "uneven") == 0) {
			if (waited_ms >= uneven)
				return 0;
		} else if (strcmp(word, "stuck") != 0) {
			return 0;
		}
		usleep((useconds_t)step_ms * 1000);
		waited_ms += step_ms;
	}
}

static int flush(long number, int fd)
{
	errno = before_flush();
	return errno != 0 ? -1 : (int)syscall(number, fd);
}

int fdatasync(int fd)
{
	return flush(SYS_fdatasync, fd);
}

int fsync(int fd)
{
	return flush(SYS_fsync, fd);
}
