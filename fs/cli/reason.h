/* SPDX-License-Identifier: MIT */
/* Why the node rejects changes, as a message for the user and as a code for the
 * program. */
#ifndef FS_CLI_REASON_H
#define FS_CLI_REASON_H

#include "ring/ring.h"

enum reason_kind {
	REASON_NONE,	/* the node serves, or its reason is not known */
	REASON_NO_ROOM, /* ready, but short of memory or disk space */
	REASON_REFUSES,
};

struct reason {
	enum reason_kind kind;
	bool is_disk; /* the shortage is of disk space, not memory */
	char sentence[RING_ERRMSG_SIZE];
	char level[RING_ERRMSG_SIZE]; /* why the feature level cannot rise */
};

/* Return whether reason_read() may explain the error rc. */
bool reason_is_needed(int rc);

/* Read the current reason from the mount at dir_fd. */
void reason_read(int dir_fd, struct reason *out);

/* Return the message in reason that explains the error rc, or NULL. The reason
 * is read after the error, so the node may have recovered by then. */
const char *reason_for(const struct reason *reason, int rc);

#endif
