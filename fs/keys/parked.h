/* SPDX-License-Identifier: MIT */
/* Callbacks for the struct dir of parked/, which let users correct the note of a
 * parked key by renaming a file over it. Thread: the loop. */
#ifndef FS_KEYS_PARKED_H
#define FS_KEYS_PARKED_H

#include "fs/vfs/vfs.h"

void parked_create(struct call *c);
fuse_ino_t parked_lookup_temporary(struct tree *t, const struct node *at,
				   const char *name, pid_t tid);
void parked_unlink(struct call *c);
void parked_move(struct call *c, const char *new_name);
void parked_receive(struct call *c);

#endif
