/* SPDX-License-Identifier: MIT */
/* Lets the calls that have begun come to their end before the daemon exits.
 *
 * A new call begins with a lookup. That stays unanswered, so ringfs-holder inherits it, and lets
 * it wait for the next daemon (fs/daemon/holder/waiting.h). Thread: the loop. */
#ifndef FS_FUSE_QUIET_H
#define FS_FUSE_QUIET_H

#include "fs/vfs/tree.h"

struct fuse_in_header;

struct quiet {
	uint64_t
		request_ms; /* of the last request; 0: lookups are still answered */
	uint64_t
		opened_ms; /* files that were opened since then are waited for */
};

/* Make the tree quiet, and return whether it is. Call this every few milliseconds. With
 * awaits_files, that includes the close of files that were opened a moment ago. */
bool quiet_run(struct quiet *q, struct tree *t, bool awaits_files);

/* Return whether this request is left to the next daemon. */
bool quiet_defers(struct quiet *q, const struct tree *t,
		  const struct fuse_in_header *in);

#endif
