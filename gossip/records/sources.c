/* SPDX-License-Identifier: MIT */
/* The table of sources with their records, and the hashes over them. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "gossip/base/mem.h"
#include "gossip/records/scuttlebutt_impl.h"

/* ---- Hashes ---- */

static uint64_t hash_source_id(const struct gossip_id *id, uint64_t life,
			       uint64_t seed)
{
	return XXH3_64bits_withSeed(id->b, sizeof(id->b), life ^ seed);
}

uint64_t sb_share(const struct sb_entry *e)
{
	uint64_t what[3] = {e->life, e->max, e->gc};

	return XXH3_64bits_withSeed(what, sizeof(what),
				    hash_source_id(&e->id, 0, 0));
}

static uint64_t share_of(const struct sb *s, const struct sb_source *src)
{
	struct sb_entry e = {.id = src->id,
			     .life = src->life,
			     .gc = src->gc,
			     .max = sb_shown_max(s, src)};

	return sb_is_listed(src) ? sb_share(&e) : 0;
}

/* Tombstones do not count, as some members have collected them earlier
 * than others. */
static uint64_t hash_record(const struct sb_record *r)
{
	if (r->is_tomb)
		return 0;
	uint64_t seed = hash_source_id(&r->source->id, r->source->life,
				       r->version * 0x9e3779b97f4a7c15);
	return XXH3_64bits_withSeed(r->body, r->len, seed);
}

uint64_t sb_vector(struct sb *s)
{
	if (s->vector_is_known)
		return s->vector;
	s->vector = 0;
	size_t at = 0;
	for (struct sb_source *src; (src = sb_each(s, &at)) != NULL;) {
		uint64_t share = share_of(s, src);

		if (share != src->share)
			src->changed_us = s->now_us;
		src->share = share;
		s->vector += share;
	}
	s->vector_is_known = true;
	return s->vector;
}

void sb_changed(struct sb *s)
{
	s->vector_is_known = false;
	s->is_push_due = true;
	s->n_pushed = 0;
	s->teller = (struct gossip_id){0};
	s->quarrel = (struct sb_quarrel){0};
}

/* ---- Sources ---- */

struct sb_source *sb_each(const struct sb *s, size_t *cursor)
{
	while (*cursor < s->sources.cap) {
		struct sb_source *src = s->sources.slots[(*cursor)++].item;
		if (src != NULL)
			return src;
	}
	return NULL;
}

struct sb_source *sb_find(const struct sb *s, const struct gossip_id *id,
			  uint64_t life)
{
	uint64_t hash = hash_source_id(id, life, s->seed);
	struct sb_source *src;

	for (size_t at = index_begin(&s->sources, hash);
	     (src = index_next(&s->sources, hash, &at)) != NULL;)
		if (src->life == life && gossip_id_equal(&src->id, id))
			return src;
	return NULL;
}

/* Remove a source without records. It keeps late duplicates out, so this is
 * done only when the table is full. */
static bool evict_source(struct sb *s)
{
	size_t at = 0;

	for (struct sb_source *src; (src = sb_each(s, &at)) != NULL;) {
		if (sb_is_listed(src) || src == s->own)
			continue;
		index_remove(&s->sources,
			     hash_source_id(&src->id, src->life, s->seed), src);
		sb_note_evicted(s, src);
		free(src);
		return true;
	}
	return false;
}

struct sb_source *sb_source_of(struct sb *s, const struct gossip_id *id,
			       uint64_t life)
{
	struct sb_source *src = sb_find(s, id, life);

	if (src != NULL)
		return src;
	if (s->sources.n >= s->config.sources_max && !evict_source(s)) {
		s->stats.n_full++;
		return NULL;
	}
	src = xcalloc(1, sizeof(*src));
	src->id = *id;
	src->life = life;
	index_put(&s->sources, hash_source_id(id, life, s->seed), src);
	return src;
}

/* A reset moves only the cursor. Until it has ended, max shows how stale we
 * are, even after a restart from what is on disk. */
void sb_set_max(struct sb *s, struct sb_source *src, uint64_t max)
{
	if (s->walk != SB_AT_REST && src->cursor < max)
		src->cursor = max;
	if (src->heard < max)
		src->heard = max;
	if (src->max >= max || (s->walk == SB_RESET && src != s->own))
		return;
	src->max = max;
	src->changed_us = s->now_us;
	s->may_retire |= src->gc > 0;
	if (src != s->own || !s->config.is_held)
		sb_changed(s);
}

const struct sb_source *sb_next(const struct sb *s, size_t *cursor)
{
	return sb_each(s, cursor);
}

/* ---- Records ---- */

static size_t record_bytes(const struct sb_record *r)
{
	return sizeof(*r) + r->len;
}

/* Count r for its payer; with sign -1, no longer. */
static void charge(struct sb *s, const struct sb_record *r, int64_t sign)
{
	if (s->class->payer == NULL)
		return;
	uint32_t payer = s->class->payer(r);
	int64_t n = sign * (int64_t)record_bytes(r);

	shares_add(&s->shares, payer, n);
	if (gossip_id_equal(&r->source->id, &s->id))
		shares_add(&s->own_shares, payer, n);
}

/* Link r into its source before next; NULL: at the end. */
static void link_record(struct sb *s, struct sb_record *r,
			struct sb_record *next)
{
	struct sb_source *src = r->source;
	struct sb_record *prev = next != NULL ? next->prev : src->last;

	assert(prev == NULL || prev->version < r->version);
	assert(next == NULL || next->version > r->version);
	r->next = next;
	r->prev = prev;
	*(next != NULL ? &next->prev : &src->last) = r;
	*(prev != NULL ? &prev->next : &src->first) = r;
	src->is_retired = false;
	src->n_records++;
	src->n_tombs += r->is_tomb;
	s->n_records++;
	s->n_tombs += r->is_tomb;
	s->n_bytes += record_bytes(r);
	src->n_bytes += record_bytes(r);
	charge(s, r, 1);
	s->content += hash_record(r);
}

