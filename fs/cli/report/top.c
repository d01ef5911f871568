/* SPDX-License-Identifier: MIT */
/* top: show what happens, again and again. No clock is shown, so that `watch
 * -d` highlights only real changes. No descriptor of the tree stays open
 * between two frames, so that it can be unmounted. */
#include "fs/cli/conditions.h"
#include "fs/cli/overview.h"
#include "fs/cli/report/screen.h"
#include "fs/cli/report/shares.h"
#include "fs/cli/progress.h"
#include "fs/cli/batch/batch.h"
#include "fs/cli/table.h"
#include "fs/cli/verb.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>

#include "fs/cli/outage.h"
#include "fs/text/date.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"
#include "ring/queues.h"

static uint64_t delay_ms = SECOND_MS;
static unsigned n_frames;
static struct survey survey;

static const struct cli_option options[] = {
	{"delay", 'd', .value = "TIME", .duration_ms = &delay_ms, .least = 100,
	 .most = HOUR_MS,
	 .help = "refresh every TIME, 100ms to 1h (default: 1s)"},
	{"frames", 'n', .value = "N", .number = &n_frames, .least = 1,
	 .most = 999999999, .help = "end after N refreshes"},
	SURVEY_OPTIONS(survey),
	{0}};

/* ---- The parts of a frame ---- */

/* Add the elections that this node leads, as part of a line. */
static void put_leads(const json_t *document, struct text *out)
{
	const char *before = "; leads ";
	const json_t *election;
	size_t i;

	json_array_foreach(json_object_get(document, "leads"), i, election)
	{
		text_printf(out, "%s%s", before, nodes_word(election, "name"));
		before = ", ";
	}
}

/* Add a line with the counts of the top level. A screen omits it if only queues have keys. */
static void put_counts(const json_t *document, bool is_screen, struct text *out)
{
	static const char *const counts[] = {"keys", "owned", "recovering",
					     "releasing", "parked"};
	bool has_queues =
		json_array_size(json_object_get(document, "queues")) > 0;

	if (is_screen && has_queues && nodes_number(document, "keys") == 0 &&
	    json_array_size(json_object_get(document, "leads")) == 0)
		return;
	if (has_queues)
		text_puts(out, "outside queues: ");
	for (size_t i = 0; i < sizeof(counts) / sizeof(counts[0]); i++)
		text_printf(out, "%s%s %lld", i ? ", " : "", counts[i],
			    nodes_number(document, counts[i]));
	if (!is_screen)
		text_printf(out, ", done %lld", nodes_number(document, "done"));
	put_leads(document, out);
	text_puts(out, "\n");
}

static void put_vacant_services(const json_t *document, struct text *out)
{
	const json_t *vacant = json_object_get(document, "vacant_services");
	const json_t *first = json_object_get(vacant, "first");
	long long n_more = nodes_number(vacant, "count");

	if (n_more == 0)
		return;
	text_puts(out, "services that run nowhere:");
	for (size_t i = 0; i < json_array_size(first); i++, n_more--)
		text_printf(out, "%s %s", i > 0 ? "," : "",
			    nodes_word(json_array_get(first, i), "name"));
	if (n_more > 0)
		text_printf(out, " and %lld more", n_more);
	text_puts(out, " ('rm leaders/NAME' retires one)\n");
}

static void put_state(const json_t *document, const char *dir, struct text *out)
{
	const json_t *conditions = json_object_get(document, "conditions");
	char *at = cli_printable(dir);

	if (json_array_size(conditions) > 0) {
		text_puts(out, "ATTENTION: ");
		conditions_put_names(conditions, out);
		text_puts(out, "\n");
	}
	text_printf(out, "%s: %s", nodes_word(document, "state"),
		    nodes_word(document, "reason"));
	if (strcmp(nodes_word(document, "word"), "degraded") == 0)
		text_puts(out, "; the cluster is degraded");
	conditions_put_details(conditions, out);
	text_puts(out, "\n");
	if (strcmp(nodes_word(document, "state"), "isolated") == 0 ||
	    json_is_false(json_object_get(document, "shows_keys")))
		text_puts(out,
			  "all that follows may be out of date: it is what "
			  "this node last heard of the cluster\n");
	put_vacant_services(document, out);
	text_printf(out, "node %s, leader %s, mount %s\n",
		    nodes_word(document, "name"),
		    nodes_word(document, "leader"), at);
	free(at);
}

