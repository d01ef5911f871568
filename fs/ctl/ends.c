/* SPDX-License-Identifier: MIT */
#include "fs/ctl/ends.h"

#include <errno.h>
#include <stdlib.h>
#include <utlist.h>

#include "fs/ctl/ends_done.h"
#include "fs/ctl/ends_peers.h"
#include "fs/ended/merge.h"
#include "fs/keys/dirs.h"
#include "fs/posix/permit.h"
#include "fs/text/item.h"
#include "gossip/base/name.h"
#include "gossip/base/util.h"

#define UNREAD_BYTES_MAX (256 << 10)
#define SLICE		 512 /* ends per loop iteration: about 1 ms */
#define NAME_OVERHEAD	 80  /* bytes of memory for each name in a search */
/* How long one member may take for a page, and how long a request waits in all for members
 * that then fail. Shorter times would pass over members that are only busy. */
#define ANSWER_MS 4000
#define WASTED_MS 10000

struct ends {
	struct stream *stream;
	enum {
		ENDS_MERGING,
		ENDS_READING, /* it waits for a page of this node */
		ENDS_ASKING,  /* it waits for a page of another member */
		ENDS_HOLDING, /* keys of done/ may precede `held` */
		ENDS_DONE
	} phase;
	struct buf queues, names;
	struct ended_selection selection; /* borrows those two */
	uint32_t *nodes;		  /* for each member of the merge */
	struct ended_merge merge;
	struct ended_lookup *lookup; /* or NULL */
	struct ends_question question;
	uint64_t asked_ms, wasted_ms;
	struct ends_done done;
	bool is_after_gap;    /* no end of a record has followed the last gap */
	struct ring_end held; /* its name is NULL at the end of the list */
	struct ends *prev, *next;
};

static struct ends *requests; /* global: a daemon has only one mount */

/* ---- The reply ---- */

static void add_queue(const struct stream *s, uint32_t queue, struct text *out)
{
	const char *name = tree_queue_name(s->tree, queue);

	if (queue != s->queue)
		record_add_string(out, "queue", name != NULL ? name : "");
}

static void put_end(struct stream *s, const struct ring_end *end)
{
	static const char *const states[RING_N_END_KINDS] = {
		[RING_END_DONE] = "done",
		[RING_END_FINISHED] = "finished",
		[RING_END_DISCARDED] = "discarded"};
	struct text *out = stream_output(s);

	if (end->queue != s->queue &&
	    ring_queue_id(s->tree->ring, end->queue) == NULL)
		return;
	text_puts(out, "key");
	record_add_string(out, "item", item_or_name(end->item, end->name));
	add_queue(s, end->queue, out);
	record_add_string(out, "state", states[end->kind]);
	record_add_string(out, "result", ring_result_name(end->verdict.result));
	if (end->verdict.cause != RING_CAUSE_NONE)
		record_add_string(out, "cause",
				  ring_cause_name(end->verdict.cause));
	record_add_number(out, "attempts", end->n_attempts);
	record_add_number(out, "since_us", end->ended_us);
	record_add_number(out, "claimed_us", end->claimed_us);
	record_add_number(out, "began_us", end->began_us);
	if (end->failed_us != 0)
		record_add_number(out, "failed_us", end->failed_us);
	if (end->closer != 0)
		record_add_number(out, "closed_by", end->closer - 1);
	record_add_string(out, "node", end->node);
	record_add_string(out, "group", end->group);
	record_add_string(out, "error", end->error);
	text_puts(out, "\n");
}

static void put_gap(struct ends *e, const struct ended_gap_range *gap)
{
	struct text *out = stream_output(e->stream);

	text_puts(out, "gap");
	record_add_number(out, "after_us", gap->after_us);
	record_add_number(out, "until_us", gap->until_us);
	text_puts(out, "\n");
	e->is_after_gap = true;
	ends_done_select(&e->done, e->stream, &e->selection);
}

/* An existing key may be hidden from the client, which must not take the end of an
 * earlier key for its result. */
