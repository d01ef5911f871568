/* SPDX-License-Identifier: MIT */
/* Keeps a worker that has lost its key away from later attempts at that name.
 *
 * owned/K names whichever attempt runs here now, so a script that has lost K would overwrite
 * its successor's note, or finish a newer job. A tenure records that an open file has begun an
 * attempt. It lasts until that attempt succeeds, or the file is closed, also through upgrades
 * and restarts. Any other attempt at that name is hidden from the file's processes and their
 * descendants, as if it ran on another node.
 *
 * A caller that descends from both workers belongs to the nearer one, and to the current one
 * if they are the same process. Process groups do not count, because one script often starts
 * both. A key without a worker is not hidden from the tenure whose caller has claimed or
 * taken it.
 *
 * A session of ctl has no tenure. It is told of a loss, and stops its command.
 * Thread: the loop. */
#ifndef FS_CALLERS_TENURE_H
#define FS_CALLERS_TENURE_H

#include "fs/callers/family.h"
#include "fs/vfs/vfs.h"

/* The process that has opened a worker's file, and the one that has taken the key through it. */
struct tenants {
	struct family opener, taker;
};

static inline bool tenants_exist(const struct tenants *who)
{
	return who->opener.head != 0 || who->taker.head != 0;
}

static inline bool tenants_include(const struct tenants *who, pid_t pid)
{
	return family_is_head(who->opener, pid) ||
	       family_is_head(who->taker, pid);
}

/* The open file with this handle begins the current attempt of key. That replaces its
 * earlier tenure. */
void tenure_begin(struct tree *t, uint64_t handle, const struct ring_key *key,
		  const struct tenants *who);
/* The file with this handle was closed. It may be one of an earlier daemon. */
void tenure_end(struct tree *t, uint64_t handle);
void tenure_on_change(struct tree *t, const struct ring_change *change);
/* The operation op, of any type, has succeeded for the thread tid. */
void tenure_on_op(struct tree *t, const struct ring_op *op, pid_t tid);

/* Return whether the thread tid belongs to a worker that has lost a key of this name, and
 * not to current, which is all zero if key has no worker. /proc is read only if there is
 * such a worker. */
bool tenure_is_lost(const struct tree *t, const struct ring_key *key,
		    const struct tenants *current, pid_t tid);

/* Write all tenures to a new journal, or add those of the previous daemon. */
void tenure_record(struct tree *t);
void tenure_replay(struct tree *t, struct bytes_in records);

void tenure_save(struct tree *t, struct buf *out);
void tenure_load(struct tree *t, struct bytes_in *in);
void tenure_finish(struct tree *t);

#endif
