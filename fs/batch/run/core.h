/* SPDX-License-Identifier: MIT */
/* The core of a batch. It decides when items are submitted, workers run and
 * results are collected, and when the batch is over. It does no I/O: it is
 * given the current facts, and returns the next action. Both batch.c and the
 * simulator drive it.
 *
 *   OPENING -> LOOKING -> GUARDING -> REVIEWING -> RUNNING
 *      |          |          |            |           |
 *      `----------+----------+-----+------+-----------'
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
 *    until the input has named all unfinished keys, or others work on them.
 *    --fresh removes the other keys instead, unless the queue has a name.
 * 3. The batch is marked as delivered only after all output has been written.
 * 4. A request is made at most once between two waits, so a request that
 *    fails, or has much to do, cannot starve the others.
 *
 * wait/tasks.h has the states of a single item. */
#ifndef FS_BATCH_RUN_CORE_H
#define FS_BATCH_RUN_CORE_H

#include "fs/cli/wait/outcomes.h"

#define BATCH_NEVER	UINT64_MAX
#define BATCH_GROUP_MAX 1024 /* tasks that are submitted or retried together */

enum batch_phase {
	BATCH_OPENING,	 /* the queue is marked as a batch */
	BATCH_LOOKING,	 /* the initial state of the queue is recorded */
	BATCH_GUARDING,	 /* see invariant 2 */
	BATCH_REVIEWING, /* outdated results of earlier runs are removed */
	BATCH_RUNNING,
	BATCH_STOPPING, /* the local workers exit */
	BATCH_DRAINING, /* after --halt: the last results are collected */
	BATCH_CLOSING,	/* the remaining output is written */
	BATCH_OVER,
	BATCH_N_PHASES
};

enum batch_action {
	BATCH_WAIT, /* for any event, or until batch_core_due() */
	/* If one of these three succeeds, call batch_core_advance(). */
	BATCH_OPEN,
	BATCH_LOOK,
	BATCH_REVIEW,

	BATCH_COMPARE, /* list the queue, and call batch_core_compared() */
	BATCH_DROP, /* remove keys not in the input; call batch_core_dropped() */
	BATCH_REFUSE, /* fail because of the n_foreign keys */
	BATCH_RENEW,  /* repeat the mark, so that the queue does not expire */
	BATCH_REOPEN, /* ask the caller of -S to reopen the queue */
	BATCH_START_WORKERS,
	BATCH_FINISH_WORKERS, /* let the running commands finish */
	BATCH_STOP_WORKERS,   /* stop the running commands */
	BATCH_SUBMIT,	      /* a group of TASK_NEW */
	BATCH_COLLECT,	      /* a group of TASK_ENDED */
	BATCH_RETRY,	      /* a group of TASK_LOST */
	BATCH_ASK_AGAIN,      /* about all of TASK_PENDING */
	BATCH_ASK_DEFERRED,   /* about all of TASK_DEFERRED */
	BATCH_PRINT,	      /* as much as is possible without blocking */
	BATCH_FLUSH,
	BATCH_MARK_DELIVERED,
	BATCH_COMPLETE, /* every item has its result */
	BATCH_SAY,	/* batch_core.notice */
	BATCH_SAY_REUSED,
	BATCH_EXIT,
};

/* Why a batch is slow. Each notice is given at most once. */
enum batch_notice {
	NOTICE_GUARDING,
	NOTICE_HALTING, /* the rest of the input may have old failures */
	NOTICE_NO_ROOM,
	NOTICE_RETRYING,
	NOTICE_NO_WORKERS,
	NOTICE_OVERDUE, /* no item has ended for longer than --timeout */
};

enum batch_workers {
	WORKERS_NONE,
	WORKERS_RUNNING,
	WORKERS_NO_ROOM, /* disk full: output would be lost */
};

/* What the driver observes before each decision. */
struct batch_facts {
	uint64_t now_ms;
	const struct tasks *tasks;
	const struct queue_counts *counts;
	bool may_act;	/* the daemon is up; no recent refusal */
	bool has_error; /* a fatal error was reported */
	bool is_closed; /* -S: the queue, since a host missed the last stop */
	bool is_input_over;
	uint64_t input_ms;   /* when the input was last read */
	bool is_printing;    /* output is waiting to be written */
	bool is_backlogged;  /* ended tasks must wait for the printer */
	uint64_t collect_ms; /* BATCH_COLLECT is due then in any case; or 0 */
	size_t n_failed;     /* of the collected tasks */
	size_t n_reused;     /* results of earlier runs, not yet reported */
};

struct batch_config {
	bool has_command;   /* otherwise only others run the items */
	bool drops_foreign; /* see invariant 2 */
	bool owns_failures; /* in the queue: the input is likely to name them */
	unsigned halt_after; /* failures; 0: never */
	bool halts_now;	     /* halting also stops running commands */
	uint64_t timeout_ms; /* of a command; 0: none */
};

/* Set config, and leave the rest zero. */
struct batch_core {
	struct batch_config config;
	enum batch_phase phase;
	enum batch_notice notice; /* of BATCH_SAY */
	size_t n_foreign;	  /* of BATCH_REFUSE */

	/* Private to core.c. */
	struct batch_facts facts;
	unsigned taken; /* bit set of the actions since the last wait */
	unsigned said;	/* bit set of notices */
	uint64_t renew_ms;
	uint64_t refetch_ms; /* deferred tasks wait until then */
	enum batch_workers workers;
	uint64_t workers_ms; /* earliest start of the workers */
	struct {
		uint64_t due_ms;     /* dead workers are noticed by then */
		uint64_t compare_ms; /* the earliest time of the next listing */
		uint64_t n_tasks, n_left; /* at the last listing */
		bool has_dropped;
	} guard;
	struct {
		uint64_t at_ms;
		size_t n_collected;
	} progress; /* the latest */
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

/* The action that ends the current phase has succeeded. */
void batch_core_advance(struct batch_core *b);

/* n_foreign keys are waiting or running, and are not in the input so far. */
void batch_core_compared(struct batch_core *b, size_t n_foreign);

/* BATCH_DROP has succeeded. */
void batch_core_dropped(struct batch_core *b);

/* The queue was marked. It expires if nothing happens in it for keep_s. */
void batch_core_renewed(struct batch_core *b, uint64_t keep_s, uint64_t now_ms);

/* The workers have exited by themselves, with status as a shell reports it.
 * Returns 0 if they will be replaced, or else the exit status of the batch. */
int batch_core_workers_exited(struct batch_core *b, int status,
			      uint64_t now_ms);

/* This node's disk is too full to store output. */
void batch_core_lacks_room(struct batch_core *b);

#endif
