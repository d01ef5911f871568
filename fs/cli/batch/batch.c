/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/batch.h"

#include <signal.h>
#include <sys/xattr.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/batch/pool_child.h"
#include "fs/cli/batch/results.h"
#include "fs/cli/ctl.h"
#include "fs/cli/keys/adder.h"
#include "fs/cli/nodes.h"
#include "gossip/base/util.h"

#define GROUP_MAX  1024	 /* tasks that are submitted, or retried, together */
#define GUARD_MS   3000	 /* for workers that have died to be noticed */
#define STALL_MS   10000 /* without progress, before a person is told why */
#define RESTART_MS 500	 /* after the workers have ended by themselves */
#define ROOM_MS	   2000	 /* between two looks at a disk that lacks room */
#define RENEW_MS   20000 /* at most, between two marks of the batch */

struct map {
	const struct batch *batch;
	struct tracker tracker;
	struct input *input;
	struct results results;
	int workers;	     /* see pool_child_start(); -1: none run */
	uint64_t workers_ms; /* they are not started before this time */

	int mark_rc;	     /* of mark_begin() */
	uint64_t renew_ms;   /* when that is repeated */
	bool is_admitted;    /* see guard() */
	bool is_reviewed;    /* see prepare() */
	uint64_t guard_ms;   /* when it decides at the latest; 0: not begun */
	size_t n_compared;   /* tasks when it last listed the queue */
	uint64_t n_left;     /* keys that were unfinished then */
	uint64_t compare_ms; /* and when it may do so again */
	uint64_t stall_ms;   /* since when n_collected has not changed */
	uint64_t read_ms;    /* when the input was last read */
	size_t n_collected;
	bool has_told_stall, has_told_retries, has_told_room, has_told_guard;
	bool has_told_dash;
	size_t n_told_old;

	/* The tasks that are being submitted or retried. */
	struct task *group[GROUP_MAX];
	size_t n_group, n_answered;
};

/* ---- Submitting ---- */

static void take_group(struct map *m, enum task_stage stage)
{
	struct task *task = NULL;

	m->n_group = m->n_answered = 0;
	while (m->n_group < GROUP_MAX &&
	       (task = tasks_take(&m->tracker.tasks, stage)) != NULL)
		m->group[m->n_group++] = task;
}

/* The results come in the order of the group. */
static void on_submitted(void *data, const char *name, int rc)
{
	struct map *m = data;
	struct task *task = m->group[m->n_answered++];
	bool is_there = rc == 0 || rc == -EEXIST;

	(void)name;
	task->was_seen |= is_there;
	task->is_old = rc == -EEXIST;
	tasks_move(&m->tracker.tasks, task, is_there ? TASK_UNKNOWN : TASK_NEW);
	if (is_there || !tracker_may_act(&m->tracker))
		return;
	tracker_fail(&m->tracker, rc);
	if (rc == -ENOSPC && m->tracker.status != 0)
		cli_say(m->tracker.c->verb,
			"stopped, so the output is incomplete; all items of a "
			"batch must fit in memory at once: free some and run "
			"the command again, or split the input");
}

/* The command would take such a file for an option, and may succeed. */
static void warn_of_dash(struct map *m, const char *item)
{
	const struct pool *p = &m->batch->pool;
	bool is_option = false, has_options = true;

	if (item[0] != '-' || m->has_told_dash || p->n_words == 0 ||
	    access(item, F_OK) < 0)
		return;
	char **argv = p->make_command(p, item, pool_any_slot(p));

	for (size_t i = 0; argv[i] != NULL; i++) {
		has_options &= strcmp(argv[i], "--") != 0;
		is_option |= has_options && strcmp(argv[i], item) == 0;
		free(argv[i]);
	}
	free((void *)argv);
	if (!is_option)
		return;
	m->has_told_dash = true;
	tracker_hide(&m->tracker);
	cli_say(m->tracker.c->verb,
		"warning: the file '%s' may be taken for an option; write ./{}",
		item);
}

