/* SPDX-License-Identifier: MIT */
/* Why the node refuses changes: the sentence for the user, and the code by
 * which the command knows what the sentence is about. */
#ifndef FS_CLI_REASON_H
#define FS_CLI_REASON_H

#include <stdbool.h>

#include "ring/ring.h"

enum reason_kind {
	REASON_NONE,	/* the node serves, or its reason is not known */
	REASON_NO_ROOM, /* it serves, but lacks memory or room for its store */
	REASON_REFUSES,
};

struct reason {
	enum reason_kind kind;
	bool is_disk; /* what lacks room is a disk, not the memory */
	char sentence[RING_ERRMSG_SIZE];
	char level[RING_ERRMSG_SIZE]; /* who holds the feature level back */
};

/* Is rc a refusal that the node can explain? */
bool reason_is_needed(int rc);

/* Ask the mount at dir_fd. */
void reason_read(int dir_fd, struct reason *out);

/* Get the sentence of reason that explains the refusal rc, or NULL. It is read
 * after the refusal, and the node may serve again by then. */
const char *reason_for(const struct reason *reason, int rc);

#endif
