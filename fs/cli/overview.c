/* SPDX-License-Identifier: MIT */
#include "fs/cli/overview.h"

#include <string.h>

#include "fs/cli/nodes.h"
#include "fs/cli/progress.h"
#include "fs/cli/table.h"
#include "fs/status/word.h"
#include "fs/text/slot.h"
#include "gossip/base/duration.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

/* ---- Choosing rows ---- */

struct row {
	const json_t *object;
	long long weight;
	size_t position;
};

static int heaviest_first(const void *x, const void *y)
{
	const struct row *a = x, *b = y;

	if (a->weight != b->weight)
		return a->weight > b->weight ? -1 : 1;
	return a->position < b->position ? -1 : 1;
}

/* Return the objects of array as rows, which the caller frees. Sort by weight
 * only if there are more than `most`, so that rows normally keep their
 * positions between updates. */
static struct row *rank_rows(const json_t *array, size_t most,
			     long long (*weigh)(const json_t *object))
{
	size_t n = json_array_size(array);
	struct row *rows = xcalloc(n + 1, sizeof(*rows));

	for (size_t i = 0; i < n; i++) {
		const json_t *object = json_array_get(array, i);

		rows[i] = (struct row){object, weigh(object), i};
	}
	if (n > most)
		qsort(rows, n, sizeof(*rows), heaviest_first);
	return rows;
}

/* Append the table t to out, and free it. If only `most` of n rows are shown,
 * add the number omitted. */
static void put_truncated_table(struct cli_table *t, size_t most, size_t n,
				struct text *out)
{
	cli_table_put(t, out);
	cli_table_finish(t);
	if (n > most)
		text_printf(out, "(and %zu more)\n", n - most);
}

/* ---- Queues ---- */

static const char *const states[] = {"waiting", "delayed", "blocked", "running",
				     "parked"};

#define N_STATES (sizeof(states) / sizeof(states[0]))

static long long n_unfinished_keys(const json_t *queue)
{
	return nodes_number(queue, "keys");
}

/* Shards never finish, so their progress is how many of them run. */
static void add_progress(struct cli_table *t, const json_t *queue, double rate)
{
	long long running = nodes_number(queue, "running");
	long long done = nodes_number(queue, "succeeded");
	long long left = nodes_number(queue, "waiting") + running;
	struct text cell = {0};

	if (json_object_get(queue, "shards") != NULL) {
		text_printf(&cell, "%lld of %lld run", running,
			    n_unfinished_keys(queue));
	} else {
		text_printf(&cell, "%lld of %lld done", done,
			    done + n_unfinished_keys(queue));
		/* The rate does not tell when delayed or blocked keys start. */
		if (running > 0 && nodes_number(queue, "delayed") == 0 &&
		    nodes_number(queue, "blocked") == 0)
			progress_put_left(left, rate, &cell);
	}
	cli_table_printf(t, "%.*s", (int)cell.len, cell.base);
	text_finish(&cell);
}

static void add_queue(struct cli_table *t, const json_t *queue)
{
	double rate = json_number_value(json_object_get(queue, "rate"));
	char time[DURATION_TEXT_SIZE];

	cli_table_add(t, nodes_word(queue, "name"));
	cli_table_add(t, nodes_word(queue, "state"));
	for (size_t i = 0; i < N_STATES; i++)
		cli_table_printf(t, "%lld", nodes_number(queue, states[i]));
	cli_table_add(t, duration_round((double)nodes_number(queue, "oldest_s"),
					time));
	cli_table_printf(t, "%.*f/s", rate > 0 && rate < 1 ? 2 : rate < 100,
			 rate);
	cli_table_printf(t, "%lld", nodes_number(queue, "workers"));
	add_progress(t, queue, rate);
}

json_t *overview_fold_batches(const json_t *document)
{
	json_t *rows = json_array(), *queue;
	json_t *batches = json_object_get(document, "batches");
	size_t i;

	json_array_foreach(json_object_get(document, "queues"), i, queue)
	{
		if (json_object_get(queue, "batch") == NULL ||
		    nodes_number(queue, "workers") > 0)
			json_array_append(rows, queue);
	}
	if (batches != NULL)
		json_array_append(rows, batches);
	return rows;
}

long long overview_total(const json_t *document, const char *count)
{
	return nodes_number(json_object_get(document, "totals"), count) -
	       nodes_number(json_object_get(document, "batches"), count);
}

json_t *overview_select_queues(const json_t *queues, size_t most)
{
	struct row *rows = rank_rows(queues, most, n_unfinished_keys);
	json_t *selected = json_array();

	for (size_t i = 0; i < least(json_array_size(queues), most); i++)
		json_array_append(selected,
				  json_array_get(queues, rows[i].position));
	free(rows);
	return selected;
}

