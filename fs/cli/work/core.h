/* SPDX-License-Identifier: MIT */
/* The core of a pool of workers. It decides how many keys to take, when their
 * commands begin and are stopped, and what becomes of each key. It reads no
 * clock and opens nothing: events and time go in, wishes come out. loop.c
 * drives it with processes and a mount, and the simulator with its own.
 *
 * A job is one key, from when it is taken until the ring has its verdict:
 *
 *   TAKES -> RESERVED ------> STARTS -> RUNS -> [LINGERS] -> [STOPS]
 *             |   `-> DEFERRED <-^ |                            |
 *             v          |         `-- it cannot be run --> FLUSHES
 *          RETURNS <-----'                                      v
 *             `---------------------> OVER <-- SETTLES <---> ENDED
 *
 * It STOPS unless its command succeeds. Until RUNS, a job whose key is lost is
 * OVER at once. These rules hold:
 *
 * 1. A job has a slot from STARTS until its last process has ended. No two have
 *    the same slot, or the same key.
 * 2. A key is finished only if its command has ended with 0, and nobody had
 *    told it to stop. Any other key is given back when no process is left.
 * 3. A verdict is repeated until the ring has answered it. A key that was lost
 *    gets one, too: it may only have been invisible, and must not stay held.
 * 4. If a worker or its node dies, any of its keys may be the cause. These
 *    suspects come back together, and would die together until all are parked.
 *    So a suspect on its last attempt does not run beside another one.
 *
 * The pool follows its daemon:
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

#define POOL_NEVER	  UINT64_MAX
#define POOL_RETRY_MIN_MS 1000 /* after a temporary refusal; doubles */
#define POOL_RETRY_MAX_MS 30000
#define POOL_TOLD_MS	  200 /* for a signal to reach all of our processes */

enum job_state {
	JOB_NEW,
	JOB_TAKES,    /* its key is being taken */
	JOB_RESERVED, /* it waits for a slot */
	JOB_DEFERRED, /* it waits for something else, and others may pass it */
	JOB_RETURNS,  /* its key goes back untouched */
	JOB_STARTS,
	JOB_RUNS,
	/* A shard's command has ended with 0. Most likely it has got a signal,
	 * which is still on its way to us. */
	JOB_LINGERS,
	JOB_STOPS,
	JOB_FLUSHES, /* whoever sees the verdict must find the output, too */
	JOB_ENDED,   /* the verdict is due at due_ms */
	JOB_SETTLES, /* the verdict is under way */
	JOB_OVER,
	JOB_N_STATES
};

/* How a command has ended, or why it is being stopped. The first cause stays. */
enum job_end {
	JOB_END_NONE,
	JOB_SUCCEEDED,
	JOB_FAILED,
	JOB_UNABLE,    /* this machine cannot run it, but others may */
	JOB_LATE,      /* it has run out of time */
	JOB_SIGNALLED, /* a signal to end has ended it */
	JOB_TOLD,      /* it was told to stop, by us or with us */
	JOB_NODE_STOPS,
	JOB_CUT_OFF, /* the node's lease has run out */
	JOB_LOST,    /* the key is not ours any more */
	JOB_MOVED,   /* the key is in release/, for another node */
	JOB_CANCELLED,
};

/* These are the verbs of ctl. */
enum job_verdict {
	JOB_FINISH,
	JOB_GIVE,    /* a failed attempt */
	JOB_PARK,    /* the last one */
	JOB_DECLINE, /* no failure, but the key's history keeps the reason */
	JOB_RETURN,  /* as if it had not been taken */
	JOB_LET,     /* to whoever has asked for it */
};

/* The driver makes a job, and keeps it in place until POOL_WISH_FORGET. */
struct pool_job {
	/* Set by the driver. */
	char *key;
	uint64_t token;
	char life[32];	   /* tells the lives of a key apart, across restarts */
	uint64_t n_failed; /* attempts before this one */
	bool is_suspect;   /* the last one ended with its worker or node */

