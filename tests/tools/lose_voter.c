/* SPDX-License-Identifier: MIT */
/* lose_voter STATE: remove one vote from the snapshot of a stopped node. */
#include "tests/unit/log/lose_voter.h"

int main(int argc, char **argv)
{
	check(argc == 2, "usage: lose_voter STATE");
	lose_voter(argv[1]);
	return 0;
}
