/* SPDX-License-Identifier: MIT */
/* Maps members to the names of their files in peers/.
 *
 * A member is identified by its id. It chooses its name itself, and two members
 * may choose the same one: a lobby admits a name only once, but two lobbies may
 * be asked at the same time, and two partitions may merge. A file must always
 * belong to one member, so there is this rule:
 *
 *	A member that has NAME keeps it while it lives. After its death it keeps
 *	the name until a living member claims it. Any other member of that name
 *	is shown as NAME~XXXXXXXX, with 8 hex digits of its id.
 *
 * A name that cannot be a file name is shown as ~XXXXXXXX. When a member starts
 * again under another name, it gives up the former one.
 *
 * The table is always filled as a whole, from all sources of members.
 * Differences to the previous contents are reported as create, delete and
 * modify, like inotify events. This code knows nothing of gossip, ring and
 * files. Thread: the loop. */
#ifndef FS_CLUSTER_PEERS_H
#define FS_CLUSTER_PEERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "gossip/base/member.h"
#include "gossip/gossip.h" /* GOSSIP_KEYS_MAX */
#include "ring/ring.h"	   /* RING_NAME_MAX */

#define PEER_ADDR_SIZE	  96
#define PEER_VERSION_SIZE 64
#define PEER_ROLE_SIZE	  16
#define PEER_UNKNOWN	  UINT64_MAX
#define PEER_TAGS_MAX	  16
#define PEER_TAG_MAX	  256 /* size of NAME=VALUE in bytes */

/* The protocols over which a member can be reached. */
enum peer_reach {
	PEER_NOT, /* none, or not known */
	PEER_BOTH,
	PEER_UDP, /* connections to it break */
	PEER_TCP, /* SWIM does not hear it, but its lease is renewed */
};

/* A fact set by the member's administrator: NAME=VALUE. */
struct peer_tag {
	/* Not terminated. Borrowed until the next turn of the loop. */
	const char *text;
	size_t len, name_len;
};

/* What is known about a member at one instant. */
struct peer {
	struct gossip_id id;
	/* The name it has chosen. Borrowed until the next turn of the loop. */
	const char *name;
	/* The name of its file, borrowed likewise. NULL outside of the
	 * table. */
	const char *shown;
	enum member_state state;
	enum peer_reach reach;
	char address[PEER_ADDR_SIZE]; /* "": not known */
	uint64_t incarnation;	      /* 0: only the ring knows it */
	uint64_t boot;
	uint64_t epoch;	   /* higher if it came up later; 0: not known */
	uint64_t since_us; /* beginning of state; wall clock */
	uint32_t rtt_us;   /* 0: not known */
	uint64_t weight, n_vnodes, n_keys; /* or PEER_UNKNOWN */
	uint64_t seals_with;		   /* id of a key; 0: not known */
	char version[PEER_VERSION_SIZE];   /* "": not known */
	char role[PEER_ROLE_SIZE];	   /* voter, standby, client, or "" */
	char zone[RING_ZONE_MAX + 1];	   /* or "" */
	char accuser[RING_NAME_MAX + 1];   /* who suspects it, or "" */
	struct peer_tag tags[PEER_TAGS_MAX];
	uint32_t n_tags;
	uint64_t lacked[GOSSIP_KEYS_MAX]; /* see gossip_keys_lacked() */
	size_t n_lacked;
	unsigned
		level; /* the highest feature level it understands; 0: unknown */
	uint32_t node; /* its node index, or RING_NONE */
	bool is_self;
	uint16_t n_acks; /* see struct gossip_member */
	bool owes_ack;	 /* see struct gossip_member */
	bool is_draining;
	bool is_flapping;
	bool is_retired; /* it is dead, but not missed; see ring/absent.h */
	bool is_keyring_exempt; /* a change of the secret key does not wait for it */
	bool is_evicted;	/* the ring has recorded that it is down */
	enum ring_disk disk;
	enum ring_stall stall;

	uint32_t n_workers; /* at the top level, as it has published */
	uint64_t n_running; /* keys that it works on, for status/ */
	uint64_t n_offered; /* top-level keys that wait only on this node */
	/* By how much its wall clock is ahead of this node's. Only known of
	 * members that are alive. */
	int64_t clock_ms;
	/* Its epoch in the log that it follows. */
	uint64_t clock_epoch;
	bool has_clock;
};

/* Return why name cannot be the name of a node, as the rest of a sentence that
 * begins with the name; NULL if it can. A node's name is used as a file name,
 * as a word in flat-keyed files, and in messages. */
const char *peers_flaw(const char *name);

/* Parse a tag of len bytes; out borrows them. Returns NULL, or what is wrong
 * with it, as the rest of a sentence that begins with the tag. */
const char *peers_tag_flaw(const char *text, size_t len, struct peer_tag *out);

/* Return both, udp, tcp or "". */
const char *peers_reach_name(enum peer_reach reach);

/* Return the word for the cause of a stall, or "" if there is no stall. */
const char *peers_stall_name(enum ring_stall stall);

/* Return voter, standby, or "" if it has no copy of the log. */
const char *peers_role_name(enum ring_role role);

enum peers_event {
	PEERS_CREATE,
	PEERS_DELETE,
	PEERS_MODIFY
};

struct peers;

struct peers *peers_create(void);
void peers_destroy(struct peers *p); /* accepts NULL */

/* Replace the contents: call begin, then put for each member, then end. peer is
 * copied as far as needed; if an id is put twice, the first one counts.
 * on_event is called for each difference, in an order in which the events can
 * be announced. */
void peers_begin(struct peers *p);
void peers_put(struct peers *p, const struct peer *peer);
void peers_end(struct peers *p,
	       void (*on_event)(void *data, const char *shown,
				enum peers_event event),
	       void *data);

/* For an upgrade: append what has been reported to out, and report how the table
 * differs from that, to the on_event of the last peers_end(). */
struct buf;
struct bytes_in;
void peers_save(const struct peers *p, struct buf *out);
void peers_report_since(struct peers *p, struct bytes_in *saved);

/* A row of the table. No other member ever gets the same number. */
struct peers_line {
	uint64_t number;
	struct gossip_id id;
	uint32_t node; /* its node index, or RING_NONE */
	/* As first reported for this state, so that setting a clock does not
	 * change it. */
	uint64_t since_us;
	const char *shown; /* borrowed until the table is filled again */
};

/* Get the next row, in order of arrival. Start with cursor 0; false at the
 * end. */
bool peers_next(const struct peers *p, uint64_t *cursor,
		struct peers_line *out);
bool peers_by_name(const struct peers *p, const char *shown,
		   struct peers_line *out);
bool peers_by_number(const struct peers *p, uint64_t number,
		     struct peers_line *out);
bool peers_by_id(const struct peers *p, const struct gossip_id *id,
		 struct peers_line *out);

#endif
