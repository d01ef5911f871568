/* SPDX-License-Identifier: MIT */
#include "fs/rpc/talk_impl.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/base/mem.h"
#include "gossip/base/util.h"

#include <utlist.h>

/* Handlers that may get the same request, if they leave without looking or are
 * killed. */
#define MAX_GIVEN 3

/* ---- News ---- */

static void tell(struct talks *ts, struct talk_end *e)
{
	if (e == NULL || e->has_news)
		return;
	e->has_news = true;
	DL_APPEND2(ts->news, e, prev_news, next_news);
}

static void untell(struct talks *ts, struct talk_end *e)
{
	if (e->has_news)
		DL_DELETE2(ts->news, e, prev_news, next_news);
	e->has_news = false;
}

struct talk_end *talks_next(struct talks *ts)
{
	struct talk_end *e = ts->news;

	if (e != NULL)
		untell(ts, e);
	return e;
}

/* ---- Queues ---- */

static void queue_remove(struct talk *t)
{
	DL_DELETE(t->desk->queue, t);
	t->desk->n_queue--;
	t->desk = NULL;
}

static bool is_same(const struct talk_topic *a, const struct talk_topic *b)
{
	return a->uid == b->uid && strcmp(a->from, b->from) == 0;
}

void talk_queue(struct talk_desk *desk, struct talk *t)
{
	struct talk *q, *before = NULL;

	t->round = desk->round;
	DL_FOREACH(desk->queue, q)
	if (q->round >= t->round && is_same(&q->topic, &t->topic))
		t->round = q->round + 1;
	DL_FOREACH(desk->queue, q)
	if (before == NULL && q->round > t->round)
		before = q;
	if (before != NULL)
		DL_PREPEND_ELEM(desk->queue, before, t);
	else
		DL_APPEND(desk->queue, t);
	t->desk = desk;
	desk->n_queue++;
}

/* Return t to the head of the queue, because nothing has begun. */
static void queue_return(struct talk_desk *desk, struct talk *t)
{
	t->round = desk->round;
	DL_PREPEND(desk->queue, t);
	t->desk = desk;
	desk->n_queue++;
}

/* ---- Keys that have moved ---- */

static void refuse(struct talk *t, int rc);

/* Return whether the asker does not read the answer, and has not given up. */
static bool is_one_way(const struct talk *t)
{
	const struct pipe *answer = &t->to[TALK_ASKER];

	return answer->is_deaf ? answer->refusal == 0 : t->wants_placed;
}

/* Return whether this node should handle t if no other node does. The caller of a
 * one-way request would not learn of a failure. */
static bool may_fall_back(const struct talk *t)
{
	const struct talks *ts = t->all;

	return is_one_way(t) && (t->is_for_own_key ||
				 ts->router->is_unheld(ts->data, t->topic.key));
}

/* A request to a member by name is local wherever it has arrived. So is one whose
 * key has ended while it waited, if forwarding could only drop it. The key of a
 * queue, Q/K, has no ring owner that could be asked first. */
static bool is_local(const struct talk *t)
{
	const struct talks *ts = t->all;

	if (ts->router == NULL || t->topic.key[0] == '.' ||
	    ts->router->is_local(ts->data, t->topic.key))
		return true;
	if (t->is_held_back)
		return false;
	if (ts->router->is_finished(ts->data, t->topic.key))
		return true;
	if (t->has_fallen_back)
		return may_fall_back(t);
	return strchr(t->topic.key, '/') != NULL && is_one_way(t) &&
	       ts->router->is_unheld(ts->data, t->topic.key);
}

void talk_forward(struct talk *t)
{
	struct talk_end asker = {.talk = t, .side = TALK_ASKER};

	t->all->router->forward(t->all->data, &asker);
}

/* Remove t from its queue if its key has moved, and return whether it was removed.
 *
 * A request that is held back returns to the asking node. But once a handler was
 * offered, its data may be in transit, so the check waits for talk_let_go(). */
