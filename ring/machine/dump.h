/* SPDX-License-Identifier: MIT */
/* Dumps the state machine in the store's format, and turns a loaded dump into
 * the state of a new cluster. */
#ifndef RING_MACHINE_DUMP_H
#define RING_MACHINE_DUMP_H

#include "ring/machine/machine.h"

/* bytes is valid only during the call. */
typedef void (*machine_dump_cb)(void *data, const void *bytes, size_t len);

/* Emit the metadata and then each record, in the format of machine_load_meta()
 * and machine_load_key(). This loses track of unsaved changes, so call it on a
 * copy. Returns 0, or -EBADMSG if the state does not match its hash, in which
 * case the dump cannot be loaded. */
int machine_dump(struct machine *k, machine_dump_cb on_meta,
		 machine_dump_cb on_record, void *data);

/* Return the highest fencing token or election term issued so far. */
uint64_t machine_last_token(const struct machine *k);

/* Issue only tokens and terms above token from now on. No log entry does this, so
 * every other node must get its state from this one afterwards. */
void machine_skip_tokens(struct machine *k, uint64_t token);

struct machine_new_cluster {
	struct gossip_id cluster;
	uint64_t token; /* above machine_last_token() */
	uint64_t wall_us;
};

/* Turn a loaded state machine into that of a new cluster without nodes. Held
 * and offered keys wait for the first node. Elections are kept, without
 * candidates. The next machine_collect() returns every key. */
void machine_reset_for_new_cluster(struct machine *k,
				   const struct machine_new_cluster *f);

#endif
