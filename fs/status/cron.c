/* SPDX-License-Identifier: MIT */
#include "fs/status/cron.h"

#include <assert.h>
#include <stddef.h>
#include <string.h>
#include <utlist.h>

#include "fs/text/item.h"
#include "gossip/base/duration.h"
#include "gossip/base/hash.h"
#include "gossip/base/share.h"
#include "gossip/base/util.h"

/* A waiting caller of `once` takes a failed key within this time after its backoff, even one
 * that rests for 5 seconds because its daemon was restarted. */
#define RETRY_MS (10 * SECOND_MS)
#define SCAN_MAX 1000 /* most entries that are examined in one list */

struct cron_key {
	uint64_t id;
	UT_hash_handle hh;
};

struct cron_run {
	uint64_t id;
	struct slot slot;
	uint64_t created_s; /* by the leader's clock */
	uint64_t patience_s;
	struct cron_job *job;
	bool is_done;
	struct cron_run *prev, *next;
	UT_hash_handle hh;
};

struct cron_job {
	struct cron_run *runs[2]; /* index: is_done; see newest_first() */
	uint64_t last_success_s;
	uint64_t renewed_ms; /* log time of this node's last renewal request */
	uint32_t payer;	     /* user charged for the first run seen */
	UT_hash_handle hh;
	uint32_t queue; /* with the name, the key of the hash */
	char name[];
};

static_assert(offsetof(struct cron_job, name) ==
		      offsetof(struct cron_job, queue) + sizeof(uint32_t),
	      "the name follows the queue");

/* ---- The index ---- */

static bool may_add_job(const struct cron *c, uint32_t payer)
{
	unsigned most =
		payer == SHARE_NO_PAYER ? CRON_JOBS_MAX : CRON_JOBS_MAX / 2;

	return HASH_COUNT(c->jobs) < most &&
	       shares_admit(c->shares, payer, 1, CRON_JOBS_MAX);
}

/* Find or create the job of which key is a run. Returns NULL if key is not a run,
 * or if a new job would exceed the limits. */
static struct cron_job *
find_or_add_job(struct cron *c, const struct ring_key *key, struct slot *slot)
{
	const char *item = ring_key_item(key), *at = strrchr(item, '@');

	if (at == NULL)
		return NULL;
	size_t len = (size_t)(at - item), key_len = sizeof(uint32_t) + len;
	struct cron_job *job = xcalloc(1, sizeof(*job) + len + 1), *known;
	const char *hash_key = (char *)job + offsetof(struct cron_job, queue);

	job->queue = key->queue;
	memcpy(job->name, item, len);
	bool is_run = slot_parse(job->name, key->name, slot);

	HASH_FIND(hh, c->jobs, hash_key, key_len, known);
	if (!is_run || known != NULL || !may_add_job(c, key->payer)) {
		free(job);
		return is_run ? known : NULL;
	}
	job->payer = key->payer;
	shares_add(&c->shares, job->payer, 1);
	HASH_ADD_KEYPTR(hh, c->jobs, hash_key, key_len, job);
	return job;
}

static uint64_t run_time_s(const struct cron_run *run)
{
	return slot_run_time_s(run->slot, run->created_s);
}

static int newest_first(const struct cron_run *a, const struct cron_run *b)
{
	uint64_t a_s = run_time_s(a), b_s = run_time_s(b);

	if (a_s != b_s)
		return a_s > b_s ? -1 : 1;
	return (a->id < b->id) - (a->id > b->id);
}

/* Add run to its job's list, at its sorted position if is_in_order. The search is
 * short, because a new run is usually the newest. */
static void insert_run(struct cron_run *run, bool is_in_order)
{
	struct cron_run **list = &run->job->runs[run->is_done], *at = *list;

	while (is_in_order && at != NULL && newest_first(at, run) < 0)
		at = at->next;
	if (at != NULL)
		DL_PREPEND_ELEM(*list, at, run);
	else
		DL_APPEND(*list, run);
}

