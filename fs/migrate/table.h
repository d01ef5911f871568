/* SPDX-License-Identifier: MIT */
/* Reads a table of release a6dedb8: an LMDB file whose values begin with a
 * checksum. Only table.c sees liblmdb, and loads it when it is called, so the
 * program runs where that library is not installed. */
#ifndef FS_MIGRATE_TABLE_H
#define FS_MIGRATE_TABLE_H

#include "gossip/base/bytes.h"
#include "ring/ring.h"

struct table_row {
	struct bytes_in key, value; /* borrowed for the call */
	uint64_t sum;		    /* verified checksum of the value */
	uint64_t transaction;	    /* the last one that wrote the table */
};

/* Call on_row for each row of the file at path, in the order of the keys. The
 * file is not changed. on_row returns 0, or -EBADMSG to end the reading.
 *
 * 0; else errmsg is filled: -EUCLEAN: the file is damaged; -ELIBACC: liblmdb is
 * missing; -ENOENT, -EACCES, ... */
int table_read(const char *path,
	       int (*on_row)(void *data, const struct table_row *row),
	       void *data, char errmsg[RING_ERRMSG_SIZE]);

#endif