static void put_existing(struct stream *s, uint32_t queue,
			 struct bytes_in names)
{
	for (const char *name; (name = ended_next_name(&names)) != NULL;) {
		if (!ring_has_unended_key(s->tree->ring, queue, name))
			continue;
		struct text *out = stream_output(s);

		text_puts(out, "exists");
		record_add_string(out, "item", name);
		add_queue(s, queue, out);
		text_puts(out, "\n");
	}
}

/* ---- Pages ---- */

static void on_own_page(void *data, struct bytes_in page)
{
	struct ends *e = data;

	e->lookup = NULL;
	ended_merge_on_page(&e->merge, page);
	e->phase = ENDS_MERGING;
}

static void request_page(struct ends *e, uint64_t now_ms)
{
	struct tree *t = e->stream->tree;
	struct buf request = {0};
	size_t member = ended_merge_request(&e->merge, &request);

	e->phase = member == 0 ? ENDS_READING : ENDS_ASKING;
	e->asked_ms = now_ms;
	if (member == 0)
		e->lookup =
			ended_lookup_begin(t->ended, &request, on_own_page, e);
	else if (e->wasted_ms < WASTED_MS)
		ends_peers_ask(t, &e->question, e->nodes[member],
			       e->stream->uid, &request);
	free(request.base);
}

static uint64_t answer_deadline_ms(const struct ends *e)
{
	return e->asked_ms +
	       least(ANSWER_MS, WASTED_MS - least(e->wasted_ms, WASTED_MS));
}

static void end_question(struct ends *e, uint64_t now_ms)
{
	const struct ends_question *q = &e->question;
	size_t n_bytes = q->end.talk == NULL ? q->page.len : 0;

	if (n_bytes == 0)
		e->wasted_ms += now_ms - e->asked_ms;
	ended_merge_on_page(&e->merge, bytes_in_of(q->page.base, n_bytes));
	ends_peers_close(&e->question);
	e->phase = ENDS_MERGING;
}

/* ---- Steps ---- */

static void merge_step(struct ends *e, uint64_t now_ms)
{
	struct ended_item item;
	enum ended_merge_step step = ended_merge_next(&e->merge, &item);

	if (step == ENDED_MERGE_NEEDS_PAGE) {
		request_page(e, now_ms);
	} else if (step == ENDED_MERGE_ITEM && item.is_gap) {
		put_gap(e, &item.gap);
	} else {
		e->held = step == ENDED_MERGE_ITEM
				  ? item.end
				  : (struct ring_end){.ended_us = UINT64_MAX};
		e->phase = ENDS_HOLDING;
	}
}

static void hold_step(struct ends *e)
{
	struct ring_end end;
	int rc = e->is_after_gap
			 ? ends_done_take(&e->done, e->stream->tree->ring,
					  e->held.ended_us, &end)
			 : -ENOENT;

	if (rc > 0)
		put_end(e->stream, &end);
	if (rc >= 0)
		return;
	e->is_after_gap = false;
	e->phase = e->held.name != NULL ? ENDS_MERGING : ENDS_DONE;
	if (e->phase == ENDS_DONE)
		text_puts(stream_output(e->stream), "end\n");
	else if (ends_done_pass(&e->done, &e->held))
		put_end(e->stream, &e->held);
}

static bool has_work(const struct ends *e)
{
	return (e->phase == ENDS_MERGING || e->phase == ENDS_HOLDING) &&
	       stream_unread(e->stream) < UNREAD_BYTES_MAX;
}

/* Returns the deadline for the next call. */
static uint64_t advance(struct ends *e, uint64_t now_ms)
{
	const struct tree *t = e->stream->tree;

	/* An upgrade would wait for an open question. If it fails, the question is
	 * repeated. A node that stops cannot ask anybody, which is not a gap. */
	if (t->is_held || t->draining) {
		ends_peers_close(&e->question);
		if (e->phase == ENDS_ASKING)
			e->phase = ENDS_MERGING;
		return UINT64_MAX;
	}
	if (e->phase == ENDS_ASKING) {
		if (e->question.end.talk != NULL &&
		    now_ms < answer_deadline_ms(e))
			return answer_deadline_ms(e);
		end_question(e, now_ms);
	}
	if (!has_work(e))
		return UINT64_MAX;
	for (size_t i = 0;
	     i < 2 * SLICE && has_work(e) && ends_done_sort(&e->done, t->ring);
	     i++)
		if (e->phase == ENDS_MERGING)
			merge_step(e, now_ms);
		else
			hold_step(e);
	return now_ms;
}

