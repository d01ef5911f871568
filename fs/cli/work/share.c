/* SPDX-License-Identifier: MIT */
#include "fs/cli/work/share.h"

/* The limit is 0 until the first counts arrive. So a host that is seen to have
 * workers has already asked for its whole share. */
struct share share_begin(unsigned n_hosts, unsigned n_slots, uint64_t now_ms)
{
	if (n_hosts <= 1 || n_slots <= 1)
		return (struct share){0};
	return (struct share){n_hosts, n_slots, 0, now_ms + SHARE_WAIT_MS};
}

/* The limit never shrinks, because that would slow down short commands. */
void share_on_counts(struct share *s, size_t n_keys, size_t n_nodes)
{
	if (s->until_ms == 0)
		return;
	size_t n = n_keys > 0 ? (n_keys - 1) / s->n_hosts + 1 : 1;

	if (n > s->n_keys)
		s->n_keys = n;
	if (n_nodes >= s->n_hosts || n >= s->n_slots)
		s->until_ms = 0;
}

size_t share_limit(const struct share *s, uint64_t now_ms)
{
	return now_ms < s->until_ms ? s->n_keys : SHARE_ALL;
}
