/* SPDX-License-Identifier: MIT */
/* The state directory: its lock, the node's identity, and the number of starts.
 *
 * DIR/lock        flocked while the daemon runs, close-on-exec; has its pid.
 *                 While the daemon stops, it also has an OFD lock on byte 1
 * DIR/identity    flat-keyed: format, cluster, node (32 hex digits each) and
 *                 check; cluster is all zeros until the node has joined one
 * DIR/boot        flat-keyed: the number of starts, raised and synced before
 *                 the first entry; check
 * DIR/place       flat-keyed: files, machine, check: where the state was when
 *                 it was last known to be good; see state_settle()
 * DIR/kernel      the kernel's boot_id when the state was last known to be good
 * DIR/copied      there was a newer life of this node: the state is unusable
 * DIR/left        the node has left by force: only recover-quorum may use it
 * DIR/restored    the cluster was founded from a backup (restore.c)
 * DIR/vote        the node that may create the cluster (bootstrap.h); exists from
 *                 the first vote or campaign until the node has a cluster
 * DIR/launch      how the node was started (launch.h)
 * DIR/ballast     disk space for the start that follows an upgrade (ballast.h)
 * DIR/rejoin DIR.member   see peers.c
 * DIR/damaged-N   what a repair has set aside (repair.h)
 * DIR/repaired    the time of the last repair (repair.c)
 * DIR/migrating DIR/before-migration   see migrate.c
 * DIR/key         the cluster's secret; belongs to gossip
 * DIR/gossip      members and what they publish; belongs to gossip
 * DIR/started DIR/wal DIR/store DIR/flushed-*   belong to the ring
 * DIR/log         the daemon's log, when it is in the background
 *
 * A file is replaced by writing a temporary file, fsync, rename, and fsync of
 * DIR.
 *
 * Open the state after daemonize_begin(), because the lock file names the
 * process that holds it. Thread: before the loop. Blocks. */
#ifndef FS_DAEMON_STATE_STATE_H
#define FS_DAEMON_STATE_STATE_H

#include <stdbool.h>
#include <stdint.h>

#include "ring/ring.h"

#define STATE_PEERS_MAX 32

/* Addresses of members, each HOST:PORT. Zeros are an empty list. */
struct state_peers {
	char *addresses[STATE_PEERS_MAX];
	size_t n;
};

/* Add a copy of address, unless the list has it or is full. */
void state_peers_add(struct state_peers *p, const char *address);
void state_peers_finish(struct state_peers *p);

/* What the user can do about a state that cannot be used. */
enum state_remedy {
	REMEDY_NONE,	/* the message says it, if anything helps */
	REMEDY_CHOOSE,	/* say whether to join a cluster or to start one */
	REMEDY_REPAIR,	/* run `ringfs repair` */
	REMEDY_DISK,	/* check the disk, then repair */
	REMEDY_VERSION, /* use the release that wrote the state, or repair */
};

/* Return the remedy for rc, a result of opening or checking the ring's log. */
enum state_remedy state_remedy_for_log(int rc);
/* Return the words between a message and the advice to run `ringfs repair`, or
 * NULL if the remedy is not a repair. */
const char *state_remedy_lead_in(enum state_remedy remedy);

struct state {
	char *dir; /* absolute */
	int lock_fd;
	int guard_fds[2]; /* see state_guard() */
	size_t n_guard_fds;
	struct gossip_id cluster; /* zeros until a cluster is joined */
	struct gossip_id node;
	uint32_t boot;	 /* number of this start */
	bool is_founder; /* this start makes a cluster; false once it serves */
	bool has_joined; /* the cluster was made by other nodes */
	bool has_gossip; /* this node has talked to others before */
	bool is_moved;	 /* it is at another place: maybe a copy, or outdated */
	bool is_rebooted; /* the machine has booted since state_trust_disk() */
	bool is_restored; /* this start has filled it from a backup */
	struct state_peers rejoin; /* after a repair: the members to join */
	enum state_remedy remedy;  /* for the last error */
};

struct backup;

