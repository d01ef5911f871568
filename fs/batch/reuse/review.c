/* SPDX-License-Identifier: MIT */
#include "fs/batch/reuse/review.h"

#include <sys/xattr.h>

#include "fs/batch/reuse/recorder.h"
#include "fs/batch/reuse/stored.h"
#include "fs/cli/channel.h"
#include "fs/ctl/record.h"
#include "gossip/base/duration.h"
#include "gossip/base/util.h"

#define SECOND_US 1000000
#define INPUT_IDLE_MS                                                          \
	10000	   /* after which we stop waiting for the end of the input */
#define TOLD_MAX 3 /* items that get their own message */

static void note(struct finding *f, enum reuse verdict, const char *name)
{
	if (verdict <= f->verdict)
		return;
	f->verdict = verdict;
	snprintf(f->name, sizeof(f->name), "%s", name);
}

static const char *describe(enum reuse verdict)
{
	if (verdict == REUSE_EMPTIED)
		return "was emptied";
	if (verdict == REUSE_UNVERIFIED)
		return "may have changed (another host recorded it)";
	return verdict == REUSE_MISSING ? "is missing" : "has changed";
}

/* Judge a file that commands of the batch write to. It deserves a warning only if
 * someone else has changed it, after the last command. */
static enum reuse check_written(const struct review *r, struct inspection now)
{
	return rule_unrecorded(&r->view, now.changed_us, r->view.ended_us,
			       true);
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
			 ? cli_mount_error(r->tracker->c->m.keys_dir, -errno)
			 : 0;

	text_finish(&text);
	return rc == -EOPNOTSUPP || rc == -EPROTONOSUPPORT || rc == -EPERM ||
			       rc == -EACCES
		       ? 0
		       : rc;
}

/* With -S, the host that recorded the files may be gone. Then its record counts for
 * this host's copy, so that no change goes unnoticed. */
static enum reuse compare_shared(const struct review *r,
				 const struct fingerprint *f, size_t i,
				 bool was_written)
{
	struct file_state now = r->shared[i].state;
	unsigned traits = r->paths->shared.at[i].traits;
	enum reuse verdict = rule_shared(f, now, traits, was_written);

	if (verdict != REUSE_UNCHECKED || r->share_view == NULL)
		return verdict;
	now.node = FINGERPRINT_ANY_NODE;
	verdict = rule_shared(f, now, traits, was_written);
	return verdict == REUSE_CHANGED ? REUSE_UNVERIFIED : verdict;
}

/* Add the regular files that f has no record of for their disks. */
static int complete_record(const struct review *r, const struct fingerprint *f)
{
	struct fingerprint all = *f;

	if (all.n == 0) /* so that it is not empty if all files are absent */
		fingerprint_add(&all, inspect_own(".").state);
	for (size_t i = 0; i < r->paths->shared.n; i++)
		if (r->shared[i].state.version != 0 &&
		    compare_shared(r, f, i, false) == REUSE_UNCHECKED)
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
				? compare_shared(r, &q->files, i, was_written)
				: rule_unrecorded(&r->view, now.changed_us,
						  r->view.ended_us,
						  now.state.role !=
							  FILE_PROGRAM);

		/* The first reader has checked the files as they were then. */
		if (verdict == REUSE_UNVERIFIED && r->is_resumed &&
		    now.changed_us < r->view.began_us)
			verdict = REUSE_OK;
		/* A run that ended has warned of changes during the batch. */
		if (verdict == REUSE_DOUBTFUL && counts->n_left == 0)
			verdict = check_written(r, now);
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
	struct stored_counts counts;
	int rc = stored_forget(&r->tracker->c->m, &r->view, keeps_outputs,
			       &counts);

	if (counts.n_forgotten > 0 && !r->view.is_fresh)
		cli_say(tracker_begin_message(r->tracker),
			"'%s' %s, so all items%s run again",
			r->shared_doubt.name, describe(verdict),
			counts.n_kept > 0 ? " without an output of their own"
					  : "");
	if (counts.n_kept == 0)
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
			before_us, stored_time(facts.base, "clock"), wall_us());
		r->view.ended_us = stored_time(facts.base, "ended");
		r->view.is_running = cli_number_in(facts.base, "busy") != 0;
	} else if (rc == -ENODATA) {
		rc = look_roughly(r);
	}
	text_finish(&facts);
	return rc;
}

