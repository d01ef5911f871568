/* SPDX-License-Identifier: MIT */
/* The rules of one open file of `take`. This core does no I/O.
 *
 *   IDLE -- poll or read --> ASKING -- a key --> RESERVED -- read --> DELIVERED
 *     ^                        |                    |
 *     +------------------------+--------------------+
 *        withdrawn, or refused   withdrawn, or the reservation has expired
 *
 * Only a delivered key counts as an attempt. A file delivers at most one key, so that
 * reads at different offsets never mix two paths. */
#ifndef FS_KEYS_TAKE_CORE_H
#define FS_KEYS_TAKE_CORE_H

#include <stdint.h>

/* How long a key stays reserved for a worker that has not started on it. The worker
 * may be suspended, as by ^Z. worker.c then returns the key, and applies the same
 * limit to sessions and shared locks. */
#define TAKE_RESERVED_MS 5000

enum take_state {
	TAKE_IDLE,
	TAKE_ASKING,
	TAKE_RESERVED,
	TAKE_DELIVERED,
};

enum take_event {
	TAKE_ON_POLL,	 /* also a read that would return no byte of the path */
	TAKE_ON_READ,	 /* a read of any part of the path */
	TAKE_ON_KEY,	 /* the request has got a key */
	TAKE_ON_REFUSAL, /* the request has ended without a key */
	TAKE_ON_WITHDRAW, /* a close, or the reserved key cannot be delivered */
};

/* The actions that the caller of take_core_step() must perform, in this order. */
enum take_action {
	TAKE_CANCEL = 1 << 0,  /* end the request */
	TAKE_RETURN = 1 << 1,  /* offer the key again, without a failure */
	TAKE_ASK = 1 << 2,     /* request one key */
	TAKE_DELIVER = 1 << 3, /* begin the attempt */
};

/* Initialize with {0} when the file is opened. */
struct take_core {
	enum take_state state;
	uint64_t until_ms; /* the end of the reservation */
};

/* Apply an event. Returns a bit set of enum take_action. */
unsigned take_core_step(struct take_core *core, enum take_event event,
			uint64_t now_ms);

#endif
