/* SPDX-License-Identifier: MIT */
/* Identifies the place where a state is stored, to detect copies of it (holes
 * 21).
 *
 * The files of a copy have other inodes, and another time of creation, which no
 * user can set. The same is true for a restored backup: at least the log's
 * directory or the lock is not the original one. A state that was renamed, or
 * mounted elsewhere, is still the same. The clone of a whole disk is only
 * detected by the machine's id, if it has one. Device numbers are useless,
 * because they change whenever a machine boots. So do the inode numbers of
 * directories on an overlay of two file systems. Thread: any. Blocks. */
#ifndef FS_DAEMON_STATE_LOCATION_H
#define FS_DAEMON_STATE_LOCATION_H

#include <stdbool.h>
#include <stdint.h>

struct location {
	uint64_t files;	  /* hash of DIR/lock and the directory DIR/wal */
	uint64_t machine; /* hash of machine-id(5); 0: there is none */
	/* `files` covers the inode number of wal/ only if that is stable. This is
	 * the other variant, which may have been stored earlier. */
	uint64_t other_files;
};

void location_look(int dir_fd, struct location *out);

/* Return whether `was`, a stored location, is the same place as `is`, a result of
 * location_look(). An unknown machine equals any other. */
bool location_is_same(const struct location *was, const struct location *is);

#endif
