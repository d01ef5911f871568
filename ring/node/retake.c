/* SPDX-License-Identifier: MIT */
/* Takes back the keys of surviving workers, and passes on the other offers (ring/retake.h).
 *
 *   IDLE -> WAITING -> TAKING -> PASSING -> OVER
 *           for the lease
 *
 * Each step sends one request at a time. The deadline ends any step, because callers in
 * the mount wait meanwhile. A take that is committed later is given back (orphan_claims.c). */
#include <assert.h>

#include "gossip/base/util.h"
#include "ring/ring_impl.h"

static uint32_t lease_length_ms(const struct ring *r)
{
	return ring_settings(r)->lease_ms + RING_ELECTION_MS;
}

uint32_t ring_return_ms(const struct ring *r, uint64_t now_ms)
{
	/* A node that is alone keeps its keys for ever, but its workers must hear of
	 * an outage. */
	return (uint32_t)least(
		ring_keeps_ms(r, now_ms),
		most(lease_length_ms(r), r->config.restart_grace_ms));
}

/* ---- Taking ---- */

/* Return whether key was last worked on here, and has not left since. A later key of the
 * same name has an id above all tokens of the earlier one. */
static bool is_waiting_for(const struct ring *r, const struct ring_key *key,
			   const struct ring_locked_key *locked)
{
	return key != NULL && key->id <= locked->first_token &&
	       key->state == RING_OFFERED && key->reason == RING_RESTART &&
	       key->holder == r->life.self && key->from == r->life.self;
}

static void add_take(struct ring *r, struct ring_locked_key *locked)
{
	struct retake *t = &r->retake;
	const struct ring_key *key = ring_find(r, locked->name);

	if (!is_waiting_for(r, key, locked))
		return;
	locked->id = key->id;
	t->req.ops[t->req.n_ops++] = (struct ring_op){
		.type = RING_TAKE,
		.name = key->name,
		.id = key->id,
		.token = key->token,
		.uid = key->uid,
		.gid = key->gid,
		.args.is_unsupervised = true,
		.args.is_kept =
			machine_level(r->keys) >= RING_KEPT_ATTEMPT_LEVEL,
	};
}

/* The operations are in the order of the keys that have got an id. */
static void store_tokens(struct retake *t)
{
	struct ring_locked_key *locked = t->what.keys + t->n_done;

	for (size_t i = t->req.n_ops; i > 0;) {
		if ((--locked)->id == 0)
			continue;
		const struct ring_op *op = &t->req.ops[--i];

		if (t->req.rc == 0 && op->rc == 0)
			locked->token = op->got_token;
	}
}

/* ---- Passing on ---- */

static bool may_inherit(const struct ring *r, const struct ring_node *n)
{
	const struct member *m = n != NULL ? member_find(r, &n->id) : NULL;

	return m != NULL && m->state == MEMBER_ALIVE && n->up &&
	       n->index != r->life.self && n->n_vnodes > 0;
}

static void list_heirs(struct ring *r)
{
	struct retake *t = &r->retake;
	const struct ring_node *n = NULL;
	size_t cap = 0;

	while ((n = machine_next_node(r->keys, n)) != NULL) {
		if (!may_inherit(r, n))
			continue;
		t->heirs =
			xgrown(t->heirs, t->n_heirs, &cap, sizeof(*t->heirs));
		t->heirs[t->n_heirs++] = n->index;
	}
}

/* With a restart grace, or if only ring owners may hold keys, the offers would be here
 * without a marked obituary too. */
static void list_offers(struct ring *r)
{
	struct retake *t = &r->retake;

	if (t->what.was_marked && r->config.restart_grace_ms == 0 &&
	    ring_settings(r)->claims == RING_CLAIMS_ANY)
		list_heirs(r);
	if (t->n_heirs > 0)
		t->offers = ring_list(r, RING_VIEW_RECOVER, &t->n_offers);
}

static void add_pass(struct ring *r, uint64_t id)
{
	struct retake *t = &r->retake;
	const struct ring_key *key = machine_find_id(r->keys, id);

	if (key == NULL || key->holder != r->life.self)
		return;
	uint32_t heir = machine_vnode_owner(r->keys, key->vnode);

	if (!may_inherit(r, machine_node(r->keys, heir)))
		heir = t->heirs[key->vnode % t->n_heirs];
	t->req.ops[t->req.n_ops++] = (struct ring_op){
		.type = RING_LET,
		.name = key->name,
		.id = key->id,
		.token = key->token,
		.as_owner = true,
		.args.receiver = heir + 1,
	};
}

/* ---- The run ---- */

void retake_begin(struct ring *r, const struct ring_retake *what)
{
	struct retake *t = &r->retake;
	bool has_work = what->n_keys > 0 || what->was_marked;

	assert(t->step == RETAKE_IDLE && r->life.self != RING_NONE);
	t->what = *what;
	t->step = has_work ? RETAKE_WAITING : RETAKE_OVER;
	t->until_ms = r->now_ms + lease_length_ms(r);
	if (has_work)
		t->req.ops = xcalloc(RING_OPS_MAX, sizeof(*t->req.ops));
}

bool ring_retake_is_over(const struct ring *r)
{
	return r->retake.step == RETAKE_OVER;
}

void retake_destroy(struct ring *r)
{
	free(r->retake.req.ops);
	free(r->retake.heirs);
	free(r->retake.offers);
	r->retake = (struct retake){.step = RETAKE_OVER};
}

/* Send the next request of the present step, or go to the next step. */
static void advance(struct ring *r)
{
	struct retake *t = &r->retake;
	bool is_taking = t->step == RETAKE_TAKING;
	size_t n = is_taking ? t->what.n_keys : t->n_offers;

	for (; t->n_done < n && t->req.n_ops < RING_OPS_MAX; t->n_done++)
		if (is_taking)
			add_take(r, &t->what.keys[t->n_done]);
		else
			add_pass(r, t->offers[t->n_done]);
	if (t->req.n_ops > 0) {
		request_submit(r, &t->req);
	} else if (is_taking) {
		t->step = RETAKE_PASSING;
		t->n_done = 0;
		list_offers(r);
	} else {
		retake_destroy(r);
	}
}

static void end_request(struct ring *r)
{
	struct retake *t = &r->retake;

	request_abandon(r, &t->req); /* unless it is answered */
	if (t->step == RETAKE_TAKING)
		store_tokens(t);
	t->req = (struct ring_request){.ops = t->req.ops};
}

void retake_run(struct ring *r)
{
	struct retake *t = &r->retake;

	while (retake_next_ms(r) <= r->now_ms) {
		if (t->req.n_ops > 0)
			end_request(r);
		else if (r->now_ms >= t->until_ms)
			retake_destroy(r);
		else if (t->step == RETAKE_WAITING)
			t->step = RETAKE_TAKING;
		else
			advance(r);
	}
}

uint64_t retake_next_ms(const struct ring *r)
{
	const struct retake *t = &r->retake;

	if (t->step == RETAKE_IDLE || t->step == RETAKE_OVER)
		return UINT64_MAX;
	bool waits = t->req.n_ops > 0 ? !t->req.is_answered : !r->views.shows;

	return waits ? t->until_ms : r->now_ms;
}
