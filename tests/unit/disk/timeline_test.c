/* SPDX-License-Identifier: MIT */
/* Timelines, against whole logs. */
#include "ring/disk/timeline.h"

#include <string.h>

#include "gossip/base/random.h"
#include "tests/unit/check.h"

#define ENTRIES 24
#define ROUNDS	20000

static struct random dice;

static unsigned below(unsigned n)
{
	return (unsigned)(random_next(&dice) % n);
}

/* Give terms to the entries from first on. */
static void grow(uint64_t log[ENTRIES], unsigned first)
{
	for (unsigned i = first; i < ENTRIES; i++)
		log[i] = log[i - 1] + (below(4) == 0 ? 1 + below(2) : 0);
}

/* With has_gaps, the server has got some entries in snapshots. */
static struct timeline_terms apply(const uint64_t log[ENTRIES], unsigned last,
				   bool has_gaps)
{
	struct timeline_terms t = {0};

	for (unsigned i = 1; i <= last; i++)
		if (!has_gaps || below(3) > 0)
			timeline_add(&t, i, log[i]);
	return t;
}

static void test_forks(void)
{
	for (unsigned round = 0; round < ROUNDS; round++) {
		uint64_t a[ENTRIES] = {2};
		uint64_t b[ENTRIES];
		const unsigned n_a = below(ENTRIES);
		const unsigned n_b = below(ENTRIES);
		const bool has_gaps = below(2);

		grow(a, 1);
		memcpy(b, a, sizeof(b));
		grow(b, 1 + below(ENTRIES));
		const struct timeline_terms x = apply(a, n_a, has_gaps);
		const struct timeline_terms y = apply(b, n_b, has_gaps);
		const struct timeline_terms same = apply(a, n_b, has_gaps);
		const size_t n = (n_a < n_b ? n_a : n_b) + 1;
		const bool differs = memcmp(a, b, n * sizeof(a[0])) != 0;

		check(!timeline_is_fork(&x, &same), "round %u", round);
		check(timeline_is_fork(&x, &y) == timeline_is_fork(&y, &x),
		      "round %u", round);
		check(has_gaps || timeline_is_fork(&x, &y) == differs,
		      "round %u", round);
	}
	ok("holes 21: logs with different terms at one index count as forked, "
	   "but prefixes of one log do not");
}

static void test_same_term(void)
{
	struct timeline_terms a = {0};

	timeline_add(&a, 5, 3);
	struct timeline_terms b = a;

	a.at[0].sum = 1;
	check(!timeline_is_fork(&a, &b), "one sum is unknown");
	b.at[0].sum = 2;
	check(timeline_is_fork(&a, &b), "two leaders");
	ok("two leaders of one term are told apart by their first commands");
}

static void test_bytes(void)
{
	struct timeline t = {.generation = 7, .servers[3] = {4, 5}};
	struct timeline back = {0};
	struct buf b = {0};

	for (uint64_t i = 1; i <= TIMELINE_TERMS + 2; i++)
		timeline_add(&t.terms, 2 * i, i);
	check_int(t.terms.at[0].term, 3);
	timeline_put(&b, &t);
	for (size_t n = 0; n <= b.len; n++) {
		struct bytes_in in = bytes_in_of(b.base, n);

		timeline_get(&in, &back);
		check(in.bad == (n < b.len), "%zu bytes", n);
	}
	check(back.generation == 7 && back.servers[3].index == 5 &&
		      back.terms.n == TIMELINE_TERMS &&
		      memcmp(back.terms.at, t.terms.at, sizeof(t.terms.at)) ==
			      0,
	      "it differs");
	free(b.base);
	ok("the newest terms are kept, and a truncated timeline is rejected");
}

int main(int argc, char **argv)
{
	dice.state = check_seed(argc, argv);
	test_forks();
	test_same_term();
	test_bytes();
	return 0;
}
