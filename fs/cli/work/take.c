/* SPDX-License-Identifier: MIT */
/* Takes the keys that are offered.
 *
 *   listed -> taken -> a command runs
 *                  `-> given back, because none will run soon
 *
 * A listing is the truth, and events only wake (ringfs-tree.5). So any event of
 * recover/ means: list again. The names of a listing are taken as commands end
 * and make room. After that, if there was an event in the meantime, the next
 * listing is made.
 *
 * To take a key needs a commit, and short commands would spend much of their
 * time waiting for it. So while commands are short, each one finds the next key
 * taken already. No idle worker elsewhere may miss that key: keys are taken
 * ahead only from a long listing, and given back if their turn does not come
 * soon. */
#include "fs/cli/work/work_impl.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/run/relay.h"
#include "gossip/base/util.h"

#include <utlist.h>

#define STILL_BUSY_MS 1000 /* a command of another process has the key */
#define LINGER_MS     800  /* with --once: wait for keys of other nodes */
#define REST_MS	      5000 /* until the command may be there again */
#define LONG_LIST     4	   /* names for each command that may run */
#define PICKS_MAX     256  /* names looked at before events are handled */
#define AHEAD_MS      (2 * WORK_BRISK_MS) /* for a taken key to wait */
/* While so much waits for the reader of our output, no more commands begin. */
#define BACKLOG_MAX (4 << 20)

struct taken {
	char *key;
	int lock;
	uint64_t until_ms;
	struct taken *prev, *next;
};

static void forget_names(struct offers *o)
{
	cli_list_free(o->names, o->n);
	o->names = NULL;
	o->n = o->n_seen = 0;
}

void take_look_in(struct loop *l, uint64_t ms)
{
	uint64_t at = boot_ms() + ms;

	l->offers.look_ms = at < l->offers.look_ms ? at : l->offers.look_ms;
}

void take_rest(struct loop *l)
{
	l->offers.rest_ms = boot_ms() + REST_MS;
}

bool take_is_off(const struct loop *l)
{
	return l->is_over || l->work.gone || boot_ms() < l->offers.rest_ms ||
	       supervisor_is_suspended();
}

bool take_is_full(const struct loop *l)
{
	return take_is_off(l) || relay_backlog() >= BACKLOG_MAX;
}

void take_refused(struct loop *l, const char *what, int rc)
{
	struct offers *o = &l->offers;

	if (work_is_gone(rc)) {
		l->work.gone = true;
		return;
	}
	if (l->once) {
		int status =
			work_may_pass(rc) ? EX_TEMPFAIL : cli_status_of(rc);
		l->status = status > l->status ? status : l->status;
	}
	/* Report only the first of a series of refusals. */
	if (o->wait_ms == 0) {
		char *shown = cli_printable(what);
		char *why = work_refusal(l->work.dir, rc);
		cli_say(l->work.verb, "'%s': cannot take it%s: %s", shown,
			work_may_pass(rc) && !l->once ? " yet" : "", why);
		free(why);
		free(shown);
	}
	/* If the only key of the loop may not be taken, do not wait. */
	if (l->is_for_one && cli_status_of(rc) == EX_NOPERM) {
		l->status = EX_NOPERM;
		l->is_over = true;
	}
	if (!work_may_pass(rc)) {
		o->wait_ms = WORK_RETRY_MAX_MS;
		return;
	}
	uint64_t next = o->wait_ms ? o->wait_ms * 2 : WORK_RETRY_MIN_MS;
	o->wait_ms = next < WORK_RETRY_MAX_MS ? next : WORK_RETRY_MAX_MS;
	take_look_in(l, o->wait_ms);
}

static void list(struct loop *l)
{
	struct offers *o = &l->offers;
	int rc = 0;

	forget_names(o); /* even an empty listing has an array */
	o->is_last = l->once && !o->is_stale;
	o->has_picked = o->has_later = false;
	l->look_again = false;
	/* --once promises to see what was offered before it began, but this
	 * node may not have heard of it yet. No command waits for us here. */
	if (l->once && l->work.n_busy == 0)
		rc = cli_catch_up(l->work.dir);
	if (rc == 0)
		rc = l->list(l, &o->names, &o->n);
	o->is_stale = l->look_again;
	if (rc == -ENOENT)
		l->work.gone = true;
	else if (rc < 0)
		take_refused(l, l->what, rc);
	o->linger_ms = boot_ms();
}

/* With --once: the listing had no key to take. Decide when to list again. */
static void found_none(struct loop *l)
{
	struct offers *o = &l->offers;

	if (o->has_later)
		o->linger_ms = UINT64_MAX;
	else if (o->is_last && !o->is_stale)
		l->is_over = true;
	else if (work_is_elsewhere(l->work.dir))
		o->linger_ms = boot_ms() + LINGER_MS;
}

/* Return how many more keys may be taken now. */
static size_t room(const struct loop *l)
{
	const struct offers *o = &l->offers;
	size_t most = l->n_jobs, n = l->work.n_busy + o->n_taken;

	if (take_is_full(l))
		return 0;
	if (o->may_wait && l->work.took_ms < WORK_BRISK_MS &&
	    boot_ms() < l->work.ended_ms + WORK_BRISK_MS &&
	    o->n - o->n_seen >= LONG_LIST * l->n_jobs)
		most *= 2;
	return n < most ? most - n : 0;
}

