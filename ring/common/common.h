/* SPDX-License-Identifier: MIT */
/* State shared by node/ and leader/: output to the daemon, the log's status and
 * the members' states. Each is a part of struct ring. */
#ifndef RING_COMMON_COMMON_H
#define RING_COMMON_COMMON_H

#include "gossip/base/hash.h"
#include "ring/absent.h"
#include "ring/common/message.h"
#include "ring/lease/lease.h"
#include "ring/log/group.h"
#include "ring/run.h"

/* ---- out.c ---- */

struct output {
	struct ring_message *messages;
	size_t n_messages, cap_messages;
	struct buf bytes, obituary;
	bool status;
};

/* Set the death notice that is sent to other nodes if this daemon dies. */
void out_obituary(struct ring *r, const void *bytes, size_t len);
void out_status(struct ring *r); /* ring_status() may have changed */
/* Send a Raft message. The caller decides whether it is bulk traffic. */
void out_group(struct ring *r, const struct gossip_id *to, bool bulk,
	       const void *bytes, size_t len);
/* Send the most recently queued message immediately, if the daemon supports
 * that. */
void out_now(struct ring *r);
void out_clear(struct ring *r);
void out_destroy(struct ring *r);
/* Send b to another node; do nothing if to is this node. */
void ring_send(struct ring *r, const struct gossip_id *to, const struct buf *b);
/* Get the state of the messages to and from another node. */
struct traffic ring_traffic(const struct ring *r, const struct gossip_id *id);
/* Log a message. level is a syslog(3) priority. */
__attribute__((format(printf, 3, 4))) void
ring_say(const struct ring *r, int level, const char *format, ...);

/* ---- propose.c ---- */

/* Cached Raft status, as of the last call into ring/log/. */
struct log {
	struct group_status status;
	struct group_server *servers;
	size_t n_servers, cap_servers;
	struct lease_voter *voters;
	size_t n_voters;
	bool is_alone;	       /* this node is the only voter */
	uint64_t receiving_ms; /* last time a snapshot was arriving; 0: never */
	uint64_t leaderless_ms; /* since when there is no leader; UINT64_MAX:
				 * there is one */
	struct gossip_id last_leader; /* last other leader, or zeros */
	uint64_t base_ms;	      /* machine time when leadership began */
	uint64_t leader_since_ms;     /* our clock at that moment (rule 23) */
	uint64_t n_proposed;	      /* entries proposed by this node */
	uint64_t move_proposed;	      /* the last proposal that may move keys */
	bool is_relayed; /* requests go through the node that relays our log */
	uint64_t turned_ms; /* when is_relayed was last changed */
	unsigned in_flight; /* our proposals, not yet applied */
};

/* Refresh the Raft status. Returns true if the leader or term has changed, in
 * which case all pending requests must be resent. */
bool log_refresh(struct ring *r);
void log_destroy(struct ring *r);
/* Return the node's entry in the Raft configuration, or NULL. */
const struct group_server *log_server_of(const struct ring *r,
					 const struct gossip_id *node);
/* Send items to the leader, which must be another node. If sending directly has
 * failed, they go through the node that relays the log to this one. */
void ring_send_items(struct ring *r, const struct buf *items);
/* Return whether items now take that detour, and get the node that they go to first. */
bool ring_is_relayed(const struct ring *r);
const struct gossip_id *ring_next_hop(const struct ring *r);
void log_on_silence(struct ring *r); /* a request to the leader timed out */
/* Call this when an entry that admits this node, or changes its share of the
 * keys, has been applied. */
void log_on_calm(struct ring *r);
void log_on_relay(struct ring *r, struct bytes_in *body,
		  const struct message_relay *relay);
void log_on_applied(struct ring *r); /* an entry was applied */
/* Propose an entry as the leader. Takes ownership of b's bytes only on
 * success. */
int ring_propose(struct ring *r, struct buf *b);
/* Like ring_propose(), for an entry that may move keys: one in which nodes come
 * up, go down or change their share. */
int ring_propose_move(struct ring *r, struct buf *b);
/* Return whether the leader must delay proposals because many keys are moving
 * or about to move. Another entry would force all nodes to finish the move at
 * once (rule 31). */
bool log_waits_for_move(const struct ring *r);
void ring_begin_entry(struct ring *r, struct buf *b);
/* Return whether the disk has space for req. Requests that add no key or note
 * may use the reserved space. */
bool ring_has_room(const struct ring *r, const struct ring_request *req);
/* Get the state of this node's disk. It is full if any note could be refused. */
enum ring_disk ring_disk_state(const struct ring *r);

/* ---- member.c ---- */

/* SWIM's state of a node. */
struct member {
	struct gossip_id id;
	enum member_state state;
	uint64_t since_ms;
	unsigned level; /* the highest feature level that it understands */
	bool was_alive; /* at some time since this node started */
	enum ring_retirement retirement; /* cached by node/absent.c */
	UT_hash_handle hh;
};

struct members {
	struct member **items, *by_id;
	size_t n, cap, next; /* next: the round-robin position */
	uint64_t n_changes;
	uint64_t review_ms; /* when node/absent.c next updates `retirement` */
};

/* Record the state of a node. Returns whether it has changed. */
bool member_set(struct ring *r, const struct gossip_id *id,
		enum member_state state);
/* Return whether a node, which may be this one, is known to support ring_floor(). */
bool member_supports_floor(const struct ring *r, const struct gossip_id *id);
void member_set_level(struct ring *r, const struct gossip_id *id,
		      unsigned level);
const struct member *member_find(const struct ring *r,
				 const struct gossip_id *id);
/* Drop a member that SWIM has forgotten. Returns false if it is still
 * needed. */
bool member_forget(struct ring *r, const struct gossip_id *id);
/* Get another member that is alive, in rotation; NULL if there is none. */
const struct member *member_next_alive(struct ring *r);
void member_destroy(struct ring *r);

#endif
