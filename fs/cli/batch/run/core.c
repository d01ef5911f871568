/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/run/core.h"

#include <assert.h>
#include <sysexits.h>

#include "fs/cli/proc.h"
#include "gossip/base/duration.h"
#include "gossip/base/util.h"
#include "ring/queues.h"

#define GUARD_MS      3000  /* time for the ring to notice dead workers */
#define STALL_MS      10000 /* report a stall this long after --timeout */
#define POLL_MS	      500   /* polling interval until items can run */
#define RESTART_MS    500   /* delay before restarting workers that exited */
#define DISK_CHECK_MS 2000  /* interval between checks of a full disk */
#define REFETCH_MS    250 /* minimum delay between queries of deferred tasks */
#define RENEW_MS      20000 /* maximum interval of BATCH_RENEW */

#define IN(phase) (1U << BATCH_##phase)

static void enter_phase(struct batch_core *b, enum batch_phase phase)
{
	static const unsigned may_precede[BATCH_N_PHASES] = {
		[BATCH_OPENING] = IN(ACCEPTING),
		[BATCH_GUARDING] = IN(OPENING),
		[BATCH_ACCEPTING] = IN(GUARDING),
		[BATCH_RUNNING] = IN(GUARDING) | IN(ACCEPTING),
		[BATCH_STOPPING] = IN(OPENING) | IN(GUARDING) | IN(ACCEPTING) |
				   IN(RUNNING),
		[BATCH_DRAINING] = IN(STOPPING),
		[BATCH_CLOSING] = IN(STOPPING) | IN(DRAINING),
		[BATCH_OVER] = IN(CLOSING)};

	assert((may_precede[phase] & 1U << b->phase) != 0);
	b->phase = phase;
	b->performed = 0;
}

static size_t count_tasks(const struct batch_core *b, enum task_stage stage)
{
	return b->facts.tasks->n_in[stage];
}

static bool has_collected_all(const struct batch_core *b)
{
	return count_tasks(b, TASK_COLLECTED) == b->facts.tasks->n;
}

/* Return whether action is allowed: each is performed at most once between waits. */
static bool may_perform(const struct batch_core *b, enum batch_action action)
{
	return (b->performed & 1U << action) == 0;
}

/* Like may_perform(), for an action that needs the daemon. */
static bool may_request(const struct batch_core *b, enum batch_action action)
{
	return b->facts.may_act && may_perform(b, action);
}

static bool has_reported(const struct batch_core *b, enum batch_notice notice)
{
	return (b->reported & 1U << notice) != 0;
}

static enum batch_action report_notice(struct batch_core *b,
				       enum batch_notice notice)
{
	assert(!has_reported(b, notice));
	b->reported |= 1U << notice;
	b->notice = notice;
	return BATCH_REPORT_NOTICE;
}

static bool has_old_workers(const struct batch_core *b)
{
	return b->config.stops_workers && !b->is_accepted;
}

static enum batch_action decide_guarding(struct batch_core *b);
static enum batch_action decide_running(struct batch_core *b);

/* ---- OPENING ---- */

/* The reservation of a `map` that was killed lapses soon, unless the queue has workers.
 * So refuse only one that is not going to lapse soon. A run that has stopped the commands
 * of such a `map` is accepted already, and waits for as long as the lapse can take. */
static enum batch_action decide_opening(struct batch_core *b)
{
	const struct queue_counts *counts = b->facts.counts;
	uint64_t ms = b->facts.now_ms - b->opening.since_ms;
	bool has_workers = counts->are_known && !counts->lacks_workers;
	uint64_t lapse_ms = has_workers ? 0 : RING_RESERVED_MS;
	bool is_waiting = b->opening.state == OPENED_BUSY;

