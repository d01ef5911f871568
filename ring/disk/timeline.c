/* SPDX-License-Identifier: MIT */
#include "ring/disk/timeline.h"

#include <assert.h>
#include <string.h>

struct timeline_term timeline_newest(const struct timeline_terms *h)
{
	return h->n > 0 ? h->at[h->n - 1] : (struct timeline_term){0};
}

void timeline_add(struct timeline_terms *h, uint64_t index, uint64_t term)
{
	const struct timeline_term newest = timeline_newest(h);

	assert(index > newest.last && term > 0 && term >= newest.term);
	if (term == newest.term) {
		h->at[h->n - 1].last = index;
		return;
	}
	if (h->n == TIMELINE_TERMS)
		memmove(h->at, h->at + 1, --h->n * sizeof(h->at[0]));
	h->at[h->n++] = (struct timeline_term){
		.term = term, .first = index, .last = index};
}

/* Terms never decrease within a log. So the entry must come after all entries of lower
 * terms, and before all entries of higher terms. */
bool timeline_excludes(const struct timeline_terms *h, uint64_t index,
		       uint64_t term)
{
	for (unsigned i = h->n; i-- > 0;) {
		const struct timeline_term *t = &h->at[i];

		if (t->term < term)
			return t->last >= index;
		if (t->term > term && t->first <= index)
			return true;
	}
	return false;
}

static bool has_conflicting_checksum(const struct timeline_terms *h,
				     const struct timeline_term *t)
{
	for (unsigned i = 0; i < h->n; i++)
		if (h->at[i].term == t->term)
			return h->at[i].sum != 0 && t->sum != 0 &&
			       h->at[i].sum != t->sum;
	return false;
}

bool timeline_is_fork(const struct timeline_terms *a,
		      const struct timeline_terms *b)
{
	for (unsigned i = 0; i < b->n; i++) {
		const struct timeline_term *t = &b->at[i];

		if (timeline_excludes(a, t->first, t->term) ||
		    timeline_excludes(a, t->last, t->term) ||
		    has_conflicting_checksum(a, t))
			return true;
	}
	return false;
}

/* ---- Encoding ---- */

void timeline_put_terms(struct buf *out, const struct timeline_terms *h)
{
	buf_u8(out, (uint8_t)h->n);
	for (unsigned i = 0; i < h->n; i++) {
		buf_u64(out, h->at[i].term);
		buf_u64(out, h->at[i].first);
		buf_u64(out, h->at[i].last);
		buf_u64(out, h->at[i].sum);
	}
}

void timeline_put(struct buf *out, const struct timeline *h)
{
	buf_u32(out, h->generation);
	buf_u8(out, h->is_forked);
	for (unsigned i = 0; i < TIMELINE_SERVERS; i++) {
		buf_u64(out, h->servers[i].server);
		buf_u64(out, h->servers[i].index);
	}
	timeline_put_terms(out, &h->terms);
}

void timeline_get_terms(struct bytes_in *in, struct timeline_terms *out)
{
	const unsigned n = bytes_u8(in);

	in->bad |= n > TIMELINE_TERMS;
	for (out->n = 0; out->n < n && !in->bad; out->n++) {
		const struct timeline_term before = timeline_newest(out);
		struct timeline_term *t = &out->at[out->n];

		t->term = bytes_u64(in);
		t->first = bytes_u64(in);
		t->last = bytes_u64(in);
		t->sum = bytes_u64(in);
		in->bad |= t->term <= before.term || t->first <= before.last ||
			   t->last < t->first;
	}
}

void timeline_get(struct bytes_in *in, struct timeline *out)
{
	out->generation = bytes_u32(in);
	out->is_forked = bytes_u8(in) != 0;
	for (unsigned i = 0; i < TIMELINE_SERVERS; i++) {
		out->servers[i].server = bytes_u64(in);
		out->servers[i].index = bytes_u64(in);
	}
	timeline_get_terms(in, &out->terms);
}
