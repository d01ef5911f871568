/* SPDX-License-Identifier: MIT */
/* repair: make the damaged state directory of a stopped node usable again.
 *
 * The command locks the directory, checks its files, asks the members, and reports what
 * it has found. It then applies a remedy of fs/daemon/repair/remedy.h. If none is safe,
 * and --force is not given, it prints advice, and exits with status 1. */
#include "fs/cli/verb.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/batch/batch.h"
#include "fs/daemon/config/options.h"
#include "fs/daemon/exitcode.h"
#include "fs/daemon/repair/remedy.h"
#include "fs/daemon/state/launch.h"
#include "fs/text/quote.h"
#include "gossip/base/text.h"

#define VERB	       "repair"
#define NOT_SAFE       1
#define SERVICE_CONFIG "/etc/ringfs.conf"

static const char *config_file, *state_dir, *key_file;
static struct cli_words joins;
static bool is_insecure, is_dry_run, is_forced;

static const struct cli_option options[] = {
	{"state", .value = "DIR", .text = &state_dir,
	 .help = "the state directory (default: that of 'ringfs mount' if it "
		 "exists, otherwise that of 'ringfs up' or of the service)"},
	{"config", .value = "FILE", .text = &config_file,
	 .help = "read --state, --key-file, --insecure and --join from this "
		 "configuration file"},
	{"key-file", .value = "FILE", .text = &key_file,
	 .help = "the secret key, if it is not in the state directory"},
	{"insecure", .flag = &is_insecure,
	 .help = "the cluster's traffic is not encrypted"},
	{"join", .value = "ADDR[:PORT]", .words = &joins,
	 .help = "contact this member in addition to the known members"},
	{"dry-run", 'n', .flag = &is_dry_run,
	 .help = "only say what is damaged, and whether a repair is safe"},
	{"force", .in_full = true, .flag = &is_forced,
	 .help = "set the files aside even if that is not safe"},
	{0}};

/* Resolve the options as mount would. Returns the exit status. */
static int read_mount_options(const char *config, const char *state,
			      struct options *out)
{
	const char *const pairs[][2] = {
		{"config", config},
		{"state", state},
		{"key-file", key_file},
		{"insecure", is_insecure ? "yes" : NULL}};
	char *args[8] = {xstrdup("mount"), xstrdup("--name=repair")};
	char *owned[8];
	int n = 2;

	for (size_t i = 0; i < sizeof(pairs) / sizeof(pairs[0]); i++)
		if (pairs[i][1] != NULL)
			args[n++] =
				xasprintf("--%s=%s", pairs[i][0], pairs[i][1]);
	args[n++] = xstrdup("/");
	memcpy(owned, args, sizeof(args)); /* the parser may reorder args */
	int status = options_parse(n, args, out);

	while (n > 0)
		free(owned[--n]);
	return status;
}

/* Get the options of the node to repair. Without --state or --config, try the default
 * state of `mount`, then that of `up`, and then the service's configuration. Returns
 * the exit status. */
static int find_node(struct options *out)
{
	int status = read_mount_options(config_file, state_dir, out);

	if (status != EX_OK || config_file != NULL || state_dir != NULL ||
	    access(out->state, F_OK) == 0)
		return status;
	char *state = standing_state();

	if (state == NULL && access(SERVICE_CONFIG, R_OK) != 0)
		return EX_OK;
	options_finish(out);
	status = read_mount_options(state == NULL ? SERVICE_CONFIG : NULL,
				    state, out);
	free(state);
	return status;
}

/* Use the same secret key settings as the daemon did, unless the user gave
 * others. */
static void use_recorded_key(struct options *o)
{
	struct launch launch;

	if (o->key_file != NULL || o->seal != OPTIONS_SEALED)
		return;
	launch_load(o->state, &launch);
	const char *key = launch.field[LAUNCH_KEY_FILE];

	if (key != NULL && access(key, F_OK) == 0)
		o->key_file = xstrdup(key);
	if (launch.field[LAUNCH_INSECURE] != NULL)
		o->seal = OPTIONS_CLEAR;
	launch_finish(&launch);
}

static void print_command_with_state(const char *verb, const char *state,
				     const char *rest)
{
	char *program = launch_program();
	struct text dir = {0};

	quote_for_shell(&dir, state);
	printf("%s %s --state %.*s %s\n", program, verb, (int)dir.len, dir.base,
	       rest);
	text_finish(&dir);
	free(program);
}

