/* SPDX-License-Identifier: MIT */
/* The loop that `work` and `once` share.
 *
 *   work.c, once.c   the verbs, which configure the loop
 *   loop.c           waits for events, and does what is due
 *   take.c           takes offered keys, some of them ahead of time
 *   session.c        does the same for `work` in a queue
 *   pick.c           decides which of them to leave, for now or for good
 *   job.c            a taken key and its command, until that has ended
 *   settle.c         then finishes the key, gives it back or parks it
 *   round.c          sends what needs a commit, while commands are started
 *   given.c          a command's arguments, environment and note
 *   tree.c           operations on the tree
 *
 * A key is held by the exclusive lock on its file in recover/, and the command
 * inherits that open file (ringfs-tree.5). Whoever is killed, the ring offers
 * the key again when the last copy is closed. In a queue, one open file of ctl
 * holds all keys of a pool in the same way.
 *
 * The daemon may be replaced while commands run. All open files of the tree are
 * dead then, but the commands go on. The new daemon offers their keys with the
 * reason `restart`, and the loop takes them again.
 *
 * Thread: the main one; round.c has some of its own. */
#ifndef FS_CLI_WORK_WORK_IMPL_H
#define FS_CLI_WORK_WORK_IMPL_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "fs/cli/run/supervisor.h"
#include "fs/cli/work/pick.h"
#include "gossip/base/textfile.h"
#include "ring/ring.h" /* RING_ERROR_MAX */
#include "fs/cli/channel.h"
#include "fs/cli/work/pool.h"
#include "fs/cli/run/capture.h"

#define WORK_LOOK_MS	  30000 /* list again, even without an event */
#define WORK_TOLD_MS	  200	/* settle so long after a signal */
#define WORK_RETRY_MIN_MS 1000	/* after a temporary refusal; doubles */
#define WORK_RETRY_MAX_MS 30000
#define WORK_BRISK_MS	  250 /* a command that ends earlier is short */
/* Between two requests for commits while commands are short. If all of `work` is
 * killed, each command that has succeeded since the last one runs again. */
#define WORK_APART_MS	4
#define WORK_ERROR_SIZE (RING_ERROR_MAX + 1)

/* ---- The tree (tree.c) ----
 *
 * Functions that return int give 0 or a negative errno. For those about keys,
 * dir is the mountpoint or the directory of a queue. */

/* Reserve a key by locking its file. Returns the open file, or -ENOENT if
 * another worker was faster, or another error. Closing the file gives the key
 * back. Before work_begin() this is no failure. A key of `once` can be taken
 * only with is_once. */
int work_take(const char *dir, const char *key, bool is_once);
/* Work on the key that lock has reserved. -ENOENT: it was taken away. */
int work_begin(int lock);
/* Only reserve it again, so that closing the file is no failure. */
void work_put_off(int lock);

/* Apply the verb WORD of ctl to key. A verb that ends in -at applies to the
 * life with this token only (-ENOENT: that life is over); for others token is
 * 0. why is the reason for the verbs that have one, or NULL. */
int work_do(const char *dir, const char *word, uint64_t token, const char *key,
	    const char *why);

/* Return the item of the key in DIR/FOLDER, or NULL if it has none but its name.
 * free() releases it. */
char *work_item(const char *dir, const char *folder, const char *key);

/* Read a number from status/limits; 0 if there is none of that name. */
uint64_t work_limit(const char *dir, const char *name);

/* Read status/json; NULL if that fails. json_decref() releases it. */
json_t *work_status(const char *dir);

/* Return whether other nodes have keys that could be sent here. */
bool work_is_elsewhere(const char *dir);

/* Like cli_read_xattr(), for a number. */
int work_number(const char *path, const char *name, uint64_t *out);
/* Read all facts of the key that lock holds, for cli_fact_in(), with a single
 * request. */
#define WORK_FACTS_SIZE 4096
int work_facts(int lock, char facts[WORK_FACTS_SIZE]);
int work_facts_at(const char *path, char facts[WORK_FACTS_SIZE]);
/* Return DIR/FOLDER/KEY. free() releases it. */
char *work_path(const char *dir, const char *folder, const char *key);
bool work_is_in(const char *dir, const char *folder, const char *key);

/* Get the reason of a refusal, for people: what status/reason says if rc is
 * -EROFS. free() releases it. */
char *work_refusal(const char *dir, int rc);

/* Return whether an error is temporary: no majority, outcome unknown, disk full
 * ... */
bool work_may_pass(int rc);
/* Return whether an error says that no daemon serves the tree any more. */
bool work_is_gone(int rc);

