/* SPDX-License-Identifier: MIT */
/* Works out what `down --remove` would do to the members that it does not
 * remove. This is a helper of plan.c, and does no I/O. */
#ifndef FS_BATCH_HOSTS_REMOVAL_H
#define FS_BATCH_HOSTS_REMOVAL_H

#include "fs/batch/hosts/plan.h"

enum removal {
	REMOVAL_DELETE, /* no remaining member depends on the node */
	REMOVAL_LEAVE,	/* the node must leave its ring first */
	/* The node is a stopped voter, so it cannot pass on its vote. */
	REMOVAL_LOSES_VOTE,
	/* The same, and so many are that no majority would remain. */
	REMOVAL_LOSES_QUORUM,
};

/* Return what it takes to remove the node of host i, together with those of
 * all other hosts in p. */
enum removal removal_check(const struct plan *p, size_t i);

#endif