static void advise_start(const struct state_exam *e, const char *result)
{
	if (e->peers.n == 0)
		puts("This state knows no other member. If it was reverted to "
		     "a time before others joined, or belongs in another "
		     "cluster, do not start it: run this command again, and "
		     "name a member with --join ADDR:PORT. Otherwise:");
	printf("%s: start the node\n", result);
	launch_print(e->state.dir, NULL);
}

static void advise_on_empty_state(const struct state_exam *e,
				  const char *result)
{
	printf("%s: start the node with --restore FILE, --join ADDR:PORT or "
	       "--new\n",
	       result);
	launch_print(e->state.dir, "--restore FILE");
	launch_print(e->state.dir, "--join ADDR:PORT");
	launch_print(e->state.dir, "--new");
}

static void print_field(const char *word, const char *text)
{
	char *printable = cli_printable(text);

	printf("%s: %s\n", word, printable);
	free(printable);
}

/* ---- Advice when a repair is not safe ---- */

static const char from_backup[] =
	"To restore from a backup, check it with 'ringfs backup --verify "
	"FILE', run this command again with --force, and start the node with "
	"--restore FILE. --force also sets the values and events aside.";

static void advise_single_node(const struct state_exam *e)
{
	puts("safe: no: this node knows no other member, so its files are the "
	     "only copy");
	puts("If the cluster does have other members, name one with --join "
	     "ADDR:PORT.");
	if (e->damage == DAMAGE_OUTDATED ||
	    (e->has_left && e->damage != DAMAGE_LOG)) {
		printf("To continue with the log as it is, without any later "
		       "changes, run: ");
		print_command_with_state("recover-quorum", e->state.dir,
					 "--yes-lose-what-only-they-had");
	}
	puts(from_backup);
	launch_print(e->state.dir, "--restore FILE");
}

static void advise_no_majority(const char *who, const struct hello_report *r)
{
	printf("safe: no: the member at %s has no majority without this node",
	       who);
	if (r->n_voters > 0)
		printf(" (%u of %u voters)", r->n_others, r->n_voters);
	puts(", so this copy may be the last one of some changes");
	puts("Start the voters that are down, and run this command again.");
	puts("If there are no such voters, or they are lost permanently, stop "
	     "that member, and follow 'ringfs recover-quorum' there. Then run "
	     "this command again.");
}

static void advise_from_inquiry(const struct state_exam *e,
				const struct inquiry_result *r)
{
	const char *who = e->peers.addresses[r->who];
	char *all = xlist(e->peers.addresses, e->peers.n);

	switch (r->verdict) {
	case INQUIRY_SILENT:
		printf("safe: no: no member answers at %s, so this copy may "
		       "be the last one\nStart the other nodes, and run this "
		       "command again; --join ADDR:PORT names one that has "
		       "moved. If they are damaged, too, see 'ringfs "
		       "recover-quorum --help'.\n%s\n",
		       all, from_backup);
		launch_print(e->state.dir, "--restore FILE");
		break;
	case INQUIRY_OTHER_KEY:
		printf("safe: unknown: the node at %s has a different secret "
		       "key\n"
		       "Copy a member's key file, and run this command "
		       "again.\n",
		       who);
		break;
	case INQUIRY_OTHER_CLUSTER:
		printf("safe: no: the node at %s belongs to another cluster, "
		       "which has none of this node's keys\nName a member of "
		       "this node's cluster with --join ADDR:PORT. To give up "
		       "these keys and join the other cluster, use --force.\n",
		       who);
		break;
	case INQUIRY_NO_MAJORITY:
		advise_no_majority(who, &r->report);
		break;
	case INQUIRY_MAJORITY:
		break;
	}
	free(all);
}

static void advise_on_intact_log(const struct ring_bare_log *log)
{
	printf("This node's log is sound, with term and index %" PRIu64
	       " %" PRIu64 ". If 'ringfs recover-quorum' shows lower values on "
	       "every other node, recovering one of those nodes "
	       "may lose changes that were acknowledged.\n",
	       log->term, log->index);
}

/* Print how to read the keys that were moved to the directory `aside`. That
 * directory has no member addresses, so mounting it starts a separate
 * cluster. */
static void advise_on_lost_keys(const struct state_exam *e, const char *aside)
{
	printf("To see the lost keys, and submit them again, mount the old "
	       "state as a separate ring, using an empty directory DIR:\n");
	if (!e->is_alone || e->has_left) {
		printf("  ");
		print_command_with_state("recover-quorum", aside,
					 "--yes-lose-what-only-they-had");
	}
	printf("  ");
	print_command_with_state("mount", aside, "--bind 127.0.0.1:0 DIR");
}

