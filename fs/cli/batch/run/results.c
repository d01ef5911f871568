/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/run/results.h"

#include <unistd.h>

#include "fs/cli/batch/run/joblog.h"
#include "fs/cli/fetch.h"
#include "fs/output/bulk.h"
#include "gossip/base/util.h"

/* Read a node's output file directly only if at least this much is left,
 * because locating the file takes extra round trips. */
#define DIRECT_BYTES (1 << 20)

/* Add bytes to a part of the result that is being collected. */
static void append_to_part(struct results *r, struct extent parts[N_PARTS],
			   enum part part, const struct text *bytes)
{
	if (bytes->len == 0)
		return;
	if (parts[part].len == 0)
		parts[part].at = spill_size(&r->printer.spill);
	parts[part].len += bytes->len;
	if (r->batch->caller != NULL)
		r->batch->caller->put(part, bytes->base, bytes->len);
	else
		spill_add(&r->printer.spill, bytes->base, bytes->len);
}

/* Undo append_to_part() for a result that is incomplete. */
static void discard_result(struct results *r,
			   const struct extent parts[N_PARTS])
{
	if (r->batch->caller != NULL)
		r->batch->caller->end(BATCH_NO_ITEM, false);
	else
		for (size_t i = 0; i < N_PARTS; i++)
			spill_discard(&r->printer.spill, parts[i].at,
				      parts[i].len);
}

static int add_joblog(struct results *r, const struct task *task,
		      struct extent parts[N_PARTS])
{
	char *item = tasks_item(&r->tracker->tasks, task);
	char *key = tasks_name(&r->tracker->tasks, task);
	const struct joblog_entry entry = {.item = item,
					   .key = key,
					   .number = task->number + 1ULL,
					   .n_bytes = parts[PART_STDOUT].len,
					   .has_failed = task->has_failed};
	struct text line = {0};
	int rc = joblog_put(&r->tracker->c->m, r->batch, &entry, &line);

	if (rc == 0)
		append_to_part(r, parts, PART_JOBLOG, &line);
	text_finish(&line);
	free(key);
	free(item);
	return rc;
}

static bool is_delivered(const struct results *r, const struct task *task)
{
	return r->batch->caller != NULL && r->batch->caller->has(task->number);
}

/* Mark task as collected, and pass its result in `parts` to the printer or,
 * with -S, the caller. streams is NULL if nothing was fetched. Returns 0 or a
 * negative errno. */
static int accept_task(struct results *r, struct task *task,
		       struct extent parts[N_PARTS],
		       const struct fetch *streams)
{
	const struct batch_caller *caller = r->batch->caller;
	int rc = r->batch->joblog != NULL ? add_joblog(r, task, parts) : 0;

	if (rc < 0)
		return rc;
	tasks_move(&r->tracker->tasks, task, TASK_COLLECTED);
	r->n_failed += task->has_failed;
	if (r->batch->resumes && task->is_old && !is_delivered(r, task)) {
		r->n_old++;
		r->oldest_s =
			task->age_s > r->oldest_s ? task->age_s : r->oldest_s;
	}
	flow_sent(&r->flow, streams);
	if (caller != NULL)
		caller->end(task->number, task->has_failed);
	else
		printer_add(&r->printer, task, parts);
	return 0;
}

static bool is_on_this_node(const struct results *r, const struct fetch *f)
{
	const struct cli *c = r->tracker->c;
	char self[RING_NAME_MAX + 1] = "";

	return readlinkat(c->m.fd, "peers/self", self, RING_NAME_MAX) >= 0 &&
	       strcmp(self, f->node) == 0;
}

/* Try to transfer the rest of f straight from its node's output file, bypassing
 * the daemons. Returns the number of bytes transferred, which may be 0. */
static uint64_t transfer_from_file(struct results *r, const struct fetch *f)
{
	const struct batch_caller *caller = r->batch->caller;
	struct bytes_in location;
	uint64_t offset, size;

	if (f->cursor.state != OUTPUT_WHOLE ||
	    f->size < f->cursor.query.at + DIRECT_BYTES ||
	    (caller == NULL && !is_on_this_node(r, f)) ||
	    !fetch_locate(r->fd, f, &location))
		return 0;
	if (caller != NULL)
		return caller->pull(&r->flow, f->node, &location);
	int fd = bulk_open(location, &offset, &size);

	return fd >= 0 && spill_attach(&r->printer.spill, fd, offset,
				       size - offset)
		       ? size - offset
		       : 0;
}

/* Fetch the rest of f into parts[part]. Returns 0 or a negative errno. */
static int fetch_rest(struct results *r, struct fetch *f,
		      struct extent parts[N_PARTS], enum part part)
{
	bool tries_file = part == PART_STDOUT;
	int rc = 0;

