/* SPDX-License-Identifier: MIT */
/* recover-quorum: let one node go on alone after the majority was lost for
 * good. Unlike all other verbs, it works on the state of a node whose daemon is
 * not running.
 *
 *   lock the state -> read log and store -> show what is known
 *      it is the only voter already -> nothing to recover (1)
 *      no confirmation given -> explain what to do first (1)
 *      confirmed -> wait for one lease -> recover (0)
 *
 * The wait comes before the write. So whichever node starts afterwards, however
 * this program ended, no surviving node shows a key any more by then: since the
 * majority was lost, no lease has been granted (holes 22). */
#include "fs/cli/verb.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <time.h>

#include "fs/daemon/state/launch.h"
#include "fs/daemon/state/state.h"
#include "fs/text/quote.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"
#include "ring/recover/recover.h"

static const char *state_dir;
static bool is_told;

static const struct cli_option options[] = {
	{"state", .value = "DIR", .text = &state_dir,
	 .help = "the state directory of the node"},
	{"yes-lose-what-only-they-had", .in_full = true, .flag = &is_told,
	 .help = "perform the recovery (default: dry run)"},
	{0}};

static int status_of(int rc)
{
	switch (rc) {
	case 0:
		return EX_OK;
	case -EACCES:
	case -EPERM:
		return EX_NOPERM;
	case -EIO:
	case -ENOSPC:
		return EX_OSERR;
	default:
		return EX_CONFIG;
	}
}

static void say_error(const char *verb, enum state_remedy remedy,
		      const char *errmsg)
{
	const char *lead_in = state_remedy_lead_in(remedy);
	struct text dir = {0};

	quote_for_shell(&dir, state_dir);
	if (lead_in != NULL)
		cli_say(verb, "%s%srun: ringfs repair --state %.*s", errmsg,
			lead_in, (int)dir.len, dir.base);
	else
		cli_say(verb, "%s", errmsg);
	text_finish(&dir);
}

/* ---- Showing the state ---- */

static void show_time(uint64_t us)
{
	time_t s = (time_t)(us / 1000000);
	char text[64];
	struct tm tm;

	if (us == 0 || localtime_r(&s, &tm) == NULL ||
	    strftime(text, sizeof(text), "%Y-%m-%d %H:%M:%S %z", &tm) == 0)
		return;
	printf("last written: %s\n", text);
}

static void show_server(const struct ring_server *s)
{
	char id[GOSSIP_ID_SIZE];

	gossip_id_text(&s->id, id);
	printf("server: %s, %s, %" PRIu32 " keys: %s\n",
	       s->name[0] != '\0' ? s->name : id,
	       s->role == RING_ROLE_VOTER ? "votes" : "does not vote",
	       s->n_keys, s->is_self ? "stays (this node)" : "is dropped");
}

static void show_terms(const struct ring_log *log)
{
	printf("committed: %" PRIu64 " %" PRIu64 "\n", log->committed.term,
	       log->committed.index);
	printf("first of each term:");
	for (size_t i = 0; i < log->n_terms; i++)
		printf("%s %" PRIu64 " %" PRIu64, i > 0 ? "," : "",
		       log->terms[i].term, log->terms[i].index);
	putchar('\n');
}

static void show(const struct state *s, const struct ring_log *log)
{
	printf("state: %s\n", s->dir);
	printf("term and index: %" PRIu64 " %" PRIu64 "\n", log->term,
	       log->index);
	show_terms(log);
	show_time(log->written_us);
	printf("generation: %" PRIu32 "\n", log->n_recoveries);
	printf("keys: %zu\n", log->n_keys);
	printf("voters: %zu\n", log->n_voters);
	for (size_t i = 0; i < log->n_servers; i++)
		show_server(&log->servers[i]);
}

static bool is_alone(const struct ring_log *log)
{
	for (size_t i = 0; i < log->n_servers; i++)
		if (log->servers[i].role == RING_ROLE_VOTER &&
		    !log->servers[i].is_self)
			return false;
	return true;
}

static void show_way(void)
{
	fputs("ringfs: recover-quorum: nothing was changed. Only when a "
	      "majority of these voters will never come back:\n"
	      "1. Stop every node that is left.\n"
	      "2. Run this on each. Rule out a node that lacks what another "
	      "has 'committed': its 'term and index' is lower, or its 'first "
	      "of each term' has a higher term without a higher index. Of the "
	      "rest, the highest 'term and index' wins; compare the terms "
	      "first. If none is left, see ringfs-recovery(7).\n"
	      "3. On that ONE node, run it with "
	      "--yes-lose-what-only-they-had. Operations that were "
	      "acknowledged but are not in its log are lost. Then start it.\n"
	      "4. On all others, run 'ringfs repair', and start them.\n",
	      stderr);
}

/* ---- Recovering ---- */

/* Return the longest possible lease, restart grace or ttl, including the
 * leader's margin for clock drift. */
static uint64_t wait_ms(const struct ring_log *log)
{
	return most(log->lease_ms + RING_ELECTION_MS, log->commands_ms) * 11 /
	       10;
}

