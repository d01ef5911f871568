/* SPDX-License-Identifier: MIT */
/* The plain files in which the store keeps large results: DIR/ID.ATTEMPT. The
 * store's database says which part of a stream each of them has.
 *
 * All functions block. Thread: the store's. */
#ifndef FS_OUTPUT_BULK_H
#define FS_OUTPUT_BULK_H

#include "fs/output/wire.h"

/* Write a's bytes at offset. Offset 0 starts a new file, and creates dir if
 * necessary. 0 or a negative errno. */
int bulk_write(const char *dir, const struct output_append *a, uint64_t offset);

/* Append up to n bytes to out. A missing or short file gives fewer, which is
 * not an error. 0 or a negative errno. */
int bulk_read(const char *dir, struct output_name name, uint64_t offset,
	      size_t n, struct buf *out);

/* Give the file of attempt `former`, if there is one, its new name. */
void bulk_rename(const char *dir, struct output_name name, uint32_t former);

void bulk_remove(const char *dir, struct output_name name);

/* Remove the files for which is_known() returns false. */
void bulk_prune(const char *dir,
		bool (*is_known)(void *data, struct output_name name),
		void *data);

#endif
