/* SPDX-License-Identifier: MIT */
#include "fs/cli/reuse/review.h"

#include <fcntl.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#include "fs/cli/channel.h"
#include "fs/cli/ctl.h"
#include "fs/cli/reuse/recorder.h"
#include "fs/ctl/record.h"
#include "fs/text/item.h"
#include "gossip/base/util.h"

#define SECOND_US 1000000
#define BATCH_MAX 4096 /* keys that are forgotten together */
#define TOLD_MAX  3    /* items that get their own message */

static void note(struct finding *f, enum reuse verdict, const char *name)
{
	if (verdict <= f->verdict)
		return;
	f->verdict = verdict;
	snprintf(f->name, sizeof(f->name), "%s", name);
}

/* Clear the progress line for a message, and return the message's prefix. */
static const char *begin_message(const struct review *r)
{
	tracker_hide(r->tracker);
	tracker_end_line(r->tracker);
	return r->tracker->c->verb;
}

static const char *describe(enum reuse verdict)
{
	if (verdict == REUSE_EMPTIED)
		return "was emptied";
	return verdict == REUSE_MISSING ? "is missing" : "has changed";
}

/* ---- Keys ---- */

struct result {
	uint64_t ended_us, token;
	bool is_local; /* it ran on this node */
	struct fingerprint files;
};

/* Return the time in a line `NAME SECONDS.MICROSECONDS` of facts, or 0. */
static uint64_t time_in(const char *facts, const char *name)
{
	int len = 0;
	const char *value = cli_fact_in(facts, name, &len);
	const char *dot = memchr(value, '.', (size_t)len);

	if (dot == NULL)
		return 0;
	return strtoull(value, NULL, 10) * SECOND_US +
	       strtoull(dot + 1, NULL, 10);
}

static bool has_fact(const char *facts, const char *name, const char *value)
{
	int len = 0;
	const char *has = cli_fact_in(facts, name, &len);

	return (size_t)len == strlen(value) &&
	       strncmp(has, value, (size_t)len) == 0;
}

/* -ENOENT: the key is no longer in folder. */
static int read_result(const struct review *r, const char *folder,
		       const char *key, struct result *out)
{
	char *path = cli_path_in(folder, key);
	struct text facts = {0};
	int rc = cli_read_xattr(r->tracker->c->m.keys_fd, path, NULL, &facts);

	out->ended_us = time_in(facts.base, "since");
	out->token = cli_number_in(facts.base, "token");
	out->is_local = has_fact(facts.base, "from", inspect_node());
	recorder_parse(facts.base, &out->files);
	if (rc == -ESTALE ||
	    (rc == 0 && !has_fact(facts.base, "state", folder)))
		rc = -ENOENT;
	text_finish(&facts);
	free(path);
	return rc;
}

/* Changes of keys, which are sent together. */
struct changes {
	struct text records;
	size_t n;
};

static void add_change(struct changes *c, const char *word, const char *key,
		       uint64_t token, const char *fingerprint)
{
	if (c->n++ == 0)
		text_puts(&c->records, "records\n");
	ctl_add_key(&c->records, word, key);
	record_add_number(&c->records, "token", token);
	if (fingerprint != NULL)
		record_add_string(&c->records, "fingerprint", fingerprint);
	text_puts(&c->records, "\n");
}

/* Ignore ENOENT, which means that another machine made the change first. */
static int send_changes(const struct review *r, struct changes *c)
{
	struct text answer = {0};
	size_t at = 0;
	int rc = c->n > 0 ? ctl_converse(r->tracker->c->m.keys_fd, &c->records,
					 &answer)
			  : 0;

	for (size_t i = 0; i < c->n && (rc == 0 || rc == -ENOENT); i++)
		rc = ctl_next_answer(&answer, &at);
	text_finish(&answer);
	text_finish(&c->records);
	c->n = 0;
	return rc == -ENOENT ? 0 : rc;
}

/* ---- Forgetting a batch ---- */

struct sweep {
	const struct review *review;
	const char *folder;
	bool unlinks; /* a 1.1.0 daemon has no ctl command for this */
	struct changes changes;
	bool keeps_outputs; /* skip the items for which rule_has_output() */
	size_t n_forgotten, n_kept;
	int rc;
};

static int unlink_key(const struct sweep *s, const char *name)
{
	char *path = cli_path_in(s->folder, name);
	int rc = unlinkat(s->review->tracker->c->m.keys_fd, path, 0) < 0
			 ? -errno
			 : 0;

	free(path);
	return rc;
}

