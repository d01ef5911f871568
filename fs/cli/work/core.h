/* SPDX-License-Identifier: MIT */
/* The core of a worker pool. It decides how many keys to take, when to start
 * and stop their commands, and what to report for each key (the "verdict"). It
 * does no I/O: it is given events and the time, and returns actions ("wishes").
 * Both loop.c and the simulator drive it.
 *
 * A job lasts from taking a key until the ring has accepted the verdict:
 *
 *   TAKES -> RESERVED ------> STARTS -> RUNS -> [LINGERS] -> [STOPS]
 *             |   `-> DEFERRED <-^ |                            |
 *             v          |         `-- it cannot be run --> FLUSHES
 *          RETURNS <-----'                                      v
 *             `---------------------> OVER <-- SETTLES <---> ENDED
 *
 * A job passes through STOPS unless its command succeeds. A job that loses its
 * key before RUNS goes directly to OVER. The invariants are:
 *
 * 1. A job has a slot from STARTS until its last process exits. No two such
 *    jobs have the same slot or key.
 * 2. A key is finished only if its command exited with status 0 without being
 *    told to stop. Any other key is given back once no process is left.
 * 3. A verdict is resent until the ring answers. A lost key also gets a
 *    verdict, because it may only have been hidden and must not stay held.
 * 4. If a worker or node crashes, any of its keys may be the cause. These
 *    suspects would keep crashing together until all were parked, so a suspect
 *    on its last attempt does not run alongside another suspect.
 *
 * The state of the pool depends on the daemon:
 *
 *   WORKS <-> REFUSED     the daemon answers, but gives no keys
 *     |^        |
 *     |'- WAITS <         it is gone, and the node keeps its keys for the next
 *     v     |             one: commands go on, and their jobs are adrift
 *   STOPS   |             it ends: commands are stopped, and keys given back
 *     `-> GONE            commands are stopped, and nothing can be settled
 *
 * Thread: any one. */
#ifndef FS_CLI_WORK_CORE_H
#define FS_CLI_WORK_CORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/cli/work/places.h"

#define POOL_NEVER	  UINT64_MAX
#define POOL_RETRY_MIN_MS 1000 /* after a temporary refusal; doubles */
#define POOL_RETRY_MAX_MS 30000
#define POOL_TOLD_MS	  200 /* for a signal to reach all of our processes */

enum job_state {
	JOB_NEW,
	JOB_TAKES,    /* its key is being taken */
	JOB_RESERVED, /* it waits for a slot */
	JOB_DEFERRED, /* cannot start yet; other jobs may overtake it */
	JOB_RETURNS,  /* its key goes back untouched */
	JOB_STARTS,
	JOB_RUNS,
	/* A shard's command exited with status 0. It probably received a signal
	 * that has not reached this process yet. */
	JOB_LINGERS,
	JOB_STOPS,
	JOB_FLUSHES, /* output is stored before the verdict is sent */
	JOB_ENDED,   /* the verdict is due at due_ms */
	JOB_SETTLES, /* the verdict is under way */
	JOB_OVER,
	JOB_N_STATES
};

/* How a command ended, or why it is being stopped. Only the first cause is
 * recorded. */
enum job_end {
	JOB_END_NONE,
	JOB_SUCCEEDED,
	JOB_FAILED,
	JOB_UNABLE,    /* this machine cannot run it, but others may */
	JOB_LATE,      /* it has run out of time */
	JOB_SIGNALLED, /* killed by a termination signal */
	JOB_TOLD,      /* stopped by us, or by a signal that we also got */
	JOB_NODE_STOPS,
	JOB_CUT_OFF, /* the node's lease has run out */
	JOB_LOST,    /* the key is not ours any more */
	JOB_MOVED,   /* the key is in release/, for another node */
	JOB_CANCELLED,
	JOB_FORBIDDEN, /* its item must not be run */
};

/* Each verdict corresponds to a command of ctl. */
enum job_verdict {
	JOB_FINISH,
	JOB_GIVE,    /* a failed attempt */
	JOB_PARK,    /* the last attempt has failed */
	JOB_DECLINE, /* not a failure, but recorded in the history */
	JOB_RETURN,  /* as if it had not been taken */
	JOB_LET,     /* release the key, as requested */
};

/* The driver makes a job, and keeps it in place until POOL_WISH_FORGET. */
struct pool_job {
	/* Set by the driver. */
	char *key;
	uint64_t token;
	char life[32]; /* identifies the key's incarnation across restarts */
	uint64_t n_failed; /* attempts before this one */
	bool is_suspect;   /* its last attempt ended in a crash */