/* ---- Rounds (round.c) ----
 *
 * The main loop does not wait for the commits that take and finish keys:
 * another thread does. There is one round of them at a time. What comes up
 * during a round, or shortly after it, is sent together in the next one. */

#define ROUND_TAKES_MAX 64

struct round {
	/* While is_running, only the thread may touch these. */
	struct round_take {
		const char *dir; /* borrowed */
		char *key;
		bool is_once;
		int lock; /* result of work_take() */
	} takes[ROUND_TAKES_MAX];
	size_t n_takes;
	struct text ask, answer; /* for ctl, and from it */
	int rc;			 /* result of that conversation */

	const char *dir; /* that has the keys; borrowed */
	bool is_running;
	uint64_t next_ms; /* not before that time; 0: as soon as possible */
	int begun, over;  /* eventfds; over is readable after the round */
};

/* 0 or a negative errno. r must live as long as the process. */
int round_init(struct round *r, const char *dir);
/* Return whether the next round may be filled in, which must then begin. */
bool round_is_next(const struct round *r);
void round_begin(struct round *r);
/* Wait until the round is over. Then handle its results, and clear it. */
void round_end(struct round *r);
void round_clear(struct round *r);

/* ---- The session of a queue (session.c) ---- */

struct session {
	struct channel ctl;
	struct text out;	   /* records that are not sent yet */
	uint64_t send_ms;	   /* out may wait until then */
	struct reserved *reserved; /* in the order of the queue */
	size_t n_wanted;    /* keys that were asked for, and have not come */
	size_t n_returning; /* returns that are not confirmed yet */
	uint64_t n_waiting; /* keys in the queue, as last reported */
	uint64_t count_ms, again_ms; /* when to send `count`, and `take` */
	bool was_empty;	  /* by the last counts, and no key has come since */
	bool is_stopping; /* the daemon has said so; the loop clears it */

	/* From the queue's policy. */
	uint64_t timeout_ms;
	bool is_paused, is_spread;
	bool may_wait; /* keys may be taken ahead */
};

/* ---- Jobs (job.c) ---- */

enum job_stage {
	JOB_RUNS,
	JOB_STOPS,    /* the supervisor stops it */
	JOB_SETTLES,  /* the command has ended; due_ms: next attempt */
	JOB_FINISHES, /* a round or the session settles the key */
	JOB_SETTLED,
};

/*  begin -> RUNS -- exit 0 -----------------> SETTLES -> FINISHES -> ended
 *             |---- exit, nobody left of it -> SETTLES: give back -> ended
 *             `---- lost, timeout, told to -> STOPS -> SETTLES: give back
 *
 * Giving back a key that was lost has no effect, because its token has changed.
 * It is tried all the same: a key that was only invisible, while the node had
 * no majority, must not stay held with no command working on it. */
struct job {
	char *key;
	char *item;	      /* NULL: it is the name */
	uint64_t id, attempt; /* name the output of this run */
	uint64_t n_failed;    /* attempts before this one */
	uint64_t token;	  /* of the life that was taken; 0: outcome unknown */
	char claimed[32]; /* when that life began; survives a restart */
	int lock;	  /* the open file that holds the lock; -1: none */
	bool is_adrift;	  /* the daemon that knew the lock is gone */
	enum job_stage stage;
	bool finish; /* finish the key; else give it back */
	/* The command was ended by a signal to end, as all are when a service
	 * is stopped. If we are asked to end within WORK_TOLD_MS, this is no
	 * failure of the key. */
	bool was_told;
	bool lost;
	bool lets_go; /* the key is in release/: it has moved, or is cancelled */
	bool has_stayed; /* it was no longer there when the command had ended */
	bool is_late;	 /* the command ran out of time */
	unsigned slot;	 /* from 1, while its command runs or stops */
	struct proc proc;
	struct capture *capture; /* of its output; NULL: it has our streams */
	char why[128];		 /* reason for giving the key back */
	uint64_t begun_ms, due_ms, wait_ms;
	unsigned n_tries;
	struct job *next;
};

static inline const char *job_item(const struct job *job)
{
	return job->item != NULL ? job->item : job->key;
}

struct work {
	/* Set by the verb. */
	const char *verb;
	const char *dir;	 /* the mountpoint */
	const char *queue;	 /* NULL: the top level */
	const char *keys_dir;	 /* the directory of either */
	const struct pool *pool; /* NULL for `once` */
	char **argv;		 /* the command, without the key */
	size_t argc;
	/* Run the command exactly as the caller wrote it: it shares our streams
	 * and terminal, and gets the key in its environment only. */
	bool is_bare;
	bool is_once;	  /* the verb is `once` */
	bool has_session; /* keys come from it, not from recover/ */
	bool keeps_output;
	bool handover; /* as a session always does: stop commands whose keys move */
	bool keep;     /* move finished keys to done/ */
	uint64_t attempts; /* park after so many; 0: the ring's limit */
	uint64_t timeout_ms;

