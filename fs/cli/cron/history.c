/* SPDX-License-Identifier: MIT */
/* history: list the time slots of a `once --every` job, with the result of each. A slot
 * without a key is listed as missed, unless it is so old that its key may have expired
 * under the `keep` policy. past_ends.c lists the ends of other keys. */
#include "fs/cli/verb.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

#include "fs/cli/end_row.h"
#include "fs/cli/cron/past_ends.h"
#include "fs/cli/cron/runs.h"
#include "fs/cli/events.h"
#include "fs/cli/scope.h"
#include "fs/cli/nodes.h"
#include "fs/cli/table.h"
#include "gossip/base/duration.h"
#include "gossip/base/util.h"

/* A series of more than this many missed slots is printed as one row. */
#define MISSED_ROWS_MAX 100
#define HINT_MS		5000 /* the longest wait for the facts of a hint */

static bool json, retires, all_queues;
static uint64_t since_us; /* 0: --since was not given */

static int set_since(const struct cli_option *o, const char *value, char *why)
{
	static const struct duration_rule rule = {.bare_ms = SECOND_MS,
						  .max_ms = 3650 * DAY_MS};
	uint64_t now_us = wall_us(), ago_ms = 0;

	(void)o;
	if (duration_parse(value, &rule, &ago_ms, why) == 0)
		since_us = now_us - least(now_us, ago_ms * 1000);
	else if (value[0] == '+' ||
		 instant_parse(value, now_us, &since_us, why) != 0)
		return gossip_refuse(why, -EINVAL,
				     "must be a duration such as 12h, or a "
				     "time such as 2027-01-05T03:00");
	since_us = most(since_us, 1);
	return 0;
}

static const struct cli_option options[] = {
	{"json", .flag = &json, .help = "print one JSON document"},
	{"since", .value = "TIME", .set = set_since,
	 .help = "list the keys that have ended or failed in the last TIME, or "
		 "since a date"},
	{"all-queues", .flag = &all_queues,
	 .help = "list such keys of the top level and all queues"},
	{"retire", .flag = &retires,
	 .help = "mark NAME as retired, so that it is not reported as missed"},
	{0}};

struct report {
	const struct cli *c;
	uint64_t now_s;
	/* The keys of slots that began after this Unix time have not expired yet. */
	uint64_t kept_s;
	/* The slot of the run from which the daemon derives the job's state. */
	struct slot last;
	uint64_t patience_s;
	struct cli_table table;
	json_t *slots;
};

/* One row of output: the result of one slot, or n_slots consecutive missed slots. */
struct row {
	struct slot slot;
	uint64_t n_slots;
	const char *result;
	unsigned n_attempts;
	const struct event *last;    /* the last attempt, or NULL */
	const struct events *events; /* NULL if the slot has no key */
	struct ring_verdict verdict;
	uint64_t closer; /* see struct ring_end */
};

static void add_json(struct report *r, const struct row *row, const char *slot)
{
	json_t *object =
		json_pack("{ss sI sI sI ss si}", "slot", slot, "begin",
			  (json_int_t)row->slot.begin_s, "every_s",
			  (json_int_t)row->slot.every_s, "slots",
			  (json_int_t)row->n_slots, "result", row->result,
			  "attempts", (int)row->n_attempts);

	if (row->verdict.cause != RING_CAUSE_NONE)
		json_object_set_new(
			object, "cause",
			json_string(ring_cause_name(row->verdict.cause)));
	if (row->closer != 0)
		json_object_set_new(object, "closed_by",
				    json_integer((json_int_t)row->closer - 1));
	json_object_set_new(object, "history",
			    row->events != NULL ? events_json(row->events)
						: json_array());
	json_array_append_new(r->slots, object);
}

static void add_time_cell(struct report *r, const struct event *e,
			  void (*put)(const struct event *e, struct text *out))
{
	struct text cell = {0};

	put(e, &cell);
	cli_table_printf(&r->table, "%.*s", (int)cell.len, cell.base);
	text_finish(&cell);
}

