/* SPDX-License-Identifier: MIT */
/* Messages between nodes, besides those of raft and of the leases. This file
 * deals in bytes only. The sender is known from the stream, and decides what a
 * message may contain.
 *
 * A node that does not lead sends what it wants in the log to the leader, as
 * items, encoded as in an entry (machine/entry.c). It repeats them until it has
 * applied them; the machine carries out a request only once. So there is no
 * answer on the wire. A node that has no log yet says where it waits for one,
 * and is answered only if it is refused.
 *
 * Pure. The decoders are bounded, and give -EBADMSG for anything malformed. */
#ifndef RING_COMMON_MESSAGE_H
#define RING_COMMON_MESSAGE_H

#include <stdbool.h>

#include "ring/machine/machine.h"

enum message_kind {
	MESSAGE_GROUP = 1, /* body: see group_recv() */
	MESSAGE_LEASE,	   /* body: see lease_recv() */
	MESSAGE_ITEMS,	   /* body: see message_next_item() */
	MESSAGE_JOIN,
	MESSAGE_REFUSAL,
	MESSAGE_FAREWELL,
	MESSAGE_FINISH, /* body: see message_next_life() */
	MESSAGE_LEAVE,
	MESSAGE_DENIAL, /* body: see message_next_life() */
	MESSAGE_RELAY,	/* another node's items, on their way to the leader */
	MESSAGE_STALLS,
	MESSAGE_CAUSE,
	MESSAGE_AUDIT,
	MESSAGE_HASH,
	MESSAGE_PAUSE, /* these two have no body; see leader/laggards.c */
	MESSAGE_RESUME,
	MESSAGE_N_KINDS
};

/* Get the kind of a message, and its body. 0: it is malformed. */
enum message_kind message_kind(const void *bytes, size_t len,
			       struct bytes_in *body);

/* Append the sender's generation, with which every message ends; or cut it off,
 * which lowers *len. recover-quorum raises the generation, and nodes of
 * different generations ignore each other. False: there is none. */
void message_put_generation(struct buf *b, uint32_t generation);
bool message_cut_generation(const void *bytes, size_t *len, uint32_t *out);

/* Begin a message: append the kind. */
void message_put_kind(struct buf *b, enum message_kind kind);

/* Items of origin follow, as in MESSAGE_ITEMS. */
struct message_relay {
	uint8_t hops; /* how often it was passed on */
	struct gossip_id origin;
};
void message_put_relay(struct buf *b, const struct message_relay *relay);
int message_get_relay(struct bytes_in *body, struct message_relay *out);

/* A node has an empty log, server, and asks to be added. */
struct message_join {
	uint8_t hops; /* 0: from the node itself; 1: passed on */
	struct gossip_id node, cluster;
	uint64_t server;	       /* the raft id */
	struct ring_settings settings; /* asked for; else RING_UNSET */
	char name[RING_NAME_MAX + 1];
};
void message_put_join(struct buf *b, const struct message_join *join);
int message_get_join(struct bytes_in *body, struct message_join *out);

/* The leader refuses a node, and says why. If a node's log lacks entries that
 * it once acknowledged, it learns of its refusal only from this message,
 * because the log is not sent to it. */
enum message_why {
	MESSAGE_OTHER_CLUSTER = 1,
	MESSAGE_OTHER_SETTINGS,
	MESSAGE_NAME_TAKEN,
	MESSAGE_BOOT_USED,	/* the state is copied or restored (holes 12) */
	MESSAGE_OLD_GENERATION, /* see this message's generation */
	MESSAGE_N_WHY
};
struct message_refusal {
	uint64_t whom; /* its raft id; with MESSAGE_BOOT_USED, its boot */
	enum message_why why;
	struct ring_settings settings; /* those in force */
};
void message_put_refusal(struct buf *b, const struct message_refusal *refusal);
int message_get_refusal(struct bytes_in *body, struct message_refusal *out);

/* A node wants to leave, or no longer wants to (leave.c). */
enum message_wish {
	MESSAGE_LEAVES = 1, /* take my vote away, and tell me */
	MESSAGE_GIVES,	    /* also, I show nothing any more: end my life */
	MESSAGE_STAYS,	    /* I do not leave after all */
	MESSAGE_N_WISHES
};
struct message_leave {
	uint8_t hops; /* as in struct message_join */
	struct gossip_id node;
	uint64_t number; /* identifies this wish; the farewell repeats it */
	uint64_t boot, epoch;
	enum message_wish wish;
};
void message_put_leave(struct buf *b, const struct message_leave *leave);
int message_get_leave(struct bytes_in *body, struct message_leave *out);

