/* SPDX-License-Identifier: MIT */
/* The plain files in which the store keeps large results: DIR/ID.ATTEMPT. The
 * store's database says which part of a stream each of them has.
 *
 * All functions block. Thread: the store's, except for bulk_open(). */
#ifndef FS_OUTPUT_BULK_H
#define FS_OUTPUT_BULK_H

#include <limits.h>

#include "fs/output/wire.h"

/* The maximum size of an encoded file location. */
#define BULK_LOCATION_BYTES (48 + PATH_MAX)

/* Write a's bytes at offset. Offset 0 starts a new file, and creates dir if
 * necessary. 0 or a negative errno. */
int bulk_write(const char *dir, const struct output_append *a, uint64_t offset);

/* Append up to n bytes to out. A missing or short file gives fewer, which is
 * not an error. 0 or a negative errno. */
int bulk_read(const char *dir, struct output_name name, uint64_t offset,
	      size_t n, struct buf *out);

/* Append a *location*, with which a client on this machine can read a finished
 * file from offset on. Returns false unless the file has exactly size bytes. */
bool bulk_locate(const char *dir, struct output_name name, uint64_t offset,
		 uint64_t size, struct buf *out);

/* Open the file of a location. Returns its descriptor; -ESTALE if the path leads
 * to a different file here, or to another user's; or another negative errno. */
int bulk_open(struct bytes_in location, uint64_t *offset, uint64_t *size);

/* Rename the file of attempt `former`, if it exists, to that of name.attempt. */
void bulk_rename(const char *dir, struct output_name name, uint32_t former);

void bulk_remove(const char *dir, struct output_name name);

/* Remove the files for which is_known() returns false. */
void bulk_prune(const char *dir,
		bool (*is_known)(void *data, struct output_name name),
		void *data);

#endif
