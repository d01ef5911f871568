/* SPDX-License-Identifier: MIT */
/* The core of a batch. It decides when items are submitted, workers run and
 * results are collected, and when the batch is over. It does no I/O: it is
 * given the current state (struct batch_facts), and returns the next action.
 * Both batch.c and the simulator drive it.
 *
 *      .---------------------.
 *      v                     |
 *   OPENING -> GUARDING -> [ACCEPTING] -> RUNNING
 *      |          |          |               |
 *      `----------+----------+-----+---------'
 *                                  | all results are collected, --halt has
 *                                  v triggered, or there is a fatal error
 *                              STOPPING -> [DRAINING] -> CLOSING -> OVER
 *
 * The invariants are:
 *
 * 1. Items are submitted or retried, workers started, and a closed queue
 *    reopened, only in RUNNING.
 * 2. Workers take whatever is in the queue. A batch that was interrupted because
 *    its input was wrong must not be finished by the next one. So GUARDING lasts
 *    until the input has named all unfinished keys, or others work on them. With
 *    resumes_own, the keys that the whole input lacks are postponed instead.
 * 3. The batch is marked as delivered only after all output has been written.
 * 4. Each request is made at most once between two waits, so a request that
 *    fails, or has much to do, cannot starve the others.
 * 5. An input that is refused adds no item. So with refuses_existing, GUARDING
 *    lasts until the whole input is checked, unless the queue is empty. With -S,
 *    nothing is submitted until the caller knows that, because a reader that
 *    takes over must not refuse the items of the first.
 * 6. An input that is spelled differently must not repeat a batch's work. So with
 *    resumes_own, GUARDING lasts until the input has named a key of the batch, unless
 *    that has no results. An empty input is refused if the batch has any key.
 * 7. With -S, a refused run must not replace the job that the hosts have, and the old job
 *    must get no item of an accepted one. So ACCEPTING lasts until they have stored the new
 *    job. If that stops workers, the first GUARDING only looks for a reason to refuse. The
 *    queue is opened afterwards, because those workers reserve it and keep it busy.
 *
 * wait/tasks.h has the states of a single item. */
#ifndef FS_CLI_BATCH_RUN_CORE_H
#define FS_CLI_BATCH_RUN_CORE_H

#include "fs/cli/wait/outcomes.h"

#define BATCH_NEVER UINT64_MAX
/* Maximum number of tasks that are submitted or retried together. */
#define BATCH_GROUP_MAX 1024

enum batch_phase {
	BATCH_OPENING, /* the queue is reserved, and marked as a batch */
	/* The queue's keys are compared with the input (invariants 2, 5 and 6). */
	BATCH_GUARDING,
	BATCH_ACCEPTING, /* the hosts of -S store their pending job (invariant 7) */
	BATCH_RUNNING,
	BATCH_STOPPING, /* the local workers exit */
	BATCH_DRAINING, /* after --halt: the last results are collected */
	BATCH_CLOSING,	/* the remaining output is written */
	BATCH_OVER,
	BATCH_N_PHASES
};

enum batch_action {
	BATCH_WAIT, /* wait for an event, or until batch_core_due() */
	BATCH_OPEN, /* call batch_core_opened(), unless there is an error */
	BATCH_REFUSE_COMMAND, /* fail: the queue is reserved for another command */
	/* Fail if the queue has an item of the input. Otherwise call
	 * batch_core_checked(). */
	BATCH_CHECK,
	/* Look for a key of the tasks from n_unmatched on, and call batch_core_matched(). */
	BATCH_MATCH,
	BATCH_REFUSE_UNRELATED, /* fail: the batch has no item of the input */
	/* Count the unfinished keys that are not in the input, and call
	 * batch_core_compared(). */
	BATCH_COMPARE,
	BATCH_REFUSE, /* fail: those keys are not in the input */
	/* Keep those keys from starting, and call batch_core_compared() with 0. */
	BATCH_POSTPONE,
	BATCH_GIVE_UP, /* fail with unable_status: no worker is left */
	/* Mark the queue as a batch again, so that it does not expire. */
	BATCH_RENEW,
	BATCH_ACCEPT, /* tell the caller of -S to have the pending jobs stored */
	BATCH_REPORT_REVIEW, /* tell the caller of -S that the input is accepted */
	BATCH_START_WORKERS,
	BATCH_FINISH_WORKERS, /* let the running commands finish */
	BATCH_STOP_WORKERS,   /* stop the running commands */
	BATCH_SUBMIT,	      /* submit a group of TASK_NEW tasks */
	BATCH_COLLECT,	      /* fetch the results of some TASK_ENDED tasks */
	BATCH_RETRY,	      /* retry a group of TASK_LOST tasks */
	BATCH_QUERY_PENDING,  /* query the state of all TASK_PENDING tasks */
	BATCH_QUERY_DEFERRED, /* query the state of all TASK_DEFERRED tasks */
	BATCH_PRINT, /* print as much as is possible without blocking */
	BATCH_FLUSH,
	BATCH_MARK_DELIVERED,
	BATCH_COMPLETE, /* with -S: report that every item has its result */
	BATCH_REPORT_NOTICE, /* print the message for batch_core.notice */
	BATCH_REPORT_REUSED,
	BATCH_EXIT,
};

/* The result of BATCH_OPEN. */
enum batch_opened {
	OPENED_FREE,
	OPENED_RESERVED, /* for another command (named.h) */
	OPENED_BUSY, /* --fresh must wait for commands that began before it */
};