/* Return whether there is something to take or list. */
static bool has_more(const struct loop *l)
{
	const struct offers *o = &l->offers;

	return o->n > 0 || o->is_stale ||
	       (l->once && boot_ms() >= o->linger_ms);
}

bool take_may(const struct loop *l)
{
	return round_is_next(&l->work.round) && room(l) > 0 && has_more(l);
}

/* Add key to the next round, if it is to be taken now. */
static void consider(struct loop *l, const char *key)
{
	struct offers *o = &l->offers;
	struct work *w = &l->work;

	if (job_is_left(w, key, NULL)) {
		take_look_in(l, STILL_BUSY_MS);
		return;
	}
	enum pick pick = w->is_once ? PICK_TAKE
				    : pick_offer(&o->picker, w->keys_dir, key);

	o->has_later |= pick == PICK_LATER;
	o->has_picked |= pick == PICK_TAKE;
	if (pick == PICK_TAKE)
		w->round.takes[w->round.n_takes++] =
			(struct round_take){.dir = w->keys_dir,
					    .key = xstrdup(key),
					    .is_once = w->is_once};
}

void take_next(struct loop *l)
{
	struct offers *o = &l->offers;
	const struct round *r = &l->work.round;

	if (o->n == 0)
		list(l);
	size_t most = room(l) < ROUND_TAKES_MAX ? room(l) : ROUND_TAKES_MAX;

	for (int i = 0; i < PICKS_MAX && r->n_takes < most && o->n_seen < o->n;
	     i++)
		consider(l, o->names[o->n_seen++]);
	if (o->n_seen < o->n)
		return;
	forget_names(o);
	if (l->once && !o->has_picked)
		found_none(l);
}

/* Handle the result of an attempt to take key, or to begin with it. */
static void settle_take(struct loop *l, const char *key, int rc)
{
	struct offers *o = &l->offers;

	if (rc >= 0) {
		o->wait_ms = 0;
		o->is_stale |= l->once; /* more may have arrived */
	} else if (rc != -ENOENT) {
		take_refused(l, key, rc);
	}
	if (work_may_pass(rc))
		forget_names(o); /* the others would be refused, too */
}

void take_hear(struct loop *l)
{
	struct offers *o = &l->offers;
	const struct round *r = &l->work.round;

	for (size_t i = 0; i < r->n_takes; i++) {
		const struct round_take *t = &r->takes[i];

		settle_take(l, t->key, t->lock);
		if (t->lock < 0) {
			free(t->key);
			continue;
		}
		struct taken *k = xmalloc(sizeof(*k));
		*k = (struct taken){.key = t->key,
				    .lock = t->lock,
				    .until_ms = boot_ms() + AHEAD_MS};
		DL_APPEND(o->taken, k);
		o->n_taken++;
	}
}

/* Return whether key is being taken, or is taken, or its command runs. */
static bool has_key(const void *loop, const char *key)
{
	const struct loop *l = loop;

	for (size_t i = 0; i < l->work.round.n_takes; i++)
		if (strcmp(l->work.round.takes[i].key, key) == 0)
			return true;
	for (const struct taken *k = l->offers.taken; k != NULL; k = k->next)
		if (strcmp(k->key, key) == 0)
			return true;
	return jobs_run(&l->work, key);
}

static void begin_taken(struct loop *l)
{
	struct offers *o = &l->offers;
	struct taken *k;

	while ((k = o->taken) != NULL) {
		bool ends = take_is_off(l);
		bool has_slot = l->work.n_busy < l->n_jobs;

		if (!ends && !has_slot && boot_ms() < k->until_ms)
			return;
		DL_DELETE(o->taken, k);
		o->n_taken--;
		if (ends || !has_slot ||
		    (l->may_begin != NULL && !l->may_begin(l, k->lock)))
			close(k->lock); /* the key is offered again */
		else
			settle_take(l, k->key,
				    job_start(&l->work, k->key, k->lock));
		free(k->key);
		free(k);
	}
	if (l->work.n_busy < l->n_jobs)
		l->work.round.next_ms = 0; /* a worker waits */
}

void take_begin(struct loop *l)
{
	struct offers *o = &l->offers;

	begin_taken(l);
	if (pick_forget(&o->picker, has_key, l) && o->has_later)
		o->is_stale = true;
}

bool take_is_idle(const struct loop *l)
{
	return room(l) > 0 && !has_more(l) && l->work.round.n_takes == 0 &&
	       !l->is_for_one;
}

uint64_t take_due(const struct loop *l)
{
	const struct offers *o = &l->offers;
	const struct round *r = &l->work.round;
	uint64_t due_ms = o->look_ms;

	if (take_may(l))
		return 0;
	if (boot_ms() < o->rest_ms && o->rest_ms < due_ms)
		due_ms = o->rest_ms;
	if (o->taken != NULL && o->taken->until_ms < due_ms)
		due_ms = o->taken->until_ms;
	if (r->is_running)
		return due_ms;
	if (!round_is_next(r) && r->next_ms < due_ms)
		due_ms = r->next_ms;
	if (l->once && room(l) > 0 && o->linger_ms < due_ms)
		due_ms = o->linger_ms;
	return due_ms;
}

void take_finish(struct loop *l)
{
	begin_taken(l); /* gives back what is left */
	pick_forget(&l->offers.picker, NULL, NULL);
	forget_names(&l->offers);
}
