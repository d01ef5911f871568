/* SPDX-License-Identifier: MIT */
/* Compares the keys in a batch's queue with its input. A key that is not in the input is
 * foreign.
 *
 * Workers take any key that is due. So `map --resume=BATCH` postpones the unfinished
 * foreign keys, by giving them a start time that never comes. A later run that has such
 * an item in its input removes that time.
 *
 * Functions that return int return 0 or a negative errno. */
#ifndef FS_CLI_BATCH_RUN_FOREIGN_H
#define FS_CLI_BATCH_RUN_FOREIGN_H

#include "fs/cli/wait/tracker.h"

#define FOREIGN_NAMED_MAX 10

enum foreign_kind {
	FOREIGN_UNFINISHED,
	FOREIGN_FAILED,
	FOREIGN_DONE,
};

struct foreign {
	size_t n;
	char names[FOREIGN_NAMED_MAX][ITEM_NAME_SIZE]; /* the first of them */
};

/* Find the foreign keys of one kind. The input is t->tasks. */
int foreign_find(const struct tracker *t, enum foreign_kind kind,
		 struct foreign *out);

/* Return false only if no foreign key in done/ has any standard output. */
bool foreign_may_have_output(const struct tracker *t);

/* Set *found to the first item of the input that has a key, or to NULL. */
int foreign_find_shared(const struct tracker *t, const struct task **found);

/* Set *has_key to whether the queue has the item of task. */
int foreign_look_up(const struct tracker *t, const struct task *task,
		    bool *has_key);

/* Postpone all unfinished foreign keys. */
int foreign_postpone(const struct tracker *t);

/* Let the postponed keys among n submitted tasks start. */
int foreign_release(const struct tracker *t, struct task *const *tasks,
		    size_t n);

#endif
