/* SPDX-License-Identifier: MIT */
/* Takes the keys of a queue, through one open file of its ctl: a worker's
 * session (ringfs-tree.5). Nothing here waits for a commit.
 *
 *   want -> key -> begin -> the command runs -> finish, give, let ... -> done
 *              `-> return, because no command will run soon
 *
 * The session holds the keys, as their locks do at the top level, and all
 * commands inherit it.
 *
 * While commands are very short and many keys wait, keys are taken ahead, and
 * records are collected for some milliseconds, so that many share a commit. An
 * urgent key waits behind those that were taken ahead, so their time is
 * short. */
#include "fs/cli/work/work_impl.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

#include "fs/cli/cli.h"
#include "fs/ctl/record.h"
#include "gossip/base/util.h"

#include <utlist.h>

#define SHORT_MS  25   /* a command that ends earlier is very short */
#define AHEAD	  3    /* at most, keys that are taken ahead for each command */
#define AHEAD_MAX 256  /* ... and for all */
#define AHEAD_MS  50   /* for such a key to wait */
#define LATER_MS  4000 /* for a key that must wait for a command to end */
#define COUNT_MS  250  /* with --once: between two looks at the queue */
#define AGAIN_MS  100  /* between two looks at keys that cannot begin yet */

/* A key whose command has not begun. */
struct reserved {
	struct job *job;
	struct text note;
	char *facts;
	uint64_t since_ms;
	bool is_later;	/* it may not run beside some other command */
	bool is_chosen; /* its command begins in this turn */
	struct reserved *prev, *next;
};

static void reserved_destroy(struct reserved *k)
{
	job_destroy(k->job);
	text_finish(&k->note);
	free(k->facts);
	free(k);
}

static void drop_reserved(struct session *s, struct reserved *k)
{
	/* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): k is listed */
	DL_DELETE(s->reserved, k);
	reserved_destroy(k);
}

/* ---- Writing ---- */

static void add_record(struct text *out, const char *word, const char *name,
		       uint64_t number)
{
	text_puts(out, word);
	if (name != NULL)
		record_add_number(out, name, number);
	text_puts(out, "\n");
}

static void withdraw(struct session *s)
{
	if (s->n_wanted > 0)
		add_record(&s->out, "rest", NULL, 0);
	s->n_wanted = 0;
}

static void return_key(struct session *s, struct reserved *k)
{
	withdraw(s); /* else the key would come straight back */
	add_record(&s->out, "return", "token", k->job->token);
	s->n_returning++;
	s->send_ms = 0;
	drop_reserved(s, k);
}

static void fail_session(struct loop *l, int rc)
{
	l->work.gone = true;
	if (!work_is_gone(rc))
		cli_say(l->work.verb, "'%s': %s", l->work.keys_dir,
			strerror(-rc));
}

/* ---- Reading ---- */

static void on_key(struct loop *l, const struct record *r)
{
	struct session *s = &l->work.session;
	struct reserved *k = xcalloc(1, sizeof(*k));
	struct span note = record_get(r, "note");
	struct span item = record_get(r, "item");

	k->facts = span_copy(record_get(r, "facts"));
	k->since_ms = boot_ms();
	k->job = job_create(span_copy(record_get(r, "key")), -1);
	k->job->item = item.len > 0 ? span_copy(item) : NULL;
	job_set_life(k->job, k->facts);
	if (jobs_adopt(&l->work, k->job)) {
		add_record(&s->out, "begin", "token", k->job->token);
		s->send_ms = 0;
		reserved_destroy(k);
		return;
	}
	if (note.len > 0)
		text_add(&k->note, note.at, note.len);
	s->n_wanted -= s->n_wanted > 0;
	s->was_empty = false;
	s->n_waiting = record_number(r, "waiting");
	DL_APPEND(s->reserved, k);
	/* It was on its way when an earlier key went back, and must not pass
	 * that one. */
	if (s->n_returning > 0)
		return_key(s, k);
}

/* The key is lost, or in release/. */
static void on_leaving(struct loop *l, const struct record *r)
{
	struct session *s = &l->work.session;
	uint64_t token = record_number(r, "token");
	bool is_lost = record_is(r, "lost");
	struct reserved *k = s->reserved;

	while (k != NULL && k->job->token != token)
		k = k->next;
	if (k == NULL && is_lost)
		jobs_lose(&l->work, token);
	else if (k == NULL)
		jobs_release(&l->work, token,
			     record_number(r, "cancelled") != 0);
	else if (is_lost)
		drop_reserved(s, k);
	else
		return_key(s, k);
}

static void on_done(struct loop *l, const struct record *r)
{
	struct session *s = &l->work.session;

	if (!jobs_confirm(&l->work, record_number(r, "token"),
			  -(int)record_number(r, "errno"),
			  record_number(r, "parked") != 0))
		s->n_returning -= s->n_returning > 0;
}

