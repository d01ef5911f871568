/* SPDX-License-Identifier: MIT */
/* Decides which of the offered keys `work` takes.
 *
 * It never takes a key of `once`.
 *
 * If a worker or its node dies, all keys that it worked on have failed, and any
 * of them may be the cause. These suspects come back together, and would die
 * together until all are parked. So a suspect that is on its last attempt does
 * not run beside another suspect. Other keys are not held up, and an ordinary
 * death costs nothing as long as attempts are left.
 *
 * Thread: the main one. */
#ifndef FS_CLI_WORK_PICK_H
#define FS_CLI_WORK_PICK_H

#include <stdbool.h>
#include <stdint.h>

enum pick {
	PICK_TAKE,
	PICK_SKIP,  /* it is not for this worker, or it is gone */
	PICK_LATER, /* when pick_forget() has returned true */
};

struct picker {
	uint64_t max_attempts;	  /* the ring's */
	struct suspect *suspects; /* those that were picked */
};

/* Decide about key, which recover/ of the mount at dir has listed. */
enum pick pick_offer(struct picker *p, const char *dir, const char *key);

/* The same for a key whose facts are known, and that is none of `once`. */
enum pick pick_by_facts(struct picker *p, const char *key, const char *facts);

/* Forget the suspects that the worker does not have any more. Returns whether
 * there were any. has_key may be NULL: it has none. */
bool pick_forget(struct picker *p,
		 bool (*has_key)(const void *worker, const char *key),
		 const void *worker);

#endif
