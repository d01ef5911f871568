/* SPDX-License-Identifier: MIT */
/* In a queue, the ring assigns keys to takers (RING_NEXT). At the top level it only
 * offers keys to the node. The dispatcher below pairs the oldest offer with the oldest
 * idle taker, and takes the key by name, as a script would. */
#include "fs/keys/taker.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "fs/keys/offers.h"
#include "fs/keys/worker.h"
#include "gossip/base/util.h"

#include <utlist.h>

#define AGAIN_MS 200 /* how often a refused taker asks */

struct taker {
	struct tree *tree;
	struct taker_config config; /* on_taken is NULL once it is cancelled */
	struct ring_op op;
	struct ring_request request;
	bool is_asked;
	struct taker *prev, *next;
	struct taker *prev_idle, *next_idle;
};

struct takers {
	struct taker *all; /* oldest first */
	uint64_t again_ms; /* when those that were refused ask; 0: none was */

	/* The top level. */
	struct taker *idle; /* those without is_asked, next in turn first */
	struct offers offers;
	bool is_paused;	 /* until again_ms */
	bool is_counted; /* as an idle worker */
};

static struct takers *takers_of(const struct tree *t)
{
	return t->data[TREE_TAKE];
}

static bool is_at_top(const struct taker *k)
{
	return k->config.queue == RING_TOP;
}

static void ask_later(struct takers *takers)
{
	if (takers->again_ms == 0)
		takers->again_ms = boot_ms() + AGAIN_MS;
}

static void on_answer(struct ring_request *request);

static void submit(struct taker *k, struct ring_op op)
{
	k->op = op;
	k->op.uid = k->config.uid;
	k->op.gid = k->config.gid;
	k->op.as_owner = tree_is_owner(k->tree, k->config.uid);
	k->op.args.is_unsupervised = k->config.is_unsupervised;
	k->request = (struct ring_request){
		.ops = &k->op, .n_ops = 1, .cb = on_answer, .data = k};
	k->is_asked = true;
	ring_submit(k->tree->ring, boot_ms(), &k->request);
}

/* ---- The dispatcher of the top level ---- */

/* The ring would let a draining node take its last offers, but a queue would not. */
static bool may_start_keys(const struct tree *t)
{
	struct ring_status s;

	ring_status(t->ring, &s);
	return s.is_shown &&
	       (s.health == RING_READY || s.health == RING_FULL) &&
	       !ring_node(t->ring, ring_self(t->ring))->is_draining;
}

static void dispatch(struct tree *t)
{
	struct takers *takers = takers_of(t);

	if (takers->idle == NULL || takers->is_paused || t->draining ||
	    t->is_held || offers_are_exhausted(&takers->offers))
		return;
	takers->is_paused = !may_start_keys(t);
	while (!takers->is_paused && takers->idle != NULL) {
		const struct ring_key *key =
			offers_pop(&takers->offers, t->ring);
		struct taker *k = takers->idle;

		if (key == NULL)
			break;
		DL_DELETE2(takers->idle, k, prev_idle, next_idle);
		submit(k, (struct ring_op){.type = RING_TAKE,
					   .name = key->name,
					   .id = key->id,
					   .token = key->token});
	}
	if (takers->is_paused || takers->offers.deferred.n > 0)
		ask_later(takers);
}

/* Only a taker that the dispatcher could not serve is idle. If the others counted, the
 * ring would conclude that they ignore the backlog, and offer all of it on all nodes. */
static void report_idle(struct tree *t)
{
	struct takers *takers = takers_of(t);
	bool is_idle = takers->idle != NULL;

	if (is_idle != takers->is_counted)
		tree_count_idle_worker(t, is_idle ? 1 : -1);
	takers->is_counted = is_idle;
}

/* k has not got its key, and keeps its turn. ENOENT concerns only that key, so the next
 * one is tried at once. */
static void on_missed(struct taker *k, int rc)
{
	struct takers *takers = takers_of(k->tree);

	offers_defer(&takers->offers, k->tree->ring, k->op.id);
	takers->is_paused |= rc != -ENOENT;
	ask_later(takers);
	if (k->config.on_taken != NULL)
		DL_PREPEND2(takers->idle, k, prev_idle, next_idle);
}

/* ---- Takers ---- */

