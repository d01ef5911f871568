/* SPDX-License-Identifier: MIT */
/* The form `list` of ctl (fs/README.md): the keys of one queue, in the order in
 * which they will start. ends.h answers the request for ended keys.
 *
 *   IDLE ---> SEARCHING (only for dependents) ---> SORTING ---> SENDING ---> DONE
 *
 * A request copies the key ids. Each loop iteration pushes some ids onto a
 * heap, and later pops them as fast as the client reads. A listing therefore
 * never stalls the loop, and needs 24 bytes per key. Each record shows the
 * key's state at the time when the record is sent. Thread: the loop. */
#ifndef FS_CTL_LISTING_H
#define FS_CTL_LISTING_H

#include "fs/ctl/stream.h"

extern const struct stream_form listing_form;

/* Advance one listing by a bounded amount of work. Call this in each loop
 * iteration. Returns the deadline for the next call. */
uint64_t listings_tick(uint64_t now_ms);

#endif