/* The last two readings of status/json. before is NULL after the first. */
struct readings {
	json_t *before, *now;
	uint64_t between_ms;
};

static const char *const events[] = {"claims", "submits", "finishes",
				     "offers", "takes",	  "gives",
				     "parks",  "retries", "notes"};

#define N_EVENTS (sizeof(events) / sizeof(events[0]))

/* Does all work go through queues? Then the events are just zeros. */
static bool is_top_unused(const json_t *document)
{
	for (size_t i = 0; i < N_EVENTS; i++)
		if (nodes_number(json_object_get(document, "events"),
				 events[i]) > 0)
			return false;
	return json_array_size(json_object_get(document, "queues")) > 0;
}

static void put_events(const struct readings *r, size_t most, struct text *out)
{
	(void)most; /* the table has a fixed size */
	struct cli_table t = {.n_columns = N_EVENTS + 1,
			      .left = 1,
			      .expendable = {8, 4, 6, 7}};
	const json_t *now = json_object_get(r->now, "events");
	const json_t *before = json_object_get(r->before, "events");

	if (is_top_unused(r->now))
		return;
	cli_table_add(&t, "EVENTS");
	for (size_t i = 0; i < N_EVENTS; i++)
		cli_table_add(&t, events[i]);
	cli_table_add(&t, "all");
	for (size_t i = 0; i < N_EVENTS; i++)
		cli_table_printf(&t, "%lld", nodes_number(now, events[i]));
	cli_table_add(&t, "per second");
	for (size_t i = 0; i < N_EVENTS; i++) {
		long long n = nodes_number(now, events[i]) -
			      nodes_number(before, events[i]);
		/* The counter went back: there is a new daemon. */
		if (before == NULL || r->between_ms == 0 || n < 0)
			cli_table_add(&t, "-");
		else
			cli_table_printf(&t, "%.1f",
					 (double)n * 1000 /
						 (double)r->between_ms);
	}
	cli_table_put(&t, out);
	cli_table_finish(&t);
	text_puts(out, "\n");
}

/* The lines before have only the top level, and partly only this node. */
static void put_totals(const json_t *document, bool has_done, struct text *out)
{
	static const char *const states[] = {"waiting", "delayed", "blocked",
					     "running", "parked"};

	if (json_object_get(document, "totals") == NULL)
		return;
	text_printf(out, "the cluster is %s", nodes_word(document, "word"));
	for (size_t i = 0; i < sizeof(states) / sizeof(states[0]); i++)
		text_printf(out, "%s %lld %s", i == 0 ? ":" : ",",
			    overview_total(document, states[i]), states[i]);
	if (has_done)
		text_printf(out, ", %lld done",
			    overview_total(document, "done"));
	text_puts(out, "\n");
	if (strcmp(nodes_word(document, "word"), "ok") == 0 &&
	    json_array_size(json_object_get(document, "conditions")) > 0)
		text_puts(out, "but it has warnings: see ATTENTION above\n");
}

/* Add the top level to rows if it is in use. */
static void add_top_level(const json_t *document, json_t *rows)
{
	json_t *top = json_object_get(document, "top_level");

	if (nodes_number(top, "keys") + nodes_number(top, "workers") > 0 ||
	    json_number_value(json_object_get(top, "rate")) > 0) {
		top = json_copy(top);
		json_object_set_new(top, "name", json_string("/"));
		json_array_append_new(rows, top);
	}
}