static void submit(struct map *m)
{
	struct adder adder = {
		.m = &m->tracker.c->m, .on_result = on_submitted, .data = m};

	take_group(m, TASK_NEW);
	for (size_t i = 0; i < m->n_group; i++) {
		char *item = tasks_item(&m->tracker.tasks, m->group[i]);

		warn_of_dash(m, item);
		review_expect(&m->results.review, item);
		adder_add(&adder, &(struct new_key){.item = item,
						    .args.is_exclusive = 1});
		free(item);
	}
	int rc = m->n_group > 0 ? adder_send(&adder) : 0;

	while (m->n_answered < m->n_group)
		on_submitted(m, NULL, rc < 0 ? rc : -EIO);
}

/* Run tasks again whose output is lost. ENOENT: another `map` was faster. If
 * the retry is refused, this node may be the one that is cut off, and the output
 * still there. So in any case the task is looked at anew. */
static void retry(struct map *m)
{
	struct tracker *t = &m->tracker;
	char *names[GROUP_MAX];
	int rcs[GROUP_MAX];

	take_group(m, TASK_LOST);
	if (m->n_group == 0)
		return;
	for (size_t i = 0; i < m->n_group; i++)
		names[i] = tasks_name(&t->tasks, m->group[i]);
	ctl_ask(t->c, &(struct ctl_batch){.word = "retry"}, names, m->n_group,
		rcs);
	for (size_t i = 0; i < m->n_group; i++) {
		bool is_refused = rcs[i] < 0 && rcs[i] != -ENOENT;

		m->group[i]->n_losses -= is_refused;
		tasks_move(&t->tasks, m->group[i], TASK_UNKNOWN);
		if (is_refused && tracker_may_act(t))
			tracker_fail(t, rcs[i]);
		free(names[i]);
	}
}

/* ---- The workers ---- */

static bool needs_workers(const struct map *m)
{
	return m->batch->pool.n_words > 0 && m->workers < 0 &&
	       m->tracker.tasks.n_in[TASK_PENDING] > 0;
}

/* Return whether this node says that it keeps no output. */
static bool lacks_room(const struct cli *c)
{
	json_t *document = NULL;
	bool lacks = false;

	if (nodes_read(&c->m, ROOM_MS, &document) < 0)
		return false;
	const json_t *nodes = json_object_get(document, "nodes");

	for (size_t i = 0; i < json_array_size(nodes); i++) {
		const json_t *node = json_array_get(nodes, i);

		lacks |= json_is_true(json_object_get(node, "self")) &&
			 json_object_get(node, "disk") != NULL;
	}
	json_decref(document);
	return lacks;
}

/* Commands would run in vain here, so the items are left to others. */
static void rest_workers(struct map *m)
{
	pool_child_end(SIGQUIT);
	m->workers = -1;
	m->workers_ms = boot_ms() + ROOM_MS;
	m->results.lacks_room = false;
	if (m->has_told_room)
		return;
	m->has_told_room = true;
	tracker_hide(&m->tracker);
	cli_say(m->tracker.c->verb,
		"the disk of this node's state is nearly full: with less than "
		"64 MiB free it keeps no output; waiting for room, or for "
		"workers on other nodes");
}

static void start_workers(struct map *m)
{
	if (m->batch->caller != NULL) {
		m->batch->caller->start_workers();
		m->workers_ms = UINT64_MAX;
		return;
	}
	if (lacks_room(m->tracker.c)) {
		rest_workers(m);
		return;
	}
	struct pool pool = m->batch->pool;

	pool.halt_after = m->batch->halt_after;
	m->workers = pool_child_start(m->tracker.c, &pool);
	if (m->workers >= 0)
		return;
	tracker_hide(&m->tracker);
	cli_say(m->tracker.c->verb, "cannot start: %s", strerror(-m->workers));
	m->tracker.status = EX_OSERR;
}

/* Workers that were killed, or have lost their daemon, are replaced. */
static void reap_workers(struct map *m)
{
	int status = pool_child_end(0);

	m->workers = -1;
	m->workers_ms = boot_ms() + RESTART_MS;
	if (status != EX_OK && status != EX_UNAVAILABLE &&
	    status != EX_TEMPFAIL && status < 128)
		m->tracker.status = status;
}

/* ---- What an earlier run has left ---- */

struct foreign {
	const struct tasks *input;
	size_t n;
};

