/* SPDX-License-Identifier: MIT */
/* The machine of the old release, as far as it decides what an entry does. The
 * numbers of states, reasons and operations are those of ring.h.
 *
 *   migrate.c  reads the log, and writes the new state
 *   rows.c     reads the old store, and writes the rows of the new one
 *   replay.c   applies entries: nodes and requests
 *   keys.c     what operations and nodes do to keys
 *
 * Pure. None of this may change: it describes data that exists. */
#ifndef RING_MIGRATE_OLD_H
#define RING_MIGRATE_OLD_H

#include "gossip/base/buf.h"
#include "gossip/base/hash.h"
#include "ring/ring.h"

#define OLD_WINDOW    1024 /* answered requests that are kept, per node */
#define OLD_NODES_MAX 16384

struct old_key {
	uint64_t id, token, claimed_us, since_us, note_us;
	uint32_t holder, from, claimer, uid, gid, backoff_ms;
	uint16_t takes; /* since the claim or the last retry */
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
	/* By seq % OLD_WINDOW, from floor on: the number of operations of a
	 * request that was carried out, or 0. */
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
	uint32_t *owners; /* of the vnodes */
	struct old_key *keys;
};

struct old_op {
	enum ring_op_type type;
	struct bytes_in name, note;
	uint64_t id, token;
	uint32_t uid, gid;
};

/* A change of the nodes, for which keys move. */
struct old_move {
	uint32_t node; /* whose life is over; RING_NONE: nobody's */
	enum ring_reason reason;
	const uint32_t *before; /* the former owners of the vnodes */
};

/* ---- keys.c ---- */

struct old_key *old_key_find(const struct old_machine *m, struct bytes_in name);
/* Add a key that has only its name. */
struct old_key *old_key_add(struct old_machine *m, struct bytes_in name);
void old_key_set_note(struct old_key *key, struct bytes_in note);
void old_keys_finish(struct old_machine *m);
/* Carry out an operation of node. False: it was refused. */
bool old_operate(struct old_machine *m, uint32_t node, const struct old_op *op);
void old_move_keys(struct old_machine *m, const struct old_move *move);

/* ---- replay.c ---- */

/* Read the cluster's id and settings, which an entry and the meta have in the
 * same form. Sets in->bad if they are invalid. */
void old_read_settings(struct old_machine *m, struct bytes_in *in);
/* Add a node of zeros, with the floor 1. */
struct old_node *old_node_add(struct old_machine *m);
uint32_t old_node_find(const struct old_machine *m, const struct gossip_id *id);
/* Apply an entry. 0; -EBADMSG: m may only be released. */
int old_apply(struct old_machine *m, const void *entry, size_t len);

/* ---- rows.c ---- */

int old_load_key(struct old_machine *m, const void *record, size_t len);
int old_load_meta(struct old_machine *m, const void *meta, size_t len);
/* Write the machine as 1.0.0 would store it. */
struct store_batch;
void old_convert(const struct old_machine *m, struct store_batch *out);

#endif