static int forget_if_earlier(struct sweep *s, const char *name,
			     uint64_t ended_us, uint64_t token)
{
	if (!rule_is_earlier(&s->review->view, ended_us))
		return 0;
	s->n_forgotten++;
	if (s->unlinks)
		return unlink_key(s, name);
	add_change(&s->changes, "remove", name, token, NULL);
	return s->changes.n == BATCH_MAX ? send_changes(s->review, &s->changes)
					 : 0;
}

/* Send the last changes, and return the first error. */
static int end_sweep(struct sweep *s, int listed)
{
	int sent = send_changes(s->review, &s->changes);

	if (s->rc == 0)
		s->rc = listed != 0 ? listed : sent;
	return s->rc;
}

static void on_listed_result(void *data, const struct record *r)
{
	struct sweep *s = data;
	char *item = span_copy(record_get(r, "item"));
	char room[ITEM_NAME_SIZE];

	if (record_get(r, "token").len == 0) /* the daemon is older */
		s->rc = -EPROTONOSUPPORT;
	if (s->rc == 0)
		s->rc = forget_if_earlier(s, item_name(item, room),
					  record_number(r, "since_us"),
					  record_number(r, "token"));
	free(item);
}

/* Reading done/ instead takes several requests for each key. It also makes the daemon
 * raise inotify events for all later results, since done/ might be watched. */
static int forget_listed(struct sweep *s)
{
	int listed =
		channel_list(s->review->tracker->c->m.keys_dir,
			     "keys state=4:done state=6:parked details=1:1\n",
			     on_listed_result, s);

	return end_sweep(s, listed);
}

static void on_result(void *data, const char *name)
{
	struct sweep *s = data;
	struct result result = {0};
	int rc = s->rc != 0 ? s->rc
			    : read_result(s->review, s->folder, name, &result);

	if (rc == 0 && s->keeps_outputs && rule_has_output(&result.files))
		s->n_kept++;
	else if (rc == 0)
		rc = forget_if_earlier(s, name, result.ended_us, result.token);
	s->rc = rc == -ENOENT ? 0 : rc;
}

static int forget_in(struct sweep *s, const char *folder)
{
	s->folder = folder;
	s->rc = 0;
	int listed = cli_visit(s->review->tracker->c->m.keys_dir, folder,
			       on_result, s);

	return end_sweep(s, listed);
}

static int forget_all(struct sweep *s)
{
	int rc = forget_in(s, "done");

	return rc == 0 ? forget_in(s, "parked") : rc;
}

/* ---- The shared files ---- */

struct queue_record {
	struct fingerprint files;
	uint64_t changed; /* a set of paths_bit() */
	bool is_busy;
};

static int read_record(const struct review *r, struct queue_record *out)
{
	struct text facts = {0};
	int rc = cli_read_xattr(-1, r->tracker->c->m.keys_dir, "activity",
				&facts);

	recorder_parse(facts.base, &out->files);
	out->changed = cli_number_in(facts.base, "changed");
	out->is_busy = cli_number_in(facts.base, "busy") != 0;
	text_finish(&facts);
	return rc == -ENODATA ? 0 : rc;
}

/* This always fails in an older ring, or in another user's queue. */
static int write_record(const struct review *r, const struct fingerprint *f)
{
	struct text text = {0};

	fingerprint_format(f, &text);
	int rc = setxattr(r->tracker->c->m.keys_dir, "user.ring.fingerprint",
			  text.base, strlen(text.base), 0) < 0
			 ? -errno
			 : 0;

	text_finish(&text);
	return rc == -EOPNOTSUPP || rc == -EPROTONOSUPPORT || rc == -EPERM ||
			       rc == -EACCES
		       ? 0
		       : rc;
}

/* Add the regular files that f has no record of for their disks. */
static int complete_record(const struct review *r, const struct fingerprint *f)
{
	const struct path_list *shared = &r->paths->shared;
	struct fingerprint all = *f;

	if (all.n == 0) /* so that it is not empty if all files are absent */
		fingerprint_add(&all, inspect_own(".").state);
	for (size_t i = 0; i < shared->n; i++)
		if (r->shared[i].state.version != 0 &&
		    rule_shared(f, r->shared[i].state, shared->at[i].traits,
				false) == REUSE_UNCHECKED)
			fingerprint_add(&all, r->shared[i].state);
	rule_note_created(&all, r->created);
	return all.n > f->n ? write_record(r, &all) : 0;
}

