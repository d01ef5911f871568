/* SPDX-License-Identifier: MIT */
/* Decides which servers have stopped storing the log (rule 36).
 *
 * A server is stalled if it lacks committed entries, and has stored neither an
 * entry nor a part of a snapshot for PROGRESS_STALL_MS. It stays stalled until it
 * stores something. Its answers to heartbeats do not count, because a server whose
 * disk hangs still sends them.
 *
 * A server counts as stalled only if it is slower than the majority. Its time
 * limit therefore grows with the slowest commit since its last progress.
 *
 * This module does no I/O, and is private to ring/. */
#ifndef RING_LEADER_PROGRESS_H
#define RING_LEADER_PROGRESS_H

#include <stddef.h>
#include <stdint.h>

#define PROGRESS_STALL_MS    10000
#define PROGRESS_SERVERS_MAX 16 /* five voters, plus their standbys */

/* What a server has acknowledged to the leader. */
struct progress_ack {
	uint64_t server;   /* raft id */
	uint64_t match;	   /* it has all entries up to this one; 0: unknown */
	uint64_t n_chunks; /* snapshot chunks that it has stored */
};

/* The leader's log indexes, and the acknowledgements of the other servers. */
struct progress_view {
	uint64_t committed, last;
	struct progress_ack acks[PROGRESS_SERVERS_MAX];
	size_t n;
};

struct progress_server {
	struct progress_ack ack;
	uint64_t first_index; /* the log's last index when it was first seen */
	uint64_t stored_ms;   /* when it last stored a later entry; 0: never */
	uint64_t since_ms;   /* when it last made progress, or lacked nothing */
	uint64_t slowest_ms; /* the longest wait for a commit since then */
	bool is_stalled;
};

/* Zero this struct when the node becomes the leader. */
struct progress {
	struct progress_server servers[PROGRESS_SERVERS_MAX];
	size_t n;
	uint64_t updated_ms;
	uint64_t timed_index, timed_ms; /* the commit being timed; 0: none */
	uint64_t commit_ms;		/* the duration of the previous one */
};

/* Adopt the former leader's verdict that a server is stalled at index match. Call
 * this before the first progress_update(). */
void progress_inherit(struct progress *p, uint64_t server, uint64_t match);

/* Update is_stalled for the servers in view, and drop all other servers. Call
 * this several times a second. */
void progress_update(struct progress *p, const struct progress_view *view,
		     uint64_t now_ms);

/* Find a server from the last progress_update() by raft id, or return NULL. */
const struct progress_server *progress_find(const struct progress *p,
					    uint64_t server);

#endif
