/* SPDX-License-Identifier: MIT */
/* The node that an agent starts, with the ordinary `ringfs mount`. Its directory
 * is the place; or, for `up`, the one that standing.h chooses.
 *
 *   state, mnt  the daemon's state, and its mountpoint
 *   options     those with which it was started
 *   facts       struct node_facts, as last seen
 *   starting    locked by whoever starts it */
#ifndef FS_CLI_SSH_INSTANCE_H
#define FS_CLI_SSH_INSTANCE_H

#include <jansson.h>
#include <sys/types.h>

#include "fs/cli/ssh/message.h"

/* Return whether the disk of dir has so many MiB free, or does not tell. */
bool instance_has_room(const char *dir, unsigned mib);

/* Return the daemon's process id; 0 if none runs. */
pid_t instance_pid(const char *dir);

/* Return whether the node's identity or a part of its log exists. */
bool instance_has_data(const char *dir);

/* Begin to remove a state. If the rest is interrupted, it counts as a leftover. */
void instance_disown(const char *dir);

/* Return whether the node has been seen in a ring. Its state then is not one that
 * a failed start has left, even if it is damaged or was set aside. */
bool instance_has_served(const char *dir);

/* Find out the facts. If document is not NULL, it gives status/json, or NULL;
 * json_decref() releases that. */
void instance_look(const char *dir, struct node_facts *out, json_t **document);

/* Return why no node can run in dir, or NULL. It may move this process into a
 * user namespace, or into that of keeper, if the host has no fusermount3. */
const char *instance_prepare(const char *dir, bool is_batch, pid_t keeper);

struct instance_wish {
	struct start start;
	unsigned port;
	bool is_batch, is_loopback;
	bool moves;	 /* to that port, even if it runs */
	bool is_restart; /* with the options that it had, if it has a state */
};

/* In a new process, which leads a group: make the node run as wished, and with
 * this release. If that fails, the process writes why to the descriptor errors,
 * and its status is not 0. Returns its id, or -1. */
pid_t instance_start(const char *dir, const struct instance_wish *wish,
		     int errors);

/* Stop the daemon, and wait until its mount is gone. Returns whether it is. */
bool instance_stop(const char *dir);

#endif
