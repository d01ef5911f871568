/* SPDX-License-Identifier: MIT */
/* repair: make the damaged state directory of a stopped node usable again.
 *
 * The command locks the directory, checks its files, asks the members, and reports what
 * it has found. It then uses the first of these remedies that applies:
 *
 *   1. The store already includes the damaged log entries: drop them.
 *   2. One byte is wrong in the log of a single node: correct it.
 *   3. Only the file `identity` or `boot` is damaged: rebuild it from the log.
 *   4. The other members have a quorum without this node: set log and store aside.
 *   5. The store is damaged, and the log is complete: set the store aside.
 *
 * After 1, 2 and 5 it checks again. Only 4 completes the repair of a state that the
 * cluster would reject even if it were intact.
 *
 * Otherwise a repair is not safe. Without --force, the command then prints advice, and
 * exits with status 1.
 *
 * In case 4, the leader of that quorum has every committed entry, so dropping this log
 * loses no acknowledged change. The node rejoins as a new Raft server, which votes only
 * after it has caught up with that leader (holes 21). */
#include "fs/cli/verb.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/batch/batch.h"
#include "fs/cluster/inquiry.h"
#include "fs/cluster/port.h"
#include "fs/daemon/config/options.h"
#include "fs/daemon/exitcode.h"
#include "fs/daemon/state/launch.h"
#include "fs/daemon/state/repair.h"
#include "fs/text/quote.h"
#include "gossip/base/text.h"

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
	case INQUIRY_TOO_OLD:
		printf("safe: unknown: the member at %s runs a release that "
		       "cannot tell whether a repair is safe\n"
		       "It is safe if 'ringfs status' there says 'writable 1'. "
		       "Then run this command again with --force.\n",
		       who);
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

/* ---- Judging a state ---- */

struct repair {
	const struct cli *cli;
	const struct options *options;
	struct state_exam exam;
	struct inquiry_result answer;
	int inquiry_rc; /* not 0 if the members could not be asked */
	char inquiry_errmsg[RING_ERRMSG_SIZE];
	bool has_changed; /* a file was rewritten or moved */
};

static bool has_majority(const struct repair *r)
{
	return r->answer.verdict == INQUIRY_MAJORITY;
}

/* The members may not have noticed yet that a node has stopped, so it proves little
 * that they call it alive, unless this state is at another place. */
static bool is_copy(const struct repair *r)
{
	const struct state_exam *e = &r->exam;
	const struct hello_report *report = &r->answer.report;

	return e->is_copy || (report->is_alive && e->is_moved) ||
	       (e->has_boot && report->boot > e->state.boot);
}

/* A member without a quorum may be the one that a recovery has left behind. */
static bool is_other_generation(const struct repair *r)
{
	const struct ring_branch *own = &r->exam.branch;

	return own->is_known && r->answer.has_generation &&
	       own->generation != r->answer.generation &&
	       (own->generation < r->answer.generation || has_majority(r));
}

/* Return whether this log may have acknowledged changes that the members lack. */
static bool has_diverged(const struct repair *r)
{
	return r->exam.branch.is_forked || is_other_generation(r);
}

/* Return whether the cluster would reject this state even without any damage. */
static bool is_rejected(const struct repair *r)
{
	return is_copy(r) || r->exam.has_left || has_diverged(r);
}

/* Rebuilding `boot` raises the start count, so a copy would displace its original. */
static bool can_rebuild_counters(const struct repair *r)
{
	const struct state_exam *e = &r->exam;

	if (e->damage > DAMAGE_COUNTERS || e->has_left || has_diverged(r))
		return false;
	if (e->peers.n == 0 && e->is_alone)
		return e->damage == DAMAGE_COUNTERS || e->is_copy;
	return e->damage == DAMAGE_COUNTERS && !is_copy(r) && !e->is_moved;
}

/* Return why the log or the store can be restored without another node, or NULL. */
static const char *local_remedy(const struct repair *r)
{
	if (r->exam.is_salvageable)
		return "the store has all entries in the damaged part of the "
		       "log";
	if (r->exam.is_correctable)
		return "one byte is wrong, and the checksum identifies it";
	if (r->exam.bare.is_whole && (!has_majority(r) || has_diverged(r)))
		return "the log is sound, and the store can be rebuilt from it";
	return NULL;
}