static void on_listed(void *data, const char *name)
{
	struct foreign *f = data;

	f->n += tasks_find(f->input, name) == NULL;
}

/* Count the keys in folder that are not in the input. 0 or a negative errno. */
static int count_foreign(const struct map *m, const char *folder,
			 size_t *n_foreign)
{
	struct foreign f = {.input = &m->tracker.tasks};
	int rc = cli_visit(m->tracker.c->m.keys_dir, folder, on_listed, &f);

	*n_foreign = f.n;
	return rc;
}

/* Return whether an input that is still open may have named all that is left.
 * A listing takes time for each key, so it is not made for each item. */
static bool may_be_named(const struct map *m)
{
	const struct tracker *t = &m->tracker;

	return t->tasks.n >= t->counts.n_left &&
	       (t->tasks.n > m->n_compared || t->counts.n_left != m->n_left) &&
	       boot_ms() >= m->compare_ms;
}

static void advise_foreign(const char *verb, const char *queue)
{
	cli_say(verb,
		"to run them, supply the earlier input again, or: ringfs work "
		"-Q '%s' -- CMD",
		queue);
	cli_say(verb, "to drop them: ringfs cancel --all -Q '%s'", queue);
}

static void refuse_foreign(struct map *m, size_t n)
{
	const char *verb = m->tracker.c->verb, *queue = m->tracker.c->m.queue;

	tracker_hide(&m->tracker);
	cli_say(verb,
		"nothing was run: the queue has unfinished items that are not "
		"in this input, and no workers; their number is %zu",
		n);
	advise_foreign(verb, queue);
	m->tracker.status = EX_CONFIG;
}

/* An input such as that of `tail -f` may never name them, and never end. */
static void explain_guard(struct map *m)
{
	const char *verb = m->tracker.c->verb, *queue = m->tracker.c->m.queue;

	m->has_told_guard = true;
	tracker_hide(&m->tracker);
	cli_say(verb,
		"nothing runs yet: the queue has unfinished items from an "
		"earlier run, and no workers; waiting until this input "
		"has named them all");
	advise_foreign(verb, queue);
}

/* Workers take whatever is in the queue. If a user has interrupted a batch
 * because its list was wrong, the next line must not finish it. So where keys
 * are left, nothing is submitted or run until the input has named all of them,
 * or others are seen to work on them. */
static void guard(struct map *m)
{
	struct tracker *t = &m->tracker;
	size_t n_unfinished = 0, n_parked = 0;
	bool is_due = m->guard_ms != 0 && boot_ms() >= m->guard_ms;

	m->is_admitted =
		t->counts.n_left == 0 || (is_due && !t->counts.lacks_workers);
	if (m->guard_ms == 0)
		m->guard_ms = boot_ms() + GUARD_MS;
	if (m->is_admitted || !(m->input->is_over || may_be_named(m)))
		return;
	int rc = count_foreign(m, "keys", &n_unfinished);

	if (rc == 0)
		rc = count_foreign(m, "parked", &n_parked);
	m->n_compared = t->tasks.n;
	m->n_left = t->counts.n_left;
	m->compare_ms = boot_ms() + GUARD_MS;
	if (rc < 0)
		tracker_fail(t, rc);
	else if (n_unfinished <= n_parked)
		m->is_admitted = true;
	else if (is_due && m->input->is_over)
		refuse_foreign(m, n_unfinished - n_parked);
}

/* Return whether items may be submitted and run. The queue is looked at before
 * the guard waits, so that only what had ended by then counts as earlier. */
static bool prepare(struct map *m)
{
	struct tracker *t = &m->tracker;

	if (m->is_reviewed || !tracker_may_act(t) || !t->counts.are_known)
		return m->is_reviewed;
	int rc = review_look(&m->results.review);

	if (rc == 0 && !m->is_admitted)
		guard(m);
	if (rc == 0 && m->is_admitted)
		rc = review_batch(&m->results.review);
	if (rc < 0)
		tracker_fail(t, rc);
	m->is_reviewed = rc == 0 && m->is_admitted;
	if (!m->is_admitted && tracker_may_act(t) && !m->input->is_over &&
	    !m->has_told_guard && boot_ms() >= m->guard_ms + RESTART_MS)
		explain_guard(m);
	return m->is_reviewed;
}

