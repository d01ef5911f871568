/* SPDX-License-Identifier: MIT */
#include "fs/ctl/ends.h"

#include <errno.h>

#include "fs/keys/dirs.h"
#include "fs/text/item.h"
#include "gossip/base/name.h"

#define UNREAD_BYTES_MAX (256 << 10)
#define NAME_OVERHEAD	 80 /* bytes of memory for each name in a search */

static void put_end(const struct ring_end *end, struct text *out)
{
	static const char *const states[RING_N_END_KINDS] = {
		[RING_END_DONE] = "done",
		[RING_END_FINISHED] = "finished",
		[RING_END_DISCARDED] = "discarded"};

	text_puts(out, "key");
	record_add_string(out, "item", item_or_name(end->item, end->name));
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

static void put_gap(uint64_t after_us, uint64_t until_us, struct text *out)
{
	text_puts(out, "gap");
	record_add_number(out, "after_us", after_us);
	record_add_number(out, "until_us", until_us);
	text_puts(out, "\n");
}

static bool wants_page(void *stream)
{
	return stream_unread(stream) < UNREAD_BYTES_MAX;
}

static void on_page(void *stream, const struct text *page, bool is_last)
{
	struct text *out = stream_output(stream);

	if (page->len > 0)
		text_add(out, page->base, page->len);
	if (is_last)
		text_puts(out, "end\n");
}

/* An existing key may be hidden from the client, which must not take the end of an
 * earlier key for its result. */
static void add_name(struct stream *s, struct ended_search *search, char *name)
{
	if (ring_has_unended_key(s->tree->ring, s->queue, name)) {
		struct text *out = stream_output(s);

		text_puts(out, "exists");
		record_add_string(out, "item", name);
		text_puts(out, "\n");
	}
	ended_search_add(search, name);
}

void dir_ctl_set_ended(struct tree *t, struct ended *ended)
{
	t->ended = ended;
}

int ends_begin(struct stream *s, const struct record *r,
	       struct ended_lookup **out)
{
	struct ended_search search = {
		.queue = s->queue,
		.queue_made_us = ring_end_queue_made_us(
			ring_queue_id(s->tree->ring, s->queue)),
		.since_us = record_number(r, "since_us"),
		.put_end = put_end,
		.put_gap = put_gap};
	struct span name;
	size_t n_bytes = 0;

	if (s->tree->ended == NULL)
		return -EOPNOTSUPP;
	for (struct span rest = r->fields; record_next(&rest, "key", &name);) {
		if (!name_is_good(name.at, name.len))
			return -EINVAL;
		n_bytes += name.len + NAME_OVERHEAD;
	}
	int rc = stream_charge(s, n_bytes);

	if (rc != 0)
		return rc;
	for (struct span rest = r->fields; record_next(&rest, "key", &name);)
		add_name(s, &search, span_copy(name));
	*out = ended_lookup_begin(
		s->tree->ended, &search,
		(struct ended_reader){wants_page, on_page, s});
	return 0;
}
