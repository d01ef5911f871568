/* SPDX-License-Identifier: MIT */
#include "fs/status/unattended.h"

#include "fs/vfs/vfs.h"
#include "gossip/base/duration.h"
#include "gossip/base/util.h"

enum {
	/* Keys examined at once. With more, the loop pauses for longer. With fewer, a
	 * node that holds many keys reports later. */
	SLICE = 4096,
	PAUSE_MS = 1000,
};

/* Return whether the key id is unattended, and if so describe it in out. */
static bool examine(struct tree *t, uint64_t id, struct facts_idle_key *out)
{
	const struct ring_key *key = ring_find_id(t->ring, id);
	const struct ring_queue *q =
		key != NULL ? ring_queue_id(t->ring, key->queue) : NULL;

	if (q == NULL)
		return false;
	uint64_t limit_s = ring_unattended_s(q->policy[RING_POLICY_UNATTENDED]);
	uint64_t idle_s = t->dirs[TREE_OWNED]->idle_ms(t, key) / SECOND_MS;

	*out = (struct facts_idle_key){key, q, idle_s};
	return idle_s >= limit_s;
}

static void add_if_unattended(struct unattended *u, struct tree *t, uint64_t id)
{
	struct facts_idle_key found;

	for (size_t i = 0; i < u->n_ids; i++)
		if (u->ids[i] == id)
			return;
	if (examine(t, id, &found))
		u->ids[u->n_ids++] = id;
}

void unattended_step(struct unattended *u, struct tree *t, uint64_t now_ms)
{
	if (now_ms < u->due_ms || t->draining)
		return;
	const struct unattended before = *u;
	uint32_t self = ring_self(t->ring);
	size_t n_top = 0;
	size_t n_jobs = 0;

	u->due_ms = now_ms + PAUSE_MS;
	u->n_ids = 0;
	for (size_t i = 0; i < before.n_ids; i++)
		add_if_unattended(u, t, before.ids[i]);
	if (self == RING_NONE)
		return;
	const uint64_t *top =
		ring_lives(t->ring, RING_TOP, RING_VIEW_OWNED, self, &n_top);
	const uint64_t *jobs = ring_jobs(t->ring, self, &n_jobs);
	size_t n = n_top + n_jobs;

	for (size_t i = 0; i < least(n, SLICE) && u->n_ids < FACTS_ROWS; i++) {
		size_t at = u->next % n;

		u->next = at + 1;
		add_if_unattended(u, t,
				  at < n_top ? top[at] : jobs[at - n_top]);
	}
}

void unattended_gather(const struct unattended *u, struct tree *t,
		       struct facts *f)
{
	f->n_unattended = 0;
	for (size_t i = 0; i < u->n_ids; i++)
		f->n_unattended +=
			examine(t, u->ids[i], &f->unattended[f->n_unattended]);
}
