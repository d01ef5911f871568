/* SPDX-License-Identifier: MIT */
/* The save() and load() of events/, for an upgrade. */
#ifndef FS_VALUES_EVENTS_PASSED_H
#define FS_VALUES_EVENTS_PASSED_H

struct buf;
struct bytes_in;
struct tree;

void event_logs_save(struct tree *t, struct buf *out);

/* Announce what has changed since the save, and restore the open logs that are no
 * longer on disk. */
void event_logs_load(struct tree *t, struct bytes_in *in);

#endif
