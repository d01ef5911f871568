/* SPDX-License-Identifier: MIT */
/* Handles messages.
 *
 *	A: hello, or news            do we agree on <vector, content>?
 *	B: part, or digest           no: this is what I have
 *	A: delta, part + ANSWER      you lack this; and this is what I have
 *	B: delta (+ MORE)            you lack this
 *	A: digest + ANSWER           after MORE, until there is no more
 *	B: hello                     to a digest: yes, we agree
 *
 * So A's push makes B pull, and no member is sent what it has. Each message may
 * be lost, duplicated, or late; the next round starts again.
 *
 * A digest lists all sources. Usually two members differ only in recent
 * changes, so B lists only those, and what A's news listed: a part. A treats it
 * as a whole digest if both vectors without those sources are equal. Otherwise
 * A answers with what it has of them and of its own recent changes (AGAIN). If
 * that is not sufficient either, both send whole digests. So the cost of a
 * change per member does not depend on the number of sources.
 *
 * A delta cannot bring back dead records. It is sent only as the answer to a
 * whole digest, after the sender has found that it is not stale by that digest;
 * and it is accepted only if the receiver's gc versions are still those of the
 * digest (epoch). */
#include <errno.h>
#include <string.h>

#include "gossip/records/scuttlebutt_impl.h"

static bool do_agree(struct sb *s, const struct sb_header *h)
{
	return s->walk != SB_RESET && h->vector == sb_vector(s) &&
	       h->content == s->content;
}

static void take_hello(struct sb *s, const struct gossip_id *from,
		       const struct sb_header *h)
{
	if (!do_agree(s, h)) {
		sb_ask_when_free(s, from, 0);
		return;
	}
	if (s->walk == SB_REPAIR)
		sb_walk_end(s);
	s->is_settled = true;
	sb_confirm(s, from);
}

struct reading {
	bool is_stale;	 /* we are stale by it */
	bool lack;	 /* the peer has records that we lack */
	uint64_t weight; /* sum of the peer's gc versions */
};

/* True if nothing is left here of this life, which we would have
 * retired. It makes nobody stale, but a peer that lists it must hear
 * that we know its gc. */
static bool is_nothing_left(const struct sb *s, const struct sb_source *src,
			    uint64_t gc)
{
	return gc > sb_wanted(s, src) && src->n_records == 0 &&
	       sb_is_past(s, &src->id, src->life);
}

/* Note what a message lists: a digest, or news or a part, which omit
 * most sources. */
static struct reading read_digest(struct sb *s, const struct sb_header *h,
				  struct bytes_in in)
{
	struct reading is = {0};
	struct sb_entry e;

	s->mark++;
	while (sb_wire_entry(&in, &e)) {
		bool lives = (e.life & SB_SILENT) == 0;
		e.life &= ~SB_SILENT;
		bool is_good = sb_look_at(s, &e.id, e.life,
					  e.max > e.gc ? e.max : e.gc);
		struct sb_source *src = sb_find(s, &e.id, e.life);
		if (!is_good && src != s->own)
			continue;
		is.weight += e.gc < UINT64_MAX - is.weight ? e.gc : 0;
		/* A source in a part needs an answer even if we have never
		 * heard of it. */
		if (src == NULL && (e.gc > 0 || h->kind != SB_DIGEST))
			src = sb_source_of(s, &e.id, e.life);
		if (src == NULL) {
			is.lack |= e.max > 0;
			continue;
		}
		src->mark = s->mark;
		src->theirs = e.max;
		src->theirs_gc = e.gc;
		src->lives_there = lives;
		is.is_stale |= src != s->own && e.gc <= e.max &&
			       e.gc > sb_wanted(s, src) && e.gc > src->gc &&
			       !is_nothing_left(s, src, e.gc);
	}
	return is;
}

/* Check whether the sources that a part omits are equal on both sides. If so,
 * note that the peer has what we have of them, as a whole digest would say. */
static bool is_the_rest_equal(struct sb *s, const struct sb_header *h,
			      struct bytes_in in, struct reading *is)
{
	uint64_t ours = sb_vector(s), of_them = h->vector;
	struct sb_entry e;
	size_t at = 0;

	while (sb_wire_entry(&in, &e))
		of_them -= (e.life & SB_SILENT) != 0 ? 0 : sb_share(&e);
	for (struct sb_source *src; (src = sb_each(s, &at)) != NULL;)
		ours -= src->mark == s->mark ? src->share : 0;
	if (ours != of_them)
		return false;
	at = 0;
	for (struct sb_source *src; (src = sb_each(s, &at)) != NULL;) {
		if (src->mark == s->mark)
			continue;
		src->mark = s->mark;
		src->theirs = sb_shown_max(s, src);
		src->theirs_gc = sb_told_gc(src);
		src->lives_there = sb_is_listed(src);
		is->weight += src->theirs_gc < UINT64_MAX - is->weight
				      ? src->theirs_gc
				      : 0;
	}
	return true;
}

