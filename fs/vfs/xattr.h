/* SPDX-License-Identifier: MIT */
/* Attributes, for the files that have or accept some. Thread: the loop. */
#ifndef FS_VFS_XATTR_H
#define FS_VFS_XATTR_H

#include "fs/vfs/tree_impl.h"

/* Parse the value of an extended attribute: a decimal number of at most 9
 * digits. Returns 0 if it is none. */
uint64_t xattr_number(const char *value, size_t len);

/* For struct files: accept every change of attributes without effect, because
 * cp -p, install, touch and the `>` of a shell make them. */
void xattr_accept(struct call *c, const struct stat *st, int to_set);

#endif