static bool reroute(struct talk *t)
{
	if ((t->is_held_back && t->n_given > 0) || is_local(t))
		return false;
	if (t->is_held_back) {
		refuse(t, -EREMOTE);
	} else {
		queue_remove(t);
		t->was_rerouted = true;
		talk_forward(t);
	}
	return true;
}

/* ---- Desks ---- */

static struct talk_desk *desk_find(const struct talks *ts, const char *cmd)
{
	struct talk_desk *desk;

	HASH_FIND_STR(ts->desks, cmd, desk);
	return desk;
}

struct talk_desk *talk_desk_make(struct talks *ts, const char *cmd)
{
	struct talk_desk *desk = desk_find(ts, cmd);

	if (desk != NULL)
		return desk;
	desk = xcalloc(1, sizeof(*desk));
	desk->cmd = xstrdup(cmd);
	HASH_ADD_KEYPTR(hh, ts->desks, desk->cmd, strlen(desk->cmd), desk);
	return desk;
}

static void desk_free(struct talks *ts, struct talk_desk *desk)
{
	assert(desk->n_handlers == 0 && desk->queue == NULL);
	HASH_DEL(ts->desks, desk);
	free(desk->cmd);
	free(desk);
}

/* Return the next request that may be handed out, or NULL. */
static struct talk *desk_next(const struct talks *ts,
			      const struct talk_desk *desk)
{
	struct talk *t = ts->holds_all ? NULL : desk->queue;

	while (ts->holds_keys && t != NULL && t->topic.key[0] != '.')
		t = t->next;
	return t;
}

/* Hand waiting requests to waiting handlers. */
static void desk_match(struct talks *ts, struct talk_desk *desk)
{
	struct talk *t;

	while (desk->seats != NULL && (t = desk_next(ts, desk)) != NULL) {
		struct talk_end *e = desk->seats;

		if (reroute(t))
			continue;
		desk->round = t->round;
		queue_remove(t);
		DL_DELETE(desk->seats, e);
		e->sits = false;
		e->talk = t;
		t->ends[TALK_HANDLER] = e;
		t->n_given++;
		tell(ts, e);
		if (t->is_held_back)
			tell(ts, t->ends[TALK_ASKER]);
	}
}

/* The request was held back, and cannot begin: its handler returns to its place at
 * the desk. */
static void seat_again(struct talk *t)
{
	struct talk_end *e = t->ends[TALK_HANDLER];
	struct talk_desk *desk = e->desk;

	untell(t->all, e);
	t->ends[TALK_HANDLER] = NULL;
	e->talk = NULL;
	e->sits = true;
	DL_PREPEND(desk->seats, e);
	desk_match(t->all, desk);
}

static void desk_leave(struct talk_end *e, uint64_t now_ms)
{
	struct talk_desk *desk = e->desk;

	if (e->sits)
		DL_DELETE(desk->seats, e);
	e->sits = false;
	e->desk = NULL;
	if (--desk->n_handlers == 0)
		desk->until_ms = now_ms + TALK_PAUSE_MS;
}

/* ---- Conversations ---- */

/* Return whether t is a one-way request that no handler has accepted. If it never
 * was in a queue, its caller has got the error. */
static bool is_lost(const struct talk *t)
{
	const struct pipe *answer = &t->to[TALK_ASKER];

	return answer->refusal == 0 && answer->rc != 0 && !t->has_begun &&
	       (t->is_placed || !t->wants_placed);
}

static void talk_free(struct talk *t)
{
	const struct talks_router *router = t->all->router;

	assert(t->desk == NULL);
	if (router != NULL && is_lost(t))
		router->on_lost(t->all->data, &t->topic, t->to[TALK_ASKER].rc);
	DL_DELETE2(t->all->talks, t, prev_of_all, next_of_all);
	t->all->on_over(t->all->data, &t->topic);
	text_finish(&t->to[TALK_ASKER].text);
	text_finish(&t->to[TALK_HANDLER].text);
	free((char *)t->topic.cmd);
	free((char *)t->topic.key);
	free((char *)t->topic.from);
	free(t);
}

