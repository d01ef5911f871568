/* SPDX-License-Identifier: MIT */
/* Manages the state directory of an empty node that was started with both --new and
 * --join. Such nodes vote on which of them creates the cluster
 * (gossip/bootstrap/core.h).
 *
 * Functions that take errmsg return 0, or a negative errno as state_open() does.
 * Thread: any; blocks. */
#ifndef FS_DAEMON_STATE_BOOTSTRAP_H
#define FS_DAEMON_STATE_BOOTSTRAP_H

#include "fs/daemon/state/state.h"
#include "gossip/bootstrap/core.h"

/* Return whether this machine has been in a cluster: it has a membership marker, or a
 * repair has left it members to rejoin (peers.c). */
bool state_was_member(const struct state *s);

int state_load_vote(const struct state *s, struct bootstrap_vote *out,
		    char *errmsg);
int state_save_vote(const struct state *s, const struct bootstrap_vote *vote,
		    char *errmsg);

/* If wish->restore names a backup, load it into wish->backup and check it. The caller
 * frees wish->backup. A former member skips this unless --restore is on the command
 * line, because it never restores a backup named only in its configuration file. */
int state_prepare_backup(const struct state *s, struct state_wish *wish,
			 char *errmsg);

/* Create the cluster, from wish->backup if that is set. Gossip must be closed. */
int state_create_cluster(struct state *s, const struct state_wish *wish,
			 char *errmsg);

/* Prepare to join a cluster that another node has created. Fails with -EEXIST if
 * --restore is on the command line, but the cluster was not created from that backup. */
int state_accept_cluster(const struct state *s, const struct state_wish *wish,
			 const struct gossip_id *cluster, char *errmsg);

#endif
