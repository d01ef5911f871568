/* SPDX-License-Identifier: MIT */
/* Examines the state of a node whose daemon does not run, and repairs it.
 * Whether a repair is safe is up to the caller. Thread: any; blocks. */
#ifndef FS_DAEMON_STATE_REPAIR_H
#define FS_DAEMON_STATE_REPAIR_H

#include "fs/daemon/state/state.h"
#include "ring/recover/recover.h"

enum state_damage {
	DAMAGE_NONE,
	DAMAGE_REPAIRED, /* already repaired; the next start refills it */
	DAMAGE_COUNTERS, /* identity or boot; recoverable from the log */
	DAMAGE_COPIED,	 /* another start of this node was in the cluster */
	DAMAGE_LEFT,
	DAMAGE_FORKED,	 /* the log has changes that the cluster has lost */
	DAMAGE_OUTDATED, /* the log is valid, but lacks its last entries */
	DAMAGE_LOG,	 /* the log or the store */
};

struct state_exam {
	struct state state; /* locked; what cannot be read is zero */
	enum state_damage damage;
	char what[RING_ERRMSG_SIZE]; /* a sentence, unless DAMAGE_NONE */
	struct state_peers peers;    /* the members that it has known */
	bool is_alone;		     /* a valid log shows no other voter */
	bool is_salvageable; /* the store has the damaged part of the log */
	bool is_correctable; /* one byte of the only copy of the log is wrong */
	struct ring_bare_log bare; /* zero unless only the store is damaged */
};

/* Lock the state, and check all its files. state_exam_finish() releases out.
 * 0; else errmsg is filled: -EBUSY, -ENOENT, -EACCES, -EPROTONOSUPPORT, ... */
int state_examine(const char *dir, struct state_exam *out,
		  char errmsg[RING_ERRMSG_SIZE]);
void state_exam_finish(struct state_exam *e);

/* Check identity, boot and log of a node whose daemon runs, and change nothing.
 * 0, or a negative errno with errmsg and remedy. */
int state_check_running(const char *dir, enum state_remedy *remedy,
			char errmsg[RING_ERRMSG_SIZE]);

/* Rewrite the identity and boot files, and keep the log, which must be valid.
 * 0, or a negative errno with errmsg. */
int state_mend_counters(const struct state_exam *e,
			char errmsg[RING_ERRMSG_SIZE]);

/* Move only the store into a new folder DIR/damaged-N. The next start makes
 * another one from the log, which must be whole. aside and the result are as
 * below. */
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

#endif
