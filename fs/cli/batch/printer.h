/* SPDX-License-Identifier: MIT */
/* Prints the results of `map`: whole, once, and as fast as their reader takes
 * them. They wait in a spool, so that a slow reader holds up nothing else. */
#ifndef FS_CLI_BATCH_PRINTER_H
#define FS_CLI_BATCH_PRINTER_H

#include "fs/cli/batch/batch.h"
#include "fs/cli/wait/tracker.h"

/* The parts of a result, in the order in which they are written. */
enum part {
	PART_STDOUT,
	PART_STDERR,
	PART_JOBLOG,
	N_PARTS
};

/* Where a part is in the spool. */
struct extent {
	uint64_t at, len;
};

struct printer {
	struct spool spool; /* the caller adds the bytes of results */
	bool is_filling;    /* some are of a result that it has yet to add */

	/* Private to printer.c. */
	const struct batch *batch;
	struct tracker *tracker;
	struct {
		int fd; /* -1: none */
		bool is_terminal, may_block;
	} files[N_PARTS];
	bool has_failed;
	size_t n_held;	 /* results that are not printed yet */
	size_t n_passed; /* with keeps_order: tasks whose turn has come */
	uint32_t *due;	 /* those of them that wait, from head on */
	size_t head, n_due, cap;

	const struct task *task;     /* the one that is printed, or NULL */
	enum part part;		     /* and its part */
	struct extent rest[N_PARTS]; /* what is still in the spool of it */
	struct text piece;	     /* what is taken out, */
	size_t n_written;	     /* and how much of that is written */
	bool is_mid_line;	     /* behind that piece */
};

void printer_init(struct printer *p, const struct batch *b, struct tracker *t);
void printer_finish(struct printer *p);

/* Accept the result of task, which has become TASK_COLLECTED. */
void printer_add(struct printer *p, struct task *task,
		 const struct extent parts[N_PARTS]);

/* Write some of what is due, without waiting for a reader. */
void printer_run(struct printer *p);

/* Get the descriptor that must be writable for it to go on; -1: nothing is due. */
int printer_fd(const struct printer *p);

/* Write all that is due. With may_skip, also the results whose turn has not
 * come. */
void printer_flush(struct printer *p, bool may_skip);

#endif
