/* SPDX-License-Identifier: MIT */
/* `ringfs up` and `ringfs down` start and stop a long-lived ring, on this
 * machine or on other hosts over ssh. */
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <libgen.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/batch/batch.h"
#include "fs/cli/batch/hosts/fleet.h"
#include "fs/cli/batch/hosts/instance.h"
#include "fs/cli/batch/hosts/standing.h"
#include "fs/cli/nodes.h"
#include "fs/cli/verb.h"
#include "fs/daemon/state/absent.h"

static struct logins logins;
static bool removes, is_forced;
static const char *batch;

static int run_fleet(const struct cli *c, struct fleet *f)
{
	for (size_t i = 0; i < c->n; i++)
		logins_add(&logins, c->verb, c->args[i]);
	if (c->n == 0)
		logins_add(&logins, c->verb, ":");
	f->verb = c->verb;
	f->logins = &logins;
	f->dir_id = batch != NULL ? batch : "up";
	return fleet_run(f);
}

/* Return the width of the column with the hosts. */
static int host_width(void)
{
	size_t width = 0;

	for (size_t i = 0; i < logins.n; i++)
		if (strlen(logins.at[i].host) > width)
			width = strlen(logins.at[i].host);
	return (int)width;
}

/* ---- up ---- */

static const struct cli_option up_options[] = {LOGINS_SSH(logins),
					       LOGINS_PORT(logins),
					       LOGINS_OUTAGE(logins),
					       {0}};

static const char *role_of(const struct node_facts *node)
{
	for (size_t v = 0; v < node->n_voters; v++)
		if (strcmp(node->voters[v], node->name) == 0)
			return "voter";
	return node->is_client ? "client" : "standby";
}

static void print_nodes(const struct cli *c, const struct plan *p)
{
	const char *only_voter = NULL;

	for (size_t i = 0; i < p->n_hosts; i++) {
		const struct report *r = &p->hosts[i].report;

		if (p->hosts[i].why[0] != '\0' || !r->own.is_ready)
			continue;
		if (c->n > 0)
			printf("%-*s  %-7s  ", host_width(), logins.at[i].host,
			       role_of(&r->own));
		cli_print_name(r->mount, strlen(r->mount));
		putchar('\n');
		if (r->own.is_client && r->own.n_voters == 1)
			only_voter = r->own.voters[0];
	}
	if (only_voter != NULL)
		cli_say(c->verb,
			"the loss of %s stops this ring; with a third host the "
			"ring survives the loss of any one host",
			only_voter);
}

static bool is_up_mount(const char *dir)
{
	return dir != NULL && (fnmatch("*/ringfs-up/*/mnt", dir, 0) == 0 ||
			       fnmatch("*/ringfs-*-up/mnt", dir, 0) == 0);
}

/* Return why the caller cannot use the ring at m, as a negative errno, or 0. A daemon
 * that does not answer is not asked again. */
static int check_mounted(const struct cli_mount *m)
{
	struct text state = {0};
	const int rc = nodes_read_file(m, "status/state", NODES_ASK_MS, &state);

	text_finish(&state);
	if (rc == 0 && faccessat(m->fd, "ctl", W_OK, AT_EACCESS) < 0 &&
	    errno == EACCES)
		return -EACCES;
	return rc;
}

static int print_mounted(const struct cli *c)
{
	char *dir = xstrdup(c->m.dir);

	if (is_up_mount(dir) && instance_is_orphan(dirname(dir))) {
		char *advice = standing_orphan_advice(dir);

		cli_say(c->verb, "warning: %s", advice);
		free(advice);
	}
	free(dir);
	puts(c->m.dir);
	return EX_OK;
}

/* Warn if this machine is already set up for another node. `up` starts a
 * separate ring, in which the jobs that node has finished would run again. */
static void warn_of_other_node(const struct cli *c)
{
	char *standing = standing_state();
	char *advice = standing == NULL ? absent_advice() : NULL;

	if (advice != NULL)
		cli_say(c->verb,
			"warning: starting a separate ring, although %s",
			advice);
	free(advice);
	free(standing);
}