	enum job_state state;
	enum job_end end;
	enum job_verdict verdict;
	unsigned slot;	   /* from 1; 0: it has none */
	bool is_adrift;	   /* the daemon that knew of it is gone */
	bool is_told;	   /* somebody else has told its command to stop */
	bool has_stayed;   /* the key has left release/ again */
	uint64_t since_ms; /* when it was reserved, or its command began */
	uint64_t due_ms, wait_ms, retake_ms;
	unsigned n_tries; /* verdicts that were not confirmed */
	struct pool_job *prev, *next;
};

enum pool_state {
	POOL_WORKS,
	POOL_REFUSED,
	POOL_WAITS,
	POOL_STOPS,
	POOL_GONE,
};

/* How urgently the pool is to end. It only rises. */
enum pool_urge {
	POOL_GO_ON,
	POOL_DRAIN,  /* take no more keys */
	POOL_END,    /* a signal says so: a command that stops has not failed */
	POOL_HURRY,  /* stop the commands, and try each verdict only once */
	POOL_ORPHAN, /* our guard was killed: only success can be proven */
};

/* What holds the pool up from outside. */
enum pool_brake {
	POOL_FREE,
	POOL_CLOGGED,	/* output waits for its reader: take no more keys */
	POOL_SUSPENDED, /* as by ^Z: begin no commands either */
};

struct pool_config {
	unsigned n_slots;
	unsigned attempts; /* park after so many; 0: the ring's limit */
	unsigned look_ms;  /* between two POOL_WISH_LOOK */
	bool is_single;	   /* end after the first key that was settled */
	bool is_patient;   /* rest, and do not end, if no command can be run */
	bool is_wary; /* want no key for a slot before its last verdict is sent */
	bool keeps_stops;   /* decline the key of a command that was stopped */
	bool keeps_reasons; /* ... and that of one that could not be run */
};

/* What the source of the keys says. The driver may change it at any time. */
struct pool_terms {
	uint64_t grace_ms;  /* for which a node without a daemon keeps keys */
	uint64_t stop_ms;   /* that it may take to stop a command */
	uint64_t rejoin_ms; /* for the next daemon to give them to us */
	uint64_t max_attempts; /* the ring's or the queue's */
	bool is_spread;	       /* the keys are shards */
	/* To take a key needs a commit. So while commands end within short_ms,
	 * and many keys wait, up to n_ahead are taken before they have a slot.
	 * Idle workers elsewhere miss them, so they go back after ahead_ms. */
	uint64_t short_ms, ahead_ms;
	size_t n_ahead, n_waiting;
};

enum pool_event_kind {
	/* About a job and its key. */
	POOL_ON_TAKING,	  /* it is new, and its key is asked for */
	POOL_ON_TAKEN,	  /* it may be new */
	POOL_ON_RETAKEN,  /* it was adrift, and has its new token */
	POOL_ON_LOST,	  /* or the key was not to be had */
	POOL_ON_RELEASED, /* end: JOB_MOVED or JOB_CANCELLED */
	POOL_ON_SETTLED,  /* rc, is_parked: the answer to a verdict or return */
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
	POOL_ON_DENIED,	  /* the user has lost his right to the queue */
	POOL_ON_STOPPING, /* the daemon */
	POOL_ON_GONE,	  /* ... and no more answers come from it */
	POOL_ON_SERVED,	  /* by the next one */
};

struct pool_event {
	enum pool_event_kind kind;
	struct pool_job *job;
	int rc; /* 0 or a negative errno */
	enum job_end end;
	enum pool_urge urge;
	bool is_parked;
};

