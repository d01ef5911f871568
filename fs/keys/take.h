/* SPDX-License-Identifier: MIT */
/* Stops the workers on `take` and `next`, while all others continue.
 *
 * A daemon with a restart grace does not drain before it exits, and its keys stay with
 * the node. These workers cannot resume under the next daemon, so their keys must leave
 * first. Thread: the loop. */
#ifndef FS_KEYS_TAKE_H
#define FS_KEYS_TAKE_H

#include "fs/vfs/tree.h"

/* Give these files no more keys, and return the keys that are only reserved. */
void take_stop(struct tree *t);

/* Return whether one of the files has a key, or may be taking or returning one. */
bool take_has_keys(const struct tree *t);

/* Give back the keys of these files without a failure. Returns their number. */
size_t take_hand_back(struct tree *t);

#endif
