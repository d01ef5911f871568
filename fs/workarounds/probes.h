/* SPDX-License-Identifier: MIT */
/* Records how a thread has looked up a name in submit/ before it creates the file.
 *
 * A program that copies a file first examines the destination, with stat(2) or open(2).
 * Some producers instead try to set the times, and create the file if that fails. Both
 * reach us as failed lookups, so only an inspection of the caller (identify.h) tells
 * them apart. To keep bulk submissions fast, each thread gets only a few inspections
 * unless it copies files.
 *
 * An upgrade drops these records. A copy that is in progress at that moment is not
 * recognized. Thread: the loop. */
#ifndef FS_WORKAROUNDS_PROBES_H
#define FS_WORKAROUNDS_PROBES_H

#include "fs/vfs/caller.h"

/* Consecutive lookups of one name by one thread, including that of the create. */
struct probes {
	unsigned n_lookups;
	/* One of the lookups came from a call that sets attributes, or from an unknown
	 * call. */
	bool may_have_touched;
};

/* Charge one inspection to the budget of the thread tid. Returns false if the budget is
 * used up. */
bool probes_take_inspection(struct tree *t, pid_t tid);
void probes_renew_inspections(struct tree *t, pid_t tid);

void probes_on_lookup(struct tree *t, pid_t tid, const char *name);

/* Record that the thread tid was not allowed to set the attributes of name. */
void probes_on_refusal(struct tree *t, pid_t tid, const char *name);

/* Return the lookups of name by tid, and start counting again. */
struct probes probes_take(struct tree *t, pid_t tid, const char *name);

#endif
