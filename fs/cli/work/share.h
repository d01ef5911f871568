/* SPDX-License-Identifier: MIT */
/* Spreads a small batch over hosts whose pools start at about the same time.
 *
 * The ring serves waiting workers in turn, but the first pool to arrive would
 * take all keys. So a new pool holds at most an equal share of them, until all
 * hosts have workers or SHARE_WAIT_MS have passed. This file does no I/O. */
#ifndef FS_CLI_WORK_SHARE_H
#define FS_CLI_WORK_SHARE_H

#include <stddef.h>
#include <stdint.h>

#define SHARE_WAIT_MS 3000
#define SHARE_POLL_MS 100 /* between two requests for the queue's counts */
#define SHARE_ALL     SIZE_MAX

struct share {
	unsigned n_hosts, n_slots;
	size_t n_keys;
	uint64_t until_ms;
};

struct share share_begin(unsigned n_hosts, unsigned n_slots, uint64_t now_ms);

/* Update the share from the queue's counts: n_keys keys are waiting or running,
 * and n_nodes nodes have workers. */
void share_on_counts(struct share *s, size_t n_keys, size_t n_nodes);

/* Return how many keys the pool may hold. Once the result is SHARE_ALL, it
 * never changes. */
size_t share_limit(const struct share *s, uint64_t now_ms);

#endif