	struct job *jobs;
	struct captures *captures;
	struct round round;
	struct session session;
	char *node; /* the name of this node; NULL: not read yet */
	/* Keys that commands of other processes still work on, each terminated
	 * by a NUL, as found at left_ms (0: not looked for yet). */
	struct text left;
	uint64_t left_ms;
	size_t n_busy; /* jobs in JOB_RUNS and JOB_STOPS */
	/* When the last command has ended, and how long it took. */
	uint64_t ended_ms, took_ms;
	size_t n_done;	 /* number of finished keys */
	size_t n_given;	 /* number of keys given back */
	bool cannot_run; /* this machine could not run a command */
	int status;	 /* exit status of the last command that ended */
	bool gone;	 /* no daemon serves the tree: do not touch it */
	bool waits;	 /* ... but the next daemon may come soon */
	bool is_ending;	 /* we were asked to end */
	bool is_alone;	 /* our parent process was killed */
	bool hurry;	 /* try to settle each key once, then give up */
	bool failed;	 /* a command failed */
	bool unsettled;	 /* a key could not be settled */
	bool is_unseen;	 /* a key of ours is invisible: look again soon */
};

/* Return whether a command that has lost its daemon still works on key, which
 * must then be left alone. facts are the key's, or NULL. */
bool job_is_left(struct work *w, const char *key, const char *facts);

/* Make a job that is not among the pool's yet; takes key and lock. */
struct job *job_create(char *key, int lock);
void job_destroy(struct job *job);
/* Note which life of its key the job has. */
void job_set_life(struct job *job, const char *facts);

/* Return the job that has the key with this token, or NULL. */
struct job *job_with(const struct work *w, uint64_t token);

/* Return 0 if the key is still held in the life that was taken, even if owned/
 * does not show it; else -ENOENT. Reads its failed attempts, too. */
int job_is_ours(const struct work *w, const struct job *job,
		uint64_t *attempts);

/* Print a message about the job's key, unless the pool is quiet. */
void job_say(const struct work *w, const struct job *job, const char *what,
	     const char *more);

/* Add job to the pool, and run its command. Takes job, and note, which is a
 * result of given_note(). */
void job_launch(struct work *w, struct job *job, const char *facts, int note);

/* Run the command for key, which lock has reserved; takes lock. 0: there is a
 * job; -ENOENT: the key was taken away again; or another error. */
int job_start(struct work *w, const char *key, int lock);

/* Check that the keys of all running jobs, or only the key name, are still
 * ours. */
void jobs_check(struct work *w, const char *name);

/* The key with this token is no longer ours, or has appeared in release/. */
void jobs_lose(struct work *w, uint64_t token);
void jobs_release(struct work *w, uint64_t token, bool is_cancelled);

/* Return whether a command runs for key. */
bool jobs_run(const struct work *w, const char *key);

/* Handle children that have ended, and commands that the supervisor stops. */
void jobs_reap(struct work *w);

/* Stop all running commands, through no fault of their keys; why is reported
 * for each. */
void jobs_stop(struct work *w, const char *why);

/* The daemon is gone, and all locks with it: mark the jobs as adrift. */
void jobs_drift(struct work *w);

/* Take the keys of the jobs that are adrift from the new daemon. Returns
 * whether some are still adrift. */
bool jobs_take_again(struct work *w);

/* Give the key of taken to the job that is adrift in the same life of it.
 * Returns whether there is one. */
bool jobs_adopt(struct work *w, struct job *taken);

/* Treat the keys of jobs that are still adrift as lost. */
void jobs_give_up_drifting(struct work *w);

/* Release all jobs. */
void jobs_finish(struct work *w);

/* ---- Settling keys (settle.c) ---- */

/* Do what is due, and release the jobs that have ended. Keys to finish are
 * added to the next round; with a session, all results are added to that. */
void jobs_advance(struct work *w);

/* Handle the results of a round. */
void jobs_hear(struct work *w);

/* Handle the session's answer for a token. Returns whether a job has waited for
 * it. */
bool jobs_confirm(struct work *w, uint64_t token, int rc, bool is_parked);
/* The session is closed, so no more answers will come. */
void jobs_unconfirmed(struct work *w);

/* Return whether a key is not settled yet. */
bool jobs_left(const struct work *w);

/* Return the earliest time at which a job has something due, at most
 * limit_ms. */
uint64_t jobs_due(const struct work *w, uint64_t limit_ms);

/* ---- What commands are given (given.c) ---- */