static struct finding check_shared(struct review *r,
				   const struct queue_record *q)
{
	const struct path_list *shared = &r->paths->shared;
	const struct queue_counts *counts = &r->tracker->counts;
	bool is_complete = counts->are_known && counts->n_left == 0 &&
			   counts->n_failed == 0;
	struct finding found = {0};

	free(r->shared);
	r->shared = xcalloc(shared->n + 1, sizeof(*r->shared));
	for (size_t i = 0; i < shared->n; i++) {
		const struct path *path = &shared->at[i];
		struct inspection now = r->shared[i] = inspect_shared(path);
		bool was_written = (q->changed & paths_bit(i)) != 0;
		enum reuse verdict =
			q->files.n > 0
				? rule_shared(&q->files, now.state,
					      path->traits, was_written)
				: rule_unrecorded(&r->view, now.changed_us,
						  r->view.ended_us,
						  now.state.role !=
							  FILE_PROGRAM);

		note(&found, verdict, path->name);
		if (now.is_empty)
			note(&found,
			     rule_empty(&q->files, now.state,
					was_written && is_complete),
			     path->name);
	}
	return found;
}

static int forget_results(struct review *r, bool keeps_outputs)
{
	enum reuse verdict = r->shared_doubt.verdict;
	struct sweep s = {.review = r, .keeps_outputs = keeps_outputs};
	int rc = !keeps_outputs && forget_listed(&s) == 0 ? 0 : forget_all(&s);

	s.unlinks = rc == -EINVAL;
	if (s.unlinks)
		rc = forget_all(&s);
	if (s.n_forgotten > 0 && !r->view.is_fresh)
		cli_say(begin_message(r), "'%s' %s, so all items%s run again",
			r->shared_doubt.name, describe(verdict),
			s.n_kept > 0 ? " without an output of their own" : "");
	if (s.n_kept == 0)
		r->shared_doubt.verdict = REUSE_OK;
	else
		r->shared_doubt.verdict =
			verdict == REUSE_EMPTIED ? REUSE_CLEANED : REUSE_GONE;
	return rc;
}

/* ---- The review ---- */

static bool has_work(const struct review *r)
{
	return r->paths != NULL || r->view.is_fresh || r->view.retries_failed;
}

/* A 1.1.0 daemon reports only the time of the last success, in whole
 * seconds. */
static int look_roughly(struct review *r)
{
	const struct tracker *t = r->tracker;
	long long done_s = cli_read_number(t->c->m.keys_fd, "status/last_done");

	r->view.is_running = t->counts.n_left > 0 && !t->counts.lacks_workers;
	r->view.ended_us = done_s > 0 ? (uint64_t)(done_s + 1) * SECOND_US : 0;
	return done_s < 0 && done_s != -ENOENT ? (int)done_s : 0;
}

static int look(struct review *r)
{
	const struct cli_mount *m = &r->tracker->c->m;
	uint64_t before_us = wall_us();
	struct text facts = {0};
	int rc = cli_catch_up(m->dir);

	if (rc == 0)
		rc = cli_read_xattr(-1, m->keys_dir, "activity", &facts);
	if (rc == 0) {
		r->view.skew_us = rule_skew(
			before_us, time_in(facts.base, "clock"), wall_us());
		r->view.ended_us = time_in(facts.base, "ended");
		r->view.is_running = cli_number_in(facts.base, "busy") != 0;
	} else if (rc == -ENODATA) {
		rc = look_roughly(r);
	}
	text_finish(&facts);
	return rc;
}

int review_look(struct review *r)
{
	if (r->has_looked)
		return 0;
	int rc = has_work(r) ? look(r) : 0;

	r->has_looked = rc == 0;
	if (r->has_looked && r->share_view != NULL)
		r->share_view(&r->view);
	return rc;
}

/* The results are removed before the record is replaced, so a `map` that is killed
 * in between leaves no wrong result. A running batch keeps its record, because its
 * commands may still use the old files; the next run then sees the change. */
