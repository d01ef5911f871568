/* SPDX-License-Identifier: MIT */
/* The form `list` of ctl (ringfs-ctl.5): the keys of one queue, in the order in
 * which they will start.
 *
 *   WAITS ---> SORTS ---> TELLS ---> OVER
 *
 * The reader's request makes a copy of the ids. In each turn of the loop, a slice
 * of them goes into a heap; then slices come out of it, as fast as the reader
 * takes them. So a listing holds up nobody, and needs 24 bytes for a key. Each
 * key is told as it is when its turn comes. Thread: the loop. */
#ifndef FS_CTL_LISTING_H
#define FS_CTL_LISTING_H

#include "fs/ctl/stream.h"

extern const struct stream_form listing_form;

/* Call this in each turn of the loop. Returns when the next call is due. */
uint64_t listings_tick(uint64_t now_ms);

#endif
