/* SPDX-License-Identifier: MIT */
#include "fs/cli/work/holds.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Holds are numbered from the newest, so closing the oldest ones does not
 * renumber the others, however late the daemon learns of it. */
static void close_oldest(struct holds *h, size_t n)
{
	for (size_t i = 0; i < n; i++)
		close(h->fds[i]);
	h->n_open -= n;
	h->n_used = 0;
	memmove(h->fds, h->fds + n, h->n_open * sizeof(*h->fds));
}

int holds_refill(struct holds *h, int session, size_t n)
{
	char path[sizeof("/proc/self/fd/-2147483648")];

	assert(n <= HOLDS_MAX);
	close_oldest(h, h->n_used);
	(void)snprintf(path, sizeof(path), "/proc/self/fd/%d", session);
	while (h->n_open < n) {
		int fd = open(path, O_RDONLY | O_SYNC | O_CLOEXEC);

		if (fd < 0)
			return -errno;
		h->fds[h->n_open++] = fd;
	}
	return 0;
}

struct taken_hold holds_take(struct holds *h)
{
	unsigned nth = (unsigned)holds_n_unused(h);

	return (struct taken_hold){nth > 0 ? h->fds[h->n_used++] : -1, nth};
}

void holds_close(struct holds *h)
{
	close_oldest(h, h->n_open);
}
