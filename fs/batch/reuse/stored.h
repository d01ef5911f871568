/* SPDX-License-Identifier: MIT */
/* Reads, retries and removes the results that earlier runs have left in a queue.
 * Functions that return int return 0 or a negative errno from the mount. */
#ifndef FS_BATCH_REUSE_STORED_H
#define FS_BATCH_REUSE_STORED_H

#include "fs/batch/reuse/rule.h"
#include "fs/cli/cli.h"
#include "fs/cli/wait/tasks.h"

struct stored_result {
	uint64_t ended_us, token;
	bool is_local; /* the command ran on this node */
	bool has_failed;
	struct fingerprint files;
};

/* Find the line `NAME SECONDS.MICROSECONDS` in the attribute text `facts`.
 * Returns its time in microseconds, or 0 if there is no such line. */
uint64_t stored_parse_time_us(const char *facts, const char *name);

/* Read the number in the line `name` of the queue's user.ring.activity. It is 0
 * if the daemon is too old to report it. */
int stored_read_activity(const struct cli_mount *m, const char *name,
			 uint64_t *out);

/* Read the result of a key in folder, which is "done" or "parked". Returns
 * -ENOENT if the key is no longer there. */
int stored_read(const struct cli_mount *m, const char *folder, const char *key,
		struct stored_result *out);

/* Commands that are sent to the `ctl` file together. A zeroed struct is empty. */
struct stored_changes {
	struct text records;
	size_t n;
};

/* Add the `ctl` command `word`, such as "retry", for key. A token of 0 and a
 * NULL fingerprint are omitted. */
void stored_add_change(struct stored_changes *c, const char *word,
		       const char *key, uint64_t token,
		       const char *fingerprint);

/* Send the changes, and empty c. A key that another machine has already retried
 * or removed is not an error. */
int stored_send(const struct cli_mount *m, struct stored_changes *c);

struct stored_counts {
	size_t n_removed, n_kept;
};

/* Remove the results that existed before this `map` started. With
 * keeps_outputs, keep those whose command wrote a per-item output or removed an
 * input. */
int stored_remove_results(const struct cli_mount *m,
			  const struct reuse_view *view, bool keeps_outputs,
			  struct stored_counts *out);

/* Remove the keys that are not in input, whether they have ended or not. A key that
 * is running is only cancelled. */
int stored_remove_keys_not_in_input(const struct cli_mount *m,
				    const struct tasks *input);

#endif
