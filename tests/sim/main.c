/* SPDX-License-Identifier: MIT */
/* sim [--seed N] < SCRIPT
 * sim [--seed N] measure NAME [ARG...]
 * sim nodes ...			see node_main.c
 * sim batch ...			see batch/main.c
 * sim [--seed N] work ...		see node_work.c
 * sim [--seed N] reach ...		see node_reach.c
 * sim [--seed N] detour ...		see node_detour.c
 * sim [--seed N] burst		see node_burst.c
 * sim [--seed N] flow ...		see node_flow.c
 * sim [--seed N] stall ...		see node_stall.c
 * sim [--seed N] voters ...		see node_voters.c
 * sim [--seed N] bootstrap ...	see bootstrap.c
 * sim [--seed N] queue < SCRIPT	see queue/script.c
 *
 * The seed may also come from $SEED; without either it is 1. --log, after the seed,
 * prints the events of whole nodes. A failed run prints how to repeat it. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/batch/main.h"
#include "tests/sim/bootstrap.h"
#include "tests/sim/node_burst.h"
#include "tests/sim/node_flow.h"
#include "tests/sim/node_stall.h"
#include "tests/sim/node_voters.h"
#include "tests/sim/queue/queue.h"
#include "tests/sim/replay.h"

static int usage(void)
{
	fputs("usage: sim [--seed N] < SCRIPT\n"
	      "       sim [--seed N] measure probe|detect|spread|storm|bytes|"
	      "big|\n"
	      "                              stop|deaf|slow|oneway|stopped|"
	      "heal|values [ARG...]\n"
	      "       sim nodes ...\n"
	      "       sim batch ...\n"
	      "       sim [--seed N] work ...\n"
	      "       sim [--seed N] reach ...\n"
	      "       sim [--seed N] detour ...\n"
	      "       sim [--seed N] burst\n"
	      "       sim [--seed N] flow ...\n"
	      "       sim [--seed N] stall ...\n"
	      "       sim [--seed N] voters ...\n"
	      "       sim [--seed N] bootstrap ...\n"
	      "       sim [--seed N] queue < SCRIPT\n",
	      stderr);
	return 64;
}

static void set_replay(uint64_t seed, int argc, char **argv)
{
	bool reads_script = argc == 1 || strcmp(argv[1], "queue") == 0;
	char head[64];

	snprintf(head, sizeof(head), "--seed %" PRIu64 " --log", seed);
	replay_set(head, argc - 1, argv + 1, reads_script ? "<SCRIPT" : "");
}

int main(int argc, char **argv)
{
	const char *given = getenv("SEED");
	uint64_t seed = given != NULL ? strtoull(given, NULL, 0) : 1;
	struct sim sim;

	replay_init();
	if (argc > 1 && strcmp(argv[1], "nodes") == 0)
		return nodes_main(argc - 1, argv + 1);
	if (argc > 1 && strcmp(argv[1], "batch") == 0)
		return batch_main(argc - 1, argv + 1);
	if (argc > 2 && strcmp(argv[1], "--seed") == 0) {
		seed = strtoull(argv[2], NULL, 0);
		argc -= 2;
		argv += 2;
	}
	if (argc > 1 && strcmp(argv[1], "--log") == 0) {
		world.log = true;
		argc--;
		argv++;
	}
	set_replay(seed, argc, argv);
	if (argc > 1 && strcmp(argv[1], "work") == 0)
		return work_main(seed, argc - 1, argv + 1);
	if (argc > 1 && strcmp(argv[1], "reach") == 0)
		return reach_main(seed, argc - 1, argv + 1);
	if (argc > 1 && strcmp(argv[1], "detour") == 0)
		return detour_main(seed, argc - 1, argv + 1);
	if (argc > 1 && strcmp(argv[1], "burst") == 0)
		return burst_main(seed, argc - 1);
	if (argc > 1 && strcmp(argv[1], "flow") == 0)
		return flow_main(seed, argc - 1, argv + 1);
	if (argc > 1 && strcmp(argv[1], "stall") == 0)
		return stall_main(seed, argc - 1, argv + 1);
	if (argc > 1 && strcmp(argv[1], "voters") == 0)
		return voters_main(seed, argc - 1, argv + 1);
	if (argc > 1 && strcmp(argv[1], "bootstrap") == 0)
		return bootstrap_main(seed, argc - 1, argv + 1);
	if (argc > 1 && strcmp(argv[1], "queue") == 0)
		return queue_main(seed, argc - 1, argv + 1);
	if (argc > 2 && strcmp(argv[1], "measure") == 0)
		return measure(seed, argc - 2, argv + 2) ? 0 : usage();
	if (argc > 1)
		return usage();
	sim_init(&sim, seed, &swim_lan);
	int rc = script_run(&sim, stdin);
	sim_finish(&sim);
	return rc;
}
