/* SPDX-License-Identifier: MIT */
/* The inside of struct lease. The files call each other down this list, never
 * up:
 *
 *	lease.c    the functions of lease.h, and the run
 *	obits.c    obituaries, kept until the down is applied
 *	gather.c   renewals on their way: this node's, and those of others
 *	hold.c     this node's lease; its confirmations as a voter
 *	grant.c    the leader: grants leases
 *	ends.c     the leader: which nodes are down, and which may come up
 *	way.c      the next node on the way to the leader
 *	nodes.c    what is known of each node; messages to them
 *	wire.c     encoding and decoding */
#ifndef RING_LEASE_LEASE_IMPL_H
#define RING_LEASE_LEASE_IMPL_H

#include <string.h>

#include "gossip/base/util.h"
#include "ring/lease/lease.h"

/* ---- wire.c ---- */

enum lease_kind {
	LEASE_RENEWAL = 1,
	LEASE_GRANT,
	LEASE_CONFIRM,
	LEASE_CONFIRMED,
	LEASE_OBITUARY,
	LEASE_STOPPED, /* an obituary, too */
	LEASE_N_KINDS
};

/* All nodes whose ids are from first to last. */
struct lease_lives {
	struct gossip_id first, last;
};

#define LEASE_MAY_RETURN 0x80U /* added to the kind, on the wire */

/* A message. Only the fields that its kind has on the wire are set. */
struct lease_packet {
	enum lease_kind kind;
	bool may_return; /* see lease_mark_returning() */
	uint8_t hops;
	bool word;
	uint64_t number, round, term, changed, applied;
	uint32_t duration_ms, next_ms;
	uint64_t log_ms;
	struct gossip_id id;
	uint64_t boot, epoch, server;
	const uint8_t *lives; /* encoded as on the wire; borrowed */
	size_t lives_len;
};

void lease_put_lives(struct buf *b, const struct gossip_id *first,
		     const struct gossip_id *last);
/* Decode the next range. False: there are no more, or the rest is malformed. */
bool lease_next_lives(struct bytes_in *lives, struct lease_lives *out);
void lease_encode(struct buf *b, const struct lease_packet *packet);
/* Decode a message. out->lives points into bytes. */
int lease_decode(const void *bytes, size_t len, struct lease_packet *out);

/* ---- State ---- */

struct row {
	struct lease_life life; /* epoch 0: known from SWIM only */
	bool is_up;
	bool is_dead; /* SWIM says so */
	bool is_gathered;
	uint64_t dead_ms;
	uint64_t up_ms; /* the previous life was over by then */

	/* Only while this node leads, and for its term. */
	bool is_changing; /* an entry that brings it up or down is under way */
	bool is_ending;	  /* and that entry is a down that ends.c asked for */
	bool has_proof;
	bool was_stopped, may_return; /* says the proof */
	bool word;
	uint8_t n_asked; /* waiting renewals from this node */
	uint64_t proof_ms, proof_round;
	uint64_t base_ms;  /* receipt of the renewal granted last, or up_ms */
	uint64_t heard_ms; /* receipt of the last renewal */
	uint64_t round;	   /* the highest that it was heard to know of */
	uint64_t word_number; /* number of the renewal that carried word */
};

struct obit {
	struct gossip_id id;
	enum lease_kind kind; /* LEASE_OBITUARY or LEASE_STOPPED */
	bool may_return;
	uint64_t boot, epoch, round;
	uint64_t came_ms, next_ms;
};

struct voter {
	struct lease_voter is;
	uint64_t round; /* the last one it confirmed */
};

/* A renewal that waits at the leader for a round to be confirmed. */
struct asked {
	struct gossip_id from;
	uint64_t number, received_ms;
	uint64_t after; /* a round above this one grants it */
	uint8_t *lives;
	size_t lives_len;
};

/* A node whose renewal is part of one of our messages, and that waits for the
 * grant. */
struct origin {
	struct gossip_id from;
	uint64_t number;
};

/* A renewal message that was sent. epoch is that of this node's own renewal in
 * it, or 0. */
struct sent {
	uint64_t number, at_ms, epoch;
	struct gossip_id to;
	struct origin *origins;
	size_t n_origins;
};

