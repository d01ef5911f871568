/* SPDX-License-Identifier: MIT */
/* The files in owned/, parked/ and done/. Those in recover/ are almost the
 * same. */
#ifndef FS_KEYS_HELD_H
#define FS_KEYS_HELD_H

#include "fs/vfs/tree_impl.h"

extern const struct files held_files;

/* Functions that other kinds of files also use. */
void held_open(struct call *c);
void held_write(struct call *c, const char *bytes, size_t n, off_t off);
void held_setattr(struct call *c, const struct stat *st, int to_set);

#endif
