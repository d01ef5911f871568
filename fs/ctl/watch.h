/* SPDX-License-Identifier: MIT */
/* A watch (ringfs-ctl.5) reports the keys of one queue that end, and the queue's
 * counts, as records. It does no I/O: watches.c connects it to an open ctl.
 *
 * A key has ended when it cannot progress without intervention: it is done,
 * finished, discarded, parked, or stuck behind a parked key. A watch keeps
 * per-key state only for stuck keys. Reports are dropped if the reader falls
 * behind, the daemon is upgraded, or the node skips log entries. The watch then
 * notifies the reader, which queries the keys that it needs. Thread: the
 * loop. */
#ifndef FS_CTL_WATCH_H
#define FS_CTL_WATCH_H

#include "fs/ctl/record.h"
#include "gossip/base/text.h"
#include "ring/queues.h"

struct watch;

/* Where the records go. */
struct watch_reader {
	struct text *(*output)(void *data); /* the text to add them to */
	size_t (*n_unread)(void *data);	    /* unread bytes in that text */
	void *data;
};

/* ring is borrowed, and outlives the watch. */
struct watch *watch_create(const struct ring *ring, uint32_t queue,
			   struct watch_reader reader);
void watch_destroy(struct watch *w);

/* Tell the reader that it has missed reports. */
void watch_on_gap(struct watch *w);

/* Answer a query from the reader. 0; -EINVAL: the record is not a query;
 * -ENOENT: the queue was removed; -ENOSPC: too many replies are unread. */
int watch_ask(struct watch *w, const struct record *r);

/* Call this for each change of a key, of whichever queue. */
void watch_on_change(struct watch *w, const struct ring_change *change);

/* Call this in each turn of the loop, after the changes. Returns when the next
 * call is due. */
uint64_t watch_tick(struct watch *w, uint64_t now_ms);

#endif
