/* SPDX-License-Identifier: MIT */
/* Updates large numbers of barriers incrementally.
 *
 * Each key can have its own barrier, so finishing one key can change a million
 * barriers. From feature level 4 on, a log entry updates only some of them, and
 * records a sweep that updates the rest. There are two kinds of sweep:
 *
 *   frontier  The barriers from `at` on are marked as open. `at` moves up or
 *             down towards the queue's true frontier.
 *   failure   The failure has yet to reach the barriers from `at` to `last`.
 *
 * In the store:
 *
 *   sweep  queue u32 | kind u8 | [n_public u8] | at u64 | last u64 | cause u64
 *          | why
 *
 * A barrier with outdated state never lets a key start, because depend.c also
 * checks the queue itself and sweep_pending_discard(). */
#include "ring/machine/queue/depend_impl.h"

#include <assert.h>
#include <string.h>
#include <utlist.h>

#include "gossip/base/util.h"

#define BARRIERS_PER_ENTRY 4096 /* barriers to update per log entry */
/* A failure is stored until schedule.c has parked its waiters. To limit that
 * backlog, sweeps slow down once FAILURES_AHEAD failures are stored. */
#define FAILURES_PER_ENTRY	1024
#define FAILURES_AHEAD		4096
#define SLOW_FAILURES_PER_ENTRY 64

enum {
	KIND_FRONTIER = 0,	/* plus an enum wait */
	KIND_FAILURE = N_WAITS, /* plus an enum loss */
	N_KINDS = KIND_FAILURE + N_LOSSES,
};

struct sweep {
	uint32_t queue;
	unsigned kind;
	uint64_t at, last, cause;
	char *why;
	uint8_t n_public;	   /* as in struct failure */
	struct sweep *prev, *next; /* in machine.sweeps, by compare_sweeps() */
};

static int compare_sweeps(const struct sweep *a, const struct sweep *b)
{
	if (a->queue != b->queue)
		return a->queue < b->queue ? -1 : 1;
	if (a->kind != b->kind)
		return a->kind < b->kind ? -1 : 1;
	return (a->at > b->at) - (a->at < b->at);
}

/* Takes ownership of s.why. */
static void insert_sweep(struct machine *k, struct sweep s)
{
	struct sweep *copy = xmalloc(sizeof(*copy)), *next = k->sweeps;

	*copy = s;
	while (next != NULL && compare_sweeps(next, copy) < 0)
		next = next->next;
	DL_PREPEND_ELEM(k->sweeps, next, copy);
}

static void remove_sweep(struct machine *k, struct sweep *s)
{
	DL_DELETE(k->sweeps, s);
	free(s->why);
	free(s);
}

/* Find a sweep of this kind in t.queue whose remaining range overlaps the key
 * ids from t.id to last. */
static struct sweep *find_sweep(const struct machine *k, unsigned kind,
				struct target t, uint64_t last)
{
	for (struct sweep *s = k->sweeps; s != NULL; s = s->next)
		if (s->queue == t.queue && s->kind == kind && s->at <= last &&
		    t.id <= s->last)
			return s;
	return NULL;
}

static size_t barrier_index(const struct machine *k, uint32_t queue,
			    uint64_t id)
{
	return barrier_rank(k, (struct target){queue, id});
}

/* Return whether the current log entry may update n more barriers, and count
 * them if so. A bulk reassignment (k->move) may update none: it visits keys in
 * no fixed order, so replicas would disagree. */
static bool take_budget(struct machine *k, size_t n)
{
	if (k->level < RING_LEVEL_1_2)
		return true;
	if (k->swept_index != k->index)
		k->n_swept = 0;
	k->swept_index = k->index;
	if (k->move != NULL || k->n_swept + n > BARRIERS_PER_ENTRY)
		return false;
	k->n_swept += n;
	return true;
}

/* ---- Frontiers ---- */

static const struct sweep *find_frontier_sweep(const struct machine *k,
					       uint32_t queue, enum wait wait)
{
	return find_sweep(k, KIND_FRONTIER + wait, (struct target){queue, 0},
			  UINT64_MAX);
}

