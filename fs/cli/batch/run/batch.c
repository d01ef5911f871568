/* SPDX-License-Identifier: MIT */
/* Performs the actions that core.h asks for. */
#include "fs/cli/batch/run/batch.h"

#include <signal.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/batch/run/foreign.h"
#include "fs/cli/batch/run/mark.h"
#include "fs/cli/batch/run/messages.h"
#include "fs/cli/batch/run/named.h"
#include "fs/cli/batch/run/pool_child.h"
#include "fs/cli/batch/run/unnamed.h"
#include "fs/cli/ctl.h"
#include "fs/cli/keys/adder.h"
#include "fs/cli/nodes.h"
#include "gossip/base/util.h"

#define NODES_MS 2000 /* timeout for reading the list of nodes */

struct map {
	const struct batch *batch;
	struct batch_core core;
	struct tracker tracker;
	struct results results;
	struct messages messages;
	int workers;	/* descriptor from pool_child_start(), or -1 */
	bool is_closed; /* the queue is closed; see struct batch_facts */
	/* When to check again for nodes that are barred from the queue. */
	uint64_t barred_check_ms;
	size_t n_checked_failures; /* results.n_failed at the last check */
	/* The queue's keys at the start, and how many the input has named. */
	uint64_t n_found, n_named;
	bool is_marked;		   /* mark_open() has succeeded */
	bool has_sent;		   /* items may have been submitted */
	struct foreign unfinished; /* as BATCH_COMPARE has last found them */
	int told_delayed; /* the value of the last FRAME_DELAYED, or -1 */

	/* The tasks that are being submitted or retried. */
	struct task *group[BATCH_GROUP_MAX];
	size_t n_group, n_answered;
};

/* ---- Submitting ---- */

static void take_group(struct map *m, enum task_stage stage)
{
	struct task *task = NULL;

	m->n_group = m->n_answered = 0;
	while (m->n_group < BATCH_GROUP_MAX &&
	       (task = tasks_take(&m->tracker.tasks, stage)) != NULL)
		m->group[m->n_group++] = task;
}

static bool is_taking_over(const struct map *m)
{
	return m->batch->caller != NULL && m->batch->caller->is_resumed;
}

static bool is_new_and_unnamed(const struct batch *b)
{
	return b->owns_queue && !b->resumes;
}

static void refuse_existing(struct map *m, const struct task *task)
{
	messages_existing_item(&m->messages, task, m->has_sent);
	m->tracker.status = EX_CONFIG;
}

/* Called with the result of each submission, in the order of m->group. */
static void on_submitted(void *data, const char *name, int rc)
{
	struct map *m = data;
	struct task *task = m->group[m->n_answered++];
	bool is_there = rc == 0 || rc == -EEXIST;

	(void)name;
	task->was_seen |= is_there;
	task->is_old = rc == -EEXIST;
	m->n_named += task->is_old && !task->was_sent;
	if (task->is_old && !task->was_sent && m->batch->refuses_existing &&
	    m->tracker.status == 0)
		refuse_existing(m, task);
	task->was_sent = true;
	tasks_move(&m->tracker.tasks, task, is_there ? TASK_UNKNOWN : TASK_NEW);
	if (is_there || !tracker_may_use_mount(&m->tracker))
		return;
	tracker_handle_error(&m->tracker, rc);
	if (rc == -ENOSPC && m->tracker.status != 0)
		cli_say(tracker_begin_message(&m->tracker),
			"stopped, so the output is incomplete; all items of a "
			"batch must fit in memory at once: free some, or split "
			"the input");
}

static void accept_input(struct map *m)
{
	const struct cli *c = m->tracker.c;

	if (!printer_begin(&m->results.printer))
		return;
	m->has_sent = true;
	if (is_new_and_unnamed(m->batch))
		pool_child_set_queue(c->m.keys_dir, false);
	if (m->batch->caller == NULL)
		spill_set_advice(
			messages_how_to_resume(m->batch, false, false));
	m->batch->on_accepted(c);
}

