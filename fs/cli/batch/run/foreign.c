/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/run/foreign.h"

#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/cli/ctl.h"
#include "gossip/base/util.h"

/* The start time of a postponed key, 2100-01-01. Stored batches have this value. */
#define POSTPONED "@4102444800.000000"

#define CHANGES_MAX 1024 /* the records in one batch on ctl */

/* Changes of start times that have not been sent yet. */
struct changes {
	struct text records;
	size_t n;
};

struct search {
	const struct tracker *tracker;
	struct foreign *foreign;
	const struct task *shared;
	bool skips_parked;
	struct changes *postponed; /* or NULL */
	int rc;
};

/* Return 1 if folder has the key, 0 if not, or a negative errno. */
static int is_in(const struct tracker *t, const char *folder, const char *name)
{
	char *path = xasprintf("%s/%s", folder, name);
	int rc = faccessat(t->c->m.keys_fd, path, F_OK, 0) == 0 ? 1 : -errno;

	free(path);
	return rc == -ENOENT ? 0 : rc;
}

/* It is no error if a key has ended. */
static int send_changes(const struct tracker *t, struct changes *c)
{
	struct text answer = {0};
	size_t at = 0;
	int rc = c->n > 0 ? ctl_converse(t->c->m.keys_fd, &c->records, &answer)
			  : 0;

	for (size_t i = 0; i < c->n && rc == 0; i++) {
		rc = ctl_next_answer(&answer, &at);
		rc = rc == -ENOENT ? 0 : rc;
	}
	text_finish(&answer);
	text_finish(&c->records);
	*c = (struct changes){0};
	return rc;
}

/* Add a change, and send them all if the batch is full. An empty `at` removes the time. */
static int change_start(const struct tracker *t, struct changes *c,
			const char *name, const char *at)
{
	text_puts(&c->records, c->n == 0 ? "records\nset" : "set");
	record_add_string(&c->records, "key", name);
	record_add_string(&c->records, "at", at);
	text_puts(&c->records, "\n");
	return ++c->n == CHANGES_MAX ? send_changes(t, c) : 0;
}

static void on_foreign(void *data, const char *name)
{
	struct search *s = data;
	struct foreign *f = s->foreign;

	if (s->rc < 0 || tasks_find(&s->tracker->tasks, name) != NULL)
		return;
	s->rc = s->skips_parked ? is_in(s->tracker, "parked", name) : 0;
	if (s->rc != 0)
		return;
	if (f->n < FOREIGN_NAMED_MAX)
		snprintf(f->names[f->n], ITEM_NAME_SIZE, "%s", name);
	f->n++;
	if (s->postponed != NULL)
		s->rc = change_start(s->tracker, s->postponed, name, POSTPONED);
}

static int visit_foreign(struct search *s, const char *folder)
{
	s->foreign->n = 0;
	int rc = cli_visit(s->tracker->c->m.keys_dir, folder, on_foreign, s);

	return rc == 0 && s->rc < 0 ? s->rc : rc;
}

int foreign_find(const struct tracker *t, enum foreign_kind kind,
		 struct foreign *out)
{
	static const char *const folders[] = {[FOREIGN_UNFINISHED] = "keys",
					      [FOREIGN_FAILED] = "parked",
					      [FOREIGN_DONE] = "done"};
	struct search s = {.tracker = t,
			   .foreign = out,
			   .skips_parked = kind == FOREIGN_UNFINISHED};

	return visit_foreign(&s, folders[kind]);
}

static void on_foreign_result(void *data, const char *name)
{
	struct search *s = data;
	struct stat st;

	if (s->rc != 0 || tasks_find(&s->tracker->tasks, name) != NULL)
		return;
	char *path = xasprintf("output/%s", name);

	if (fstatat(s->tracker->c->m.keys_fd, path, &st, 0) == 0)
		s->rc = st.st_size > 0;
	else
		s->rc = errno != ENOENT;
	free(path);
}

bool foreign_may_have_output(const struct tracker *t)
{
	struct search s = {.tracker = t};

	return cli_visit(t->c->m.keys_dir, "done", on_foreign_result, &s) < 0 ||
	       s.rc != 0;
}

static void on_shared(void *data, const char *name)
{
	struct search *s = data;
	const struct task *task = tasks_find(&s->tracker->tasks, name);

	if (task != NULL &&
	    (s->shared == NULL || task->number < s->shared->number))
		s->shared = task;
}

/* List done/ last, so that a key that finishes meanwhile is not missed. */
int foreign_find_shared(const struct tracker *t, const struct task **found)
{
	struct search s = {.tracker = t};
	int rc = cli_visit(t->c->m.keys_dir, "keys", on_shared, &s);

	if (rc == 0)
		rc = cli_visit(t->c->m.keys_dir, "done", on_shared, &s);
	*found = s.shared;
	return rc;
}

int foreign_look_up(const struct tracker *t, const struct task *task,
		    bool *has_key)
{
	char *name = tasks_name(&t->tasks, task);
	int rc = is_in(t, "keys", name);

	if (rc == 0)
		rc = is_in(t, "done", name);
	free(name);
	*has_key = rc > 0;
	return rc < 0 ? rc : 0;
}

int foreign_postpone(const struct tracker *t)
{
	struct foreign found;
	struct changes changes = {0};
	struct search s = {.tracker = t,
			   .foreign = &found,
			   .skips_parked = true,
			   .postponed = &changes};
	int rc = visit_foreign(&s, "keys");

	if (rc == 0)
		rc = send_changes(t, &changes);
	text_finish(&changes.records);
	return rc;
}

static int release_if_postponed(const struct tracker *t, struct changes *c,
				const struct task *task)
{
	char *name = tasks_name(&t->tasks, task);
	char *path = xasprintf("keys/%s", name);
	struct text at = {0};
	int rc = cli_read_xattr(t->c->m.keys_fd, path, "at", &at);

	if (rc == 0 && strcmp(at.base, POSTPONED) == 0)
		rc = change_start(t, c, name, "");
	text_finish(&at);
	free(path);
	free(name);
	return rc == -ENOENT || rc == -ENODATA ? 0 : rc;
}

int foreign_release(const struct tracker *t, struct task *const *tasks,
		    size_t n)
{
	struct changes changes = {0};
	int rc = 0;

	for (size_t i = 0; i < n && rc == 0; i++)
		if (tasks[i]->is_old)
			rc = release_if_postponed(t, &changes, tasks[i]);
	if (rc == 0)
		rc = send_changes(t, &changes);
	text_finish(&changes.records);
	return rc;
}
