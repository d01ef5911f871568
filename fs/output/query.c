/* SPDX-License-Identifier: MIT */
#include "fs/output/query.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <utlist.h>

#include "fs/output/brief.h"
#include "fs/output/spool.h"
#include "fs/posix/permit.h"
#include "fs/rpc/builtin.h"
#include "fs/vfs/quota.h"
#include "gossip/base/util.h"
#include "ring/queues.h"

#define COMMAND	   ".output" /* no user can serve or call this name */
#define N_HANDLERS 16
#define ANSWER_MS  10000

/* The server side: answers the queries of one RPC session at a time. */
struct handler {
	struct talk_end end; /* must be first */
	struct tree *tree;
	struct output_read read;
	bool is_reading;
};

/* The client side: the RPC session with one of the nodes that a read queries. */
struct part {
	struct talk_end end; /* must be first */
	struct read *read;
	uint32_t node;
	struct buf queries, answers;
	struct bytes_in rest;	   /* the answers that are not merged yet */
	enum output_state failure; /* reported for unanswered queries */
	struct part *next;
};

/* One query of a read. */
struct slot {
	struct output_name name;
	uint64_t at;
	bool is_running;
	struct buf answer;	   /* set if the Raft log has the output */
	struct part *part;	   /* NULL: no node is asked */
	enum output_state failure; /* the result if part is NULL */
};

/* A call that waits for answers. */
struct read {
	struct call *call;
	output_query_cb done;
	size_t max_bytes;
	uint64_t until_ms;
	struct part *parts;
	struct read *prev, *next;
	size_t n_slots;
	struct slot slots[];
};

struct queries {
	struct handler handlers[N_HANDLERS];
	struct read *reads; /* oldest first */
};

static struct queries *queries_of(struct tree *t)
{
	return *tree_data(t, TREE_OUTPUT);
}

size_t output_count_queries(struct bytes_in queries)
{
	struct output_query q;
	size_t n = 0, n_bytes = 0;

	for (; output_get_query(&queries, &q); n++)
		n_bytes += q.max_len;
	return queries.bad || n > OUTPUT_QUERIES_MAX ||
			       n_bytes > OUTPUT_READ_BYTES
		       ? 0
		       : n;
}

/* ---- The node that has the output ---- */

/* End the RPC session of h with the result rc, and wait for the next session. */
static void reset_handler(struct handler *h, int rc)
{
	talk_leave(&h->end, rc, boot_ms());
	free(h->read.queries.base);
	free(h->read.answers.base);
	h->read.queries = h->read.answers = (struct buf){0};
	h->is_reading = false;
	talk_sit(h->tree->builtin_talks, &h->end, COMMAND);
}

static void on_read(struct output_read *r)
{
	char *at = (char *)r - offsetof(struct handler, read);
	struct handler *h = (struct handler *)(void *)at;

	talk_write(&h->end, (const char *)r->answers.base, r->answers.len);
	reset_handler(h, 0);
}

static void on_handler_event(struct talk_end *e)
{
	struct handler *h = (struct handler *)(void *)e;
	struct buf *queries = &h->read.queries;

	if (h->is_reading || !talk_has_come(e))
		return;
	talk_look(e);
	int rc = builtin_receive(e, queries, OUTPUT_PIECE_BYTES);

	if (rc == -EAGAIN)
		return;
	h->is_reading =
		rc == 0 && h->tree->output != NULL &&
		output_count_queries(bytes_in_of(queries->base, queries->len));
	if (h->is_reading)
		output_spool_read(h->tree->output, h->tree->ring, &h->read);
	else
		reset_handler(h, -EIO);
}

/* ---- Completing a read ---- */

/* Correct the state in the store's answer. Only the ring knows whether the attempt is
 * still running. */
