/* SPDX-License-Identifier: MIT */
/* Withdraws failed submissions, and keys that were claimed for callers that no longer
 * waited. It tries until that has worked: otherwise a name would be taken, and nobody
 * would work on it (holes 24). */
#include <errno.h>
#include <stdlib.h>

#include "ring/node/orphan_list.h"
#include "ring/ring_impl.h"

#define RETRY_MS 100

/* An open submission gets a new token when its ring owner changes. */
static void update_token(const struct ring *r, struct ring_op *op)
{
	const struct ring_key *key = orphan_submission(r, op);

	if (op->token != 0 && key != NULL && key->submitting)
		op->token = key->token;
}

static void finish(struct ring *r, struct orphan *o)
{
	for (size_t i = 0; i < o->n_ops; i++)
		update_token(r, &o->ops[i]);
	o->retry_ms = r->now_ms + RETRY_MS;
	o->req = (struct ring_request){.ops = o->ops, .n_ops = o->n_ops};
	request_submit(r, &o->req);
	if (o->withdraws && o->req.pending != NULL)
		request_expedite(r, o->req.pending, request_first_untried(r));
}

/* Show the keys that could not be finished. If this life was over in between, a
 * submission is complete, and the key belongs to another node. */
static void show_rest(struct ring *r, const struct orphan *o)
{
	for (size_t i = 0; i < o->n_ops; i++) {
		struct ring_key *key = machine_find_id(r->keys, o->ops[i].id);

		if (key != NULL)
			view_unmark(r, key, HIDDEN_ABANDONED);
	}
}

static bool is_done(const struct orphan *o)
{
	if (!o->req.is_answered || o->req.rc != 0)
		return false;
	for (size_t i = 0; i < o->req.n_ops; i++)
		if (o->req.ops[i].rc == -EAGAIN)
			return false;
	return true;
}

static void release(struct orphan *o)
{
	for (size_t i = 0; i < o->n_ops; i++)
		free((void *)o->ops[i].name);
	free(o);
}

void orphan_run(struct ring *r)
{
	struct orphan **at = &r->orphans;

	while (*at != NULL) {
		struct orphan *o = *at;

		if (is_done(o)) {
			*at = o->next;
			show_rest(r, o);
			release(o);
			continue;
		}
		if (o->req.is_answered && r->now_ms >= o->retry_ms)
			finish(r, o);
		at = &o->next;
	}
}

uint64_t orphan_next_ms(const struct ring *r)
{
	uint64_t next = UINT64_MAX;

	for (const struct orphan *o = r->orphans; o != NULL; o = o->next)
		if (o->req.is_answered && o->retry_ms < next)
			next = o->retry_ms;
	return next;
}

void orphan_destroy(struct ring *r)
{
	while (r->orphans != NULL) {
		struct orphan *o = r->orphans;

		r->orphans = o->next;
		release(o);
	}
}
