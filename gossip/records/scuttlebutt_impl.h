/* SPDX-License-Identifier: MIT */
/* The internal state of scuttlebutt, shared by its files only. */
#ifndef GOSSIP_RECORDS_SCUTTLEBUTT_IMPL_H
#define GOSSIP_RECORDS_SCUTTLEBUTT_IMPL_H

#include "gossip/base/index.h"
#include "gossip/base/random.h"
#include "gossip/base/share.h"
#include "gossip/records/scuttlebutt.h"
#include "gossip/records/wire.h"

struct sb_member {
	struct gossip_id id;
	bool is_reachable;
	bool has_confirmed; /* in the current collection round */
};

enum sb_walk {
	SB_AT_REST,
	SB_RESET,  /* drop what others do not have; vouch only for our
		    * own records */
	SB_REPAIR, /* keep the union */
};

/* A peer that we disagree with although neither side lacks anything. */
struct sb_quarrel {
	uint64_t ours, theirs; /* both hashes of each side, mixed */
	uint64_t since_us;
};

/* An entry of the journal: a record was added (came), or one that is on
 * disk was removed (is_gone). With neither, the record was added and
 * removed again. */
struct sb_change {
	struct sb_record *came;
	bool is_gone;
	struct gossip_id id;
	uint64_t life, version;
};

struct sb {
	struct sb_config config;
	const struct sb_class *class; /* borrowed */
	void *user;
	struct gossip_id id;
	struct random random;
	struct sb_out *out; /* of the current call */
	uint64_t now_us;

	struct index sources;
	struct sb_source *own;
	uint64_t told; /* highest own version told, with is_held */
	uint64_t seed; /* of the hash of the index */
	uint32_t n_records, n_tombs;
	uint64_t n_bytes;
	/* Of these bytes, and of those that any of our lives has written. */
	struct shares *shares, *own_shares;
	uint32_t payer;
	struct sb_record *judged; /* the record that apply is judging now */
	uint64_t content;	  /* hash of all records, updated with each */
	uint64_t vector;	  /* hash of all versions, if vector_is_known */
	bool vector_is_known;
	uint32_t mark; /* counts digests, for sb_source.mark */

	enum sb_walk walk;
	bool has_dropped; /* this walk has dropped a record from before it */
	bool is_torn;	  /* a reset may have dropped a record that replaced one
			   * of our present life, which others still have */
	uint64_t hope_us; /* last progress of a walk, or last contact with a
			   * member that can help it */
	bool is_outrun;	  /* somebody claims a newer life of ours, or more
			   * records of this one */
	uint64_t outrun_life;
	uint32_t epoch; /* of our digests; answers to older ones are refused */
	struct sb_quarrel quarrel;
	bool has_snap; /* a collection round is running */

	struct sb_member *members;
	size_t n_members, cap_members;

	uint64_t round_at_us, push_at_us, life_at_us;
	bool is_push_due;
	unsigned n_pushed;	 /* pushes since the last change */
	struct gossip_id teller; /* who told us all that is to be
				  * pushed; or zero */
	bool may_retire;	 /* some life may have only its gc left */
	struct gossip_id asked;	 /* the member that our last digest went to */
	uint64_t asked_until_us; /* until then no other is asked */
	bool has_again;		 /* a digest for `again` was postponed */
	struct gossip_id again;
	bool is_loading;
	bool is_settled;
	struct sb_change *journal;
	size_t n_journal, cap_journal;
	struct sb_stats stats;
};

static inline bool sb_is_listed(const struct sb_source *src)
{
	return src->n_records > 0 || (src->gc > 0 && !src->is_retired);
}

/* The gc version that others are told. */
static inline uint64_t sb_told_gc(const struct sb_source *src)
{
	return src->is_retired ? 0 : src->gc;
}

/* The highest version that others may know that we have. */
static inline uint64_t sb_shown_max(const struct sb *s,
				    const struct sb_source *src)
{
	return src == s->own && s->config.is_held ? s->told : src->max;
}

/* The highest version up to which we can send this source as complete. In a
 * reset it is zero even for versions that were walked: some of these records
 * may have been refused because of others that will yet be dropped. */
static inline uint64_t sb_vouched(const struct sb *s,
				  const struct sb_source *src)
{
	return s->walk == SB_RESET && src != s->own ? 0 : sb_shown_max(s, src);
}

/* The version after which we want to receive records. */
static inline uint64_t sb_wanted(const struct sb *s,
				 const struct sb_source *src)
{
	return s->walk != SB_AT_REST && src != s->own ? src->cursor
						      : sb_shown_max(s, src);
}

/* True if we heard of a gc version that we have not reached. */
static inline bool sb_is_unmet(const struct sb *s, const struct sb_source *src)
{
	return src->gc > (s->walk == SB_RESET ? sb_wanted(s, src) : src->max);
}

/* The source's max in the current digest. */
static inline uint64_t sb_theirs(const struct sb *s,
				 const struct sb_source *src)
{
	return src->mark == s->mark ? src->theirs : 0;
}

