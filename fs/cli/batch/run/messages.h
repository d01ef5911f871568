/* SPDX-License-Identifier: MIT */
/* The messages that `map` prints on stderr during a batch. core.h decides when. */
#ifndef FS_CLI_BATCH_RUN_MESSAGES_H
#define FS_CLI_BATCH_RUN_MESSAGES_H

#include <jansson.h>

#include "fs/cli/batch/run/core.h"
#include "fs/cli/batch/run/foreign.h"
#include "fs/cli/batch/run/results.h"

/* Set the pointers, which are borrowed, and owes_count. Leave the rest zero. */
struct messages {
	const struct batch *batch;
	struct tracker *tracker;
	struct results *results;
	json_t *barred;	    /* the set of barred nodes reported so far */
	char *quoted_queue; /* the queue's name, for suggested commands */

	bool owes_count; /* the reused results must be reported even if there are none */

	/* No item of the whole input has a result that --fresh must still discard. */
	bool is_refreshed;
	bool has_warned_of_dash;
	size_t n_interrupted, n_lost;
	size_t n_reused; /* as last reported */
	/* Items with lost work since naming_ms, for rate limiting. */
	size_t n_named;
	uint64_t naming_ms;
	bool has_unnamed;
};

/* Explain why the batch is slow. */
void messages_notice(struct messages *m, enum batch_notice notice);

/* Warn once if item is a file that the command would take for an option. */
void messages_check_item(struct messages *m, const char *item);

/* Report the number and age of the reused results, if there is news. */
void messages_reused(struct messages *m);

/* Report lost work: a command was interrupted on node, or a finished task runs
 * again. A dead node may affect thousands of items, so only a few are named in each
 * minute. The summary counts all of them. */
void messages_interrupted(struct messages *m, const struct task *task,
			  const char *node, enum ring_cause cause);
void messages_lost(struct messages *m, const struct task *task,
		   const char *why);

/* Ask the daemon which nodes are barred from the queue, and report each once. */
void messages_barred(struct messages *m);

/* Name those nodes again, after the failed items. */
void messages_rested(struct messages *m);

/* Report a fatal error: the queue has these unfinished keys. */
void messages_foreign_keys(struct messages *m, const struct foreign *keys);

/* Report a fatal error: the batch has no item of the input. */
void messages_unrelated_input(struct messages *m);

/* Report everything noteworthy at the end, except for the failed items of the input. */
void messages_summary(struct messages *m, const struct foreign *failed,
		      const struct foreign *unfinished);

/* Without -S, report that an unnamed batch stays although this run has succeeded. */
void messages_batch_stays(struct messages *m);

/* Report a fatal error: the queue already has task, and no option says what to do.
 * has_added: somebody has submitted it while this run submitted other items. */
void messages_existing_item(struct messages *m, const struct task *task,
			    bool has_added);

/* Report a fatal error: the queue is reserved for another command. */
void messages_other_command(struct messages *m);

/* Return a clause that says how to go on with b. The next call overwrites it. */
const char *messages_how_to_resume(const struct batch *b, bool is_refreshed,
				   bool has_failures);

/* Warn that the queue's limit on attempts overrides --retries 0. */
void messages_attempts_limited(const struct cli *c, const struct batch *b,
			       uint64_t limit);

#endif