static void put_queues(const struct readings *r, size_t most, struct text *out)
{
	json_t *rows = overview_fold_batches(r->now);

	add_top_level(r->now, rows);
	if (json_array_size(rows) > 0) {
		overview_put_queues(rows, most, out);
		text_puts(out, "\n");
	}
	json_decref(rows);
}

static void put_cron(const struct readings *r, size_t most, struct text *out)
{
	if (overview_put_cron(r->now, most, out))
		text_puts(out, "\n");
}

static void put_shards(const struct readings *r, size_t most, struct text *out)
{
	const json_t *queues = json_object_get(r->now, "queues"), *queue;
	size_t i, n_spread = 0;

	json_array_foreach(queues, i, queue)
	{
		if (nodes_number(json_object_get(queue, "shards"), "count") ==
			    0 ||
		    n_spread++ > most / 4)
			continue;
		overview_put_shards(queue, most, out);
		text_puts(out, "\n");
	}
}

/* Add the table of the nodes, cut off after `most` of them. */
static void put_nodes(const struct readings *r, size_t most, struct text *out)
{
	size_t end = out->len;
	size_t n_lines = 0;

	nodes_put_shares(r->now, out);
	for (size_t i = end; i < out->len; i++)
		if (out->base[i] == '\n' && n_lines++ <= most)
			end = i + 1;
	out->len = end;
	if (n_lines > most + 1)
		text_printf(out, "(and %zu more)\n", n_lines - most - 1);
	text_puts(out, "\n");
}

static void add_name(struct cli_table *t, const json_t *named)
{
	char *name = nodes_name(named);

	cli_table_add(t, name);
	free(name);
}

/* Add at most so many groups: the largest of each queue, then the second. */
static void put_groups(const struct readings *r, size_t most, struct text *out)
{
	const json_t *queues = json_object_get(r->now, "queues");
	struct cli_table t = {.n_columns = 4, .left = 3U << 2};
	size_t n = 0;

	cli_table_add(&t, "KEYS");
	cli_table_add(&t, "RUNNING");
	cli_table_add(&t, "QUEUE");
	cli_table_add(&t, "LARGEST GROUPS");
	for (size_t rank = 0; rank < RING_GROUPS_LISTED; rank++)
		for (size_t i = 0; i < json_array_size(queues) && n < most;
		     i++) {
			const json_t *queue = json_array_get(queues, i);
			const json_t *g = json_array_get(
				json_object_get(queue, "groups"), rank);

			if (g == NULL)
				continue;
			cli_table_printf(&t, "%lld", nodes_number(g, "keys"));
			cli_table_printf(&t, "%lld",
					 nodes_number(g, "running"));
			add_name(&t, queue);
			add_name(&t, g);
			n++;
		}
	if (n > 0) {
		cli_table_put(&t, out);
		text_puts(out, "\n");
	}
	cli_table_finish(&t);
}

/* Get the exact item of a key, which the table quotes as all verbs do. free()
 * releases it. */
static char *item_of(const json_t *key)
{
	json_t *named = json_pack(
		"{s:s, s:b}", "name", nodes_word(key, "item"), "name_encoded",
		json_is_true(json_object_get(key, "item_encoded")));
	char *item = nodes_name(named);

	json_decref(named);
	return item;
}

static void add_since(struct cli_table *t, const json_t *key)
{
	time_t since = (time_t)json_number_value(json_object_get(key, "since"));
	char date[DATE_SIZE];

	cli_table_add(t, date_format(since, date));
}

/* Add the first most keys of a list, each on a line with its error. */
static void put_failed(const json_t *keys, const char *title, size_t most,
		       struct text *out)
{
	struct cli_table t = {.n_columns = 4,
			      .left = 1U | 1U << 2 | 1U << 3,
			      .expendable = {1}};

