/* SPDX-License-Identifier: MIT */
/* A backup: what the ring and gossip have, in one file (format.h), and the
 * state of a new cluster that is made from it. Thread: any; blocks. */
#ifndef FS_BACKUP_BACKUP_H
#define FS_BACKUP_BACKUP_H

#include "ring/backup/backup.h"

struct gossip;

/* Write a backup to fd. ring and gossip are of no use afterwards: call this in a
 * forked child. 0; -EAGAIN as gossip_dump(); an error of write(2). */
int backup_dump(struct ring *ring, struct gossip *gossip, int fd);

/* A backup in memory, checked. */
struct backup;

/* Read the whole file at path; "-" is standard input. 0; else errmsg says what
 * is wrong: -EUCLEAN: it is no backup, damaged, cut, or of a later release;
 * -ENOENT, -EACCES, ... */
int backup_read(const char *path, struct backup **out,
		char errmsg[RING_ERRMSG_SIZE]);
void backup_destroy(struct backup *b); /* accepts NULL */

struct backup_contents {
	uint64_t taken_us;   /* wall clock */
	const char *version; /* of its writer; borrowed from the backup */
	struct ring_census ring;
};

void backup_describe(const struct backup *b, struct backup_contents *out);

/* Write the log, the store and gossip's records of the first node of a new
 * cluster. The times in where are ignored. Call this once. 0; else errmsg is
 * filled, and a part may have been written: -ENOSPC, -EIO, ... */
int backup_restore(struct backup *b, const struct ring_founding *where,
		   char errmsg[RING_ERRMSG_SIZE]);

#endif
