/* SPDX-License-Identifier: MIT */
#include "fs/output/attempt.h"

#include "ring/queues.h"

static bool is_running(const struct ring_key *key, uint32_t attempt)
{
	return ring_key_is_running(key) && attempt == ring_key_attempt(key);
}

uint32_t output_latest(const struct ring_key *key)
{
	struct ring_attempt history[RING_HISTORY_MAX];
	size_t n = ring_key_history(key, history);

	if (ring_key_is_running(key))
		return ring_key_attempt(key);
	while (n > 0 && history[n - 1].number == 0)
		n--;
	return n > 0 ? history[n - 1].number : 0;
}

uint32_t output_node_of(const struct ring_key *key, uint32_t attempt)
{
	struct ring_attempt history[RING_HISTORY_MAX];

	if (is_running(key, attempt))
		return key->holder;
	for (size_t i = ring_key_history(key, history); i > 0; i--)
		if (attempt != 0 && history[i - 1].number == attempt)
			return history[i - 1].node;
	return RING_NONE;
}
