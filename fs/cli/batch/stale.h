/* SPDX-License-Identifier: MIT */
/* Decides which results of earlier runs are out of date, as make(1) does. Pure.
 *
 *   file                        is a change if it was modified after
 *   the item's own              the item's run ended
 *   the program, an argument    the batch's last command ended, or was lost
 *
 * So what the commands write is no change. While the batch runs, the second line
 * cannot be judged, and whoever joins leaves the results as they are.
 *
 * Ends have the time of the log, which is the leader's clock. Files have that of
 * this machine. All times are microseconds since 1970; 0: there is none. */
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
	uint64_t ended_us; /* of the batch's last command, by the log's */
};

struct stale_result {
	bool has_failed;
	uint64_t ended_us; /* by the log's clock */
	/* The last change of a file that only this item has, and of one that its
	 * command may share with others. */
	uint64_t own_us, shared_us;
};

/* Estimate the skew from a time that the log has stamped between two readings of
 * our clock. It is the smallest that fits, so 0 for clocks that agree. */
int64_t stale_skew(uint64_t before_us, uint64_t stamp_us, uint64_t after_us);

/* Return when a file has changed. An mtime in the future says nothing about
 * that. For an item's own file the ctime counts, too, since mv and `cp -p` put
 * other contents there with an old mtime. For the others it does not: it would
 * void the whole batch on a machine that was set up later. */
uint64_t stale_changed_us(uint64_t mtime_us, uint64_t ctime_us, uint64_t now_us,
			  bool is_own);

/* Return whether a file was changed after a command had ended. */
bool stale_is_after(const struct stale_view *v, uint64_t changed_us,
		    uint64_t ended_us);

/* Return whether all results are void, if the program and the arguments that all
 * items share were last changed at changed_us. */
bool stale_is_batch(const struct stale_view *v, uint64_t changed_us);

/* Return whether a result was there when this `map` began. A later one is from a
 * machine that runs the line at the same time, and is shared. */
bool stale_is_earlier(const struct stale_view *v, uint64_t ended_us);

/* Return whether the item of r must run again. */
bool stale_is_result(const struct stale_view *v, const struct stale_result *r);

/* Return whether an argument that was made from item is that item's alone, as
 * out/a.flac is for in/a.wav. */
bool stale_is_own(const char *argument, const char *item);

#endif