/* Make the environment of the job's command: ours, and RINGFS_KEY and the other
 * variables, from the facts of the key. given_free() releases it. */
char **given_environment(struct work *w, const struct job *job,
			 const char *facts);
void given_free(const struct work *w, char **environment);

/* Return a descriptor of a file in memory with the note, positioned at its
 * start, or a negative errno. */
int given_note(struct span note);

/* Make the command line of the job. given_free_argv() releases it. */
char **given_argv(const struct work *w, const struct job *job);
void given_free_argv(char **argv);

/* ---- Taking keys (take.c) ---- */

struct offers {
	char **names;	  /* the last listing */
	size_t n, n_seen; /* names; the first ones were taken, or tried */
	bool is_stale;	  /* there was an event since the listing */
	uint64_t look_ms; /* when to list again without an event */
	uint64_t wait_ms; /* back-off after a refusal; 0: none */
	uint64_t rest_ms; /* take nothing until then */
	/* When --once ends if no key arrives. */
	uint64_t linger_ms;
	struct taken *taken; /* reserved keys whose commands have not begun */
	size_t n_taken;
	bool may_wait; /* keys may be taken ahead */
	struct picker picker;
	/* Of the last listing: */
	bool is_last;	 /* --once ends if it has no key to take */
	bool has_picked; /* it had one */
	bool has_later;	 /* it had one that must wait for a command to end */
};

struct loop;

/* List again in ms from now at the latest. */
void take_look_in(struct loop *l, uint64_t ms);
/* Return whether keys that are taken are not worked on now. */
bool take_is_off(const struct loop *l);
/* Return whether no more keys are to be taken now. */
bool take_is_full(const struct loop *l);
/* Report that what could not be taken or listed, and back off. */
void take_refused(struct loop *l, const char *what, int rc);
/* Leave the keys to other nodes for a while, because the command cannot be run
 * here. */
void take_rest(struct loop *l);
/* Return whether there is room for a key, and something to take or list. */
bool take_may(const struct loop *l);
/* Add keys to the next round. */
void take_next(struct loop *l);
/* Handle the results of a round. */
void take_hear(struct loop *l);
/* Run commands for the taken keys. Those that would wait for too long, or for
 * ever, are given back. */
void take_begin(struct loop *l);
/* Return whether workers wait for keys to be offered. */
bool take_is_idle(const struct loop *l);
/* Return the time at which there is something to do without an event. */
uint64_t take_due(const struct loop *l);
void take_finish(struct loop *l);

/* ---- Taking the keys of a queue (session.c) ---- */

/* 0 or a negative errno. */
int session_open(struct loop *l);
void session_close(struct loop *l);
/* Read and handle what the daemon has to say. */
void session_hear(struct loop *l);
/* If no more keys are to be taken, say so before any are given back. */
void session_rest(struct loop *l);
/* Send what is due, and run commands for the keys that have come. */
void session_advance(struct loop *l);
/* Ask for the keys of the jobs that are adrift. Returns whether there are any. */
bool session_take_again(struct loop *l);
/* Like take_due(). */
uint64_t session_due(const struct loop *l);

/* ---- The loop (loop.c) ---- */

/* Set by the verb, except for the last group. */
struct loop {
	struct work work;
	int mount;	      /* id of the mount at work.dir */
	size_t n_jobs;	      /* commands that run at the same time */
	bool once;	      /* process what is offered, then end */
	bool is_single;	      /* end after the first key that was settled */
	unsigned look_ms;     /* list again so often without events */
	uint64_t deadline_ms; /* as in struct supervisor_config */
	/* Gives the names to take, like cli_list(). what is the name of what
	 * it looks for, in messages. */
	int (*list)(struct loop *l, char ***names, size_t *n);
	const char *what;
	/* Says whether the command begins for a key that lock has reserved; may
	 * be NULL. */
	bool (*may_begin)(struct loop *l, int lock);
	/* The loop is about a single key. It also lists again when something
	 * arrives in done/, and does not ask other nodes to send their keys. */
	bool is_for_one;
	/* The first signal to end lets running commands finish. Otherwise they
	 * are sent the same signal at once. */
	bool is_patient;
	bool shows_progress;

	struct offers offers;
	bool look_again; /* list() has changed something */
	bool is_over;	 /* take no more keys, and end when no command runs */
	int asked;	 /* the first signal that asked us to end; 0: none */
	int status;	 /* exit status, if it is not 0 */
};

/* Run l. asked is the descriptor from supervise(). Returns the exit status. */
int loop_run(struct loop *l, int asked);

/* Call work with l under the supervisor; it calls loop_run(). */
int loop_supervise(struct loop *l, int (*work)(void *loop, int asked));

#endif
