/* SPDX-License-Identifier: MIT */
/* Reads the record of ended keys, through the requests `ends` and `all-ends` of ctl
 * (fs/README.md). The daemon fills its gaps from other members and from done/.
 * Thread: the main one. */
#ifndef FS_CLI_ENDED_KEYS_H
#define FS_CLI_ENDED_KEYS_H

#include <jansson.h>

#include "gossip/base/text.h"
#include "ring/ring.h"

#define ENDED_KEYS_NAMES_BYTES (192 << 10) /* the limit of one query's names */

/* The strings are empty where there is no value. */
struct ended_key {
	char item[RING_ITEM_MAX + 1];
	char queue[RING_NAME_MAX + 1]; /* only with is_for_all_queues */
	char state[16], result[16], cause[32];
	char node[RING_NAME_MAX + 1], group[RING_NAME_MAX + 1];
	char error[RING_ERROR_MAX + 1];
	uint64_t n_attempts, claimed_us, began_us, ended_us;
	uint64_t closer, failed_us; /* see struct ring_end */
};

/* A period in which keys may have ended unrecorded. after_us is 0 if the record begins
 * with it, and until_us is 0 if it still lasts. */
struct ended_gap {
	uint64_t after_us, until_us;
};

struct ended_query {
	struct text names; /* see ended_keys_select(); empty: all keys */
	uint64_t since_us;
	/* The caller needs only the newest end of each name, and the gaps after it. */
	bool is_newest;
	/* Search the top level, and each queue that the user may read, except a batch's own.
	 * keys_dir must then be that of the top level, and at most one name selected. */
	bool is_for_all_queues;
	uint64_t end_ms; /* the deadline, by boot_ms(); 0: none */
	/* Ends and gaps arrive in the order of the log. */
	void (*on_end)(void *data, const struct ended_key *key);
	void (*on_gap)(void *data, struct ended_gap gap);
	/* A selected key exists, and has not ended. May be NULL. */
	void (*on_exists)(void *data, const char *name);
	void *data;
};

struct record;

/* Decode a record `key` of the daemon. */
void ended_keys_parse(const struct record *r, struct ended_key *key);

void ended_keys_select(struct ended_query *q, const char *item);

/* Run q for the queue whose directory is keys_dir, and free q->names. Returns 0 or a
 * negative errno, after which the results are incomplete: -ETIMEDOUT at the deadline, or
 * -EAGAIN if the daemon was upgraded. */
int ended_keys_read(const char *keys_dir, struct ended_query *q);

/* Append a time in UTC, or "-" for 0. */
void ended_keys_put_time(uint64_t us, struct text *out);
/* Append a sentence about gap, without a full stop. */
void ended_keys_put_gap(struct ended_gap gap, struct text *out);

/* Return a new object with the fields of `list --json`, and the other times. queue is
 * NULL for the top level. */
json_t *ended_keys_json(const struct ended_key *key, const char *queue);

#endif
