/* SPDX-License-Identifier: MIT */
/* Works out what `down --remove` would do to the members that it does not
 * remove. This is a helper of plan.c, and does no I/O. */
#ifndef FS_BATCH_HOSTS_REMOVAL_H
#define FS_BATCH_HOSTS_REMOVAL_H

#include "fs/batch/hosts/plan.h"

enum removal {
	REMOVAL_DELETE, /* no remaining member depends on the node */
	REMOVAL_LEAVE,	/* the node must leave its ring first */
	/* The node is a stopped voter, so it cannot pass on its vote. Nor does it know
	 * whether the other voters still exist. */
	REMOVAL_LOSES_VOTE,
};

/* Return what it takes to remove the node of host i, together with those of
 * all other hosts in p. */
enum removal removal_check(const struct plan *p, size_t i);

#endif
