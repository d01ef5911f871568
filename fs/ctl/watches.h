/* SPDX-License-Identifier: MIT */
/* Connects each ctl stream that uses the `watch` protocol to a struct watch
 * (watch.h). Thread: the loop. */
#ifndef FS_CTL_WATCHES_H
#define FS_CTL_WATCHES_H

#include "fs/ctl/stream.h"

extern const struct stream_form watch_form;

/* Run watch_tick() for the watches that need it, so that idle ones cost nothing. Call
 * this in each loop iteration. Returns the deadline for the next call. */
uint64_t watches_tick(const struct ring *ring, uint64_t now_ms);

#endif
