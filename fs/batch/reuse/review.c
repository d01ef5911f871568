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
/* Stop waiting for the end of the input once it has been idle for this long. */
#define INPUT_IDLE_MS 10000
#define REPORTED_MAX  3 /* outdated items that are reported one by one */

static void keep_worst_verdict(struct finding *f, enum reuse verdict,
			       const char *name)
{
	if (verdict <= f->verdict)
		return;
	f->verdict = verdict;
	snprintf(f->name, sizeof(f->name), "%s", name);
}

static const char *describe_verdict(enum reuse verdict)
{
	if (verdict == REUSE_EMPTIED)
		return "was emptied";
	if (verdict == REUSE_UNVERIFIED)
		return "may have changed (another host recorded it)";
	return verdict == REUSE_MISSING ? "is missing" : "has changed";
}

/* Return the verdict for a file that the batch's commands write to. Warn only
 * if it changed after the last command ended, because then something else wrote
 * to it. */
static enum reuse check_written_file(const struct review *r,
				     struct inspection now)
{
	return rule_check_by_time(&r->view, now.changed_us, r->view.ended_us,
				  true);
}

/* ---- The shared files ---- */

struct queue_record {
	struct fingerprint files;
	uint64_t changed; /* the queue's `changed` mask (paths.h) */
	uint64_t token;	  /* the cluster's last token; 0 from an older daemon */
	bool is_busy;
};

static int read_queue_fingerprint(const struct review *r,
				  struct queue_record *out)
{
	struct text facts = {0};
	int rc = cli_read_xattr(-1, r->tracker->c->m.keys_dir, "activity",
				&facts);

	recorder_parse_fingerprint(facts.base, &out->files);
	out->changed = cli_number_in(facts.base, "changed");
	out->token = cli_number_in(facts.base, "token");
	out->is_busy = cli_number_in(facts.base, "busy") != 0;
	text_finish(&facts);
	return rc == -ENODATA ? 0 : rc;
}

/* Store f as the queue's fingerprint. Ignore the errors which mean that the
 * cluster is too old for that, or that the queue belongs to another user. */
static int write_queue_fingerprint(const struct review *r,
				   const struct fingerprint *f)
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

/* Compare shared file i with the fingerprint f. With `map -S` (ssh hosts), the
 * host that recorded the file may be gone. So if f has no record from this
 * host, use that of any host, so that no change goes unnoticed. */
static enum reuse compare_shared_file(const struct review *r,
				      const struct fingerprint *f, size_t i,
				      bool was_written)
{
	struct file_state now = r->shared[i].state;
	unsigned traits = r->paths->shared.at[i].traits;
	enum reuse verdict =
		rule_check_shared_file(f, now, traits, was_written);

	if (verdict != REUSE_UNCHECKED || r->share_view == NULL)
		return verdict;
	now.node = FINGERPRINT_ANY_NODE;
	verdict = rule_check_shared_file(f, now, traits, was_written);
	return verdict == REUSE_CHANGED ? REUSE_UNVERIFIED : verdict;
}

/* Store the queue's fingerprint f again if it lacks something: a shared regular
 * file not yet recorded on this node or disk, or a word of the command line now
 * known to name an output (r->created). */
static int extend_queue_fingerprint(const struct review *r,
				    const struct fingerprint *f)
{
	struct fingerprint all = *f;

	/* An empty fingerprint means that nothing was recorded, so add a dummy
	 * entry in case all files are absent. */
	if (all.n == 0)
		fingerprint_add(&all, inspect_item_file(".").state);
	for (size_t i = 0; i < r->paths->shared.n; i++)
		if (r->shared[i].state.version != 0 &&
		    compare_shared_file(r, f, i, false) == REUSE_UNCHECKED)
			fingerprint_add(&all, r->shared[i].state);
	rule_record_created_origins(&all, r->created);
	return all.n > f->n ? write_queue_fingerprint(r, &all) : 0;
}