static void tell_old(struct map *m)
{
	const struct results *r = &m->results;
	const char *why = "an item that has ended in this queue does not run "
			  "again, even if the command, its directory or its "
			  "files have changed";

	if (r->n_old == m->n_told_old)
		return;
	m->n_told_old = r->n_old;
	pool_child_set_old(0);
	if (r->review.view.is_running)
		why = "the batch was already running, and this command has "
		      "joined it";
	else if (r->review.has_doubts)
		why = "they may be out of date, since the program was "
		      "replaced, or edited while the batch ran, or the "
		      "directory of a file in the command was moved";
	else if (m->batch->owns_queue)
		why = "their files and the program have not changed, and the "
		      "environment does not count";
	tracker_hide(&m->tracker);
	tracker_end_line(&m->tracker);
	cli_say(m->tracker.c->verb,
		"%zu of the results were there already: %s; --fresh runs them "
		"again%s%s",
		r->n_old, why,
		r->review.view.is_running ? " once it has ended" : "",
		r->n_old_failed > 0
			? "; --retry-failed reruns only the failed items"
			: "");
}

/* Return when that is said, if the input stays open. */
static uint64_t old_due(const struct map *m)
{
	const struct tasks *all = &m->tracker.tasks;

	return m->results.n_old > m->n_told_old && !m->input->is_over &&
			       all->n_in[TASK_COLLECTED] == all->n &&
			       printer_fd(&m->results.printer) < 0
		       ? m->read_ms + SECOND_MS
		       : UINT64_MAX;
}

/* ---- Why it takes long ---- */

/* Return when a person should be told why nothing ends. */
static uint64_t stall_due(const struct map *m)
{
	const struct tracker *t = &m->tracker;

	if (m->has_told_stall || t->tasks.n_in[TASK_PENDING] == 0 ||
	    t->counts.is_paused)
		return UINT64_MAX;
	if (m->batch->pool.n_words == 0 && t->counts.lacks_workers)
		return m->stall_ms + GUARD_MS;
	if (m->batch->pool.timeout_ms == 0 || t->counts.n_retrying > 0)
		return UINT64_MAX;
	return m->stall_ms + m->batch->pool.timeout_ms + STALL_MS;
}

static void explain_delay(struct map *m)
{
	struct tracker *t = &m->tracker;
	const char *verb = t->c->verb, *queue = t->c->m.queue;

	if (t->tasks.n_in[TASK_COLLECTED] != m->n_collected ||
	    t->tasks.n_in[TASK_PENDING] == 0 || t->counts.n_retrying > 0 ||
	    m->stall_ms == 0)
		m->stall_ms = boot_ms();
	m->n_collected = t->tasks.n_in[TASK_COLLECTED];
	if (t->counts.n_retrying > 0 && t->has_terminal &&
	    !m->has_told_retries) {
		m->has_told_retries = true;
		tracker_hide(t);
		cli_say(verb, "a command has failed, and will be tried again; "
			      "--attempts 1 gives up at once");
	}
	if (boot_ms() < stall_due(m))
		return;
	m->has_told_stall = true;
	tracker_hide(t);
	if (m->batch->pool.n_words == 0 && t->counts.lacks_workers)
		cli_say(verb,
			"waiting for workers, such as: ringfs work -Q '%s' -- "
			"CMD",
			queue);
	else
		cli_say(verb,
			"no item has completed for longer than --timeout, "
			"which does not apply to other workers; 'ringfs top' "
			"shows where the items are");
}

/* ---- The loop ---- */

static bool is_halted(const struct map *m)
{
	return m->batch->halt_after > 0 &&
	       m->results.n_failed >= m->batch->halt_after;
}

static bool is_over(const struct map *m)
{
	const struct tasks *all = &m->tracker.tasks;

	return m->tracker.status != 0 || is_halted(m) ||
	       (m->input->is_over && all->n_in[TASK_COLLECTED] == all->n);
}

