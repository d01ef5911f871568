/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/results.h"

#include <unistd.h>

#include "fs/cli/batch/joblog.h"
#include "fs/cli/fetch.h"
#include "gossip/base/util.h"

#define GROUP_MAX (OUTPUT_QUERIES_MAX / OUTPUT_N_STREAMS)

static int add_joblog(struct results *r, const struct task *task,
		      struct extent parts[N_PARTS])
{
	char *item = tasks_item(&r->tracker->tasks, task);
	const struct joblog_entry entry = {.item = item,
					   .number = task->number + 1ULL,
					   .n_bytes = parts[PART_STDOUT].len,
					   .has_failed = task->has_failed};
	struct text line = {0};
	int rc = joblog_put(&r->tracker->c->m, r->batch, &entry, &line);

	parts[PART_JOBLOG] = (struct extent){
		spool_add(&r->printer.spool, line.base, line.len), line.len};
	text_finish(&line);
	free(item);
	return rc;
}

/* parts has the output. 0 or a negative errno. */
static int accept_task(struct results *r, struct task *task,
		       struct extent parts[N_PARTS])
{
	const struct batch_caller *caller = r->batch->caller;
	int rc = r->batch->joblog != NULL ? add_joblog(r, task, parts) : 0;

	if (rc < 0)
		return rc;
	tasks_move(&r->tracker->tasks, task, TASK_COLLECTED);
	task->is_old &= caller == NULL || !caller->is_resumed;
	r->n_failed += task->has_failed;
	r->n_old += task->is_old;
	r->n_old_failed += task->is_old && task->is_parked;
	printer_add(&r->printer, task, parts);
	return 0;
}

/* Fetch the rest of f into the spool. 0 or a negative errno. */
static int fetch_rest(struct results *r, struct fetch *f, struct extent *out)
{
	int rc = 0;

	out->at = spool_size(&r->printer.spool);
	while (rc == 0) {
		spool_add(&r->printer.spool, f->bytes.base, f->bytes.len);
		f->bytes.len = 0;
		if (f->cursor.is_at_end || f->cursor.state == OUTPUT_RUNNING)
			break;
		rc = fetch_next(r->fd, &f, 1);
	}
	out->len = spool_size(&r->printer.spool) - out->at;
	return rc;
}

static void fail_for_output(struct results *r, struct task *task,
			    const struct fetch *f)
{
	struct tasks *all = &r->tracker->tasks;
	char *item = tasks_item(all, task), *why = fetch_why(f);
	char *message = xasprintf("'%s': %s", item, why);

	if (!task->has_failed)
		tasks_set_failure(all, task, message);
	free(message);
	free(why);
	free(item);
}

/* Return whether this node has lost the output for lack of room. */
static bool is_lost_here(const struct results *r, const struct fetch *f)
{
	const struct cli *c = r->tracker->c;
	char self[RING_NAME_MAX + 1] = "";

	return f->lacks_room &&
	       readlinkat(c->m.fd, "peers/self", self, RING_NAME_MAX) >= 0 &&
	       strcmp(self, f->node) == 0;
}

/* A daemon of an older release reports only what gossip knows. */
static bool is_evicted(const json_t *node)
{
	const json_t *evicted = json_object_get(node, "evicted");

	return evicted != NULL
		       ? json_is_true(evicted)
		       : strcmp(nodes_word(node, "state"), "alive") != 0;
}

static struct absence_facts look_up(void *data, const char *name)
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
			(uint64_t)nodes_number(limits, "restart_grace_ms"),
		.is_evicted = true};

	for (size_t i = 0; i < json_array_size(nodes); i++) {
		const json_t *node = json_array_get(nodes, i);
		double since_s =
			json_number_value(json_object_get(node, "since"));
		char *its = nodes_name(node);

		if (strcmp(its, name) == 0) {
			facts.is_evicted = is_evicted(node);
			facts.since_ms = (uint64_t)(since_s * SECOND_MS);
		}
		free(its);
	}
	return facts;
}