	if (b->is_accepted) {
		lapse_ms = RING_RESERVED_WORKING_MS;
		is_waiting |= b->opening.state == OPENED_RESERVED &&
			      has_workers && ms > GUARD_MS;
	}
	if (has_old_workers(b)) {
		enter_phase(b, BATCH_GUARDING);
		return decide_guarding(b);
	}
	if (may_request(b, BATCH_OPEN))
		return BATCH_OPEN;
	if (b->opening.state == OPENED_RESERVED && b->facts.may_act &&
	    ms > lapse_ms + 2 * POLL_MS)
		return BATCH_REFUSE_COMMAND;
	if (is_waiting && !has_reported(b, NOTICE_BUSY))
		return report_notice(b, NOTICE_BUSY);
	return BATCH_WAIT;
}

/* ---- GUARDING ---- */

static enum batch_action decide_checking(struct batch_core *b)
{
	if (b->facts.is_input_over)
		return may_perform(b, BATCH_CHECK) ? BATCH_CHECK : BATCH_WAIT;
	if (b->facts.now_ms >= b->guard.due_ms &&
	    !has_reported(b, NOTICE_CHECKING))
		return report_notice(b, NOTICE_CHECKING);
	return BATCH_WAIT;
}

static bool is_queue_empty(const struct batch_core *b)
{
	const struct queue_counts *counts = b->facts.counts;

	return counts->n_left + counts->n_failed + counts->n_done == 0;
}

static bool must_match(const struct batch_core *b)
{
	return b->config.resumes_own && !b->guard.is_matched &&
	       (b->facts.counts->n_done > 0 ||
		(b->facts.tasks->n == 0 && !is_queue_empty(b)));
}

static enum batch_action decide_matching(struct batch_core *b)
{
	if (b->n_unmatched < b->facts.tasks->n)
		return may_perform(b, BATCH_MATCH) ? BATCH_MATCH : BATCH_WAIT;
	if (b->facts.is_input_over)
		return BATCH_REFUSE_UNRELATED;
	if (b->facts.now_ms >= b->guard.due_ms && b->n_unmatched > 0 &&
	    !has_reported(b, NOTICE_MATCHING))
		return report_notice(b, NOTICE_MATCHING);
	return BATCH_WAIT;
}

/* Return whether to compare the queue with the input now. Listing a large queue
 * is slow. So before the input ends, list it only if the input may already
 * contain all unfinished keys. */
static bool should_compare(const struct batch_core *b)
{
	const struct batch_facts *f = &b->facts;
	bool has_changed = f->tasks->n > b->guard.n_tasks ||
			   f->counts->n_left != b->guard.n_left;
	bool may_pass = f->tasks->n >= f->counts->n_left;

	return f->is_input_over ||
	       (may_pass && has_changed && f->now_ms >= b->guard.compare_ms);
}

static void end_guarding(struct batch_core *b)
{
	enter_phase(b, b->facts.is_pending || has_old_workers(b)
			       ? BATCH_ACCEPTING
			       : BATCH_RUNNING);
}

static enum batch_action decide_accepting(struct batch_core *b);

static enum batch_action decide_guarding(struct batch_core *b)
{
	const struct batch_facts *f = &b->facts;

	if (!f->may_act || !f->counts->are_known)
		return BATCH_WAIT;
	if (b->guard.due_ms == 0)
		b->guard.due_ms = f->now_ms + GUARD_MS;
	b->guard.is_checked |= is_queue_empty(b);
	if (b->config.refuses_existing && !b->guard.is_checked)
		return decide_checking(b);
	if (must_match(b))
		return decide_matching(b);
	bool is_due = f->now_ms >= b->guard.due_ms;
	bool may_join = is_due && !f->counts->lacks_workers &&
			!f->has_only_old_workers && !f->is_closed;
	bool postpones_later = b->config.resumes_own && has_old_workers(b);

