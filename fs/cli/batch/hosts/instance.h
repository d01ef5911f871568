/* SPDX-License-Identifier: MIT */
/* Starts, inspects and stops the node on a host, using the ordinary
 * `ringfs mount`. `dir` is the batch's work directory or, for `up`, the
 * directory that standing.h chooses. It contains:
 *
 *   state, mnt  the daemon's state directory and mount point
 *   options     the options with which the daemon was started
 *   facts       the last known struct node_facts
 *   starting    a lock that is held while the node is being started */
#ifndef FS_CLI_BATCH_HOSTS_INSTANCE_H
#define FS_CLI_BATCH_HOSTS_INSTANCE_H

#include <jansson.h>
#include <sys/types.h>

#include "fs/cli/batch/hosts/message.h"

/* Return whether dir has at least mib MiB free. True if that is unknown. */
bool instance_has_free_space(const char *dir, unsigned mib);

/* Return the daemon's process id; 0 if none runs. */
pid_t instance_pid(const char *dir);

/* Return whether the node's identity or a part of its log exists. */
bool instance_has_data(const char *dir);

/* Return whether a daemon runs although its state was deleted. */
bool instance_is_orphan(const char *dir);

/* Start removing a state directory. If the removal is interrupted after this
 * call, the remaining files are treated as leftovers. */
void instance_invalidate_state(const char *dir);

/* Return whether the node has ever been in a cluster. If so, its state is not a
 * leftover of a failed start, even if it is damaged or was set aside. */
bool instance_was_member(const char *dir);

/* Inspect the node. Unless document is NULL, *document is set to status/json or
 * NULL; json_decref() releases it. */
void instance_inspect(const char *dir, struct node_facts *out,
		      json_t **document);

/* Read status/json, even if the node is in another mount namespace. Returns NULL
 * if it does not answer. json_decref() releases the result. */
json_t *instance_status(const char *dir);

/* Return the named queue, borrowed from status; or NULL. */
const json_t *instance_queue(const json_t *status, const char *name);

/* Check the free space in dir, and choose how to mount. Returns an error
 * message, or NULL. This process may enter a new user namespace, or that of the
 * process `keeper` (ssh/mounter.h). */
const char *instance_prepare(const char *dir, bool is_batch, pid_t keeper);

struct instance_config {
	struct start start;
	unsigned port;
	bool is_batch, is_loopback;
	bool moves;	 /* restart a running node if it does not use `port` */
	bool is_restart; /* reuse the saved options of an existing node */
};

/* Fork a process group leader that starts the node, or upgrades or restarts it
 * to match config and this release. On failure, the child writes a message to
 * the descriptor `errors`, and exits with a nonzero status. Returns its pid, or
 * -1. */
pid_t instance_start(const char *dir, const struct instance_config *config,
		     int errors);

enum instance_stop {
	STOP_ORDERLY,
	STOP_NOW, /* without waiting for workers or for a new leader */
};

/* Stop the daemon, and wait for the unmount. Returns true on success. */
bool instance_stop(const char *dir, enum instance_stop how);

#endif
