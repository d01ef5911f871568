/* SPDX-License-Identifier: MIT */
/* Prints each result of `map` once, without interleaving. Results are buffered
 * in a spill buffer, and printer_demand() keeps that from growing too large. */
#ifndef FS_CLI_BATCH_RUN_PRINTER_H
#define FS_CLI_BATCH_RUN_PRINTER_H

#include "fs/cli/batch/run/batch.h"
#include "fs/cli/batch/run/flow.h"
#include "fs/cli/batch/run/joblog.h"
#include "fs/cli/wait/tracker.h"

/* The parts of a result, in the order in which they are written. */
enum part {
	PART_STDOUT,
	PART_STDERR,
	PART_JOBLOG,
	N_PARTS
};

/* Where a part is in the spill buffer. */
struct extent {
	uint64_t at, len;
};

struct printer {
	/* Append a result's bytes here before calling printer_add(). */
	struct spill spill;
	/* The spill buffer holds the start of a result that printer_add() has
	 * not seen yet. */
	bool is_filling;
	/* A printer_run() stops after this many bytes. May be lowered after
	 * printer_init(). */
	size_t turn_bytes;

	/* Private to printer.c. */
	const struct batch *batch;
	struct tracker *tracker;
	struct {
		int fd; /* -1 if this part is not written */
		bool is_terminal, may_block;
	} files[N_PARTS];
	struct joblog joblog;
	bool has_failed;
	size_t n_held;	 /* results that are not printed yet */
	size_t n_passed; /* with -k: index of the next task to queue */
	/* Queue of the numbers of the tasks that are ready to print. It starts
	 * at index `head`. */
	uint32_t *due;
	size_t head, n_due, cap;
	/* Total size of the queued results and of the one being printed. */
	uint64_t due_bytes;
	uint64_t largest_bytes; /* size of the largest result so far */

	const struct task *task; /* the task being printed, or NULL */
	enum part part;		 /* the part being printed */
	/* The bytes of `task` that are not yet read from the spill buffer. */
	struct extent rest[N_PARTS];
	struct text tagged; /* with --tag: the storage for `piece` */
	struct span piece;  /* the chunk being written */
	size_t n_written;   /* bytes of piece already written */
	bool is_mid_line;   /* piece ends in the middle of a line */
};

void printer_init(struct printer *p, const struct batch *b, struct tracker *t);
void printer_finish(struct printer *p);

/* Start the job log, because the run is not refused. Further calls have no effect. After
 * an error, sets the tracker's status and returns false. */
bool printer_begin(struct printer *p);

/* Accept the result of task, which has become TASK_COLLECTED. */
void printer_add(struct printer *p, struct task *task,
		 const struct extent parts[N_PARTS]);

/* Write some of the pending output, without blocking. */
void printer_run(struct printer *p);

/* Return the descriptor to poll for writing, or -1 if no output is pending. */
int printer_fd(const struct printer *p);

/* Return which results there is space for. */
enum flow_demand printer_demand(const struct printer *p);

/* With --keep-order, stop waiting for missing results, so that later results
 * can be printed. */
void printer_skip(struct printer *p);

/* Write all pending output. With may_skip, also write the results that are
 * waiting for an earlier item. */
void printer_flush(struct printer *p, bool may_skip);

#endif