static void free_if_over(struct talk *t)
{
	if (t->ends[TALK_ASKER] == NULL && t->ends[TALK_HANDLER] == NULL &&
	    t->desk == NULL)
		talk_free(t);
}

/* Refuse a request that waits: no handler will get it. */
static void refuse(struct talk *t, int rc)
{
	queue_remove(t);
	pipe_end(&t->to[TALK_ASKER], rc);
	pipe_deafen(&t->to[TALK_HANDLER], rc);
	tell(t->all, t->ends[TALK_ASKER]);
	free_if_over(t);
}

/* ---- All conversations of a node ---- */

struct talks *talks_create(void (*on_over)(void *data,
					   const struct talk_topic *topic),
			   void *data)
{
	struct talks *ts = xcalloc(1, sizeof(*ts));

	ts->on_over = on_over;
	ts->data = data;
	return ts;
}

void talks_set_router(struct talks *ts, const struct talks_router *router)
{
	ts->router = router;
}

void talks_destroy(struct talks *ts)
{
	struct talk_desk *desk, *next;

	if (ts == NULL)
		return;
	HASH_ITER (hh, ts->desks, desk, next) {
		while (desk->queue != NULL)
			refuse(desk->queue, -ECONNRESET);
		desk_free(ts, desk);
	}
	assert(ts->talks == NULL && ts->news == NULL);
	free(ts);
}

void talks_hold(struct talks *ts, bool keys, bool all)
{
	struct talk_desk *desk, *next;

	ts->holds_keys = keys;
	ts->holds_all = all;
	HASH_ITER (hh, ts->desks, desk, next)
		desk_match(ts, desk);
}

static void begin_stalls(struct talks *ts, uint64_t now_ms)
{
	ts->stall_ms = UINT64_MAX;
	for (struct talk *t = ts->talks; t != NULL; t = t->next_of_all) {
		if (t->stall_ms > now_ms) {
			ts->stall_ms = least(ts->stall_ms, t->stall_ms);
		} else if (t->stall_ms != 0 && !t->is_stalled) {
			t->is_stalled = true;
			tell(ts, t->ends[TALK_HANDLER]);
		}
	}
}

uint64_t talks_tick(struct talks *ts, uint64_t now_ms)
{
	struct talk_desk *desk, *next;

	if (ts->stall_ms <= now_ms)
		begin_stalls(ts, now_ms);
	uint64_t due_ms = ts->stall_ms;

	HASH_ITER (hh, ts->desks, desk, next) {
		if (desk->n_handlers > 0)
			continue;
		if (desk->until_ms > now_ms) {
			if (desk->until_ms < due_ms)
				due_ms = desk->until_ms;
			continue;
		}
		while (desk->queue != NULL)
			if (ts->holds_keys || !reroute(desk->queue))
				refuse(desk->queue, -EOPNOTSUPP);
		desk_free(ts, desk);
	}
	return due_ms;
}

/* ---- The asking side ---- */

void talk_begin(struct talks *ts, struct talk_end *e,
		const struct talk_topic *topic)
{
	struct talk *t = xcalloc(1, sizeof(*t));

	assert(e->talk == NULL && e->desk == NULL);
	t->all = ts;
	t->topic = (struct talk_topic){
		.cmd = xstrdup(topic->cmd),
		.key = xstrdup(topic->key),
		.from = xstrdup(topic->from),
		.uid = topic->uid,
	};
	t->to[TALK_HANDLER].is_kept = true;
	t->ends[TALK_ASKER] = e;
	DL_APPEND2(ts->talks, t, prev_of_all, next_of_all);
	e->side = TALK_ASKER;
	e->talk = t;
}

