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
	bool is_local; /* it ran on this node */
	bool has_failed;
	struct fingerprint files;
};

/* Return the time in a line `NAME SECONDS.MICROSECONDS` of facts, or 0. */
uint64_t stored_time(const char *facts, const char *name);

/* -ENOENT: the key is no longer in folder. */
int stored_read(const struct cli_mount *m, const char *folder, const char *key,
		struct stored_result *out);

/* Changes of keys, which are sent together. A zeroed one is empty. */
struct stored_changes {
	struct text records;
	size_t n;
};

/* word is a command of `ctl`. token may be 0, and fingerprint NULL. */
void stored_add_change(struct stored_changes *c, const char *word,
		       const char *key, uint64_t token,
		       const char *fingerprint);

/* Send the changes, and empty c. It is no error if another machine was faster. */
int stored_send(const struct cli_mount *m, struct stored_changes *c);

struct stored_counts {
	size_t n_forgotten, n_kept;
};

/* Remove the results for which rule_is_earlier(). With keeps_outputs, keep those for
 * which rule_has_output() or rule_has_removed(). */
int stored_forget(const struct cli_mount *m, const struct reuse_view *view,
		  bool keeps_outputs, struct stored_counts *out);

/* Remove the keys that are not in input, whether they have ended or not. A key that
 * is running is only cancelled. */
int stored_drop_others(const struct cli_mount *m, const struct tasks *input);

#endif
