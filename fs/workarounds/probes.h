/* SPDX-License-Identifier: MIT */
/* Records how a thread has probed a name in submit/ before it creates the file.
 *
 * A copy examines its target first, with stat(2) or open(2). A producer that "touches,
 * or else creates" first tries to set the times. Both reach us as failed lookups, so
 * only an inspection of the caller (identify.h) tells them apart. To keep bulk
 * submissions fast, each thread gets only a few inspections unless it copies files.
 *
 * An upgrade drops these records. Then a copy is not recognized. Thread: the loop. */
#ifndef FS_WORKAROUNDS_PROBES_H
#define FS_WORKAROUNDS_PROBES_H

#include "fs/vfs/caller.h"

/* Consecutive lookups of one name by one thread, including that of the create. */
struct probes {
	unsigned n_lookups;
	bool may_have_touched; /* one was to set attributes, or was not inspected */
};

/* Use up one of the inspections of tid. Returns false if none is left. */
bool probes_take_inspection(struct tree *t, pid_t tid);
void probes_renew_inspections(struct tree *t, pid_t tid);

void probes_on_lookup(struct tree *t, pid_t tid, const char *name);

/* tid was not allowed to set the attributes of name. */
void probes_on_refusal(struct tree *t, pid_t tid, const char *name);

/* Return the lookups of name by tid, and start counting again. */
struct probes probes_take(struct tree *t, pid_t tid, const char *name);

#endif
