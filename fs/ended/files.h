/* SPDX-License-Identifier: MIT */
/* The two files of the record of ended keys: `ended`, to which blocks are appended, and
 * `ended.old`, its predecessor. They are never flushed. All functions block, and keep no
 * descriptor open. Thread: any, but one at a time. */
#ifndef FS_ENDED_FILES_H
#define FS_ENDED_FILES_H

#include "fs/ended/format.h"

struct ended_files {
	char *dir, *current, *old; /* paths */
	uint64_t number; /* of the current file; the old one has one less */
};

/* A place in the files, which stays valid when they are rotated. Zero is the start. */
struct ended_place {
	uint64_t number, offset;
};

void ended_files_init(struct ended_files *f, const char *dir);
void ended_files_finish(struct ended_files *f);

/* Get the newest intact block, without its ends. *out is unchanged if there is none. */
void ended_files_last(const struct ended_files *f, struct ended_block *out);

/* Rotate and remove files by their age. */
void ended_files_expire(struct ended_files *f, uint64_t now_us);

/* Append whole blocks. Returns 0, -ENOSPC while the disk is low, or another negative
 * errno. */
int ended_files_append(struct ended_files *f, const struct buf *blocks);

/* Return the place behind the last byte. */
struct ended_place ended_files_end(const struct ended_files *f);

/* Call visit for each intact block from *at up to end, and advance *at. Returns false if
 * visit has stopped that by returning false. What cannot be read is skipped. */
bool ended_files_read(const struct ended_files *f, struct ended_place *at,
		      struct ended_place end,
		      bool (*visit)(void *data, const struct ended_block *b),
		      void *data);

/* Move *at back by up to n_bytes, and call visit for each intact block that begins in those
 * bytes, oldest first. It may also get a few later ones. Returns false if *at was at the
 * start. */
bool ended_files_rewind(const struct ended_files *f, struct ended_place *at,
			uint64_t n_bytes,
			bool (*visit)(void *data, const struct ended_block *b),
			void *data);

#endif