static void add_cause_cell(struct report *r, const struct row *row)
{
	const char *why = row->last != NULL ? row->last->why : "";

	if (row->n_slots > 1)
		cli_table_printf(&r->table, "and the next %llu",
				 (unsigned long long)row->n_slots - 1);
	else if (row->closer != 0)
		cli_table_printf(&r->table, "marked as done by %s%s%s",
				 end_row_user((uint32_t)(row->closer - 1)),
				 why[0] != '\0' ? ", after: " : "", why);
	else if (row->verdict.result == RING_RESULT_SUCCEEDED && why[0] != '\0')
		cli_table_printf(&r->table, "marked as done after: %s", why);
	else
		cli_table_add(&r->table, why[0] != '\0' ? why : "-");
}

static void add_row(struct report *r, const struct row *row)
{
	static const struct event none = {.node = "", .why = ""};
	const struct event *e =
		row->last != NULL && row->closer == 0 ? row->last : &none;
	char slot[SLOT_TEXT_SIZE];

	slot_format(row->slot, slot);
	if (json) {
		add_json(r, row, slot);
		return;
	}
	cli_table_add(&r->table, slot);
	cli_table_add(&r->table, row->result);
	cli_table_add(&r->table, e->node[0] != '\0' ? e->node : "-");
	add_time_cell(r, e, event_put_began);
	add_time_cell(r, e, event_put_took);
	cli_table_printf(&r->table, "%u", row->n_attempts);
	add_cause_cell(r, row);
}

/* Add "missed" rows for the slots that were due after the slot last, and that have
 * ended by until_s. */
static void add_missed(struct report *r, struct slot last, uint64_t until_s)
{
	struct slot due = slot_next_due(last, r->patience_s);
	struct slot kept = slot_at(r->kept_s + last.every_s, last.every_s);
	struct row row = {.slot = due.begin_s > kept.begin_s ? due : kept,
			  .result = "missed"};

	until_s = least(until_s, r->now_s);
	if (until_s <= row.slot.begin_s)
		return;
	uint64_t n = (until_s - row.slot.begin_s) / last.every_s;

	row.n_slots = n > MISSED_ROWS_MAX ? n : 1;
	for (; n > 0; n -= row.n_slots) {
		add_row(r, &row);
		row.slot.begin_s += last.every_s;
	}
}

static void find_last_attempt(struct row *row)
{
	for (size_t i = 0; i < row->events->n; i++) {
		const struct event *e = &row->events->all[i];

		if (e->attempt == 0 || event_is(e, "skipped"))
			continue;
		row->last = e;
		row->n_attempts = e->attempt;
	}
}

/* Return the text of the RESULT column. Below feature level 3, keys have no history, so
 * a success cannot be told from a skipped run, and is shown as "unknown". */
static const char *result_word(const struct report *r, const struct row *row)
{
	struct ring_verdict v = row->verdict;

	if (v.result == RING_RESULT_SUCCEEDED)
		return row->events->n > 1 || row->closer != 0 ? "done"
							      : "unknown";
	if (v.result == RING_RESULT_SKIPPED)
		return v.cause == RING_CAUSE_MISSED ? "missed" : "skipped";
	if (row->last != NULL && event_is(row->last, "running"))
		return "running";
	if (v.cause != RING_CAUSE_NONE)
		return "failed";
	return slot_end_s(row->slot) <= r->now_s ? "missed" : "waiting";
}

static uint64_t read_closer(int dir_fd, const char *path)
{
	struct text uid = {0};
	uint64_t closer = cli_read_xattr(dir_fd, path, "closed_by", &uid) == 0
				  ? strtoull(uid.base, NULL, 10) + 1
				  : 0;

	text_finish(&uid);
	return closer;
}

static int add_run(struct report *r, const struct run *run)
{
	struct events events;
	struct row row = {.slot = run->slot, .n_slots = 1, .events = &events};
	int rc = -ENOENT;

	/* Try twice, because the key may move to done/ after its path was chosen. */
	for (int i = 0; i < 2 && rc == -ENOENT; i++) {
		char *path = cli_key_path(r->c->m.keys_fd, run->name);

		rc = events_read(r->c->m.keys_fd, path, &events);
		if (rc == 0)
			rc = events_read_verdict(r->c->m.keys_fd, path,
						 &row.verdict);
		if (rc == 0)
			row.closer = read_closer(r->c->m.keys_fd, path);
		free(path);
		if (rc < 0)
			events_finish(&events);
	}
	if (rc < 0)
		return rc == -ENOENT ? 0 : rc;
	find_last_attempt(&row);
	row.result = result_word(r, &row);
	add_row(r, &row);
	events_finish(&events);
	return 0;
}