static void update_last_success(struct cron_job *job,
				const struct ring_key *key)
{
	uint64_t ended_s = key->since_us / 1000000;

	if (ring_key_verdict(key).result == RING_RESULT_SUCCEEDED &&
	    ended_s > job->last_success_s)
		job->last_success_s = ended_s;
}

static void remove_run(struct cron *c, struct cron_run *run)
{
	struct cron_job *job = run->job;

	assert(c->runs != NULL && c->jobs != NULL);
	DL_DELETE(job->runs[run->is_done], run);
	HASH_DEL(c->runs, run);
	free(run);
	if (job->runs[false] != NULL || job->runs[true] != NULL)
		return;
	HASH_DEL(c->jobs, job);
	shares_add(&c->shares, job->payer, -1);
	free(job);
}

static void set_unfinished(struct cron *c, uint64_t id, bool is_unfinished)
{
	struct cron_key *key;

	HASH_FIND(hh, c->unfinished, &id, sizeof(id), key);
	if (key == NULL && is_unfinished) {
		key = xcalloc(1, sizeof(*key));
		key->id = id;
		HASH_ADD(hh, c->unfinished, id, sizeof(id), key);
	} else if (key != NULL && !is_unfinished) {
		HASH_DEL(c->unfinished, key);
		free(key);
	}
}

static void index_key(struct cron *c, const struct ring_key *key)
{
	struct cron_run *run;

	set_unfinished(c, key->id, key->state != RING_DONE);
	HASH_FIND(hh, c->runs, &key->id, sizeof(key->id), run);
	if (run != NULL) {
		DL_DELETE(run->job->runs[run->is_done], run);
	} else {
		struct slot slot;
		struct cron_job *job = find_or_add_job(c, key, &slot);

		if (job == NULL)
			return;
		run = xcalloc(1, sizeof(*run));
		*run = (struct cron_run){
			.id = key->id,
			.slot = slot,
			.created_s = key->claimed_us / 1000000,
			.patience_s = slot_patience_s(
				slot, ring_rare(key->extra)->retain_s),
			.job = job};
		HASH_ADD(hh, c->runs, id, sizeof(run->id), run);
	}
	run->is_done = key->state == RING_DONE;
	insert_run(run, c->is_open);
	update_last_success(run->job, key);
}

static void index_view(struct cron *c, const struct ring *r, uint32_t queue,
		       enum ring_view view)
{
	size_t n;
	const uint64_t *ids = ring_lives(r, queue, view, RING_NONE, &n);

	for (size_t i = 0; i < n; i++) {
		const struct ring_key *key = ring_find_id(r, ids[i]);

		if (ring_key_is_once(key))
			index_key(c, key);
	}
}

/* The keys come in no order, so the lists are sorted afterwards. */
static void sort_runs(struct cron_run **list)
{
	DL_SORT(*list, newest_first);
}

void cron_open(struct cron *c, const struct ring *r)
{
	const struct ring_queue *q = NULL;

	if (c->is_open)
		return;
	do {
		uint32_t id = q != NULL ? q->id : RING_TOP;

		index_view(c, r, id, RING_VIEW_KEYS);
		index_view(c, r, id, RING_VIEW_DONE);
	} while ((q = ring_next_queue(r, q)) != NULL);
	for (struct cron_job *job = c->jobs; job != NULL; job = job->hh.next) {
		sort_runs(&job->runs[false]);
		sort_runs(&job->runs[true]);
	}
	c->is_open = true;
}

void cron_finish(struct cron *c)
{
	while (c->runs != NULL)
		/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it is the head */
		remove_run(c, c->runs);
	while (c->unfinished != NULL)
		/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it is the head */
		set_unfinished(c, c->unfinished->id, false);
}

void cron_on_change(struct cron *c, const struct ring_change *change)
{
	const struct ring_key *key = change->key;
	struct cron_run *run;

	if (!ring_key_is_once(key))
		return;
	if (!change->removed) {
		index_key(c, key);
		return;
	}
	set_unfinished(c, key->id, false);
	HASH_FIND(hh, c->runs, &key->id, sizeof(key->id), run);
	if (run != NULL)
		remove_run(c, run);
}