static void correct_state(const struct slot *slot, struct output_answer *a)
{
	if (slot->is_running && a->state == OUTPUT_NOT_STORED) {
		a->state = OUTPUT_RUNNING; /* it has printed nothing yet */
		a->size = a->at = slot->at;
	} else if (!slot->is_running && a->state == OUTPUT_RUNNING) {
		a->state = OUTPUT_PARTIAL; /* the end of the output was lost */
	}
}

static void put_answer(const struct tree *t, const struct slot *slot,
		       struct buf *out)
{
	struct part *p = slot->part;
	struct output_answer a;

	if (slot->answer.len > 0) {
		buf_put(out, slot->answer.base, slot->answer.len);
		return;
	}
	if (p == NULL || !output_get_answer(&p->rest, &a))
		a = (struct output_answer){.state = p != NULL ? p->failure
							      : slot->failure};
	a.name = slot->name;
	snprintf(a.node, sizeof(a.node), "%s",
		 tree_node_name(t, p != NULL ? p->node : RING_NONE));
	correct_state(slot, &a);
	output_put_answer(out, &a);
}

/* Free r, whose FUSE request must no longer be blocked. */
static void read_free(struct tree *t, struct read *r, uid_t uid)
{
	struct part *p, *next;

	LL_FOREACH_SAFE(r->parts, p, next)
	{
		talk_leave(&p->end, -ECONNRESET, boot_ms());
		free(p->queries.base);
		free(p->answers.base);
		free(p);
	}
	for (size_t i = 0; i < r->n_slots; i++)
		free(r->slots[i].answer.base);
	DL_DELETE(queries_of(t)->reads, r);
	quota_give(t, uid, 0, r->max_bytes);
	free(r);
}

static void on_interrupted(void *data)
{
	struct read *r = data;
	struct call *c = r->call;

	call_go_on(c);
	read_free(c->tree, r, c->uid);
	call_reply(c, -EINTR);
}

/* Return whether one node has sent all answers, and put_answer() would change
 * none of them. */
static bool can_forward(const struct read *r)
{
	if (r->parts == NULL)
		return false;
	struct bytes_in in = r->parts->rest;
	struct output_answer a;

	for (size_t i = 0; i < r->n_slots; i++)
		if (r->slots[i].part != r->parts ||
		    !output_get_answer(&in, &a) || a.state != OUTPUT_WHOLE ||
		    a.node[0] == '\0')
			return false;
	return bytes_left(&in) == 0;
}

/* Return the answers in the order of the queries. The caller frees the buffer. */
static struct buf merge_answers(struct read *r)
{
	struct buf all = {0};

	if (can_forward(r)) {
		all = r->parts->answers;
		r->parts->answers = (struct buf){0};
		return all;
	}
	for (size_t i = 0; i < r->n_slots; i++)
		put_answer(r->call->tree, &r->slots[i], &all);
	return all;
}

static void complete_read(struct read *r)
{
	struct call *c = r->call;
	struct tree *t = c->tree;
	uid_t uid = c->uid;
	struct buf answers = merge_answers(r);

	call_go_on(c);
	if (answers.len < r->max_bytes)
		r->done(c, bytes_in_of(answers.base, answers.len));
	else /* untested: a node has sent more than it was asked for */
		call_reply(c, -EIO);
	read_free(t, r, uid);
	free(answers.base);
}

static void complete_read_if_answered(struct read *r)
{
	for (const struct part *p = r->parts; p != NULL; p = p->next)
		if (p->end.talk != NULL)
			return;
	complete_read(r);
}

static bool is_up(const struct tree *t, const struct ring_node *node)
{
	return node != NULL && t->cluster != NULL &&
	       talk_is_alive(t, &node->id);
}

static void on_part_event(struct talk_end *e)
{
	struct part *p = (struct part *)(void *)e;
	const struct tree *t = p->read->call->tree;
	int rc = builtin_receive(e, &p->answers, p->read->max_bytes);

	if (rc == -EAGAIN)
		return;
	if (rc == 0)
		p->rest = bytes_in_of(p->answers.base, p->answers.len);
	else if (rc == -EHOSTUNREACH || !is_up(t, ring_node(t->ring, p->node)))
		p->failure = OUTPUT_NODE_DOWN;
	talk_leave(e, 0, boot_ms());
	complete_read_if_answered(p->read);
}

