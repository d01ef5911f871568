/* SPDX-License-Identifier: MIT */
/* Decides whether the output of an ended task is lost, so that its item has to
 * run again. It does no I/O. Both results.c and the simulator call it.
 *
 * A node that is unreachable now may be back in a moment, and it may be this node
 * that is partitioned. So output counts as lost only in these cases:
 *
 * - Its node has answered that data is missing, or is no longer a member.
 * - The ring has evicted its node, and the lease and restart grace are over.
 * - Its node is in the ring, but has sent nothing for that time plus a minute,
 *   as with a hung disk.
 *
 * The wait is at least 10 s, and restarts whenever this node has no quorum. */
#ifndef FS_CLI_BATCH_RUN_LOSSES_H
#define FS_CLI_BATCH_RUN_LOSSES_H

#include "fs/cli/fetch.h"
#include "fs/cli/wait/tasks.h"

/* What this node knows about another node that has failed to send output. */
struct absence_facts {
	uint64_t now_ms;
	bool has_quorum; /* if false, the other members may be outdated */
	uint64_t tolerance_ms;
	bool is_evicted;
	uint64_t since_ms; /* when the other node last failed or returned */
};

/* Set the first two members, and leave the rest zero. */
struct losses {
	struct absence_facts (*look_up)(void *data, const char *node);
	void *data;

	/* Private to losses.c. */
	struct absence *absences; /* at most one for each node */
	size_t n, cap;
};

void losses_finish(struct losses *l);

/* Return the next stage of task, after both of its streams have been fetched:
 *
 *   TASK_COLLECTED  print it; stdout is complete, or another run would not help
 *   TASK_DEFERRED   fetch it again later
 *   TASK_LOST       retry its key
 *   TASK_NEW        submit its key again
 *
 * An item never runs again because of its stderr. */
enum task_stage losses_next_stage(struct losses *l, struct task *task,
				  const struct fetch f[OUTPUT_N_STREAMS]);

#endif
