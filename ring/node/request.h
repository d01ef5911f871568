/* SPDX-License-Identifier: MIT */
/* The requests of this node: request.c says what becomes of them. Included by
 * ring_impl.h only. */
#ifndef RING_NODE_REQUEST_H
#define RING_NODE_REQUEST_H

#include "ring/machine/machine.h"
#include "ring/node/send_window.h"

#define GATHER_MS	2 /* see send.c */
#define REQUEST_CHANCES 2 /* see request_has_chance() */

/* The life that an operation means, and its place in its request. */
struct op_place {
	uint64_t id;
	size_t at;
};

/* A request, from its submission until its answer is applied. */
struct ring_pending {
	struct ring_request *req; /* NULL: no caller waits any more */
	uint64_t seq, deadline_ms;
	uint64_t expires_ms; /* the deadline by the log's time; 0: unknown */
	/* The bytes in flight just after it was first sent, and since when they count as on their
	 * way: earlier ones have made progress since the last result. */
	size_t n_in_flight;
	uint64_t tried_ms;
	/* For transit.c, about its latest copy. */
	uint64_t sent_ms;
	uint64_t undelivered_ms; /* it had not arrived before this time */
	uint64_t moving_ms;	 /* nor had its connection stalled */
	uint64_t stream_end;	 /* traffic.n_queued after it; 0: not known */
	bool is_relayed;	 /* see ring_is_relayed() */
	bool is_early;		 /* the leader may not have been ready for it */
	/* The log's time when it should have reached the leader; see request_has_chance(). */
	uint64_t arrived_log_ms;

	uint64_t corked_ms;    /* until then it waits for another request */
	bool sent;	       /* to the present leader, or proposed by it, in
			     * this term */
	bool tried;	       /* in some term: it may be in the log */
	bool late;	       /* the deadline has passed */
	bool is_adopted;       /* it was sent before its caller began */
	bool is_urgent;	       /* see request_expedite() */
	bool keeps_order;      /* it was found unable to overtake; see send.c */
	bool was_held;	       /* it had to wait for the window; see send.c */
	bool has_fixed_expiry; /* see request_postpone() */
	uint8_t n_repeats;  /* because it seemed lost, since its last result */
	uint8_t n_expiries; /* how often it reached the log too late */
	uint8_t n_refusals; /* see may_be_withdrawn() */
	bool in_doubt;	    /* a store has replaced entries that may have held
			     * its answer */
	bool last_of_batch; /* when this one is answered, one message less is
			     * in flight */
	struct ring_pending *next, **at; /* at: what points to it */
	size_t bytes;			 /* of names and notes */
	struct op_place *by_life;	 /* one for each operation, sorted */
	size_t n_ops;
	/* A copy; behind it are by_life, and the names and notes. */
	struct ring_op ops[];
};

struct requests {
	struct ring_pending *first, **tail;	/* by seq */
	struct ring_request *done, **done_tail; /* answered, but the callers
						 * were not told yet */
	struct refusal *refusals; /* by the id of the key; see refusals.c */
	size_t n_refusals_kept;	  /* when they were last pruned */
	uint64_t next_seq;
	uint64_t latest_ms; /* when the newest one was submitted */
	uint64_t gather_ms; /* until then, send.c gathers requests */
	uint64_t send_ms;   /* when those that it holds back are due */
	unsigned in_flight; /* messages to the leader, not yet answered */
	size_t n_abandoned; /* pending requests without a waiting caller */
	size_t n_taking;    /* operations that may take a key away */
	struct send_window window;
	uint64_t
		busy_ms; /* the last result, or the end of the last idle time */
	bool stalled;	 /* one timed out, none was answered since */
};

void request_submit(struct ring *r, struct ring_request *req);
void request_abandon(struct ring *r, struct ring_request *req);
/* Check a new request. If it cannot be accepted just now, answer it and return
 * false. */
bool request_accept(struct ring *r, struct ring_request *req);
/* Return why req cannot be accepted just now, or 0. */
int request_refusal(const struct ring *r, const struct ring_request *req);
bool request_needs_higher_level(const struct ring *r,
				const struct ring_pending *p);
struct ring_pending *request_copy(const struct ring *r,
				  struct ring_request *req);
/* Answer req. A request without a cb belongs to a part of the ring, which
 * checks is_answered itself. */
void request_answer(struct ring *r, struct ring_request *req, int rc);
struct ring_request *request_take_done(struct ring *r);
/* Get the first request that was never sent, or NULL. No later one was sent either. */
struct ring_pending *request_first_untried(const struct ring *r);
/* Move p ahead of head, which is p or an earlier request, and was never sent. p then waits
 * neither for the window nor for other requests to share its commit. */
void request_expedite(struct ring *r, struct ring_pending *p,
		      struct ring_pending *head);
/* Find the key with the name of op, in its queue. */
struct ring_key *request_key(const struct ring *r, const struct ring_op *op);
void request_run(struct ring *r);
uint64_t request_next_ms(const struct ring *r);
void request_destroy(struct ring *r); /* answers all remaining requests */

struct ring_pending *request_find(const struct ring *r, uint64_t seq);
void request_on_answer(struct ring *r, struct ring_pending *p, int rc,
		       const struct machine_answer *answers, size_t n);
/* Has operation i of p left behind a key that no caller wants? */
bool request_is_unwanted(const struct ring *r, const struct ring_pending *p,
			 size_t i, const struct machine_answer *a);
/* Hide key if a pending operation may take it away from this node. */
void request_hide(struct ring *r, const struct ring_key *key);
void request_hide_all(struct ring *r); /* ... and all other such keys */
/* Can a request that is not answered yet, other than except, have created
 * key? */
bool request_may_have_made(const struct ring *r, const struct ring_key *key,
			   const struct ring_pending *except);
void request_set_deadline(const struct ring *r, struct ring_pending *p);
void request_set_unsent(struct ring *r, struct ring_pending *p);
void request_unsend(struct ring *r); /* there is another leader */
void request_repeat(struct ring *r, struct ring_pending *p); /* it seems lost */
/* Return whether the latest copy of p may postpone its deadline. A broken connection or a
 * change of route costs a copy each, but a leader that drops all must cause a timeout. */
static inline bool request_has_chance(const struct ring_pending *p)
{
	return p->n_repeats <= REQUEST_CHANCES;
}
/* Begin the timeout of p again. Its later copies also expire later, unless no caller waits
 * or has_fixed_expiry is set. */
void request_postpone(const struct ring *r, struct ring_pending *p);
/* Get the time that p has in addition to op_timeout_ms, because it is so large. */
uint64_t request_upload_ms(const struct ring *r, const struct ring_pending *p);
/* Estimate the size of p in a message or an entry. */
size_t request_bytes(const struct ring_pending *p);
/* Get the size of all requests that were sent, and have no result. */
size_t request_bytes_in_flight(const struct ring *r);
/* The requests from p up to, but not including, end were sent to the leader
 * (is_message) or proposed in an entry. */
void request_mark_sent(struct ring *r, struct ring_pending *p,
		       const struct ring_pending *end, bool is_message);
/* This node's life is over: fail all pending requests. is_known: the log showed
 * the end itself, so unanswered requests had no effect. Otherwise (a store was
 * loaded) they may have had one. */
void request_life_over(struct ring *r, bool is_known);
/* Another node's store has replaced entries, and any answers in them. */
void request_doubt(struct ring *r);

#endif