static struct finding check_shared_files(struct review *r,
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
		struct inspection now = r->shared[i] =
			inspect_shared_file(path);
		bool was_written = (q->changed & paths_shared_bit(i)) != 0;
		enum reuse verdict =
			q->files.n > 0
				? compare_shared_file(r, &q->files, i,
						      was_written)
				: rule_check_by_time(&r->view, now.changed_us,
						     r->view.ended_us,
						     now.state.role !=
							     FILE_PROGRAM);

		/* This process resumes a run of `map -S`. Its predecessor has
		 * already checked every file that is unchanged since the run
		 * began. */
		if (verdict == REUSE_UNVERIFIED && r->is_resumed &&
		    now.changed_us < r->view.began_us)
			verdict = REUSE_OK;
		/* If the earlier run finished, it has already warned of changes
		 * made while it ran. Look only for later changes. */
		if (verdict == REUSE_DOUBTFUL && counts->n_left == 0)
			verdict = check_written_file(r, now);
		keep_worst_verdict(&found, verdict, path->name);
		if (now.is_empty)
			keep_worst_verdict(&found,
					   rule_check_empty_file(
						   &q->files, now.state,
						   was_written && is_complete),
					   path->name);
	}
	return found;
}

static int remove_results(struct review *r, bool keeps_outputs)
{
	enum reuse verdict = r->shared_finding.verdict;
	struct stored_counts counts;
	int rc = stored_remove_results(&r->tracker->c->m, &r->view,
				       keeps_outputs, &counts);

	if (counts.n_removed > 0 && !r->view.is_fresh)
		cli_say(tracker_begin_message(r->tracker),
			"'%s' %s, so all items%s run again",
			r->shared_finding.name, describe_verdict(verdict),
			counts.n_kept > 0 ? " without an output of their own"
					  : "");
	if (counts.n_kept == 0)
		r->shared_finding.verdict = REUSE_OK;
	else
		r->shared_finding.verdict =
			verdict == REUSE_EMPTIED ? REUSE_CLEANED : REUSE_GONE;
	return rc;
}

/* ---- The review ---- */

static bool must_check_old_results(const struct review *r)
{
	return r->paths != NULL || r->view.is_fresh || r->view.retries_failed;
}

/* A 1.1.0 daemon reports only the time of the last success, in whole
 * seconds. */
static int read_legacy_activity(struct review *r)
{
	const struct tracker *t = r->tracker;
	long long done_s = cli_read_number(t->c->m.keys_fd, "status/last_done");

	r->view.is_running = t->counts.n_left > 0 && !t->counts.lacks_workers;
	r->view.ended_us = done_s > 0 ? (uint64_t)(done_s + 1) * SECOND_US : 0;
	return done_s < 0 && done_s != -ENOENT ? (int)done_s : 0;
}

static int read_queue_activity(struct review *r)
{
	const struct cli_mount *m = &r->tracker->c->m;
	uint64_t before_us = wall_us();
	struct text facts = {0};
	int rc = cli_catch_up(m->dir);

	if (rc == 0)
		rc = cli_read_xattr(-1, m->keys_dir, "activity", &facts);
	if (rc == 0) {
		r->view.skew_us = rule_clock_skew_us(
			before_us, stored_parse_time_us(facts.base, "clock"),
			wall_us());
		r->view.ended_us = stored_parse_time_us(facts.base, "ended");
		r->view.is_running = cli_number_in(facts.base, "busy") != 0;
		if (!r->view.is_running)
			r->view.idle_token = cli_number_in(facts.base, "token");
	} else if (rc == -ENODATA) {
		rc = read_legacy_activity(r);
	}
	text_finish(&facts);
	return rc;
}

/* Return whether this run may have to start the batch over. It must then wait
 * until no results of the earlier run can arrive any more. */
static bool may_rerun_whole_batch(struct review *r)
{
	struct queue_record q;

	return r->view.is_fresh || read_queue_fingerprint(r, &q) < 0 ||
	       check_shared_files(r, &q).verdict >= REUSE_OUTDATED;
}

static void add_straggler(void *data, const struct record *key)
{
	char *item = span_copy(record_get(key, "item"));

	json_object_set_new_nocheck(data, item, json_true());
	free(item);
}

/* Set r->stragglers to the items that are still running from the stopped
 * run. */
