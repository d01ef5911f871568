/* SPDX-License-Identifier: MIT */
/* What depend.c, sweep.c and waiters.c share. */
#ifndef RING_MACHINE_QUEUE_DEPEND_IMPL_H
#define RING_MACHINE_QUEUE_DEPEND_IMPL_H

#include "gossip/base/heap.h"
#include "ring/machine/machine_impl.h"

struct failure {
	const char *why;
	size_t len;
	uint64_t cause; /* the life that why is about */
	enum loss loss;
};

/* The keys that wait for the same event. A round tells all of them the same news,
 * even if that is out of date meanwhile; another round follows then. */
struct waiters {
	struct dependency *of;
	struct heap told, untold; /* of struct waiter; the oldest key first */
	uint8_t news, old;	  /* what the keys in each of these believe */
	uint64_t last; /* during a round: lives up to this one are told */
	struct waiters *prev, *next; /* in machine.rounds, if prev is set */
};

struct dependency {
	struct target target;
	struct waiters waiters[N_WAITS];
	bool is_open[N_WAITS]; /* of a barrier: as far as sweep.c has come */
	char *why;	       /* it has failed; or NULL */
	uint64_t cause;	       /* the life that why is about */
	enum loss loss;
	struct dependency *prev, *next; /* in machine.failed, if why is set */
	UT_hash_handle hh;
};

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
	return d->waiters[wait].told.n > 0 || d->waiters[wait].untold.n > 0;
}

/* ---- waiters.c ---- */

/* The barriers are ordered by queue and life. Count those before t. */
size_t barrier_rank(const struct machine *k, struct target t);
struct dependency *barrier_at(const struct machine *k, size_t i);

struct dependency *dependency_find(const struct machine *k, struct target t);
/* It lasts until its last waiter is removed. */
struct dependency *dependency_create(struct machine *k, struct target t);
void dependency_set_open(struct machine *k, struct dependency *d,
			 enum wait wait, bool on);
void dependency_fail(struct machine *k, struct dependency *d,
		     const struct failure *f);

void waiters_add(struct machine *k, struct edge *e, enum wait wait);
void waiters_remove(struct machine *k, struct edge *e, enum wait wait);
void waiters_tell(struct machine *k, size_t most);
/* Restore the failures and rounds, when all keys are linked. */
bool waiters_load(struct machine *k);
void dependencies_finish(struct machine *k);

/* ---- sweep.c ---- */

/* A frontier of queue may have moved. */
void sweep_on_frontier(struct machine *k, uint32_t queue, enum wait wait,
		       uint64_t before);
/* Let the barriers of queue fail that include the life f->cause. */
void sweep_on_failure(struct machine *k, uint32_t queue,
		      const struct failure *f);
/* Get the life from which the barriers of queue are marked as open. */
uint64_t sweep_frontier(const struct machine *k, uint32_t queue,
			enum wait wait);
/* Get the reason of a discard that has yet to reach the barrier t, or NULL. */
const char *sweep_discard(const struct machine *k, struct target t);
void sweep_run(struct machine *k); /* at the end of an entry */
void sweep_finish(struct machine *k);

#endif