int review_batch(struct review *r)
{
	struct queue_record q;
	int rc = r->paths != NULL ? read_record(r, &q) : 0;

	if (r->paths == NULL || rc < 0)
		return rc;
	r->created |=
		rule_created(&q.files) | paths_origins_in(r->paths, q.changed);
	r->shared_doubt = check_shared(r, &q);
	bool is_idle = !r->view.is_running && !q.is_busy && !r->is_resumed;
	bool is_outdated =
		r->view.is_fresh
			? !r->view.is_running
			: is_idle && r->shared_doubt.verdict >= REUSE_NEVER;
	bool starts_over =
		r->view.is_fresh || r->shared_doubt.verdict == REUSE_CHANGED;

	if (is_outdated)
		rc = forget_results(r, !starts_over);
	if (rc == 0 && starts_over && is_idle && q.files.n > 0) {
		q.files.n = 0;
		rc = write_record(r, &q.files);
	}
	return rc == 0 ? complete_record(r, &q.files) : rc;
}

static void on_owner(void *data, const struct record *key)
{
	struct review *r = data;
	char *item = span_copy(record_get(key, "item"));

	owners_add(&r->owners, r->paths, item);
	free(item);
}

/* Return whether only one item of the queue and of our input names path. The
 * items of another `map` may still be arriving, so nothing is known then. */
static bool has_one_owner(struct review *r, const char *path)
{
	const struct tasks *tasks = &r->tracker->tasks;
	const char *dir = r->tracker->c->m.keys_dir;

	if (!r->has_queue_owners && !r->view.is_running)
		r->has_queue_owners =
			channel_list(dir, "keys\n", on_owner, r) == 0 &&
			channel_list(dir, "keys state=4:done\n", on_owner, r) ==
				0;
	if (!r->has_queue_owners)
		return false;
	for (; r->n_task_owners < tasks->n; r->n_task_owners++) {
		char *item =
			tasks_item(tasks, tasks_at(tasks, r->n_task_owners));

		owners_add(&r->owners, r->paths, item);
		free(item);
	}
	return owners_has_one(&r->owners, path);
}

static enum reuse check_file(struct review *r, const struct path *path,
			     const struct result *result)
{
	struct inspection now = inspect_own(path->name);
	unsigned traits =
		path->traits | (path->origin & r->created ? PATH_CREATED : 0);

	if (result->files.n == 0 && result->is_local)
		return rule_unrecorded(&r->view, now.changed_us,
				       result->ended_us,
				       !(traits & PATH_UNIQUE));
	enum reuse verdict = rule_own(&result->files, now.state, traits);

	if (verdict == REUSE_DOUBTFUL && !(traits & PATH_APPENDED) &&
	    has_one_owner(r, path->name))
		return REUSE_CHANGED;
	return verdict;
}

static struct finding check_own(struct review *r, const char *item,
				const struct result *result)
{
	struct path_list own = paths_of_item(r->paths, item);
	struct finding found = {0};

	for (size_t i = 0; i < own.n; i++)
		note(&found, check_file(r, &own.at[i], result), own.at[i].name);
	path_list_finish(&own);
	return found;
}

static bool must_run_again(struct review *r, const char *item,
			   const struct result *result, bool has_failed)
{
	struct finding found = {0};

	if (rule_is_rejected(&r->view, result->ended_us, has_failed))
		return true;
	if (r->paths != NULL)
		found = check_own(r, item, result);
	if (found.verdict < REUSE_NEVER) {
		note(&r->own_doubts[found.verdict], found.verdict, found.name);
		r->own_doubts[found.verdict].n_items++;
		if (r->oldest_us == 0 || result->ended_us < r->oldest_us)
			r->oldest_us = result->ended_us;
		return false;
	}
	if (++r->n_outdated <= TOLD_MAX)
		cli_say(begin_message(r), "'%s' runs again, because '%s' %s",
			item, found.name, describe(found.verdict));
	return true;
}

static int review_task(struct review *r, struct task *task,
		       struct changes *retries)
{
	char *item = tasks_item(&r->tracker->tasks, task);
	struct result result;
	int rc = read_result(r, task->is_parked ? "parked" : "done", item,
			     &result);
	bool runs_again =
		rc == 0 && must_run_again(r, item, &result, task->is_parked);

	if (runs_again) {
		char *copies = recorder_copies(r->paths, item, &result.files);

		add_change(retries, "retry", item, result.token, copies);
		free(copies);
	}
	/* The task counts as an old result until it is seen running, or the
	 * retry has succeeded. */
	if (runs_again || (rc == -ENOENT && has_work(r)))
		tasks_move(&r->tracker->tasks, task, TASK_UNKNOWN);
	free(item);
	return rc == -ENOENT ? 0 : rc;
}