static inline uint64_t sb_theirs_gc(const struct sb *s,
				    const struct sb_source *src)
{
	return src->mark == s->mark ? src->theirs_gc : 0;
}

/* True while we wait for the answer to a digest. */
static inline bool sb_is_busy(const struct sb *s)
{
	return s->now_us < s->asked_until_us;
}

/* The files in calling order: each calls only those above it.
 *
 * ---- journal.c ---- */

void sb_note_came(struct sb *s, struct sb_record *r);
void sb_note_gone(struct sb *s, const struct sb_record *r);
void sb_note_evicted(struct sb *s, const struct sb_source *src);
/* Report that the disk has a record that we do not take; version 0: a
 * source. */
void sb_note_lost(struct sb *s, const struct gossip_id *id, uint64_t life,
		  uint64_t version);
/* Hand over the journal, or about this many bytes of it. True if that was
 * all. */
bool sb_give_rows(struct sb *s, size_t bytes, const struct sb_keeper *keeper);

/* ---- sources.c ---- */

struct sb_source *sb_find(const struct sb *s, const struct gossip_id *id,
			  uint64_t life);
/* Find a source, or make it; NULL if there are too many. */
struct sb_source *sb_source_of(struct sb *s, const struct gossip_id *id,
			       uint64_t life);
/* Get the next source: from cursor 0 until NULL. */
struct sb_source *sb_each(const struct sb *s, size_t *cursor);
void sb_set_max(struct sb *s, struct sb_source *src, uint64_t max);
/* Raise gc, and drop the tombstones that it covers. */
void sb_set_gc(struct sb *s, struct sb_source *src, uint64_t gc);
uint64_t sb_vector(struct sb *s);
/* Get the contribution of a source with records to the vector; it is the same
 * on all members. */
uint64_t sb_share(const struct sb_entry *e);
/* The state has changed: push soon. */
void sb_changed(struct sb *s);
/* Get the first record after this version, or NULL. */
struct sb_record *sb_first_after(const struct sb_source *src, uint64_t version);
/* Apply a new record, and return the one that follows it, whether or not it
 * was kept. */
struct sb_record *sb_add(struct sb *s, struct sb_source *src,
			 const struct sb_item *item, struct sb_record *next);
/* True if there is room for another record of this length. */
bool sb_has_room(struct sb *s, size_t len);

/* ---- own.c ---- */

/* Check a statement about this source. False if it must be ignored: the life is
 * invalid, or it is one of ours that is newer than we know, or has more
 * records. In the latter cases sb_reborn() is due. */
bool sb_look_at(struct sb *s, const struct gossip_id *id, uint64_t life,
		uint64_t max);
void sb_begin_life(struct sb *s, uint64_t life);
/* Begin a new life if that is due. */
void sb_reborn(struct sb *s);

/* ---- lives.c ---- */

/* Retire lives. Call this at the end of a call, when no source is in use. */
void sb_retire(struct sb *s);
/* True if this life is retired, or would be: it makes nobody stale. */
bool sb_is_past(const struct sb *s, const struct gossip_id *id, uint64_t life);

/* ---- collect.c ---- */

/* Note that `from` has everything that the current collection round covers. */
void sb_confirm(struct sb *s, const struct gossip_id *from);
/* Start a collection round if there is something to collect, or end it. */
void sb_collect_tick(struct sb *s);

/* ---- take.c ---- */

/* Take the records of a delta, except those that we have. True if there were
 * new ones. */
bool sb_take(struct sb *s, struct bytes_in *in);
void sb_walk_begin(struct sb *s, enum sb_walk walk);
void sb_walk_end(struct sb *s);
/* Stop waiting for a member that knows more than we, if it took too long. */
void sb_give_up_waiting(struct sb *s);

/* ---- say.c ---- */

/* Send a hello; during a walk, a digest. */
void sb_greet(struct sb *s, const struct gossip_id *to);
/* Send what we have, and so ask for what we lack. Without SB_WHOLE in flags,
 * the sources that seem to differ may suffice. */
#define SB_WHOLE 0x100u /* never sent */
void sb_ask(struct sb *s, const struct gossip_id *to, unsigned flags);
/* Ask, but only one member at a time, so that records which several members
 * have are sent by one. */
void sb_ask_when_free(struct sb *s, const struct gossip_id *to, unsigned flags);
/* Answer the current digest, which has this epoch. True if there was
 * anything to send. */
bool sb_answer(struct sb *s, const struct gossip_id *to, uint32_t epoch);
/* Answer that we have nothing to send, so that the member need not wait. Our
 * own question follows later. */
void sb_answer_nothing(struct sb *s, const struct gossip_id *to,
		       uint32_t epoch);

/* ---- hear.c ---- */

/* Handle a checked message behind its header. Returns as sb_recv(). */
int sb_hear(struct sb *s, const struct gossip_id *from,
	    const struct sb_header *h, struct bytes_in in);

#endif