/* Messages that explain why a batch is slow. Each is printed at most once. */
enum batch_notice {
	NOTICE_BUSY,	 /* see OPENED_BUSY */
	NOTICE_CHECKING, /* BATCH_CHECK waits for the end of the input */
	NOTICE_MATCHING, /* BATCH_MATCH has found nothing so far */
	NOTICE_GUARDING,
	/* Workers wait for the end of the input, because failures of an earlier
	 * run may trigger --halt. */
	NOTICE_HALTING,
	NOTICE_DISK_FULL,
	NOTICE_RETRYING,
	NOTICE_NO_WORKERS,
	NOTICE_OVERDUE, /* no item has ended for longer than --timeout */
};

enum batch_workers {
	WORKERS_NONE,
	WORKERS_RUNNING,
	WORKERS_DISK_FULL, /* workers must stop, or output would be lost */
	WORKERS_UNABLE, /* they have exited, because the program cannot start */
};

/* The state that batch.c, or the simulator, passes in for each decision. */
struct batch_facts {
	uint64_t now_ms;
	const struct tasks *tasks;
	const struct queue_counts *counts;
	/* The daemon is up, and no recent error requires a pause. */
	bool may_act;
	bool has_error; /* a fatal error was reported */
	/* With -S: the queue was closed, because a host missed the stop of the
	 * previous run. */
	bool is_closed;
	bool awaits_caller; /* it has not confirmed BATCH_REPORT_REVIEW */
	bool is_pending;    /* a host of -S has yet to store the job */
	bool has_only_old_workers; /* that will stop all workers of the queue */
	bool is_input_over;
	bool is_printing; /* output is waiting to be written */
	/* No results may be fetched until the printer catches up. */
	bool is_backlogged;
	/* When BATCH_COLLECT is due even if no task ends; 0: never. */
	uint64_t collect_ms;
	size_t n_failed; /* collected tasks that have failed */
	size_t n_reused; /* reused results not yet reported to the user */
	bool owes_count; /* their number must be reported even if it is 0 */
};

struct batch_config {
	bool has_command;      /* false: only other workers run the items */
	bool refuses_existing; /* fail if the queue has an item of the input */
	bool resumes;	       /* --resume or --retry-failed was given */
	bool resumes_own;      /* that is --resume=BATCH */
	/* The queue's failed keys will probably appear in the input, and count
	 * towards --halt. */
	bool owns_failures;
	bool stops_workers;  /* storing the pending jobs of -S stops workers */
	unsigned halt_after; /* halt after this many failed items; 0: never */
	bool halts_now;	     /* halting also stops running commands */
	uint64_t timeout_ms; /* --timeout for each command; 0: none */
};

/* Set config, and leave the rest zero. */
struct batch_core {
	struct batch_config config;
	enum batch_phase phase;
	enum batch_notice notice; /* the argument of BATCH_REPORT_NOTICE */
	size_t n_unmatched; /* the first tasks, which have no key in the batch */
	int unable_status;  /* 126 or 127 in WORKERS_UNABLE */

	/* Private to core.c. */
	struct batch_facts facts;
	bool is_accepted;   /* BATCH_ACCEPTING is over */
	unsigned performed; /* bit set of the actions since the last wait */
	unsigned reported;  /* bit set of the notices printed so far */
	uint64_t renew_ms;
	uint64_t refetch_ms; /* when to query the deferred tasks again */
	enum batch_workers workers;
	uint64_t workers_ms; /* earliest time to start the workers */
	uint64_t give_up_ms; /* when BATCH_GIVE_UP is due */
	uint64_t
		reuse_ms; /* when BATCH_REPORT_REUSED is due, if input goes on */
	struct {
		enum batch_opened state;
		uint64_t since_ms;
	} opening;
	struct {
		bool is_checked;  /* the queue has no item of the input */
		bool is_matched;  /* the batch has an item of the input */
		size_t n_foreign; /* unfinished keys that are not in the input */
		/* By this time, the queue no longer counts dead workers as active. */
		uint64_t due_ms;
		/* The earliest time at which to list the queue again. */
		uint64_t compare_ms;
		/* The numbers of input items and of unfinished keys at the last
		 * listing. */
		uint64_t n_tasks, n_left;
	} guard;
	struct {
		uint64_t at_ms;
		size_t n_collected;
	} progress; /* when the batch last made progress */
};

/* Return the next action. Perform it, and call this again with new facts, until
 * it returns BATCH_EXIT. */
enum batch_action batch_core_next(struct batch_core *b,
				  const struct batch_facts *facts);

/* For BATCH_WAIT: return when the wait ends, and whether to read more items. */
uint64_t batch_core_due(const struct batch_core *b);
bool batch_core_wants_input(const struct batch_core *b);

/* Return whether as many items have failed as --halt allows. */
bool batch_core_is_halted(const struct batch_core *b);

/* ---- Events ---- */

void batch_core_opened(struct batch_core *b, enum batch_opened opened);

/* BATCH_CHECK has found no item of the input in the queue. */
void batch_core_checked(struct batch_core *b);

/* Report whether BATCH_MATCH has found a key. */
void batch_core_matched(struct batch_core *b, bool has_key);

/* Report the result of BATCH_COMPARE: n_foreign waiting or running keys are not
 * in the input so far. */
void batch_core_compared(struct batch_core *b, size_t n_foreign);

/* The queue was marked as a batch. Schedule the next BATCH_RENEW, because the
 * queue expires after keep_s seconds without activity. */
void batch_core_renewed(struct batch_core *b, uint64_t keep_s, uint64_t now_ms);

/* The workers have exited by themselves, with status as a shell reports it.
 * Returns 0 if the batch goes on, or else its exit status. */
int batch_core_workers_exited(struct batch_core *b, int status,
			      uint64_t now_ms);

/* This node's disk is too full to store output. */
void batch_core_disk_full(struct batch_core *b);

#endif