/* Return the next stage of task, and report its output if that is lost. */
static enum task_stage judge(struct results *r, struct task *task,
			     const struct fetch streams[OUTPUT_N_STREAMS])
{
	const struct fetch *f = &streams[OUTPUT_STDOUT];
	enum task_stage stage = losses_judge(&r->losses, task, streams);

	if (stage == TASK_DEFERRED || f->cursor.state == OUTPUT_WHOLE ||
	    !task->has_run)
		return stage;
	r->lacks_room |= is_lost_here(r, f);
	if (stage == TASK_COLLECTED) {
		fail_for_output(r, task, f);
		return stage;
	}
	char *why = fetch_why(f);

	r->on_lost(r->data, task, why);
	free(why);
	return stage;
}

/* f has the first piece of both streams. 0 or a negative errno. */
static int collect_task(struct results *r, struct task *task, struct fetch *f)
{
	struct extent parts[N_PARTS] = {{0}};
	int rc = fetch_rest(r, &f[OUTPUT_STDOUT], &parts[PART_STDOUT]);

	if (rc == 0)
		rc = fetch_rest(r, &f[OUTPUT_STDERR], &parts[PART_STDERR]);
	if (rc < 0)
		return rc;
	enum task_stage stage = judge(r, task, f);

	if (stage != TASK_COLLECTED) {
		tasks_move(&r->tracker->tasks, task, stage);
		return 0;
	}
	rc = accept_task(r, task, parts);
	r->n_without_stderr += rc == 0 &&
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

/* The tasks that an error has kept from being collected stay as they are. */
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
	int rc = open_output(r);

	if (rc == 0)
		rc = fetch_next(r->fd, all, n * OUTPUT_N_STREAMS);
	for (size_t i = 0; i < n && rc == 0; i++)
		rc = collect_task(r, group[i], all[i * OUTPUT_N_STREAMS]);
	for (size_t i = 0; i < n * OUTPUT_N_STREAMS; i++)
		fetch_finish(all[i]);
	free(fetches);
	json_decref(r->status);
	r->status = NULL;
	return rc;
}

void results_init(struct results *r, const struct batch *b, struct tracker *t)
{
	*r = (struct results){.batch = b, .tracker = t, .fd = -1};
	r->losses = (struct losses){.look_up = look_up, .data = r};
	r->review =
		(struct review){.tracker = t,
				.paths = b->paths,
				.view = {.is_fresh = b->is_fresh,
					 .retries_failed = b->retries_failed,
					 .began_us = b->began_us}};
	if (b->caller != NULL) {
		r->review.share_view = b->caller->share_view;
		r->review.is_resumed = b->caller->is_resumed;
	}
	printer_init(&r->printer, b, t);
}

void results_finish(struct results *r)
{
	if (r->fd >= 0)
		close(r->fd);
	losses_finish(&r->losses);
	printer_finish(&r->printer);
	review_finish(&r->review);
}

static bool is_delivered(const struct results *r, const struct task *task)
{
	return r->batch->caller != NULL && r->batch->caller->has(task->number);
}

void results_collect(struct results *r)
{
	struct tasks *all = &r->tracker->tasks;
	struct task *ended[GROUP_MAX], *begun[GROUP_MAX];
	size_t n = 0, n_begun = 0;

	while (n < GROUP_MAX &&
	       (ended[n] = tasks_take(all, TASK_ENDED)) != NULL)
		n++;
	int rc = review_tasks(&r->review, ended, n);

	for (size_t i = 0; i < n && rc == 0; i++) {
		if (ended[i]->stage != TASK_ENDED)
			continue;
		if (ended[i]->has_begun && !is_delivered(r, ended[i]))
			begun[n_begun++] = ended[i];
		else
			rc = accept_task(r, ended[i],
					 (struct extent[N_PARTS]){{0}});
	}
	if (rc == 0 && n_begun > 0)
		rc = collect_group(r, begun, n_begun);
	if (rc == 0)
		return;
	for (size_t i = 0; i < n; i++)
		if (ended[i]->stage == TASK_ENDED)
			tasks_move(all, ended[i], TASK_ENDED);
	tracker_fail(r->tracker, rc);
}
