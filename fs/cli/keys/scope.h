/* SPDX-License-Identifier: MIT */
/* Helpers with which `list` and `retry` visit all queues. */
#ifndef FS_CLI_KEYS_SCOPE_H
#define FS_CLI_KEYS_SCOPE_H

#include "fs/cli/verb.h"

/* Call visit for the top level, and then for each queue that the user may read, in
 * the order of their names. A negative errno from visit ends this and is returned,
 * except for -ENOENT: a queue may be removed at any time. */
int scope_each_queue(const struct cli_mount *m,
		     int (*visit)(void *data, const struct cli_mount *queue),
		     void *data);

/* If no queue was selected, print to stderr which queues have parked keys. */
void scope_mention_parked(const struct cli *c);

/* The same for unfinished keys, as a remark that the top level is empty. */
void scope_mention_unfinished(const struct cli *c);

#endif
