/* SPDX-License-Identifier: MIT */
/* The whole cluster for people, from status/json: its word, and tables of queues
 * and shards. A daemon of an older release has no queues, so their tables are
 * left out. */
#ifndef FS_CLI_OVERVIEW_H
#define FS_CLI_OVERVIEW_H

#include <jansson.h>
#include <stdbool.h>

struct text;

/* Get the word of `ringfs status`: ok, degraded or isolated. */
const char *overview_word(const json_t *document);

/* Add "; NAME WORD" for each member that is missing or partly reachable. */
void overview_put_missing(const json_t *document, struct text *out);

/* Add what is wrong with clocks and disks, each after a semicolon. Returns
 * whether there is anything. */
bool overview_put_warnings(const json_t *document, struct text *out);

/* Give the queues of the document as a new array, in which those of batches
 * without workers are one; json_decref() releases it. */
json_t *overview_fold_batches(const json_t *document);

/* Add a table with a row for each queue. Of more than most queues, it has those
 * with the most unfinished keys. */
void overview_put_queues(const json_t *queues, size_t most, struct text *out);

/* Add a heading and a table for a queue with spread=even: which node has how
 * many shards, what moves, and why. At most most nodes are listed, those that
 * have a reason first. */
void overview_put_shards(const json_t *queue, size_t most, struct text *out);

#endif