/* The batch cannot start over while results of the earlier run may still come. */
static bool must_wait(struct review *r)
{
	struct queue_record q;

	return r->view.is_fresh || read_record(r, &q) < 0 ||
	       check_shared(r, &q).verdict >= REUSE_NEVER;
}

static void on_straggler(void *data, const struct record *key)
{
	char *item = span_copy(record_get(key, "item"));

	json_object_set_new_nocheck(data, item, json_true());
	free(item);
}

static int list_stragglers(struct review *r)
{
	json_decref(r->stragglers);
	r->stragglers = json_object();
	int rc = channel_list(r->tracker->c->m.keys_dir,
			      "keys state=7:running details=1:1\n",
			      on_straggler, r->stragglers);

	return rc == -EINVAL ? 0 : rc; /* the daemon is older */
}

int review_look(struct review *r)
{
	int rc = has_work(r) ? look(r) : 0;

	if (rc < 0)
		return rc;
	if (r->is_waiting)
		r->view.began_us = wall_us();
	/* A host that missed the ^C holds its keys until its lease expires. */
	bool has_stragglers =
		r->was_stopped && r->view.is_running && r->paths != NULL;
	bool waits = has_stragglers && must_wait(r);

	if (waits && !r->is_waiting)
		cli_say(tracker_begin_message(r->tracker),
			"waiting for a host that missed the last stop");
	r->is_waiting = waits;
	if (waits || r->share_view == NULL)
		return 0;
	rc = has_stragglers ? list_stragglers(r) : 0;
	if (rc == 0)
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
	r->was_written = q.changed;
	r->shared_doubt = check_shared(r, &q);
	bool is_idle = !r->view.is_running && !q.is_busy && !r->is_resumed;
	bool is_outdated =
		r->view.is_fresh
			? !r->view.is_running
			: is_idle && r->shared_doubt.verdict >= REUSE_NEVER;
	bool starts_over =
		r->view.is_fresh || r->shared_doubt.verdict >= REUSE_CHANGED;

	if (is_outdated)
		rc = forget_results(r, !starts_over);
	if (rc == 0 && starts_over && is_idle && q.files.n > 0) {
		q.files.n = 0;
		rc = write_record(r, &q.files);
	}
	return rc == 0 ? complete_record(r, &q.files) : rc;
}

/* Judge a changed output that other items may name, too. The items of another `map`
 * are not known, and all of ours only at the end of the input. */
static enum reuse check_common(struct review *r, const struct path *path)
{
	const struct tasks *tasks = &r->tracker->tasks;

	if (path->traits & PATH_APPENDED || r->view.is_running)
		return REUSE_DOUBTFUL;
	for (; r->n_owners < tasks->n; r->n_owners++) {
		char *item = tasks_item(tasks, tasks_at(tasks, r->n_owners));

		owners_add(&r->owners, r->paths, item);
		free(item);
	}
	if (!owners_has_one(&r->owners, path->name))
		return REUSE_DOUBTFUL;
	if (r->is_input_over)
		return REUSE_CHANGED;
	return boot_ms() < r->input_ms + INPUT_IDLE_MS ? REUSE_UNDECIDED
						       : REUSE_DOUBTFUL;
}

