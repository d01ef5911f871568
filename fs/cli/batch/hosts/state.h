/* SPDX-License-Identifier: MIT */
/* The state of a batch on one host. The agents and the keeper share it through
 * the work directory (workdir.h), and access it only through this module.
 *
 *   state      node     commands   entered when             next
 *   NEW        none     none       the job is accepted      PAUSED
 *   PAUSED     runs     none       the node is started; ^C  RUNNING, or an end
 *   RUNNING    runs     run        the caller says so       PAUSED, or an end
 *   DELIVERED  runs     continue   all results are printed  removal
 *   FAILED     runs     continue   the same, with failures  KEPT
 *   KEPT       stopped  none       the last caller leaves   PAUSED, or NEW
 *
 * An end is DELIVERED or FAILED. These states last while another caller is
 * connected, because it may resume or pause the batch. KEPT has no process or
 * mount; --resume starts it again, and any other run replaces it. A batch in
 * any state is removed by `down --batch`, or when it has been unused for the
 * queue's keep time.
 *
 * The symbolic link `lifecycle` holds the state's name and the keep time in
 * seconds. A reboot does not change it, so only the locks tell what is running.
 * The file `guest` exists if the batch uses the ring of `up`. It holds the queue
 * to remove at the end, "/", and the mount point.
 *
 * A legacy directory, created by an older release, has no `lifecycle`. Its
 * batch is RUNNING if the file `job` exists, and otherwise PAUSED. Its keeper
 * does not know this table.
 *
 * Functions that return int return 0 or a negative errno, unless noted. */
#ifndef FS_CLI_BATCH_HOSTS_STATE_H
#define FS_CLI_BATCH_HOSTS_STATE_H

#include <jansson.h>
#include <sys/types.h>

#include "fs/cli/batch/hosts/message.h" /* enum batch_state */

/* Used while the queue's `keep` policy is unknown. */
#define STATE_KEEP_S (7 * 24 * 3600ULL)

enum batch_state state_read(const char *workdir);
bool state_is_legacy(const char *workdir);

/* Change the state. Returns -EINVAL if the table forbids the move, which happens
 * if another process was faster. */
int state_move(const char *workdir, enum batch_state to);

/* ---- Expiry ---- */

uint64_t state_keep_s(const char *workdir);
int state_set_keep(const char *workdir, uint64_t keep_s);

/* Record that the batch is in use now. */
void state_touch(const char *workdir);
/* Return whether the keep time has passed since the last state_touch(). */
bool state_is_expired(const char *workdir);

/* ---- Progress ---- */

struct state_progress {
	long long n_items, n_done, n_failed;
};

/* Extract the progress from a queue of status/json. */
struct state_progress state_progress_of(const json_t *queue);

/* The link `progress` lets `queues -S` describe a batch whose node is stopped. */
void state_set_progress(const char *workdir, struct state_progress p);
struct state_progress state_progress(const char *workdir);

/* ---- The ring of `up` ---- */

bool state_is_guest(const char *workdir);
/* Record that the batch uses the node of `up` in node_dir. queue is the queue
 * to remove when the batch ends, or "" to keep it. */
int state_set_guest(const char *workdir, const char *queue,
		    const char *node_dir);
void state_unset_guest(const char *workdir);

/* Return the directory of the batch's node. free() releases it. */
char *state_node_dir(const char *workdir);
/* Return the queue to remove from the ring of `up`, or NULL. free() releases it. */
char *state_guest_queue(const char *workdir);

/* ---- Locks ---- */

enum state_lock {
	LOCK_CALLERS,	/* shared lock, held by each connected agent */
	LOCK_ADMITTING, /* held while an agent compares and saves its job */
	LOCK_KEEPER,	/* held for as long as the keeper runs */
	LOCK_WORKERS,	/* held by the keeper while commands may run */
	/* Held by the worker while it waits for output to be collected. */
	LOCK_BLOCKED,
};

/* Wait for a lock. Returns a descriptor that holds it until closed, or -1. */
int state_lock(const char *workdir, enum state_lock lock);
/* Like state_lock(), but the lock is exclusive, and the call does not wait. */
int state_try_lock(const char *workdir, enum state_lock lock);

/* Kill the agent of this caller's previous connection, and replace it. After a
 * network outage, the stale agent would otherwise count as a second caller, and
 * prevent the cleanup. */
void state_replace_agent(const char *workdir, uint64_t caller_id);

/* Return a process that holds the lock, or 0. If this process holds it, use
 * workdir_fd_lock_holder() instead: this call would release it. */
pid_t state_lock_holder(const char *workdir, enum state_lock lock);

#endif
