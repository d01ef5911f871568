/* SPDX-License-Identifier: MIT */
/* The queue of a batch that -Q does not name. Each run gets a new one:
 *
 *   PROGRAM-SERIES-ID
 *
 * ID is random. SERIES is a hash of the command, the user, the directory and the
 * machine. It only limits how many abandoned batches a repeated command leaves
 * (hosts/series.h). */
#ifndef FS_CLI_BATCH_RUN_UNNAMED_H
#define FS_CLI_BATCH_RUN_UNNAMED_H

#include "fs/cli/batch/run/template.h"
#include "fs/cli/verb.h"

/* Return a new name. free() releases it. */
char *unnamed_create_name(const struct cli *c, const struct template *t);

/* Exit with status 64 unless the queue of c exists, and is such a batch. */
void unnamed_check(const struct cli *c);

/* Lock the queue of c until this process exits. Call this before marking the queue as
 * a batch. */
void unnamed_enter(const struct cli *c);

/* Remove the surplus batches of the series to which the queue of c belongs. */
void unnamed_remove_surplus(const struct cli *c);

/* Remove the queue of c and its output, unless another `map` on this node uses it.
 * Unless has_failures is set, it also stays if it has a key that is not done. */
void unnamed_remove(const struct cli *c, bool has_failures);

#endif