/* True if the peer is stale by one of our gc versions, which it must learn
 * first. gc versions that we only heard of do not count: a member that is new,
 * or about to reset, makes nobody stale. */
static bool are_they_stale(const struct sb *s)
{
	size_t at = 0;

	for (struct sb_source *src; (src = sb_each(s, &at)) != NULL;)
		if (!sb_is_unmet(s, src) &&
		    sb_told_gc(src) > sb_theirs(s, src) &&
		    sb_told_gc(src) > sb_theirs_gc(s, src))
			return true;
	return false;
}

/* True if the peer knows a gc version that we have not reached: what we would
 * send may be dead. */
static bool are_we_doubted(const struct sb *s)
{
	size_t at = 0;

	for (struct sb_source *src; (src = sb_each(s, &at)) != NULL;)
		if (src != s->own && sb_theirs_gc(s, src) > sb_wanted(s, src) &&
		    sb_theirs_gc(s, src) > src->gc)
			return true;
	return false;
}

/* True if the peer has everything that we wait for: all records up to the gc
 * versions that we heard of. */
static bool can_they_help(const struct sb *s, const struct sb_header *h)
{
	size_t at = 0;

	for (struct sb_source *src; (src = sb_each(s, &at)) != NULL;)
		if (sb_is_unmet(s, src) && sb_theirs(s, src) < src->gc)
			return false;
	return !(h->flags & SB_RESETS);
}

/* After a long partition both sides may have forgotten each other, collected
 * tombstones, and be stale to each other. Then one side's state must win,
 * and every pair of members must choose the same side: the one that has
 * collected more. */
static bool is_ours_the_word(const struct sb *s, const struct gossip_id *from,
			     uint64_t weight)
{
	uint64_t ours = 0;
	size_t at = 0;

	for (struct sb_source *src; (src = sb_each(s, &at)) != NULL;)
		ours += sb_told_gc(src) < UINT64_MAX - ours ? sb_told_gc(src)
							    : 0;
	if (ours != weight)
		return ours > weight;
	return memcmp(&s->id, from, sizeof(s->id)) > 0;
}

/* Adopt the peer's gc versions, as far as we have had the records that they
 * cover. A member without any records may adopt the others, too. */
static void adopt_gc(struct sb *s, bool is_empty)
{
	size_t at = 0;

	for (struct sb_source *src; (src = sb_each(s, &at)) != NULL;) {
		uint64_t gc = sb_theirs_gc(s, src);
		bool is_met = gc <= sb_theirs(s, src) && src != s->own;
		if (gc <= sb_wanted(s, src) ||
		    (is_met && (is_empty || is_nothing_left(s, src, gc))))
			sb_set_gc(s, src, gc);
	}
}

/* Reset to the peer's state. What our side has collected no longer counts:
 * we take the peer's gc versions, so that neither the peer nor its side is
 * stale to us. */
static void reset(struct sb *s)
{
	size_t at = 0;

	s->stats.n_yielded += are_they_stale(s);
	sb_walk_begin(s, SB_RESET);
	for (struct sb_source *src; (src = sb_each(s, &at)) != NULL;) {
		uint64_t gc = sb_theirs_gc(s, src);
		uint64_t most = src == s->own ? src->max : sb_theirs(s, src);
		src->gc = 0;
		sb_set_gc(s, src, gc <= most ? gc : 0);
	}
	sb_changed(s);
}

static void learn_gc(struct sb *s, const struct gossip_id *from,
		     const struct reading *is)
{
	bool has_some = s->n_records > s->own->n_records;
	bool is_mutual = is->is_stale && are_they_stale(s);
	bool must =
		is_mutual ? !is_ours_the_word(s, from, is->weight) : has_some;

	if (is->is_stale && (must || s->walk == SB_RESET))
		reset(s);
	else
		adopt_gc(s, !has_some && !is_mutual);
}

static bool do_we_lack(const struct sb *s)
{
	size_t at = 0;

	for (struct sb_source *src; (src = sb_each(s, &at)) != NULL;)
		if (src != s->own && sb_theirs(s, src) > sb_wanted(s, src))
			return true;
	return false;
}

static bool have_they_all(const struct sb *s)
{
	size_t at = 0;

	for (struct sb_source *src; (src = sb_each(s, &at)) != NULL;)
		if (src->snap > 0 && src->n_tombs > 0 &&
		    sb_theirs(s, src) < src->snap)
			return false;
	return true;
}

/* Neither side lacks anything, and yet we differ. Usually that passes: a
 * record that is live here and dead there will die here. If it lasts,
 * compare everything. */
