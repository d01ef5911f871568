/* SPDX-License-Identifier: MIT */
/* Remembers what the threads that may be overwriting a job have done so far.
 * Thread: the loop. */
#ifndef FS_WORKAROUNDS_TOOLS_H
#define FS_WORKAROUNDS_TOOLS_H

#include "fs/workarounds/target.h"
#include "fs/workarounds/vim.h"

/* The state of one calling thread. A thread has one if it runs a program in enum
 * program, has created vim's test file, or had a rename refused. */
struct tool {
	/* When the thread started, in clock ticks since boot. Until the thread is
	 * inspected, this is the time when it was first seen. */
	uint64_t start_time;
	/* The key that the thread opened last; its id is 0 if there is none. */
	struct edit_target opened;
	/* The key that is hidden from the thread until it creates the file again; its
	 * id is 0 if there is none. */
	struct edit_target target;
	struct vim vim;
	/* The id of the key that vim has loaded, or 0 if it was running then. */
	uint64_t loaded_waiting_id;
	/* The id of the key whose rename was refused, or 0. */
	uint64_t refused_move_id;
	/* Since that rename, the thread has opened that key and no other. */
	bool has_opened_source;
};

/* Return the state of the thread tid, which must be waiting for our reply. The result
 * is borrowed until that reply. tools_find() returns NULL if there is none. If an
 * inspection (program.h) shows that the thread id was reused, the old state is dropped. */
struct tool *tools_find(struct tree *t, pid_t tid);
struct tool *tools_find_or_add(struct tree *t, pid_t tid);

/* Save and load the state of all threads in an upgrade. */
void tools_save(struct tree *t, struct buf *out);
void tools_load(struct tree *t, struct bytes_in *in);

#endif