/* A node that renews by way of this one. */
struct child {
	struct gossip_id id;
	uint64_t came_ms;
	bool is_awaited;
};

/* The word as it was last sent to a leader. */
struct told {
	uint64_t epoch, term, number;
	bool word, is_heard;
};

#define SENT_MAX     64 /* a power of two; more than are sent in a lease */
#define CHILDREN_MAX 16 /* as many are awaited */

struct gather {
	struct origin *origins;
	size_t n_origins, cap_origins;
	struct child children[CHILDREN_MAX];
	unsigned n_children;
	bool has_own; /* this node's own renewal is due, and part of it */
	uint8_t hops;
	uint64_t round;	  /* the lowest of all renewals in it */
	uint64_t wave_ms; /* when this node's own renewal was last due */
	uint64_t passed_ms;
	struct sent sent[SENT_MAX]; /* number % SENT_MAX */
};

/* The lease of the present life. */
struct held {
	uint64_t epoch, until_ms;
	uint64_t sent_ms; /* when the renewal that was granted was sent */
	uint64_t index;	  /* it counts once this entry is applied here */
};

struct lease {
	struct lease_config config;
	uint32_t lease_ms; /* 0: unknown yet */
	struct row **rows; /* ordered by id */
	size_t n_rows, cap_rows;
	bool is_telling; /* changes of lives are being reported */
	/* The last life that came up, and when this node learned of it. */
	struct {
		uint64_t epoch, up_ms;
	} newest;
	struct obit *obits;
	size_t n_obits, cap_obits;

	/* The current call. */
	uint64_t now_ms;
	struct lease_out *out;
	struct buf
		own; /* messages to this node itself, each behind its length */

	/* Raft. */
	struct lease_raft raft; /* its voters are not used */
	struct voter *voters;
	size_t n_voters;
	uint64_t round; /* the highest that this node has heard of, or begun */

	/* The holder. */
	uint64_t epoch;		/* of this life; 0: it is not up */
	struct held held, next; /* next counts once next_changed is applied */
	uint64_t next_changed;
	uint64_t awaited;    /* the highest index that a grant has required */
	uint64_t granted_ms; /* when the last granted renewal was sent */
	uint64_t log_ms, log_at_ms; /* the log's time, and ours at that time */
	uint64_t log_term;	    /* term of the leader that told it */
	bool word;		    /* see lease_set_word() */
	struct told told;
	bool was_held; /* as last reported by is_changed */

	/* Renewals. */
	struct gather gather;
	uint64_t number;		     /* of the last renewal sent */
	uint64_t renew_ms, renewed, granted; /* time of the next; numbers */
	uint64_t granted_by_parent;
	bool is_parent_silent;
	unsigned n_missed;	/* periods without a grant */
	struct gossip_id relay; /* the one asked last */
	struct gossip_id
		detour; /* the node by which the last renewal was granted, if
			 * that was not the parent */
	struct gossip_id parent;
	bool has_parent; /* parent is valid: nothing has changed since */

	/* Prolonged leases (34). */
	uint64_t promised_ms;  /* this leader's grants last until then */
	uint64_t prolonged_ms; /* those of any leader are over by then */
	struct held longer;    /* a long grant whose reason is not known yet */
	uint64_t long_ms;      /* see lease_long_until_ms() */

	/* The leader. */
	uint64_t changed;  /* all changes of lives up to this index are known */
	uint64_t since_ms; /* when this leader began to count */
	uint64_t seen_ms;  /* the time of the last call */
	uint64_t begun, round_ms; /* the last round that this leader began */
	struct asked *asked;
	size_t n_asked, cap_asked;
	uint64_t check_ms;  /* no down is due before this time */
	uint64_t ending_ms; /* when a down was last asked for */
};

/* ---- nodes.c ---- */

extern const struct gossip_id lease_nobody;

static inline bool lease_same(const struct gossip_id *a,
			      const struct gossip_id *b)
{
	return memcmp(a, b, sizeof(*a)) == 0;
}

/* Get how long a grant lasts. */
static inline uint32_t lease_grant_ms(const struct lease *l)
{
	return (uint32_t)least(l->lease_ms + RING_ELECTION_MS, LEASE_MS_MAX);
}

