/* SPDX-License-Identifier: MIT */
/* A request on its way into the log: when it is sent again, and when it times out.
 *
 * A copy of a slow request would queue behind the original, and delay everything else. So
 * the connection is asked what has become of it:
 *
 *   the request                              is sent again
 *   may be lost with a connection            TRANSIT_REPEAT_MS after it was sent
 *   is stalled, and there is another route   likewise, on that route
 *   is not yet delivered                     never
 *   is delivered, and was passed over        TRANSIT_REPEAT_MS after its delivery
 *   went to a leader that was not ready      likewise
 *   is delivered                             when the log has not moved for a while
 *
 * A request was passed over if this node has applied an entry that the leader made after the
 * request must have reached it. Otherwise the request waits for its turn, and its timeout
 * begins again whenever the log moves.
 *
 * Every wait is bounded, however busy the log is. A sent request that makes no progress is
 * passed over, and times out. While the node's oldest request has timed out, no unsent request
 * is postponed. So these end one timeout later.
 *
 * A patient request does not time out before its patience ends. All its copies are valid until
 * then. If the first copy expired sooner, a later request could take effect before the second.
 *
 * A function of time and measurements: no I/O. delivery.c supplies them. */
#ifndef RING_NODE_TRANSIT_H
#define RING_NODE_TRANSIT_H

#include <stddef.h>

#include "gossip/base/traffic.h"

#define TRANSIT_REPEAT_MS 300
/* The log has moved when so many of its bytes were applied here, or have crossed a connection
 * of this node. A lost quorum stops both. */
#define TRANSIT_MOVE_BYTES (16u << 10)

/*	WAITING -> HELD -> SENT -> DELIVERED
 *	                    ^ |        |
 *	                    | v        |
 *	                    LOST <-----+
 *
 * HELD can be skipped. From SENT on, the request may be in the log. */
enum transit_state {
	TRANSIT_WAITING,
	TRANSIT_HELD, /* it has had to wait for the send window */
	TRANSIT_SENT, /* to the present leader, or proposed as the leader */
	TRANSIT_DELIVERED, /* the next node's kernel has acknowledged it */
	TRANSIT_LOST,	   /* it must be sent again */
};

/* Only transit.c changes this. */
struct transit_request {
	enum transit_state state;
	size_t n_bytes; /* estimated size in a message or an entry */
	/* UINT64_MAX after a timeout. The request is still repeated then, to learn its result. */
	uint64_t deadline_ms;
	uint64_t expires_ms; /* the deadline by the log's time; 0: unknown */
	uint64_t patient_until_ms;   /* it does not time out before this */
	uint64_t patient_expires_ms; /* the same by the log's time */
	bool has_fixed_expiry;
	bool has_met_election; /* see transit_on_election() */
	uint8_t n_repeats;  /* because it seemed lost, since its last result */
	uint8_t n_expiries; /* how often it reached the log too late */

	/* The latest copy. */
	bool is_relayed;
	bool is_early; /* the leader may not have been ready for it */
	uint64_t sent_ms;
	uint64_t undelivered_ms; /* it had not arrived before this time */
	uint64_t moving_ms;	 /* nor had its connection stalled */
	uint64_t stream_end;	 /* traffic.n_queued after it; 0: not known */
	/* The log's time when it should have reached the leader. */
	uint64_t arrived_log_ms;
};

/* What this node knows at the moment. */
struct transit_view {
	uint64_t now_ms;
	uint64_t log_ms;     /* the log's time; 0: unknown */
	uint64_t applied_ms; /* the log's time in the last applied entry */
	uint64_t timeout_ms;
	bool is_relayed; /* requests take a detour to the leader */
	bool has_detour; /* they could take one */
	bool is_leader_ready;
};

/* The route to the leader. */
struct transit_route {
	struct traffic traffic; /* of the first hop */
	uint64_t moved_ms;	/* when the log last moved */
	uint64_t commit_ms;	/* how long a small commit takes */
	size_t n_in_flight;	/* bytes of all sent requests */
};

/* Return whether t was ever sent, and so may be in the log. */
static inline bool transit_was_sent(const struct transit_request *t)
{
	return t->state >= TRANSIT_SENT;
}

static inline bool transit_is_under_way(const struct transit_request *t)
{
	return t->state == TRANSIT_SENT || t->state == TRANSIT_DELIVERED;
}

static inline bool transit_is_late(const struct transit_request *t)
{
	return t->deadline_ms == UINT64_MAX;
}

/* Return whether the latest copy of t may postpone deadlines. A broken connection or a
 * change of route costs a copy each, but a leader that drops all must cause a timeout. */
bool transit_has_chance(const struct transit_request *t);
/* Get the time that t has in addition to the timeout, because it is so large. */
uint64_t transit_upload_ms(const struct transit_request *t,
			   uint64_t timeout_ms);

void transit_begin(struct transit_request *t, const struct transit_view *v,
		   size_t n_bytes);
/* Let t wait for ms from now, even without a leader. With 0, t is not patient. */
void transit_set_patience(struct transit_request *t,
			  const struct transit_view *v, uint32_t ms);
/* If t is patient and has reached its deadline, give it a new one, and return true. */
bool transit_extend(struct transit_request *t, const struct transit_view *v);
/* Get the log's time after which a copy of t has no effect; 0: unknown. */
uint64_t transit_expiry_ms(const struct transit_request *t);
/* Begin the timeout again, because a new caller waits for t. */
void transit_adopt(struct transit_request *t, const struct transit_view *v);
/* Never postpone the expiry of t, and set it to expires_ms unless that is 0. */
void transit_fix_expiry(struct transit_request *t, uint64_t expires_ms);
/* t has got its result, and becomes a new request with the same deadline. */
void transit_reuse(struct transit_request *t);

void transit_on_held(struct transit_request *t);
void transit_on_sent(struct transit_request *t, const struct transit_view *v);
void transit_on_new_leader(struct transit_request *t);
/* The leader changes, and slow disks add flush_ms to that. Postpone the deadline by as much,
 * but only once. The expiry is postponed only if a caller waits. */
void transit_on_election(struct transit_request *t, uint64_t flush_ms,
			 bool has_caller);
/* The log has answered a copy of t with rc. Returns false if t must be sent again. */
bool transit_on_result(struct transit_request *t, const struct transit_view *v,
		       int rc);
/* The log has moved: postpone the deadline of t if it waits for its turn. oldest is this
 * node's oldest request. The expiry is postponed only if a caller waits. */
void transit_on_moved(struct transit_request *t, const struct transit_view *v,
		      const struct transit_request *oldest, bool has_caller);

/* Check a request that is under way. Returns when to check it again, or UINT64_MAX if it has
 * become TRANSIT_LOST. */
uint64_t transit_check(struct transit_request *t, const struct transit_view *v,
		       const struct transit_route *route);

enum transit_outlook {
	TRANSIT_HAS_LEADER,
	TRANSIT_LEADERLESS, /* for a long time */
	TRANSIT_LOG_FAILED,
};

/* Return whether t fails now, which it does only once. If it was sent, it is late afterwards. */
bool transit_time_out(struct transit_request *t, const struct transit_view *v,
		      enum transit_outlook outlook);

#endif
