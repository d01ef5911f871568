/* SPDX-License-Identifier: MIT */
/* Internal interface between depend.c, graph.c, obstacle.c, sweep.c and waiters.c. */
#ifndef RING_MACHINE_QUEUE_DEPEND_IMPL_H
#define RING_MACHINE_QUEUE_DEPEND_IMPL_H

#include "gossip/base/heap.h"
#include "ring/machine/machine_impl.h"

struct failure {
	const char *why;
	size_t len;
	uint64_t cause; /* id of the key that failed */
	enum loss loss;
	/* The length of the prefix of `why` that any user may read. It excludes
	 * the item if the key is private. 0: not recorded, as below feature
	 * level 6. */
	uint8_t n_public;
};

/* Flag in the stored `loss` or `kind` byte: the next byte is n_public. */
enum {
	HAS_N_PUBLIC = 0x80
};

static inline void failure_put_kind(struct buf *b, unsigned kind,
				    uint8_t n_public)
{
	buf_u8(b, (uint8_t)(n_public != 0 ? kind | HAS_N_PUBLIC : kind));
	if (n_public != 0)
		buf_u8(b, n_public);
}

static inline unsigned failure_get_kind(struct bytes_in *in, uint8_t *n_public)
{
	unsigned kind = bytes_u8(in);

	*n_public = kind & HAS_N_PUBLIC ? bytes_u8(in) : 0;
	return kind & ~(unsigned)HAS_N_PUBLIC;
}

/* The keys that wait for the same event of one dependency. They are notified of
 * its new state in one pass (a round), which may span several log entries. If
 * the state changes meanwhile, another round follows. */
struct waiters {
	struct dependency *of;
	/* Heaps of struct waiter, with the oldest key first. */
	struct heap notified, pending;
	/* The dependency's state as seen by the notified and by the pending
	 * keys. */
	uint8_t new_state, old_state;
	uint64_t last; /* during a round: the highest id notified */
	struct waiters *prev, *next; /* in machine.rounds, if prev is set */
};

struct dependency {
	struct target target;
	struct waiters waiters[N_WAITS];
	bool is_open[N_WAITS]; /* unsatisfied; for barriers, set by sweep.c */
	char *why;	       /* failure message, or NULL */
	uint64_t cause;	       /* id of the key that failed */
	enum loss loss;
	uint8_t n_public;		/* as in struct failure */
	struct dependency *prev, *next; /* in machine.failed, if why is set */
	/* In machine.stalled, if prev_stalled is set. */
	struct dependency *prev_stalled, *next_stalled;
	UT_hash_handle hh;
};

/* Return whether t is a barrier: a dependency on all keys of t.queue with ids
 * up to t.id. */
static inline bool is_barrier(struct target t)
{
	return t.queue != RING_TOP;
}

static inline bool has_failed(const struct dependency *d, enum wait wait)
{
	return d->why != NULL &&
	       (wait == WAIT_SUCCESS || d->loss == LOSS_DISCARDED);
}

static inline bool has_waiters(const struct dependency *d, enum wait wait)
{
	return d->waiters[wait].notified.n > 0 ||
	       d->waiters[wait].pending.n > 0;
}

/* ---- waiters.c ---- */

/* Count the barriers before t, in the order of queue and key id. */
size_t barrier_rank(const struct machine *k, struct target t);
struct dependency *barrier_at(const struct machine *k, size_t i);

struct dependency *dependency_find(const struct machine *k, struct target t);
/* The dependency is freed when its last waiter is removed. */
struct dependency *dependency_create(struct machine *k, struct target t);
void dependency_set_open(struct machine *k, struct dependency *d,
			 enum wait wait, bool on);
void dependency_fail(struct machine *k, struct dependency *d,
		     const struct failure *f);

void waiters_add(struct machine *k, struct edge *e, enum wait wait);
void waiters_remove(struct machine *k, struct edge *e, enum wait wait);
/* Return the key at index i of w, or NULL after the last. Older keys tend to be first. */
const struct ring_key *waiters_at(const struct waiters *w, uint32_t i);
void waiters_notify(struct machine *k, size_t most);
/* Restore the stored failures and rounds. Call this after linking all keys. */
bool waiters_load(struct machine *k);
void dependencies_finish(struct machine *k);

/* ---- graph.c ---- */

/* Call this after setting the dependencies of key. */
void graph_add(struct machine *k, const struct ring_key *key);
/* Return whether key would wait for itself if it had the dependencies a. */
bool graph_has_cycle(struct machine *k, const struct ring_key *key,
		     const struct after *a);
void graph_clear_cache(struct machine *k); /* call at the end of each entry */

/* ---- sweep.c ---- */

/* Update the dependencies on the whole queue if the id of its oldest unfinished
 * key (for WAIT_RETRY, oldest cancelled key) is no longer `before`. */
void sweep_on_frontier(struct machine *k, uint32_t queue, enum wait wait,
		       uint64_t before);
/* Fail the barriers of queue that include the key f->cause. */
void sweep_on_failure(struct machine *k, uint32_t queue,
		      const struct failure *f);
/* Return the key id from which the barriers of queue are marked as
 * unsatisfied. */
uint64_t sweep_frontier(const struct machine *k, uint32_t queue,
			enum wait wait);
/* If the whole-queue dependency t covers a discarded key, but has not been
 * marked as failed yet, return that failure. Otherwise `why` is NULL. */
struct failure sweep_pending_discard(const struct machine *k, struct target t);
void sweep_run(struct machine *k); /* call at the end of each entry */
void sweep_finish(struct machine *k);

#endif
