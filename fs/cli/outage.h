/* SPDX-License-Identifier: MIT */
/* Waiting for the next daemon, in a subcommand that outlives a restart.
 *
 * Nothing tells a restart from a final stop, so the wait has two limits. The shorter one
 * applies while no ring is mounted and no daemon is starting, as after `ringfs umount`.
 * The caller must have no file open in the mount, which would keep it busy.
 *
 * Thread: the main one. */
#ifndef FS_CLI_OUTAGE_H
#define FS_CLI_OUTAGE_H

#include <poll.h>
#include <stdint.h>

#include "gossip/base/duration.h"

#define OUTAGE_NEVER	UINT64_MAX
#define OUTAGE_LIMIT_MS (5 * MINUTE_MS)
/* Time for a service manager to start the next daemon, if the mount has ended with the
 * last one. A longer time delays the exit after `ringfs umount`. */
#define OUTAGE_BRIEF_MS (10 * SECOND_MS)

#define OUTAGE_TEXT "the daemon has exited; waiting for it to restart"

struct outage {
	const char *verb; /* for the message at a limit; NULL: print none */
	const char *dir;  /* the mount point */
	uint64_t limit_ms, unmounted_limit_ms;
	uint64_t since_ms;   /* when it began */
	uint64_t mounted_ms; /* when there was last a mount or a daemon */
};

/* Return an outage that begins now, with the usual limits. The strings are borrowed. */
struct outage outage_begin(const char *verb, const char *dir);

/* Return whether the negative errno rc, from a call in the ring at dir, says that no
 * daemon serves it. */
bool outage_explains(const char *dir, int rc);

/* Return whether a limit has been reached, and report it if so. */
bool outage_is_too_long(struct outage *o);

/* Wait until a daemon is ready. 0; -ENOTCONN: a limit was reached; -ETIMEDOUT: boot_ms()
 * has reached end_ms; -EINTR: poll(2) has reported `wake`, whose descriptor may be -1. */
int outage_wait(struct outage *o, uint64_t end_ms, struct pollfd wake);

#endif