	while (rc == 0) {
		append_to_part(r, parts, part, &f->bytes);
		f->bytes.len = 0;
		if (f->cursor.is_at_end || f->cursor.state == OUTPUT_RUNNING)
			break;
		/* Try the node's file only after the first piece, which may be
		 * stored in its database instead. */
		if (tries_file && f->cursor.query.at >= OUTPUT_PIECE_BYTES) {
			uint64_t n = transfer_from_file(r, f);

			parts[part].len += n;
			fetch_skip(f, n);
			tries_file = false;
		} else {
			rc = fetch_next(r->fd, &f, 1);
		}
	}
	return rc;
}

static void fail_task(struct results *r, struct task *task, const char *why)
{
	struct tasks *all = &r->tracker->tasks;
	char *item = tasks_item(all, task);
	char *message = xasprintf("'%s': %s", item, why);

	if (!task->has_failed)
		tasks_set_failure(all, task, message);
	free(message);
	free(item);
}

static struct absence_facts look_up_node(void *data, const char *name)
{
	struct results *r = data;

	if (r->status == NULL &&
	    nodes_read(&r->tracker->c->m, NODES_ASK_MS, &r->status) < 0)
		r->status = json_object();
	const json_t *nodes = json_object_get(r->status, "nodes");
	const json_t *limits = json_object_get(r->status, "limits");
	const char *state = nodes_word(r->status, "state");
	struct absence_facts facts = {
		.now_ms = boot_ms(),
		.has_quorum = strcmp(state, "ready") == 0 ||
			      strcmp(state, "draining") == 0,
		.tolerance_ms =
			(uint64_t)(nodes_number(limits, "lease_ms") +
				   nodes_number(limits, "restart_grace_ms")),
		.is_evicted = true};

	for (size_t i = 0; i < json_array_size(nodes); i++) {
		const json_t *node = json_array_get(nodes, i);
		double since_s =
			json_number_value(json_object_get(node, "since"));
		char *its = nodes_name(node);

		if (strcmp(its, name) == 0) {
			facts.is_evicted =
				json_is_true(json_object_get(node, "evicted"));
			facts.since_ms = (uint64_t)(since_s * SECOND_MS);
		}
		free(its);
	}
	return facts;
}

/* Return the next stage of task. If its output is lost, report that or fail the
 * task. */
static enum task_stage
check_output(struct results *r, struct task *task,
	     const struct fetch streams[OUTPUT_N_STREAMS])
{
	const struct fetch *f = &streams[OUTPUT_STDOUT];
	enum task_stage stage = losses_next_stage(&r->losses, task, streams);

	if (stage == TASK_DEFERRED || f->cursor.state == OUTPUT_WHOLE ||
	    !task->has_run)
		return stage;
	r->lacks_room |= f->lacks_room && is_on_this_node(r, f);
	/* --retry-failed also applies to an item that failed because its output
	 * was truncated. Its key is in done/, not in parked/. */
	if (f->cursor.state == OUTPUT_CUT && task->is_old &&
	    r->batch->retries_failed) {
		task->is_old = false;
		return TASK_LOST;
	}
	char *why = fetch_error_message(f);

	if (stage == TASK_COLLECTED)
		fail_task(r, task, why);
	else
		r->on_lost(r->data, task, why);
	free(why);
	return stage;
}

/* Fetch the rest of a task's output, and move the task to its next stage. f
 * holds the first pieces of stdout and stderr. Returns 0 or a negative
 * errno. */
static int collect_task(struct results *r, struct task *task, struct fetch *f)
{
	struct extent parts[N_PARTS] = {{0}};
	int rc = fetch_rest(r, &f[OUTPUT_STDOUT], parts, PART_STDOUT);

	if (rc == 0)
		rc = fetch_rest(r, &f[OUTPUT_STDERR], parts, PART_STDERR);
	enum task_stage stage = rc == 0 ? check_output(r, task, f) : TASK_ENDED;

	if (stage == TASK_COLLECTED)
		rc = accept_task(r, task, parts, f);
	else
		tasks_move(&r->tracker->tasks, task, stage);
	if (task->stage != TASK_COLLECTED)
		discard_result(r, parts);
	r->n_without_stderr += task->stage == TASK_COLLECTED &&
			       f[OUTPUT_STDOUT].cursor.state == OUTPUT_WHOLE &&
			       f[OUTPUT_STDERR].cursor.state != OUTPUT_WHOLE;
	return rc;
}

