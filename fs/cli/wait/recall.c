/* SPDX-License-Identifier: MIT */
#include "fs/cli/wait/recall.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/cli/ended_keys.h"
#include "gossip/base/mem.h"
#include "gossip/base/util.h"

/* A key that the watch lacks, but that exists, is new or hidden on this node. It is
 * queried again this often, and then counts as missing. */
#define REQUERIES_MAX 3
/* The number of successes that get a line each. */
#define NAMED_MAX 10

struct finding {
	char *text; /* describes the newest end; NULL if there is none */
	bool has_succeeded, exists;
	size_t n_gaps; /* before that end */
};

/* One query, for the missing tasks from number `first` up to `end`. */
struct recall {
	struct tracker *t;
	size_t first, end;
	struct finding *findings; /* for each of those numbers */
	size_t n_gaps;
	struct ended_gap last_gap;
	size_t n_succeeded; /* in all queries */
};

static bool needs_recall(const struct task *task)
{
	return task->outcome == OUTCOME_MISSING && !task->is_old;
}

static struct finding *finding_for(const struct recall *r, const char *item)
{
	char room[ITEM_NAME_SIZE];
	const struct task *task =
		tasks_find(&r->t->tasks, item_name(item, room));

	return task != NULL && task->number >= r->first && task->number < r->end
		       ? &r->findings[task->number - r->first]
		       : NULL;
}

static void note_end(void *data, const struct ended_key *key)
{
	const struct recall *r = data;
	struct finding *f = finding_for(r, key->item);
	struct text text = {0};

	if (f == NULL)
		return;
	f->has_succeeded = strcmp(key->result, "succeeded") == 0;
	f->n_gaps = r->n_gaps;
	if (f->has_succeeded)
		text_puts(&text, "succeeded at ");
	else if (strcmp(key->state, "discarded") == 0)
		text_puts(&text, "was discarded at ");
	else
		text_puts(&text, "ended without a successful run at ");
	ended_keys_put_time(key->ended_us, &text);
	const char *why = key->error[0] != '\0' ? key->error : key->cause;

	if (!f->has_succeeded && why[0] != '\0')
		text_printf(&text, " (%s)", why);
	text_add(&text, "", 1);
	free(f->text);
	f->text = text.base;
}

static void note_gap(void *data, struct ended_gap gap)
{
	struct recall *r = data;

	r->n_gaps++;
	r->last_gap = gap;
}

static void note_existing_key(void *data, const char *name)
{
	struct finding *f = finding_for(data, name);

	if (f != NULL)
		f->exists = true;
}

static void settle_task(struct recall *r, struct task *task,
			const struct finding *f)
{
	struct tasks *all = &r->t->tasks;

	if (f->exists && task->n_losses < REQUERIES_MAX) {
		task->n_losses++;
		tasks_move(all, task, TASK_UNKNOWN);
		tracker_handle_error(r->t, -EINTR);
		return;
	}
	task->is_old = true;
	if (f->exists || (f->text == NULL && r->n_gaps == 0))
		return;
	char *item = tasks_item(all, task);
	struct text message = {0};

	if (f->text != NULL && f->n_gaps == r->n_gaps) {
		task->outcome =
			f->has_succeeded ? OUTCOME_SUCCEEDED : OUTCOME_FAILED;
		text_printf(&message, "'%s': it %s", item, f->text);
	} else {
		text_printf(&message,
			    "'%s': there is no such key, and its result is "
			    "unknown: ",
			    item);
		ended_keys_put_gap(r->last_gap, &message);
	}
	text_add(&message, "", 1);
	bool has_succeeded = task->outcome == OUTCOME_SUCCEEDED;

	tasks_set_failure(all, task, has_succeeded ? NULL : message.base);
	if (has_succeeded && ++r->n_succeeded <= NAMED_MAX)
		cli_say(tracker_begin_message(r->t), "%s", message.base);
	text_finish(&message);
	free(item);
}

/* Look up as many tasks from r->end on as fit into one query. Returns 0 or a negative
 * errno. */
static int recall_some(struct recall *r, uint64_t end_ms)
{
	struct tasks *all = &r->t->tasks;
	struct ended_query q = {.is_newest = true,
				.end_ms = end_ms,
				.on_end = note_end,
				.on_gap = note_gap,
				.on_exists = note_existing_key,
				.data = r};

	while (r->end < all->n && !needs_recall(tasks_at(all, r->end)))
		r->end++;
	for (r->first = r->end;
	     r->end < all->n && q.names.len < ENDED_KEYS_NAMES_BYTES;
	     r->end++) {
		if (!needs_recall(tasks_at(all, r->end)))
			continue;
		char *name = tasks_name(all, tasks_at(all, r->end));

		ended_keys_select(&q, name);
		free(name);
	}
	if (r->first == r->end)
		return 0;
	r->findings = xcalloc(r->end - r->first, sizeof(*r->findings));
	r->n_gaps = 0;
	int rc = ended_keys_read(r->t->c->m.keys_dir, &q);

	for (size_t i = r->first; i < r->end; i++) {
		struct finding *f = &r->findings[i - r->first];

		if (rc == 0 && needs_recall(tasks_at(all, i)))
			settle_task(r, tasks_at(all, i), f);
		free(f->text);
	}
	free(r->findings);
	return rc;
}

static bool has_open_queries(const struct tracker *t)
{
	return t->tasks.n_in[TASK_UNKNOWN] + t->tasks.n_in[TASK_ASKED] > 0;
}

/* The watch has called these keys missing, but the record may have their results. */
static void report_unrecalled(struct tasks *all)
{
	for (size_t i = 0; i < all->n; i++) {
		if (!needs_recall(tasks_at(all, i)))
			continue;
		char *item = tasks_item(all, tasks_at(all, i));
		char *message = xasprintf(
			"'%s': its result could not be looked up in time",
			item);

		tasks_set_failure(all, tasks_at(all, i), message);
		free(message);
		free(item);
	}
}

bool recall_missing_keys(struct tracker *t, uint64_t end_ms)
{
	struct recall r = {.t = t};
	bool is_complete = t->tasks.n == 0;

	while (!is_complete && t->status == 0 && boot_ms() < end_ms) {
		tracker_wait(t, NULL, 0, end_ms);
		if (has_open_queries(t) || !tracker_may_use_mount(t))
			continue;
		int rc = 0;

		for (r.end = 0; rc == 0 && r.end < t->tasks.n;)
			rc = recall_some(&r, end_ms);
		if (rc < 0 && boot_ms() < end_ms)
			tracker_handle_error(t, rc);
		is_complete = rc == 0 && !has_open_queries(t);
	}
	if (!is_complete)
		report_unrecalled(&t->tasks);
	if (r.n_succeeded > NAMED_MAX)
		cli_say(tracker_begin_message(t),
			"%zu more had succeeded before this command began",
			r.n_succeeded - NAMED_MAX);
	return is_complete;
}

static void note_early_end(void *outcomes, const struct ended_key *key)
{
	struct outcomes *o = outcomes;

	o->has_early_discards |= strcmp(key->state, "discarded") == 0;
}

static void note_early_gap(void *outcomes, struct ended_gap gap)
{
	struct outcomes *o = outcomes;

	(void)gap;
	o->has_early_gap = true;
}

int recall_discards(struct tracker *t, uint64_t since_us, uint64_t end_ms)
{
	struct ended_query q = {.since_us = since_us,
				.end_ms = end_ms,
				.on_end = note_early_end,
				.on_gap = note_early_gap,
				.data = &t->outcomes};

	return ended_keys_read(t->c->m.keys_dir, &q);
}
