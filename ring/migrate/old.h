/* SPDX-License-Identifier: MIT */
/* The parts of the old release's state machine that are needed to replay its log. The
 * numbers of states, reasons and operations are those of ring.h.
 *
 *   migrate.c  reads the log, and writes the new state
 *   rows.c     reads the old store, and writes the rows of the new one
 *   replay.c   applies entries: nodes and requests
 *   keys.c     what operations and nodes do to keys
 *
 * Only migrate.c does I/O. The behaviour must never change, because existing logs
 * depend on it. */
#ifndef RING_MIGRATE_OLD_H
#define RING_MIGRATE_OLD_H

#include "gossip/base/buf.h"
#include "gossip/base/hash.h"
#include "ring/ring.h"

#define OLD_WINDOW    1024 /* requests in each node's reply cache */
#define OLD_NODES_MAX 16384

struct old_key {
	uint64_t id, token, claimed_us, since_us, note_us;
	uint32_t holder, from, claimer, uid, gid, backoff_ms;
	uint16_t takes; /* attempts since the claim or the last retry */
	uint8_t state, reason;
	bool is_submitting;
	struct buf note;
	UT_hash_handle hh;
	uint8_t name_len;
	char name[];
};

struct old_node {
	struct gossip_id id, life;
	uint64_t boot, epoch, up_us;
	uint32_t weight, grace_ms;
	uint8_t host[RING_HOST_SIZE];
	bool is_up, is_client, is_draining;
	char name[RING_NAME_MAX + 1];
	/* The reply cache, for requests with seq >= floor. Element seq % OLD_WINDOW is
	 * the number of operations in that request, or 0 if it has not been executed. */
	uint16_t answered[OLD_WINDOW];
	uint64_t floor, n_answers;
};

struct old_machine {
	uint64_t index, now_ms, wall_us, epoch, token;
	uint32_t most_up;
	struct gossip_id cluster;
	uint32_t vnodes; /* 0: there are no settings yet */
	uint32_t claims, lease_ms, calm_ms, max_attempts, handover_timeout_ms;
	struct old_node *nodes;
	uint32_t n_nodes;
	uint32_t *owners; /* the index of the owning node, by vnode */
	struct old_key *keys;
};

struct old_op {
	enum ring_op_type type;
	struct bytes_in name, note;
	uint64_t id, token;
	uint32_t uid, gid;
};

/* A change of membership or weights that may move keys. */
struct old_move {
	uint32_t node; /* the node whose session ended, or RING_NONE */
	enum ring_reason reason;
	const uint32_t *before; /* the former owners of the vnodes */
};

/* ---- keys.c ---- */

struct old_key *old_key_find(const struct old_machine *m, struct bytes_in name);
/* Add a key with this name. All its other fields are zero. */
struct old_key *old_key_add(struct old_machine *m, struct bytes_in name);
void old_key_set_note(struct old_key *key, struct bytes_in note);
void old_keys_finish(struct old_machine *m);
/* Apply an operation that node has requested. Returns false if it is refused. */
bool old_apply_op(struct old_machine *m, uint32_t node,
		  const struct old_op *op);
void old_move_keys(struct old_machine *m, const struct old_move *move);

/* ---- replay.c ---- */

/* Read the cluster's id and settings, which are encoded alike in a log entry and in the
 * store's metadata. Sets in->bad if they are invalid. */
void old_read_settings(struct old_machine *m, struct bytes_in *in);
/* Append a node. Its floor is 1, and all its other fields are zero. */
struct old_node *old_node_add(struct old_machine *m);
uint32_t old_node_find(const struct old_machine *m, const struct gossip_id *id);
/* Apply a log entry. Returns 0 or -EBADMSG. After an error, m is inconsistent and may
 * only be freed. */
int old_apply(struct old_machine *m, const void *entry, size_t len);

/* ---- rows.c ---- */

int old_load_key(struct old_machine *m, const void *record, size_t len);
int old_load_meta(struct old_machine *m, const void *meta, size_t len);
/* Encode the state machine into out, in the store format of 1.0.0. */
struct store_batch;
void old_convert(const struct old_machine *m, struct store_batch *out);

#endif
