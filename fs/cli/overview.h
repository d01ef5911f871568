/* SPDX-License-Identifier: MIT */
/* Formats status/json for people: tables of queues, cron jobs and shards. */
#ifndef FS_CLI_OVERVIEW_H
#define FS_CLI_OVERVIEW_H

#include <jansson.h>

struct text;

/* Return the document's queues as a new array, in which all batch queues
 * without workers are merged into one element. json_decref() releases it. */
json_t *overview_fold_batches(const json_t *document);

/* Return a count of the whole cluster, such as "parked", without the keys that are left
 * in batch queues without workers. */
long long overview_total(const json_t *document, const char *count);

/* Return up to `most` of queues as a new array, chosen as for the table below.
 * json_decref() releases it. */
json_t *overview_select_queues(const json_t *queues, size_t most);

/* Append a table with one row per queue, up to `most` rows. Queues with more
 * unfinished keys are preferred. */
void overview_put_queues(const json_t *queues, size_t most, struct text *out);

/* Append a table of up to `most` cron jobs that are not retired. Those that need attention
 * are preferred. Returns false, and appends nothing, if there are none. */
bool overview_put_cron(const json_t *document, size_t most, struct text *out);

/* Append a heading and a table for a queue with spread=even: the shards per
 * node, which are moving, and why. Lists up to `most` nodes, starting with
 * those that have a reason. */
void overview_put_shards(const json_t *queue, size_t most, struct text *out);

#endif