static uint64_t next_due(const struct map *m)
{
	const size_t *n_in = m->tracker.tasks.n_in;

	if (!tracker_may_act(&m->tracker))
		return UINT64_MAX;
	if (!m->is_reviewed)
		return m->guard_ms > boot_ms() ? m->guard_ms
					       : boot_ms() + RESTART_MS;
	if (n_in[TASK_NEW] + n_in[TASK_LOST] + n_in[TASK_ENDED] > 0)
		return 0;
	return needs_workers(m) && m->workers_ms != UINT64_MAX
		       ? m->workers_ms
		       : least(stall_due(m), old_due(m));
}

static void hear(struct map *m)
{
	const size_t *n_in = m->tracker.tasks.n_in;
	bool may_read = !m->input->is_over &&
			(!m->is_admitted ||
			 n_in[TASK_NEW] + n_in[TASK_UNKNOWN] < GROUP_MAX);
	struct pollfd p[] = {
		{.fd = may_read ? m->input->fd : -1, .events = POLLIN},
		{.fd = m->workers},
		{.fd = STDOUT_FILENO},
		{.fd = printer_fd(&m->results.printer), .events = POLLOUT}};

	tracker_wait(&m->tracker, p, 4, least(next_due(m), m->renew_ms));
	if (p[2].revents != 0) /* nobody reads the results any more */
		raise(SIGPIPE);
	if (p[1].revents != 0)
		reap_workers(m);
	if (p[0].revents != 0) {
		tracker_hide(&m->tracker);
		m->read_ms = boot_ms();
		input_read(m->input, &m->tracker.tasks);
	}
}

/* Tell the ring what becomes of the batch: see user.ring.batch. An older ring,
 * or another user's queue, refuses that for good, and the batch does without.
 * Returns 0, or a negative errno that is worth another try. */
static int mark(const struct cli *c, const char *word)
{
	int rc = setxattr(c->m.keys_dir, "user.ring.batch", word, strlen(word),
			  0) < 0
			 ? -errno
			 : 0;
	int status = cli_status_of(rc);

	return status == EX_TEMPFAIL || status == EX_UNAVAILABLE ? rc : 0;
}

static int mark_begin(const struct cli *c, const struct batch *b)
{
	return mark(c, b->owns_queue ? "own" : "open");
}

static uint64_t renew_due(const struct cli *c)
{
	uint64_t keep_s = least(cli_keep_s(&c->m), RENEW_MS);

	return boot_ms() + least((keep_s + 1) * SECOND_MS / 4, RENEW_MS);
}

/* The ring removes a batch in which nothing happens for `keep`, as when it has no
 * workers. It does not know that somebody waits, unless it is told. */
static void renew(struct map *m)
{
	const struct cli *c = m->tracker.c;

	if (boot_ms() < m->renew_ms)
		return;
	if (tracker_may_act(&m->tracker))
		(void)mark_begin(c, m->batch); /* or else the next one counts */
	m->renew_ms = renew_due(c);
}

static void act(struct map *m)
{
	struct tracker *t = &m->tracker;

	if (m->mark_rc < 0 && tracker_may_act(t) &&
	    (m->mark_rc = mark_begin(t->c, m->batch)) < 0)
		tracker_fail(t, m->mark_rc);
	renew(m);
	if (!prepare(m))
		return;
	explain_delay(m);
	if (tracker_may_act(t) && needs_workers(m) &&
	    boot_ms() >= m->workers_ms)
		start_workers(m);
	if (tracker_may_act(t))
		results_collect(&m->results);
	if (m->results.lacks_room)
		rest_workers(m);
	if (tracker_may_act(t) && !is_halted(m))
		retry(m);
	if (tracker_may_act(t) && !is_halted(m))
		submit(m);
	pool_child_set_old(m->results.n_old - m->n_told_old);
	printer_run(&m->results.printer);
	if (boot_ms() >= old_due(m))
		tell_old(m);
}

/* Print what the commands that were running have made, too. */
static void wind_down(struct map *m)
{
	struct tracker *t = &m->tracker;
	const size_t *n_in = t->tasks.n_in;

	tracker_ask_again(t);
	while (tracker_may_act(t) &&
	       n_in[TASK_UNKNOWN] + n_in[TASK_ASKED] + n_in[TASK_ENDED] > 0) {
		tracker_wait(t, NULL, 0, n_in[TASK_ENDED] > 0 ? 0 : UINT64_MAX);
		results_collect(&m->results);
	}
}

