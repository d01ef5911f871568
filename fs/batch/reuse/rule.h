/* SPDX-License-Identifier: MIT */
/* Decides whether `map` may reuse a result. No I/O. The verdict for each file
 * depends on its recorded role (fingerprint.h):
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
 * A command such as `cp -u` may leave its output untouched, so that the file is
 * recorded as an input. It still counts as an output if the same word of the
 * command line has created a file for another item, or in an earlier run. A
 * common output counts as an ordinary output if no other item names it
 * (owners.h).
 *
 * If a command has removed one of its inputs, its item does not run again for a
 * changed or missing output. A second run could only fail, and might leave an
 * empty output.
 *
 * Per-item files (paths.h) are recorded in the item's key when its command
 * ends. Shared files are recorded in the queue before the first command starts.
 * A record is compared only on the node that made it, or on the same disk. The
 * node that submits an item also records its own copies of the inputs, so that
 * it notices changes even if the command ran on another disk. */
#ifndef FS_BATCH_REUSE_RULE_H
#define FS_BATCH_REUSE_RULE_H

#include "fs/batch/reuse/fingerprint.h"

/* The verdict for one file. A result gets the highest verdict of its files.
 * From REUSE_OUTDATED up, the item runs again. Lower verdicts cause at most a
 * warning, or in the case of REUSE_UNDECIDED a delay. */
enum reuse {
	REUSE_OK,
	REUSE_UNCHECKED, /* the command used a file on another disk */
	/* The file changed, but perhaps only the batch wrote to it. */
	REUSE_DOUBTFUL,
	REUSE_MODIFIED, /* the file changed while its item's command ran */
	REUSE_GONE,	/* the file is missing, but is not a known output */
	/* A shared file or directory was emptied, but may have held only
	 * temporary data. */
	REUSE_CLEANED,
	REUSE_IRREPLACEABLE, /* an output changed, but an input is gone */
	REUSE_CONSUMED, /* an output is missing, but the command removed an input */
	/* An output changed, and items that are not read yet may name it too. */
	REUSE_UNDECIDED,
	REUSE_EMPTIED,
	REUSE_MISSING,
	REUSE_CHANGED,
	/* With `map -S`: only other hosts have recorded the file, and this
	 * host's version differs. It may be just a copy of the unchanged
	 * file. */
	REUSE_UNVERIFIED,
	REUSE_OUTDATED = REUSE_EMPTIED,
};

/* What the user has asked for, and the queue as it was when `map` began. Times
 * are microseconds since 1970. */
struct reuse_view {
	bool is_fresh, retries_failed;
	bool is_running;   /* other workers were busy with the batch */
	int64_t skew_us;   /* the Raft leader's clock minus the local clock */
	uint64_t began_us; /* when this `map` began, by the local clock */
	/* When the queue's last command ended, by the Raft leader's clock. */
	uint64_t ended_us;
	/* The cluster's last token at a time when the batch was idle, or 0. */
	uint64_t idle_token;
	/* The queue had workers of a detached run, which `map -S --fresh` stops
	 * unless is_running. */
	bool had_old_workers;
};

/* Return the role of a per-item file, given its states before and after the
 * command. traits is a set of enum path_trait. */
enum file_role rule_classify_file(unsigned traits, struct file_state before,
				  struct file_state after);

/* Copy the FILE_COPY record of `file` from `submitted` to f, unless the
 * submitting node shares this node's disk. Call this only if the command did
 * not change the file. */
void rule_keep_submitter_copy(struct fingerprint *f,
			      const struct fingerprint *submitted,
			      struct file_state file);

/* Return whether f shows that the command itself writes to path. */
bool rule_is_output(const struct fingerprint *f, uint32_t path);

/* Return whether an item's fingerprint lists an output file or directory. Such
 * an item is not rerun just because an output of the whole batch, often a log,
 * is lost: its input may be gone, and a rerun would overwrite its good
 * output. */
bool rule_has_output(const struct fingerprint *f);

/* Return whether the command removed the file whose path has this hash, or any
 * file if path is 0. f must come from a successful command, because a failed
 * one also records files that never existed. */
bool rule_has_removed_file(const struct fingerprint *f, uint32_t path);

/* Return the role that f records for the file `now` on the same node or disk,
 * or FILE_ABSENT if there is no such record. */
enum file_role rule_recorded_role(const struct fingerprint *f,
				  struct file_state now);

/* Compare the current state of a per-item file with the item's fingerprint. */
enum reuse rule_check_item_file(const struct fingerprint *f,
				struct file_state now, unsigned traits);

/* Return whether `now` is an existing input file that cannot be checked,
 * because f has no record of it from this node or disk. */
bool rule_is_unverified(const struct fingerprint *f, struct file_state now);

/* Compare a shared file with the queue's fingerprint. was_written means that a
 * worker saw the file change while the batch ran. */
enum reuse rule_check_shared_file(const struct fingerprint *f,
				  struct file_state now, unsigned traits,
				  bool was_written);

/* Return the verdict for a shared file or directory that is empty now. Set
 * holds_results if the batch wrote to it and all items succeeded. Failed or
 * unfinished items can leave temporary files, and removing those must not run
 * the whole batch again. */
enum reuse rule_check_empty_file(const struct fingerprint *f,
				 struct file_state now, bool holds_results);

/* Record in the queue's fingerprint whether a shared directory or output exists
 * at the end of the batch, and whether it is empty. Returns whether f has
 * changed. */
bool rule_record_presence(struct fingerprint *f, struct file_state now,
			  bool is_empty, bool was_written);

/* Store in the queue's fingerprint, or read from it, which command-line words
 * and input columns name output files, as a mask of path.origin bits. The mask
 * is kept when the results are discarded because a script has changed. */
void rule_record_created_origins(struct fingerprint *f, uint64_t origins);
uint64_t rule_created_origins(const struct fingerprint *f);

/* Return the verdict for a file of a result that has no fingerprint, as in an
 * older ring. The file counts as changed if changed_us is after ended_us, when
 * the command ended. With others_may_write, that causes only a warning. */
enum reuse rule_check_by_time(const struct reuse_view *v, uint64_t changed_us,
			      uint64_t ended_us, bool others_may_write);

/* Estimate the clock skew from a Raft log timestamp taken between two readings
 * of the local clock. Returns the smallest possible skew, which is 0 if the
 * clocks agree. */
int64_t rule_clock_skew_us(uint64_t before_us, uint64_t stamp_us,
			   uint64_t after_us);

/* Return whether a result made at ended_us already existed when this `map`
 * started. A later result belongs to this run, even if a concurrent `map` made
 * it. Clocks can step back, so a result also counts as earlier if its token
 * shows that it existed when the batch was idle. token is 0 if unknown. */
bool rule_is_from_earlier_run(const struct reuse_view *v, uint64_t ended_us,
			      uint64_t token);

/* Return whether --fresh or --retry-failed applies to a result. */
bool rule_is_rerun_requested(const struct reuse_view *v, uint64_t ended_us,
			     uint64_t token, bool has_failed);

#endif
