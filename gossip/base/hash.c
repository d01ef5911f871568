/* SPDX-License-Identifier: MIT */
#include "gossip/base/hash.h"

#define XXH_INLINE_ALL /* for a few bytes, a call takes longer than the hash */
#include <xxhash.h>

#include "gossip/base/util.h"

static uint64_t seed;

/* This runs before main(), so no two threads can race for it. */
__attribute__((constructor)) static void draw_seed(void)
{
	random_fill(&seed, sizeof(seed));
}

uint64_t hash_bytes(const void *bytes, size_t n)
{
	return XXH3_64bits_withSeed(bytes, n, seed);
}

uint64_t hash_number(uint64_t number)
{
	return XXH3_64bits_withSeed(&number, sizeof(number), seed);
}