int review_tasks(struct review *r, struct task *const *tasks, size_t n)
{
	struct changes retries = {0};
	int rc = 0;

	for (size_t i = 0; i < n && rc == 0; i++)
		if (tasks[i]->is_old &&
		    (tasks[i]->is_parked || !tasks[i]->has_failed))
			rc = review_task(r, tasks[i], &retries);
	int sent = send_changes(r, &retries);

	for (size_t i = 0; i < n && sent == 0; i++)
		tasks[i]->is_old &= tasks[i]->stage == TASK_ENDED;
	return rc != 0 ? rc : sent;
}

/* ---- Messages ---- */

static void tell_doubt(const struct review *r, struct finding *f)
{
	static const char *const whys[] = {
		[REUSE_UNCHECKED] = "was not compared on the other hosts",
		[REUSE_DOUBTFUL] = "has changed, but counts as an output",
		[REUSE_MODIFIED] =
			"changed while its command ran, as outputs do",
		[REUSE_GONE] = "is missing",
		[REUSE_CLEANED] = "was emptied",
		[REUSE_CHANGED] = "has changed, but the batch is still running",
		[REUSE_EMPTIED] = "was emptied, but the batch is still running",
		[REUSE_MISSING] = "is missing, but the batch is still running"};
	char count[64] = "";

	if (f->n_items > 1)
		snprintf(count, sizeof(count), "; %zu items have such files",
			 f->n_items);
	if (f->verdict > (r->view.is_running ? REUSE_UNCHECKED : REUSE_OK))
		cli_say(begin_message(r),
			"warning: results may be out of date: '%s' %s%s",
			f->name, whys[f->verdict], count);
	*f = (struct finding){0};
}

static const char *caveat(const struct review *r)
{
	if (r->view.is_running)
		return "the batch was already running, and this command has "
		       "joined it";
	if (r->paths == NULL)
		return "an item that has ended in this queue does not run "
		       "again, even if the command, its directory or its "
		       "files have changed";
	if (r->paths->has_script)
		return "only files that the script names directly are "
		       "compared, not those behind variables, wildcards, "
		       "$(...) or cd, nor other files or the environment";
	return "only files that the command line names are compared, not "
	       "other files or the environment";
}

void review_tell_reused(struct review *r, size_t n, bool has_failures)
{
	time_t oldest = (time_t)(r->oldest_us / SECOND_US);
	char when[64] = "";
	struct tm tm;

	if (oldest != 0 && localtime_r(&oldest, &tm) != NULL)
		strftime(when, sizeof(when), ", the oldest from %F %R %Z", &tm);
	tell_doubt(r, &r->shared_doubt);
	for (size_t i = 0; i < REUSE_NEVER; i++)
		tell_doubt(r, &r->own_doubts[i]);
	cli_say(begin_message(r),
		"%zu of the results were there already and are reused%s: %s; "
		"--fresh runs them again%s%s",
		n, when, caveat(r),
		r->view.is_running ? " once it has ended" : "",
		has_failures ? "; --retry-failed reruns the failed items" : "");
}

void review_conclude(struct review *r)
{
	if (r->n_outdated > TOLD_MAX)
		cli_say(begin_message(r),
			"%zu items ran again, because their files had changed "
			"or were missing",
			r->n_outdated);
	if (r->shared == NULL)
		return;
	if (r->shared_doubt.verdict >= REUSE_NEVER)
		tell_doubt(r, &r->shared_doubt);
	struct queue_record q;
	bool has_record = read_record(r, &q) == 0 && q.files.n > 0;
	bool has_notes = false;

	for (size_t i = 0; i < r->paths->shared.n; i++) {
		const struct path *path = &r->paths->shared.at[i];
		struct file_state was = r->shared[i].state;
		struct inspection now = inspect_shared(path);

		has_notes |=
			rule_note_presence(&q.files, now.state, now.is_empty,
					   (q.changed & paths_bit(i)) != 0);
		if (was.version != 0 && now.state.version != was.version)
			cli_say(begin_message(r),
				"warning: '%s' has changed while the batch "
				"ran, so the results may come from different "
				"versions%s; --fresh runs them again",
				path->name,
				was.role == FILE_PROGRAM ||
						path->traits & PATH_READ
					? ""
					: ", unless it is an output");
	}
	/* If these writes fail, the next run can only warn about the files. */
	if (has_record && has_notes)
		(void)write_record(r, &q.files);
	/* A node that started at the same time may have overwritten our part. */
	if (has_record)
		(void)complete_record(r, &q.files);
}

void review_finish(struct review *r)
{
	free(r->shared);
	owners_finish(&r->owners);
	if (r->paths != NULL)
		inspect_await_tick();
}
