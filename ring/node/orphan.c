/* SPDX-License-Identifier: MIT */
/* Finishes keys that were claimed for callers that no longer waited. It tries
 * until that has worked: otherwise a name would be taken, and nobody would work
 * on it (holes 24). */
#include <errno.h>

#include "gossip/base/mem.h"
#include "ring/ring_impl.h"

#define RETRY_MS 1000

/* The keys of one request. */
struct orphan {
	struct ring_request req;
	struct ring_pending *made; /* holds the operations that finish them */
	uint64_t retry_ms;
	struct orphan *next;
};

static void add(struct ring *r, struct ring_pending *p)
{
	struct orphan *o = xcalloc(1, sizeof(*o));

	*o = (struct orphan){.made = p, .next = r->orphans};
	o->req.is_answered = true; /* no request is under way */
	o->req.rc = -EAGAIN;
	r->orphans = o;
}

static void take_unwanted(struct ring *r)
{
	struct ring_pending *p = request_take_unwanted(r), *next;

	for (; p != NULL; p = next) {
		next = p->next;
		add(r, p);
	}
}

/* An open submission gets a new token when its ring owner changes. */
static void update_token(const struct ring *r, struct ring_op *op)
{
	const struct ring_key *key = machine_find_id(r->keys, op->id);

	if (op->args.is_producer && key != NULL && key->submitting)
		op->token = key->token;
}

static void finish(struct ring *r, struct orphan *o)
{
	for (size_t i = 0; i < o->made->n_ops; i++)
		update_token(r, &o->made->ops[i]);
	o->retry_ms = r->now_ms + RETRY_MS;
	o->req = (struct ring_request){.ops = o->made->ops,
				       .n_ops = o->made->n_ops};
	request_submit(r, &o->req);
}

/* Show the keys that could not be finished. If this life was over in between, a
 * submission is complete, and the key belongs to another node. */
static void show_rest(struct ring *r, const struct orphan *o)
{
	for (size_t i = 0; i < o->made->n_ops; i++) {
		struct ring_key *key =
			machine_find_id(r->keys, o->made->ops[i].id);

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
	free(o->made);
	free(o);
}

void orphan_run(struct ring *r)
{
	struct orphan **at = &r->orphans;

	take_unwanted(r);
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
