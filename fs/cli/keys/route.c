/* SPDX-License-Identifier: MIT */
#include "fs/cli/verb.h"

#include <stdio.h>
#include <sysexits.h>

#include "gossip/base/text.h"

static int run(struct cli *c)
{
	struct text name = {0};
	int rc = cli_read_place(&c->m, c->m.keys_fd, c->args[0], &name);

	if (rc == 0) {
		cli_print_name(name.base, name.len);
		putchar('\n');
	}
	text_finish(&name);
	return rc == 0 ? EX_OK : cli_refused(c->verb, c->args[0], rc, "");
}

const struct cli_verb verb_route = {
	.name = "route",
	.summary = "print the ring owner of a key",
	.usage = "[OPTION]... K",
	.about = "Print the ring owner of K, whether K is claimed or not. In a "
		 "queue, print the node that holds K.",
	.status = "0 success; 1 K has no ring owner",
	.examples = {"ringfs route order-42",
		     "ssh \"$(ringfs route order-42)\" ship order-42",
		     "ringfs route -m /srv/ring -- -odd-name-"},
	.ring = CLI_ANY_RING,
	.queue = CLI_QUEUE_EXISTS,
	.arguments = CLI_KEYS,
	.most = 1,
	.run = run,
};