	enum job_state state;
	enum job_end end;
	enum job_verdict verdict;
	unsigned slot;	    /* from 1; 0: it has none */
	unsigned last_slot; /* in which its command ran; or 0 */
	enum blame blame;   /* for a failure: the key, or that slot */
	bool is_adrift;	    /* the daemon that gave us the key is gone */
	bool is_told;	    /* somebody else has told its command to stop */
	bool is_counted;    /* the ring has already counted this failure */
	bool is_self_ended; /* its command may run until due_ms */
	bool has_stayed;    /* the key has left release/ again */
	uint64_t since_ms;  /* when it was reserved, or its command began */
	uint64_t due_ms, wait_ms, retake_ms;
	uint64_t adrift_ms; /* until when an adrift job waits for its key */
	unsigned n_tries;   /* verdicts that were not confirmed */
	struct pool_job *prev, *next;
};

enum pool_state {
	POOL_WORKS,
	POOL_REFUSED,
	POOL_WAITS,
	POOL_STOPS,
	POOL_GONE,
};

/* How urgently the pool must exit. The value only increases. */
enum pool_urge {
	POOL_GO_ON,
	POOL_DRAIN,  /* take no more keys */
	POOL_END,    /* signalled: stopped commands are not failures */
	POOL_HURRY,  /* stop the commands, and try each verdict only once */
	POOL_ORPHAN, /* a parent was killed: report only successes */
};

/* External conditions that pause the pool. */
enum pool_brake {
	POOL_FREE,
	POOL_CLOGGED,	/* output waits for its reader: take no more keys */
	POOL_SUSPENDED, /* as by ^Z: begin no commands either */
};

struct pool_config {
	unsigned n_slots;
	char *const *values; /* of the slots, or NULL; borrowed */
	unsigned attempts;   /* failures before parking; 0: the ring's limit */
	unsigned look_ms;    /* between two POOL_WISH_LOOK */
	bool is_single;	     /* end after the first key that was settled */
	bool is_patient;  /* pause instead of exiting if commands cannot run */
	bool is_wary;	  /* refill a slot only after its verdict is sent */
	bool keeps_stops; /* decline the key of a command that was stopped */
	bool keeps_reasons; /* decline a key whose command cannot run */
};

/* Parameters from the ring or queue. The driver may change them at any time. */
struct pool_terms {
	uint64_t grace_ms;     /* how long keys are kept without a daemon */
	uint64_t stop_ms;      /* time allowed for stopping a command */
	uint64_t rejoin_ms;    /* to retake a key that is not reserved */
	uint64_t max_attempts; /* the ring's or the queue's */
	bool is_spread;	       /* the keys are shards */
	/* Taking a key costs a commit, so up to n_ahead keys are prefetched
	 * while commands finish within short_ms and many keys are waiting. They
	 * are returned after ahead_ms, because other workers may be idle. */
	uint64_t short_ms, ahead_ms;
	size_t n_ahead, n_waiting;
};

enum pool_event_kind {
	/* About a job and its key. */
	POOL_ON_TAKING,	    /* a new job's key was requested */
	POOL_ON_TAKEN,	    /* may also introduce a new job */
	POOL_ON_RETAKEN,    /* an adrift job has a new token, and n_failed */
	POOL_ON_RESERVED,   /* its key is still reserved for it */
	POOL_ON_UNRESERVED, /* ... or is not, but may yet be retaken */
	POOL_ON_LOST,	    /* the key was lost, or could not be taken */
	POOL_ON_SELF_ENDED, /* by its path, or by a finish on this node */
	POOL_ON_RELEASED,   /* end: JOB_MOVED or JOB_CANCELLED */
	POOL_ON_SETTLED, /* rc, is_parked: the answer to a verdict or return */
	/* About a job and its command. */
	POOL_ON_STARTED,     /* rc < 0: it could not be run */
	POOL_ON_DEFERRED,    /* it was not started: try again soon */
	POOL_ON_TOLD,	     /* it may have got a signal that was sent to us */
	POOL_ON_INTERRUPTED, /* end: the supervisor has begun to stop it */
	POOL_ON_EXITED,	     /* end: as its status says */
	POOL_ON_STOPPED,     /* its last process has ended */
	POOL_ON_FLUSHED,
	/* About the pool. */
	POOL_ON_URGED,	  /* urge */
	POOL_ON_REFUSED,  /* rc: why no key was taken */
	POOL_ON_UNSURE,	  /* rc: verdicts and returns may have been dropped */
	POOL_ON_DENIED,	  /* the user has lost access to the queue */
	POOL_ON_STOPPING, /* the daemon is stopping */
	POOL_ON_GONE,	  /* the daemon is gone; no more replies will come */
	POOL_ON_SERVED,	  /* a new daemon is ready */
};

struct pool_event {
	enum pool_event_kind kind;
	struct pool_job *job;
	int rc; /* 0 or a negative errno */
	enum job_end end;
	enum pool_urge urge;
	bool is_parked;
	uint64_t n_failed;
};

