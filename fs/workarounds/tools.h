/* SPDX-License-Identifier: MIT */
/* Remembers what the threads that may be overwriting a job have done so far.
 * Thread: the loop. */
#ifndef FS_WORKAROUNDS_TOOLS_H
#define FS_WORKAROUNDS_TOOLS_H

#include "fs/workarounds/target.h"
#include "fs/workarounds/vim.h"

/* A thread of one of the programs in enum program, or whose rename was refused. */
struct tool {
	uint64_t start_time; /* until it is inspected: when it was first seen */
	struct edit_target opened; /* the key that it opened last; id 0: none */
	struct edit_target target; /* what it has unlinked; id 0: nothing */
	struct vim vim;
	uint64_t
		loaded_waiting; /* the key that vim loaded before it ran, or 0 */
	uint64_t unmoved;	/* the key whose rename was refused, or 0 */
	bool has_read_unmoved;	/* it has opened that key since, and no other */
};

/* The thread tid must be waiting for our reply. The result is borrowed until that
 * reply; tools_find() may return NULL. An entry of an earlier thread with the same id
 * is dropped if the caller was inspected (program.h). */
struct tool *tools_find(struct tree *t, pid_t tid);
struct tool *tools_find_or_add(struct tree *t, pid_t tid);

/* For upgrades. */
void tools_save(struct tree *t, struct buf *out);
void tools_load(struct tree *t, struct bytes_in *in);

#endif