static void quarrel(struct sb *s, const struct gossip_id *from,
		    const struct sb_header *h)
{
	uint64_t ours = sb_vector(s) ^ (s->content * 31);
	uint64_t of_them = h->vector ^ (h->content * 31);

	if (s->quarrel.ours != ours || s->quarrel.theirs != of_them) {
		s->quarrel.ours = ours;
		s->quarrel.theirs = of_them;
		s->quarrel.since_us = s->now_us;
	} else if (s->now_us - s->quarrel.since_us >= s->config.repair_us) {
		/* About our present life we believe nobody, so a walk would not
		 * bring back the records of it that were dropped. Make it a
		 * former life. */
		s->is_outrun |= s->is_torn && s->own->max > 0;
		sb_reborn(s);
		sb_walk_begin(s, SB_REPAIR);
		sb_ask(s, from, 0);
	}
}

static void end_walk(struct sb *s, const struct gossip_id *from)
{
	sb_walk_end(s);
	if (s->walk != SB_AT_REST)
		sb_ask_when_free(s, from, 0);
}

static void on_digest(struct sb *s, const struct gossip_id *from,
		      const struct sb_header *h, struct bytes_in in)
{
	uint32_t epoch = s->epoch;
	struct reading is = read_digest(s, h, in);

	if (h->kind == SB_PART &&
	    (s->walk != SB_AT_REST || !is_the_rest_equal(s, h, in, &is))) {
		sb_ask(s, from,
		       h->flags & SB_AGAIN ? SB_AGAIN | SB_WHOLE : SB_AGAIN);
		return;
	}
	/* A member that resets makes nobody stale before it is through.
	 * Otherwise two members that wait for a third, which is gone, would
	 * reset each other in turn for ever. */
	is.is_stale = is.is_stale && !(h->flags & SB_RESETS);
	learn_gc(s, from, &is);
	if (are_they_stale(s)) {
		/* The digest of a walk would not show the peer that it is
		 * stale, so end a repair first. If the peer's digest answers
		 * ours, it knows that already, and its table is full. */
		bool is_known = s->walk != SB_REPAIR && h->flags & SB_ANSWER;
		if (s->walk == SB_REPAIR)
			sb_walk_end(s);
		if (!is_known)
			sb_ask(s, from, SB_WHOLE);
		return;
	}
	if (can_they_help(s, h))
		s->hope_us = s->now_us;
	/* A peer that walks, or could not compare a part, needs a whole
	 * digest. */
	unsigned answer = SB_ANSWER | (h->flags & SB_AGAIN);
	if (h->kind == SB_DIGEST && h->flags & (SB_AGAIN | SB_WALKS))
		answer |= SB_WHOLE;
	bool said = !are_we_doubted(s) && sb_answer(s, from, h->epoch);
	bool lack = is.lack || do_we_lack(s);
	/* A resetting peer may need records again that it has walked
	 * through. */
	if (s->has_snap && have_they_all(s) && !(h->flags & SB_RESETS))
		sb_confirm(s, from);
	if (lack && !said && sb_is_busy(s))
		sb_answer_nothing(s, from, h->epoch);
	/* If the peer's digest answers ours, a delta is on its way to us. If
	 * our epoch has changed since, we will refuse that delta, and must
	 * ask again. */
	if (lack) {
		if (!(h->flags & SB_ANSWER) || s->epoch != epoch)
			sb_ask_when_free(s, from, answer);
	} else if (h->flags & SB_WALKS) {
		if (!said && !(h->flags & SB_ANSWER)) /* tell it that it
						       * is through */
			sb_ask_when_free(s, from, answer);
		if (s->walk != SB_AT_REST && can_they_help(s, h))
			end_walk(s, from);
	} else if (s->walk != SB_AT_REST) {
		if (can_they_help(s, h))
			end_walk(s, from);
	} else if (do_agree(s, h)) {
		sb_greet(s, from); /* so that it stops waiting */
	} else if (!said) {
		quarrel(s, from, h);
	}
}

static int on_delta(struct sb *s, const struct gossip_id *from,
		    const struct sb_header *h, struct bytes_in in)
{
	if (h->epoch != s->epoch)
		return -ESTALE;
	bool has_more = s->is_push_due; /* other changes are waiting */
	bool is_new = sb_take(s, &in);
	s->is_settled |= !(h->flags & SB_MORE);
	if (!is_new)
		return 0; /* asking again would give the same answer */
	if (!has_more)
		s->teller = *from;
	if (h->flags & SB_MORE)
		sb_ask_when_free(s, from, SB_ANSWER | SB_WHOLE);
	else if (s->walk != SB_AT_REST)
		sb_ask_when_free(s, from, 0); /* are we through? */
	return 0;
}

int sb_hear(struct sb *s, const struct gossip_id *from,
	    const struct sb_header *h, struct bytes_in in)
{
	if (h->kind == SB_DELTA)
		return on_delta(s, from, h, in);
	if (h->kind == SB_NEWS)
		read_digest(s, h, in); /* so that our question includes it */
	if (h->kind == SB_DIGEST || h->kind == SB_PART)
		on_digest(s, from, h, in);
	else
		take_hello(s, from, h);
	return 0;
}
