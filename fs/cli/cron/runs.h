/* SPDX-License-Identifier: MIT */
/* The runs of a job of `once --every`: the keys of its slots. Functions return 0
 * or a negative errno. */
#ifndef FS_CLI_CRON_RUNS_H
#define FS_CLI_CRON_RUNS_H

#include <stddef.h>

#include "fs/text/slot.h"

struct run {
	struct slot slot;
	char *name; /* of its key */
};

/* Set the first two, and leave the rest zero. */
struct runs {
	const char *keys_dir; /* the directory of the queue, or the mount */
	const char *job;
	struct run *all; /* the earliest slot first */
	size_t n, cap;
};

void runs_finish(struct runs *runs);

/* Add the runs that are listed in folder, unless they are there. */
int runs_list(struct runs *runs, const char *folder);

/* Return whether a key with this user.ring.state is being worked on. */
bool runs_is_under_way(const char *state);

/* Find out whether a run is under way that was taken before token. Tokens are in
 * the order of the log, so of two runs that begin together, exactly one sees the
 * other. A run that was taken back after a restart counts as earlier. */
int runs_overlap(const char *keys_dir, const char *job, uint64_t token,
		 bool *is_overlapped);

/* Return whether a later slot than this one has a run that was not missed. */
bool runs_is_superseded(const char *keys_dir, const char *job,
			struct slot slot);

/* Move the key name to done/ as one that was skipped. token may be 0. */
int runs_skip(const char *keys_dir, const char *name, uint64_t token);

/* The run of the slot done has just succeeded: clear away the runs that have
 * not, and are not under way. Those whose slots began before before_s move to
 * done/, with their history. Those of the future, which a wrong clock has made,
 * are removed, so that they run in their time. What fails is left to the next
 * call. */
void runs_close(const char *keys_dir, const char *job, struct slot done,
		uint64_t before_s);

/* The run of the slot now begins: move the runs that have not succeeded to done/,
 * as runs_close() does, so that a job that always fails leaves no heap of keys.
 * The newest of them stays, and with it the warning. */
void runs_thin(const char *keys_dir, const char *job, struct slot now,
	       uint64_t before_s);

/* Record that job has ended for good with the slot last, and close its runs that have
 * not succeeded. */
int runs_retire(const char *keys_dir, const char *job, struct slot last);

#endif
