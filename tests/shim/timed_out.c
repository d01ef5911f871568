/* SPDX-License-Identifier: MIT */
/* Loaded into `ringfs submit`: its second batch is lost, as if the commit had timed out. */
#include <dlfcn.h>
#include <errno.h>
#include <unistd.h>

/* A batch is written in one call, and nothing else is as long. */
#define BATCH_BYTES_MIN 100000

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
ssize_t write(int fd, const void *bytes, size_t n)
{
	static unsigned n_batches;
	ssize_t (*real)(int, const void *, size_t);

	*(void **)&real = dlsym(RTLD_NEXT, "write");
	if (n >= BATCH_BYTES_MIN && ++n_batches == 2) {
		errno = ETIMEDOUT;
		return -1;
	}
	return real(fd, bytes, n);
}