/* How the user started the node. */
struct state_wish {
	const char *key_file; /* if given, else NULL; borrowed */
	bool joins;	      /* join an existing cluster */
	bool is_new;	      /* start a new one, although there is a key */
	bool must_restore;    /* --restore is on the command line */
	bool is_client;	      /* never start a cluster */
	const struct ring_settings *settings; /* that a backup must have */
	const char *restore; /* path of a backup to begin with, or NULL */
	struct backup
		*backup; /* that backup, if it was read already; borrowed */
	int lock_fd; /* the lock, if the process before left it to this one; 0:
		      * take it */
};

/* Open dir, which is made with mode 0700 if it is missing, parents included.
 * Lock it, read or make the identity, and count the start. A node that neither
 * joins nor has a state makes a cluster. It does not if there is a key, or the
 * mark of a member: the node had a cluster (holes 22), unless wish->is_new is
 * set. With wish->restore, that cluster has the contents of the backup. With
 * both wish->joins and wish->is_new, an empty state stays empty (bootstrap.h).
 * A state that has never campaigned, voted, joined or been repaired gets a new
 * node id.
 *
 * 0; else errmsg says what is wrong, and out->remedy is set: -EBUSY (another
 * daemon, with its pid), -EPERM (other users could change it), -EACCES, -ENOSPC,
 * -EUCLEAN (a file is damaged, with the offset, or required but missing),
 * -ENOTDIR, -EINVAL (it is not clear whether to start a cluster or to join
 * one), -EEXIST (it is not empty, and was not restored from that path), ... */
int state_open(const char *dir, const struct state_wish *wish,
	       struct state *out, char errmsg[RING_ERRMSG_SIZE]);
/* Open and lock an existing state, for a program that is not the daemon:
 * nothing is made or counted, and boot is 0. Errors as above; -ENOENT: it is
 * not a state. */
int state_look(const char *dir, struct state *out,
	       char errmsg[RING_ERRMSG_SIZE]);
/* Record that the node serves, and that the state is good at its current place,
 * synced, unless that is recorded already. If the node has made a cluster, but
 * never got here, its next start ignores that cluster. If a state with a log is
 * later found at another place (as other files, or on another machine),
 * is_moved is set. It is not set if DIR/place is missing: a user who is sure
 * that there is no other copy may remove that file. 0, or as above. */
int state_settle(struct state *s, char errmsg[RING_ERRMSG_SIZE]);
/* Record that no later start has to doubt the disk until the machine boots again, and
 * clear is_rebooted. state_settle() does this too. A failure, as on a full disk, is
 * ignored. A state without DIR/kernel does not count as rebooted. */
void state_trust_disk(struct state *s);
/* Remove the log, so that the other nodes fill a new one. The ring must not be
 * open. 0, or as above. */
int state_renew(struct state *s, char errmsg[RING_ERRMSG_SIZE]);
/* Record the cluster that was joined, synced. 0, or as above. */
int state_join(struct state *s, const struct gossip_id *cluster,
	       char errmsg[RING_ERRMSG_SIZE]);
/* Mark the state as unusable: a newer life of this node was heard, or another
 * life with the same boot count, so this state is a copy, or was copied. Errors
 * of the disk are only logged. */
void state_mark_copied(const struct state *s);
/* Mark the state, so that it is not opened again: the node has left, but the
 * others may still count on its vote. Synced if possible; errors are only
 * logged. */
void state_mark_left(const struct state *s);
/* Remove that mark: this log is the cluster's log from now on. 0, or a negative
 * errno with errmsg. */
int state_unmark_left(const struct state *s, char errmsg[RING_ERRMSG_SIZE]);
/* Record beside the state in dir that this machine has a cluster, with a member
 * at address. 0 or a negative errno. Thread: any. */
int state_mark_member(const char *dir, const char *address);
void state_unmark_member(const char *dir);
bool state_has_cluster(const struct state *s);
void state_close(struct state *s);

/* Tell the next daemon that this one is stopping. The mark lasts until state_close(). */
void state_mark_stopping(const struct state *s);
/* If the daemon that has the state in dir is stopping, wait until it has closed the state,
 * but for a minute at most. */
void state_await_stop(const char *dir);

#endif