	if (json_array_size(keys) == 0)
		return;
	cli_table_add(&t, title);
	cli_table_add(&t, "ATTEMPTS");
	cli_table_add(&t, "QUEUE");
	cli_table_add(&t, "KEY: WHY");
	for (size_t i = 0; i < least(json_array_size(keys), most); i++) {
		const json_t *key = json_array_get(keys, i);
		char *item = item_of(key);

		add_since(&t, key);
		cli_table_printf(&t, "%lld", nodes_number(key, "attempts"));
		cli_table_add(&t, nodes_word(key, "queue"));
		cli_table_printf(&t, "%s: %s", item, nodes_word(key, "error"));
		free(item);
	}
	cli_table_put(&t, out);
	cli_table_finish(&t);
	text_puts(out, "\n");
}

static void put_parked(const struct readings *r, size_t most, struct text *out)
{
	put_failed(json_object_get(r->now, "parked_keys"), "PARKED", most, out);
}

static void put_retrying(const struct readings *r, size_t most,
			 struct text *out)
{
	put_failed(json_object_get(r->now, "retrying_keys"),
		   "FAILED, TO BE RETRIED", most, out);
}

/* The item is the last column, because it may be long. */
static void put_running_keys(const json_t *keys, size_t most, struct text *out)
{
	static const char *const titles[] = {
		"SINCE", "TOKEN", "ATTEMPTS",	   "REASON",
		"NODE",	 "QUEUE", "OLDEST RUNNING"};
	static const char *const words[] = {"reason", "node", "queue"};
	struct cli_table t = {.n_columns = 7,
			      .left = 1U | 0xfU << 3,
			      .expendable = {1, 3, 2}};

	if (keys == NULL)
		return;
	for (size_t i = 0; i < t.n_columns; i++)
		cli_table_add(&t, titles[i]);
	for (size_t i = 0; i < least(json_array_size(keys), most); i++) {
		const json_t *key = json_array_get(keys, i);
		char *item = item_of(key);

		add_since(&t, key);
		cli_table_printf(&t, "%lld", nodes_number(key, "token"));
		cli_table_printf(&t, "%lld", nodes_number(key, "attempts"));
		for (size_t k = 0; k < sizeof(words) / sizeof(words[0]); k++)
			cli_table_add(&t, nodes_word(key, words[k]));
		cli_table_add(&t, item);
		free(item);
	}
	cli_table_put(&t, out);
	cli_table_finish(&t);
}

static void put_running(const struct readings *r, size_t most, struct text *out)
{
	const json_t *keys = json_object_get(r->now, "running_keys");

	if (json_array_size(keys) == 0)
		return;
	put_running_keys(keys, most, out);
	text_puts(out, "\n");
}

/* ---- Layout ---- */

static void put_all_tables(const struct readings *r, struct text *out)
{
	put_queues(r, SIZE_MAX, out);
	put_shards(r, SIZE_MAX, out);
	put_groups(r, SIZE_MAX, out);
	put_parked(r, SIZE_MAX, out);
	put_retrying(r, SIZE_MAX, out);
	put_cron(r, SIZE_MAX, out);
	put_events(r, SIZE_MAX, out);
	nodes_put_shares(r->now, out);
	text_puts(out, "\n");
	put_running_keys(json_object_get(r->now, "running_keys"), SIZE_MAX,
			 out);
}

/* A table on the screen. put() adds up to `most` entries and an empty line, or nothing. */
struct section {
	void (*put)(const struct readings *r, size_t most, struct text *out);
	size_t most;
	size_t height; /* rows that it takes with that many entries */
};

/* Give each section one more entry in turn, up to `most`, as long as that fits in the
 * *n_free rows. */
static void grow_sections(const struct readings *r, struct section *sections,
			  size_t n, size_t most, size_t *n_free)
{
	for (size_t round = 0; round < most; round++)
		for (struct section *s = sections; s < sections + n; s++) {
			struct text text = {0};

			s->put(r, s->most + 1, &text);
			size_t height = screen_height(&text, false);

			text_finish(&text);
			if (height > s->height + *n_free)
				continue;
			*n_free = *n_free + s->height - height;
			s->height = height;
			s->most++;
		}
}