/* ---- Starting a read ---- */

static struct part *part_for_node(struct read *r, uint32_t node)
{
	struct part *p;

	LL_SEARCH_SCALAR(r->parts, p, node, node);
	if (p != NULL)
		return p;
	p = xcalloc(1, sizeof(*p));
	p->end.on_news = on_part_event;
	p->read = r;
	p->node = node;
	p->failure = OUTPUT_UNREADABLE;
	LL_PREPEND(r->parts, p);
	return p;
}

static const struct ring_key *find_key(const struct ring *ring,
				       const struct output_query *q)
{
	if (q->name.id != 0)
		return ring_find_id(ring, q->name.id);
	if (q->queue[0] == '\0')
		return ring_find(ring, q->key);
	const struct ring_queue *queue = ring_queue(ring, q->queue);

	return queue != NULL ? ring_find_in(ring, queue->id, q->key) : NULL;
}

static void answer_from_log(struct slot *slot, const char *node,
			    struct bytes_in stream, uint32_t max_len)
{
	struct output_answer a = {.state = OUTPUT_WHOLE,
				  .name = slot->name,
				  .size = bytes_left(&stream),
				  .at = slot->at};

	if (a.at < a.size) {
		a.bytes = stream.at + a.at;
		a.len = (uint32_t)least(a.size - a.at, max_len);
	}
	snprintf(a.node, sizeof(a.node), "%s", node);
	output_put_answer(&slot->answer, &a);
}

/* Add the query q to r. Answer it from the Raft log if possible, and otherwise
 * queue it for the node on which the attempt ran. */
static void add_slot(struct read *r, const struct output_query *q,
		     uint32_t max_len)
{
	const struct ring_key *key = find_key(r->call->tree->ring, q);
	struct slot *slot = &r->slots[r->n_slots++];

	*slot = (struct slot){.at = q->at, .failure = OUTPUT_NO_KEY};
	if (key == NULL ||
	    permit_queue(r->call->req, key->queue, PERMIT_READ) != 0)
		return;
	uint32_t attempt =
		q->name.attempt != 0 ? q->name.attempt : output_latest(key);
	uint32_t node = output_node_of(key, attempt);
	struct bytes_in stream;

	slot->name = (struct output_name){key->id, key->claimed_us, attempt};
	bool is_in_log = attempt == output_latest(key) &&
			 brief_get(key, q->stream, &stream);

	if (q->is_only_here &&
	    (is_in_log || node != ring_self(r->call->tree->ring))) {
		slot->failure = OUTPUT_NOT_STORED;
		return;
	}
	if (is_in_log) {
		answer_from_log(slot, tree_node_name(r->call->tree, node),
				stream, max_len);
		return;
	}
	/* In a backup that was restored by release 1.1.0, attempts have no node. */
	slot->failure = attempt != 0 && attempt == output_latest(key)
				? OUTPUT_NOT_STORED
				: OUTPUT_NO_ATTEMPT;
	if (node == RING_NONE)
		return;
	slot->is_running = attempt == output_latest(key) &&
			   ring_counts_as_running(r->call->tree->ring, key);
	slot->part = part_for_node(r, node);
	struct output_query sent = {
		.name = slot->name,
		.stream = q->stream,
		.at = q->at,
		.max_len = max_len,
		.wants_location = q->wants_location,
		.receipt = slot->is_running ? OUTPUT_NO_RECEIPT : q->receipt};

	snprintf(sent.node, sizeof(sent.node), "%s",
		 tree_node_name(r->call->tree, node));
	output_put_query(&slot->part->queries, &sent);
}

