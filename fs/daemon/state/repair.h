/* SPDX-License-Identifier: MIT */
/* Examines and repairs the state directory of a stopped node. The caller must decide
 * whether a repair is safe. Thread: any; blocks. */
#ifndef FS_DAEMON_STATE_REPAIR_H
#define FS_DAEMON_STATE_REPAIR_H

#include "fs/daemon/state/state.h"
#include "ring/recover/recover.h"

enum state_damage {
	DAMAGE_NONE,
	DAMAGE_REPAIRED, /* there is no log and no cluster, as after a repair */
	/* The file `identity` or `boot` is damaged. The log has the data to rebuild it. */
	DAMAGE_COUNTERS,
	DAMAGE_OUTDATED, /* the log is valid, but lacks its last entries */
	DAMAGE_LOG,	 /* the log or the store is damaged */
};

struct state_exam {
	struct state state; /* locked; unreadable fields are zero */
	enum state_damage damage;
	char what[RING_ERRMSG_SIZE]; /* describes the damage, if any */
	struct state_peers peers;    /* addresses of the known members */
	/* The other recorded members that may vote, which are all but the clients. */
	unsigned n_eligible;
	bool knows_all_members;
	/* The next five do not depend on the damage. */
	bool is_copy;  /* the cluster has seen a later start of this node */
	bool is_moved; /* it may be a copy; see state_settle() */
	bool has_left; /* with --force */
	bool has_boot; /* state.boot is the number of its last start */
	struct ring_branch branch;
	/* The log is valid, and this node is the only server in its Raft configuration. */
	bool is_alone;
	/* The store already includes the damaged log entries, so they can be dropped. */
	bool is_salvageable;
	/* One byte of the log is wrong, and no member is known that has another copy. */
	bool is_correctable;
	bool is_unreadable; /* an I/O error, or the format of a newer release */
	/* Describes the intact log if only the store is damaged; otherwise zero. */
	struct ring_bare_log bare;
};

/* Lock the state directory, and check all its files. Damage is reported in *out, which
 * state_exam_finish() releases. Returns 0, or a negative errno with errmsg if the
 * directory cannot be examined, such as -EBUSY, -ENOENT, -EACCES or -EPROTONOSUPPORT. */
int state_examine(const char *dir, struct state_exam *out,
		  char errmsg[RING_ERRMSG_SIZE]);
void state_exam_finish(struct state_exam *e);

/* Check identity, boot and log of a node whose daemon runs, and change nothing.
 * 0, or a negative errno with errmsg and remedy. */
int state_check_running(const char *dir, enum state_remedy *remedy,
			char errmsg[RING_ERRMSG_SIZE]);

/* Rewrite the identity and boot files, and keep the log, which must be valid.
 * 0, or a negative errno with errmsg. */
int state_repair_identity_and_boot(const struct state_exam *e,
				   char errmsg[RING_ERRMSG_SIZE]);

/* Move only the store into a new directory DIR/damaged-N. The next start rebuilds it
 * from the log, which must be complete (e->bare.is_whole). aside and the return value
 * are as for state_set_aside(). */
int state_set_store_aside(const struct state_exam *e, char **aside,
			  char errmsg[RING_ERRMSG_SIZE]);

/* Move the log and the store to a new directory DIR/damaged-N. At the next
 * start, the node joins e->peers with the id e->state.node and a start count
 * above e->state.boot. If this call is interrupted, the next start either
 * rejects the state as before, or joins.
 *
 * with_values  move gossip's records, too
 * aside        gives the folder's path; free() releases it
 *
 * 0, or a negative errno with errmsg. */
int state_set_aside(const struct state_exam *e, bool with_values, char **aside,
		    char errmsg[RING_ERRMSG_SIZE]);

/* Record in DIR/repaired that a repair begins, or is complete. 0, or a negative errno
 * with errmsg; -ENOSPC also if the disk has too little space to begin one. */
int state_record_repair(const struct state_exam *e, bool is_complete,
			char errmsg[RING_ERRMSG_SIZE]);

struct state_repair_record {
	uint64_t time_s; /* Unix time; 0: the state was never repaired */
	bool is_complete;
};

struct state_repair_record state_last_repair(const char *dir);

#endif
