/* SPDX-License-Identifier: MIT */
/* A path for each attempt: .attempts/ID-TOKEN/K. Thread: the loop. */
#ifndef FS_KEYS_ATTEMPTS_H
#define FS_KEYS_ATTEMPTS_H

#include "fs/vfs/vfs.h"

/* Add the path of the current attempt of key, relative to the root of its queue.
 * Returns false if owned/ does not list the key, or the feature level is too low. */
bool attempts_put_path(const struct tree *t, const struct ring_key *key,
		       struct text *out);

#endif