static enum reuse check_file(struct review *r, const struct path *path,
			     struct inspection now,
			     const struct stored_result *result)
{
	unsigned traits =
		path->traits | (path->origin & r->created ? PATH_CREATED : 0);

	if (result->files.n == 0 && result->is_local)
		return rule_unrecorded(&r->view, now.changed_us,
				       result->ended_us,
				       !(traits & PATH_UNIQUE));
	enum reuse verdict = rule_own(&result->files, now.state, traits);

	if (verdict == REUSE_UNCHECKED && r->share_view != NULL &&
	    rule_is_earlier(&r->view, result->ended_us) &&
	    rule_is_unverified(&result->files, now.state))
		return REUSE_UNVERIFIED;
	if (verdict == REUSE_MODIFIED && traits & PATH_CREATED)
		return REUSE_OK; /* it is known to be an output */
	if (verdict == REUSE_DOUBTFUL)
		verdict = check_common(r, path);
	if (verdict != REUSE_DOUBTFUL)
		return verdict;
	/* Other items of this run may have written to it already. */
	return now.changed_us > r->view.began_us ? REUSE_OK
						 : check_written(r, now);
}

static struct finding check_own(struct review *r, const char *item,
				const struct stored_result *result)
{
	struct path_list own = paths_of_item(r->paths, item);
	struct finding found = {0}, changed = {0}, missing = {0};
	bool lacks_input = false, is_consumed = false;

	for (size_t i = 0; i < own.n; i++) {
		struct inspection now = inspect_own(own.at[i].name);
		enum reuse verdict = check_file(r, &own.at[i], now, result);
		enum file_role role =
			rule_recorded_role(&result->files, now.state);
		bool is_output =
			role == FILE_COMMON_OUTPUT || role == FILE_OUTPUT;

		if (now.state.role == FILE_ABSENT) {
			lacks_input |= role == FILE_INPUT;
			is_consumed |= !result->has_failed &&
				       rule_has_removed(&result->files,
							now.state.path);
		}
		if (verdict == REUSE_MISSING)
			note(&missing, verdict, own.at[i].name);
		else if (verdict == REUSE_CHANGED && is_output)
			note(&changed, verdict, own.at[i].name);
		else
			note(&found, verdict, own.at[i].name);
	}
	if (changed.verdict != REUSE_OK)
		note(&found,
		     lacks_input || is_consumed ? REUSE_IRREPLACEABLE
						: REUSE_CHANGED,
		     changed.name);
	if (missing.verdict != REUSE_OK)
		note(&found, is_consumed ? REUSE_CONSUMED : REUSE_MISSING,
		     missing.name);
	path_list_finish(&own);
	return found;
}

/* Judge a result, and count or report the verdict. */
static enum reuse judge(struct review *r, const char *item,
			const struct stored_result *result)
{
	struct finding found = {0};

	if (rule_is_rejected(&r->view, result->ended_us, result->has_failed))
		return REUSE_NEVER;
	if (r->paths != NULL)
		found = check_own(r, item, result);
	if (found.verdict < REUSE_UNDECIDED) {
		note(&r->own_doubts[found.verdict], found.verdict, found.name);
		r->own_doubts[found.verdict].n_items++;
		if (r->oldest_us == 0 || result->ended_us < r->oldest_us)
			r->oldest_us = result->ended_us;
	} else if (found.verdict >= REUSE_NEVER &&
		   ++r->n_outdated <= TOLD_MAX) {
		cli_say(tracker_begin_message(r->tracker),
			"'%s' runs again, because '%s' %s", item, found.name,
			describe(found.verdict));
	}
	return found.verdict;
}

static int review_task(struct review *r, struct task *task,
		       struct stored_changes *retries)
{
	char *item = tasks_item(&r->tracker->tasks, task);
	struct stored_result result;
	int rc =
		stored_read(&r->tracker->c->m,
			    task->is_parked ? "parked" : "done", item, &result);
	enum reuse verdict = rc == 0 ? judge(r, item, &result) : REUSE_OK;
	bool runs_again = verdict >= REUSE_NEVER;

	if (verdict == REUSE_UNDECIDED)
		tasks_move(&r->tracker->tasks, task, TASK_DEFERRED);
	if (runs_again) {
		char *copies = recorder_copies(r->paths, item, &result.files);

		stored_add_change(retries, "retry", item, result.token, copies);
		free(copies);
	}
	/* The task counts as an old result until it is seen running, or the
	 * retry has succeeded. */
	if (runs_again || (rc == -ENOENT && has_work(r)))
		tasks_move(&r->tracker->tasks, task, TASK_UNKNOWN);
	free(item);
	return rc == -ENOENT ? 0 : rc;
}