/* ---- Evaluating a job ---- */

static const struct cron_run *newest_run(const struct cron_job *job)
{
	const struct cron_run *open = job->runs[false], *done = job->runs[true];

	if (open == NULL || done == NULL)
		return open != NULL ? open : done;
	return newest_first(open, done) < 0 ? open : done;
}

/* Return the slot that run counts for. If its caller's clock was ahead, that is
 * the latest slot that a correct clock could have chosen at the time. */
static struct slot effective_slot(const struct cron_run *run, uint64_t now_s)
{
	uint64_t every_s = run->slot.every_s;

	if (!slot_is_future(run->slot, now_s))
		return run->slot;
	return slot_at(run->created_s + every_s, every_s);
}

/* Return the time of run in its effective slot. Returns 0 if that is in the
 * future too: the leader's clock was also ahead, so the time of the run is
 * unknown. */
static uint64_t effective_time_s(const struct cron_run *run, uint64_t now_s)
{
	struct slot slot = effective_slot(run, now_s);

	return slot_is_future(slot, now_s)
		       ? 0
		       : slot_run_time_s(slot, run->created_s);
}

static bool is_later(const struct cron_run *a, const struct cron_run *b,
		     uint64_t now_s)
{
	uint64_t a_s = effective_time_s(a, now_s);
	uint64_t b_s = effective_time_s(b, now_s);

	return a_s != b_s ? a_s > b_s : a->id > b->id;
}

/* Return the run that determines the state of job. It is the newest one, unless
 * its slot lies in the future. */
static const struct cron_run *last_run(const struct cron_job *job,
				       uint64_t now_s)
{
	const struct cron_run *last = newest_run(job);

	for (size_t i = 0; i < 2; i++)
		for (const struct cron_run *run = job->runs[i]; run != NULL;
		     run = run->next) {
			if (is_later(run, last, now_s))
				last = run;
			if (!slot_is_future(run->slot, now_s))
				break;
		}
	return last;
}

/* Return whether a key marks job as retired at slot. The marker must be newer
 * than the last run, because only then has it passed the permission check. */
static bool has_retirement_marker(const struct ring *r,
				  const struct cron_job *job, struct slot slot,
				  const struct cron_run *last)
{
	char room[ITEM_NAME_SIZE], *item = slot_retirement(job->name, slot);
	const struct ring_key *mark =
		ring_find_in(r, job->queue, item_name(item, room));
	bool is_valid = mark != NULL && ring_key_is_once(mark) &&
			mark->id > last->id &&
			strcmp(ring_key_item(mark), item) == 0;

	free(item);
	return is_valid;
}

/* Return the slot of job that begins last. No slot begins after the time of its run, so
 * the search is short. */
static struct slot newest_slot(const struct cron_job *job)
{
	struct slot newest = newest_run(job)->slot;

	for (size_t i = 0; i < 2; i++)
		for (const struct cron_run *run = job->runs[i];
		     run != NULL && run_time_s(run) > newest.begin_s;
		     run = run->next)
			if (run->slot.begin_s > newest.begin_s)
				newest = run->slot;
	return newest;
}

/* Older releases may have marked only the slot that begins last: those before 1.6.0
 * even if it is in the future, and those before 1.11.0 after a change of the period. */
static bool is_retired(const struct ring *r, const struct cron_job *job,
		       const struct cron_run *last)
{
	return has_retirement_marker(r, job, last->slot, last) ||
	       has_retirement_marker(r, job, newest_slot(job), last);
}

