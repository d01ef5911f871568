/* SPDX-License-Identifier: MIT */
/* Queues on whole nodes (node.h). Producers, workers and operators use only
 * ring/ring.h and ring/queues.h, as the tree does.
 *
 *	model.c    what users have asked for, and the checks of each entry
 *	worker.c   workers, and the checks of what they are given
 *	pool.c     the core of `work` as further workers, and its checks
 *	waiter.c   `wait`, `map`, `cancel` and `retry`, and the checks of their statuses
 *	again.c    producers that submit keys again, and the checks of what follows
 *	random.c   random producers and operators: `sim nodes --queues`
 *	live.c     work beside nodes that stay broken: `sim nodes --live`
 *	script.c   one story, told step by step: `sim queue < SCRIPT`
 *
 * The checks take priorities, times, dependencies and policies from the
 * requests as users meant them, never from the machine. */
#ifndef TESTS_SIM_QUEUE_QUEUE_H
#define TESTS_SIM_QUEUE_QUEUE_H

#include "tests/sim/node.h"

#define MS	      1000ull /* in microseconds */
#define SECOND	      (1000 * MS)
#define JOB_NAME_SIZE 16
#define JOB_AFTER_MAX 3
#define JOB_GROUPS                                                             \
	4 /* with 0, which is none; the name of another is its digit */

/* The submissions of a job after its first one, in the order of the log. */
struct job_again {
	bool has_failed; /* an attempt failed while a submission waited */
	unsigned n_submitted;
	unsigned n_started;    /* before its last attempt */
	unsigned n_served;     /* before its last successful one */
	unsigned n_unanswered; /* these may still come into the log */
	uint32_t newest, note; /* of the last submission, and of the key */
	uint64_t
		place; /* of one that waits for the run to end, in an ordered group */
	bool needs_attempt, needs_command; /* with the newest note */
	bool is_debounced;		   /* a submission had a start time */
	bool is_closed;			   /* no more are made */
};

/* A key in a queue. Its name is "j" plus its number, and is never reused. */
struct job {
	uint32_t number;
	char name[JOB_NAME_SIZE];

	/* The state that users requested. */
	uint32_t queue;
	int16_t priority;
	uint8_t group;
	uint64_t at_us;
	struct numbers after; /* jobs */
	/* Depends on this queue's keys at submission; or 0. */
	uint32_t after_queue;
	bool is_endless;      /* its command never ends by itself */
	bool is_poison;	      /* its command fails at once, on any node */
	bool is_hog;	      /* under a pool, it takes its machine down */
	bool is_acknowledged; /* its producer was told that it exists */

	/* The state in the log. */
	uint64_t id; /* 0: it was not made yet */
	uint8_t state;
	bool is_submitting, is_over;
	bool is_restarting; /* its command may have outlived its daemon */
	bool has_succeeded; /* and was not retried since */
	unsigned n_successes, n_parks;
	unsigned n_failed; /* the count in its key */
	bool was_given_up; /* cancelled or discarded */
	bool was_parked;
	bool is_due;	  /* a leader's clock has reached at_us */
	bool keeps_place; /* when it is ready the next time */
	/* Bounds on its position in the ready order. They differ where the
	 * manual allows more than one order. */
	uint64_t first_place, last_place;
	unsigned long
		ready_at; /* model_n_starts() when it got ready, or changed */
	bool is_resting;  /* in a back-off */
	bool holds_group; /* and keeps its place in a group with an order */

	struct job_again again;

	/* The state that workers observed. */
	struct worker *worker; /* the last one that began it */
	uint32_t last_node;
	uint64_t token;	     /* of that worker */
	uint32_t checkpoint; /* the last one that was acknowledged */
	uint64_t ended_us;   /* when its last command ended; 0: none has */
};

/* One operation, as its user meant it. */
struct intent {
	enum ring_op_type type;
	struct job *job; /* or NULL */
	struct ring_args args;
	enum ring_policy policy;
	uint64_t value;
	uint32_t note; /* of a submission */
};

/* ---- model.c ---- */

void model_finish(void);
struct job *job_create(uint32_t queue);
size_t jobs_count(void);
struct job *job_numbered(size_t number);
struct job *job_named(const char *name);
struct job *job_of(const struct ring_key *key);
/* Return the committed jobs that are not done, in no particular order. */
struct job *const *jobs_unfinished(size_t *n);
/* Make an operation on the present life of job, with all rights. */
struct ring_op job_op(const struct job *job, enum ring_op_type type);
/* Submit req. If it has several operations, they submit, cancel or retry. */
void model_ask(struct node *n, struct ring_request *req);
/* Is a key of the queue ready, and would limit, rate and pause let it start on
 * any node? */
bool model_may_start(uint32_t queue);
bool model_is_spread(uint32_t queue);
unsigned long model_n_starts(void);