static int add_runs(struct report *r, struct runs *runs)
{
	static const char *const headings[] = {
		"SLOT", "RESULT", "NODE", "BEGAN", "TOOK", "ATTEMPTS", "CAUSE"};
	int rc = 0;

	r->table = (struct cli_table){.n_columns = 7, .left = 0x4f};
	for (size_t i = 0; i < r->table.n_columns; i++)
		cli_table_add(&r->table, headings[i]);
	runs_sort_by_time(runs);
	for (size_t i = 0; i < runs->n && rc == 0; i++) {
		rc = add_run(r, &runs->all[i]);
		add_missed(r, runs->all[i].slot,
			   i + 1 < runs->n ? runs->all[i + 1].time_s
					   : UINT64_MAX);
	}
	return rc;
}

static void print_slots(const struct report *r)
{
	struct text out = {0};

	if (json) {
		nodes_print(json_pack("{sO}", "slots", r->slots));
		return;
	}
	cli_table_put(&r->table, &out);
	cli_put(r->c->verb, out.base, out.len);
	text_finish(&out);
}

/* ---- All jobs ---- */

static struct slot last_slot_of(const json_t *job)
{
	return (struct slot){(uint64_t)nodes_number(job, "last_slot"),
			     (uint64_t)nodes_number(job, "every_s")};
}

static void add_job(struct cli_table *t, const json_t *job, uint64_t now_s)
{
	uint64_t success_s = (uint64_t)nodes_number(job, "last_success");
	struct slot last = last_slot_of(job);
	char time[DURATION_TEXT_SIZE], slot[SLOT_TEXT_SIZE];

	cli_table_add(t, nodes_word(job, "name"));
	cli_table_add(t, nodes_word(job, "queue"));
	duration_format(last.every_s * SECOND_MS, time, sizeof(time));
	cli_table_add(t, time);
	cli_table_add(t, nodes_word(job, "state"));
	slot_format(last, slot);
	cli_table_add(t, slot);
	duration_round((double)(now_s - least(now_s, success_s)), time);
	cli_table_printf(t, "%s%s", success_s != 0 ? time : "-",
			 success_s != 0 ? " ago" : "");
}

static void print_jobs(const struct cli *c, const json_t *jobs)
{
	static const char *const headings[] = {"NAME",	"QUEUE", "EVERY",
					       "STATE", "SLOT",	 "SUCCEEDED"};
	struct cli_table t = {.n_columns = 6, .left = 0x3f};
	struct text out = {0};

	for (size_t i = 0; i < t.n_columns; i++)
		cli_table_add(&t, headings[i]);
	for (size_t i = 0; i < json_array_size(jobs); i++)
		add_job(&t, json_array_get(jobs, i), wall_us() / 1000000);
	cli_table_put(&t, &out);
	cli_put(c->verb, out.base, out.len);
	text_finish(&out);
	cli_table_finish(&t);
}

/* Append job to jobs. The daemon shows all jobs of a private queue as one placeholder.
 * If job is such a placeholder and the user may read the queue, append the queue's real
 * jobs instead. */
static void append_job(const struct cli *c, json_t *jobs, json_t *job)
{
	const char *queue = nodes_word(job, "queue");
	json_t *own = NULL;

	if (strcmp(nodes_word(job, "name"), "(private)") == 0) {
		char *path =
			xasprintf("%s/queues/%s/status/json", c->m.dir, queue);

		own = json_load_file(path, 0, NULL);
		free(path);
	}
	if (json_array_extend(jobs, json_object_get(own, "cron")) != 0)
		json_array_append(jobs, job);
	json_decref(own);
}

/* Return a new array with the jobs in document: all, or those of -Q. */
static json_t *select_jobs(const struct cli *c, const json_t *document)
{
	json_t *all = json_object_get(document, "cron"), *jobs = json_array();
	json_t *job;
	size_t i;

	json_array_foreach(all, i, job)
	{
		if (c->m.queue == NULL ||
		    strcmp(nodes_word(job, "queue"), c->m.queue) == 0)
			append_job(c, jobs, job);
	}
	return jobs;
}