static void on_policy(struct loop *l, const struct record *r)
{
	struct session *s = &l->work.session;
	uint64_t attempts = record_number(r, "attempts");

	s->timeout_ms = record_number(r, "timeout_ms");
	s->is_paused = record_number(r, "paused") != 0;
	s->is_spread = record_number(r, "spread") != 0;
	/* A key that is taken ahead would count against these. */
	s->may_wait = attempts != 1 && !s->is_spread && !s->is_paused &&
		      record_number(r, "limit") == 0 &&
		      record_number(r, "rate") == 0;
	l->offers.picker.max_attempts = attempts != 0 ? attempts : UINT64_MAX;
}

static bool has_work(const struct loop *l)
{
	const struct session *s = &l->work.session;

	return s->reserved != NULL || s->n_returning > 0 || jobs_left(&l->work);
}

/* A key that the ring has just handed to this node waits no more, and may come
 * after the counts. So it takes two answers in a row to know that none is left. */
static void on_counts(struct loop *l, const struct record *r)
{
	struct session *s = &l->work.session;
	uint64_t n = record_number(r, "waiting") + record_number(r, "retrying");
	int rc = -(int)record_number(r, "errno");
	bool is_idle = !has_work(l) && !l->is_over;
	bool is_empty = is_idle && (n == 0 || s->is_paused);

	if (is_idle && rc < 0)
		take_refused(l, l->work.queue, rc);
	l->is_over |= (is_idle && rc < 0) || (is_empty && s->was_empty);
	s->was_empty = is_empty;
	s->count_ms = is_idle && !is_empty ? boot_ms() + COUNT_MS : 0;
}

static void on_record(void *loop, const struct record *r)
{
	struct loop *l = loop;

	if (record_is(r, "key")) {
		on_key(l, r);
	} else if (record_is(r, "done")) {
		on_done(l, r);
	} else if (record_is(r, "lost") || record_is(r, "release")) {
		on_leaving(l, r);
	} else if (record_is(r, "policy")) {
		on_policy(l, r);
	} else if (record_is(r, "counts")) {
		on_counts(l, r);
	} else if (record_is(r, "stopping")) {
		l->work.session.is_stopping = true;
	} else if (record_is(r, "removed")) {
		cli_say(l->work.verb, "'%s': the queue was removed",
			l->work.queue);
		l->status = EX_UNAVAILABLE;
		l->is_over = true;
	}
}

void session_hear(struct loop *l)
{
	int rc = channel_receive(&l->work.session.ctl, on_record, l);

	if (rc < 0)
		fail_session(l, rc);
}

/* ---- Beginning ---- */

static bool is_running(const void *work, const char *key)
{
	return jobs_run(work, key);
}

static uint64_t deadline_of(const struct reserved *k)
{
	return k->since_ms + (k->is_later ? LATER_MS : AHEAD_MS);
}

/* Decide whether the command for k begins now, if it has a slot. */
static bool may_begin(struct loop *l, struct reserved *k)
{
	k->is_later = !supervisor_has_time() ||
		      job_is_left(&l->work, k->job->key, k->facts) ||
		      pick_by_facts(&l->offers.picker, k->job->key, k->facts) ==
			      PICK_LATER;
	return !k->is_later;
}

/* Choose the keys whose commands begin now, and add their records to begins.
 * A key that has waited for too long goes back to the head of the queue. To keep
 * the order, so do all others, until the ring has confirmed it. */
static void choose_keys(struct loop *l, struct text *begins)
{
	struct session *s = &l->work.session;
	size_t n_busy = l->work.n_busy;
	struct reserved *k = NULL;
	struct reserved *next = NULL;

	pick_forget(&l->offers.picker, is_running, &l->work);
	DL_FOREACH_SAFE(s->reserved, k, next)
	{
		bool is_off = take_is_off(l) || s->n_returning > 0;

		if (!is_off && n_busy < l->n_jobs && may_begin(l, k)) {
			add_record(begins, "begin", "token", k->job->token);
			k->is_chosen = true;
			n_busy++;
		} else if (is_off || boot_ms() >= deadline_of(k)) {
			return_key(s, k);
		}
	}
}

/* Some of the chosen keys cannot be begun: find out which. */
static int drop_stale(struct session *s)
{
	struct text one = {0};
	struct reserved *k = NULL;
	struct reserved *next = NULL;
	int last = 0;

	DL_FOREACH_SAFE(s->reserved, k, next)
	{
		if (k->is_chosen)
			add_record(&one, "begin", "token", k->job->token);
		int rc = channel_send(&s->ctl, &one);

		if (rc == -ESTALE)
			drop_reserved(s, k);
		else if (rc < 0)
			last = rc;
	}
	text_finish(&one);
	return last;
}

static void run_chosen(struct loop *l)
{
	struct session *s = &l->work.session;
	struct reserved *k = NULL;
	struct reserved *next = NULL;

	DL_FOREACH_SAFE(s->reserved, k, next)
	{
		if (!k->is_chosen || l->work.gone)
			continue;
		job_launch(
			&l->work, k->job, k->facts,
			given_note((struct span){k->note.base, k->note.len}));
		k->job = NULL;
		drop_reserved(s, k);
	}
}

