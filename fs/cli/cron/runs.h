/* SPDX-License-Identifier: MIT */
/* The runs of a `once --every` job, with one key per time slot. Functions
 * return 0 or a negative errno. */
#ifndef FS_CLI_CRON_RUNS_H
#define FS_CLI_CRON_RUNS_H

#include <stddef.h>

#include "fs/text/slot.h"

struct run {
	struct slot slot;
	char *name;		     /* the name of the run's key */
	uint64_t created_us, time_s; /* set by runs_sort_by_time() */
};

/* A list of the runs of one job. Initialize keys_dir and job, and zero the rest. */
struct runs {
	const char *keys_dir; /* the directory of the queue, or the mount */
	const char *job;
	struct run *all; /* the earliest slot first */
	size_t n, cap;
};

void runs_finish(struct runs *runs);

/* Add the job's runs that are in folder ("keys" or "done"), skipping duplicates. */
int runs_list(struct runs *runs, const char *folder);

/* Sort the runs by slot_run_time_s(). Do not call runs_list() afterwards. */
void runs_sort_by_time(struct runs *runs);

/* Return the slot in which a caller that started at now_s runs job. */
struct slot runs_choose_slot(const char *keys_dir, const char *job,
			     uint64_t now_s, uint64_t every_s);

/* Return whether a key with this user.ring.state is being worked on. */
bool runs_is_under_way(const char *state);

/* In ascending order of certainty. */
enum runs_overlap {
	RUNS_NONE,
	/* A run has its key, but may have died: its node does not answer, or the key
	 * is reserved after a restart. The key will be retaken or offered again. */
	RUNS_UNCONFIRMED,
	RUNS_ALIVE,
};

/* What runs_overlap() remembers between calls. Initialize mount and queue, which are
 * borrowed, and zero the rest. free() releases seen. */
struct runs_watch {
	const char *mount;
	const char *queue; /* NULL at the top level */
	struct run_seen {
		uint64_t token;
		uint64_t n_acks; /* of the run's node, when first seen */
	} * seen;
	size_t n_seen, cap_seen;
};

/* Find out whether job has an active run with a lower token than token. Tokens
 * follow log order, so if two runs start together, exactly one sees the other. A run
 * that was taken back after a restart counts as earlier.
 * Blocks for up to 10 s if the node of such a run hangs. */
int runs_overlap(struct runs_watch *w, const char *keys_dir, const char *job,
		 uint64_t token, enum runs_overlap *out);

/* Return whether a later slot than this one has a run that was not missed. */
bool runs_is_superseded(const char *keys_dir, const char *job,
			struct slot slot);

/* Move the key called name to done/, with the outcome "skipped". If token is not 0, the
 * key must still have that token. */
int runs_skip(const char *keys_dir, const char *name, uint64_t token);

/* Clean up unsuccessful, inactive runs after the slot `done` has succeeded.
 * Runs whose slots began before before_s move to done/ with their history.
 * Future runs, created by a wrong clock, are removed so that they can run on
 * time. After an error, the next call tries again. */
void runs_close(const char *keys_dir, const char *job, struct slot done,
		uint64_t before_s);

/* Call this when the slot `now` starts. Moves unsuccessful runs to done/, like
 * runs_close(), so that a job that always fails does not accumulate keys. The newest
 * such run is kept, so that the daemon keeps reporting the job as failed. */
void runs_thin(const char *keys_dir, const char *job, struct slot now,
	       uint64_t before_s);

/* Record that job is retired after the slot `last`, and move its inactive, unsuccessful
 * runs to done/. */
int runs_retire(const char *keys_dir, const char *job, struct slot last,
		uint64_t patience_s);

#endif
