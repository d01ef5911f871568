/* SPDX-License-Identifier: MIT */
/* Failures: how often a key was worked on in vain, and why the last time.
 *
 * It counts as a failure if a node gives a key back, or dies while it works on
 * it; but not if the key was merely offered to the node, or asked back from it.
 * If the key was worked on for an hour, there was some progress, and the count
 * begins anew. When the count reaches max_attempts the key is parked, so that a
 * key that kills its machine does not go on to the next machine for ever. */
#include "ring/machine/machine_impl.h"

#include <string.h>

#include "gossip/base/mem.h"

#define LONG_MS	       3600000
#define BACKOFF_MS     1000u
#define BACKOFF_MAX_MS 60000u

void fail_set_error(struct ring_key *key, const void *text, size_t len)
{
	free(key->error);
	key->error = NULL;
	if (len == 0)
		return;
	key->error = xmalloc(len + 1);
	memcpy(key->error, text, len);
	key->error[len] = '\0';
}

void fail_count(const struct machine *k, struct ring_key *key, const void *why,
		size_t len)
{
	if (k->now_ms - key->since_ms >= LONG_MS)
		key->attempts = 0;
	if (key->attempts < UINT16_MAX)
		key->attempts++;
	fail_set_error(key, why, len);
}

bool fail_is_last(const struct machine *k, const struct ring_key *key)
{
	return key->attempts >= k->settings.max_attempts;
}

/* Get the back-off after that many failures: 1, 2, 4 ... s, at most a
 * minute. */
uint32_t fail_backoff_ms(unsigned failures)
{
	if (failures == 0)
		return 0;
	return failures <= 6 ? BACKOFF_MS << (failures - 1) : BACKOFF_MAX_MS;
}