/* ---- Asking ---- */

/* Return how many keys to take ahead for each command. */
static size_t depth_ahead(const struct loop *l)
{
	const struct work *w = &l->work;

	if (!w->session.may_wait || boot_ms() >= w->ended_ms + SHORT_MS ||
	    w->session.n_waiting < (AHEAD + 1) * l->n_jobs)
		return 0;
	return least(least(AHEAD, AHEAD_MAX / l->n_jobs),
		     SHORT_MS / (w->took_ms + 1));
}

/* Ask for as many keys as there is room for. Returns whether the next command
 * would find a key without that. */
static bool want_keys(struct loop *l)
{
	struct session *s = &l->work.session;
	size_t depth = take_is_full(l) ? 0 : depth_ahead(l);
	size_t most = take_is_full(l) || s->n_returning > 0
			      ? 0
			      : l->n_jobs * (1 + depth);
	size_t n = l->work.n_busy;
	size_t n_later = 0; /* they do not hold up the others */

	for (const struct reserved *k = s->reserved; k != NULL; k = k->next)
		if (k->is_later && n_later < l->n_jobs)
			n_later++;
		else
			n++;
	size_t room = most - least(most, n);

	if (s->n_wanted > room && depth == 0)
		withdraw(s);
	if (s->n_wanted < room) {
		add_record(&s->out, "want", "n", room - s->n_wanted);
		s->n_wanted = room;
	}
	return depth > 0 && n > l->n_jobs;
}

/* With --once: ask whether anything is left. */
static void ask_counts(struct loop *l)
{
	struct session *s = &l->work.session;

	if (has_work(l) && s->count_ms != UINT64_MAX)
		s->count_ms = 0; /* ask as soon as that has ended */
	if (!l->once || l->is_over || has_work(l) || boot_ms() < s->count_ms)
		return;
	s->count_ms = UINT64_MAX; /* until the answer */
	add_record(&s->out, "count", NULL, 0);
}

bool session_take_again(struct loop *l)
{
	struct session *s = &l->work.session;
	bool is_due = boot_ms() >= s->again_ms;
	bool is_any = false;

	for (const struct job *job = l->work.jobs; job != NULL;
	     job = job->next) {
		is_any |= job->is_adrift;
		if (!job->is_adrift || !is_due)
			continue;
		text_puts(&s->out, "take");
		record_add_string(&s->out, "key", job->key);
		text_puts(&s->out, "\n");
		s->again_ms = boot_ms() + AGAIN_MS;
	}
	return is_any;
}

void session_rest(struct loop *l)
{
	if (take_is_full(l))
		withdraw(&l->work.session);
}

void session_advance(struct loop *l)
{
	struct session *s = &l->work.session;
	struct text begins = {0};

	if (s->ctl.fd < 0)
		return;
	choose_keys(l, &begins);
	ask_counts(l);
	bool is_due = !want_keys(l) || boot_ms() >= s->send_ms;
	struct text *records = is_due ? &s->out : &begins;

	if (is_due && s->out.len > 0)
		s->send_ms = boot_ms() + WORK_APART_MS;
	if (is_due && begins.len > 0)
		text_add(records, begins.base, begins.len);
	int rc = channel_send(&s->ctl, records);

	if (rc == -ESTALE)
		rc = drop_stale(s);
	if (rc < 0)
		fail_session(l, rc);
	run_chosen(l);
	text_finish(&begins);
}

uint64_t session_due(const struct loop *l)
{
	const struct session *s = &l->work.session;
	uint64_t now_ms = boot_ms();
	uint64_t due_ms = l->offers.look_ms;

	if (s->ctl.fd < 0)
		return due_ms;
	if (l->work.gone || s->is_stopping)
		return 0;
	if (now_ms < l->offers.rest_ms)
		due_ms = least(due_ms, l->offers.rest_ms);
	if (s->out.len > 0)
		due_ms = least(due_ms, s->send_ms);
	if (l->once && !l->is_over && !has_work(l))
		due_ms = least(due_ms, s->count_ms);
	for (const struct reserved *k = s->reserved; k != NULL; k = k->next)
		due_ms =
			least(due_ms, least(deadline_of(k), now_ms + AGAIN_MS));
	return due_ms;
}

/* ---- The file ---- */

int session_open(struct loop *l)
{
	return channel_open(&l->work.session.ctl, l->work.keys_dir, "worker\n");
}

void session_close(struct loop *l)
{
	struct session *s = &l->work.session;

	if (s->ctl.fd < 0)
		return;
	while (s->reserved != NULL)
		drop_reserved(s, s->reserved);
	channel_close(&s->ctl);
	text_finish(&s->out);
	*s = (struct session){.ctl = CHANNEL_CLOSED, .is_spread = s->is_spread};
	jobs_unconfirmed(&l->work);
}