/* Queue the request at the desk of this node. 0, -EOPNOTSUPP, -EBUSY. */
static int place(struct talk *t, uint64_t now_ms)
{
	struct talk_desk *desk = desk_find(t->all, t->topic.cmd);

	assert(t->desk == NULL);
	if (desk == NULL || (desk->n_handlers == 0 && desk->until_ms <= now_ms))
		return -EOPNOTSUPP;
	if (desk->n_queue >= TALK_QUEUE)
		return -EBUSY;
	t->is_placed = true;
	talk_queue(desk, t);
	desk_match(t->all, desk);
	return 0;
}

int talk_ask(struct talk_end *e, uint64_t now_ms)
{
	struct talk *t = e->talk;
	const struct talks *ts = t->all;

	assert(e->side == TALK_ASKER);
	if (t->is_held_back && !is_local(t))
		return -EREMOTE;
	t->is_for_own_key = !t->is_held_back && ts->router != NULL &&
			    !ts->router->is_unheld(ts->data, t->topic.key);
	return place(t, now_ms);
}

void talk_want_placed(struct talk_end *e)
{
	e->talk->wants_placed = true;
	tell(e->talk->all, e->talk->ends[TALK_HANDLER]);
}

bool talk_wants_placed(const struct talk_end *e)
{
	return e->talk->wants_placed && !e->talk->is_placed;
}

int talk_is_placed(const struct talk_end *e)
{
	const struct talk *t = e->talk;

	if (t->is_placed)
		return 0;
	return t->to[TALK_HANDLER].is_deaf ? t->to[TALK_HANDLER].refusal
					   : -EAGAIN;
}

void talk_stall(struct talk_end *e, uint64_t now_ms)
{
	struct talk *t = e->talk;

	if (t->stall_ms == 0)
		t->stall_ms = now_ms + TALK_STALL_MS;
	t->all->stall_ms = least(t->all->stall_ms, t->stall_ms);
}

void talk_end_stall(struct talk_end *e)
{
	e->talk->is_stalled = false;
	e->talk->stall_ms = 0;
}

void talk_hold_back(struct talk_end *e)
{
	e->talk->is_held_back = true;
}

bool talk_is_held_back(const struct talk_end *e)
{
	return e->talk->is_held_back;
}

void talk_let_go(struct talk_end *e)
{
	struct talk *t = e->talk;
	struct talk_end *handler = t->ends[TALK_HANDLER];

	if (!t->is_held_back)
		return;
	t->is_held_back = false;
	if (handler == NULL || is_local(t)) {
		tell(t->all, handler);
		return;
	}
	t->n_given--;
	queue_return(handler->desk, t);
	seat_again(t);
}

bool talk_is_called(const struct talk_end *e)
{
	return e->talk->ends[TALK_HANDLER] != NULL;
}

/* ---- The answering side ---- */

void talk_sit(struct talks *ts, struct talk_end *e, const char *cmd)
{
	struct talk_desk *desk = talk_desk_make(ts, cmd);

	assert(e->talk == NULL && e->desk == NULL);
	e->side = TALK_HANDLER;
	e->desk = desk;
	e->sits = true;
	desk->n_handlers++;
	DL_APPEND(desk->seats, e);
	desk_match(ts, desk);
}

bool talk_has_come(const struct talk_end *e)
{
	return e->talk != NULL && !e->talk->is_held_back;
}

void talk_attend(struct talk_end *e, struct talk_end *asker)
{
	struct talk *t = asker->talk;

	assert(e->talk == NULL && t->ends[TALK_HANDLER] == NULL);
	e->side = TALK_HANDLER;
	e->talk = t;
	t->ends[TALK_HANDLER] = e;
}

void talk_place(struct talk_end *e)
{
	e->talk->is_placed = true;
	tell(e->talk->all, e->talk->ends[TALK_ASKER]);
}

void talk_look(struct talk_end *e)
{
	if (e->side == TALK_HANDLER)
		e->talk->has_begun = true;
}

