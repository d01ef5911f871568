/* SPDX-License-Identifier: MIT */
/* What `list` and `retry` do beyond the chosen queue. */
#ifndef FS_CLI_KEYS_SCOPE_H
#define FS_CLI_KEYS_SCOPE_H

#include "fs/cli/verb.h"

/* Call visit for the top level, and then for each queue that the user may read, in
 * the order of their names. A negative errno from visit ends this and is returned,
 * except for -ENOENT: a queue may be removed at any time. */
int scope_each_queue(const struct cli_mount *m,
		     int (*visit)(void *data, const struct cli_mount *queue),
		     void *data);

/* If c is about the top level, name the queues that have parked keys on stderr. */
void scope_mention_parked(const struct cli *c);

#endif
