/* SPDX-License-Identifier: MIT */
/* status: print how the ring is. Everything comes from a single reading of
 * status/json, so that all lines describe the same instant. */
#include "fs/cli/conditions.h"
#include "fs/cli/no_ring.h"
#include "fs/cli/nodes.h"
#include "fs/cli/overview.h"
#include "fs/cli/verb.h"

#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <time.h>

#include "fs/status/health.h"
#include "fs/status/word.h"
#include "fs/text/date.h"
#include "fs/text/suggest.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

#define QUEUES_SHOWN 20

static bool json, for_nagios, for_prometheus;
static struct cli_words ignored;

static const struct cli_option options[] = {
	{"check", .flag = &for_nagios,
	 .help = "print one line for Nagios and similar monitors, and use "
		 "their exit statuses: 0 no condition is active; 1 a condition "
		 "is active; 2 the node refuses all new work without being "
		 "drained, is down (even by plan), or is too old for this "
		 "program; "
		 "3 usage error or permission denied"},
	{"ignore", .value = "NAME", .words = &ignored,
	 .help = "with --check, accept the condition NAME; may be repeated"},
	{"json", .flag = &json,
	 .help = "print one JSON document, with 'word' and 'conditions'"},
	{"prometheus", .flag = &for_prometheus,
	 .help = "print status/metrics.prom; or nothing, if the daemon does "
		 "not "
		 "answer in time"},
	{0}};

static int status_of_word(const char *word)
{
	if (strcmp(word, "ok") == 0)
		return EX_OK;
	if (strcmp(word, "degraded") == 0)
		return 1;
	return strcmp(word, "down") == 0 ? EX_UNAVAILABLE : EX_TEMPFAIL;
}

/* Print a line for each member that is missing, stalled, partly reachable or flapping. */
static void show_missing(const json_t *document)
{
	const json_t *node;
	size_t i;

	json_array_foreach(json_object_get(document, "nodes"), i, node)
	{
		const char *state = nodes_state(node);
		bool is_present = strncmp(state, "no-", 3) == 0 ||
				  strcmp(state, "stalled") == 0;

		if (word_is_missing(state))
			printf("%s %s\n", is_present ? state : "missing",
			       nodes_word(node, "name"));
		if (json_is_true(json_object_get(node, "flapping")))
			printf("flapping %s\n", nodes_word(node, "name"));
	}
}

static void show_conditions(const json_t *document)
{
	const json_t *condition;
	size_t i;

	json_array_foreach(json_object_get(document, "conditions"), i,
			   condition)
		printf("condition %s %s\n", nodes_word(condition, "name"),
		       nodes_word(condition, "message"));
}

static void show_last_repair(const json_t *document)
{
	time_t when = (time_t)nodes_number(document, "last_repair");
	char date[DATE_SIZE];

	if (when > 0)
		printf("last_repair %s\n", date_format(when, date));
}

static void show_leads(const json_t *document)
{
	const json_t *election;
	size_t i;

	json_array_foreach(json_object_get(document, "leads"), i, election)
		printf("leads %s\n", nodes_word(election, "name"));
}

/* A name may have blanks, so it ends the line. */
static void show_queue_lines(const json_t *queues)
{
	static const char *const numbers[] = {"waiting", "delayed", "blocked",
					      "running", "parked",  "oldest_s",
					      "workers"};
	const json_t *queue;
	size_t i;

	json_array_foreach(queues, i, queue)
	{
		printf("queue");
		for (size_t k = 0; k < sizeof(numbers) / sizeof(numbers[0]);
		     k++)
			printf(" %s=%lld", numbers[k],
			       nodes_number(queue, numbers[k]));
		printf(" rate=%.2f state=%s %s\n",
		       json_number_value(json_object_get(queue, "rate")),
		       nodes_word(queue, "state"), nodes_word(queue, "name"));
	}
	json_array_foreach(queues, i, queue)
	{
		if (json_object_get(queue, "remembers_s") != NULL &&
		    json_object_get(queue, "batch") == NULL)
			printf("remembers keys_s=%lld notes_s=%lld %s\n",
			       nodes_number(queue, "remembers_s"),
			       nodes_number(queue, "notes_s"),
			       nodes_word(queue, "name"));
	}
}