const struct talk_topic *talk_topic(const struct talk_end *e)
{
	return &e->talk->topic;
}

/* ---- Both sides ---- */

/* Return whether the answer may take n more bytes, although it exceeds TALK_ROOM. */
static bool may_grow(const struct talk *t, size_t n)
{
	const struct pipe *p = &t->to[TALK_ASKER];
	size_t total = p->text.len + n;

	/* A write after a partial read moves the rest, which must be short. */
	if ((!t->is_stalled && p->peak == 0) || p->at > 0 ||
	    total > TALK_LARGE_ROOM)
		return false;
	for (const struct talk *o = t->all->talks; o != NULL;
	     o = o->next_of_all)
		if (o != t && !o->to[TALK_ASKER].is_deaf)
			total += o->to[TALK_ASKER].peak;
	return total <= TALK_LARGE_TOTAL;
}

bool talk_may_write(const struct talk_end *e, size_t n)
{
	const struct talk *t = e->talk;

	return pipe_has_room(&t->to[!e->side], n) ||
	       (e->side == TALK_HANDLER && (t->is_stalled || may_grow(t, n)));
}

/* The answer has no room for n more bytes. */
static void grow_or_discard(struct talk *t, size_t n)
{
	struct pipe *p = &t->to[TALK_ASKER];

	if (may_grow(t, n)) {
		p->peak = most(p->peak, p->text.len + n);
	} else if (t->is_stalled) {
		pipe_end(p, -ECONNRESET);
		pipe_deafen(p, 0);
	}
}

int talk_write(struct talk_end *e, const char *bytes, size_t n)
{
	struct pipe *p = &e->talk->to[!e->side];

	talk_look(e);
	e->talk->has_answered |= e->side == TALK_HANDLER;
	if (e->side == TALK_ASKER)
		talk_end_stall(e);
	else if (!pipe_has_room(p, n))
		grow_or_discard(e->talk, n);
	if (p->is_whole)
		return -EPIPE;
	if (p->is_deaf)
		return p->refusal;
	pipe_make_room(p, n);
	text_add(&p->text, bytes, n);
	tell(e->talk->all, e->talk->ends[!e->side]);
	return 0;
}

int talk_read(const struct talk_end *e, const char **bytes, size_t *n)
{
	const struct pipe *p = &e->talk->to[e->side];

	*n = pipe_waiting(p);
	*bytes = *n == 0 ? NULL : p->text.base + p->at;
	if (*n > 0)
		return 0;
	if (p->rc != 0)
		return p->rc;
	return p->is_whole ? 0 : -EAGAIN;
}

void talk_take(struct talk_end *e, size_t n)
{
	struct pipe *p = &e->talk->to[e->side];

	assert(n <= pipe_waiting(p));
	talk_look(e);
	p->at += n;
	if (pipe_waiting(p) == 0)
		pipe_make_room(p, 0);
	tell(e->talk->all, e->talk->ends[!e->side]);
}

bool talk_is_alone(const struct talk_end *e, int *rc)
{
	const struct pipe *p = &e->talk->to[!e->side];

	*rc = p->refusal;
	return p->is_deaf;
}

void talk_finish(struct talk_end *e)
{
	struct pipe *p = &e->talk->to[!e->side];

	if (p->is_whole)
		return;
	pipe_end(p, 0);
	tell(e->talk->all, e->talk->ends[!e->side]);
}

void talk_repeat(struct talk_end *e)
{
	e->talk->is_repeatable = true;
	tell(e->talk->all, e->talk->ends[TALK_ASKER]);
}

bool talk_is_repeatable(const struct talk_end *e)
{
	return e->talk->is_repeatable;
}

bool talk_is_short(const struct talk_end *e)
{
	return pipe_is_kept(&e->talk->to[TALK_HANDLER]);
}

