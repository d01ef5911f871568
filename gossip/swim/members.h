/* SPDX-License-Identifier: MIT */
/* The table of members: one record of 64 bytes each, found by id, and listed
 * in sets by status. It knows neither packets nor time: swim decides, and
 * this table keeps order. Every change of one member costs O(1), however
 * many there are.
 *
 * Sets. A member is in at most one set of each pair:
 *
 *	ROUND    alive or suspect: is probed in turn
 *	GONE     dead: is tried now and then
 *
 *	LIVE     alive and heard directly: can help, and is sent news
 *	HEARSAY  alive or suspect, but never heard directly
 *
 * News. A member whose status changed is queued, to be told to others. Those
 * that were sent least often come first, and the newest among equals (D3); a
 * member is queued at most once (D2).
 *
 * Digests. A table's digest is the sum of the digests of its records, so it
 * does not depend on their order (D7). It is kept per bucket, with 256 buckets
 * by id, and updated with each change. Two members compare 8 bytes to see
 * whether their tables agree, and 2 KiB to see in which buckets they differ. */
#ifndef GOSSIP_SWIM_MEMBERS_H
#define GOSSIP_SWIM_MEMBERS_H

#include <stdbool.h>
#include <stdint.h>

#include "gossip/base/heap.h"
#include "gossip/base/random.h"
#include "gossip/swim/facts.h"
#include "gossip/swim/wire.h"

#define MEMBER_NONE	UINT32_MAX
#define MEMBER_SELF	0	  /* the slot of this member itself */
#define MEMBERS_MAX	(1 << 20) /* any further ones are refused */
#define MEMBER_SENT_MAX 40	  /* above every retransmit limit */

/* The deadline and the accusers of a member that is not alive;
 * others have none. */
struct verdict {
	uint64_t due_us; /* suspect: dead then; gone: fades or is forgotten */
	uint64_t min_us, max_us; /* bounds of the suspicion's length */
	uint32_t slot;
	uint32_t heap_at;
	uint8_t n_accusers;
	uint8_t n_wanted; /* confirmations that shorten the suspicion */
	bool is_old;	  /* gone for long, or since before our start */
	bool is_faded;	  /* old, and no longer told to others (I6) */
	/* The first accuser is the one that users see (F6). */
	struct gossip_id accusers[WIRE_ACCUSERS_MAX];
};

struct member {
	const struct facts *facts; /* NULL: the slot is free */
	uint64_t incarnation;
	uint64_t since_us; /* when the status began; modulo 2^64, as that may
			    * have been before this machine was started */
	struct verdict *verdict;
	uint32_t rtt_us; /* of the last direct probe; 0: none yet */
	uint32_t place[2];
	uint32_t newer, older; /* in the news list; newer: the next free slot */
	uint8_t status;
	uint8_t sent;	   /* how often it was sent as news */
	uint8_t in_set[2]; /* enum member_set */
	bool is_verified;  /* was heard directly, or is gone (I12) */
	bool is_news;
	bool owes_ack;	  /* it was suspected after its last ack (F12) */
	bool is_heard;	  /* by other means than probes, since its last turn */
	bool is_silent;	  /* see struct gossip_member */
	uint8_t n_spared; /* turns in a row that passed without a probe */
	uint16_t n_acks;  /* see struct gossip_member */
};

enum member_set {
	IN_NONE,
	IN_ROUND,
	IN_GONE,
	IN_LIVE,
	IN_HEARSAY,
	N_SETS
};

struct member_set_list {
	uint32_t *slots;
	uint32_t n, cap;
	uint32_t cursor; /* members before it have had their turn */
};

struct members {
	struct member *slots;
	uint32_t n_slots, cap;
	uint32_t free;	  /* first free slot */
	uint32_t n;	  /* members, including this one */
	uint32_t *index;  /* slot + 1, by id */
	uint32_t n_index; /* a power of two */
	struct member_set_list sets[N_SETS];
	uint32_t newest[MEMBER_SENT_MAX]; /* news lists by times sent */
	uint32_t oldest[MEMBER_SENT_MAX];
	uint32_t n_news;
	struct heap verdicts; /* of struct verdict *, by due_us */
	uint64_t digest, buckets[WIRE_BUCKETS];
	uint32_t successor;	 /* MEMBER_NONE: to be found again */
	struct facts_pool *pool; /* borrowed */
	struct random *random;	 /* borrowed */
};

void members_init(struct members *m, struct facts_pool *pool,
		  struct random *random);
void members_finish(struct members *m);

/* Find the slot of id; MEMBER_NONE if there is none. */
uint32_t members_find(const struct members *m, const struct gossip_id *id);
/* Add a member: alive, unverified, no news yet. Takes the facts. The first one
 * added is this member itself. */
uint32_t members_add(struct members *m, const struct facts *facts,
		     uint64_t incarnation);
void members_remove(struct members *m, uint32_t slot);

/* ---- Changes; each updates digest and sets ---- */
void members_set_status(struct members *m, uint32_t slot, uint64_t incarnation,
			unsigned status);
void members_set_facts(struct members *m, uint32_t slot,
		       const struct facts *facts); /* takes the facts */
void members_set_verified(struct members *m, uint32_t slot);
/* Stop telling others about a member that is gone. */
void members_fade(struct members *m, uint32_t slot);
/* Include a faded member in the digests again. */
void members_unfade(struct members *m, uint32_t slot);

/* ---- Verdicts ----
 *
 * Get the member's verdict; the first call creates it. */
struct verdict *members_verdict(struct members *m, uint32_t slot);
void members_set_due(struct members *m, uint32_t slot, uint64_t due_us);
void members_clear_verdict(struct members *m, uint32_t slot);
/* Get the verdict with the earliest deadline, or NULL. */
struct verdict *members_first_due(const struct members *m);
/* Postpone the deadlines of all suspicions (F9). */
void members_shift_due(struct members *m, uint64_t by_us);

/* ---- News ---- */
void members_tell(struct members *m, uint32_t slot);
/* Count that the member's news was sent once more; after limit times it is
 * removed from the news. */
void members_told(struct members *m, uint32_t slot, unsigned limit);
void members_hush(struct members *m, uint32_t slot);
/* Iterate in the order of sending: from MEMBER_NONE to MEMBER_NONE. */
uint32_t members_next_news(const struct members *m, uint32_t slot);

/* Get the next member of a set in turn. When all have had their turn, the set
 * is shuffled again. MEMBER_NONE if the set is empty. */
uint32_t members_next_turn(struct members *m, enum member_set set);
/* Make this member the next one to be probed. */
void members_take_turn(struct members *m, uint32_t slot);
/* Get the live member that follows this one in an order that all members with
 * equal tables share, so that each is the successor of one other. The order
 * changes whenever the table does; finding it then costs O(n). MEMBER_NONE if
 * no other member is alive. */
uint32_t members_successor(struct members *m);
/* Choose k different members at random, never `except`. They are the first ones
 * of the set after the call (a partial Fisher-Yates shuffle, F4). Returns how
 * many there are. */
uint32_t members_choose(struct members *m, enum member_set set, uint32_t k,
			uint32_t except);

static inline struct member *member_at(const struct members *m, uint32_t slot)
{
	return &m->slots[slot];
}

static inline bool member_is_gone(const struct member *member)
{
	return member->status >= MEMBER_DEAD;
}

/* Get the digest bucket of an id. */
static inline unsigned member_bucket(const struct gossip_id *id)
{
	return id->b[15];
}

/* Assert all invariants, in O(n); for tests. */
void members_check(const struct members *m);

#endif