static void show_queues(const json_t *document)
{
	json_t *all = overview_fold_batches(document);
	json_t *shown = overview_select_queues(all, QUEUES_SHOWN);

	show_queue_lines(shown);
	if (json_array_size(all) > QUEUES_SHOWN)
		printf("more_queues %zu; 'ringfs queues' lists them all\n",
		       json_array_size(all) - QUEUES_SHOWN);
	json_decref(shown);
	json_decref(all);
}

/* Print the document's simple members. */
static void show_text(const json_t *document, const char *word, const char *dir)
{
	static const char *const names[] = {"name",
					    "state",
					    "writable",
					    "reason",
					    "leader",
					    "keys",
					    "owned",
					    "recovering",
					    "releasing",
					    "parked",
					    "done",
					    "version",
					    "pid",
					    "level",
					    "level_reason",
					    "clock_reason",
					    "disk_reason",
					    "foreign_reason",
					    "memory_reason",
					    "worker_reason",
					    "cron_reason",
					    "service_reason",
					    "voter_reason",
					    "events_reason",
					    "bootstrap_reason",
					    "restart_reason",
					    "replica_reason",
					    "age_reason",
					    "unattended_reason"};
	char *at = cli_printable(dir);

	printf("%s\nmount %s\n", word, at);
	free(at);
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		const json_t *v = json_object_get(document, names[i]);
		if (strcmp(names[i], "keys") == 0 &&
		    json_array_size(json_object_get(document, "queues")) > 0)
			puts("scope the next six counts are the top level's; "
			     "those of the queues are below");
		if (json_is_string(v))
			printf("%s %s\n", names[i], json_string_value(v));
		else if (json_is_integer(v))
			printf("%s %lld\n", names[i],
			       (long long)json_integer_value(v));
		else if (json_is_boolean(v))
			printf("%s %d\n", names[i], json_is_true(v));
	}
	show_conditions(document);
	if (nodes_is_starting(document))
		return;
	printf("nodes %zu\n",
	       json_array_size(json_object_get(document, "nodes")));
	printf("tolerates %lld\n",
	       nodes_number(json_object_get(document, "quorum"), "tolerates"));
	show_last_repair(document);
	show_leads(document);
	show_missing(document);
	show_queues(document);
}

/* Print the document, with the word as its first member. */
static void show_json(json_t *document, const char *word)
{
	json_t *all = json_pack("{s:s}", "word", word);

	if (all == NULL || json_object_update(all, document) < 0)
		abort(); /* untested: needs a machine out of memory */
	nodes_print(all);
}

/* ---- Output for monitoring systems ---- */

enum {
	CHECK_OK,
	CHECK_WARNING,
	CHECK_CRITICAL,
	CHECK_UNKNOWN
};

static bool is_ignored(const json_t *condition)
{
	for (size_t i = 0; i < ignored.n; i++)
		if (strcmp(ignored.words[i], nodes_word(condition, "name")) ==
		    0)
			return true;
	return false;
}

/* Return the active conditions that are ignored, or the others, as a new array. */
static json_t *select_conditions(const json_t *document, bool are_ignored)
{
	json_t *selected = mem_check(json_array()), *condition;
	size_t i;

	json_array_foreach(json_object_get(document, "conditions"), i,
			   condition)
	{
		if (is_ignored(condition) == are_ignored)
			json_array_append(selected, condition);
	}
	return selected;
}

static int level_of(const json_t *conditions)
{
	const json_t *condition;
	size_t i;

	json_array_foreach(conditions, i, condition)
	{
		if (strcmp(nodes_word(condition, "severity"),
			   health_severity_name(HEALTH_CRITICAL)) == 0)
			return CHECK_CRITICAL;
	}
	return json_array_size(conditions) > 0 ? CHECK_WARNING : CHECK_OK;
}

static void put_names(const char *title, const json_t *conditions,
		      struct text *out)
{
	if (json_array_size(conditions) == 0)
		return;
	text_printf(out, " [%s", title);
	conditions_put_names(conditions, out);
	text_puts(out, "]");
}