static void print_rejections(const struct repair *r)
{
	if (is_copy(r))
		puts("damage: the state was copied or restored, and a later "
		     "start of this node was in the cluster");
	if (r->exam.has_left)
		puts("damage: the node has left with --force");
	if (r->exam.branch.is_forked)
		puts("damage: the log has acknowledged changes that the "
		     "cluster has lost");
	if (is_other_generation(r))
		puts("damage: recover-quorum was run, and the log belongs to "
		     "another generation than the cluster");
}

/* ---- Repairing ---- */

static int report_error(const struct cli *c, int rc, const char *errmsg)
{
	cli_say(c->verb, "%s", errmsg);
	return exitcode_of(rc);
}

static int repair_identity_and_boot(const struct cli *c,
				    const struct state_exam *e)
{
	char errmsg[RING_ERRMSG_SIZE];

	puts("safe: yes: the log is sound, and contains all of the missing "
	     "data");
	if (is_dry_run)
		return EX_OK;
	int rc = state_repair_identity_and_boot(e, errmsg);

	if (rc != 0)
		return report_error(c, rc, errmsg);
	advise_start(e, "repaired");
	return EX_OK;
}

/* Give the node a new id if its id is lost, another node may be running with
 * that id, or its start count is unknown. Returns whether the old id is
 * kept. */
static bool choose_identity(struct state_exam *e,
			    const struct inquiry_result *r)
{
	struct state *s = &e->state;
	const bool is_known = r->verdict == INQUIRY_MAJORITY;
	const bool may_be_duplicate =
		r->report.is_alive || (!is_known && e->is_copy);

	if (r->report.boot > s->boot)
		s->boot = r->report.boot;
	if (!gossip_id_is_zero(&s->node) && !may_be_duplicate &&
	    (s->boot > 0 || is_known))
		return true;
	random_fill(&s->node, sizeof(s->node));
	return false;
}

