/* SPDX-License-Identifier: MIT */
/* Stops the workers that use the files `take` and `next`. Other workers continue.
 *
 * A daemon with --restart-grace does not drain before it exits, and its keys stay
 * with the node. Workers on these two files cannot resume under the next daemon,
 * so their keys must be given back first. Thread: the loop. */
#ifndef FS_KEYS_TAKE_H
#define FS_KEYS_TAKE_H

#include "fs/vfs/tree.h"

/* Stop giving keys to open `take` and `next` files, and give back their reserved
 * keys. */
void take_stop(struct tree *t);

/* Return whether an open `take` or `next` has a key, or may be taking or returning
 * one. */
bool take_has_keys(const struct tree *t);

/* Give back the keys of all open `take` and `next` files, without counting a failure.
 * Returns the number of keys. */
size_t take_hand_back(struct tree *t);

#endif