static void print_rejections(const struct repair *r)
{
	if (remedy_is_copy(r))
		puts("damage: the state was copied or restored, and a later "
		     "start of this node was in the cluster");
	if (r->exam.has_left)
		puts("damage: the node has left with --force");
	if (r->exam.branch.is_forked)
		puts("damage: the log has acknowledged changes that the "
		     "cluster has lost");
	if (remedy_is_other_generation(r))
		puts("damage: recover-quorum was run, and the log belongs to "
		     "another generation than the cluster");
}

/* ---- Repairing ---- */

static int report_error(int rc, const char *errmsg)
{
	cli_say(VERB, "%s", errmsg);
	return exitcode_of(rc);
}

static int repair_identity_and_boot(struct repair *r)
{
	char errmsg[RING_ERRMSG_SIZE];
	char *aside;

	puts("safe: yes: the log is sound, and contains all of the missing "
	     "data");
	if (is_dry_run)
		return EX_OK;
	int rc = remedy_apply(r, REPAIR_COUNTERS, &aside, errmsg);

	if (rc != 0)
		return report_error(rc, errmsg);
	advise_start(&r->exam, "repaired");
	return EX_OK;
}

static int set_aside(struct repair *r)
{
	const struct state_exam *e = &r->exam;
	const struct gossip_id old_id = e->state.node;
	const bool has_lost_keys = remedy_has_diverged(r);
	const bool with_values = !remedy_keeps_values(r);
	char errmsg[RING_ERRMSG_SIZE];
	char *aside;
	int rc = remedy_apply(r, REPAIR_FROM_MEMBERS, &aside, errmsg);
	const bool is_same = gossip_id_equal(&old_id, &e->state.node);

	if (rc != 0) {
		free(aside);
		return report_error(rc, errmsg);
	}
	print_field("set aside", aside);
	if (with_values)
		puts("The values and events were set aside too. The node will "
		     "have only those of the backup that it restores, or of "
		     "the cluster that it joins.");
	if (e->peers.n == 0)
		advise_on_empty_state(e, "emptied");
	else
		printf("repaired: start the node; it joins %s%s, and fetches "
		       "all keys. %s\n",
		       e->peers.addresses[0], is_same ? "" : " as a new member",
		       has_lost_keys || with_values || e->damage == DAMAGE_NONE
			       ? "Keep the folder with the files that were set "
				 "aside"
			       : "Once the node is ready, the files that were "
				 "set aside can be removed");
	if (!is_same && r->answer.report.is_alive)
		puts("If the original node still runs, start this one with "
		     "another --name and --bind.");
	if (has_lost_keys && e->damage != DAMAGE_LOG) {
		advise_on_lost_keys(e, aside);
		advise_start(e, "to rejoin the cluster");
	} else if (e->peers.n > 0) {
		launch_print(e->state.dir, NULL);
	}
	free(aside);
	return EX_OK;
}

/* An intact log may be one side of a split, which its files do not show. */
static void print_verdict(const struct repair *r)
{
	const struct state_exam *e = &r->exam;

	if (remedy_has_majority(r)) {
		printf("safe: yes: %u of %u voters work without this node%s\n",
		       r->answer.report.n_others, r->answer.report.n_voters,
		       remedy_has_diverged(r) || e->damage == DAMAGE_NONE
			       ? "; any changes that they lack stay in "
				 "the files that are set aside"
			       : ", and have every change that was "
				 "acknowledged");
		return;
	}
	if (is_forced)
		puts("safe: no, but --force is given");
	else if (e->peers.n == 0)
		advise_single_node(e);
	else
		advise_from_inquiry(e, &r->answer);
	if (e->bare.index > 0 && e->peers.n > 0)
		advise_on_intact_log(&e->bare);
	if (e->damage == DAMAGE_COUNTERS && e->is_moved &&
	    !remedy_is_rejected(r))
		puts("The state was moved or copied. If it is up to date, and "
		     "there is no other copy, remove its file 'place', and run "
		     "this command again.");
}

static int repair_from_members(struct repair *r)
{
	if (r->inquiry_rc != 0 && !is_forced)
		return report_error(r->inquiry_rc, r->inquiry_errmsg);
	print_verdict(r);
	fflush(stdout);
	if (!is_dry_run && (remedy_has_majority(r) || is_forced))
		return set_aside(r);
	if (remedy_has_majority(r))
		return EX_OK;
	cli_say(VERB, "nothing %swas changed", r->has_changed ? "else " : "");
	return NOT_SAFE;
}

