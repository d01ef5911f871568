/* SPDX-License-Identifier: MIT */
/* What depend.c and sweep.c share. */
#ifndef RING_MACHINE_QUEUE_DEPEND_IMPL_H
#define RING_MACHINE_QUEUE_DEPEND_IMPL_H

#include "ring/machine/machine_impl.h"

struct failure {
	const char *why;
	size_t len;
	uint64_t cause; /* the life that why is about */
	enum loss loss;
};

/* ---- depend.c: the barriers that have linked keys, by queue and life ---- */

/* Count the barriers before t. */
size_t barrier_rank(const struct machine *k, struct target t);
uint64_t barrier_id(const struct machine *k, size_t rank);
void barrier_set_open(struct machine *k, size_t rank, enum wait wait, bool on);
void barrier_fail(struct machine *k, size_t rank, const struct failure *f);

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
