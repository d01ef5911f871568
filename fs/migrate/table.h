/* SPDX-License-Identifier: MIT */
/* Reads an LMDB file of the release before 1.0.0 (commit a6dedb8), in which each value
 * begins with a checksum. Only table.c uses liblmdb, and loads it on demand, so that
 * ringfs also runs where that library is not installed. */
#ifndef FS_MIGRATE_TABLE_H
#define FS_MIGRATE_TABLE_H

#include "gossip/base/bytes.h"
#include "ring/ring.h"

struct table_row {
	struct bytes_in key, value; /* borrowed for the call */
	uint64_t sum;		    /* verified checksum of the value */
	uint64_t transaction;	    /* id of the file's last transaction */
};

/* Call on_row for each row of the file at path, in the order of the keys. The file is
 * not changed. on_row returns 0, or -EBADMSG to stop at an invalid row.
 *
 * Returns 0, or a negative errno with errmsg: -EUCLEAN if the file is damaged, -ELIBACC
 * if liblmdb is missing, or an I/O error such as -ENOENT. */
int table_read(const char *path,
	       int (*on_row)(void *data, const struct table_row *row),
	       void *data, char errmsg[RING_ERRMSG_SIZE]);

#endif
