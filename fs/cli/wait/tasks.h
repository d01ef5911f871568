/* SPDX-License-Identifier: MIT */
/* The items that a subcommand waits for, in input order, and their progress. A
 * task uses about 70 bytes of memory regardless of the item's length, because
 * strings are kept in a spill buffer. */
#ifndef FS_CLI_WAIT_TASKS_H
#define FS_CLI_WAIT_TASKS_H

#include <stdbool.h>

#include "fs/cli/wait/spill.h"
#include "gossip/base/index.h"
#include "fs/text/item.h"

#define TASKS_MAX   10000000
#define TASKS_CHUNK 8192

/*  NEW -> UNKNOWN -> ASKED -> PENDING <-> ENDED -> COLLECTED
 *   ^        ^                             |
 *   |        |-------- DEFERRED <----------|  its result cannot be used yet
 *   |        `---------- LOST <------------|  its output is gone
 *   `--------------------------------------'  its key is gone
 *
 * Only `map` uses NEW, DEFERRED, LOST and COLLECTED. */
enum task_stage {
	TASK_NEW,	/* it must be submitted */
	TASK_UNKNOWN,	/* the daemon must be asked about it */
	TASK_ASKED,	/* the answer is on its way */
	TASK_PENDING,	/* the daemon will report its end */
	TASK_ENDED,	/* it can make no more progress */
	TASK_DEFERRED,	/* its result is examined again later */
	TASK_LOST,	/* it must run again */
	TASK_COLLECTED, /* its output is here, or was printed */
	TASK_N_STAGES
};

/* What has become of a task; outcomes.h says what counts as a proof. */
enum outcome {
	OUTCOME_PENDING,   /* its stage is neither ENDED nor COLLECTED */
	OUTCOME_SUCCEEDED, /* the log has said so, for this life of the key */
	OUTCOME_FAILED,	   /* parked, stuck behind such a key, or discarded */
	OUTCOME_MISSING,   /* there was no such key to begin with */
	OUTCOME_UNKNOWN,   /* gone while reports were missed: never status 0 */
};

struct task {
	uint64_t item_at; /* in the spill buffer of texts */
	uint64_t why_at;  /* likewise, if it has failed */
	union {
		uint64_t output_at;  /* for results.c */
		uint64_t submission; /* the one that `wait` waits for; or 0 */
	};
	uint32_t number;     /* the first is 0 */
	uint32_t life;	     /* hash of its key's incarnation; 0: not seen */
	uint32_t span;	     /* in which that life was seen last (outcomes.h) */
	uint8_t outcome : 4; /* enum outcome */
	uint8_t stage : 4;   /* enum task_stage */
	uint8_t queued;	     /* bit set of the stage queues that contain it */
	uint8_t n_losses : 2;	 /* how often its key or output was gone */
	uint8_t interrupted : 6; /* low bits of the last such attempt */
	bool has_failed : 1;	 /* it has ended, and has a message */
	bool is_parked : 1;
	bool has_begun : 1; /* it may have output */
	bool has_run : 1;   /* its last attempt ran to an end */
	bool was_seen : 1;  /* its key has existed */
	bool is_old : 1;    /* it had ended before we first asked */
};

/* The tasks that have come into a stage. Some may have left it again. */
struct task_queue {
	uint32_t *numbers;
	size_t head, n, cap;
};

struct tasks {
	struct task *chunks[TASKS_MAX / TASKS_CHUNK + 1];
	size_t n, n_failed;
	size_t n_in[TASK_N_STAGES];
	struct task_queue queues[TASK_N_STAGES];
	struct index by_name;
	struct spill texts;
};

void tasks_init(struct tasks *all, const char *verb);
void tasks_finish(struct tasks *all);

/* Add a task for item, which is valid. 0; -EEXIST: its key has one already;
 * -EFBIG: there are TASKS_MAX. */
int tasks_add(struct tasks *all, const char *item, enum task_stage stage);

static inline struct task *tasks_at(const struct tasks *all, size_t number)
{
	return &all->chunks[number / TASKS_CHUNK][number % TASKS_CHUNK];
}

/* Find the task of the key with this name; NULL if there is none. */
struct task *tasks_find(const struct tasks *all, const char *name);

/* Move t to a stage. Only ended or collected tasks have an outcome or a
 * failure. A task that returns to a stage before TASK_PENDING tracks whichever
 * key has its name then. */
void tasks_move(struct tasks *all, struct task *t, enum task_stage stage);

/* Dequeue the oldest task in stage, or return NULL. The caller must then call
 * tasks_move(), even if the stage stays the same. ASKED, PENDING and COLLECTED
 * have no queue. */
struct task *tasks_take(struct tasks *all, enum task_stage stage);

/* Set the failure message of an ended task. NULL means that it did not fail. */
void tasks_set_failure(struct tasks *all, struct task *t, const char *why);

/* These return copies, which free() releases. */
char *tasks_item(const struct tasks *all, const struct task *t);
char *tasks_name(const struct tasks *all, const struct task *t);
char *tasks_why(const struct tasks *all, const struct task *t);

#endif