void talk_pin(struct talk_end *e, bool on)
{
	struct talk *t = e->talk;

	if (t->to[TALK_HANDLER].is_pinned && !on)
		tell(t->all, t->ends[TALK_ASKER]);
	t->to[TALK_HANDLER].is_pinned = on;
}

bool talk_unread(struct talk_end *e)
{
	struct pipe *p = &e->talk->to[TALK_HANDLER];

	e->talk->has_begun = false;
	if (p->is_cut)
		return false;
	p->at = 0;
	talk_pin(e, false);
	return true;
}

bool talk_rewind(struct talk_end *e)
{
	struct talk *t = e->talk;
	struct pipe *p = &t->to[TALK_HANDLER];

	if (!t->is_repeatable || t->has_answered || p->is_cut || p->rc != 0)
		return false;
	return talk_unread(e);
}

/* Pass the request to another handler, if that is allowed. Returns whether it
 * is. */
static bool hand_on(struct talk *t, struct talk_desk *desk)
{
	if (t->has_begun || t->n_given >= MAX_GIVEN ||
	    t->to[TALK_HANDLER].rc != 0)
		return false;
	queue_return(desk, t);
	desk_match(t->all, desk);
	return true;
}

/* Record for the other side how this one has left. */
static void close_side(struct talk *t, enum talk_side side, int rc)
{
	int refusal = rc;

	if (side == TALK_HANDLER && (rc == 0 || rc == -EIO))
		refusal = -EPIPE; /* it did not want to read more */
	pipe_end(&t->to[!side], rc);
	pipe_deafen(&t->to[side], refusal);
	tell(t->all, t->ends[!side]);
}

void talk_pass(struct talk_end *e, uint64_t now_ms)
{
	struct talk *t = e->talk;

	untell(t->all, e);
	e->talk = NULL;
	t->ends[TALK_HANDLER] = NULL;
	int rc = place(t, now_ms);

	tell(t->all, t->ends[TALK_ASKER]);
	if (rc == 0)
		return;
	close_side(t, TALK_HANDLER, rc);
	free_if_over(t);
}

bool talk_fall_back(struct talk_end *e, uint64_t now_ms)
{
	struct talk *t = e->talk;

	if (!t->was_rerouted || !may_fall_back(t) || !talk_unread(e))
		return false;
	t->has_fallen_back = true;
	talk_pass(e, now_ms);
	return true;
}

/* Return whether the answer to a one-way request has outgrown its pipe, or has
 * filled it and so paused the line from another node. */
static bool has_overflowed(const struct talk *t, bool is_far)
{
	const struct pipe *answer = &t->to[TALK_ASKER];

	return is_one_way(t) && (answer->is_deaf || answer->peak > 0 ||
				 (is_far && !pipe_has_room(answer, 1)));
}

void talk_leave(struct talk_end *e, int rc, uint64_t now_ms)
{
	struct talk *t = e->talk;
	struct talk_desk *desk = e->desk;

	if (desk != NULL)
		desk_leave(e, now_ms);
	if (t == NULL)
		return;
	if (desk != NULL && rc == -ECONNRESET)
		talk_rewind(e);
	untell(t->all, e);
	e->talk = NULL;
	t->ends[e->side] = NULL;
	if (desk != NULL && hand_on(t, desk))
		return;
	if (desk != NULL && !t->has_begun)
		rc = -ECONNRESET; /* no handler has accepted the request */
	if (e->side == TALK_ASKER && t->is_held_back &&
	    t->ends[TALK_HANDLER] != NULL)
		seat_again(t);
	bool is_unheard = has_overflowed(t, desk == NULL);

	close_side(t, e->side, rc);
	/* The handler's end follows its answer, so the asker does not learn of it. */
	if (is_unheard && t->to[TALK_HANDLER].refusal == -EPIPE)
		t->to[TALK_HANDLER].refusal = 0;
	if (t->desk != NULL && rc != 0)
		queue_remove(t); /* nobody waits for the answer any more */
	free_if_over(t);
}
