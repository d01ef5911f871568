/* SPDX-License-Identifier: MIT */
/* The backup file format: a stream of items in checksummed blocks. It is
 * written and read sequentially, so the file may be a pipe. Integers are
 * little-endian.
 *
 *   file   magic "ringfs backup\n" | version u16 = 1 | blocks | the last block
 *   block  len u32 | ~len u32 | len bytes of whole items | sum u64
 *   item   type u8 | len u32 | len bytes
 *
 * The last block is the only one with len 0, and nothing follows it. sum is the
 * XXH3 of the block's items, seeded with the sum of the block before, or with
 * that of magic and version. So a block that is changed, missing or out of order
 * is noticed, and so is a file that was cut anywhere.
 *
 * How the format grows: a new kind of content gets a new type of item. A reader
 * refuses a type that it does not know, since it would lose something, unless
 * the type has the bit BACKUP_OPTIONAL. The version changes only if the framing
 * does. Every release reads all earlier versions and types (tests/golden). */
#ifndef FS_BACKUP_FORMAT_H
#define FS_BACKUP_FORMAT_H

#include <stddef.h>
#include <stdint.h>

#include "gossip/base/buf.h"

enum backup_type {
	/* The first item: taken_us u64 | the program's version, a chunk. Later
	 * releases may add fields. */
	BACKUP_HEAD = 1,
	/* The state machine without its keys (ring/machine/rows.c). */
	BACKUP_META,
	BACKUP_KEY,    /* one key's record (ring/machine/rows.c) */
	BACKUP_GOSSIP, /* a row of values or events: gossip/image.c */
	BACKUP_OPTIONAL = 128,
};

struct backup_writer {
	int fd;
	int rc; /* the first error; nothing is written after it */
	uint64_t sum;
	struct buf items;
};

void backup_write_begin(struct backup_writer *w, int fd);
void backup_write(struct backup_writer *w, enum backup_type type,
		  const void *bytes, size_t len);
/* Write the last block, and release w. 0, or the first error of write(2);
 * -EFBIG: an item had more than 1 GiB. */
int backup_write_end(struct backup_writer *w);

/* Parses a file that arrives in chunks of any size. Initialize with zeros. */
struct backup_reader {
	/* Called for each item of a block with a valid checksum. bytes is
	 * borrowed for the call. An error stops the parsing. May be NULL. */
	int (*on_item)(void *data, unsigned type, const void *bytes,
		       size_t len);
	void *data;
	uint64_t offset; /* file offset of the current header or block */
	bool is_complete;

	/* Private. */
	uint64_t sum;
	struct buf part;
};

/* Parse the next len bytes of the file. 0; the error of on_item; -EMEDIUMTYPE:
 * not a backup; -EPROTONOSUPPORT: a later format version; -EUCLEAN: damaged at
 * r->offset. */
int backup_feed(struct backup_reader *r, const void *bytes, size_t len);
void backup_reader_finish(struct backup_reader *r);

#endif
