/* SPDX-License-Identifier: MIT */
/* The form `watch` of ctl: each such stream has a watch (watch.h). Thread: the
 * loop. */
#ifndef FS_CTL_WATCHES_H
#define FS_CTL_WATCHES_H

#include "fs/ctl/stream.h"

extern const struct stream_form watch_form;

/* Call this in each turn of the loop. Returns when the next call is due. */
uint64_t watches_tick(uint64_t now_ms);

#endif
