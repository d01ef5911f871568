/* SPDX-License-Identifier: MIT */
/* Writes the state of ring/ and gossip/ to a backup file (format.h), and
 * restores a backup as a new cluster. Thread: any; blocks. */
#ifndef FS_BACKUP_BACKUP_H
#define FS_BACKUP_BACKUP_H

#include "ring/backup/backup.h"

struct gossip;

/* Write a backup to fd. This leaves ring and gossip unusable, so call it in a
 * forked child. 0; -EBADMSG as for ring_dump(); an error of write(2). */
int backup_dump(struct ring *ring, struct gossip *gossip, int fd);

/* A backup that has been read into memory and validated. */
struct backup;

/* Read the whole file at path; "-" is standard input. 0; otherwise errmsg is
 * filled: -EUCLEAN if the file is not a backup, is damaged or truncated, or is
 * from a later release; -ENOENT, -EACCES, ... */
int backup_read(const char *path, struct backup **out,
		char errmsg[RING_ERRMSG_SIZE]);
void backup_destroy(struct backup *b); /* accepts NULL */

struct backup_contents {
	uint64_t taken_us; /* wall clock */
	/* The ringfs version that wrote the backup; borrowed from it. */
	const char *version;
	struct ring_image_counts ring;
};

void backup_describe(const struct backup *b, struct backup_contents *out);

/* Return a hash of the contents, which is 0 only if b is NULL. */
uint64_t backup_hash(const struct backup *b);

/* Check that b can be restored with these settings. 0, or -EINVAL with errmsg. */
int backup_check(const struct backup *b, const struct ring_settings *asked,
		 char errmsg[RING_ERRMSG_SIZE]);

/* Create the Raft log, the store and the gossip records for the first node of a
 * new cluster. The times in `where` are ignored. Call this only once. Returns
 * 0, or a negative errno with errmsg set; some files may then have been
 * written. */
int backup_restore(struct backup *b, const struct ring_image_target *where,
		   char errmsg[RING_ERRMSG_SIZE]);

#endif