/* Count the runs that were skipped for overlap since the run `running` began. */
static uint64_t count_skipped(const struct ring *r, const struct cron_job *job,
			      const struct ring_key *running, uint64_t now_s)
{
	uint64_t n = 0;

	for (const struct cron_run *run = job->runs[true];
	     run != NULL && n < SCAN_MAX; run = run->next) {
		const struct ring_key *key = ring_find_id(r, run->id);

		if (key != NULL && key->token >= running->token &&
		    ring_key_verdict(key).cause == RING_CAUSE_OVERLAP)
			n++;
		else if (!slot_is_future(run->slot, now_s))
			break;
	}
	return n;
}

/* Get the oldest run that is under way, or NULL. */
static const struct ring_key *find_running(const struct ring *r,
					   const struct cron_job *job)
{
	const struct cron_run *run = job->runs[false];
	const struct ring_key *running = NULL;

	for (int i = 0; run != NULL && i < SCAN_MAX; i++, run = run->next) {
		const struct ring_key *key = ring_find_id(r, run->id);

		if (key != NULL && ring_counts_as_running(r, key))
			running = key;
	}
	return running;
}

/* Return the word of `history` for key, or NULL if it has no result yet. */
static const char *result_word(const struct ring_key *key)
{
	struct ring_verdict v = ring_key_verdict(key);

	if (v.result == RING_RESULT_SUCCEEDED)
		return "done";
	if (v.result == RING_RESULT_SKIPPED)
		return v.cause == RING_CAUSE_MISSED ? "missed" : "skipped";
	return v.cause != RING_CAUSE_NONE ? "failed" : NULL;
}

/* Return the result of the latest run that has one, or NULL. */
static const char *last_result(const struct ring *r, const struct cron_job *job,
			       uint64_t now_s)
{
	const struct cron_run *last = NULL;
	const char *result = NULL;

	for (size_t i = 0; i < 2; i++) {
		const struct cron_run *run = job->runs[i];

		for (int n = 0; run != NULL && n < SCAN_MAX;
		     n++, run = run->next) {
			const struct ring_key *key = ring_find_id(r, run->id);
			const char *word =
				key != NULL ? result_word(key) : NULL;

			if (word == NULL)
				continue;
			if (last == NULL || is_later(run, last, now_s)) {
				last = run;
				result = word;
			}
			if (!slot_is_future(run->slot, now_s))
				break;
		}
	}
	return result;
}

static const char *state_of(const struct cron_facts *f, bool is_running,
			    const struct ring_key *last)
{
	if (f->is_retired)
		return "retired";
	if (f->n_skipped >= CRON_SKIPPED_WARN)
		return "hangs";
	if (f->n_missed > 0)
		return "missed";
	if (is_running)
		return "running";
	if (last == NULL)
		return "ok";
	struct ring_verdict v = ring_key_verdict(last);

	return v.cause == RING_CAUSE_NONE || v.result == RING_RESULT_SKIPPED
		       ? "ok"
		       : "failed";
}

static struct cron_facts
evaluate_job(const struct ring *r, const struct cron_job *job, uint64_t now_s)
{
	const struct cron_run *last = last_run(job, now_s);
	const struct ring_key *running = find_running(r, job);
	struct cron_facts f = {.name = job->name,
			       .queue = ring_queue_id(r, job->queue)->name,
			       .is_retired = is_retired(r, job, last),
			       .last = last->slot,
			       .last_result = last_result(r, job, now_s),
			       .patience_s = last->patience_s,
			       .last_success_s = job->last_success_s};
	struct slot used = effective_slot(last, now_s);
	struct slot due = slot_next_due(used, last->patience_s);

	f.next = slot_at(most(slot_end_s(used), now_s), used.every_s);
	if (!f.is_retired)
		f.n_missed = (now_s - least(now_s, due.begin_s)) / due.every_s;
	if (!f.is_retired && running != NULL) {
		f.n_skipped = count_skipped(r, job, running, now_s);
		f.running_s = now_s - least(now_s, running->since_us / 1000000);
	}
	f.state = state_of(&f, running != NULL, ring_find_id(r, last->id));
	return f;
}

