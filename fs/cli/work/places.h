/* SPDX-License-Identifier: MIT */
/* Chooses a slot for each command of a pool, and applies the rule of ring/blame.h
 * to the values of --slots. Slots with the same value are one place. Without the
 * option there is only one place, which is never blamed.
 *
 * This is part of the pool's core, and does no I/O. Slots are numbered from 1. A
 * key is identified by a hash. */
#ifndef FS_CLI_WORK_PLACES_H
#define FS_CLI_WORK_PLACES_H

#include <stddef.h>

#include "ring/blame.h"

#define PLACES_FAILURES_MAX 65536 /* beyond that, the oldest are forgotten */

struct places;

/* values has n_slots entries, and is borrowed during the call. It may be NULL. */
struct places *places_create(unsigned n_slots, char *const *values);
void places_destroy(struct places *p);

/* End the pauses that are over. Returns when to call this again. */
uint64_t places_step(struct places *p, uint64_t now_ms);

/* Return how many slots are free, but must not be used now. */
size_t places_n_closed(const struct places *p);

/* Occupy the best slot for key. There must be a free slot that is not closed. */
unsigned places_take(struct places *p, uint64_t key, uint64_t now_ms);
void places_release(struct places *p, unsigned slot);

/* Report how a command has ended. The caller sets the times in f, and is_last,
 * is_final and is_shard. */
enum blame places_on_failure(struct places *p, unsigned slot, uint64_t key,
			     struct blame_failure f);
void places_on_success(struct places *p, unsigned slot, uint64_t key);

/* Forget where key has failed. */
void places_forget(struct places *p, uint64_t key);

/* Return a slot of a place whose bar has begun or ended since the last call, or
 * 0 if there is none. */
unsigned places_next_change(struct places *p, bool *is_barred);

#endif
