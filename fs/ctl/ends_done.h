/* SPDX-License-Identifier: MIT */
/* Finds ends in done/ for a gap that no member can fill. A done key that has ended between
 * two consecutive ends of the list is missing from it. The gap remains, because done/ lacks
 * the keys that were removed. Thread: the loop. */
#ifndef FS_CTL_ENDS_DONE_H
#define FS_CTL_ENDS_DONE_H

#include "fs/ctl/stream.h"
#include "fs/ended/ended.h"
#include "gossip/base/heap.h"
#include "gossip/base/index.h"

/* Zero it. All members are private to ends_done.c. */
struct ends_done {
	bool is_selected;
	struct buf ids;	  /* of keys that are not in the heap yet */
	struct heap heap; /* oldest first */
	uint64_t next_us; /* the list is past all earlier times */
	struct index taken;
};

void ends_done_finish(struct ends_done *d);

/* Select the done keys, unless that was done. If the user's quota has no room for them, they
 * are left out. */
void ends_done_select(struct ends_done *d, struct stream *s,
		      const struct ended_selection *selection);

/* Sort a slice of the selected keys. Returns whether all are sorted. */
bool ends_done_sort(struct ends_done *d, const struct ring *ring);

/* Take the next key if it has ended before until_us. Returns 1 with its end in *out, 0 if
 * that key is of no use, or -ENOENT. */
int ends_done_take(struct ends_done *d, const struct ring *ring,
		   uint64_t until_us, struct ring_end *out);

/* Note an end from a record. Returns false if it was already taken from done/, which can
 * happen if the leader's clock has gone back. */
bool ends_done_pass(struct ends_done *d, const struct ring_end *end);

#endif