/* The answer to a node that leaves: by a committed configuration it no longer
 * votes. */
struct message_farewell {
	uint64_t number;     /* of the wish that this answers */
	bool is_over;	     /* the life that the wish named is over, too */
	struct gossip_id to; /* pass it on to this node; zeros: to nobody */
};
void message_put_farewell(struct buf *b,
			  const struct message_farewell *farewell);
int message_get_farewell(struct bytes_in *body, struct message_farewell *out);

/* A request to the holder of keys to finish them (force.c). Begin the message
 * with MESSAGE_FINISH, and append each life. MESSAGE_DENIAL returns those
 * lives, with their tokens, that the user may not finish. */
#define MESSAGE_LIFE_BYTES 21
struct message_life {
	uint64_t id, token; /* token 0: any */
	uint32_t uid;	    /* the user, as in struct ring_op */
	bool as_owner;
};
void message_put_life(struct buf *b, const struct message_life *life);
/* Decode the next life in a message. False: there are no more, or the rest is
 * malformed. */
bool message_next_life(struct bytes_in *body, struct message_life *out);

/* The end of a MESSAGE_FINISH, which makes it harmless if it is delayed. It must
 * stay shorter than a life, because it is found by its length. */
struct message_limits {
	uint64_t expires_ms; /* the sender's deadline in log time; 0: none */
	uint64_t last_token; /* the highest token that the sender knows */
	/* How many submissions of each key to end, modulo 2^32; 0: all. */
	uint32_t n_submissions;
};
void message_put_limits(struct buf *b, const struct message_limits *limits);
/* 0, or -EBADMSG if body does not end with limits. */
int message_get_limits(struct bytes_in body, struct message_limits *out);

/* The leader's report of the servers that do not store the log (stalls.c). */
#define MESSAGE_STALLS_MAX 16
struct message_stall {
	uint64_t server; /* the raft id */
	uint64_t match;	 /* the last entry that it is known to have */
	enum ring_stall cause;
};
struct message_stalls {
	uint64_t term, number; /* together they order the reports */
	struct message_stall items[MESSAGE_STALLS_MAX];
	size_t n;
};
void message_put_stalls(struct buf *b, const struct message_stalls *stalls);
int message_get_stalls(struct bytes_in *body, struct message_stalls *out);

/* The answer of a server that is named in such a report. */
void message_put_cause(struct buf *b, enum ring_stall cause);
int message_get_cause(struct bytes_in *body, enum ring_stall *out);

/* A round of the comparison of state hashes (audit.c). */
#define MESSAGE_DIVERGED_MAX 16
struct message_diverged {
	struct gossip_id id;
	uint8_t age; /* rounds since its hash last differed */
};
struct message_verdict {
	bool is_tie; /* the nodes disagree, and any of them may be right */
	struct message_diverged nodes[MESSAGE_DIVERGED_MAX];
	size_t n;
};
struct message_audit {
	uint64_t term, number;		/* together they order the rounds */
	uint64_t index, hash;		/* of the leader's state */
	struct message_verdict verdict; /* of the previous round */
};
void message_put_audit(struct buf *b, const struct message_audit *audit);
int message_get_audit(struct bytes_in *body, struct message_audit *out);

/* A node's answer in such a round. */
struct message_hash {
	uint64_t term, number, hash;
	struct gossip_id node;
};
void message_put_hash(struct buf *b, const struct message_hash *answer);
int message_get_hash(struct bytes_in *body, struct message_hash *out);

/* One item that a node wants to have in the log. */
struct message_item {
	bool is_up, is_share; /* neither: a request */
	struct machine_up up; /* if is_up; its name points to name */
	char name[RING_NAME_MAX + 1];
	struct machine_share share;   /* if is_share */
	struct machine_origin origin; /* of a request */
	uint32_t n_ops;
	const uint8_t *bytes; /* the item as it stands in an entry; borrowed */
	size_t len;
};

/* Decode the next item of a message that from has sent. 1: there is one; 0:
 * there are no more; -EBADMSG: malformed, or not what from may ask for, which
 * is requests and its own up and share. */
int message_next_item(struct bytes_in *body, const struct gossip_id *from,
		      struct message_item *out);

#endif
