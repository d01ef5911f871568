/* SPDX-License-Identifier: MIT */
/* Workers that open a file in recover/ too late.
 *
 * flock(1) opens the file with O_CREAT. If the key was taken a moment ago, the kernel wants to
 * create the file. This must succeed, and leave neither a file nor an event.
 *
 * So CREATE is answered with ESTALE. The kernel then looks up the name once more, but only
 * once, and finds a file without a key, whose flock gives EWOULDBLOCK. All late callers get the
 * same file: if the id changed between lookups, the kernel would assume that it is gone again.
 *
 * Thread: the loop. */
#ifndef FS_KEYS_LATE_H
#define FS_KEYS_LATE_H

#include "fs/vfs/vfs.h"

void late_create(struct call *c);
/* Return the file without a key if this lookup of name by tid is the second one, or else 0. */
fuse_ino_t late_lookup(struct tree *t, const struct node *at, const char *name,
		       pid_t tid);
/* Open that file, after which the thread's lookups no longer find it. */
void late_open(struct call *c);

void late_save(struct tree *t, struct buf *out);
void late_load(struct tree *t, struct bytes_in *in);

#endif
