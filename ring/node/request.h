/* SPDX-License-Identifier: MIT */
/* The requests of this node: request.c says what becomes of them. Included by
 * ring_impl.h only. */
#ifndef RING_NODE_REQUEST_H
#define RING_NODE_REQUEST_H

#include "ring/machine/machine.h"
#include "ring/node/send_window.h"
#include "ring/node/transit.h"

#define GATHER_MS 2 /* see send.c */

/* The life that an operation means, and its place in its request. */
struct op_place {
	uint64_t id;
	size_t at;
};

/* A request, from its submission until its answer is applied. */
struct ring_pending {
	struct ring_request *req; /* NULL: no caller waits any more */
	uint64_t seq;
	struct transit_request transit;
	/* The bytes in flight just after it was first sent, and since when they count as on their
	 * way: earlier ones have made progress since the last result. */
	size_t n_in_flight;
	uint64_t tried_ms;
	/* It cannot overtake while requests.n_ended is below this; see send.c. */
	uint64_t keeps_order_until;
	uint64_t corked_ms; /* until then it waits for another request */
	bool is_adopted;    /* it was sent before its caller began */
	bool is_urgent;	    /* see request_expedite() */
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
	uint64_t n_ended;   /* requests that have left the list so far */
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

/* Return whether p may be in the log. Such requests are a prefix of the list. */
static inline bool request_was_sent(const struct ring_pending *p)
{
	return transit_was_sent(&p->transit);
}

void request_submit(struct ring *r, struct ring_request *req);
void request_abandon(struct ring *r, struct ring_request *req);
/* Check a new request. If it cannot be accepted just now, answer it and return
 * false. */
bool request_accept(struct ring *r, struct ring_request *req);
/* Return why req cannot be accepted just now, or 0. */
int request_refusal(const struct ring *r, const struct ring_request *req);
/* Get for how long req may wait for a quorum, if it is submitted now. 0: it is not patient. */
uint32_t patience_ms(const struct ring *r, const struct ring_request *req);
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
/* This node's life is over: fail all pending requests. is_known: the log showed
 * the end itself, so unanswered requests had no effect. Otherwise (a store was
 * loaded) they may have had one. */
void request_life_over(struct ring *r, bool is_known);
/* Another node's store has replaced entries, and any answers in them. */
void request_doubt(struct ring *r);

#endif
