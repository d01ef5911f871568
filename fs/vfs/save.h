/* SPDX-License-Identifier: MIT */
/* Helpers of the save() and load() functions (passed.c). Thread: the loop. */
#ifndef FS_VFS_SAVE_H
#define FS_VFS_SAVE_H

#include "fs/vfs/vfs.h"

void tree_save_text(const struct text *x, struct buf *out);
void tree_load_text(struct text *x, struct bytes_in *in);
void tree_save_time(const struct timespec *time, struct buf *out);
void tree_load_time(struct timespec *time, struct bytes_in *in);

/* A chunk of tagged fields, at the end of an item. It is empty if the previous
 * program has saved none. Saving takes the bytes of fields. */
void tree_save_fields(struct buf *fields, struct buf *out);
struct bytes_in tree_load_fields(struct bytes_in *in);

#endif
