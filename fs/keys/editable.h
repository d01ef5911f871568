/* SPDX-License-Identifier: MIT */
/* Callbacks for the struct dir of owned/ and parked/. These directories make no keys,
 * but let users replace a note by renaming a temporary file over it. Thread: the loop. */
#ifndef FS_KEYS_EDITABLE_H
#define FS_KEYS_EDITABLE_H

#include "fs/vfs/vfs.h"

/* Create a scratch file if c creates a program's temporary file, or else fail. */
void editable_create_temporary(struct call *c);
fuse_ino_t editable_lookup_temporary(struct tree *t, const struct node *at,
				     const char *name, pid_t tid);
void editable_unlink(struct call *c);
void editable_move(struct call *c, const char *new_name);
void editable_receive(struct call *c);

#endif