/* Actions for the driver. The comments name the events that it replies with. */
enum pool_wish_kind {
	POOL_WISH_START,  /* STARTED, DEFERRED or LOST, before the next step */
	POOL_WISH_STOP,	  /* STOPPED */
	POOL_WISH_FLUSH,  /* FLUSHED. Its supervision is over */
	POOL_WISH_SETTLE, /* SETTLED */
	POOL_WISH_RETURN, /* SETTLED */
	POOL_WISH_RETAKE, /* LOST, RESERVED or UNRESERVED; later RETAKEN */
	POOL_WISH_FORGET, /* the driver may free the job */
	POOL_WISH_LOOK,	  /* check everything, in case an event was missed */
	POOL_WISH_SAY,	  /* text, and rc unless it is 0; job may be NULL */
	POOL_WISH_GIVEN,  /* say that the key was given back */
	POOL_WISH_PARKED, /* ... or parked */
	POOL_WISH_BARRED, /* say that the slot with the value text is barred */
	POOL_WISH_UNBARRED, /* ... or is in use again */
};

struct pool_wish {
	enum pool_wish_kind kind;
	struct pool_job *job;
	const char *text;
	int rc;
};

/* The driver may read every member, but writes only `terms`. */
struct pool_core {
	struct pool_config config;
	unsigned n_jobs; /* slots that may be in use at once */
	struct pool_terms terms;
	enum pool_state state;
	enum pool_urge urge;
	enum pool_brake brake;

	struct pool_job *jobs; /* in the order in which they came */
	size_t n_in[JOB_N_STATES];
	struct places *places;

	uint64_t now_ms;
	uint64_t due_ms;   /* of the next step; 0: as soon as no wish is left */
	uint64_t look_ms;  /* of the next POOL_WISH_LOOK */
	uint64_t rest_ms;  /* no command begins until then */
	uint64_t wait_ms;  /* the back-off of POOL_REFUSED */
	uint64_t until_ms; /* end of POOL_WAITS */
	uint64_t ended_ms, took_ms; /* of the last command that has ended */

	size_t n_done, n_given; /* keys */
	size_t n_unsettled;	/* abandoned verdicts */
	size_t n_failed;	/* commands that have not succeeded or moved */
	size_t n_cleared;	/* suspects that have stopped blocking others */

	struct pool_wish *wishes;
	size_t n_wishes, n_granted, cap_wishes;
};

void pool_core_init(struct pool_core *c, const struct pool_config *config,
		    uint64_t now_ms);
/* Ownership of the remaining jobs returns to the driver. */
void pool_core_finish(struct pool_core *c);

/* Change the limits from the next step on. No command is stopped. */
void pool_adjust(struct pool_core *c, unsigned n_jobs, unsigned attempts,
		 bool is_wary);

/* Process an event. May be called while carrying out a wish. */
void pool_hear(struct pool_core *c, uint64_t now_ms, struct pool_event e);

/* Do what is due. All wishes must have been taken. */
void pool_step(struct pool_core *c, uint64_t now_ms, enum pool_brake brake);

/* Take the next wish. Returns whether there was one. */
bool pool_next_wish(struct pool_core *c, struct pool_wish *out);

/* Schedule the next POOL_WISH_LOOK within ms. */
void pool_look_in(struct pool_core *c, uint64_t ms);

/* Leave the keys to other workers for some seconds. */
void pool_rest(struct pool_core *c);

/* Return whether the pool would return any key that it gets now. */
bool pool_is_off(const struct pool_core *c);

/* Return how many more keys the pool wants now. */
size_t pool_room(const struct pool_core *c);

/* Return how many keys to prefetch per slot. */
size_t pool_depth(const struct pool_core *c);

/* Return how many slots are in use. */
size_t pool_n_busy(const struct pool_core *c);

/* Return whether job, which is new, would have to wait for a suspect. */
bool pool_would_defer(const struct pool_core *c, const struct pool_job *job);

/* Find a job; NULL if there is none. */
struct pool_job *pool_job_with(const struct pool_core *c, uint64_t token);
struct pool_job *pool_job_adrift(const struct pool_core *c, const char *key);

/* Find the adrift job for the same key incarnation as the new job `taken`, or
 * return NULL. An adrift job for another incarnation is marked as lost. */
struct pool_job *pool_job_of_life(struct pool_core *c,
				  const struct pool_job *taken);

/* Return whether the pool has nothing left to do. */
bool pool_is_over(const struct pool_core *c);

/* Return whether a daemon answers. */
bool pool_is_served(const struct pool_core *c);

/* Return whether an error is temporary, such as a lost quorum, an unknown
 * outcome or a full disk. */
bool pool_may_pass(int rc);

#endif
