/* SPDX-License-Identifier: MIT */
/* Decides whether `map` may reuse a result. Pure.
 *
 *   recorded as          differs now    is gone now
 *   absent               run again      -
 *   input, program       run again      reuse; warn if it is shared, or
 *                                       may be an output that was skipped
 *   copy of an input     run again      warn
 *   output               run again      run again
 *   common output        warn           run again
 *   directory            reuse          run again
 *
 * An input counts as an output that was skipped, as by `cp -u`, if the same word of
 * the command line has created a file for another item, or in an earlier run. A common
 * output is an ordinary one if no other item names it (owners.h).
 *
 * No output makes an item run again if its command has removed one of its inputs.
 * That run could only fail, and might leave an empty output.
 *
 * An item's own files are recorded in its key when its command ends. Shared files
 * are recorded in the queue before the first command starts. A record is compared
 * only on the node that made it, or on the same disk. So that the node which
 * submits an item notices changes if the command ran on another disk, it records
 * its own copies of the inputs. */
#ifndef FS_BATCH_REUSE_RULE_H
#define FS_BATCH_REUSE_RULE_H

#include "fs/batch/reuse/fingerprint.h"

/* In the order of precedence. From REUSE_NEVER on, the item runs again. */
enum reuse {
	REUSE_OK,
	REUSE_UNCHECKED, /* the command used a file on another disk */
	REUSE_DOUBTFUL,	 /* it changed, but perhaps only by the batch itself */
	REUSE_MODIFIED,	 /* likewise, while its own command ran */
	REUSE_GONE,	 /* it is missing, but not known to be an output */
	REUSE_CLEANED,	 /* it was emptied, perhaps only of temporary files */
	REUSE_IRREPLACEABLE, /* an output changed, but an input is gone */
	REUSE_CONSUMED, /* an output is missing, but the command removed an input */
	REUSE_UNDECIDED, /* it changed, and later items may name it too */
	REUSE_EMPTIED,
	REUSE_MISSING,
	REUSE_CHANGED,
	REUSE_UNVERIFIED, /* -S: it matches no record, but may be a mere copy */
	REUSE_NEVER = REUSE_EMPTIED,
};

/* What the user has asked for, and the queue as it was when `map` began. Times
 * are microseconds since 1970. */
struct reuse_view {
	bool is_fresh, retries_failed;
	bool is_running;   /* others were working on the batch */
	int64_t skew_us;   /* the log's clock minus ours */
	uint64_t began_us; /* when this `map` began, by our clock */
	uint64_t ended_us; /* of the last command, by the log's clock */
};

/* Return the role of an item's own file, given its states before and after the
 * command. traits is a set of enum path_trait. */
enum file_role rule_role(unsigned traits, struct file_state before,
			 struct file_state after);

/* For a file that the command did not change, add the record of the submitting
 * node's copy to f, unless both nodes see the same file. */
void rule_keep_copy(struct fingerprint *f, const struct fingerprint *submitted,
		    struct file_state file);

/* Return whether f shows that the command itself writes to path. */
bool rule_is_output(const struct fingerprint *f, uint32_t path);

/* Return whether an item has an output of its own. A lost shared output, which is
 * often a log, does not repeat such an item: its input may be gone, and a second
 * run would then overwrite the result. */
bool rule_has_output(const struct fingerprint *f);

/* Return whether a command that succeeded has removed the file at path, or any file
 * if path is 0. The fingerprint of a failed command does not show this. */
bool rule_has_removed(const struct fingerprint *f, uint32_t path);

/* Return the role of the record in f that can be compared with now, or FILE_ABSENT. */
enum file_role rule_recorded_role(const struct fingerprint *f,
				  struct file_state now);

/* Compare an item's own file with the item's fingerprint. */
enum reuse rule_own(const struct fingerprint *f, struct file_state now,
		    unsigned traits);

/* Return whether f has no record from this node or disk of an existing input. */
bool rule_is_unverified(const struct fingerprint *f, struct file_state now);

/* Compare a shared file with the queue's fingerprint. was_written: a worker saw
 * it change while the batch ran. */
enum reuse rule_shared(const struct fingerprint *f, struct file_state now,
		       unsigned traits, bool was_written);

/* Judge a shared file or directory that is empty now. holds_results: the batch
 * wrote to it, and no item has failed or is unfinished. Such items can leave
 * temporary files, and removing those must not repeat the whole batch. */
enum reuse rule_empty(const struct fingerprint *f, struct file_state now,
		      bool holds_results);

/* Note in the queue's fingerprint whether a shared directory or output exists at
 * the end of the batch, and whether it is empty. Returns whether f has changed. */
bool rule_note_presence(struct fingerprint *f, struct file_state now,
			bool is_empty, bool was_written);

/* Note in the queue's fingerprint the origins (paths.h) of files that commands have
 * created, and read them back. Unlike the results, they outlive a changed script. */
void rule_note_created(struct fingerprint *f, uint64_t origins);
uint64_t rule_created(const struct fingerprint *f);

/* Judge a file for a result that has no fingerprint, as in an older ring. The
 * only evidence is then that the file changed after the result's end. */
enum reuse rule_unrecorded(const struct reuse_view *v, uint64_t changed_us,
			   uint64_t ended_us, bool others_may_write);

/* Estimate the clock skew from a log timestamp taken between two readings of
 * the local clock. Returns the smallest possible skew, which is 0 if the clocks
 * agree. */
int64_t rule_skew(uint64_t before_us, uint64_t stamp_us, uint64_t after_us);

/* Return whether a result existed when this `map` started. A later result comes
 * from a concurrent run of the same command line, and is shared. */
bool rule_is_earlier(const struct reuse_view *v, uint64_t ended_us);

/* Return whether --fresh or --retry-failed applies to a result. */
bool rule_is_rejected(const struct reuse_view *v, uint64_t ended_us,
		      bool has_failed);

#endif