void overview_put_queues(const json_t *queues, size_t most, struct text *out)
{
	static const char *const titles[] = {
		"QUEUE",  "STATE",  "WAITING", "DELAYED", "BLOCKED", "RUNNING",
		"PARKED", "OLDEST", "RATE",    "WORKERS", "PROGRESS"};
	struct cli_table t = {.n_columns = 11,
			      .left = 3U | 1U << 10,
			      .expendable = {7, 4, 3, 8, 9}};
	json_t *shown = overview_select_queues(queues, most);

	for (size_t i = 0; i < t.n_columns; i++)
		cli_table_add(&t, titles[i]);
	for (size_t i = 0; i < json_array_size(shown); i++)
		add_queue(&t, json_array_get(shown, i));
	put_truncated_table(&t, most, json_array_size(queues), out);
	json_decref(shown);
}

/* ---- Cron jobs ---- */

static long long needs_attention(const json_t *job)
{
	return word_is_cron_trouble(nodes_word(job, "state"));
}

static void add_slot(struct cli_table *t, const json_t *job, const char *member)
{
	const struct slot slot = {(uint64_t)nodes_number(job, member),
				  (uint64_t)nodes_number(job, "every_s")};
	char text[SLOT_TEXT_SIZE] = "-";

	if (json_object_get(job, member) != NULL)
		slot_format(slot, text);
	cli_table_add(t, text);
}

static void add_cron_job(struct cli_table *t, const json_t *job)
{
	char every[DURATION_TEXT_SIZE], *name = nodes_name(job);

	duration_format((uint64_t)nodes_number(job, "every_s") * SECOND_MS,
			every, sizeof(every));
	cli_table_add(t, nodes_word(job, "state"));
	cli_table_add(t, every);
	add_slot(t, job, "last_slot");
	cli_table_add(t, nodes_word(job, "last_result"));
	add_slot(t, job, "next_slot");
	cli_table_add(t, nodes_word(job, "queue"));
	cli_table_add(t, name);
	free(name);
}

/* The name is the last column, because it may be long. */
static void put_cron_table(const json_t *jobs, size_t most, struct text *out)
{
	static const char *const titles[] = {
		"STATE",     "EVERY", "LAST SLOT", "LAST RESULT",
		"NEXT SLOT", "QUEUE", "CRON JOB"};
	struct cli_table t = {
		.n_columns = 7, .left = 0x7f, .expendable = {2, 1}};
	struct row *rows = rank_rows(jobs, most, needs_attention);
	size_t n = json_array_size(jobs);

	for (size_t i = 0; i < t.n_columns; i++)
		cli_table_add(&t, titles[i]);
	for (size_t i = 0; i < least(n, most); i++)
		add_cron_job(&t, rows[i].object);
	put_truncated_table(&t, most, n, out);
	free(rows);
}

bool overview_put_cron(const json_t *document, size_t most, struct text *out)
{
	json_t *jobs = json_array(), *job;
	size_t i;

	json_array_foreach(json_object_get(document, "cron"), i, job)
	{
		if (strcmp(nodes_word(job, "state"), "retired") != 0)
			json_array_append(jobs, job);
	}
	bool has_jobs = json_array_size(jobs) > 0;

	if (has_jobs)
		put_cron_table(jobs, most, out);
	json_decref(jobs);
	return has_jobs;
}

/* ---- Shards ---- */

static long long has_reason(const json_t *node)
{
	return json_object_get(node, "reason") != NULL;
}

void overview_put_shards(const json_t *queue, size_t most, struct text *out)
{
	static const char *const titles[] = {"NODE",  "HELD",	  "MOVING",
					     "SHARE", "CAPACITY", "WHY"};
	static const char *const numbers[] = {"held", "moving", "share",
					      "capacity"};
	const json_t *shards = json_object_get(queue, "shards");
	const json_t *nodes = json_object_get(shards, "nodes");
	struct cli_table t = {.n_columns = 6, .left = 1U | 1U << 5};
	struct row *rows = rank_rows(nodes, most, has_reason);
	size_t n = json_array_size(nodes);

	text_printf(out,
		    "%s has %lld shards: %lld moving, %lld more to move, %lld "
		    "without a worker\n",
		    nodes_word(queue, "name"), nodes_number(shards, "count"),
		    nodes_number(shards, "moving"),
		    nodes_number(shards, "surplus"),
		    nodes_number(shards, "unplaced"));
	for (size_t i = 0; n > 0 && i < t.n_columns; i++)
		cli_table_add(&t, titles[i]);
	for (size_t i = 0; i < least(n, most); i++) {
		cli_table_add(&t, nodes_word(rows[i].object, "name"));
		for (size_t k = 0; k < 4; k++)
			cli_table_printf(
				&t, "%lld",
				nodes_number(rows[i].object, numbers[k]));
		cli_table_add(&t, nodes_word(rows[i].object, "reason"));
	}
	put_truncated_table(&t, most, n, out);
	free(rows);
}
