/* SPDX-License-Identifier: MIT */
/* The holds (fs/ctl/hold.h) that a worker has opened for its next commands.
 *
 * Each open and each last close of a hold wakes the daemon, which is a large part
 * of the cost of a short command. So holds are opened and closed in batches. The
 * worker may keep a hold after its command has ended, because a hold has no
 * effect while the session is open. */
#ifndef FS_CLI_WORK_HOLDS_H
#define FS_CLI_WORK_HOLDS_H

#include <stddef.h>

#define HOLDS_MAX 24

/* A zeroed struct is empty. */
struct holds {
	int fds[HOLDS_MAX]; /* oldest first */
	size_t n_open;
	size_t n_used; /* the oldest ones, which holds_take() has returned */
};

struct taken_hold {
	int fd;	      /* -1 if no hold was left */
	unsigned nth; /* for `begin`: 1 is the newest hold, and 0 is none */
};

static inline size_t holds_n_unused(const struct holds *h)
{
	return h->n_open - h->n_used;
}

/* Close the used holds, and open new ones on the descriptor session until n are
 * unused. n is at most HOLDS_MAX. Returns 0, or the negative errno of open(). */
int holds_refill(struct holds *h, int session, size_t n);

/* Return the oldest unused hold. The result is valid until the next
 * holds_refill() or holds_close(). */
struct taken_hold holds_take(struct holds *h);

void holds_close(struct holds *h);

#endif
