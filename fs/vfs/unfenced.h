/* SPDX-License-Identifier: MIT */
/* Counts the attempts whose commands hold a fence that the herald cannot see, because their
 * worker has another /dev/null (herald/fence.h). If the daemon ends during such an attempt,
 * only the end of the lease proves that the command has stopped; see tree_has_unfenced().
 *
 * Thread: the loop. */
#ifndef FS_VFS_UNFENCED_H
#define FS_VFS_UNFENCED_H

#include <stdint.h>

struct tree;

enum unfenced : uint8_t {
	UNFENCED_NONE,	   /* the attempt has a fence, or has ended */
	UNFENCED_RESERVED, /* its command may begin at any moment */
	UNFENCED_BEGUN,
	N_UNFENCED
};

/* Return whether the herald cannot see the fence of a worker with this fence_identity(). */
bool unfenced_is(uint64_t identity);
/* Change the state of one attempt, which begins and must end as UNFENCED_NONE. */
void unfenced_set(const struct tree *t, enum unfenced *state, enum unfenced to);

#endif