/* After an error, the old keys of the group are submitted and released again. */
static void release_group(struct map *m)
{
	struct tracker *t = &m->tracker;
	int rc = foreign_release(t, m->group, m->n_group);

	for (size_t i = 0; i < m->n_group && rc < 0; i++)
		if (m->group[i]->is_old)
			tasks_move(&t->tasks, m->group[i], TASK_NEW);
	if (rc < 0 && tracker_may_use_mount(t))
		tracker_handle_error(t, rc);
}

static void submit(struct map *m)
{
	struct adder adder = {
		.m = &m->tracker.c->m, .on_result = on_submitted, .data = m};

	if (!m->has_sent)
		accept_input(m);
	if (!m->has_sent)
		return;
	take_group(m, TASK_NEW);
	for (size_t i = 0; i < m->n_group; i++) {
		char *item = tasks_item(&m->tracker.tasks, m->group[i]);
		char *name = tasks_name(&m->tracker.tasks, m->group[i]);

		messages_check_item(&m->messages, item);
		adder_add(&adder,
			  &(struct new_key){
				  .item = item,
				  .name = m->group[i]->is_repeat ? name : NULL,
				  .args.is_exclusive = 1,
				  .args.is_batch_item = 1});
		free(name);
		free(item);
	}
	int rc = m->n_group > 0 ? adder_send(&adder) : 0;

	while (m->n_answered < m->n_group)
		on_submitted(m, NULL, rc < 0 ? rc : -EIO);
	if (m->batch->owns_queue && m->tracker.counts.has_delayed)
		release_group(m);
}

/* Retry a group of tasks whose output is lost. ENOENT means that another `map`
 * has already retried the key. Each task is queried afterwards, even if its
 * retry was refused. */
static void retry_lost(struct map *m)
{
	struct tracker *t = &m->tracker;
	char *names[BATCH_GROUP_MAX];
	int rcs[BATCH_GROUP_MAX];

	take_group(m, TASK_LOST);
	if (m->n_group == 0)
		return;
	for (size_t i = 0; i < m->n_group; i++)
		names[i] = tasks_name(&t->tasks, m->group[i]);
	ctl_ask(t->c, &(struct ctl_batch){.word = "retry"}, names, m->n_group,
		rcs);
	for (size_t i = 0; i < m->n_group; i++) {
		bool is_refused = rcs[i] < 0 && rcs[i] != -ENOENT;

		m->group[i]->is_old &= is_refused;
		/* A rerun for --retry-failed was not counted as a loss. */
		if (is_refused && m->group[i]->n_losses > 0)
			m->group[i]->n_losses--;
		tasks_move(&t->tasks, m->group[i], TASK_UNKNOWN);
		if (rcs[i] == -EPERM && t->status == 0)
			t->status =
				ctl_refused(&t->c->m, tracker_begin_message(t),
					    names[i], rcs[i]);
		if (is_refused && tracker_may_use_mount(t))
			tracker_handle_error(t, rcs[i]);
		free(names[i]);
	}
}

/* ---- The workers ---- */

