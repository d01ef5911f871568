/* SPDX-License-Identifier: MIT */
#include "fs/ended/search.h"

#include <xxhash.h>

#include "gossip/base/util.h"

/* ---- The selection ---- */

static uint64_t hash_name(const char *name)
{
	return XXH3_64bits(name, strlen(name));
}

static const char *find_name(const struct index *names, const char *name)
{
	uint64_t hash = hash_name(name);
	size_t at = index_begin(names, hash);

	for (const char *known; (known = index_next(names, hash, &at));)
		if (strcmp(known, name) == 0)
			return known;
	return NULL;
}

static void add_name(struct index *names, const char *name)
{
	if (find_name(names, name) == NULL)
		index_put(names, hash_name(name), (void *)name);
}

void ended_search_init(struct ended_search *s,
		       const struct ended_request *request)
{
	struct bytes_in queues = request->selection.queues;
	struct bytes_in names = request->selection.names;

	*s = (struct ended_search){.request = *request};
	while (bytes_left(&queues) > 0) {
		uint32_t id = bytes_u32(&queues);

		index_put(&s->queues, id,
			  (void *)bytes_take(&queues, sizeof(uint64_t)));
	}
	for (const char *name; (name = ended_next_name(&names)) != NULL;)
		add_name(&s->names, name);
}

void ended_search_finish(struct ended_search *s)
{
	index_finish(&s->queues);
	index_finish(&s->names);
	index_finish(&s->rewound);
}

static bool has_queue(const struct ended_search *s, const struct ring_end *end)
{
	size_t at = index_begin(&s->queues, end->queue);
	const void *found = index_next(&s->queues, end->queue, &at);

	if (found == NULL)
		return false;
	struct bytes_in made_us = bytes_in_of(found, sizeof(uint64_t));

	return bytes_u64(&made_us) == end->queue_made_us;
}

static bool is_selected(const struct ended_search *s,
			const struct ring_end *end)
{
	return has_queue(s, end) &&
	       (s->names.n == 0 || find_name(&s->names, end->name) != NULL);
}

static bool fills_gap(const struct ended_search *s)
{
	return s->request.gap.lineage != 0;
}

static bool is_in_range(const struct ended_search *s,
			const struct ring_end *end)
{
	const struct ended_gap_range *gap = &s->request.gap;

	return end->ended_us >= s->request.selection.since_us &&
	       (!fills_gap(s) ||
		(end->index >= gap->first && end->index <= gap->last));
}

/* A node records lineage 0 until it has joined. */
static bool may_be_same_log(uint64_t lineage, uint64_t other)
{
	return lineage == 0 || other == 0 || lineage == other;
}

/* Return the ends of b, or none if it has no selected one. A search of the raw bytes is
 * several times as fast as decoding each end. */
static struct bytes_in candidates(const struct ended_search *s,
				  const struct ended_block *b)
{
	const char *name = (const char *)s->request.selection.names.at;

	if ((fills_gap(s) && b->mark.at.index < s->request.gap.first) ||
	    (s->names.n == 1 && memmem(b->ends.at, bytes_left(&b->ends), name,
				       strlen(name) + 1) == NULL))
		return (struct bytes_in){0};
	return b->ends;
}

/* Consume ends up to the next selected one, and return where it begins. Returns NULL if
 * there is none; ends->bad is then set if one is malformed. */
static const uint8_t *next_end(const struct ended_search *s,
			       struct bytes_in *ends, struct ring_end *out)
{
	while (!ends->bad && bytes_left(ends) > 0) {
		const uint8_t *start = ends->at;
		struct bytes_in details = ended_get_name(ends, out);

		if (!details.bad && !is_selected(s, out))
			continue;
		if (!ended_get_details(details, out))
			ends->bad = true;
		else if (is_in_range(s, out))
			return start;
	}
	return NULL;
}

/* ---- Rewinding ---- */

static bool wants_newest(const struct ended_search *s)
{
	return s->request.selection.is_newest && s->names.n > 0 &&
	       s->queues.n == 1;
}