static void free_record(struct sb *s, struct sb_record *r)
{
	struct sb_source *src = r->source;

	*(r->next != NULL ? &r->next->prev : &src->last) = r->prev;
	*(r->prev != NULL ? &r->prev->next : &src->first) = r->next;
	src->n_records--;
	src->n_tombs -= r->is_tomb;
	s->n_records--;
	s->n_tombs -= r->is_tomb;
	s->n_bytes -= record_bytes(r);
	src->n_bytes -= record_bytes(r);
	charge(s, r, -1);
	s->content -= hash_record(r);
	s->vector_is_known = false; /* the source may no longer be listed */
	s->may_retire |= src->n_records == 0;
	free(r);
}

void sb_drop(struct sb *s, struct sb_record *r)
{
	if (s->judged != NULL && (r->source == s->own || r->is_heir))
		s->judged->is_heir = true;
	s->class->drop(s->user, r);
	sb_note_gone(s, r);
	free_record(s, r);
}

void sb_outlives(const struct sb *s, struct sb_record *r)
{
	r->is_proven |= s->walk == SB_RESET;
}

static struct sb_record *make_record(struct sb_source *src,
				     const struct sb_item *item)
{
	struct sb_record *r = xmalloc(sizeof(*r) + item->len);

	*r = (struct sb_record){.source = src,
				.version = item->version,
				.is_tomb = item->is_tomb,
				.len = item->len};
	if (item->len > 0)
		memcpy(r->body, item->body, item->len);
	return r;
}

struct sb_record *sb_add(struct sb *s, struct sb_source *src,
			 const struct sb_item *item, struct sb_record *next)
{
	struct sb_record *r = make_record(src, item);

	link_record(s, r, next);
	if (!s->is_loading) /* before those that it replaces */
		sb_note_came(s, r);
	s->judged = r;
	bool is_collected = r->is_tomb && r->version <= src->gc;
	bool keep = !is_collected &&
		    s->class->apply(s->user, r,
				    !s->is_loading && r->version > src->heard);
	s->judged = NULL;
	next = r->next; /* only now, as apply may have dropped some */
	if (!keep) {
		sb_note_gone(s, r);
		free_record(s, r);
	}
	return next;
}

struct sb_record *sb_first_after(const struct sb_source *src, uint64_t version)
{
	if (src->last == NULL || src->last->version <= version)
		return NULL;
	struct sb_record *r = src->first;
	if (r->version > version)
		return r;
	for (r = src->last; r->prev->version > version;)
		r = r->prev;
	return r;
}

bool sb_has_room(struct sb *s, size_t len)
{
	if (s->n_bytes + sizeof(struct sb_record) + len <= s->config.bytes_max)
		return true;
	s->stats.n_full++;
	return false;
}

void sb_set_gc(struct sb *s, struct sb_source *src, uint64_t gc)
{
	if (gc <= src->gc)
		return;
	src->gc = gc;
	s->may_retire = true;
	s->epoch++;
	sb_changed(s);
	for (struct sb_record *r = src->first, *next; r != NULL; r = next) {
		if (r->version > gc || src->n_tombs == 0)
			break;
		next = r->next;
		if (!r->is_tomb)
			continue;
		sb_drop(s, r);
		s->stats.n_collected++;
	}
}

/* ---- Queries ---- */

void sb_stats(const struct sb *s, struct sb_stats *stats)
{
	size_t at = 0;

	*stats = s->stats;
	stats->n_members = (uint32_t)s->n_members;
	stats->n_records = s->n_records;
	stats->n_tombs = s->n_tombs;
	stats->n_bytes = s->n_bytes;
	stats->content = s->content;
	stats->vector = 0;
	stats->is_walking = s->walk != SB_AT_REST;
	stats->is_resetting = s->walk == SB_RESET;
	for (struct sb_source *src; (src = sb_each(s, &at)) != NULL;) {
		stats->n_listed += sb_is_listed(src);
		stats->vector += share_of(s, src);
	}
}

/* ---- For tests ---- */

static void check_source(const struct sb *s, const struct sb_source *src,
			 uint64_t *content)
{
	const struct sb_record *prev = NULL;
	uint32_t n = 0, n_tombs = 0;

	for (const struct sb_record *r = src->first; r != NULL; r = r->next) {
		assert(r->source == src && r->prev == prev);
		assert(prev == NULL || prev->version < r->version);
		assert(r->version <= src->max || s->walk == SB_RESET);
		assert(r->len <= SB_BODY_MAX);
		assert(!r->is_tomb || r->version > src->gc);
		assert(!src->is_retired);
		*content += hash_record(r);
		n_tombs += r->is_tomb;
		n++;
		prev = r;
	}
	assert(src->last == prev && src->n_records == n);
	assert(src->n_tombs == n_tombs);
	assert(sb_find(s, &src->id, src->life) == src);
}

void sb_check(const struct sb *s)
{
	uint64_t content = 0, n = 0, n_bytes = 0;
	size_t at = 0;

	for (struct sb_source *src; (src = sb_each(s, &at)) != NULL;) {
		check_source(s, src, &content);
		n += src->n_records;
		for (struct sb_record *r = src->first; r != NULL; r = r->next)
			n_bytes += record_bytes(r);
	}
	assert(content == s->content && n == s->n_records);
	assert(n_bytes == s->n_bytes && n_bytes <= s->config.bytes_max);
	assert(s->out == NULL && s->own != NULL);
	assert(s->sources.n <= s->config.sources_max);
}