static uint64_t oldest_blocking_id(const struct machine *k, uint32_t queue,
				   enum wait wait)
{
	return depend_frontiers(queue_at(k, queue)).at[wait];
}

uint64_t sweep_frontier(const struct machine *k, uint32_t queue, enum wait wait)
{
	const struct sweep *s = find_frontier_sweep(k, queue, wait);

	return s != NULL ? s->at : oldest_blocking_id(k, queue, wait);
}

/* Move s towards the queue's current frontier (depend_frontiers()), and update
 * up to `most` barriers on the way. Returns whether s has arrived. */
static bool advance_frontier_sweep(struct machine *k, struct sweep *s,
				   size_t most)
{
	const enum wait wait = (enum wait)(s->kind - KIND_FRONTIER);
	const size_t to = barrier_index(k, s->queue,
					oldest_blocking_id(k, s->queue, wait));
	size_t at = barrier_index(k, s->queue, s->at);

	assert(most > 0);
	for (; most > 0 && at != to; most--) {
		if (at < to)
			dependency_set_open(k, barrier_at(k, at++), wait,
					    false);
		else
			dependency_set_open(k, barrier_at(k, --at), wait, true);
	}
	if (at != to)
		s->at = barrier_at(k, at)->target.id;
	return at == to;
}

void sweep_on_frontier(struct machine *k, uint32_t queue, enum wait wait,
		       uint64_t before)
{
	const uint64_t now = oldest_blocking_id(k, queue, wait);

	if (now == before || find_frontier_sweep(k, queue, wait) != NULL)
		return;
	const size_t from = barrier_index(k, queue, before),
		     to = barrier_index(k, queue, now);
	struct sweep s = {
		.queue = queue, .kind = KIND_FRONTIER + wait, .at = before};

	if (take_budget(k, from < to ? to - from : from - to))
		advance_frontier_sweep(k, &s, SIZE_MAX);
	else
		insert_sweep(k, s);
}

/* ---- Failures ---- */

/* Return whether loss is a cancellation that cannot be applied yet. An
 * unfinished WAIT_RETRY sweep clears the cancellations of the barriers that it
 * passes, and would clear this one too. */
static bool must_defer_cancellation(const struct machine *k, uint32_t queue,
				    enum loss loss)
{
	return loss == LOSS_CANCELLED &&
	       find_frontier_sweep(k, queue, WAIT_RETRY) != NULL;
}

/* Schedule f to be applied to the barriers of queue from f->cause to `last`.
 * Overlapping sweeps are merged, and report the failure of the oldest key. */
static void add_failure_sweep(struct machine *k, uint32_t queue,
			      const struct failure *f, uint64_t last)
{
	struct sweep *old, s = {.queue = queue,
				.kind = KIND_FAILURE + f->loss,
				.at = f->cause,
				.last = last,
				.cause = f->cause,
				.n_public = f->n_public};

	text_replace(&s.why, f->why, f->len);
	while ((old = find_sweep(k, s.kind, (struct target){queue, s.at},
				 s.last))) {
		s.at = least(s.at, old->at);
		s.last = s.last > old->last ? s.last : old->last;
		if (old->cause < s.cause) {
			text_replace(&s.why, old->why, strlen(old->why));
			s.n_public = old->n_public;
		}
		s.cause = least(s.cause, old->cause);
		remove_sweep(k, old);
	}
	insert_sweep(k, s);
}

void sweep_on_failure(struct machine *k, uint32_t queue,
		      const struct failure *f)
{
	struct target *known = &k->last_failed[f->loss];
	const size_t end = barrier_index(k, queue, UINT64_MAX);
	size_t at = barrier_index(k, queue, f->cause);

	if (must_defer_cancellation(k, queue, f->loss) ||
	    !take_budget(k, end - at)) {
		/* During a bulk reassignment, which barriers exist depends on
		 * the order in which keys are visited. Cover the whole rest of
		 * the queue, so that replicas agree. */
		if (k->move != NULL)
			add_failure_sweep(k, queue, f,
					  queue_at(k, queue)->newest);
		else if (at < end)
			add_failure_sweep(k, queue, f,
					  barrier_at(k, end - 1)->target.id);
	} else if (known->queue != queue || known->id > f->cause) {
		while (at < end)
			dependency_fail(k, barrier_at(k, at++), f);
		*known = (struct target){queue, f->cause};
	}
}

