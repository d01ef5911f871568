/* SPDX-License-Identifier: MIT */
/* The loop over recover/ that `work` and `once` share.
 *
 *   work.c, once.c   the verbs, which configure the loop
 *   loop.c           waits for events, and does what is due
 *   take.c           takes offered keys, some of them ahead of time
 *   pick.c           decides which of them to leave, for now or for good
 *   job.c            a taken key and its command, until the key is settled
 *   round.c          sends what needs a commit, while commands are started
 *   given.c          a command's environment, its note, and its stderr
 *   tree.c           operations on the tree
 *
 * A key is held by the exclusive lock on its file in recover/, and the command
 * inherits that open file (ringfs-tree.5). Whoever is killed, the ring offers
 * the key again when the last copy is closed.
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
#include "gossip/base/text.h"
#include "ring/ring.h" /* RING_ERROR_MAX */

#define WORK_LOOK_MS	  30000 /* list again, even without an event */
#define WORK_TOLD_MS	  200	/* settle so long after a signal */
#define WORK_RETRY_MIN_MS 1000	/* after a temporary refusal; doubles */
#define WORK_RETRY_MAX_MS 30000
#define WORK_BRISK_MS	  250 /* a command that ends earlier is short */
#define WORK_ERROR_SIZE	  (RING_ERROR_MAX + 1)

/* ---- The tree (tree.c) ----
 *
 * Functions that return int give 0 or a negative errno. */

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

	const char *dir; /* the mountpoint; borrowed */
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

/* ---- Jobs (job.c) ---- */

enum job_stage {
	JOB_RUNS,
	JOB_STOPS,    /* the supervisor stops it */
	JOB_SETTLES,  /* the command has ended; due_ms: next attempt */
	JOB_FINISHES, /* a round finishes the key */
	JOB_TALKS,    /* settled, but its stderr is still open */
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
	struct proc proc;
	int err;		     /* read end of its stderr; -1: none */
	char line[WORK_ERROR_SIZE];  /* its stderr: the unfinished line */
	char error[WORK_ERROR_SIZE]; /* the last complete line */
	char why[128];		     /* reason for giving the key back */
	uint64_t begun_ms, due_ms, wait_ms;
	unsigned n_tries;
	struct job *next;
};

struct work {
	/* Set by the verb. */
	const char *verb;
	const char *dir; /* the mountpoint */
	char **argv;	 /* the command, with room for the key and a NULL */
	size_t argc;	 /* without these two */
	/* Run the command exactly as the caller wrote it: it shares our streams
	 * and terminal, and gets the key in its environment only. */
	bool is_bare;
	bool is_once;	   /* the verb is `once` */
	bool keep;	   /* move finished keys to done/ */
	uint64_t attempts; /* park after so many; 0: the ring's limit */
	uint64_t timeout_ms;

	struct job *jobs;
	struct round round;
	char *node; /* the name of this node; NULL: not read yet */
	/* Keys that commands of other processes still work on, each terminated
	 * by a NUL, as found at left_ms (0: not looked for yet). */
	struct text left;
	uint64_t left_ms;
	size_t n_busy; /* jobs in JOB_RUNS and JOB_STOPS */
	/* Until then another command is likely to end, because the last one
	 * was short. */
	uint64_t brisk_ms;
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
	bool mid_line;	 /* the last forwarded output did not end its line */
};

/* Return whether a command that has lost its daemon still works on key, which
 * must then be left alone. */
bool job_is_left(struct work *w, const char *key);

/* Run the command for key, which lock has reserved; takes lock. 0: there is a
 * job; -ENOENT: the key was taken away again; or another error. */
int job_start(struct work *w, const char *key, int lock);

/* Check that the keys of all running jobs, or only the key name, are still
 * ours. */
void jobs_check(struct work *w, const char *name);

/* Handle children that have ended, and commands that the supervisor stops. */
void jobs_reap(struct work *w);

/* Do what is due, and release the jobs that have ended. Keys to finish are
 * added to the next round. */
void jobs_advance(struct work *w);

/* Handle the results of a round. */
void jobs_hear(struct work *w);

/* Stop all running commands, through no fault of their keys; why is reported
 * for each. */
void jobs_stop(struct work *w, const char *why);

/* The daemon is gone, and all locks with it: mark the jobs as adrift. */
void jobs_drift(struct work *w);

/* Take the keys of the jobs that are adrift from the new daemon. Returns
 * whether some are still adrift. */
bool jobs_take_again(struct work *w);

/* Treat the keys of jobs that are still adrift as lost. */
void jobs_give_up_drifting(struct work *w);

/* Return whether a key is not settled yet. */
bool jobs_left(const struct work *w);

/* Release all jobs. */
void jobs_finish(struct work *w);

/* Return the earliest time at which a job has something due, at most
 * limit_ms. */
uint64_t jobs_due(const struct work *w, uint64_t limit_ms);

/* ---- Input and output of commands (given.c) ---- */

/* Make the environment of the job's command: ours, and RINGFS_KEY and the other
 * variables, from the facts of the key. given_free() releases it. */
char **given_environment(struct work *w, const struct job *job,
			 const char *facts);
void given_free(char **environment);

/* Return a descriptor of a file in memory with the note, positioned at its
 * start, or a negative errno. */
int given_note(const struct job *job);

/* Forward what the job's command has written to stderr: a piece, or all that is
 * there now. */
void job_hear(struct work *w, struct job *job);
void job_hear_all(struct work *w, struct job *job);

/* While so much waits for the reader of our stderr, commands must wait with
 * theirs; and no more commands begin. */
#define WORK_BACKLOG_HEAR  (64 << 10)
#define WORK_BACKLOG_BEGIN (4 << 20)

/* Return the number of jobs in any stage. */
size_t jobs_count(const struct work *w);

/* Return the key as an argument that cannot be mistaken for an option. free()
 * releases it. */
char *given_argument(const char *key);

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

/* ---- The loop (loop.c) ---- */

/* Set by the verb, except for the last group. */
struct loop {
	struct work work;
	int mount;	  /* id of the mount at work.dir */
	size_t n_jobs;	  /* commands that run at the same time */
	bool once;	  /* process what is offered, then end */
	bool is_single;	  /* end after the first key that was settled */
	unsigned look_ms; /* list again so often without events */
	/* Gives the names to take, like cli_list(). what is the name of what
	 * it looks for, in messages. */
	int (*list)(struct loop *l, char ***names, size_t *n);
	const char *what;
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