static void show_wait(const struct ring_log *log)
{
	char *name = quote_string(log->commands_cause);

	printf("wait: %" PRIu64 " s, for ",
	       (wait_ms(log) + SECOND_MS - 1) / SECOND_MS);
	if (log->commands_ms <= log->lease_ms + RING_ELECTION_MS)
		puts("the leases of other nodes");
	else if (log->is_cause_election)
		printf("the --ttl of the election '%s', which may have a "
		       "leader "
		       "that this node does not know of\n",
		       name);
	else
		printf("the --restart-grace of the node '%s'\n", name);
	fflush(stdout); /* a pipe must get this before the wait */
	free(name);
}

static void wait_lease(const struct ring_log *log)
{
	uint64_t ms = wait_ms(log), end = boot_ms() + ms;

	show_wait(log);
	fprintf(stderr,
		"ringfs: recover-quorum: waiting %" PRIu64
		" ms, until the leases of all other nodes have run out, and "
		"their commands have been stopped\n",
		ms);
	for (uint64_t now = boot_ms(); now < end; now = boot_ms())
		poll(NULL, 0, (int)(end - now));
}

/* From now on this log is the cluster's, even if it has lost its end. */
static int accept_state(const struct state *s, char errmsg[RING_ERRMSG_SIZE])
{
	int rc = ring_accept_log(s->dir);

	if (rc != 0)
		return gossip_refuse(errmsg, rc, "'%.300s': %s", s->dir,
				     strerror(-rc));
	return state_unmark_left(s, errmsg);
}

static int recover(const struct state *s, const struct ring_log *log,
		   char errmsg[RING_ERRMSG_SIZE])
{
	wait_lease(log);
	int rc = ring_recover(s->dir, &s->cluster, &s->node, errmsg);
	if (rc == 0)
		rc = accept_state(s, errmsg);
	if (rc == 0)
		rc = ring_complete_recovery(s->dir, &s->cluster, &s->node,
					    errmsg);
	if (rc != 0)
		return rc;
	printf("recovered: generation %" PRIu32 "; start this node; on each "
	       "other one, run 'ringfs repair', and start it\n",
	       log->n_recoveries + 1);
	launch_print(s->dir, NULL);
	return 0;
}

static int go_on(const char *verb, const struct state *s)
{
	char errmsg[RING_ERRMSG_SIZE];
	struct ring_log log;
	int rc = ring_look(s->dir, &s->cluster, &s->node, &log, errmsg);
	int status = 1;

	if (rc != 0)
		goto failed;
	show(s, &log);
	if (is_alone(&log)) {
		cli_say(verb, "there is nothing to recover: no other node "
			      "votes; just start this one");
		if (is_told)
			rc = accept_state(s, errmsg);
	} else if (!is_told) {
		show_wait(&log);
		show_way();
	} else {
		rc = recover(s, &log, errmsg);
		status = 0;
	}
	ring_log_finish(&log);
	if (rc == 0)
		return status;
failed:
	say_error(verb, state_remedy_for_log(rc), errmsg);
	return status_of(rc);
}

static void check(const struct cli *c)
{
	if (state_dir == NULL || state_dir[0] == '\0')
		cli_usage(c->verb, "--state DIR is missing");
}

static int run(struct cli *c)
{
	char errmsg[RING_ERRMSG_SIZE], dir[PATH_MAX];
	struct state state;
	/* If the path cannot be resolved, opening it fails, too, with a better
	 * message. */
	bool resolves = realpath(state_dir, dir) != NULL;
	int rc = state_look(resolves ? dir : state_dir, &state, errmsg);

	if (rc < 0) {
		say_error(c->verb, state.remedy, errmsg);
		return status_of(rc);
	}
	int status = go_on(c->verb, &state);
	state_close(&state);
	return status;
}

const struct cli_verb verb_recover_quorum = {
	.name = "recover-quorum",
	.summary = "continue with one node after losing the quorum",
	.usage = "--state DIR [OPTION]...",
	.about = "Use this only when a majority of the voters is permanently "
		 "lost. The command makes one node the only voter, and the "
		 "cluster continues from what the log of this node contains. "
		 "The node's state is in DIR, and its daemon must be stopped. "
		 "Changes that only the lost voters had in their logs are "
		 "lost, although they were acknowledged. Without "
		 "--yes-lose-what-only-they-had, the command only prints what "
		 "the log contains, and changes nothing.\n\n"
		 "Do this on only ONE of the remaining nodes; the dry run says "
		 "how to choose it. Stop all other remaining nodes. When the "
		 "recovered "
		 "node is ready, run 'ringfs repair' on each of them, and "
		 "start them.",
	.options = options,
	.status = "0 success; 1 nothing was changed, because the option was "
		  "missing or there is nothing to recover; 64 usage error; 71 "
		  "system error; 77 permission denied; 78 the daemon is "
		  "running, or the state is damaged or missing.",
	.examples = {"ringfs recover-quorum --state /var/lib/ringfs",
		     "ssh n2 ringfs recover-quorum --state /var/lib/ringfs",
		     "ringfs recover-quorum --state DIR "
		     "--yes-lose-what-only-they-had"},
	.check = check,
	.run = run,
};
