/* SPDX-License-Identifier: MIT */
/* Which nodes a report stands for. tests/sim/bootstrap.c tests the vote. */
#include "gossip/bootstrap/core.h"

#include "tests/unit/check.h"

static uint64_t hash_after_round(struct bootstrap *b, uint64_t list_hash,
				 enum bootstrap_result other)
{
	size_t who = 0;

	bootstrap_begin(b, list_hash);
	const struct bootstrap_answer answers[] = {
		{BOOTSTRAP_EMPTY, b->self},
		{other, {.id = {{2}}, .process = 2}}};

	bootstrap_decide(b, answers, 2, &who);
	return b->self.nodes_hash;
}

int main(void)
{
	struct bootstrap b = {.self = {.id = {{1}}, .process = 1}};

	check_int(hash_after_round(&b, 7, BOOTSTRAP_SILENT), 0);
	uint64_t hash = hash_after_round(&b, 7, BOOTSTRAP_EMPTY);

	check(hash != 0, "all have answered");
	check_int(hash_after_round(&b, 7, BOOTSTRAP_SILENT), hash);
	ok("one lost answer does not make a node disagree with the others");

	check_int(hash_after_round(&b, 8, BOOTSTRAP_SILENT), 0);
	ok("after its join list changes, a node agrees with no other until all "
	   "addresses answer");
	return 0;
}
