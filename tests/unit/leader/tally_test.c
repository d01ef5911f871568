/* SPDX-License-Identifier: MIT */
/* Whose state hashes decide which nodes have diverged. */
#include "ring/leader/tally.h"
#include "tests/unit/check.h"

enum {
	GOOD = 1,
	BAD
};

static void add(struct hash_tally *t, uint8_t node, uint64_t hash,
		bool is_voter)
{
	tally_add(t, &(struct tally_answer){{{node}}, hash, is_voter});
}

int main(void)
{
	const struct message_verdict none = {0};
	struct hash_tally t = {.n_voters = 4};

	add(&t, 1, BAD, true);
	add(&t, 2, GOOD, true);
	add(&t, 3, GOOD, true);
	check_int(tally_judge(&t, &none).is_tie, true);
	ok("half of the voters are not a majority");

	add(&t, 3, GOOD, true);
	for (uint8_t node = 10; node < 200; node++)
		add(&t, node, GOOD, false);
	const struct message_verdict tie = tally_judge(&t, &none);

	check_int(tie.is_tie, true);
	ok("repeated answers and those of other nodes are not votes");

	add(&t, 4, GOOD, true);
	const struct message_verdict v = tally_judge(&t, &tie);

	check(!v.is_tie && v.n == 1 && v.nodes[0].id.b[0] == 1,
	      "the leader is named");
	ok("a voter counts even after many other answers");

	t = (struct hash_tally){.n_voters = 1};
	add(&t, 4, GOOD, true);
	check_int(tally_judge(&t, &v).n, 1);
	check_int(tally_judge(&t, &tie).n, 0);
	ok("a node that stops answering stays listed as diverged, unless the "
	   "vote was a tie");
	return 0;
}