	if (!b->config.has_command || f->counts->n_left == 0 || may_join ||
	    postpones_later) {
		end_guarding(b);
		return b->phase == BATCH_RUNNING ? decide_running(b)
						 : decide_accepting(b);
	}
	if (should_compare(b) && may_perform(b, BATCH_COMPARE)) {
		b->guard.n_foreign = 0;
		return BATCH_COMPARE;
	}
	if (is_due && f->is_input_over && b->guard.n_foreign > 0 &&
	    may_perform(b, BATCH_POSTPONE))
		return b->config.resumes_own ? BATCH_POSTPONE : BATCH_REFUSE;
	/* Explain the wait, which can last for ever with an input such as
	 * `tail -f`. */
	if (!f->is_input_over && f->now_ms >= b->guard.due_ms + POLL_MS &&
	    !has_reported(b, NOTICE_GUARDING))
		return report_notice(b, NOTICE_GUARDING);
	return BATCH_WAIT;
}

/* ---- ACCEPTING ---- */

/* A run without items needs no job, and may still end with a usage error. */
static enum batch_action decide_accepting(struct batch_core *b)
{
	bool has_items = b->facts.tasks->n > 0;

	if (!has_items && !b->facts.is_input_over)
		return BATCH_WAIT;
	if (has_items && b->facts.is_pending)
		return may_perform(b, BATCH_ACCEPT) ? BATCH_ACCEPT : BATCH_WAIT;
	b->is_accepted = true;
	if (!has_items || !b->config.stops_workers) {
		enter_phase(b, BATCH_RUNNING);
		return decide_running(b);
	}
	b->guard = (typeof(b->guard)){.is_checked = true, .is_matched = true};
	enter_phase(b, BATCH_OPENING);
	return decide_opening(b);
}

/* ---- RUNNING ---- */

/* Count the tasks that may turn out to have a result from an earlier run. */
static size_t count_unseen(const struct batch_core *b)
{
	return count_tasks(b, TASK_NEW) + count_tasks(b, TASK_UNKNOWN) +
	       count_tasks(b, TASK_ASKED) + count_tasks(b, TASK_ENDED);
}

/* Report reused results together, once all of them are known. If the input goes on,
 * report them at intervals. */
static uint64_t reuse_report_due(const struct batch_core *b)
{
	bool are_known = b->facts.is_input_over && count_unseen(b) == 0;

	if (b->facts.n_reused == 0)
		return are_known && b->facts.owes_count ? 0 : BATCH_NEVER;
	return are_known ? 0 : b->reuse_ms;
}

/* Return whether the reader must hear from the caller of -S before it goes on. */
static bool is_held_back(const struct batch_core *b)
{
	return b->facts.is_closed ||
	       (b->config.refuses_existing && b->facts.awaits_caller);
}

/* Return whether failures of an earlier run may be about to trigger --halt, so
 * that no workers should start. Not while the printer is backlogged, because it
 * may be waiting for an item that has yet to run. */
static bool may_halt_soon(const struct batch_core *b)
{
	bool may_come = b->config.owns_failures && !b->facts.is_input_over;

	return b->config.halt_after > 0 &&
	       b->facts.counts->n_failed >= b->config.halt_after &&
	       (count_unseen(b) > 0 || may_come) && !b->facts.is_backlogged;
}

/* Return when to start the workers or, if they cannot run, to give up. */
static uint64_t workers_due(const struct batch_core *b)
{
	bool are_needed = b->config.has_command && b->workers == WORKERS_NONE &&
			  count_tasks(b, TASK_PENDING) > 0 && !may_halt_soon(b);

	if (b->workers == WORKERS_UNABLE)
		return b->give_up_ms;
	return are_needed ? b->workers_ms : BATCH_NEVER;
}

static bool is_unstaffed(const struct batch_core *b)
{
	const struct queue_counts *counts = b->facts.counts;

	return b->workers == WORKERS_UNABLE && b->facts.may_act &&
	       counts->lacks_workers && counts->n_left > 0 &&
	       count_tasks(b, TASK_PENDING) > 0 &&
	       count_tasks(b, TASK_ENDED) == 0;
}

/* Give up only after a delay, because the counts lag, and other workers are not
 * counted between two commands. */
static void track_staffing(struct batch_core *b)
{
	b->give_up_ms = is_unstaffed(b) ? least(b->give_up_ms,
						b->facts.now_ms + GUARD_MS)
					: BATCH_NEVER;
}

