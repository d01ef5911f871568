/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/run/losses.h"

#include <stdio.h>

#include "gossip/base/util.h"

#define LOSSES_MAX    3	    /* maximum reruns of an item whose output is lost */
#define RETURN_MS     10000 /* minimum wait for a node to restart or rejoin */
#define UNREADABLE_MS 60000
/* An absence ends after this long without a failed fetch. */
#define FORGET_MS 30000

/* A series of failed fetches from one node. */
struct absence {
	char node[RING_NAME_MAX + 1];
	uint64_t began_ms;
	struct absence_facts last;
};

static struct absence *absence_of(struct losses *l, const char *node)
{
	for (size_t i = 0; i < l->n; i++)
		if (strcmp(l->absences[i].node, node) == 0)
			return &l->absences[i];
	l->absences = xgrown(l->absences, l->n, &l->cap, sizeof(*l->absences));
	struct absence *a = &l->absences[l->n++];

	*a = (struct absence){0};
	snprintf(a->node, sizeof(a->node), "%s", node);
	return a;
}

static bool node_may_return(struct losses *l, const char *node)
{
	const struct absence_facts f = l->look_up(l->data, node);
	struct absence *a = absence_of(l, node);
	uint64_t wait_ms =
		f.tolerance_ms > RETURN_MS ? f.tolerance_ms : RETURN_MS;

	if (!f.has_quorum || !a->last.has_quorum ||
	    f.since_ms != a->last.since_ms ||
	    f.now_ms > a->last.now_ms + FORGET_MS)
		a->began_ms = f.now_ms;
	a->last = f;
	return f.now_ms <
	       a->began_ms + wait_ms + (f.is_evicted ? 0 : UNREADABLE_MS);
}

static bool output_may_arrive_later(struct losses *l, const struct fetch *f)
{
	bool is_unreachable =
		f->cursor.state == OUTPUT_NODE_DOWN ||
		(f->cursor.state == OUTPUT_UNREADABLE && !f->has_read_error);

	return is_unreachable && f->node[0] != '\0' &&
	       node_may_return(l, f->node);
}

void losses_finish(struct losses *l)
{
	free(l->absences);
}

enum task_stage losses_next_stage(struct losses *l, struct task *task,
				  const struct fetch f[OUTPUT_N_STREAMS])
{
	enum output_state state = f[OUTPUT_STDOUT].cursor.state;

	if (!task->has_run)
		return TASK_COLLECTED;
	/* The key was retried meanwhile, or the node with the output has not
	 * yet applied the log entry that ended it. */
	if (state == OUTPUT_RUNNING)
		return TASK_DEFERRED;
	if (output_may_arrive_later(l, &f[OUTPUT_STDOUT]) ||
	    output_may_arrive_later(l, &f[OUTPUT_STDERR]))
		return TASK_DEFERRED;
	if (state == OUTPUT_WHOLE || state == OUTPUT_CUT ||
	    task->n_losses == LOSSES_MAX)
		return TASK_COLLECTED;
	task->n_losses++;
	task->is_old = false;
	return state == OUTPUT_NO_KEY ? TASK_NEW : TASK_LOST;
}
