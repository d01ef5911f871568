/* SPDX-License-Identifier: MIT */
/* Decides which results of earlier runs are out of date, as make(1) does. Pure.
 *
 *   file                        is a change if it was modified after
 *   the item's own              the item's run ended
 *   the program, an argument    the batch's last command ended, or was lost
 *
 * Writes by the commands themselves therefore do not count as changes. The
 * second rule cannot be evaluated while the batch is running, so it does not
 * apply to a `map` that joins a running batch.
 *
 * End times come from the log, which uses the leader's clock. File times use
 * the local clock. All times are microseconds since 1970; 0 means none. */
#ifndef FS_CLI_BATCH_STALE_H
#define FS_CLI_BATCH_STALE_H

#include <stdbool.h>
#include <stdint.h>

/* What the user has asked for, and the queue as it was when `map` began. */
struct stale_view {
	bool is_fresh, retries_failed;
	bool is_running;   /* others were working on the batch */
	int64_t skew_us;   /* the log's clock minus ours */
	uint64_t began_us; /* when this `map` began, by our clock */
	uint64_t ended_us; /* of the last command, by the log's clock */
};

struct stale_result {
	bool has_failed;
	uint64_t ended_us; /* by the log's clock */
	/* The last change of a file that only this item has, and of one that its
	 * command may share with others. */
	uint64_t own_us, shared_us;
};

/* Estimate the clock skew from a log timestamp taken between two readings of
 * the local clock. Returns the smallest possible skew, which is 0 if the clocks
 * agree. */
int64_t stale_skew(uint64_t before_us, uint64_t stamp_us, uint64_t after_us);

/* Return when a file last changed. The ctime replaces an mtime in the future.
 * For an item's own file a later ctime also counts, because mv and `cp -p`
 * preserve an old mtime. For shared files it does not, because a newly
 * installed machine would invalidate the whole batch. */
uint64_t stale_changed_us(uint64_t mtime_us, uint64_t ctime_us, uint64_t now_us,
			  bool is_own);

/* Return whether a file was changed after a command had ended. */
bool stale_is_after(const struct stale_view *v, uint64_t changed_us,
		    uint64_t ended_us);

/* Return whether all results are out of date, given that the program and the
 * shared arguments last changed at changed_us. */
bool stale_is_batch(const struct stale_view *v, uint64_t changed_us);

/* Return whether a result existed when this `map` started. A later result comes
 * from a concurrent run of the same command line, and is shared. */
bool stale_is_earlier(const struct stale_view *v, uint64_t ended_us);

/* Return whether the item of r must run again. */
bool stale_is_result(const struct stale_view *v, const struct stale_result *r);

/* Return whether an argument derived from item is specific to that item, as
 * out/a.flac is to in/a.wav. */
bool stale_is_own(const char *argument, const char *item);

#endif
