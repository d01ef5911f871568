/* SPDX-License-Identifier: MIT */
#include "fs/vfs/unfenced.h"

#include "fs/herald/fence.h"
#include "fs/vfs/vfs.h"

/* Attempts in each state but UNFENCED_NONE. This is global, because a daemon has only one
 * mount. */
static size_t counts[N_UNFENCED];

bool unfenced_is(uint64_t identity)
{
	return identity == FENCE_MISSING || identity != fence_identity();
}

/* A worker closes its files when the mount ends, before it has stopped its commands. So
 * nothing changes once the tree is draining. */
void unfenced_set(const struct tree *t, enum unfenced *state, enum unfenced to)
{
	if (t->draining)
		return;
	counts[*state] -= *state != UNFENCED_NONE;
	counts[to] += to != UNFENCED_NONE;
	*state = to;
}

/* A reserved key counts, so that the obituary is marked before the command begins. */
bool tree_has_unfenced(const struct tree *t)
{
	return counts[UNFENCED_BEGUN] > 0 ||
	       (counts[UNFENCED_RESERVED] > 0 && !t->draining);
}
