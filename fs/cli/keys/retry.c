/* SPDX-License-Identifier: MIT */
/* retry: offer parked keys again. */
#include "fs/cli/ctl.h"
#include "fs/cli/verb.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sysexits.h>

/* A daemon of release 1.1.0 has no verb for parked keys alone, but a rename is
 * about just those. It takes a commit for each. */
static int move_each(const struct cli *c)
{
	struct ctl_report report = {.c = c};

	for (size_t i = 0; i < c->n; i++) {
		char *from = cli_path_in("parked", c->args[i]);
		char *to = cli_path_in("recover", c->args[i]);

		if (renameat(c->m.keys_fd, from, c->m.keys_fd, to) < 0 &&
		    errno != ENOENT)
			ctl_report(&report, c->args[i], -errno);
		free(from);
		free(to);
	}
	return ctl_report_end(&report);
}

static bool knows_unpark(const struct cli *c)
{
	struct text empty_batch = {0}, answer = {0};

	text_puts(&empty_batch, "unpark\n");
	int rc = ctl_converse(c->m.keys_fd, &empty_batch, &answer);

	text_finish(&empty_batch);
	text_finish(&answer);
	return rc != -EINVAL;
}

/* A key that was listed may have been retried by somebody else since, and may
 * even be done; or the retry of a cancelled key has taken it out of parked/. */
static int retry_parked(struct cli *c)
{
	int status = ctl_name_all(c, "parked");

	if (status != EX_OK || c->n == 0)
		return status;
	if (!knows_unpark(c))
		return move_each(c);
	return ctl_run(c,
		       &(struct ctl_batch){.word = "unpark", .may_lack = true});
}

static int run(struct cli *c)
{
	if (c->n_given == 0)
		return retry_parked(c);
	return ctl_run(c, &(struct ctl_batch){.word = "retry"});
}

const struct cli_verb verb_retry = {
	.name = "retry",
	.summary = "offer parked keys again",
	.usage = "[OPTION]... [K]...",
	.about =
		"Offer keys again that are parked because they failed too "
		"often, or that are done, in one commit. Their count of "
		"attempts is reset to zero. A delayed key, which waits for its "
		"time or in a queue's back-off, may start now, and keeps its "
		"count. Without K, all parked keys are "
		"offered, and no others, however many machines do this at "
		"once. 'ringfs show K' says why a key is parked.",
	.status =
		"(for several keys, the highest) 0 offered; 1 there is no such "
		"key, or it is not parked, done or delayed; 75 try again "
		"(there is "
		"no majority, or the outcome is unknown: check the key first)",
	.examples = {"ringfs retry", "ringfs show order-42 | grep error",
		     "ls parked | grep ^thumb- | ringfs retry -"},
	.ring = CLI_ANY_RING,
	.queue = CLI_QUEUE_EXISTS,
	.arguments = CLI_KEYS_OR_STDIN,
	.most = CLI_MANY,
	.may_lack = true,
	.run = run,
};