static void track_progress(struct batch_core *b)
{
	if (count_tasks(b, TASK_COLLECTED) != b->progress.n_collected ||
	    count_tasks(b, TASK_PENDING) == 0 ||
	    b->facts.counts->n_retrying > 0)
		b->progress.at_ms = b->facts.now_ms;
	b->progress.n_collected = count_tasks(b, TASK_COLLECTED);
}

static enum batch_notice stall_notice(const struct batch_core *b)
{
	if (b->workers == WORKERS_NONE && may_halt_soon(b) &&
	    b->config.owns_failures)
		return NOTICE_HALTING;
	return !b->config.has_command && b->facts.counts->lacks_workers
		       ? NOTICE_NO_WORKERS
		       : NOTICE_OVERDUE;
}

/* Return the time at which to tell the user why the batch makes no progress. */
static uint64_t stall_notice_due(const struct batch_core *b)
{
	const struct queue_counts *counts = b->facts.counts;

	if (has_reported(b, stall_notice(b)) ||
	    count_tasks(b, TASK_PENDING) == 0 || counts->is_paused ||
	    count_tasks(b, TASK_ENDED) > 0)
		return BATCH_NEVER;
	if (stall_notice(b) != NOTICE_OVERDUE)
		return b->progress.at_ms + GUARD_MS;
	if (b->config.timeout_ms == 0 || counts->n_retrying > 0)
		return BATCH_NEVER;
	return b->progress.at_ms + b->config.timeout_ms + STALL_MS;
}

static uint64_t collect_due(const struct batch_core *b)
{
	if (count_tasks(b, TASK_ENDED) > 0 && !b->facts.is_backlogged)
		return 0;
	return b->facts.collect_ms != 0 ? b->facts.collect_ms : BATCH_NEVER;
}

static uint64_t refetch_due(const struct batch_core *b)
{
	return count_tasks(b, TASK_DEFERRED) > 0 ? b->refetch_ms : BATCH_NEVER;
}

/* Query the deferred tasks again. Each costs a request, so the interval grows
 * by 1 ms for each task, by at most 5 s. */
static enum batch_action query_deferred(struct batch_core *b)
{
	b->refetch_ms = b->facts.now_ms + REFETCH_MS +
			least(count_tasks(b, TASK_DEFERRED), 5 * SECOND_MS);
	return BATCH_QUERY_DEFERRED;
}

/* Stop the local workers while the disk is full. Other nodes can run the items. */
static enum batch_action pause_workers(struct batch_core *b)
{
	if (!has_reported(b, NOTICE_DISK_FULL))
		return report_notice(b, NOTICE_DISK_FULL);
	b->workers = WORKERS_NONE;
	b->workers_ms = b->facts.now_ms + DISK_CHECK_MS;
	return BATCH_STOP_WORKERS;
}

static enum batch_action decide_running(struct batch_core *b)
{
	const struct batch_facts *f = &b->facts;

	if (is_held_back(b))
		return may_perform(b, BATCH_REPORT_REVIEW) ? BATCH_REPORT_REVIEW
							   : BATCH_WAIT;
	if (b->reuse_ms == 0)
		b->reuse_ms = f->now_ms + GUARD_MS;
	if (batch_core_is_halted(b))
		return may_perform(b, BATCH_PRINT) ? BATCH_PRINT : BATCH_WAIT;
	track_progress(b);
	track_staffing(b);
	if (f->now_ms >= b->give_up_ms)
		return may_perform(b, BATCH_GIVE_UP) ? BATCH_GIVE_UP
						     : BATCH_WAIT;
	if (f->counts->n_retrying > 0 && !has_reported(b, NOTICE_RETRYING))
		return report_notice(b, NOTICE_RETRYING);
	if (b->workers == WORKERS_DISK_FULL)
		return pause_workers(b);
	if (f->now_ms >= workers_due(b) &&
	    may_request(b, BATCH_START_WORKERS)) {
		b->workers = WORKERS_RUNNING;
		return BATCH_START_WORKERS;
	}
	if (f->now_ms >= collect_due(b) && may_request(b, BATCH_COLLECT))
		return BATCH_COLLECT;
	if (f->now_ms >= refetch_due(b) && may_request(b, BATCH_QUERY_DEFERRED))
		return query_deferred(b);
	if (count_tasks(b, TASK_LOST) > 0 && may_request(b, BATCH_RETRY))
		return BATCH_RETRY;
	if (count_tasks(b, TASK_NEW) > 0 && may_request(b, BATCH_SUBMIT))
		return BATCH_SUBMIT;
	if (may_perform(b, BATCH_PRINT))
		return BATCH_PRINT;
	if (f->now_ms >= stall_notice_due(b))
		return report_notice(b, stall_notice(b));
	if (f->now_ms >= reuse_report_due(b)) {
		b->reuse_ms = f->now_ms + MINUTE_MS;
		return BATCH_REPORT_REUSED;
	}
	return BATCH_WAIT;
}

