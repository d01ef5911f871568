/* SPDX-License-Identifier: MIT */
/* Turns the ring's reports into blocks. It skips the ends that are recorded already, and
 * leaves a gap unless the log passes through the very entry at which the record stops.
 * It does no I/O. */
#ifndef FS_ENDED_RECORDER_H
#define FS_ENDED_RECORDER_H

#include "fs/ended/format.h"

struct recorder {
	struct buf blocks; /* sealed, for the caller to take and write */
	uint64_t serial;   /* of the last sealed block */
	bool is_dirty;	   /* recorder_seal() would add a block */
	bool is_replaying; /* the ring has not reached the mark yet */
	struct ended_mark mark;

	/* Private to recorder.c. */
	struct buf ends;   /* of the open block */
	uint64_t after_us; /* of the open block */
	uint32_t n_to_skip;
	struct ring_position ring; /* as last reported */
};

/* Continue after the block last. For an empty record, last is zeroed, except for a
 * serial number that no earlier block had. */
void recorder_init(struct recorder *r, const struct ended_block *last);
void recorder_finish(struct recorder *r);

void recorder_on_step(struct recorder *r, enum ring_step step,
		      struct ring_position at);
void recorder_on_end(struct recorder *r, const struct ring_end *end);
/* A new lineage is a gap even if the log continues, because entries may be lost. */
void recorder_set_lineage(struct recorder *r, uint64_t lineage);

/* Move everything that was reported so far to r->blocks. */
void recorder_seal(struct recorder *r);

#endif