/* Say what may be amiss although the items have succeeded. */
static void tell_doubts(struct map *m)
{
	struct tracker *t = &m->tracker;
	bool is_edited = review_is_edited(&m->results.review);

	if (is_edited || m->results.n_without_stderr > 0)
		tracker_end_line(t);
	if (m->results.n_without_stderr > 0)
		cli_say(t->c->verb,
			"in the output of %zu of the items, all or part of the "
			"standard "
			"error is lost; those items are not run again",
			m->results.n_without_stderr);
	if (is_edited)
		cli_say(t->c->verb,
			"warning: '%s' has changed while the batch ran; its "
			"results count as up to date, unless --fresh is given",
			m->batch->pool.command[0]);
}

/* --retry-failed concerns only the items of the input. Returns 64 if there were
 * none, although some have failed. */
static int tell_not_retried(struct map *m)
{
	struct tracker *t = &m->tracker;
	size_t n = 0;

	if (!m->batch->retries_failed || !m->input->is_over ||
	    count_foreign(m, "parked", &n) < 0 || n == 0)
		return EX_OK;
	tracker_end_line(t);
	cli_say(t->c->verb,
		"failed items that are not in this input were not retried; "
		"their number is %zu: ringfs list -Q '%s' --state parked",
		n, t->c->m.queue);
	return t->tasks.n == 0 ? EX_USAGE : EX_OK;
}

static int sum_up(struct map *m)
{
	struct tracker *t = &m->tracker;
	const char *verb = t->c->verb;

	tracker_hide(t);
	if (m->input->n_repeated > 0)
		tracker_end_line(t);
	if (m->input->n_repeated > 0)
		cli_say(verb, "repeated items count once: %zu left out",
			m->input->n_repeated);
	tell_old(m);
	tell_doubts(m);
	int misuse = tell_not_retried(m);
	int status = tracker_sum_up(t);

	if (status == EX_OK)
		status = misuse;
	if (is_halted(m) && (tracker_left(t) > 0 || !m->input->is_over))
		cli_say(verb,
			"halted; the remaining items stay in the queue '%s' "
			"until they are run or cancelled",
			t->c->m.queue);
	return m->input->status != 0 ? m->input->status : status;
}

static int work_through(struct map *m)
{
	m->is_admitted = m->batch->pool.n_words == 0;
	pool_child_catch_signals(m->tracker.c);
	while (!is_over(m)) {
		hear(m);
		act(m);
		pool_child_set_left(tracker_left(&m->tracker) -
				    m->tracker.tasks.n_in[TASK_NEW]);
	}
	bool is_urgent =
		m->tracker.status != 0 || (is_halted(m) && m->batch->halts_now);

	pool_child_end(is_urgent ? SIGQUIT : SIGTERM);
	if (is_halted(m))
		wind_down(m);
	printer_flush(&m->results.printer, is_halted(m));
	if (m->tracker.status == 0 && !is_halted(m))
		(void)mark(m->tracker.c, "delivered"); /* or else it expires */
	if (m->batch->caller != NULL && m->tracker.status == 0 &&
	    m->input->is_over && tracker_left(&m->tracker) == 0)
		m->batch->caller->complete();
	return m->tracker.status != 0 ? m->tracker.status : sum_up(m);
}

int batch_run(struct cli *c, const struct batch *b)
{
	static struct map m = {.workers = -1};

	m.mark_rc =
		mark_begin(c, b); /* first, so that no queue stays for ever */
	int status = b->pool.n_words > 0 ? pool_check(c, &b->pool) : EX_OK;

	if (status == EX_OK)
		status = cli_check_keep(c->verb, &c->m);
	if (status != EX_OK)
		return status;
	m.batch = b;
	m.renew_ms = renew_due(c);
	m.input = b->input;
	tracker_init(&m.tracker, c);
	results_init(&m.results, b, &m.tracker);
	status = work_through(&m);
	results_finish(&m.results);
	tracker_finish(&m.tracker);
	return status;
}