static int finish_repair(struct repair *r)
{
	const struct state_exam *e = &r->exam;
	const bool is_single = e->peers.n == 0;
	const bool is_intact = remedy_is_intact(r);

	if (is_intact && r->has_changed) {
		advise_start(e, "repaired");
	} else if (e->damage == DAMAGE_REPAIRED && is_single) {
		advise_on_empty_state(e, "nothing to repair");
	} else if (e->damage == DAMAGE_REPAIRED ||
		   (is_intact && is_single && !is_forced)) {
		advise_start(e, "nothing to repair");
	} else if (remedy_choose(r, false) == REPAIR_COUNTERS) {
		return repair_identity_and_boot(r);
	} else {
		return repair_from_members(r);
	}
	return EX_OK;
}

static int examine(struct repair *r, char *errmsg)
{
	int rc = remedy_examine(r, errmsg);

	if (rc != 0)
		return rc;
	if (!r->has_changed)
		print_field("state", r->options->state);
	if (r->exam.damage != DAMAGE_NONE)
		print_field("damage", r->exam.what);
	fflush(stdout);
	return 0;
}

/* This is also done for a rejected state, so that its keys can still be read. */
static int repair_locally(struct repair *r)
{
	char errmsg[RING_ERRMSG_SIZE];

	printf("%s: %s\n", remedy_is_rejected(r) ? "first step" : "safe: yes",
	       remedy_local_reason(r));
	if (is_dry_run)
		return remedy_is_rejected(r) ? finish_repair(r) : EX_OK;
	char *aside;
	int rc = remedy_apply(r, REPAIR_LOCALLY, &aside, errmsg);

	if (rc == 0 && aside != NULL)
		print_field("set aside", aside);
	free(aside);
	if (rc == 0) {
		state_exam_finish(&r->exam);
		rc = examine(r, errmsg);
	}
	return rc != 0 ? report_error(rc, errmsg) : finish_repair(r);
}

static int repair(struct repair *r)
{
	const struct state_exam *e = &r->exam;

	if (e->peers.n > 0 && e->damage != DAMAGE_REPAIRED)
		remedy_ask_members(r);
	if (remedy_is_rejected(r))
		print_rejections(r);
	else if (e->damage == DAMAGE_NONE)
		puts("damage: none found");
	return remedy_choose(r, !is_forced) == REPAIR_LOCALLY
		       ? repair_locally(r)
		       : finish_repair(r);
}

static void check_joins(const struct cli *c)
{
	char why[RING_ERRMSG_SIZE];

	for (size_t i = 0; i < joins.n; i++)
		if (options_check_join(joins.words[i], why) < 0)
			cli_usage(c->verb, "--join %s: %s", joins.words[i],
				  why);
}

static int run(struct cli *c)
{
	char errmsg[RING_ERRMSG_SIZE];
	struct options o;
	struct repair r = {
		.options = &o, .joins = joins.words, .n_joins = joins.n};
	int status = find_node(&o);

	if (status != EX_OK)
		return status;
	use_recorded_key(&o);
	signal(SIGPIPE, SIG_IGN); /* a member may close the connection */
	int rc = examine(&r, errmsg);

	status = rc != 0 ? report_error(rc, errmsg) : repair(&r);
	if (status == EX_OK && r.has_changed &&
	    state_record_repair(&r.exam, true, errmsg) != 0)
		cli_say(c->verb, "warning: %s", errmsg);
	state_exam_finish(&r.exam);
	options_finish(&o);
	return status;
}

const struct cli_verb verb_repair = {
	.name = VERB,
	.summary = "repair a node whose state directory is damaged",
	.usage = "[OPTION]...",
	.about = "Check the state directory of a stopped node, and ask the "
		 "other members whether they have all of its data. If so, move "
		 "the Raft log and the key database to the subdirectory "
		 "damaged-N. Then start the node with its usual options, and "
		 "it fetches all keys from the cluster. The node keeps its "
		 "secret key, name and list of members.\n"
		 "If a repair is not safe, the command changes nothing and "
		 "prints advice.",
	.options = options,
	.status = "0 success; 1 it is not safe, and nothing was changed; 64 "
		  "usage error; 71 system error; 77 permission denied; 78 the "
		  "daemon is running, or there is no state or no key.",
	.examples = {"ringfs repair && systemctl start ringfs",
		     "ringfs repair --dry-run --state /var/lib/ringfs",
		     "ringfs repair --join 127.0.0.1:7400"},
	.check = check_joins,
	.run = run,
};