static int open_output(struct results *r)
{
	if (r->fd >= 0 && r->connection == r->tracker->n_connections)
		return 0;
	if (r->fd >= 0)
		close(r->fd);
	r->connection = r->tracker->n_connections;
	r->fd = fetch_open(r->tracker->c->m.dir);
	return r->fd < 0 ? r->fd : 0;
}

/* Collect n tasks. After an error, or once the flow control window is full, the
 * remaining tasks stay in TASK_ENDED. */
static int collect_group(struct results *r, struct task **group, size_t n)
{
	struct tracker *t = r->tracker;
	struct fetch *fetches = xcalloc(n * OUTPUT_N_STREAMS, sizeof(*fetches));
	struct fetch *all[OUTPUT_QUERIES_MAX];

	for (size_t i = 0; i < n * OUTPUT_N_STREAMS; i++) {
		char *name = tasks_name(&t->tasks, group[i / OUTPUT_N_STREAMS]);

		all[i] = &fetches[i];
		fetch_init(all[i], t->c->m.queue, name, i % OUTPUT_N_STREAMS);
		free(name);
	}
	int rc = fetch_next(r->fd, all, n * OUTPUT_N_STREAMS);

	for (size_t i = 0; i < n && rc == 0 && !flow_is_full(&r->flow); i++)
		rc = collect_task(r, group[i], all[i * OUTPUT_N_STREAMS]);
	for (size_t i = 0; i < n * OUTPUT_N_STREAMS; i++)
		fetch_finish(all[i]);
	free(fetches);
	json_decref(r->status);
	r->status = NULL;
	return rc;
}

static void print_warning(const char *text)
{
	cli_say("map", "%s", text);
}

void results_init(struct results *r, const struct batch *b, struct tracker *t)
{
	*r = (struct results){.batch = b, .tracker = t, .fd = -1};
	r->losses = (struct losses){.look_up = look_up_node, .data = r};
	r->flow.tracker = t;
	if (b->caller != NULL)
		r->flow.warn = b->caller->warn;
	else if (b->pool.n_words == 0) /* local workers warn by themselves */
		r->flow.warn = print_warning;
	printer_init(&r->printer, b, t);
}

void results_finish(struct results *r)
{
	if (r->fd >= 0)
		close(r->fd);
	flow_finish(&r->flow);
	losses_finish(&r->losses);
	printer_finish(&r->printer);
}

/* Return whether the user has asked to replace the result of task. */
static bool must_rerun(const struct results *r, const struct task *task)
{
	const struct batch *b = r->batch;

	return task->is_old && !is_delivered(r, task) &&
	       (b->is_fresh ||
		(b->retries_failed && (task->is_parked || task->is_cut_short)));
}

/* Collect one group of ended tasks. Returns 0 or a negative errno. */
static int collect_ended(struct results *r)
{
	struct tasks *all = &r->tracker->tasks;
	struct task *ended[FLOW_GROUP_MAX], *begun[FLOW_GROUP_MAX];
	size_t n = flow_take(&r->flow, r->fd, ended), n_begun = 0;
	int rc = 0;

	for (size_t i = 0; i < n && rc == 0; i++) {
		/* Its dependents have been released, so it runs again only on request. */
		if (ended[i]->is_cut_short)
			fail_task(r, ended[i],
				  "another program has finished it, so its "
				  "output is missing or incomplete");
		if (must_rerun(r, ended[i]))
			tasks_move(all, ended[i], TASK_LOST);
		else if (ended[i]->has_begun && !is_delivered(r, ended[i]))
			begun[n_begun++] = ended[i];
		else
			rc = accept_task(r, ended[i],
					 (struct extent[N_PARTS]){{0}}, NULL);
	}
	if (rc == 0 && n_begun > 0)
		rc = collect_group(r, begun, n_begun);
	for (size_t i = 0; i < n; i++)
		if (ended[i]->stage == TASK_ENDED)
			tasks_move(all, ended[i], TASK_ENDED);
	return rc;
}

/* Tell flow control what the printer has space for. With -S, the caller's
 * receipts do that instead. */
static void update_demand(struct results *r)
{
	if (r->batch->caller == NULL)
		flow_received(&r->flow, r->flow.n_sent,
			      printer_demand(&r->printer));
}

void results_collect(struct results *r)
{
	int rc = open_output(r);

	if (rc == 0)
		rc = collect_ended(r);
	update_demand(r);
	if (rc == 0)
		flow_run(&r->flow, r->fd);
	else
		tracker_handle_error(r->tracker, rc);
}

void results_print(struct results *r)
{
	printer_run(&r->printer);
	update_demand(r);
}

void results_release(struct results *r)
{
	flow_received(&r->flow, r->flow.n_sent, FLOW_ALL);
	if (open_output(r) == 0)
		flow_run(&r->flow, r->fd);
}