static struct failure failure_of(const struct sweep *s)
{
	return (struct failure){s->why, strlen(s->why), s->cause,
				(enum loss)(s->kind - KIND_FAILURE),
				s->n_public};
}

/* Apply the failure of s to up to `most` barriers. Returns whether the sweep is
 * complete. */
static bool propagate_failure(struct machine *k, struct sweep *s, size_t most)
{
	const struct failure f = failure_of(s);

	if (must_defer_cancellation(k, s->queue, f.loss))
		return false;
	if (f.loss == LOSS_CANCELLED &&
	    s->at < oldest_blocking_id(k, s->queue, WAIT_RETRY))
		s->at = oldest_blocking_id(k, s->queue, WAIT_RETRY);
	const size_t end = barrier_index(k, s->queue, s->last + 1);
	size_t at = barrier_index(k, s->queue, s->at);

	for (; most > 0 && at < end; most--)
		dependency_fail(k, barrier_at(k, at++), &f);
	if (at < end)
		s->at = barrier_at(k, at)->target.id;
	return at >= end;
}

struct failure sweep_pending_discard(const struct machine *k, struct target t)
{
	const struct sweep *s =
		find_sweep(k, KIND_FAILURE + LOSS_DISCARDED, t, t.id);

	return s != NULL ? failure_of(s) : (struct failure){0};
}

/* ---- All sweeps ---- */

/* Each sweep gets an equal share, so a long sweep does not delay the others. */
void sweep_run(struct machine *k)
{
	const size_t n_failures = k->n_failures < FAILURES_AHEAD
					  ? FAILURES_PER_ENTRY
					  : SLOW_FAILURES_PER_ENTRY;
	struct sweep *s, *next;
	size_t n;

	DL_COUNT(k->sweeps, s, n);
	DL_FOREACH_SAFE(k->sweeps, s, next)
	{
		if (s->kind < KIND_FAILURE
			    ? advance_frontier_sweep(
				      k, s, (BARRIERS_PER_ENTRY + n - 1) / n)
			    : propagate_failure(k, s, (n_failures + n - 1) / n))
			remove_sweep(k, s);
	}
}

void sweep_finish(struct machine *k)
{
	while (k->sweeps != NULL)
		remove_sweep(k, k->sweeps);
}

void sweep_put(struct buf *b, const struct machine *k)
{
	for (const struct sweep *s = k->sweeps; s != NULL; s = s->next) {
		buf_u32(b, s->queue);
		failure_put_kind(b, s->kind, s->n_public);
		buf_u64(b, s->at);
		buf_u64(b, s->last);
		buf_u64(b, s->cause);
		buf_string(b, s->why != NULL ? s->why : "");
	}
}

bool sweep_get(struct bytes_in in, struct machine *k)
{
	while (bytes_left(&in) > 0) {
		struct sweep s = {.queue = bytes_u32(&in)};

		s.kind = failure_get_kind(&in, &s.n_public);
		s.at = bytes_u64(&in);
		s.last = bytes_u64(&in);
		s.cause = bytes_u64(&in);
		struct bytes_in why = bytes_chunk(&in);
		const size_t len = bytes_left(&why);

		if (in.bad || s.queue == RING_TOP || s.kind >= N_KINDS ||
		    len > RING_ERROR_MAX || s.n_public > len ||
		    (len > 0) != (s.kind >= KIND_FAILURE))
			return false;
		text_replace(&s.why, (const char *)why.at, len);
		insert_sweep(k, s);
	}
	return true;
}