/* ---- The request ---- */

static int select_names(struct ends *e, const struct record *r, size_t n_max)
{
	struct span name;
	size_t n = 0;

	for (struct span rest = r->fields; record_next(&rest, "key", &name);) {
		if (!name_is_good(name.at, name.len) || ++n > n_max)
			return -EINVAL;
		buf_put(&e->names, name.at, name.len);
		buf_u8(&e->names, 0);
	}
	return stream_charge(e->stream, e->names.len + n * NAME_OVERHEAD);
}

static void select_readable(struct ends *e, const struct ring_queue *q)
{
	fuse_req_t req = e->stream->writer->req;

	if (!q->is_batch && req != NULL &&
	    permit_queue(req, q->id, PERMIT_READ) == 0)
		ended_put_queue(&e->queues, q);
}

static int select_keys(struct ends *e, const struct record *r)
{
	const struct ring *ring = e->stream->tree->ring;
	bool is_for_all = record_is(r, "all-ends");
	int rc = select_names(e, r, is_for_all ? 1 : SIZE_MAX);

	if (is_for_all) {
		select_readable(e, ring_queue_id(ring, RING_TOP));
		for (const struct ring_queue *q = ring_next_queue(ring, NULL);
		     q != NULL; q = ring_next_queue(ring, q))
			select_readable(e, q);
	} else {
		ended_put_queue(&e->queues,
				ring_queue_id(ring, e->stream->queue));
	}
	e->selection = (struct ended_selection){
		.since_us = record_number(r, "since_us"),
		.is_newest = record_number(r, "newest") != 0,
		.queues = bytes_in_of(e->queues.base, e->queues.len),
		.names = bytes_in_of(e->names.base, e->names.len)};
	return rc != 0 ? rc : stream_charge(e->stream, e->queues.len);
}

void dir_ctl_set_ended(struct tree *t, struct ended *ended)
{
	t->ended = ended;
	ends_peers_init(t);
}

int ends_begin(struct stream *s, const struct record *r, struct ends **out)
{
	if (s->tree->ended == NULL)
		return -EOPNOTSUPP;
	struct ends *e = xcalloc(1, sizeof(*e));
	size_t n_members = 0;

	e->stream = s;
	DL_APPEND(requests, e);
	int rc = select_keys(e, r);

	if (rc != 0) {
		ends_destroy(e);
		return rc;
	}
	e->nodes = ends_peers_list(s->tree->ring, &n_members);
	ended_merge_init(&e->merge, &e->selection, n_members);
	for (struct bytes_in in = e->selection.queues; bytes_left(&in) > 0;)
		put_existing(s, ended_next_queue(&in), e->selection.names);
	/* No record has the ends of a batch's own queue. */
	if (record_is(r, "ends") &&
	    ring_queue_id(s->tree->ring, s->queue)->is_batch) {
		put_gap(e, &(struct ended_gap_range){0});
		e->held.ended_us = UINT64_MAX;
		e->phase = ENDS_HOLDING;
	}
	*out = e;
	return 0;
}

void ends_destroy(struct ends *e)
{
	if (e == NULL)
		return;
	DL_DELETE(requests, e);
	ended_lookup_cancel(e->lookup);
	ends_peers_close(&e->question);
	ended_merge_finish(&e->merge);
	ends_done_finish(&e->done);
	free(e->nodes);
	free(e->queues.base);
	free(e->names.base);
	free(e);
}

uint64_t ends_tick(uint64_t now_ms)
{
	uint64_t due_ms = UINT64_MAX;

	for (struct ends *e = requests; e != NULL; e = e->next) {
		uint64_t next_ms = advance(e, now_ms);

		due_ms = least(due_ms, next_ms);
	}
	return due_ms;
}

void ends_finish(void)
{
	ends_peers_finish();
}