/* Whoever gets an empty table has probably looked for other keys. */
static void say_no_jobs(const struct cli *c)
{
	char *option = scope_option(c->m.queue);

	cli_say(c->verb,
		"there is no job of 'once --every'; 'ringfs history%s --since "
		"12h' lists other keys",
		c->m.queue != NULL ? option : " --all-queues");
	free(option);
}

static int list_jobs(const struct cli *c)
{
	json_t *document = NULL;
	int rc = cli_catch_up(c->m.dir);
	int status = rc < 0 ? cli_refused(c->verb, c->m.dir, rc, "")
			    : nodes_ask(c->verb, &c->m, &document);

	if (status != EX_OK)
		return status;
	json_t *jobs = select_jobs(c, document);

	if (json)
		nodes_print(json_pack("{sO}", "jobs", jobs));
	else if (json_array_size(jobs) == 0)
		say_no_jobs(c);
	else
		print_jobs(c, jobs);
	json_decref(jobs);
	json_decref(document);
	return status;
}

/* ---- The subcommand ---- */

static void check(const struct cli *c)
{
	if (retires && c->n_given == 0)
		cli_usage(c->verb, "--retire needs the name of a job");
	if (retires && since_us != 0)
		cli_usage(c->verb, "--retire cannot be used with --since");
	if (retires && all_queues)
		cli_usage(c->verb, "--retire cannot be used with --all-queues");
	if (all_queues && c->n_given == 0 && since_us == 0)
		cli_usage(c->verb, "--all-queues needs --since or a name");
}

static void check_queue(struct cli *c, const char *queue)
{
	if (all_queues && queue != NULL)
		cli_usage(c->verb, "--all-queues and -Q cannot be combined");
}

static bool is_job_named(const json_t *job, const struct cli *c)
{
	const char *queue = json_string_value(json_object_get(job, "queue"));
	char *name = nodes_decode(job, "name", "name_encoded");
	bool is_match =
		strcmp(name, c->args[0]) == 0 &&
		(c->m.queue != NULL || queue == NULL || queue[0] == '\0');

	free(name);
	return is_match;
}

/* Say in which queues the name that c has is that of a job. */
static void mention_jobs(const struct cli *c)
{
	json_t *document = NULL, *job;
	size_t i;

	(void)nodes_read(&c->m, HINT_MS, &document);
	json_t *jobs = select_jobs(c, document);

	json_array_foreach(jobs, i, job)
	{
		char *name = nodes_decode(job, "name", "name_encoded");
		char *queue = nodes_decode(job, "queue", "queue_encoded");
		char *option = scope_option(queue);

		if (json_string_length(json_object_get(job, "queue")) > 0 &&
		    strcmp(name, c->args[0]) == 0)
			cli_say(c->verb, "'%s' is a periodic job in a queue:%s",
				name, option);
		free(option);
		free(queue);
		free(name);
	}
	json_decref(jobs);
	json_decref(document);
}

/* Set r->last and r->patience_s, if the daemon monitors the job. Returns the exit
 * status. */
static int read_job(struct report *r)
{
	json_t *document = NULL, *job;
	size_t i;
	int status = nodes_ask(r->c->verb, &r->c->m, &document);
	json_t *jobs = select_jobs(r->c, document);

	json_array_foreach(jobs, i, job)
	{
		if (!is_job_named(job, r->c))
			continue;
		r->last = last_slot_of(job);
		r->patience_s = (uint64_t)nodes_number(job, "patience_s");
	}
	json_decref(jobs);
	json_decref(document);
	return status;
}

/* Mark the job as retired. A daemon looks for the retirement marker under the slot that
 * it regards as the job's last. If the newest slot is in the future, or the period
 * has changed, that slot is r->last. The newest slot can become the last one later, so
 * write a marker for both. */
static int retire(const struct report *r, const struct runs *runs)
{
	struct slot newest = runs->all[runs->n - 1].slot;
	int rc = runs_retire(runs->keys_dir, runs->job, newest, r->patience_s);

	if (rc < 0 || r->last.every_s == 0 ||
	    (r->last.begin_s == newest.begin_s &&
	     r->last.every_s == newest.every_s))
		return rc;
	return runs_retire(runs->keys_dir, runs->job, r->last, r->patience_s);
}

