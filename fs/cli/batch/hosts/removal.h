/* SPDX-License-Identifier: MIT */
/* Works out what `down --remove` would do to the members that it does not
 * remove. This is a helper of plan.c, and does no I/O. */
#ifndef FS_CLI_BATCH_HOSTS_REMOVAL_H
#define FS_CLI_BATCH_HOSTS_REMOVAL_H

#include "fs/cli/batch/hosts/plan.h"

enum removal {
	REMOVAL_DELETE, /* no remaining member depends on the node */
	REMOVAL_LEAVE,	/* the node must leave its ring first */
	/* The node is a stopped voter, which must be started so that it can leave. */
	REMOVAL_START_AND_LEAVE,
	/* The same, but at least half of the voters are listed and stopped. */
	REMOVAL_LOSES_QUORUM,
};

/* Return what it takes to remove the node of host i, together with those of
 * all other hosts in p. */
enum removal removal_check(const struct plan *p, size_t i);

#endif
