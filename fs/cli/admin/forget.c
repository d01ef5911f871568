/* SPDX-License-Identifier: MIT */
#include "fs/cli/verb.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "gossip/base/text.h"
#include "gossip/base/util.h"

#define STEP_MS 50
/* Beyond its lease, a dead member has the second for elections, and waits for others that
 * fell silent with it. */
#define DOWN_MS 3000

static bool is_dead(const struct cli *c, const char *path)
{
	struct text facts = {0};

	cli_read_file(c->m.fd, path, &facts);
	bool is = strstr(facts.base, "\nstate dead\n") != NULL;
	text_finish(&facts);
	return is;
}

/* Return how long a dead member may still have its lease. */
static uint64_t lease_wait_ms(const struct cli *c)
{
	struct text limits = {0};

	cli_read_file(c->m.fd, "status/limits", &limits);
	uint64_t lease_ms = cli_number_in(limits.base, "lease_ms");

	text_finish(&limits);
	return lease_ms + lease_ms / 10 + DOWN_MS;
}

/* A member that died a moment ago may still have its lease: retry until it has
 * run out. */
static int forget(const struct cli *c, const char *name)
{
	char *path = xasprintf("peers/%s", name);
	int rc = unlinkat(c->m.fd, path, 0) < 0 ? -errno : 0;
	uint64_t wait_ms = rc == -EBUSY ? lease_wait_ms(c) : 0;

	for (uint64_t ms = 0; rc == -EBUSY && ms < wait_ms && is_dead(c, path);
	     ms += STEP_MS) {
		poll(NULL, 0, STEP_MS);
		rc = unlinkat(c->m.fd, path, 0) < 0 ? -errno : 0;
	}
	free(path);
	if (rc == 0)
		return EX_OK;
	return cli_refused(c->verb, name, rc,
			   rc == -EBUSY	   ? " (the member is alive)"
			   : rc == -ENOENT ? " (there is no such member)"
					   : "");
}

static void check(const struct cli *c)
{
	for (size_t i = 0; i < c->n; i++)
		if (c->args[i][0] == '\0' || strchr(c->args[i], '/') != NULL)
			cli_usage(c->verb, "'%s': not a valid member name",
				  c->args[i]);
}

static int run(struct cli *c)
{
	return cli_each(c, forget);
}

const struct cli_verb verb_forget = {
	.name = "forget",
	.summary = "forget members that are dead or have left",
	.usage = "[OPTION]... NAME...",
	.about = "Remove members that are dead or have left from the lists of "
		 "all nodes, as 'rm peers/NAME' does. Use this for machines "
		 "that will not come back.",
	.status = "(for several members, the highest) 0 forgotten; 1 there is "
		  "no such member, or it is alive",
	.examples = {"ringfs forget n3", "ringfs forget -m /srv/ring n3 n4",
		     "ringfs members | awk '$2==\"left\" {print $1}' | "
		     "xargs -r ringfs forget"},
	.ring = CLI_ANY_RING,
	.administers = true,
	.least = 1,
	.most = CLI_MANY,
	.what = "the name of a member",
	.check = check,
	.run = run,
};
