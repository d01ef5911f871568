/* SPDX-License-Identifier: MIT */
/* Chooses and applies the remedy for a damaged state, both for `ringfs repair` and for
 * a daemon that repairs itself. It is the first of these that applies:
 *
 *   1. The store already includes the damaged log entries: drop them.
 *   2. One byte is wrong in the log of a single node: correct it.
 *   3. Only the file `identity` or `boot` is damaged: rebuild it from the log.
 *   4. The other members have a quorum without this node: set log and store aside.
 *   5. The store is damaged, and the log is complete: set the store aside.
 *
 * Only 4 completes the repair of a state that the cluster would reject even if it were
 * intact. The leader of that quorum has every committed entry (proof.h), so dropping
 * this log loses no acknowledged change. The node rejoins as a new Raft server, which
 * votes only after it has caught up with that leader (holes 21).
 *
 * Thread: any; blocks. */
#ifndef FS_DAEMON_REPAIR_REMEDY_H
#define FS_DAEMON_REPAIR_REMEDY_H

#include "fs/cluster/inquiry.h"
#include "fs/daemon/config/options.h"
#include "fs/daemon/state/repair.h"

struct repair {
	/* Set by the caller; borrowed. The rest starts as zeros. */
	const struct options *options;
	const char *const *joins; /* n_joins more members to ask */
	size_t n_joins;
	bool needs_proof; /* see struct inquiry */

	struct state_exam exam;
	struct inquiry_result answer;
	int inquiry_rc; /* not 0 if the members could not be asked */
	char inquiry_errmsg[RING_ERRMSG_SIZE];
	bool has_changed; /* a file was rewritten or moved */
};

enum repair_step {
	REPAIR_LOCALLY,	     /* 1, 2 or 5; then examine the state again */
	REPAIR_COUNTERS,     /* 3 */
	REPAIR_FROM_MEMBERS, /* 4; safe only if remedy_has_majority() */
};

/* Lock the state, and fill r->exam. Returns as state_examine() does. */
int remedy_examine(struct repair *r, char errmsg[RING_ERRMSG_SIZE]);
/* Fill r->answer and r->inquiry_rc. The state must be locked. */
void remedy_ask_members(struct repair *r);

bool remedy_has_majority(const struct repair *r);
bool remedy_is_copy(const struct repair *r);
bool remedy_is_other_generation(const struct repair *r);
/* Return whether this log may have acknowledged changes that the members lack. */
bool remedy_has_diverged(const struct repair *r);
/* Return whether the cluster would reject this state even without any damage. */
bool remedy_is_rejected(const struct repair *r);
/* Return whether the state is neither damaged nor rejected. */
bool remedy_is_intact(const struct repair *r);
/* Return whether REPAIR_FROM_MEMBERS keeps the shared values and events. It does if a
 * member has confirmed that their cluster still exists. */
bool remedy_keeps_values(const struct repair *r);
/* Return why the log or the store can be restored without another node, or NULL. */
const char *remedy_local_reason(const struct repair *r);

/* Return the next step, which is REPAIR_LOCALLY only if allows_local. */
enum repair_step remedy_choose(const struct repair *r, bool allows_local);

/* Carry out a step. *aside gives the folder that it has created, or NULL; free() releases
 * it, also after an error. 0, or a negative errno with errmsg. */
int remedy_apply(struct repair *r, enum repair_step step, char **aside,
		 char errmsg[RING_ERRMSG_SIZE]);

#endif