/* Fill the screen below the summary, which out contains. The tables of the jobs get their
 * first entries before the others get any room. */
static void put_fitting_tables(const struct readings *r, struct text *out)
{
	struct section sections[] = {{.put = put_queues}, {.put = put_running},
				     {.put = put_parked}, {.put = put_retrying},
				     {.put = put_cron},	  {.put = put_shards},
				     {.put = put_nodes},  {.put = put_groups},
				     {.put = put_events}};
	const size_t n = sizeof(sections) / sizeof(sections[0]), n_of_jobs = 5;
	/* The last row is never drawn, so the last empty line can be there. */
	const size_t n_rows = screen_rows();
	size_t n_free = n_rows - least(n_rows, screen_height(out, true));

	grow_sections(r, sections, n_of_jobs, n_rows / 5 + 1, &n_free);
	grow_sections(r, sections, n, n_rows, &n_free);
	for (size_t i = 0; i < n; i++)
		if (sections[i].most > 0)
			sections[i].put(r, sections[i].most, out);
}

/* ---- Frames ---- */

struct top {
	struct cli_mount mount; /* mount.fd is only open during a frame */
	struct readings readings;
	struct progress progress;
	struct outage outage; /* while there is no reading */
	uint64_t read_ms;
	bool screen;
	unsigned n_shown;
	int survey_status; /* with -S */
};

/* Takes frame. */
static void print_frame(struct top *t, struct text *frame)
{
	if (t->screen) {
		screen_draw(frame);
	} else {
		if (t->n_shown > 0)
			putchar('\n');
		fwrite(frame->base, 1, frame->len, stdout);
		fflush(stdout);
	}
	t->n_shown++;
	text_finish(frame);
}

/* Skip a frame. The counters of the next daemon begin anew, so forget the last ones. */
static int show_outage(struct top *t)
{
	if (t->readings.now != NULL) {
		t->outage = outage_begin("top", t->mount.dir);
		json_decref(t->readings.now);
		t->readings.now = NULL;
		t->progress = (struct progress){0};
		if (t->screen)
			fputs("\033[H\033[J", stdout);
		fflush(stdout);
		cli_say("top", OUTAGE_TEXT);
	}
	return outage_is_too_long(&t->outage) ? EX_UNAVAILABLE : EX_OK;
}

static int show_frame(struct top *t)
{
	struct readings *r = &t->readings;
	struct text frame = {0};
	json_t *now;
	int rc = nodes_read(&t->mount, NODES_ASK_MS, &now);

	if (t->n_shown > 0 && outage_explains(t->mount.dir, rc))
		return show_outage(t);
	if (rc != 0)
		return nodes_refused("top", &t->mount, rc);
	conditions_derive(now);
	uint64_t now_ms = boot_ms();
	json_decref(r->before);
	*r = (struct readings){r->now, now, now_ms - t->read_ms};
	t->read_ms = now_ms;
	cli_table_fit(t->screen ? screen_columns() : 0);
	/* A screen counts finished keys only in the table of the queues. Other output
	 * also has the counts of the summary, which scripts may read. */
	put_state(now, t->mount.dir, &frame);
	put_counts(now, t->screen, &frame);
	progress_read(&t->progress, now, now_ms);
	if (!t->screen)
		progress_put(&t->progress, &frame);
	if (frame.base[frame.len - 1] != '\n')
		text_puts(&frame, "\n");
	put_totals(now, !t->screen, &frame);
	text_puts(&frame, "\n");
	if (t->screen)
		put_fitting_tables(r, &frame);
	else
		put_all_tables(r, &frame);
	print_frame(t, &frame);
	return EX_OK;
}

static int next_frame(struct top *t)
{
	int fd = cli_open_dir(t->mount.dir);

	if (fd == -ENOTCONN && t->n_shown > 0)
		return show_outage(t);
	if (fd < 0) {
		cli_say("top", "'%s': %s", t->mount.dir, strerror(-fd));
		return EX_UNAVAILABLE;
	}
	t->mount.fd = fd;
	int rc = show_frame(t);
	close(t->mount.fd);
	t->mount.fd = -1;
	return rc;
}