/* For the first machine that applies an entry, in this order. */
void model_on_entry(const struct machine *k, const void *entry, size_t len);
void model_on_request(const struct machine_origin *origin);
/* Two requests of n have exchanged their numbers. */
void model_swap_requests(const struct node *n, uint64_t seq, uint64_t other);
void model_on_key(const struct ring_key *key, bool is_removed);
void model_on_answer(void);
void model_on_applied(void);

/* ---- worker.c ---- */

/* How workers behave. */
struct manners {
	bool is_erratic;	/* they fail, die, postpone and stop waiting */
	uint64_t run_us;	/* of a command that ends by itself */
	uint64_t stop_us;	/* from SIGTERM to the end of a command */
	uint64_t checkpoint_us; /* interval; 0: only when stopping */
	unsigned attempts; /* as `work --attempts`, unless they are erratic */
	/* At the top level, this node takes only is_poison jobs, and no other
	 * node takes them. */
	uint32_t picky_node;
	uint64_t retake_us;    /* between two retakes of a pool */
	bool has_slots;	       /* pools have --slots, with distinct values */
	unsigned n_dead_slots; /* commands fail at once in the first slots */
};

/* What workers have seen since crew_take_tally(). */
struct tally {
	unsigned n_starts, n_requests;
	unsigned n_moves;  /* starts on another node than the last time */
	unsigned n_stops;  /* commands that got SIGTERM */
	unsigned n_wasted; /* starts on a broken node */
	unsigned most_stopping;
	uint64_t longest_gap_us; /* between two commands of one key */
};

void crew_set_manners(const struct manners *manners);
const struct manners *crew_manners(void);
/* Start count workers for the queue of that name, which is borrowed; NULL is the
 * top level. */
void crew_add(struct node *n, const char *queue, unsigned count);
/* End all workers of n: as by SIGTERM, or as by SIGKILL. */
void crew_remove(struct node *n, bool is_killed);
void crew_crash(const struct job *job); /* its command fails now */
/* Set whether every command started on n fails immediately. */
void crew_set_broken(const struct node *n, bool is_broken);
/* A command for job begins on n. Returns whether it fails at once. */
bool crew_fails(const struct node *n, const struct job *job);
void crew_finish(void);
void crew_run(const struct event *e); /* EVENT_WORKER */
void crew_on_change(struct node *n, const struct ring_change *c);
void crew_on_upgrade(struct node *n); /* an upgrade starts */
void crew_on_end(struct node *n);     /* the node's run ends */
unsigned crew_n_waiting(const struct node *n, uint32_t queue);
unsigned crew_n_running(const struct node *n, uint32_t queue);
bool crew_have(const struct job *job);
struct tally crew_take_tally(void);

/* ---- pool.c ----
 *
 * As the functions of the crew. Its counts include those of the pools. */

/* queue is borrowed; NULL is the top level. */
void pools_add(struct node *n, const char *queue, unsigned n_slots);
void pools_run(const struct event *e); /* EVENT_POOL */
void pools_on_change(const struct node *n, const struct ring_change *c);
/* Keep the workers of n's pools from reaching a new daemon for so long. Their
 * watchdogs go on. */
void pools_stall(const struct node *n, uint64_t us);
unsigned long pools_n_overdue(void); /* commands stopped at a deadline */
void pools_on_upgrade(const struct node *n);
void pools_on_end(const struct node *n, enum end how);
unsigned pools_n_waiting(const struct node *n, uint32_t queue);
unsigned pools_n_running(const struct node *n, uint32_t queue);
bool pools_have(const struct job *job);
bool pools_have_hog(const struct node *n); /* that has eaten all memory */
bool pools_are_busy(void *node);	   /* ring_config.has_workers */
bool pools_work_on(void *node, const struct ring_key *key); /* has_worker */
void pools_print(void);
void pools_finish(void);

/* ---- waiter.c ---- */

void waiters_run(void); /* EVENT_WAITERS */
void waiters_on_change(const struct node *n, const struct ring_change *c);
void waiters_on_end(const struct node *n,
		    bool is_upgraded); /* of its process */
/* Stop starting subcommands. Returns the name of one that is still running, or
 * NULL. */
const char *waiters_end(void);
void waiters_print(void);
void waiters_finish(void);

/* ---- again.c ---- */

uint32_t note_number_of(const char *note, size_t len);
void again_act(struct node *n, const struct ring_queue *q);
void again_on_ask(const struct node *n, struct ring_op *op); /* may change op */
void again_on_request(const struct intent *intent);
/* Called before the model records the change. intent may be NULL. */
void again_on_key(struct job *job, const struct ring_key *key, bool is_removed,
		  const struct intent *intent);
void again_on_command(struct job *job, uint32_t note); /* one begins */
void again_print(void);
void again_finish(void);

/* ---- random.c ---- */

void users_begin(void);
void users_run(void); /* EVENT_PRODUCE */
/* After the faults: go on for a while, then let all jobs end. */
void users_end(void);
void users_finish(void);

/* ---- script.c ---- */

int queue_main(uint64_t seed, int argc, char **argv);

#endif