/* The record of ended keys is local, so it can be listed without a quorum. The slots of a
 * job cannot: those that this node has not heard of would seem missed. */
static int list_ends(const struct cli *c, int catch_up_rc)
{
	const struct past_ends_request request = {.since_us = since_us,
						  .is_json = json,
						  .is_for_all_queues =
							  all_queues,
						  .catch_up_rc = catch_up_rc};

	return catch_up_rc < 0 && cli_status_of(catch_up_rc) != EX_TEMPFAIL
		       ? cli_refused(c->verb, c->m.dir, catch_up_rc, "")
		       : past_ends_print(c, request);
}

/* List or retire the job that c names. If it has no runs, list the ends of that name. */
static int run_for_name(const struct cli *c)
{
	struct runs runs = {.keys_dir = c->m.keys_dir, .job = c->args[0]};
	struct report r = {.c = c, .now_s = wall_us() / 1000000};
	int rc = cli_catch_up(c->m.dir);

	if (rc < 0 && !retires)
		return list_ends(c, rc);
	int status = rc == 0 ? read_job(&r) : EX_OK;

	if (status != EX_OK)
		return status;
	r.slots = json_array();
	r.kept_s = r.now_s - least(cli_keep_s(&c->m), r.now_s);
	if (rc == 0)
		rc = runs_list(&runs, "keys");
	if (rc == 0)
		rc = runs_list(&runs, "done");
	if (rc == 0 && retires && runs.n > 0)
		rc = retire(&r, &runs);
	else if (rc == 0)
		rc = add_runs(&r, &runs);
	if (rc < 0) {
		status = cli_refused(
			c->verb, runs.job, rc,
			rc == -EPERM ? " (only the user of its last run, the "
				       "queue's creator, the mount's owner and "
				       "root may retire a job)"
				     : "");
	} else if (runs.n == 0 && !retires) {
		status = list_ends(c, 0);
	} else if (runs.n == 0) {
		cli_say(c->verb, "'%s': no run of 'once --every' is on record",
			runs.job);
		status = 1;
	} else if (!retires) {
		print_slots(&r);
	}
	json_decref(r.slots);
	cli_table_finish(&r.table);
	runs_finish(&runs);
	return status;
}

static int run(struct cli *c)
{
	if (c->n_given == 0 && since_us == 0)
		return list_jobs(c);
	int status = since_us != 0 || all_queues
			     ? list_ends(c, cli_catch_up(c->m.dir))
			     : run_for_name(c);

	if (c->n_given > 0 && c->m.queue == NULL && !all_queues &&
	    (status == 1 || (status == EX_OK && !retires))) {
		mention_jobs(c);
		scope_mention_key(c, c->args[0]);
	}
	return status;
}

const struct cli_verb verb_history = {
	.name = "history",
	.summary = "list ended keys, or the runs of 'once --every'",
	.usage = "[OPTION]... [NAME]",
	.about =
		"List how the keys called NAME have ended, or with --since, "
		"all keys of the queue or the top level. The list includes "
		"parked keys and the runs of 'once'. Without -Q, the queues "
		"that have or had NAME are named too. Each node remembers "
		"up to seven days, and reports the gaps in its record.\n"
		"If NAME is a job of 'once --every', and neither --since nor "
		"--all-queues is given, list its time slots "
		"instead, from the first that is "
		"remembered until now, in UTC. A slot is done, failed, "
		"running or waiting; skipped, because the previous run was "
		"still in progress; or missed, because no machine started it "
		"in time. The other columns describe the slot's last attempt.\n"
		"Without NAME and --since, list those "
		"jobs of all queues, or of the queue "
		"given with -Q.",
	.options = options,
	.status = "0 success; 1 no run or end of NAME is remembered; 75 try "
		  "again (no quorum)",
	.examples = {"ringfs history --all-queues --since 12h",
		     "ringfs history -Q cron backup | grep -w failed",
		     "ringfs history --json sync | jq -r '.slots[-1].result'"},
	.ring = CLI_ANY_RING,
	.queue = CLI_QUEUE_EXISTS,
	.arguments = CLI_KEYS,
	.most = 1,
	.may_lack = true,
	.check_early = check,
	.before_ring = check_queue,
	.inspects = true,
	.run = run,
};