static void ask_queue(struct taker *k)
{
	const struct tree *t = k->tree;

	if (is_at_top(k) || k->is_asked || t->draining ||
	    (t->is_held && !k->config.is_nowait))
		return;
	submit(k, (struct ring_op){.type = RING_NEXT,
				   .name = "next",
				   .args = {.queue = k->config.queue,
					    .is_nowait = k->config.is_nowait}});
}

static void taker_free(struct taker *k)
{
	DL_DELETE(takers_of(k->tree)->all, k);
	free(k);
}

/* Return the key that the ring has taken for k, unless it is lost again. */
static const struct ring_key *taken_by(const struct taker *k)
{
	const struct ring_key *key = ring_find_id(k->tree->ring, k->op.got_id);

	return key != NULL && key->token == k->op.got_token &&
			       ring_key_is_running(key)
		       ? key
		       : NULL;
}

static void on_answer(struct ring_request *request)
{
	struct taker *k = request->data;
	struct tree *t = k->tree;
	struct taker_config config = k->config;
	int rc = request->rc != 0 ? request->rc : k->op.rc;
	const struct ring_key *key = rc == 0 ? taken_by(k) : NULL;

	k->is_asked = false;
	if (rc == 0 && key == NULL)
		rc = -EAGAIN;
	if (rc != 0 && is_at_top(k))
		on_missed(k, rc);
	if (config.on_taken != NULL && !config.is_nowait && rc != 0 &&
	    (rc != -ENOENT || is_at_top(k))) {
		ask_later(takers_of(t));
		return;
	}
	taker_free(k);
	if ((config.on_taken == NULL ||
	     !config.on_taken(config.data, key, rc)) &&
	    key != NULL)
		worker_end(worker_make(t, key->id, key->token));
}

struct taker *taker_start(struct tree *t, const struct taker_config *config)
{
	struct taker *k = xcalloc(1, sizeof(*k));

	assert(config->queue != RING_TOP || !config->is_nowait);
	k->tree = t;
	k->config = *config;
	DL_APPEND(takers_of(t)->all, k);
	if (is_at_top(k))
		DL_APPEND2(takers_of(t)->idle, k, prev_idle, next_idle);
	ask_queue(k);
	return k;
}

/* A take by name ends soon, and on_answer() then returns the key. */
void taker_cancel(struct taker *k)
{
	k->config.on_taken = NULL;
	if (k->is_asked) {
		if (!is_at_top(k))
			ring_abandon(k->tree->ring, &k->request);
		return;
	}
	if (is_at_top(k))
		DL_DELETE2(takers_of(k->tree)->idle, k, prev_idle, next_idle);
	taker_free(k);
}

/* ---- Events of the tree ---- */

static void ask_again(struct takers *takers)
{
	takers->again_ms = 0;
	takers->is_paused = false;
	offers_restore(&takers->offers);
	for (struct taker *k = takers->all; k != NULL; k = k->next)
		ask_queue(k);
}

uint64_t takers_tick(struct tree *t, uint64_t now_ms)
{
	struct takers *takers = takers_of(t);

	if (takers->again_ms != 0 && takers->again_ms <= now_ms)
		ask_again(takers);
	dispatch(t);
	report_idle(t);
	return takers->again_ms != 0 ? takers->again_ms : UINT64_MAX;
}

void takers_on_change(struct tree *t, const struct ring_change *change)
{
	offers_on_change(&takers_of(t)->offers, t->ring, change);
}

/* A request that is pending in the ring cannot be handed over in an upgrade. */
void takers_on_hold(struct tree *t)
{
	for (struct taker *k = takers_of(t)->all; k != NULL; k = k->next)
		if (t->is_held && k->is_asked && !k->config.is_nowait &&
		    !is_at_top(k))
			ring_abandon(t->ring, &k->request);
	ask_again(takers_of(t));
}

bool takers_are_busy(const struct tree *t)
{
	const struct taker *k = takers_of(t)->all;

	while (k != NULL && !k->is_asked)
		k = k->next;
	return k != NULL;
}

void takers_init(struct tree *t)
{
	*tree_data(t, TREE_TAKE) = xcalloc(1, sizeof(struct takers));
}

void takers_finish(struct tree *t)
{
	assert(takers_of(t)->all == NULL);
	offers_finish(&takers_of(t)->offers);
	free(takers_of(t));
}