/* ---- The end ---- */

/* A resumed batch must pass the guard even if its input is empty. Otherwise `map` would
 * report success for a batch that has unfinished items. */
static bool should_stop(const struct batch_core *b)
{
	bool is_guarded = b->config.resumes && b->phase < BATCH_RUNNING;

	return b->facts.has_error || batch_core_is_halted(b) ||
	       (b->facts.is_input_over && has_collected_all(b) && !is_guarded);
}

static enum batch_action begin_stopping(struct batch_core *b)
{
	bool is_urgent = b->facts.has_error ||
			 (batch_core_is_halted(b) && b->config.halts_now);

	enter_phase(b, BATCH_STOPPING);
	b->workers = WORKERS_NONE;
	return is_urgent ? BATCH_STOP_WORKERS : BATCH_FINISH_WORKERS;
}

static enum batch_action begin_closing(struct batch_core *b)
{
	enter_phase(b, BATCH_CLOSING);
	return BATCH_FLUSH;
}

static enum batch_action begin_draining(struct batch_core *b)
{
	enter_phase(b, BATCH_DRAINING);
	return BATCH_QUERY_PENDING;
}

static enum batch_action decide_draining(struct batch_core *b)
{
	size_t n_unsure =
		count_tasks(b, TASK_UNKNOWN) + count_tasks(b, TASK_ASKED);

	if (!b->facts.may_act || n_unsure + count_tasks(b, TASK_ENDED) == 0)
		return begin_closing(b);
	return count_tasks(b, TASK_ENDED) > 0 && may_perform(b, BATCH_COLLECT)
		       ? BATCH_COLLECT
		       : BATCH_WAIT;
}

static enum batch_action decide_closing(struct batch_core *b)
{
	bool is_complete = !b->facts.has_error && b->facts.is_input_over &&
			   has_collected_all(b);

	if (is_complete && !batch_core_is_halted(b) &&
	    may_perform(b, BATCH_MARK_DELIVERED))
		return BATCH_MARK_DELIVERED;
	enter_phase(b, BATCH_OVER);
	return is_complete ? BATCH_COMPLETE : BATCH_EXIT;
}

/* ---- Decisions ---- */

static enum batch_action decide(struct batch_core *b)
{
	switch (b->phase) {
	case BATCH_OPENING:
		return decide_opening(b);
	case BATCH_GUARDING:
		return decide_guarding(b);
	case BATCH_ACCEPTING:
		return decide_accepting(b);
	case BATCH_RUNNING:
		return decide_running(b);
	case BATCH_STOPPING:
		return batch_core_is_halted(b) ? begin_draining(b)
					       : begin_closing(b);
	case BATCH_DRAINING:
		return decide_draining(b);
	case BATCH_CLOSING:
		return decide_closing(b);
	default:
		return BATCH_EXIT;
	}
}

enum batch_action batch_core_next(struct batch_core *b,
				  const struct batch_facts *facts)
{
	b->facts = *facts;
	enum batch_action action = decide(b);

	if (action == BATCH_WAIT && b->phase < BATCH_STOPPING) {
		if (should_stop(b))
			action = begin_stopping(b);
		else if (facts->now_ms >= b->renew_ms &&
			 may_request(b, BATCH_RENEW))
			action = BATCH_RENEW;
	}
	b->performed = action == BATCH_WAIT ? 0 : b->performed | 1U << action;
	return action;
}

