/* SPDX-License-Identifier: MIT */
/* The daemon's connection to its holder (holder.h). If the holder exits or is outdated,
 * another one is started and given the mount. Thread: the loop. */
#ifndef FS_DAEMON_HOLDER_LINK_H
#define FS_DAEMON_HOLDER_LINK_H

#include <uv.h>

#include "fs/daemon/holder/holder.h"

struct holder_link {
	char *path; /* socket path; the owner frees it */
	int socket; /* -1: not connected */
	/* The mount to send to a holder. The descriptors are borrowed. The holder
	 * gets a clone of ours.device. */
	struct holding ours;
	bool is_held;	     /* the holder has the mount */
	unsigned n_failures; /* consecutive failed connections */
	uint8_t version;     /* the holder's HOLDER_VERSION */
	bool has_replaced;   /* an outdated holder was replaced */
	/* The daemon was told to stop. It starts no holder any more, because that one
	 * would have missed a signal that was meant for all processes. */
	bool is_ending;
	bool is_started, is_stopped;
	uv_poll_t poll; /* open while is_started and socket >= 0 */
	uv_timer_t timer;
};

/* The socket is STATE/holder, unless $RINGFS_HOLDER names the socket of a holder
 * that systemd starts. */
void holder_link_init(struct holder_link *l, const char *state_dir);

/* Ask a running holder for the mount at dir, and block for a few seconds at most.
 * On success, callers in the mount wait until this daemon serves them, and
 * holding_finish() releases out. False: no holder has that mount. */
bool holder_link_take(struct holder_link *l, const char *dir,
		      struct holding *out);

/* Close the connection without adopting the mount. After holder_link_start(), use
 * holder_link_stop() instead. */
void holder_link_decline(struct holder_link *l);

/* Send l->ours to the holder, and to any holder that replaces it. The first call
 * creates libuv handles, which must be closed with the loop. Call this again
 * after replacing the journal. */
void holder_link_start(struct holder_link *l, uv_loop_t *loop);

/* Return whether the holder has the mount, or could not be started. */
bool holder_link_is_settled(const struct holder_link *l);

/* Return whether a holder has the mount, even if the loop has not seen its end yet. */
bool holder_link_is_held(const struct holder_link *l);

/* Close the connection, so that the holder answers callers. */
void holder_link_stop(struct holder_link *l);

/* Return a new nonblocking descriptor of the same FUSE connection, with its own
 * requests; or a negative errno. */
int holder_clone_device(int device);

#endif