static int list_stragglers(struct review *r)
{
	json_decref(r->stragglers);
	r->stragglers = json_object();
	int rc = channel_list(r->tracker->c->m.keys_dir,
			      "keys state=7:running details=1:1\n",
			      add_straggler, r->stragglers);

	/* An older daemon rejects this listing with EINVAL. */
	return rc == -EINVAL ? 0 : rc;
}

int review_read_initial_state(struct review *r)
{
	int rc = must_check_old_results(r) ? read_queue_activity(r) : 0;

	if (rc < 0)
		return rc;
	if (r->is_waiting)
		r->view.began_us = wall_us();
	/* A host that was unreachable when the batch was stopped holds its keys
	 * until its lease expires. */
	bool has_stragglers = r->was_stopped && r->view.is_running &&
			      (r->paths != NULL || r->view.is_fresh);
	bool waits = has_stragglers && may_rerun_whole_batch(r);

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

/* Remove the results before replacing the queue's fingerprint, so that a `map`
 * that is killed in between leaves no outdated result that looks valid. A
 * running batch keeps its fingerprint, because its commands may still use the
 * old files; the next run then sees the change. */
int review_batch(struct review *r)
{
	struct queue_record q;
	int rc = r->paths != NULL ? read_queue_fingerprint(r, &q) : 0;

	if (r->paths == NULL || rc < 0)
		return rc;
	r->created |= rule_created_origins(&q.files) |
		      paths_origins_in(r->paths, q.changed);
	r->was_written = q.changed;
	r->shared_finding = check_shared_files(r, &q);
	bool is_idle = !r->view.is_running && !q.is_busy && !r->is_resumed;
	bool is_outdated = r->view.is_fresh
				   ? !r->view.is_running
				   : is_idle && r->shared_finding.verdict >=
							REUSE_OUTDATED;
	bool starts_over =
		r->view.is_fresh || r->shared_finding.verdict >= REUSE_CHANGED;

	/* Another `map` may have added results of the old files since this one
	 * began. They would look valid under the new fingerprint. */
	if (is_outdated && is_idle)
		r->view.idle_token = q.token;
	if (is_outdated)
		rc = remove_results(r, !starts_over);
	if (rc == 0 && starts_over && is_idle && q.files.n > 0) {
		q.files.n = 0;
		rc = write_queue_fingerprint(r, &q.files);
	}
	return rc == 0 ? extend_queue_fingerprint(r, &q.files) : rc;
}

/* Decide what to do about a changed output file that several items might share.
 * Rerun the item only if no other item names the file. That is unknown until
 * all input is read, and while another `map` runs the batch. */
static enum reuse check_common_output(struct review *r, const struct path *path)
{
	const struct tasks *tasks = &r->tracker->tasks;

	if (path->traits & PATH_APPENDED || r->view.is_running)
		return REUSE_DOUBTFUL;
	for (; r->n_owners < tasks->n; r->n_owners++) {
		char *item = tasks_item(tasks, tasks_at(tasks, r->n_owners));

		owners_add(&r->owners, r->paths, item);
		free(item);
	}
	if (!owners_is_named_once(&r->owners, path->name))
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
		return rule_check_by_time(&r->view, now.changed_us,
					  result->ended_us,
					  !(traits & PATH_UNIQUE));
	enum reuse verdict =
		rule_check_item_file(&result->files, now.state, traits);

	if (verdict == REUSE_UNCHECKED && r->share_view != NULL &&
	    rule_is_from_earlier_run(&r->view, result->ended_us,
				     result->token) &&
	    rule_is_unverified(&result->files, now.state))
		return REUSE_UNVERIFIED;
	if (verdict == REUSE_MODIFIED && traits & PATH_CREATED)
		return REUSE_OK; /* a known output is expected to change */
	if (verdict == REUSE_DOUBTFUL)
		verdict = check_common_output(r, path);
	if (verdict != REUSE_DOUBTFUL)
		return verdict;
	/* If the file changed after this run began, another item of this run may
	 * have written it. */
	return now.changed_us > r->view.began_us ? REUSE_OK
						 : check_written_file(r, now);
}

static struct finding check_item_files(struct review *r, const char *item,
				       const struct stored_result *result)
{
	struct path_list own = paths_of_item(r->paths, item);
	struct finding found = {0}, changed = {0}, missing = {0};
	bool lacks_input = false, is_consumed = false;

	for (size_t i = 0; i < own.n; i++) {
		struct inspection now = inspect_item_file(own.at[i].name);
		enum reuse verdict = check_file(r, &own.at[i], now, result);
		enum file_role role =
			rule_recorded_role(&result->files, now.state);
		bool is_output =
			role == FILE_COMMON_OUTPUT || role == FILE_OUTPUT;

		if (now.state.role == FILE_ABSENT) {
			lacks_input |= role == FILE_INPUT;
			is_consumed |= !result->has_failed &&
				       rule_has_removed_file(&result->files,
							     now.state.path);
		}
		if (verdict == REUSE_MISSING)
			keep_worst_verdict(&missing, verdict, own.at[i].name);
		else if (verdict == REUSE_CHANGED && is_output)
			keep_worst_verdict(&changed, verdict, own.at[i].name);
		else
			keep_worst_verdict(&found, verdict, own.at[i].name);
	}
	if (changed.verdict != REUSE_OK)
		keep_worst_verdict(&found,
				   lacks_input || is_consumed
					   ? REUSE_IRREPLACEABLE
					   : REUSE_CHANGED,
				   changed.name);
	if (missing.verdict != REUSE_OK)
		keep_worst_verdict(&found,
				   is_consumed ? REUSE_CONSUMED : REUSE_MISSING,
				   missing.name);
	path_list_finish(&own);
	return found;
}

/* Return the verdict for an earlier result. Report an outdated result now, and
 * count a reused one for the final warnings. */
static enum reuse check_result(struct review *r, const char *item,
			       const struct stored_result *result)
{
	struct finding found = {0};

	if (rule_is_rerun_requested(&r->view, result->ended_us, result->token,
				    result->has_failed))
		return REUSE_OUTDATED;
	if (r->paths != NULL)
		found = check_item_files(r, item, result);
	if (found.verdict < REUSE_UNDECIDED) {
		keep_worst_verdict(&r->item_findings[found.verdict],
				   found.verdict, found.name);
		r->item_findings[found.verdict].n_items++;
		if (r->oldest_us == 0 || result->ended_us < r->oldest_us)
			r->oldest_us = result->ended_us;
	} else if (found.verdict >= REUSE_OUTDATED &&
		   ++r->n_outdated <= REPORTED_MAX) {
		cli_say(tracker_begin_message(r->tracker),
			"'%s' runs again, because '%s' %s", item, found.name,
			describe_verdict(found.verdict));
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
	enum reuse verdict =
		rc == 0 ? check_result(r, item, &result) : REUSE_OK;
	bool runs_again = verdict >= REUSE_OUTDATED;

	if (verdict == REUSE_UNDECIDED)
		tasks_move(&r->tracker->tasks, task, TASK_DEFERRED);
	if (runs_again) {
		char *copies = recorder_submit_fingerprint(r->paths, item,
							   &result.files);

		stored_add_change(retries, "retry", item, result.token, copies);
		free(copies);
	}
	/* The key is about to be retried, or its result is gone, so query its state
	 * again. Leave task->is_old set: if the retry cannot be sent, the old result
	 * must be reviewed again. */
	if (runs_again || (rc == -ENOENT && must_check_old_results(r)))
		tasks_move(&r->tracker->tasks, task, TASK_UNKNOWN);
	free(item);
	return rc == -ENOENT ? 0 : rc;
}

/* Return whether the task's command was left running by the previous `map -S`.
 * If runs_again, also remove it from that set. */
static bool lookup_straggler(struct review *r, const struct task *task,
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
		if ((tasks[i]->is_old ||
		     lookup_straggler(r, tasks[i], false)) &&
		    (tasks[i]->is_parked || !tasks[i]->has_failed))
			rc = review_task(r, tasks[i], &retries);
	int sent = stored_send(&r->tracker->c->m, &retries);

	for (size_t i = 0; i < n && sent == 0; i++) {
		tasks[i]->is_old &= tasks[i]->stage != TASK_UNKNOWN;
		lookup_straggler(r, tasks[i], tasks[i]->stage == TASK_UNKNOWN);
	}
	return rc != 0 ? rc : sent;
}

/* ---- Messages ---- */

static void warn_of_finding(const struct review *r, struct finding *f)
{
	static const char *const reasons[] = {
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
	bool is_outdated = f->verdict >= REUSE_OUTDATED;
	char count[64] = "";

	if (f->n_items > 1)
		snprintf(count, sizeof(count), "; %zu items have such files",
			 f->n_items);
	if (f->verdict > (r->view.is_running ? REUSE_UNCHECKED : REUSE_OK))
		cli_say(tracker_begin_message(r->tracker),
			"warning: results may be out of date: '%s' %s%s",
			f->name,
			is_outdated ? describe_verdict(f->verdict)
				    : reasons[f->verdict],
			is_outdated ? ", but the batch is still running"
				    : count);
	*f = (struct finding){0};
}

void review_report_reused(struct review *r, size_t n)
{
	struct finding *modified = &r->item_findings[REUSE_MODIFIED];
	int64_t age_us = (int64_t)(wall_us() - r->oldest_us) + r->view.skew_us;
	char rounded[DURATION_TEXT_SIZE], age[64] = "";

	if (r->oldest_us != 0)
		snprintf(age, sizeof(age), " (up to %s old)",
			 duration_round(age_us > SECOND_US
						? (double)age_us / SECOND_US
						: 1,
					rounded));
	/* If every item had a file change while its command ran, the commands
	 * must have made those changes. Do not warn about them. */
	if (n > 1 && modified->n_items == n && r->n_outdated == 0)
		*modified = (struct finding){0};
	warn_of_finding(r, &r->shared_finding);
	for (size_t i = 0; i < REUSE_OUTDATED; i++)
		warn_of_finding(r, &r->item_findings[i]);
	cli_say(tracker_begin_message(r->tracker),
		"%zu of the results were there already%s, so their commands "
		"were not run; --fresh runs them%s",
		n, age, r->view.is_running ? " once the batch has ended" : "");
}

void review_end_batch(struct review *r)
{
	if (r->n_outdated > REPORTED_MAX)
		cli_say(tracker_begin_message(r->tracker),
			"%zu items ran again, because their files had changed "
			"or were missing",
			r->n_outdated);
	if (r->shared == NULL)
		return;
	if (r->shared_finding.verdict >= REUSE_OUTDATED)
		warn_of_finding(r, &r->shared_finding);
	struct queue_record q;
	bool has_record = read_queue_fingerprint(r, &q) == 0 && q.files.n > 0;
	bool has_updates = false;

	for (size_t i = 0; i < r->paths->shared.n; i++) {
		const struct path *path = &r->paths->shared.at[i];
		struct file_state was = r->shared[i].state;
		struct inspection now = inspect_shared_file(path);
		bool is_input =
			was.role == FILE_PROGRAM || path->traits & PATH_READ;

		has_updates |= rule_record_presence(
			&q.files, now.state, now.is_empty,
			(q.changed & paths_shared_bit(i)) != 0);
		if (was.version != 0 && now.state.version != was.version &&
		    (is_input || !(r->was_written & paths_shared_bit(i))))
			cli_say(tracker_begin_message(r->tracker),
				"warning: '%s' has changed while the batch "
				"ran, so the results may come from different "
				"versions%s; --fresh runs them again",
				path->name,
				is_input ? "" : ", unless it is an output");
	}
	/* Ignore write errors. Without these records, the next run warns about
	 * the files instead of running items again. */
	if (has_record && has_updates)
		(void)write_queue_fingerprint(r, &q.files);
	/* Add this node's records again: a node that started at the same time
	 * may have overwritten them. */
	if (has_record)
		(void)extend_queue_fingerprint(r, &q.files);
}

void review_finish(struct review *r)
{
	free(r->shared);
	json_decref(r->stragglers);
	owners_finish(&r->owners);
	if (r->paths != NULL)
		inspect_wait_for_clock_tick();
}
