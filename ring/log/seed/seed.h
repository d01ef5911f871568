/* SPDX-License-Identifier: MIT */
/* Creates a log that starts with a snapshot instead of a first entry, for a
 * cluster that is restored from a backup or converted from another format.
 *
 * May be called on any thread, and blocks. */
#ifndef RING_LOG_SEED_H
#define RING_LOG_SEED_H

#include "ring/disk/store.h"
#include "ring/log/group.h"
#include "ring/ring.h"

struct group_seed {
	const char *dir; /* has neither a log nor a store */
	struct gossip_id cluster, node;
	uint64_t server; /* raft id; 0: a new one */
	uint32_t generation;
	uint64_t term;	/* the current one; at least SEED_TERM */
	uint64_t index; /* of the snapshot and its state machine; above 1 */
	/* The servers, as libraft encodes them. Empty: this server is the only
	 * one. */
	struct buf configuration;
};

/* Write and sync the log and the store. batch must contain the state machine's
 * records and metadata; this function fills in batch->snapshot.
 *
 * Returns 0, -EUCLEAN if the configuration is malformed, or an I/O error such
 * as -ENOSPC or -EIO. On error, errmsg is set, and dir may contain partial
 * files. */
int group_seed(const struct group_seed *seed, struct store_batch *batch,
	       char errmsg[RING_ERRMSG_SIZE]);

#endif