/* For Nagios, the first bar begins the numbers. Names may have one. */
static void print_without_bars(const char *s)
{
	for (; *s != '\0'; s++)
		if (*s == '|')
			fputs("%7C", stdout);
		else
			putchar(*s);
}

/* Return how many keys this node works on, in all queues. */
static long long count_owned(const json_t *document)
{
	const json_t *node;
	size_t i;

	if (!json_is_true(json_object_get(document, "shows_keys")))
		return 0;
	json_array_foreach(json_object_get(document, "nodes"), i, node)
	{
		if (json_is_true(json_object_get(node, "self")))
			return nodes_number(node, "running") -
			       nodes_number(document, "restarting");
	}
	return 0;
}

/* Return how many keys this node could start. A queue offers its keys to all nodes. */
static long long count_recovering(const json_t *document)
{
	return nodes_number(document, "recovering") +
	       overview_total(document, "waiting") -
	       nodes_number(json_object_get(document, "top_level"), "waiting");
}

/* "RINGFS WARNING: this node serves [member_down]; n3 dead | keys=7 ...". */
static int show_check(const json_t *document)
{
	static const char *const levels[] = {"OK", "WARNING", "CRITICAL"};
	json_t *active = select_conditions(document, false);
	json_t *accepted = select_conditions(document, true);
	int level = nodes_has_given_up(document) ? CHECK_CRITICAL
						 : level_of(active);
	struct text line = {0};

	text_printf(&line, "RINGFS %s: %s", levels[level],
		    nodes_word(document, "reason"));
	put_names("", active, &line);
	put_names("ignored: ", accepted, &line);
	conditions_put_details(active, &line);
	text_add(&line, "", 1);
	print_without_bars(line.base);
	text_finish(&line);
	json_decref(active);
	json_decref(accepted);
	if (nodes_is_starting(document)) { /* it has no numbers */
		putchar('\n');
		return level;
	}
	printf(" | keys=%lld owned=%lld recovering=%lld parked=%lld\n",
	       overview_total(document, "keys"), count_owned(document),
	       count_recovering(document), overview_total(document, "parked"));
	return level;
}

static int show_critical(const char *reason)
{
	char *printable = cli_printable(reason);

	fputs("RINGFS CRITICAL: ", stdout);
	print_without_bars(printable);
	putchar('\n');
	free(printable);
	return CHECK_CRITICAL;
}

/* No job can start beside a daemon that the other subcommands refuse, however well it is. */
static int check_daemon(const json_t *document)
{
	const char *version =
		json_string_value(json_object_get(document, "version"));
	char *refusal = version != NULL ? cli_version_refusal(version) : NULL;
	int level =
		refusal != NULL ? show_critical(refusal) : show_check(document);

	free(refusal);
	return level;
}

/* Returns the exit status. */
static int show_down(void)
{
	if (for_nagios)
		return show_critical(no_ring_reason());
	if (for_prometheus)
		return EX_UNAVAILABLE;
	fputs(json ? "{\n  \"word\": \"down\"\n}\n" : "down\n", stdout);
	return EX_UNAVAILABLE;
}

/* These two say nothing about the ring, and return the exit status. */
static int show_wrong_call(void)
{
	puts("RINGFS UNKNOWN: wrong usage; try 'ringfs status --help'");
	return CHECK_UNKNOWN;
}

static int show_no_permission(void)
{
	puts("RINGFS UNKNOWN: this user may not read the ring");
	return CHECK_UNKNOWN;
}

static void refuse_condition(const char *verb, const char *name)
{
	struct suggestion s = {.typed = name};

	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++)
		suggest_consider(&s, health_rows[i].name);
	if (s.best != NULL)
		cli_usage(
			verb,
			"--ignore: '%s' is not a condition; did you mean '%s'?",
			name, s.best);
	cli_usage(verb,
		  "--ignore: '%s' is not a condition; give each --ignore one "
		  "name from ringfs-status(5)",
		  name);
}

