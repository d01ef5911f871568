/* SPDX-License-Identifier: MIT */
/* migrate: convert the state directory of a stopped node from the release before 1.0.0
 * (commit a6dedb8). */
#include "fs/cli/verb.h"

#include <errno.h>
#include <stdio.h>
#include <sysexits.h>

#include "fs/daemon/exitcode.h"
#include "fs/daemon/state/migrate.h"

static const char *state_dir;

static const struct cli_option options[] = {
	{"state", .value = "DIR", .text = &state_dir,
	 .help = "the state directory of the node"},
	{0}};

static void check(const struct cli *c)
{
	if (state_dir == NULL || state_dir[0] == '\0')
		cli_usage(c->verb, "--state DIR is missing");
}

static int run(struct cli *c)
{
	char errmsg[RING_ERRMSG_SIZE];
	struct state_migration m;
	int rc = state_migrate(state_dir, &m, errmsg);

	if (rc != 0) {
		cli_say(c->verb, "%s", errmsg);
		return rc == -ELIBACC ? EX_UNAVAILABLE : exitcode_of(rc);
	}
	if (!m.was_needed) {
		printf("'%s' needs no migration\n", state_dir);
		return EX_OK;
	}
	if (m.has_lost_members)
		cli_say(c->verb, "the list of members is damaged; start this "
				 "node with --join");
	printf("migrated: %s\n", state_dir);
	if (!m.was_resumed)
		printf("keys: %zu\npeers: %zu\n", m.n_keys, m.n_members);
	printf("original: %s/" STATE_ORIGINAL "\n", state_dir);
	return EX_OK;
}

const struct cli_verb verb_migrate = {
	.name = "migrate",
	.summary = "convert a state directory from before 1.0.0",
	.usage = "--state DIR",
	.about =
		"Convert the state of a node of the release before 1.0.0 "
		"(a6dedb8), with its keys, notes, tokens, settings and peers. "
		"The original is kept in DIR/" STATE_ORIGINAL ". If the "
		"command is interrupted, run it again. It needs the library "
		"liblmdb.\n"
		"Stop all nodes of the cluster, convert the state of each, and "
		"start them again. Nodes of the two releases do not talk to "
		"each other.",
	.options = options,
	.status = "0 the state was converted, or needs no conversion; 64 usage "
		  "error; 69 liblmdb is missing; 71 system error, such as a "
		  "full disk; 77 permission denied; 78 the daemon is running, "
		  "or the state is damaged or missing.",
	.examples = {"ringfs migrate --state /var/lib/ringfs",
		     "sudo -u ring ringfs migrate --state /srv/ring.state",
		     "ssh n2 ringfs migrate --state /var/lib/ringfs"},
	.check = check,
	.run = run,
};
