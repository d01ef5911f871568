/* SPDX-License-Identifier: MIT */
/* The FUSE operations, and saving the tree for an upgrade. Thread: the loop. */
#ifndef FS_FUSE_OPS_H
#define FS_FUSE_OPS_H

#include "fs/vfs/tree.h"

/* Their userdata is the tree. */
extern const struct fuse_lowlevel_ops tree_ops;

/* ---- Takeover by another process (passed.c) ---- */

/* Return whether something is under way that cannot be saved. It ends soon,
 * even if no request is received. */
bool tree_is_busy(const struct tree *t);

/* Save the tree; and restore it, right after tree_create(). Return 0 or
 * -EBADMSG. tree_save() writes the format of ringfs 1.0.0, and may be used only
 * if tree_fits_fixed(). */
struct buf;
struct bytes_in;
void tree_save_tagged(struct tree *t, struct buf *out);
void tree_save(struct tree *t, struct buf *out);
int tree_load(struct tree *t, struct bytes_in *in);
bool tree_fits_fixed(const struct tree *t);

/* tree_save_dirs() saves the directory names. tree_has_dirs() returns whether
 * this program has all saved directories under the same numbers. It may have
 * more. */
void tree_save_dirs(const struct tree *t, struct buf *out);
bool tree_has_dirs(const struct dir *const *dirs, struct bytes_in in);

#endif
