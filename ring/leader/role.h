/* SPDX-License-Identifier: MIT */
/* Decides which nodes should vote. It is a pure function of the nodes, of what
 * was heard of them, and of the log's configuration, and gives the next single
 * change, or none.
 *
 * Wanted are 1, 2, 3, 3, 5 voters for 1, 2, 3, 4, 5 and more nodes. All other
 * nodes, and clients, are no servers: they read the log from others. One of
 * them becomes a standby, which gets the log from the leader, when it is to
 * vote. Any order of single changes is safe (Ongaro's dissertation, 4.1, with
 * the rule that a leader has committed in its own term first). These rules are
 * about how many failures the cluster bears meanwhile:
 *
 * - There is no change without a majority of the voters in contact, nor one
 *   after which there would be none.
 * - A voter that is dead or stalled (progress.h) is replaced only by a standby
 *   that has just stored an entry. The voter is demoted first, since that never
 *   raises the majority. If there is no node to replace it, it stays: that costs
 *   no more than a smaller configuration would, except with four voters.
 * - A voter whose name another node has taken is replaced without delay (42).
 * - A voter that has been dead for a day is removed, if three voters remain (44).
 * - The cluster goes from 3 to 5 voters only when both new ones are ready, one
 *   after the other, so that it passes through 4 and does not stay there.
 * - A voter that leaves is replaced, then demoted, then removed; a leader that
 *   leaves hands over first. When all but one leave at once, one is left (28).
 * - A retiring voter is replaced in the same way. If fewer than five nodes stay,
 *   three vote. It keeps its vote if there would be fewer than three (39).
 * - If all voters are elastic and only three nodes work, those three vote (39).
 * - Votes go to the zone with the fewest, and are taken from the one with the
 *   most. While all voters work, an uneven spread is corrected by a promotion and
 *   then a demotion. Three vote if only that survives the loss of a zone (40).
 *
 * The leader asks, after its barrier, for one change at a time (29). What SWIM
 * says is an input, and never enough by itself: dead means also that raft has
 * not heard from the node. Knows nothing of raft.h; time in milliseconds is
 * passed in. Private to ring/. */
#ifndef RING_LEADER_ROLE_H
#define RING_LEADER_ROLE_H

#include "ring/common/zones.h"
#include "ring/ring.h"

enum role_state {
	ROLE_ALIVE,
	ROLE_SUSPECT,
	ROLE_DEAD,    /* SWIM says so; it may come back */
	ROLE_LEAVING, /* it has asked to leave, and waits */
	ROLE_GONE, /* it left, or has lost its log: this raft id is over (21) */
};

/* A server of the configuration, or a node that should become one. A node that
 * lost its log appears twice: its old server, which is gone, and its new
 * one. */
struct role_node {
	struct gossip_id id;
	enum ring_role role;
	enum role_state state;
	uint64_t since_ms;  /* since when it is in that state */
	uint64_t heard_ms;  /* when it last answered a message of raft */
	uint64_t failed_ms; /* when a change of it failed; 0: none has */
	uint64_t stored_ms; /* when it last stored a new entry; 0: never */
	uint64_t match;	    /* index up to which it is known to have the log */
	uint32_t weight;
	struct ring_voting voting;
	bool is_client;
	bool is_self;	 /* the leader */
	bool is_stalled; /* it has stopped storing the log */
	/* It was declared down, and a new node has taken its name or place. */
	bool is_superseded;
};

struct role_view {
	const struct role_node *nodes; /* borrowed */
	size_t n;
	/* The nodes that could vote, but have not offered themselves. */
	struct zones others;
	uint64_t last;	     /* the log's last index */
	uint64_t changed_ms; /* when the last change was done; 0: never */
	bool is_changing;    /* a change or a transfer is under way */
};

enum role_step {
	ROLE_NOTHING,
	ROLE_ADD, /* as a spare */
	ROLE_TO_SPARE,
	ROLE_TO_STANDBY,
	ROLE_TO_VOTER,
	ROLE_REMOVE,
	ROLE_TRANSFER, /* hand leadership to it */
	ROLE_PROBE,    /* append any entry, to find out whether it stores it */
};

struct role_change {
	enum role_step step;
	size_t node;	   /* index in view->nodes */
	uint64_t again_ms; /* with ROLE_NOTHING: ask again at this time, or when
			    * a role or a state changes; UINT64_MAX: a change is
			    * under way */
};

/* Get the next change. If you ask again after each change, the answer becomes
 * ROLE_NOTHING at some time. */
struct role_change role_next(const struct role_view *view, uint64_t now_ms);

/* Get the number of voters that n nodes should have. */
unsigned role_target(size_t n);

/* Is another server needed from this zone? servers counts the working servers, and
 * able all nodes that could vote. */
bool role_lacks(const struct zones *servers, const struct zones *able,
		const char *zone);

#endif
