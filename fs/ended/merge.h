/* SPDX-License-Identifier: MIT */
/* Merges the records of several members into one list, in the order of the log.
 *
 * Member 0 is this node, whose record is read first. At a gap, that reading pauses, and the
 * next member is asked for the missing entries. Its own gaps go to the member after it, and
 * so on. A gap is reported only if it has passed all members. So the readings form a stack,
 * with one page each. A member that fails is not asked again, and the rest of its part is a
 * gap like any other.
 *
 * A gap may begin or end inside a log entry. The next member then gets the whole entry, and
 * the ends that were already listed are skipped. No I/O. */
#ifndef FS_ENDED_MERGE_H
#define FS_ENDED_MERGE_H

#include "fs/ended/wire.h"
#include "gossip/base/index.h"

/* All members are private to merge.c. */
struct ended_merge {
	struct ended_selection selection;
	struct merge_reading *stack;
	size_t n_readings, n_members;
	bool *has_failed; /* for each member */
	/* The hashes of the listed ends of one entry, and those that the present reading
	 * has yet to repeat. */
	uint64_t index;
	uint64_t *listed;
	size_t n_listed, cap_listed;
	struct index repeats;
	char *marks; /* only their addresses matter, as the items of repeats */
};

enum ended_merge_step {
	ENDED_MERGE_ITEM,
	ENDED_MERGE_NEEDS_PAGE,
	ENDED_MERGE_DONE
};

/* The bytes of selection are borrowed. n_members includes this node. */
void ended_merge_init(struct ended_merge *m,
		      const struct ended_selection *selection,
		      size_t n_members);
void ended_merge_finish(struct ended_merge *m);

/* Get the next item, which is borrowed until the next call. */
enum ended_merge_step ended_merge_next(struct ended_merge *m,
				       struct ended_item *out);

/* After ENDED_MERGE_NEEDS_PAGE: append the request to out, and return the member to ask.
 * Then pass its answer, which is copied, or an empty one if it has given none. */
size_t ended_merge_request(const struct ended_merge *m, struct buf *out);
void ended_merge_on_page(struct ended_merge *m, struct bytes_in page);

#endif