static uint64_t phase_due(const struct batch_core *b)
{
	uint64_t now_ms = b->facts.now_ms;

	if (b->phase != BATCH_RUNNING || is_held_back(b))
		return b->phase == BATCH_GUARDING && b->guard.due_ms > now_ms
			       ? b->guard.due_ms
			       : now_ms + POLL_MS;
	if (count_tasks(b, TASK_NEW) + count_tasks(b, TASK_LOST) > 0)
		return 0;
	return least(
		least(workers_due(b), least(collect_due(b), refetch_due(b))),
		least(stall_notice_due(b), reuse_report_due(b)));
}

uint64_t batch_core_due(const struct batch_core *b)
{
	if (!b->facts.may_act)
		return BATCH_NEVER;
	if (b->phase == BATCH_DRAINING)
		return count_tasks(b, TASK_ENDED) > 0 ? 0 : BATCH_NEVER;
	return least(phase_due(b), b->renew_ms);
}

bool batch_core_wants_input(const struct batch_core *b)
{
	if (b->facts.is_input_over || b->phase > BATCH_RUNNING)
		return false;
	/* BATCH_GUARDING may need the whole input to compare it with the queue. */
	if (b->phase <= BATCH_GUARDING &&
	    (b->config.has_command || b->config.refuses_existing ||
	     b->config.resumes_own))
		return true;
	return count_tasks(b, TASK_NEW) + count_tasks(b, TASK_UNKNOWN) <
	       BATCH_GROUP_MAX;
}

bool batch_core_is_halted(const struct batch_core *b)
{
	return b->config.halt_after > 0 &&
	       b->facts.n_failed >= b->config.halt_after;
}

/* ---- Events ---- */

void batch_core_opened(struct batch_core *b, enum batch_opened opened)
{
	if (opened == OPENED_FREE)
		enter_phase(b, BATCH_GUARDING);
	else if (opened != b->opening.state)
		b->opening.since_ms = b->facts.now_ms;
	b->opening.state = opened;
}

void batch_core_checked(struct batch_core *b)
{
	assert(b->phase == BATCH_GUARDING);
	b->guard.is_checked = true;
}

void batch_core_matched(struct batch_core *b, bool has_key)
{
	assert(b->phase == BATCH_GUARDING);
	b->guard.is_matched = has_key;
	if (!has_key)
		b->n_unmatched = b->facts.tasks->n;
}

void batch_core_compared(struct batch_core *b, size_t n_foreign)
{
	assert(b->phase == BATCH_GUARDING);
	b->guard.n_foreign = n_foreign;
	b->guard.n_tasks = b->facts.tasks->n;
	b->guard.n_left = b->facts.counts->n_left;
	b->guard.compare_ms = b->facts.now_ms + GUARD_MS;
	if (n_foreign == 0)
		end_guarding(b);
}

void batch_core_renewed(struct batch_core *b, uint64_t keep_s, uint64_t now_ms)
{
	uint64_t keep_ms = (least(keep_s, RENEW_MS) + 1) * SECOND_MS;

	b->renew_ms = now_ms + least(keep_ms / 4, RENEW_MS);
}

int batch_core_workers_exited(struct batch_core *b, int status, uint64_t now_ms)
{
	bool has_lost_daemon =
		status == EX_UNAVAILABLE || status == EX_TEMPFAIL;
	bool was_killed = status >= 128;

	if (proc_is_unable(status)) {
		b->workers = WORKERS_UNABLE;
		b->unable_status = status;
		return 0;
	}
	b->workers = WORKERS_NONE;
	b->workers_ms = now_ms + RESTART_MS;
	return has_lost_daemon || was_killed ? 0 : status;
}

void batch_core_disk_full(struct batch_core *b)
{
	b->workers = WORKERS_DISK_FULL;
}
