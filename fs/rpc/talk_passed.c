/* SPDX-License-Identifier: MIT */
/* Saves and loads the conversations in an upgrade. Handlers that wait for a request
 * are not saved: their open(2) is repeated. */
#include <stdlib.h>

#include "fs/rpc/talk_impl.h"
#include "gossip/base/buf.h"
#include "gossip/base/mem.h"
#include "gossip/base/util.h"

#include <utlist.h>

static void save_pipe(const struct pipe *p, struct buf *out)
{
	buf_chunk(out, p->text.base, p->text.len);
	buf_u64(out, p->at);
	buf_u8(out, p->is_kept);
	buf_u8(out, p->is_cut);
	buf_u8(out, p->is_whole);
	buf_u8(out, p->is_deaf);
	buf_u32(out, (uint32_t)-p->rc);
	buf_u32(out, (uint32_t)-p->refusal);
}

static void load_pipe(struct pipe *p, struct bytes_in *in)
{
	struct bytes_in text = bytes_chunk(in);
	size_t n = bytes_left(&text);

	text_add(&p->text, bytes_take(&text, n), n);
	p->at = (size_t)bytes_u64(in);
	p->is_kept = bytes_u8(in) != 0;
	p->is_cut = bytes_u8(in) != 0;
	p->is_whole = bytes_u8(in) != 0;
	p->is_deaf = bytes_u8(in) != 0;
	p->rc = -(int)bytes_u32(in);
	p->refusal = -(int)bytes_u32(in);
	in->bad |= p->at > p->text.len;
}

static void save_talk(const struct talk *t, uint64_t asker, uint64_t handler,
		      struct buf *out)
{
	bool is_far = t->ends[TALK_HANDLER] != NULL && handler == 0;

	buf_u64(out, asker);
	buf_u64(out, handler);
	buf_u8(out, is_far);
	buf_u8(out, t->desk != NULL);
	buf_string(out, t->topic.cmd);
	buf_string(out, t->topic.key);
	buf_string(out, t->topic.from);
	buf_u32(out, t->topic.uid);
	buf_u8(out, t->has_begun);
	buf_u8(out, t->has_answered);
	buf_u8(out, t->is_placed && !is_far);
	buf_u8(out, t->is_repeatable);
	buf_u32(out, t->n_given);
	save_pipe(&t->to[TALK_ASKER], out);
	save_pipe(&t->to[TALK_HANDLER], out);
}

/* The bits of a saved route, which is one byte for each conversation. */
enum {
	ROUTE_OWN_KEY = 1,
	ROUTE_REROUTED = 2,
	ROUTE_FALLEN_BACK = 4
};

static void save_route(const struct talk *t, struct buf *routes)
{
	buf_u8(routes, (t->is_for_own_key ? ROUTE_OWN_KEY : 0) |
			       (t->was_rerouted ? ROUTE_REROUTED : 0) |
			       (t->has_fallen_back ? ROUTE_FALLEN_BACK : 0));
}

void talks_save(const struct talks *ts, uint64_t (*id_of)(struct talk_end *e),
		struct buf *out, struct buf *routes)
{
	const struct talk_desk *desk = ts->desks;
	const struct talk *t;

	buf_u32(out, HASH_COUNT(desk));
	for (; desk != NULL; desk = desk->hh.next)
		buf_string(out, desk->cmd);
	DL_FOREACH2(ts->talks, t, next_of_all)
	{
		struct talk_end *asker = t->ends[TALK_ASKER];
		struct talk_end *handler = t->ends[TALK_HANDLER];

		if (asker != NULL && id_of(asker) == 0)
			continue; /* the other node repeats the request */
		buf_u8(out, 1);
		save_talk(t, asker != NULL ? id_of(asker) : 0,
			  handler != NULL ? id_of(handler) : 0, out);
		save_route(t, routes);
	}
	buf_u8(out, 0);
}

static void join(struct talk *t, struct talk_end *e, enum talk_side side)
{
	if (e == NULL)
		return;
	e->side = side;
	e->talk = t;
	t->ends[side] = e;
	if (side == TALK_ASKER)
		return;
	e->desk = talk_desk_make(t->all, t->topic.cmd);
	e->desk->n_handlers++;
}

static void load_talk(struct talks *ts, struct bytes_in *in,
		      const struct talks_loading *l)
{
	struct talk *t = xcalloc(1, sizeof(*t));
	uint64_t asker = bytes_u64(in), handler = bytes_u64(in);
	bool is_far = bytes_u8(in) != 0, waits = bytes_u8(in) != 0;

	t->all = ts;
	t->topic.cmd = buf_string_of(in);
	t->topic.key = buf_string_of(in);
	t->topic.from = buf_string_of(in);
	t->topic.uid = bytes_u32(in);
	l->take(l->data, &t->topic);
	t->has_begun = bytes_u8(in) != 0;
	t->has_answered = bytes_u8(in) != 0;
	t->is_placed = bytes_u8(in) != 0;
	t->is_repeatable = bytes_u8(in) != 0;
	t->n_given = bytes_u32(in);
	load_pipe(&t->to[TALK_ASKER], in);
	load_pipe(&t->to[TALK_HANDLER], in);
	DL_APPEND2(ts->talks, t, prev_of_all, next_of_all);
	join(t, asker != 0 ? l->end_of(l->data, asker) : NULL, TALK_ASKER);
	join(t, handler != 0 ? l->end_of(l->data, handler) : NULL,
	     TALK_HANDLER);
	if (waits)
		talk_queue(talk_desk_make(ts, t->topic.cmd), t);
	if (is_far)
		talk_forward(t);
}

/* Keep the desks for a moment, because their handlers are about to return. */
void talks_load(struct talks *ts, struct bytes_in *in,
		const struct talks_loading *loading)
{
	for (uint32_t n = bytes_u32(in); n > 0 && !in->bad; n--) {
		char *cmd = buf_string_of(in);

		talk_desk_make(ts, cmd)->until_ms = boot_ms() + TALK_PAUSE_MS;
		free(cmd);
	}
	while (!in->bad && bytes_u8(in) == 1)
		load_talk(ts, in, loading);
}

void talks_load_routes(struct talks *ts, struct bytes_in routes)
{
	for (struct talk *t = ts->talks; t != NULL; t = t->next_of_all) {
		uint8_t route = bytes_u8(&routes);

		t->is_for_own_key = route & ROUTE_OWN_KEY;
		t->was_rerouted = route & ROUTE_REROUTED;
		t->has_fallen_back = route & ROUTE_FALLEN_BACK;
	}
}