bool ended_search_can_rewind(const struct ended_search *s)
{
	return wants_newest(s) || s->request.selection.since_us != 0 ||
	       s->request.gap.first > 1;
}

void ended_search_rewind(struct ended_search *s, const struct ended_block *b)
{
	struct ring_end end;

	if (!may_be_same_log(b->mark.lineage, s->request.gap.lineage))
		return;
	s->is_rewound |= b->mark.newest_us < s->request.selection.since_us ||
			 b->mark.at.index < s->request.gap.first;
	if (!wants_newest(s))
		return;
	for (struct bytes_in ends = candidates(s, b); next_end(s, &ends, &end);)
		add_name(&s->rewound, find_name(&s->names, end.name));
	s->is_rewound |= s->rewound.n == s->names.n;
}

bool ended_search_is_rewound(const struct ended_search *s)
{
	return s->is_rewound;
}

/* ---- Reading forwards ---- */

/* Report the gap between s->past and the entry `last` of the log `lineage`. */
static void put_gap(const struct ended_search *s, struct ended_gap_range gap,
		    struct buf *items)
{
	const struct ended_gap_range *asked = &s->request.gap;

	gap.first = s->past.next_index;
	gap.after_us = s->past.wall_us;
	if (gap.until_us != 0 && gap.until_us < s->request.selection.since_us)
		return;
	/* After a restore, a recovery or a rollback, indexes do not say what is missing. */
	if (gap.first > gap.last ||
	    !may_be_same_log(s->past.lineage, gap.lineage)) {
		gap.lineage = 0;
	} else if (fills_gap(s)) {
		gap.first = most(gap.first, asked->first);
		gap.last = least(gap.last, asked->last);
		if (gap.first > gap.last)
			return;
	}
	ended_put_gap_item(items, &gap);
}

/* Return the last entry whose ends may be missing before b. */
static uint64_t first_index(const struct ended_block *b)
{
	struct bytes_in ends = b->ends;
	struct ring_end end;

	return ended_get_details(ended_get_name(&ends, &end), &end)
		       ? end.index
		       : b->mark.at.index;
}

void ended_search_block(struct ended_search *s, const struct ended_block *b,
			struct buf *items)
{
	struct ring_end end;

	if (!may_be_same_log(b->mark.lineage, s->request.gap.lineage))
		return;
	if (s->past.serial != 0 ? b->serial != s->past.serial + 1
				: b->after_us != 0)
		put_gap(s,
			(struct ended_gap_range){.lineage = b->mark.lineage,
						 .last = first_index(b),
						 .until_us = b->after_us},
			items);
	struct bytes_in ends = candidates(s, b);

	for (const uint8_t *start; (start = next_end(s, &ends, &end)) != NULL;)
		ended_put_end_item(items, start, (size_t)(ends.at - start));
	if (ends.bad)
		ended_put_gap_item(items,
				   &(struct ended_gap_range){
					   .after_us = b->after_us,
					   .until_us = b->mark.at.wall_us});
	s->past = (struct ended_progress){.serial = b->serial,
					  .lineage = b->mark.lineage,
					  .wall_us = b->mark.at.wall_us,
					  .next_index = b->mark.at.index +
							b->mark.is_settled};
}

bool ended_search_is_complete(const struct ended_search *s)
{
	return fills_gap(s) && s->past.next_index > s->request.gap.last;
}

void ended_search_end(const struct ended_search *s,
		      const struct ended_progress *end, struct buf *items)
{
	if (fills_gap(s) && !ended_search_is_complete(s))
		put_gap(s,
			(struct ended_gap_range){.lineage =
							 s->request.gap.lineage,
						 .last = s->request.gap.last},
			items);
	else if (!fills_gap(s) && s->past.serial != end->serial)
		put_gap(s,
			(struct ended_gap_range){
				.lineage = end->lineage,
				.last = most(end->next_index, 1) - 1},
			items);
}