/* Concatenate one list of keys of all batches. json_decref() releases it. */
static json_t *keys_of_batches(const char *list)
{
	json_t *keys = json_array();

	for (size_t i = 0; i < json_array_size(survey.batches); i++)
		json_array_extend(
			keys, json_object_get(json_array_get(survey.batches, i),
					      list));
	return keys;
}

static int next_frame_of_batches(struct top *t)
{
	size_t most = t->screen ? screen_rows() / 10 + 1 : SIZE_MAX;
	struct text frame = {0};

	if (t->n_shown > 0)
		t->survey_status = survey_read(&survey);
	json_t *parked = keys_of_batches("parked_keys");
	json_t *retrying = keys_of_batches("retrying_keys");
	json_t *running = keys_of_batches("running_keys");

	for (size_t i = 0; i < json_array_size(survey.errors); i++) {
		char *line = cli_printable(
			json_string_value(json_array_get(survey.errors, i)));

		text_printf(&frame, "%s\n", line);
		free(line);
	}
	cli_table_fit(t->screen ? screen_columns() : 0);
	survey_put_table(&survey, &frame);
	text_puts(&frame, "\n");
	put_failed(parked, "PARKED", most, &frame);
	put_failed(retrying, "FAILED, TO BE RETRIED", most, &frame);
	put_running_keys(running, SIZE_MAX, &frame);
	print_frame(t, &frame);
	json_decref(parked);
	json_decref(retrying);
	json_decref(running);
	return EX_OK;
}

static int show(struct top *t, int (*next)(struct top *t))
{
	unsigned n = n_frames == 0 && !screen_is_there() ? 1 : n_frames;
	sigset_t ends;
	int rc;

	sigemptyset(&ends);
	sigaddset(&ends, SIGINT);
	sigaddset(&ends, SIGTERM);
	sigprocmask(SIG_BLOCK, &ends, NULL);
	t->screen = screen_is_there();
	if (t->screen)
		fputs("\033[H\033[J", stdout);
	while ((rc = next(t)) == EX_OK && !ferror(stdout)) {
		if (n != 0 && t->n_shown == n)
			break;
		if (screen_await_end(&ends, delay_ms, t->screen))
			break;
	}
	json_decref(t->readings.before);
	json_decref(t->readings.now);
	return rc;
}

static int run(struct cli *c)
{
	struct top t = {.mount = c->m};

	close(c->m.fd);
	c->m.fd = -1;
	return show(&t, next_frame);
}

/* With -S, watch the batches and exit. The logins come before show(), which
 * blocks ^C. */
static void watch_batches(struct cli *c, const char *queue)
{
	(void)queue;
	if (!survey_init(&survey, c))
		return;
	struct top t = {.survey_status = survey_read(&survey)};

	show(&t, next_frame_of_batches);
	survey_finish(&survey);
	exit(t.survey_status);
}

const struct cli_verb verb_top = {
	.name = "top",
	.summary = "show a live overview of the cluster",
	.usage = "[OPTION]...",
	.about = "Show an overview of the cluster: health, key counts, the "
		 "progress of each queue, the longest-running keys, failures "
		 "and their causes, cron jobs, shards per node, the nodes, and "
		 "the "
		 "top-level event rate. On a terminal as much as fits is "
		 "refreshed until you press q; otherwise it is printed once.",
	.options = options,
	.status = "0 success, or stopped by q, INT or TERM; 1 some hosts of -S "
		  "did not answer",
	.examples = {"ringfs top", "ringfs top -d 5 -m /srv/ring",
		     "watch -d ringfs top -n 1"},
	.ring = CLI_ANY_RING,
	.administers = true,
	.before_ring = watch_batches,
	.run = run,
};
