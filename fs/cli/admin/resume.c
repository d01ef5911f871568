/* SPDX-License-Identifier: MIT */
#include "fs/cli/verb.h"

#include <sysexits.h>

static int run(struct cli *c)
{
	int rc = cli_write_ctl(c->m.fd, "resume");

	return rc < 0 ? cli_refused(c->verb, c->m.dir, rc, "") : EX_OK;
}

const struct cli_verb verb_resume = {
	.name = "resume",
	.summary = "end 'drain': own and claim keys again",
	.usage = "[OPTION]...",
	.about = "End 'ringfs drain': this node owns its part of the ring and "
		 "can claim keys again.",
	.status = "0 success",
	.examples = {"ringfs resume", "ringfs resume -m /srv/ring",
		     "ringfs resume && cat status/state"},
	.ring = CLI_ANY_RING,
	.administers = true,
	.run = run,
};
