/* SPDX-License-Identifier: MIT */
/* Helpers with which subcommands visit all queues, and point users to the right one. */
#ifndef FS_CLI_SCOPE_H
#define FS_CLI_SCOPE_H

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

/* If no queue was selected, and there are any, say that they were left out. */
void scope_mention_queues(const struct cli *c);

/* If no queue was selected, print to stderr in which queues key is or has ended. */
void scope_mention_key(const struct cli *c, const char *key);

/* The same without a search of the ended keys, which can take seconds. */
void scope_mention_existing_key(const struct cli *c, const char *key);

/* Return " -Q QUEUE" for a command that a message suggests, or "" if queue is NULL.
 * free() releases it. */
char *scope_option(const char *queue);

#endif