static void check(const struct cli *c)
{
	if (json && for_nagios)
		cli_usage(c->verb, "--json and --check cannot be combined");
	if (for_prometheus && (json || for_nagios))
		cli_usage(c->verb, "--prometheus and --%s cannot be combined",
			  json ? "json" : "check");
	if (ignored.n > 0 && !for_nagios)
		cli_usage(c->verb, "--ignore needs --check");
	for (size_t i = 0; i < ignored.n; i++)
		if (health_find(ignored.words[i]) == NULL)
			refuse_condition(c->verb, ignored.words[i]);
}

/* A collector that reads the mount itself would hang with the daemon. */
static int show_metrics(const struct cli *c)
{
	struct text text = {0};
	int rc = nodes_read_file(&c->m, "status/metrics.prom", NODES_ASK_MS,
				 &text);

	if (rc == 0)
		cli_put(c->verb, text.base, text.len);
	else
		cli_say(c->verb, "'%s': no metrics: %s", c->m.dir,
			strerror(-rc));
	text_finish(&text);
	return rc == 0 ? EX_OK : rc == -EACCES ? EX_NOPERM : EX_UNAVAILABLE;
}

/* A document without a list of conditions must not look like good health. */
static int read_health(const struct cli *c, json_t **out)
{
	int status = nodes_ask_any(c->verb, &c->m, out);

	if (status != EX_OK)
		return status;
	conditions_derive(*out);
	if (json_is_array(json_object_get(*out, "conditions")))
		return EX_OK;
	json_decref(*out);
	return nodes_refused(c->verb, &c->m, -EPROTO);
}

static int show_health(const struct cli *c, json_t *document)
{
	const char *word = nodes_word(document, "word");

	if (for_nagios)
		return check_daemon(document);
	if (json)
		show_json(document, word);
	else
		show_text(document, word, c->m.dir);
	return status_of_word(word);
}

static int run(struct cli *c)
{
	if (for_prometheus)
		return show_metrics(c);
	json_t *document;
	int status = read_health(c, &document);

	if (status == EX_UNAVAILABLE ||
	    (status != EX_OK && status != EX_NOPERM && for_nagios))
		return show_down();
	if (status != EX_OK)
		return status;
	status = show_health(c, document);
	json_decref(document);
	return status;
}

static bool is_check_option(const char *word)
{
	size_t len = strcspn(word, "=");

	return len > strlen("--") && strncmp(word, "--check", len) == 0;
}

extern const struct cli_verb verb_status;

/* Look for --check first: the options before it may be wrong. */
static int run_for_monitor_or_user(int argc, char **argv)
{
	for (int i = 1; i < argc; i++)
		if (is_check_option(argv[i]))
			cli_on_usage = show_wrong_call;
	int status = cli_run_verb(&verb_status, argc, argv);

	if (for_nagios && status == EX_USAGE)
		return show_wrong_call();
	return for_nagios && status == EX_NOPERM ? show_no_permission()
						 : status;
}

const struct cli_verb verb_status = {
	.name = "status",
	.summary = "show the health of the ring",
	.usage = "[OPTION]...",
	.about =
		"Print the health of the ring in one word, then details, as "
		"lines of NAME VALUE:\n"
		"  ok         this node can change keys, and all members are "
		"alive\n"
		"  degraded   the ring works, but not completely\n"
		"  isolated   this node has no quorum: nothing can be changed\n"
		"  down       there is no ring, or its daemon does not answer\n"
		"Each line 'condition' names something that needs attention, "
		"and its remedy; ringfs-status(5) lists them all. The lines "
		"'missing', 'no-udp', 'no-tcp', 'stalled' and 'flapping' name "
		"the affected members, and lines such as 'voter_reason' give "
		"details. The line 'tolerates' says how many more voters may "
		"fail. The 20 largest queues have a line each, with the name "
		"at the end.",
	.options = options,
	.status = "0 ok; 1 degraded; 69 down; 75 isolated",
	.examples = {"ringfs status", "ringfs status --check",
		     "ringfs status -m /srv/ring --json | jq .keys"},
	.ring = CLI_ANY_RING,
	.takes_old_daemon = true,
	.main = run_for_monitor_or_user,
	.check = check,
	.run = run,
	.no_ring = show_down,
};
