/* SPDX-License-Identifier: MIT */
/* Checks that an upgrade, which reads the key file again, would not cut the node
 * off from its cluster. */
#ifndef FS_DAEMON_UPGRADE_KEYFILE_H
#define FS_DAEMON_UPGRADE_KEYFILE_H

#include "gossip/inquiry.h"

struct gossip;
struct options;

struct keyfile_ids {
	uint64_t ids[GOSSIP_KEYS_MAX];
	size_t n;
	uint64_t used;
};

/* Get the ids of this daemon's secret keys. Thread: the loop. */
struct keyfile_ids keyfile_ids_in_use(const struct gossip *g);
bool keyfile_ids_equal(const struct keyfile_ids *a,
		       const struct keyfile_ids *b);

/* Check that the file at path contains the key that the daemon uses, and that the daemon
 * knows the file's first key. 0, or a negative errno with errmsg. Blocks. */
int keyfile_compare(const char *path, const struct keyfile_ids *running,
		    char *errmsg);

/* Return the path of the key file. free() releases it. */
char *keyfile_path(const struct options *o, const char *state);

/* Compare the file at path with the secret keys of the daemon at mountpoint. 0,
 * or a negative errno with errmsg; -ENOKEY: there is no such file. Blocks. The
 * new program calls this when it checks an upgrade. */
int keyfile_check_current(const char *path, const char *mountpoint,
			  char *errmsg);

/* Compare the key file with this daemon's own secret keys. 0, or a negative errno
 * with errmsg. Thread: the loop, which waits for the disk as in apart_run(). */
int keyfile_check_own(const struct options *o, const struct gossip *g,
		      char *errmsg);

#endif