struct cron_facts *cron_gather(const struct cron *c, const struct ring *r,
			       uint64_t now_s, size_t *n)
{
	struct cron_facts *all = xcalloc(HASH_COUNT(c->jobs) + 1, sizeof(*all));

	*n = 0;
	for (const struct cron_job *job = c->jobs; job; job = job->hh.next)
		if (ring_queue_id(r, job->queue) != NULL)
			all[(*n)++] = evaluate_job(r, job, now_s);
	return all;
}

const struct ring_key *cron_next_stale(struct cron *c, const struct ring *r,
				       struct cron_job **at)
{
	uint64_t now_ms = ring_log_ms(r), now_s = wall_us() / 1000000;

	while ((*at = *at != NULL ? (*at)->hh.next : c->jobs) != NULL) {
		struct cron_job *job = *at;
		const struct cron_run *last = last_run(job, now_s);
		const struct ring_key *key = ring_find_id(r, last->id);
		const struct ring_queue *q = ring_queue_id(r, job->queue);

		if (!last->is_done || key == NULL || q == NULL)
			continue;
		uint64_t keep_s = q->policy[RING_POLICY_KEEP];
		uint64_t since_ms = key->since_ms > job->renewed_ms
					    ? key->since_ms
					    : job->renewed_ms;

		if (now_ms < since_ms + keep_s * SECOND_MS / 2 ||
		    is_retired(r, job, last))
			continue;
		job->renewed_ms = now_ms;
		return key;
	}
	return NULL;
}

static bool is_recent(const struct ring *r, const struct ring_key *key)
{
	return key->state == RING_DELAYED ||
	       ring_log_ms(r) < key->since_ms + key->backoff_ms + RETRY_MS;
}

size_t cron_failures(const struct cron *c, const struct ring *r, bool hides,
		     struct cron_failure out[CRON_FAILURES])
{
	const struct cron_key *at = c->unfinished;
	size_t n = 0;

	for (int i = 0; at != NULL && i < SCAN_MAX && n < CRON_FAILURES;
	     i++, at = at->hh.next) {
		const struct ring_key *key = ring_find_id(r, at->id);

		if (key == NULL || !ring_key_is_once_failed(key))
			continue;
		const struct ring_queue *q = ring_queue_id(r, key->queue);
		bool is_hidden = hides && ring_queue_is_private(q);
		const struct cron_run *run;

		HASH_FIND(hh, c->runs, &key->id, sizeof(key->id), run);
		out[n++] = (struct cron_failure){
			is_hidden ? CRON_HIDDEN_NAME : key->name, q->name,
			run != NULL, is_recent(r, key)};
	}
	return n;
}

/* ---- Private queues ---- */

static bool is_overdue(const struct cron_facts *f)
{
	return f->n_missed > 0 || f->n_skipped >= CRON_SKIPPED_WARN;
}

static bool is_worse(const struct cron_facts *a, const struct cron_facts *b)
{
	if (a->is_retired != b->is_retired)
		return b->is_retired;
	if (is_overdue(a) != is_overdue(b))
		return is_overdue(a);
	return a->last_success_s < b->last_success_s;
}

/* Queue names point into the ring, so they can be compared by address. */
size_t cron_hide(struct cron_facts *all, size_t n, const struct ring *r)
{
	size_t n_left = 0;

	for (size_t i = 0; i < n; i++) {
		struct cron_facts f = all[i];
		size_t at = n_left;

		if (ring_queue_is_private(ring_queue(r, f.queue))) {
			f.name = CRON_HIDDEN_NAME;
			for (at = 0; at < n_left && all[at].queue != f.queue;)
				at++;
		}
		if (at == n_left)
			all[n_left++] = f;
		else if (is_worse(&f, &all[at]))
			all[at] = f;
	}
	return n_left;
}

size_t cron_select(struct cron_facts *all, size_t n, const char *queue)
{
	size_t n_left = 0;

	for (size_t i = 0; i < n; i++)
		if (strcmp(all[i].queue, queue) == 0)
			all[n_left++] = all[i];
	return n_left;
}