/* Return whether this node reports that its disk is too full to store output. */
static bool is_disk_full(const struct cli *c)
{
	json_t *document = NULL;
	bool lacks = false;

	if (nodes_read(&c->m, NODES_MS, &document) < 0)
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

static void start_workers(struct map *m)
{
	if (m->batch->caller != NULL) {
		m->batch->caller->send_status(FRAME_ADMITTED, 0);
		return;
	}
	/* They would exit at once, each time with a message. */
	if (cli_is_state(m->tracker.c->m.dir, "stopping")) {
		batch_core_workers_exited(&m->core, EX_UNAVAILABLE, boot_ms());
		return;
	}
	if (is_disk_full(m->tracker.c)) {
		batch_core_disk_full(&m->core);
		return;
	}
	struct pool pool = m->batch->pool;

	pool.halt_after = m->batch->halt_after;
	m->workers = pool_child_start(m->tracker.c, &pool);
	if (m->workers >= 0)
		return;
	cli_say(tracker_begin_message(&m->tracker),
		"cannot start the workers: %s", strerror(-m->workers));
	m->tracker.status = EX_OSERR;
}

static int end_workers(struct map *m, int signo)
{
	m->workers = -1;
	return pool_child_end(signo);
}

static void reap_workers(struct map *m)
{
	int status = batch_core_workers_exited(&m->core, end_workers(m, 0),
					       boot_ms());

	if (status != 0)
		m->tracker.status = status;
}

/* ---- The queue ---- */

static void check_for_existing_items(struct map *m)
{
	const struct task *found = NULL;
	int rc = foreign_find_shared(&m->tracker, &found);

	if (found != NULL)
		refuse_existing(m, found);
	else if (rc < 0)
		tracker_handle_error(&m->tracker, rc);
	else
		batch_core_checked(&m->core);
}

static void match_input(struct map *m)
{
	const struct tasks *all = &m->tracker.tasks;
	bool has_key = false;
	int rc = 0;

	for (size_t i = m->core.n_unmatched; i < all->n && rc == 0 && !has_key;
	     i++)
		rc = foreign_look_up(&m->tracker, tasks_at(all, i), &has_key);
	if (rc < 0)
		tracker_handle_error(&m->tracker, rc);
	else
		batch_core_matched(&m->core, has_key);
}

static void compare_queue_with_input(struct map *m)
{
	int rc = foreign_find(&m->tracker, FOREIGN_UNFINISHED, &m->unfinished);

	if (rc < 0)
		tracker_handle_error(&m->tracker, rc);
	else
		batch_core_compared(&m->core, m->unfinished.n);
}

static void postpone_foreign_keys(struct map *m)
{
	int rc = foreign_postpone(&m->tracker);

	if (rc < 0)
		tracker_handle_error(&m->tracker, rc);
	else
		batch_core_compared(&m->core, 0);
}

static int mark_open(struct map *m, const struct cli *c)
{
	int rc = mark_queue(c->m.keys_dir,
			    m->batch->owns_queue ? "own" : "open");

	m->is_marked |= rc == 0;
	batch_core_renewed(&m->core, cli_keep_s(&c->m), boot_ms());
	return rc;
}

/* Read the number in the line `name` of the queue's user.ring.activity. */
static int read_activity(const struct cli *c, const char *name, uint64_t *out)
{
	struct text facts = {0};
	int rc = cli_read_xattr(-1, c->m.keys_dir, "activity", &facts);

	*out = cli_number_in(facts.base, name);
	text_finish(&facts);
	return rc;
}

/* Mark the queue as delivered, unless another `map` still has items in it, whose
 * output would then be truncated. Ignore errors: the mark expires anyway. */
static void mark_delivered(struct map *m)
{
	const struct cli *c = m->tracker.c;
	uint64_t n_items = 0;

	results_release(&m->results);
	if (read_activity(c, "items", &n_items) == 0 && n_items == 0)
		(void)mark_queue(c->m.keys_dir, "delivered");
}

/* Call this before adding work, because another `map` may have marked the queue
 * as delivered while we had no items in it. Returns whether to go on. */
static bool keep_open(struct map *m)
{
	bool is_open = m->is_marked && m->tracker.counts.has_open_batch;
	int rc = is_open ? 0 : mark_open(m, m->tracker.c);

	if (rc < 0)
		tracker_handle_error(&m->tracker, rc);
	return rc == 0;
}

/* Return whether an earlier `map -S` has closed the queue to stop the batch. It
 * never closes a -Q queue in the ring of `ringfs up`; only users do that. */
static bool is_closed(const struct map *m)
{
	const struct batch *b = m->batch;

	return b->caller != NULL && batch_has_private_queue(b) &&
	       ctl_is_closed(&m->tracker.c->m);
}

/* After an error, assume that there are such keys. */
static bool has_foreign(const struct map *m, enum foreign_kind kind)
{
	struct foreign keys;

	return foreign_find(&m->tracker, kind, &keys) < 0 || keys.n > 0;
}

/* Return what a private queue has besides the input, once that is done. */
static enum leftovers find_leftovers(const struct map *m)
{
	const struct queue_counts *counts = &m->tracker.counts;
	bool continues = batch_resumes_own(m->batch) ||
			 (m->batch->resumes && m->n_named > 0);

	if (!batch_has_private_queue(m->batch) ||
	    (m->has_sent && m->n_named >= m->n_found &&
	     counts->n_left + counts->n_failed + counts->n_done <=
		     m->tracker.tasks.n))
		return LEFT_NOTHING;
	if (has_foreign(m, FOREIGN_UNFINISHED))
		return LEFT_WORK;
	if (continues)
		return foreign_may_have_output(&m->tracker) ? LEFT_OUTPUT
							    : LEFT_SUPERSEDED;
	if (has_foreign(m, FOREIGN_FAILED))
		return LEFT_FAILURES;
	return has_foreign(m, FOREIGN_DONE) ? LEFT_RESULTS : LEFT_NOTHING;
}

/* ---- Lost work ---- */

static void on_interrupted(void *data, const struct task *task,
			   const char *node, enum ring_cause cause,
			   uint64_t ended_us)
{
	struct map *m = data;
	const struct batch_caller *caller = m->batch->caller;

	(void)ended_us;
	if (task->is_old && !is_taking_over(m))
		return; /* the interruption was in an earlier run */
	/* Do not report a command that --halt stopped, or that an earlier
	 * reader has reported. */
	if (m->core.phase == BATCH_RUNNING &&
	    (caller == NULL || !caller->has(task->number)))
		messages_interrupted(&m->messages, task, node, cause);
}

static void on_lost(void *data, const struct task *task, const char *why)
{
	struct map *m = data;

	if (m->core.phase == BATCH_RUNNING)
		messages_lost(&m->messages, task, why);
}

/* ---- The loop ---- */

/* The caller's progress line gives no time left while an item is delayed. */
static void tell_delayed(struct map *m)
{
	const struct queue_counts *counts = &m->tracker.counts;

	if (!counts->are_known || counts->has_delayed == m->told_delayed)
		return;
	m->told_delayed = counts->has_delayed;
	m->batch->caller->send_status(FRAME_DELAYED, counts->has_delayed);
}

/* A node is barred only when an item fails or succeeds, so check after results. */
static void check_barred_nodes(struct map *m)
{
	if (boot_ms() < m->barred_check_ms)
		return;
	if (tracker_may_use_mount(&m->tracker)) {
		messages_barred(&m->messages);
		m->n_checked_failures = m->results.n_failed;
	}
	m->barred_check_ms = boot_ms() + SECOND_MS;
}

static void await_event(struct map *m)
{
	const struct batch_caller *caller = m->batch->caller;
	struct input *input = m->batch->input;
	struct pollfd p[] = {
		{.fd = batch_core_wants_input(&m->core) ? input->fd : -1,
		 .events = POLLIN},
		{.fd = m->workers, .events = POLLIN},
		{.fd = caller != NULL ? caller->fd : STDOUT_FILENO,
		 .events = caller != NULL ? POLLIN : 0},
		{.fd = printer_fd(&m->results.printer), .events = POLLOUT}};

	/* The next result may come long after a failure has made a node rest. */
	bool owes_check = m->n_checked_failures != m->results.n_failed;

	tracker_wait(&m->tracker, p, m->core.phase == BATCH_DRAINING ? 0 : 4,
		     least(batch_core_due(&m->core),
			   owes_check ? m->barred_check_ms : UINT64_MAX));
	if (owes_check)
		check_barred_nodes(m);
	if (caller != NULL)
		tell_delayed(m);
	if (caller != NULL && p[2].revents == POLLIN)
		caller->read_receipts(&m->results.flow);
	else if (p[2].revents != 0) /* nobody reads the results any more */
		raise(SIGPIPE);
	if (p[1].revents != 0)
		reap_workers(m);
	if (p[0].revents != 0) {
		tracker_erase_progress(&m->tracker);
		input_read(input, &m->tracker.tasks);
	}
}

static void open_queue(struct map *m)
{
	const struct cli *c = m->tracker.c;
	uint64_t is_busy = 0;
	int rc = named_reserve(c, m->batch);

	if (rc == -EBUSY) {
		batch_core_opened(&m->core, OPENED_RESERVED);
		return;
	}
	if (rc == 0 && !m->is_marked && is_new_and_unnamed(m->batch))
		rc = mark_open(m, c);
	if (rc == 0 && m->batch->is_fresh && !is_taking_over(m))
		rc = read_activity(c, "busy", &is_busy);
	if (rc < 0)
		tracker_handle_error(&m->tracker, rc);
	else
		batch_core_opened(&m->core,
				  is_busy ? OPENED_BUSY : OPENED_FREE);
}

static void collect(struct map *m)
{
	m->results.flow.is_unlimited = m->core.phase == BATCH_DRAINING;
	results_collect(&m->results);
	check_barred_nodes(m);
	if (m->results.lacks_room)
		batch_core_disk_full(&m->core);
	m->results.lacks_room = false;
}

static void perform(struct map *m, enum batch_action action)
{
	struct tracker *t = &m->tracker;

	switch (action) {
	case BATCH_WAIT:
		await_event(m);
		break;
	case BATCH_OPEN:
		open_queue(m);
		break;
	case BATCH_REFUSE_COMMAND:
		messages_other_command(&m->messages);
		t->status = EX_CONFIG;
		break;
	case BATCH_CHECK:
		check_for_existing_items(m);
		break;
	case BATCH_MATCH:
		match_input(m);
		break;
	case BATCH_REFUSE_UNRELATED:
		messages_unrelated_input(&m->messages);
		t->status = EX_CONFIG;
		break;
	case BATCH_POSTPONE:
		postpone_foreign_keys(m);
		break;
	case BATCH_COMPARE:
		compare_queue_with_input(m);
		break;
	case BATCH_REFUSE:
		messages_foreign_keys(&m->messages, &m->unfinished);
		t->status = EX_CONFIG;
		break;
	case BATCH_GIVE_UP:
		cli_say(tracker_begin_message(t),
			"no worker is left; fix the program");
		t->status = m->core.unable_status;
		break;
	case BATCH_RENEW:
		/* Ignore errors: the next renewal still comes before the queue
		 * expires. */
		(void)mark_open(m, t->c);
		break;
	case BATCH_ACCEPT:
		if (m->batch->caller != NULL)
			m->batch->caller->send_status(FRAME_ACCEPTED, 0);
		break;
	case BATCH_REPORT_REVIEW:
		if (m->batch->caller != NULL)
			m->batch->caller->send_status(FRAME_REVIEWED, 0);
		break;
	case BATCH_START_WORKERS:
		start_workers(m);
		break;
	case BATCH_FINISH_WORKERS:
		end_workers(m, SIGTERM);
		break;
	case BATCH_STOP_WORKERS:
		end_workers(m, SIGQUIT);
		break;
	case BATCH_SUBMIT:
		if (keep_open(m))
			submit(m);
		break;
	case BATCH_COLLECT:
		collect(m);
		break;
	case BATCH_RETRY:
		if (keep_open(m))
			retry_lost(m);
		break;
	case BATCH_QUERY_PENDING:
		tracker_requery_pending(t);
		break;
	case BATCH_QUERY_DEFERRED:
		outcomes_requery_deferred(&t->outcomes);
		break;
	case BATCH_PRINT:
		results_print(&m->results);
		break;
	case BATCH_FLUSH:
		printer_flush(&m->results.printer,
			      batch_core_is_halted(&m->core));
		break;
	case BATCH_MARK_DELIVERED:
		mark_delivered(m);
		break;
	case BATCH_COMPLETE:
		if (m->batch->caller != NULL)
			m->batch->caller->send_status(FRAME_COMPLETE,
						      find_leftovers(m));
		break;
	case BATCH_REPORT_NOTICE:
		messages_notice(&m->messages, m->core.notice);
		break;
	case BATCH_REPORT_REUSED:
		messages_reused(&m->messages);
		break;
	case BATCH_EXIT:
		break;
	}
}

/* Record when --fresh has dealt with all items. Until then, --resume could print old
 * results. */
static void track_refresh(struct map *m)
{
	const struct batch *b = m->batch;
	const struct tasks *all = &m->tracker.tasks;

	if (!b->is_fresh || m->messages.is_refreshed || !b->input->is_over ||
	    all->n_in[TASK_PENDING] + all->n_in[TASK_COLLECTED] < all->n)
		return;
	m->messages.is_refreshed = true;
	pool_child_set_advice(messages_how_to_resume(b, true, false));
	if (b->caller != NULL)
		b->caller->send_status(FRAME_REFRESHED, 0);
}

/* See batch_facts.has_only_old_workers. */
static bool has_only_old_workers(const struct map *m)
{
	const struct batch_caller *caller = m->batch->caller;

	return caller != NULL && caller->is_pending &&
	       caller->n_old_workers > 0 && m->core.phase == BATCH_GUARDING &&
	       tracker_may_use_mount(&m->tracker) &&
	       cli_read_number(m->tracker.c->m.keys_fd, "status/workers") <=
		       caller->n_old_workers;
}

static void step(struct map *m)
{
	const struct tracker *t = &m->tracker;

	if (m->core.phase < BATCH_RUNNING || m->is_closed)
		m->is_closed = is_closed(m);
	const struct batch_facts facts = {
		.now_ms = boot_ms(),
		.tasks = &t->tasks,
		.counts = &t->counts,
		.may_act = tracker_may_use_mount(t),
		.has_error = t->status != 0,
		.is_closed = m->is_closed,
		.awaits_caller = m->batch->caller != NULL &&
				 !m->batch->caller->knows_review,
		.is_pending = m->batch->caller != NULL &&
			      m->batch->caller->is_pending,
		.has_only_old_workers = has_only_old_workers(m),
		.is_input_over = m->batch->input->is_over,
		.is_printing = printer_fd(&m->results.printer) >= 0,
		.is_backlogged = flow_is_throttled(&m->results.flow),
		.collect_ms = flow_due(&m->results.flow),
		.n_failed = m->results.n_failed,
		.n_reused = m->results.n_old - m->messages.n_reused,
		.owes_count = m->messages.owes_count};

	track_refresh(m);
	if (m->core.phase < BATCH_RUNNING)
		m->n_found = t->counts.n_left + t->counts.n_failed +
			     t->counts.n_done;
	perform(m, batch_core_next(&m->core, &facts));
}

static int report_summary(struct map *m)
{
	struct tracker *t = &m->tracker;
	const struct batch *b = m->batch;
	struct foreign failed = {0}, unfinished = {0};

	if ((b->retries_failed || batch_resumes_own(b)) && b->input->is_over)
		(void)foreign_find(t, FOREIGN_FAILED, &failed);
	if (batch_resumes_own(b) && b->input->is_over)
		(void)foreign_find(t, FOREIGN_UNFINISHED, &unfinished);
	messages_barred(&m->messages);
	messages_summary(&m->messages, &failed, &unfinished);
	int status = tracker_report_failures(t);

	if (m->results.n_failed > 0)
		messages_rested(&m->messages);
	/* --retry-failed retries only items of the input, so an empty input is
	 * a usage error if failed keys exist. */
	if (status == EX_OK && failed.n > 0 && t->tasks.n == 0)
		status = EX_USAGE;
	return status;
}

static void end_unnamed_batch(struct map *m)
{
	enum leftovers left = find_leftovers(m);

	if (left == LEFT_WORK || left == LEFT_OUTPUT ||
	    (left == LEFT_SUPERSEDED && m->batch->input->status != 0))
		messages_batch_stays(&m->messages);
	else
		unnamed_remove(m->tracker.c,
			       left == LEFT_SUPERSEDED &&
				       m->tracker.counts.n_failed > 0);
}

/* Without -S, remove an unnamed batch that is over, or say how to go on. */
static void conclude(struct map *m, int status)
{
	const struct batch *b = m->batch;

	if (is_new_and_unnamed(b) && !m->has_sent)
		unnamed_remove(m->tracker.c, false);
	else if (b->owns_queue && status == EX_OK)
		end_unnamed_batch(m);
	else if (status != EX_OK && status != EX_CONFIG &&
		 status != EX_NOPERM && m->has_sent)
		cli_say(tracker_begin_message(&m->tracker), "%s%s",
			batch_core_is_halted(&m->core) ? "halted; " : "",
			messages_how_to_resume(b, m->messages.is_refreshed,
					       m->results.n_failed > 0));
}

/* A private queue is going to allow the attempts, so do not warn of its limit. */
static int check_pool(const struct cli *c, const struct batch *b)
{
	struct pool pool = b->pool;

	if (batch_has_private_queue(b))
		pool.attempts = 0;
	return pool.n_words > 0 ? pool_check(c, &pool) : EX_OK;
}

int batch_run(struct cli *c, const struct batch *b)
{
	static struct map m = {.workers = -1, .told_delayed = -1};

	m.batch = b;
	m.core.config = (struct batch_config){
		.has_command = b->pool.n_words > 0,
		.refuses_existing = b->refuses_existing,
		.resumes = b->resumes,
		.resumes_own = batch_resumes_own(b),
		.owns_failures = batch_resumes_own(b) && !b->retries_failed,
		.stops_workers =
			b->caller != NULL && b->caller->n_old_workers > 0,
		.halt_after = b->halt_after,
		.halts_now = b->halts_now,
		.timeout_ms = b->pool.timeout_ms};
	m.messages = (struct messages){.batch = b,
				       .tracker = &m.tracker,
				       .results = &m.results,
				       .owes_count = b->resumes &&
						     !is_taking_over(&m)};
	/* Mark a new queue first, so that it expires even if one of the checks below fails.
	 * Any other is marked only when it gets items, or has to be kept from expiring. */
	if (is_new_and_unnamed(b))
		(void)mark_open(&m, c);
	else
		batch_core_renewed(&m.core, cli_keep_s(&c->m), boot_ms());
	int status = check_pool(c, b);

	if (status == EX_OK)
		status = cli_check_keep(c->verb, &c->m);
	if (status != EX_OK)
		return status;
	m.messages.barred = json_object();
	m.messages.quoted_queue = tracker_quote(c->m.queue);
	tracker_init(&m.tracker, c);
	m.tracker.has_own_advice = true;
	results_init(&m.results, b, &m.tracker);
	m.tracker.outcomes.on_interrupted = on_interrupted;
	m.results.on_lost = on_lost;
	m.tracker.outcomes.data = m.results.data = &m;
	/* With -S, the user's `map` prints how to resume after a signal. */
	pool_child_set_advice(messages_how_to_resume(b, false, false));
	if (is_new_and_unnamed(b))
		pool_child_set_queue(c->m.keys_dir, true);
	if (b->caller == NULL)
		pool_child_catch_signals();
	while (m.core.phase != BATCH_OVER)
		step(&m);
	named_release();
	status = m.tracker.status != 0 ? m.tracker.status : report_summary(&m);
	if (status == EX_OK && b->input->status == 0 &&
	    !printer_begin(&m.results.printer))
		status = EX_OSERR;
	if (b->caller == NULL)
		conclude(&m, status);
	if (m.tracker.status == 0 && b->input->status != 0)
		status = b->input->status;
	json_decref(m.messages.barred);
	free(m.messages.quoted_queue);
	results_finish(&m.results);
	tracker_finish(&m.tracker);
	return status;
}
