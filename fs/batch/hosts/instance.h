/* SPDX-License-Identifier: MIT */
/* The node that an agent starts, with the ordinary `ringfs mount`. Its directory
 * is the work directory; or, for `up`, the one that standing.h chooses.
 *
 *   state, mnt  the daemon's state, and its mountpoint
 *   options     those with which it was started
 *   facts       struct node_facts, as last seen
 *   starting    locked by whoever starts it */
#ifndef FS_BATCH_HOSTS_INSTANCE_H
#define FS_BATCH_HOSTS_INSTANCE_H

#include <jansson.h>
#include <sys/types.h>

#include "fs/batch/hosts/message.h"

/* Return whether dir has at least mib MiB free. True if that is unknown. */
bool instance_has_room(const char *dir, unsigned mib);

/* Return the daemon's process id; 0 if none runs. */
pid_t instance_pid(const char *dir);

/* Return whether the node's identity or a part of its log exists. */
bool instance_has_data(const char *dir);

/* Return whether a daemon runs although its state was deleted. */
bool instance_is_orphan(const char *dir);

/* Start removing a state directory. If the removal is interrupted after this
 * call, the remaining files are treated as leftovers. */
void instance_disown(const char *dir);

/* Return whether the node has ever been in a cluster. If so, its state is not a
 * leftover of a failed start, even if it is damaged or was set aside. */
bool instance_has_served(const char *dir);

/* Inspect the node. Unless document is NULL, *document is set to status/json or
 * NULL; json_decref() releases it. */
void instance_look(const char *dir, struct node_facts *out, json_t **document);

/* Read status/json, even if the node is in another mount namespace. Returns NULL
 * if it does not answer. json_decref() releases the result. */
json_t *instance_status(const char *dir);

/* Return the named queue, borrowed from status; or NULL. */
const json_t *instance_queue(const json_t *status, const char *name);

/* Return why no node can run in dir, or NULL. It may move this process into a
 * new user namespace, or into the keeper's (ssh/mounter.h). */
const char *instance_prepare(const char *dir, bool is_batch, pid_t keeper);

struct instance_wish {
	struct start start;
	unsigned port;
	bool is_batch, is_loopback;
	bool moves;	 /* move to port, even if already running */
	bool is_restart; /* reuse the saved options of an existing node */
};

/* Fork a process group leader that makes the node run this release as described
 * by wish. On failure, the process writes a message to the descriptor `errors`
 * and exits with a nonzero status. Returns its pid, or -1. */
pid_t instance_start(const char *dir, const struct instance_wish *wish,
		     int errors);

enum instance_stop {
	STOP_ORDERLY,
	STOP_NOW, /* without waiting for workers or for a new leader */
};

/* Stop the daemon, and wait for the unmount. Returns true on success. */
bool instance_stop(const char *dir, enum instance_stop how);

#endif
