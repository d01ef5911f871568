/* SPDX-License-Identifier: MIT */
/* What depend.c, graph.c, sweep.c and waiters.c share. */
#ifndef RING_MACHINE_QUEUE_DEPEND_IMPL_H
#define RING_MACHINE_QUEUE_DEPEND_IMPL_H

#include "gossip/base/heap.h"
#include "ring/machine/machine_impl.h"

struct failure {
	const char *why;
	size_t len;
	uint64_t cause; /* id of the key that failed */
	enum loss loss;
	/* How many bytes of why everybody may read: all, or those before the
	 * item of a private key. 0: not recorded, as below feature level 6. */
	uint8_t n_public;
};

/* In a stored loss or kind: a byte with n_public follows. */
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

/* The keys that wait for the same event. A round notifies all of them of the
 * same state. If the state changes during a round, another round follows. */
struct waiters {
	struct dependency *of;
	struct heap told, untold; /* of struct waiter; the oldest key first */
	uint8_t news, old; /* the state known to `told` and to `untold` */
	uint64_t last;	   /* during a round: the highest id notified */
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

/* Count the barriers before t, in the order of queue and key id. */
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

/* ---- graph.c ---- */

/* Call this when key has got its dependencies. */
void graph_add(struct machine *k, const struct ring_key *key);
/* Return whether key would wait for itself if it had the dependencies a. */
bool graph_has_cycle(struct machine *k, const struct ring_key *key,
		     const struct after *a);
void graph_forget(struct machine *k); /* at the end of an entry */

/* ---- sweep.c ---- */

/* A frontier of queue may have moved. */
void sweep_on_frontier(struct machine *k, uint32_t queue, enum wait wait,
		       uint64_t before);
/* Fail the barriers of queue that include the key f->cause. */
void sweep_on_failure(struct machine *k, uint32_t queue,
		      const struct failure *f);
/* Return the key id from which the barriers of queue are marked as
 * unsatisfied. */
uint64_t sweep_frontier(const struct machine *k, uint32_t queue,
			enum wait wait);
/* Get a discard that has yet to reach the barrier t; else its why is NULL. */
struct failure sweep_discard(const struct machine *k, struct target t);
void sweep_run(struct machine *k); /* at the end of an entry */
void sweep_finish(struct machine *k);

#endif
