/* SPDX-License-Identifier: MIT */
/* The machine in a backup: written as the store has it, and made the machine of
 * another cluster. */
#ifndef RING_MACHINE_DUMP_H
#define RING_MACHINE_DUMP_H

#include "ring/machine/machine.h"

/* bytes are borrowed for the call. */
typedef void (*machine_dump_cb)(void *data, const void *bytes, size_t len);

/* Give the meta, then each record, as machine_load_meta() and
 * machine_load_key() take them. The machine forgets what it has not written to
 * its store, so call this on a copy. */
void machine_dump(struct machine *k, machine_dump_cb on_meta,
		  machine_dump_cb on_record, void *data);

/* Get the last token or term that was given out. */
uint64_t machine_last_token(const struct machine *k);

struct machine_founding {
	struct gossip_id cluster;
	uint64_t token; /* above machine_last_token() */
	uint64_t wall_us;
};

/* Make a loaded machine that of a new cluster, which has no nodes yet. Keys that
 * were held or offered wait for the first node; elections stay, without
 * candidates. The next machine_collect() gives every key. */
void machine_refound(struct machine *k, const struct machine_founding *f);

#endif
