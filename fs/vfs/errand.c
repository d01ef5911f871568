/* SPDX-License-Identifier: MIT */
#include "fs/vfs/errand.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/base/util.h"

#include <utlist.h>

/* How often refused errands are repeated. */
#define AGAIN_MS 100

struct errand {
	struct tree *tree;
	struct ring_op op;
	struct ring_request request;
	bool is_asked;
	struct call *call; /* waits for the first answer; or NULL */
	struct errand *prev, *next;
	char name[RING_NAME_MAX + 1];
	char note[];
};

static void forget(struct errand *e)
{
	assert(e->call == NULL);
	DL_DELETE(e->tree->errands, e);
	free(e);
}

static void on_answer(struct ring_request *request);

static void ask(struct errand *e, uint8_t cork_ms)
{
	e->is_asked = true;
	e->request = (struct ring_request){
		.ops = &e->op,
		.n_ops = 1,
		.cb = on_answer,
		.data = e,
		.cork_ms = cork_ms,
	};
	ring_submit(e->tree->ring, boot_ms(), &e->request);
}

static void on_answer(struct ring_request *request)
{
	struct errand *e = request->data;
	struct call *c = e->call;

	e->is_asked = false;
	e->call = NULL;
	if (request->rc == 0 && e->op.rc != -EAGAIN)
		forget(e); /* done, or there is nothing left to do */
	if (c != NULL) {
		call_go_on(c);
		call_reply(c, 0);
	}
}

/* The caller was interrupted. The errand goes on. */
static void on_left(void *errand)
{
	(void)errand;
}

static struct errand *add(struct tree *t, const struct ring_op *op)
{
	struct errand *e = xcalloc(1, sizeof(*e) + op->note_len);

	assert(op->id != 0 && (op->token != 0 || op->args.is_producer));
	e->tree = t;
	e->op = *op;
	memcpy(e->name, op->name, strlen(op->name) + 1);
	e->op.name = e->name;
	if (op->note_len > 0)
		e->op.note = memcpy(e->note, op->note, op->note_len);
	DL_APPEND(t->errands, e);
	return e;
}

void errand_run_corked(struct tree *t, const struct ring_op *op,
		       uint8_t cork_ms)
{
	ask(add(t, op), cork_ms);
}

void errand_run(struct tree *t, const struct ring_op *op, struct call *c)
{
	struct errand *e = add(t, op);

	ask(e, 0);
	e->call = c;
	if (c != NULL)
		call_wait(c, on_left, e);
}

bool errand_releases(const struct tree *t, const struct ring_key *key)
{
	for (const struct errand *e = t->errands; e != NULL; e = e->next)
		if (e->op.token == key->token && e->op.id == key->id &&
		    (e->op.type == RING_GIVE || e->op.type == RING_RETURN))
			return true;
	return false;
}

uint64_t errand_tick(struct tree *t, uint64_t now_ms)
{
	struct errand *e;

	if (t->errands == NULL)
		return UINT64_MAX;
	if (now_ms < t->errands_ms)
		return t->errands_ms;
	DL_FOREACH(t->errands, e)
	if (!e->is_asked)
		ask(e, 0);
	t->errands_ms = now_ms + AGAIN_MS;
	return t->errands_ms;
}

void errand_finish(struct tree *t)
{
	while (t->errands != NULL)
		forget(t->errands);
}