static int set_aside(const struct cli *c, struct state_exam *e,
		     const struct inquiry_result *r, bool has_lost_keys)
{
	const bool is_same = choose_identity(e, r);
	/* Set the shared values and events aside too, unless a member has confirmed
	 * that their cluster still exists. */
	const bool with_values = r->verdict < INQUIRY_NO_MAJORITY;
	char errmsg[RING_ERRMSG_SIZE];
	char *aside;

	/* Put the member that replied first, because the file `rejoin` may not have
	 * room for all addresses. */
	if (r->who > 0) {
		char *first = e->peers.addresses[0];

		e->peers.addresses[0] = e->peers.addresses[r->who];
		e->peers.addresses[r->who] = first;
	}
	int rc = state_set_aside(e, with_values, &aside, errmsg);

	if (rc != 0) {
		free(aside);
		return report_error(c, rc, errmsg);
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
	if (!is_same && r->report.is_alive)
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

static int ask_members(const struct options *o, const struct state_exam *e,
		       struct inquiry_result *out, char *errmsg)
{
	char *key = o->key_file != NULL ? xstrdup(o->key_file)
					: xasprintf("%s/key", o->state);
	const struct inquiry q = {.addresses = e->peers.addresses,
				  .n = e->peers.n,
				  .key_file = key,
				  .is_insecure = o->seal == OPTIONS_CLEAR,
				  .cluster = e->state.cluster,
				  .node = e->state.node};
	int rc = inquiry_run(&q, out, errmsg);

	free(key);
	return rc;
}

/* An intact log may be one side of a split, which its files do not show. */
static void print_verdict(const struct repair *r)
{
	const struct state_exam *e = &r->exam;

	if (has_majority(r)) {
		printf("safe: yes: %u of %u voters work without this node%s\n",
		       r->answer.report.n_others, r->answer.report.n_voters,
		       has_diverged(r) || e->damage == DAMAGE_NONE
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
	if (e->damage == DAMAGE_COUNTERS && e->is_moved && !is_rejected(r))
		puts("The state was moved or copied. If it is up to date, and "
		     "there is no other copy, remove its file 'place', and run "
		     "this command again.");
}

static int repair_from_members(struct repair *r)
{
	if (r->inquiry_rc != 0 && !is_forced)
		return report_error(r->cli, r->inquiry_rc, r->inquiry_errmsg);
	print_verdict(r);
	fflush(stdout);
	if (!is_dry_run && (has_majority(r) || is_forced))
		return set_aside(r->cli, &r->exam, &r->answer, has_diverged(r));
	if (has_majority(r))
		return EX_OK;
	cli_say(r->cli->verb, "nothing %swas changed",
		r->has_changed ? "else " : "");
	return NOT_SAFE;
}

/* Add the --join addresses to e->peers. Those from the command line come first, because
 * the list has a maximum length. */
static void add_joins(const struct options *o, struct state_exam *e)
{
	struct state_peers all = {0};

	for (size_t i = 0; i < joins.n; i++) {
		char *address = port_complete(joins.words[i]);

		state_peers_add(&all, address);
		free(address);
	}
	for (size_t i = 0; i < e->peers.n; i++)
		state_peers_add(&all, e->peers.addresses[i]);
	for (size_t i = 0; i < o->n_joins; i++)
		state_peers_add(&all, o->joins[i]);
	state_peers_finish(&e->peers);
	e->peers = all;
}

static int finish_repair(struct repair *r)
{
	const struct state_exam *e = &r->exam;
	const bool is_single = e->peers.n == 0;
	const bool is_intact = e->damage == DAMAGE_NONE && !is_rejected(r);

	if (is_intact && r->has_changed) {
		advise_start(e, "repaired");
	} else if (e->damage == DAMAGE_REPAIRED && is_single) {
		advise_on_empty_state(e, "nothing to repair");
	} else if (e->damage == DAMAGE_REPAIRED ||
		   (is_intact && is_single && !is_forced)) {
		advise_start(e, "nothing to repair");
	} else if (can_rebuild_counters(r)) {
		return repair_identity_and_boot(r->cli, e);
	} else {
		return repair_from_members(r);
	}
	return EX_OK;
}

static int apply_local_remedy(const struct state_exam *e, char *errmsg)
{
	const struct state *s = &e->state;
	char *aside = NULL;
	int rc = 0;

	if (e->is_salvageable || e->is_correctable) {
		rc = (e->is_salvageable ? ring_salvage_log : ring_correct_log)(
			s->dir, &s->cluster, &s->node, false);
		if (rc != 0)
			gossip_refuse(errmsg, rc, "cannot rewrite the log: %s",
				      strerror(-rc));
		return rc;
	}
	rc = state_set_store_aside(e, &aside, errmsg);
	if (rc == 0)
		print_field("set aside", aside);
	free(aside);
	return rc;
}

static int examine(struct repair *r, char *errmsg)
{
	int rc = state_examine(r->options->state, &r->exam, errmsg);

	if (rc != 0)
		return rc;
	add_joins(r->options, &r->exam);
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

	printf("%s: %s\n", is_rejected(r) ? "first step" : "safe: yes",
	       local_remedy(r));
	if (is_dry_run)
		return is_rejected(r) ? finish_repair(r) : EX_OK;
	int rc = apply_local_remedy(&r->exam, errmsg);

	r->has_changed = true;
	if (rc == 0) {
		state_exam_finish(&r->exam);
		rc = examine(r, errmsg);
	}
	return rc != 0 ? report_error(r->cli, rc, errmsg) : finish_repair(r);
}

static int repair(struct repair *r)
{
	const struct state_exam *e = &r->exam;

	if (e->peers.n > 0 && e->damage != DAMAGE_REPAIRED)
		r->inquiry_rc = ask_members(r->options, e, &r->answer,
					    r->inquiry_errmsg);
	if (is_rejected(r))
		print_rejections(r);
	else if (e->damage == DAMAGE_NONE)
		puts("damage: none found");
	return local_remedy(r) != NULL && !is_forced ? repair_locally(r)
						     : finish_repair(r);
}

static int run(struct cli *c)
{
	char errmsg[RING_ERRMSG_SIZE];
	struct options o;
	struct repair r = {.cli = c, .options = &o};
	int status = find_node(&o);

	if (status != EX_OK)
		return status;
	use_recorded_key(&o);
	signal(SIGPIPE, SIG_IGN); /* a member may close the connection */
	int rc = examine(&r, errmsg);

	status = rc != 0 ? report_error(c, rc, errmsg) : repair(&r);
	state_exam_finish(&r.exam);
	options_finish(&o);
	return status;
}

const struct cli_verb verb_repair = {
	.name = "repair",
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
	.run = run,
};
