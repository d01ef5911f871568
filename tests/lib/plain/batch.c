/* SPDX-License-Identifier: MIT */
/* Stands in for fs/cli/batch/ in build/plain/ringfs: its subcommands fail, and there are no
 * other hosts. */
#include "fs/cli/batch/batch.h"

#include <stdlib.h>

#pragma GCC diagnostic ignored "-Wunused-parameter"

static int refuse(int argc, char **argv)
{
	cli_usage(argv[0], "this program was linked without the batch runner");
}

const struct cli_verb verb_map = {.name = "map", .main = refuse};
const struct cli_verb verb_up = {.name = "up", .main = refuse};
const struct cli_verb verb_down = {.name = "down", .main = refuse};
const struct cli_verb verb_agent = {.name = "agent", .main = refuse};
const struct cli_verb verb_survey = {.name = "survey", .main = refuse};

char *standing_state(void)
{
	return NULL;
}

bool survey_init(struct survey *s, const struct cli *c)
{
	return false;
}

/* These are called only if survey_init() has returned true. */

void survey_finish(struct survey *s)
{
	abort();
}

int survey_read(struct survey *s)
{
	abort();
}

void survey_put_table(const struct survey *s, struct text *out)
{
	abort();
}
