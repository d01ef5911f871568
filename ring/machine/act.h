/* SPDX-License-Identifier: MIT */
/* An operation that is being applied. Shared by ops.c, create.c and act.c. */
#ifndef RING_MACHINE_ACT_H
#define RING_MACHINE_ACT_H

#include "ring/machine/machine_impl.h"

struct act {
	struct machine *k;
	uint32_t node; /* the node that asks */
	const struct entry_op *op;
	struct ring_key *key; /* NULL: there is none */
};

static inline bool works_on(const struct act *a)
{
	return a->key->holder == a->node && ring_key_is_running(a->key);
}

/* act.c */
int act_check_attributes(const struct act *a, const struct queue *q,
			 struct after **after);
void act_set_group(struct act *a);
void act_set_attributes(struct act *a, unsigned sets, struct after *after);
void act_set_fingerprint(struct act *a);
void act_mark_partial(struct act *a);

/* create.c */
int create_op(struct act *a);

#endif
