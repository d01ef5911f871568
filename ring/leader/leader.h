/* SPDX-License-Identifier: MIT */
/* What only the leader does: a part of struct ring for each file, and its
 * functions. Other nodes have these parts, too, and leave them alone. */
#ifndef RING_LEADER_LEADER_H
#define RING_LEADER_LEADER_H

#include "ring/leader/calm.h"
#include "ring/machine/machine.h"
#include "ring/common/message.h"

struct lease_out;

/* ---- inbox.c ---- */

/* A request of another node, encoded as in an entry. */
struct inbox_item {
	struct machine_origin origin;
	uint32_t n_ops;
	size_t len;
	uint64_t entry; /* log.n_proposed, once it is in an entry */
	struct inbox_item *next;
	uint8_t bytes[];
};

struct inbox {
	struct inbox_item *first, **tail;
	struct inbox_item *proposed; /* newest first, without their bytes */
	size_t bytes;
};

void inbox_push(struct ring *r, const struct message_item *item);
/* Append waiting requests to b, within the limits; the first one is appended
 * even if it exceeds them. Returns their number: pass it to inbox_drop() when
 * the entry is proposed. */
size_t inbox_peek(const struct ring *r, struct buf *b, size_t max_bytes,
		  size_t *n_ops);
void inbox_drop(struct ring *r, size_t n);
void inbox_clear(struct ring *r);

/* ---- laggards.c ---- */

/* A node that has lately sent large requests. */
struct large_sender {
	struct gossip_id node;
	uint64_t seen_ms; /* when the last one came */
	uint64_t told_ms; /* when is_paused was last sent to the node */
	bool is_paused;
};

/* When a server last stored something, or did not lag. */
struct server_progress {
	uint64_t server, steps, at_ms;
};

struct laggards {
	struct server_progress *progress; /* in the order of log.servers */
	size_t n_progress;
	bool is_pausing;
	struct large_sender *senders;
	size_t n_senders, cap_senders;
};

void laggards_on_large(struct ring *r, const struct gossip_id *node);
void laggards_run(struct ring *r);
uint64_t laggards_next_ms(const struct ring *r); /* UINT64_MAX: none */
void laggards_clear(struct ring *r);

/* ---- lives.c ---- */

/* A node that asks to come up, until it is up. */
struct arrival {
	struct machine_up up;
	char name[RING_NAME_MAX + 1];
	uint64_t heard_ms;
	bool has_waited;	     /* it need not wait for calm any more */
	bool is_let;		     /* the lease allows it */
	bool is_chosen, is_proposed; /* for an entry; in one of this leader */
};

/* A node that asks for another share of the ring, until that is proposed. */
struct wish {
	struct machine_share share;
	uint64_t heard_ms;
	bool has_waited; /* it need not wait for calm any more */
	bool is_chosen;	 /* for the entry that is being made */
};

struct lives {
	struct arrival *arrivals;
	size_t n_arrivals, cap_arrivals;
	struct wish *wishes;
	size_t n_wishes, cap_wishes;
	uint64_t step_proposed; /* log.n_proposed after the last step */
	struct calm calm;
};

void lives_destroy(struct ring *r);
void lives_on_arrival(struct ring *r, const struct machine_up *up);
void lives_on_up_answer(struct ring *r, const struct gossip_id *id, int rc);
void lives_on_leaving(struct ring *r, const struct machine_origin *o);
void lives_on_share(struct ring *r, const struct machine_share *share);
void lives_take_downs(struct ring *r, const struct lease_out *out);
void lives_unsend(struct ring *r); /* the leadership is over */
/* May lives_run() propose an entry that moves keys for a long time? */
bool lives_may_move_many(const struct ring *r);
void lives_run(struct ring *r);
uint64_t lives_next_ms(const struct ring *r);

/* ---- voters.c ---- */

/* A server that asks to be added, a node that asks to leave, or a server of
 * which a change has failed. */
struct asker {
	struct gossip_id node;
	uint64_t server, since_ms, heard_ms;
	uint64_t number, boot, epoch; /* of a node that leaves, as it says */
	struct gossip_id by;	      /* the node that passed that on, or it */
};

struct askers {
	struct asker *items;
	size_t n, cap;
};

struct voters {
	struct askers joiners, leavers, failures;
	uint64_t at_ms, from_ms, changed_ms;
	uint64_t n_members;	   /* members.n_changes at the last look */
	int step;		   /* enum role_step: the change under way */
	uint64_t server, since_ms; /* the server it is about, and its start */
	uint64_t lacks_ms;	   /* when one went missing; 0: none has */
	bool yields;		   /* another voter shall lead */
	uint64_t yielded_term;	   /* in which it was handed over; or 0 */
	uint64_t yields_from_ms;
};

void voters_destroy(struct ring *r);
void voters_on_join(struct ring *r, struct bytes_in *body,
		    const struct gossip_id *from);
/* by is the node that sent the message: the answer goes back to it. */
void voters_on_leaving(struct ring *r, const struct message_leave *leave,
		       const struct gossip_id *by);
void voters_unsend(struct ring *r);
/* Should this node, which is no server, offer to be one? */
bool voters_want(struct ring *r, struct ring_voting own);
void voters_run(struct ring *r);
uint64_t voters_next_ms(const struct ring *r);

/* ---- expire.c, timer.c ---- */

void expire_again(struct ring *r); /* a life, or the leader, has changed */
void expire_run(struct ring *r);
uint64_t expire_next_ms(const struct ring *r);
void expire_destroy(struct ring *r);

void timer_run(struct ring *r);
uint64_t timer_next_ms(const struct ring *r);

/* ---- level.c ---- */

struct level_wait {
	unsigned level;	   /* that all members have had; 0: not known */
	uint64_t since_ms; /* since then */
	uint64_t look_ms;  /* time of the next look */
};

void level_reset(struct ring *r); /* the leader has changed */
void level_run(struct ring *r);
uint64_t level_next_ms(const struct ring *r);

/* ---- balance.c ---- */

#define BACK_MS 5000 /* for programs to take their claims after a restart */

struct balance {
	uint64_t look_ms, index; /* time and entry of the last look */
	uint64_t proposed;	 /* our last entry, as log.n_proposed counts */
};

/* Get the time until which node keeps what it is offered, so that the workers
 * of a daemon that was replaced find their keys again. */
uint64_t balance_back_ms(const struct ring *r, const struct ring_node *node);
void balance_run(struct ring *r);
uint64_t balance_next_ms(const struct ring *r);

/* ---- rebalance.c ---- */

struct rebalance {
	uint32_t mover; /* the queue that has last made room for others */
	struct spread_queue *queues; /* by id */
	uint64_t n_looks, index;     /* the entry of the last look */
	uint64_t pause_ms; /* no entry causes a look before this time */
	uint64_t due_ms;   /* of a look that no entry causes */
	uint64_t proposed; /* our last entry, as log.n_proposed counts */
};

void rebalance_reset(struct ring *r); /* forget all, and release it */
void rebalance_run(struct ring *r);
uint64_t rebalance_next_ms(const struct ring *r);

#endif