#define PROMPT_MAX_MS 3000

/* Get the base of the delays that safety does not need. It is the duration of a
 * lease, but a long lease must not slow down the reaction to a death. */
static inline uint64_t lease_prompt_ms(const struct lease *l)
{
	return least(l->lease_ms, PROMPT_MAX_MS);
}

/* Get the time between two renewals. Each renewal also prolongs the lead in
 * elections, whose ttl may be much shorter than a long lease. */
static inline uint64_t lease_period_ms(const struct lease *l)
{
	return least((l->lease_ms + 3) / 4, RING_TTL_LEAST_MS / 4);
}

bool lease_is_self(const struct lease *l, const struct gossip_id *id);
bool lease_knows_leader(const struct lease *l);
/* Get the place of the first row whose id is not below id. */
size_t lease_place(const struct lease *l, const struct gossip_id *id);
struct row *lease_row(const struct lease *l, const struct gossip_id *id);
struct row *lease_row_make(struct lease *l, const struct gossip_id *id);
void lease_row_drop(struct lease *l, struct row *row);
/* Walk through the rows that the ranges in lives cover. NULL: there are no
 * more. */
struct lease_walk {
	struct bytes_in lives;
	struct lease_lives in;
	size_t at, end;
};
struct lease_walk lease_walk_of(const void *lives, size_t len);
struct row *lease_walk_next(const struct lease *l, struct lease_walk *w);
/* Send a message. One to this node itself is handled before the call ends. */
void lease_send(struct lease *l, const struct gossip_id *to,
		const struct lease_packet *packet);

/* ---- way.c ---- */

/* Get the node by way of which this one renews; it may be the leader. */
const struct gossip_id *way_parent(struct lease *l);
/* Get another node, in rotation, that may reach the leader for this one; NULL
 * if there is none. */
const struct gossip_id *way_next_relay(struct lease *l);

/* ---- ends.c ---- */

bool leader_may_act(const struct lease *l);
void leader_note_time(struct lease *l, uint64_t now_ms);
void leader_on_obit(struct lease *l, const struct obit *obit);
/* Something has happened after which row may be due earlier. */
void leader_on_sign(struct lease *l, const struct row *row);
void leader_forget(struct lease *l, struct row *row); /* its life has changed */
void ends_run(struct lease *l);

/* ---- grant.c ---- */

void leader_begin(struct lease *l);
void leader_end_term(struct lease *l);
void leader_pause(struct lease *l);
void leader_finish(struct lease *l);
void leader_run(struct lease *l);
uint64_t leader_next_ms(const struct lease *l);
void leader_on_renewal(struct lease *l, const struct gossip_id *from,
		       const struct lease_packet *p);
void leader_on_confirmed(struct lease *l, const struct gossip_id *from,
			 const struct lease_packet *p);

/* ---- hold.c ---- */

bool hold_may_renew(const struct lease *l);
/* Return whether a grant has required an entry that is not applied here yet. */
bool hold_lags(const struct lease *l);
/* True: the grant covers this node, too. */
bool hold_on_grant(struct lease *l, const struct sent *sent,
		   const struct lease_packet *p);
void hold_on_confirm(struct lease *l, const struct gossip_id *from,
		     const struct lease_packet *p);
void hold_run(struct lease *l);
uint64_t hold_next_ms(const struct lease *l);

/* ---- gather.c ---- */

void gather_finish(struct lease *l);
/* A node renews by way of this one, which may be the leader. */
void gather_on_child(struct lease *l, const struct gossip_id *from);
void gather_on_renewal(struct lease *l, const struct gossip_id *from,
		       const struct lease_packet *p);
void gather_on_grant(struct lease *l, const struct gossip_id *from,
		     const struct lease_packet *p);
void gather_run(struct lease *l);
uint64_t gather_next_ms(const struct lease *l);

/* ---- obits.c ---- */

int obits_take(struct lease *l, const struct lease_packet *p, bool by_herald);
void obits_hurry(struct lease *l); /* there is another leader */
void obits_run(struct lease *l);
uint64_t obits_next_ms(const struct lease *l);

#endif