/* Each says which events answer it. */
enum pool_wish_kind {
	POOL_WISH_START,  /* STARTED, DEFERRED or LOST, before the next step */
	POOL_WISH_STOP,	  /* STOPPED */
	POOL_WISH_FLUSH,  /* FLUSHED. Its supervision is over */
	POOL_WISH_SETTLE, /* SETTLED */
	POOL_WISH_RETURN, /* SETTLED */
	POOL_WISH_RETAKE, /* RETAKEN, or nothing */
	POOL_WISH_FORGET, /* the job is the driver's again */
	POOL_WISH_LOOK,	  /* check everything, in case an event was missed */
	POOL_WISH_SAY,	  /* text, and rc unless it is 0; job may be NULL */
	POOL_WISH_GIVEN,  /* say that the key was given back */
	POOL_WISH_PARKED, /* ... or parked */
};

struct pool_wish {
	enum pool_wish_kind kind;
	struct pool_job *job;
	const char *text;
	int rc;
};

/* The driver reads all of it, and writes only the terms. */
struct pool_core {
	struct pool_config config;
	struct pool_terms terms;
	enum pool_state state;
	enum pool_urge urge;
	enum pool_brake brake;

	struct pool_job *jobs; /* in the order in which they came */
	size_t n_in[JOB_N_STATES];
	bool *is_slot_used; /* from 1 */

	uint64_t now_ms;
	uint64_t due_ms;   /* of the next step; 0: as soon as no wish is left */
	uint64_t look_ms;  /* of the next POOL_WISH_LOOK */
	uint64_t rest_ms;  /* no command begins until then */
	uint64_t wait_ms;  /* the back-off of POOL_REFUSED */
	uint64_t until_ms; /* end of POOL_WAITS, or of being adrift after it */
	uint64_t ended_ms, took_ms; /* of the last command that has ended */

	size_t n_done, n_given; /* keys */
	size_t n_unsettled;	/* verdicts that were given up */
	size_t n_failed;	/* commands that have not succeeded or moved */
	size_t n_cleared;	/* suspects that hold up no other any more */

	struct pool_wish *wishes;
	size_t n_wishes, n_granted, cap_wishes;
};

void pool_core_init(struct pool_core *c, const struct pool_config *config,
		    uint64_t now_ms);
/* The jobs that are left are the driver's again. */
void pool_core_finish(struct pool_core *c);

/* Take note of an event. It may be called while a wish is carried out. */
void pool_hear(struct pool_core *c, uint64_t now_ms, struct pool_event e);

/* Do what is due. All wishes must have been taken. */
void pool_step(struct pool_core *c, uint64_t now_ms, enum pool_brake brake);

/* Take the next wish. Returns whether there was one. */
bool pool_next_wish(struct pool_core *c, struct pool_wish *out);

/* Wish for the next look in ms at the latest. */
void pool_look_in(struct pool_core *c, uint64_t ms);

/* Leave the keys to other workers for some seconds. */
void pool_rest(struct pool_core *c);

/* Return how many more keys the pool wants now. */
size_t pool_room(const struct pool_core *c);

/* Return how many keys are to be taken ahead for each slot. */
size_t pool_depth(const struct pool_core *c);

/* Return how many slots are in use. */
size_t pool_n_busy(const struct pool_core *c);

/* Return whether job, which is new, would have to wait for a suspect. */
bool pool_would_defer(const struct pool_core *c, const struct pool_job *job);

/* Find a job; NULL if there is none. */
struct pool_job *pool_job_with(const struct pool_core *c, uint64_t token);
struct pool_job *pool_job_adrift(const struct pool_core *c, const char *key);

/* Find the job that is adrift in the life of taken, which is new; or NULL. One
 * in another life of that key has lost it. */
struct pool_job *pool_job_of_life(struct pool_core *c,
				  const struct pool_job *taken);

/* Return whether the pool has nothing left to do. */
bool pool_is_over(const struct pool_core *c);

/* Return whether a daemon answers. */
bool pool_is_served(const struct pool_core *c);

/* Return whether an error is temporary: no majority, outcome unknown, disk full
 * ... */
bool pool_may_pass(int rc);

#endif
