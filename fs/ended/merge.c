/* SPDX-License-Identifier: MIT */
#include "fs/ended/merge.h"

#include "gossip/base/util.h"

struct merge_reading {
	size_t member;
	struct ended_gap_range rest; /* what it has yet to fill */
	struct buf page;
	struct bytes_in cursor, items; /* in page */
	bool is_last_page;
};

static struct merge_reading *top(const struct ended_merge *m)
{
	return &m->stack[m->n_readings - 1];
}

/* ---- Ends that two members have ---- */

static void forget_repeats(struct ended_merge *m)
{
	index_finish(&m->repeats);
	free(m->marks);
	m->marks = NULL;
}

static void expect_repeats(struct ended_merge *m)
{
	forget_repeats(m);
	m->marks = xmalloc(m->n_listed + 1);
	for (size_t i = 0; i < m->n_listed; i++)
		index_put(&m->repeats, m->listed[i], &m->marks[i]);
}

/* Return whether end is new, and if so, remember it. */
static bool admit_end(struct ended_merge *m, const struct ring_end *end)
{
	uint64_t hash = ended_hash(end);

	if (end->index != m->index) {
		m->index = end->index;
		m->n_listed = 0;
		forget_repeats(m);
	}
	size_t at = index_begin(&m->repeats, hash);
	const void *mark = index_next(&m->repeats, hash, &at);

	if (mark != NULL) {
		index_remove(&m->repeats, hash, mark);
		return false;
	}
	m->listed = xgrown(m->listed, m->n_listed, &m->cap_listed,
			   sizeof(*m->listed));
	m->listed[m->n_listed++] = hash;
	return true;
}

/* ---- The stack ---- */

static void pop(struct ended_merge *m)
{
	free(top(m)->page.base);
	m->n_readings--;
	expect_repeats(m);
}

/* Give gap to the first usable member after `member`. Returns false if there is none. */
static bool pass_on(struct ended_merge *m, size_t member,
		    const struct ended_gap_range *gap)
{
	do
		member++;
	while (member < m->n_members && m->has_failed[member]);
	if (gap->lineage == 0 || member == m->n_members)
		return false;
	m->stack[m->n_readings++] =
		(struct merge_reading){.member = member, .rest = *gap};
	expect_repeats(m);
	return true;
}

/* A member's gap may be longer than the one that it was asked to fill. */
static void narrow_times(struct ended_gap_range *gap,
			 const struct ended_gap_range *outer)
{
	gap->after_us = most(gap->after_us, outer->after_us);
	if (outer->until_us == 0)
		return;
	if (gap->until_us == 0 || gap->until_us > outer->until_us)
		gap->until_us = outer->until_us;
	gap->after_us = least(gap->after_us, gap->until_us);
}

/* Advance r over item. Returns whether item is part of the result. */
static bool take_item(struct ended_merge *m, struct merge_reading *r,
		      struct ended_item *item)
{
	if (r->member != 0 && item->is_gap) {
		narrow_times(&item->gap, &r->rest);
		r->rest.first = most(r->rest.first, item->gap.last);
	} else if (r->member != 0) {
		r->rest.first = item->end.index;
		r->rest.after_us = item->end.ended_us;
	}
	return item->is_gap ? !pass_on(m, r->member, &item->gap)
			    : admit_end(m, &item->end);
}

/* Replace the reading of a member that has failed. Returns whether its rest is a gap of the
 * result. */
static bool abandon(struct ended_merge *m, struct ended_item *out)
{
	size_t member = top(m)->member;

	*out = (struct ended_item){.is_gap = true, .gap = top(m)->rest};
	pop(m);
	return !pass_on(m, member, &out->gap);
}

/* ---- The interface ---- */

void ended_merge_init(struct ended_merge *m,
		      const struct ended_selection *selection, size_t n_members)
{
	*m = (struct ended_merge){
		.selection = *selection,
		.stack = xcalloc(n_members, sizeof(*m->stack)),
		.n_readings = 1,
		.n_members = n_members,
		.has_failed = xcalloc(n_members, sizeof(*m->has_failed))};
}

void ended_merge_finish(struct ended_merge *m)
{
	for (size_t i = 0; i < m->n_readings; i++)
		free(m->stack[i].page.base);
	free(m->stack);
	free(m->has_failed);
	free(m->listed);
	forget_repeats(m);
}

enum ended_merge_step ended_merge_next(struct ended_merge *m,
				       struct ended_item *out)
{
	while (m->n_readings > 0) {
		struct merge_reading *r = top(m);

		if (m->has_failed[r->member]) {
			if (abandon(m, out))
				return ENDED_MERGE_ITEM;
		} else if (bytes_left(&r->items) == 0) {
			if (!r->is_last_page)
				return ENDED_MERGE_NEEDS_PAGE;
			pop(m);
		} else if (!ended_get_item(&r->items, out)) {
			m->has_failed[r->member] = true;
		} else if (take_item(m, r, out)) {
			return ENDED_MERGE_ITEM;
		}
	}
	return ENDED_MERGE_DONE;
}

size_t ended_merge_request(const struct ended_merge *m, struct buf *out)
{
	ended_put_request(out,
			  &(struct ended_request){.gap = top(m)->rest,
						  .selection = m->selection,
						  .cursor = top(m)->cursor});
	return top(m)->member;
}

void ended_merge_on_page(struct ended_merge *m, struct bytes_in page)
{
	struct merge_reading *r = top(m);

	r->page.len = 0;
	buf_put(&r->page, page.at, bytes_left(&page));
	r->items = bytes_in_of(r->page.base, r->page.len);
	r->cursor = bytes_chunk(&r->items);
	r->is_last_page = bytes_left(&r->cursor) == 0;
	m->has_failed[r->member] = r->items.bad;
}