static int run_up(struct cli *c)
{
	struct fleet f = {.job.goal = GOAL_UP};

	/* If the machine is set up for a ring, only print its mount point. But
	 * if $RINGFS names the mount of `up` itself, go on, because `down` may
	 * have stopped it. Also go on if that mount has lost its daemon. */
	if (c->n == 0 && !is_up_mount(getenv("RINGFS")) &&
	    cli_mount_is_expected()) {
		const int found = cli_mount_find(c->verb, NULL, &c->m);

		if (found != EX_OK)
			return found;
		const int rc = check_mounted(&c->m);

		if (rc == -EACCES)
			return cli_refused(c->verb, c->m.dir, rc,
					   "; for a separate ring of your own, "
					   "run 'ringfs up :'");
		if (rc != -ENOTCONN)
			return print_mounted(c);
		if (!standing_mounts_at(c->m.dir))
			return cli_refused(c->verb, c->m.dir, -ENOTCONN, "");
		cli_mount_finish(&c->m);
	}
	if (c->n == 0)
		warn_of_other_node(c);
	int status = run_fleet(c, &f);

	print_nodes(c, &f.plan);
	fleet_finish(&f);
	return status;
}

const struct cli_verb verb_up = {
	.name = "up",
	.summary = "start a ring for this user, here or on hosts by ssh",
	.usage = "[OPTION]... [HOST]...",
	.about = "Without a HOST, start a single-node ring on this machine and "
		 "print its mount point. If a ring is already mounted, only "
		 "print its mount point.\n"
		 "With hosts, start a long-lived ring on them; ':' is this "
		 "machine. The hosts need ssh and FUSE, but neither ringfs nor "
		 "root. Run the command again to restart stopped nodes, add "
		 "new hosts and upgrade old nodes.",
	.options = up_options,
	.status = "0 the ring is ready, on all hosts; 1 a host cannot take "
		  "part: stderr says why; 64 usage error; 69 the ring that "
		  "this machine is set up for is not running; 77 you may not "
		  "use that ring.",
	.examples = {"ringfs up", "ringfs up : n2 n3",
		     "ringfs up --ssh 'ssh -J gate' n1 n2 n3"},
	.most = CLI_MANY,
	.run = run_up,
};

/* ---- down ---- */

static const struct cli_option down_options[] = {
	{"remove", .flag = &removes,
	 .help = "also remove the state directories and everything else that "
		 "'up' created"},
	{"force", .flag = &is_forced,
	 .help = "with --remove: even if keys are unfinished, or a minority "
		 "of the voters is stopped"},
	{"batch", .value = "NAME", .text = &batch,
	 .help = "remove the 'map -S' batch with this ID, and its results"},
	LOGINS_SSH(logins),
	{0}};

static void check_down(const struct cli *c)
{
	if (is_forced && !removes)
		cli_usage(c->verb, "--force needs --remove");
	if (batch != NULL && (strlen(batch) != FLEET_NAME_SIZE - 1 ||
			      batch[strspn(batch, "0123456789abcdef")] != '\0'))
		cli_usage(c->verb, "--batch %s: must be 12 hexadecimal digits",
			  batch);
}

static int run_down(struct cli *c)
{
	struct fleet f = {.job.goal = removes ? GOAL_REMOVE : GOAL_STOP,
			  .plan.is_forced = is_forced};

	if (batch != NULL)
		f.job.goal = GOAL_DROP;
	int status = run_fleet(c, &f);

	for (size_t i = 0; i < logins.n && f.plan.ending != END_DETACH; i++) {
		const struct plan_host *h = &f.plan.hosts[i];

		if (h->state == HOST_ENDED && !h->report.own.has_state &&
		    !h->report.was_guest)
			cli_say(c->verb, "'%s': %s", logins.at[i].host,
				batch != NULL
					? "there is no such batch"
					: "'ringfs up' has no node there");
	}
	fleet_finish(&f);
	return status;
}

const struct cli_verb verb_down = {
	.name = "down",
	.summary = "stop the nodes that 'up' has started",
	.usage = "[OPTION]... [HOST]...",
	.about = "Stop the node of 'ringfs up' on each HOST, or on this "
		 "machine, and keep its state: 'ringfs up' starts it again.",
	.options = down_options,
	.status =
		"0 success; 1 a host was not reached, keys are "
		"unfinished, or a node cannot leave its ring; 64 usage error.",
	.examples = {"ringfs down", "ringfs down : n2 n3",
		     "ringfs down --remove : n2 n3"},
	.most = CLI_MANY,
	.check = check_down,
	.run = run_down,
};