/* Return whether task is a straggler. It stays one until it runs again. */
static bool note_straggler(struct review *r, const struct task *task,
			   bool runs_again)
{
	if (json_object_size(r->stragglers) == 0)
		return false;
	char *item = tasks_item(&r->tracker->tasks, task);
	bool is_listed = json_object_get(r->stragglers, item) != NULL;

	if (runs_again)
		json_object_del(r->stragglers, item);
	free(item);
	return is_listed;
}

int review_tasks(struct review *r, struct task *const *tasks, size_t n)
{
	struct stored_changes retries = {0};
	int rc = 0;

	for (size_t i = 0; i < n && rc == 0; i++)
		if ((tasks[i]->is_old || note_straggler(r, tasks[i], false)) &&
		    (tasks[i]->is_parked || !tasks[i]->has_failed))
			rc = review_task(r, tasks[i], &retries);
	int sent = stored_send(&r->tracker->c->m, &retries);

	for (size_t i = 0; i < n && sent == 0; i++) {
		tasks[i]->is_old &= tasks[i]->stage != TASK_UNKNOWN;
		note_straggler(r, tasks[i], tasks[i]->stage == TASK_UNKNOWN);
	}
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
		[REUSE_IRREPLACEABLE] =
			"has changed, but is kept because its input is gone",
		[REUSE_CONSUMED] =
			"is missing, but not made again: its input is gone"};
	bool is_outdated = f->verdict >= REUSE_NEVER;
	char count[64] = "";

	if (f->n_items > 1)
		snprintf(count, sizeof(count), "; %zu items have such files",
			 f->n_items);
	if (f->verdict > (r->view.is_running ? REUSE_UNCHECKED : REUSE_OK))
		cli_say(tracker_begin_message(r->tracker),
			"warning: results may be out of date: '%s' %s%s",
			f->name,
			is_outdated ? describe(f->verdict) : whys[f->verdict],
			is_outdated ? ", but the batch is still running"
				    : count);
	*f = (struct finding){0};
}

void review_tell_reused(struct review *r, size_t n)
{
	struct finding *modified = &r->own_doubts[REUSE_MODIFIED];
	int64_t age_us = (int64_t)(wall_us() - r->oldest_us) + r->view.skew_us;
	char rounded[DURATION_TEXT_SIZE], age[64] = "";

	if (r->oldest_us != 0)
		snprintf(age, sizeof(age), " (up to %s old)",
			 duration_round(age_us > SECOND_US
						? (double)age_us / SECOND_US
						: 1,
					rounded));
	/* Nobody edits every item just while its command runs. */
	if (n > 1 && modified->n_items == n && r->n_outdated == 0)
		*modified = (struct finding){0};
	tell_doubt(r, &r->shared_doubt);
	for (size_t i = 0; i < REUSE_NEVER; i++)
		tell_doubt(r, &r->own_doubts[i]);
	cli_say(tracker_begin_message(r->tracker),
		"%zu of the results were there already%s, so their commands "
		"were not run; --fresh runs them%s",
		n, age, r->view.is_running ? " once the batch has ended" : "");
}

void review_conclude(struct review *r)
{
	if (r->n_outdated > TOLD_MAX)
		cli_say(tracker_begin_message(r->tracker),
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
		bool is_input =
			was.role == FILE_PROGRAM || path->traits & PATH_READ;

		has_notes |=
			rule_note_presence(&q.files, now.state, now.is_empty,
					   (q.changed & paths_bit(i)) != 0);
		if (was.version != 0 && now.state.version != was.version &&
		    (is_input || !(r->was_written & paths_bit(i))))
			cli_say(tracker_begin_message(r->tracker),
				"warning: '%s' has changed while the batch "
				"ran, so the results may come from different "
				"versions%s; --fresh runs them again",
				path->name,
				is_input ? "" : ", unless it is an output");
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
	json_decref(r->stragglers);
	owners_finish(&r->owners);
	if (r->paths != NULL)
		inspect_await_tick();
}