static void send_queries(struct call *c, struct part *p)
{
	struct tree *t = c->tree;
	const struct ring_node *node = ring_node(t->ring, p->node);
	bool is_here = p->node == ring_self(t->ring);

	if (p->node >= RING_FORMER) { /* a backup has no stored output */
		p->failure = OUTPUT_NOT_STORED;
		return;
	}
	if (!is_here && !is_up(t, node)) {
		p->failure = OUTPUT_NODE_DOWN;
		return;
	}
	builtin_ask(t, &p->end,
		    (struct talk_topic){.cmd = COMMAND, .uid = c->uid}, node,
		    &p->queries);
}

void output_query(struct call *c, struct bytes_in queries, size_t max_bytes,
		  output_query_cb done)
{
	struct tree *t = c->tree;
	size_t n = output_count_queries(queries);
	size_t share = n > 0 ? (max_bytes - 1) / n : 0;
	struct output_query q;
	int rc = share <= OUTPUT_ANSWER_BYTES ? -EINVAL
		 : t->draining		      ? -ESHUTDOWN
			       : quota_take(t, c->uid, 0, max_bytes);

	if (rc != 0) {
		call_reply(c, rc);
		return;
	}
	struct read *r = xcalloc(1, sizeof(*r) + n * sizeof(r->slots[0]));

	r->call = c;
	r->done = done;
	r->max_bytes = max_bytes;
	r->until_ms = boot_ms() + ANSWER_MS;
	DL_APPEND(queries_of(t)->reads, r);
	while (output_get_query(&queries, &q))
		add_slot(
			r, &q,
			least(share - OUTPUT_ANSWER_BYTES, OUTPUT_PIECE_BYTES));
	for (struct part *p = r->parts; p != NULL; p = p->next)
		send_queries(c, p);
	c->may_repeat = true;
	c->drained = ESHUTDOWN;
	call_wait(c, on_interrupted, r);
	complete_read_if_answered(r);
}

/* ---- For the directory ---- */

static void on_session_end(void *data, const struct talk_topic *topic)
{
	(void)data;
	(void)topic;
}

void output_queries_init(struct tree *t)
{
	struct queries *all = xcalloc(1, sizeof(*all));

	*tree_data(t, TREE_OUTPUT) = all;
	t->builtin_talks = talks_create(on_session_end, NULL);
	for (size_t i = 0; i < N_HANDLERS; i++) {
		struct handler *h = &all->handlers[i];

		h->end.on_news = on_handler_event;
		h->tree = t;
		h->read.done = on_read;
		talk_sit(t->builtin_talks, &h->end, COMMAND);
	}
}

void output_queries_finish(struct tree *t)
{
	struct queries *all = queries_of(t);

	/* Leak the handlers if the store's thread, blocked in disk I/O, may still use
	 * one. */
	for (size_t i = 0; i < N_HANDLERS; i++)
		if (all->handlers[i].is_reading)
			return;
	talks_hold(t->builtin_talks, true, true);
	for (size_t i = 0; i < N_HANDLERS; i++) {
		talk_leave(&all->handlers[i].end, -ECONNRESET, 0);
		free(all->handlers[i].read.queries.base);
	}
	talks_destroy(t->builtin_talks);
	free(all);
}

void output_queries_hold(struct tree *t)
{
	talks_hold(t->builtin_talks, false, t->is_held);
}

uint64_t output_queries_run(struct tree *t, uint64_t now_ms)
{
	struct queries *all = queries_of(t);
	uint64_t due_ms = UINT64_MAX;
	struct talk_end *e;

	if (all->reads != NULL && all->reads->until_ms <= now_ms) {
		complete_read(all->reads);
		return now_ms;
	}
	while ((e = talks_next(t->builtin_talks)) != NULL) {
		e->on_news(e);
		due_ms = now_ms; /* rpc/ may have more to do in the next turn */
	}
	return all->reads != NULL ? least(due_ms, all->reads->until_ms)
				  : due_ms;
}
