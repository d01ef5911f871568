/* SPDX-License-Identifier: MIT */
/* The form `watch` of ctl (ringfs-tree.5): it reports the keys of one queue that
 * end, and the queue's counts.
 *
 * A key has ended when it can make no more progress without help: it is done,
 * finished, discarded, parked, or stuck behind a parked key. A watch keeps
 * nothing for a key unless that is stuck. If its reader falls behind, or the
 * daemon is upgraded, it drops reports and says so; the reader then asks for
 * what it needs. Thread: the loop. */
#ifndef FS_CTL_WATCH_H
#define FS_CTL_WATCH_H

#include "fs/ctl/stream.h"

extern const struct stream_form watch_form;

/* Call this in each turn of the loop. Returns when the next call is due. */
uint64_t watches_tick(uint64_t now_ms);

#endif
