/* SPDX-License-Identifier: MIT */
/* retry: offer parked keys again. */
#include "fs/cli/ctl.h"
#include "fs/cli/verb.h"

#include <sysexits.h>

static int run(struct cli *c)
{
	int status = c->n_given == 0 ? ctl_name_all(c, "parked") : EX_OK;

	if (status != EX_OK)
		return status;
	/* The retry of a cancelled key takes others out of parked/. */
	return ctl_run(c, &(struct ctl_batch){.word = "retry",
					      .may_lack = c->n_given == 0});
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
		"offered. 'ringfs show K' says why a key is parked.",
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
