/* SPDX-License-Identifier: MIT */
/* Gathers the facts about the work of the whole cluster: queues, totals, and a
 * few keys of each kind. The totals are exact, and take time proportional to the
 * number of queues and nodes. The keys are chosen from a sample, so that a
 * million of them cost no more than a few thousand. */
#include "fs/status/facts.h"

#include <string.h>

#include "gossip/base/util.h"

#define SAMPLE 2000 /* keys that are examined for each list */

/* ---- Counts ---- */

static struct facts_counts counts_of(const struct ring_queue *q)
{
	return (struct facts_counts){.keys = q->n_keys,
				     .waiting = q->n_waiting,
				     .delayed = q->n_delayed - q->n_restarting,
				     .blocked = q->n_blocked,
				     .running = q->n_running + q->n_restarting,
				     .parked = q->n_parked,
				     .cancelled = q->n_cancelled,
				     .done = q->n_done};
}

static void add_counts(struct facts_counts *sum, const struct facts_counts *c)
{
	sum->keys += c->keys;
	sum->waiting += c->waiting;
	sum->delayed += c->delayed;
	sum->blocked += c->blocked;
	sum->running += c->running;
	sum->parked += c->parked;
	sum->cancelled += c->cancelled;
	sum->done += c->done;
}

static size_t count_top_view(const struct ring *r, enum ring_view view,
			     uint32_t node)
{
	size_t n;

	ring_lives(r, RING_TOP, view, node, &n);
	return n;
}

static uint64_t age_s(uint64_t since_us, uint64_t now_us)
{
	return (now_us - least(since_us, now_us)) / 1000000;
}

static uint64_t seconds_without_worker(const struct ring *r, uint32_t queue)
{
	uint64_t now_us = wall_us(), us = ring_unstaffed_us(r, queue, now_us);

	return us != 0 ? age_s(us, now_us) : 0;
}

/* The ring lists waiting and running top-level keys per node, so add them up. */
static void count_top(const struct facts *f, const struct ring *r,
		      struct facts_counts *c)
{
	c->waiting = count_top_view(r, RING_VIEW_RECOVER, RING_NONE);
	for (uint32_t i = 0; i < f->n_nodes; i++) {
		uint32_t node = f->nodes[i]->index;

		c->running += count_top_view(r, RING_VIEW_OWNED, node);
		c->waiting += count_top_view(r, RING_VIEW_RECOVER, node);
	}
}

/* A member publishes its number with a delay. The log always has its busy workers. */
static uint64_t count_top_workers(const struct facts *f, const struct ring *r)
{
	uint64_t n = 0;

	for (size_t i = 0; i < f->n_peers; i++) {
		const struct ring_node *node = ring_node(r, f->peers[i].node);

		if (node != NULL && node->up)
			n += most(node->n_busy, f->peers[i].n_workers);
	}
	return n;
}

static void count_by_peer(struct facts *f, const struct ring *r)
{
	for (size_t i = 0; i < f->n_peers; i++) {
		struct peer *p = &f->peers[i];
		size_t n;

		if (p->node == RING_NONE)
			continue;
		ring_jobs(r, p->node, &n);
		p->n_running = n + count_top_view(r, RING_VIEW_OWNED, p->node) +
			       ring_n_restarting(r, p->node);
		p->n_offered = count_top_view(r, RING_VIEW_RECOVER, p->node);
	}
}

/* ---- Queues ---- */

static const char *queue_state(const struct facts_queue *row)
{
	const struct ring_queue *q = row->queue;
	const struct facts_counts *c = &row->counts;
	uint64_t limit = q->policy[RING_POLICY_LIMIT];

	if (q->policy[RING_POLICY_CLOSED] != 0)
		return "closed";
	if (q->policy[RING_POLICY_PAUSED] != 0)
		return "paused";
	if (c->waiting > 0 && row->n_workers == 0)
		return "no-worker";
	if (c->waiting > 0 && limit != 0 && c->running >= limit)
		return "at-limit";
	if (c->waiting + c->running > 0)
		return "working";
	if (q->n_delayed > 0)
		return "delayed";
	if (q->n_parked > 0)
		return "parked";
	return q->n_blocked > 0 ? "blocked" : "idle";
}

static void gather_queue(const struct facts *f, const struct ring *r,
			 const struct ring_queue *q, struct facts_queue *out)
{
	uint64_t oldest_us = ring_oldest_us(r, q->id), now_us = wall_us();
	uint64_t startable_us = ring_startable_us(r, q->id);

	*out = (struct facts_queue){
		.queue = q,
		.counts = counts_of(q),
		.n_workers = ring_queue_n_workers(q) + q->n_restarting,
		.obstacle = ring_queue_obstacle(r, q->id, now_us),
		.rate = rates_get(f->rates, q->id, boot_ms()),
	};
	if (q->id == RING_TOP) {
		count_top(f, r, &out->counts);
		out->n_workers += count_top_workers(f, r);
	}
	out->state = queue_state(out);
	out->is_spread = ring_shards(r, q->id, &out->shards);
	/* Shards do not end, so those above the limit are not meant to start. */
	if (startable_us != 0 &&
	    !(out->is_spread && strcmp(out->state, "at-limit") == 0))
		out->startable_s = age_s(startable_us, now_us);
	if (oldest_us != 0)
		out->oldest_s = age_s(oldest_us, now_us);
	if (q->policy[RING_POLICY_CLOSED] + q->policy[RING_POLICY_PAUSED] == 0)
		out->unstaffed_s = seconds_without_worker(r, q->id);
	out->remembers_s = q->policy[RING_POLICY_KEEP];
	if (q->evicted_us != 0)
		out->remembers_s =
			least(out->remembers_s, age_s(q->evicted_us, now_us));
	out->notes_s = out->remembers_s;
	if (q->stripped_us != 0)
		out->notes_s =
			least(out->notes_s, age_s(q->stripped_us, now_us));
	out->is_folded = q->is_batch && out->n_workers == 0;
	out->bars.n = ring_bars(r, q->id, out->bars.at, FACTS_BARS);
	/* Errors quote the command's stderr. */
	if (facts_hides(f, ring_queue_is_private(q)))
		for (size_t i = 0; i < FACTS_BARS; i++)
			out->bars.at[i].error = "the error is private";
	else
		out->n_groups = ring_groups(r, q->id, out->groups);
}

void facts_add_queue(struct facts *f, const struct ring *r,
		     const struct ring_queue *q)
{
	f->queues = xgrown(f->queues, f->n_queues, &f->cap_queues,
			   sizeof(*f->queues));
	gather_queue(f, r, q, &f->queues[f->n_queues++]);
}

/* Add q to the row that sums up batch queues without workers. No real
 * queue can have its name. */
static void add_to_batch_row(struct facts *f, const struct facts_queue *q)
{
	struct ring_queue *sum = &f->batches_queue;
	struct facts_queue *row = &f->batches;

	if (f->n_batches++ == 0) {
		*sum = (struct ring_queue){
			.id = RING_NONE, .name = "map/*", .is_batch = true};
		*row = (struct facts_queue){.queue = sum,
					    .remembers_s = UINT64_MAX,
					    .notes_s = UINT64_MAX};
	}
	add_counts(&row->counts, &q->counts);
	sum->bytes += q->queue->bytes;
	sum->n_succeeded += q->queue->n_succeeded;
	sum->n_failed += q->queue->n_failed;
	sum->n_retrying += q->queue->n_retrying - q->queue->n_restarting;
	if (q->queue->last_done_us > sum->last_done_us)
		sum->last_done_us = q->queue->last_done_us;
	row->remembers_s = least(row->remembers_s, q->remembers_s);
	row->notes_s = least(row->notes_s, q->notes_s);
	row->state = row->counts.parked > 0 ? "parked" : "idle";
}

void facts_gather_queues(struct facts *f, const struct ring *r)
{
	const struct ring_queue *q = NULL;

	gather_queue(f, r, ring_queue_id(r, RING_TOP), &f->top);
	f->is_top_shut = ring_is_shut(r);
	f->n_restarting = ring_n_restarting(r, ring_self(r));
	count_by_peer(f, r);
	f->totals = f->top.counts;
	while ((q = ring_next_queue(r, q)) != NULL) {
		facts_add_queue(f, r, q);
		add_counts(&f->totals, &f->queues[f->n_queues - 1].counts);
		if (f->queues[f->n_queues - 1].is_folded)
			add_to_batch_row(f, &f->queues[f->n_queues - 1]);
	}
}

/* ---- Lists of keys ---- */

/* Ranks a key for a list. The lowest ranks are listed, and UINT64_MAX excludes
 * the key. */
typedef uint64_t rank_fn(const struct ring *r, const struct ring_key *key);

struct scan {
	const struct ring *ring;
	struct facts_rows *rows;
	rank_fn *rank_of;
	size_t n_all; /* keys in all the lists that will be examined */
	const struct facts *facts;
	uint64_t ranks[FACTS_ROWS];
};

static void insert_by_rank(struct scan *s, const struct ring_key *key)
{
	struct facts_rows *rows = s->rows;
	uint64_t rank = s->rank_of(s->ring, key);
	size_t at = rows->n;

	while (at > 0 && rank < s->ranks[at - 1])
		at--;
	if (at == FACTS_ROWS || rank == UINT64_MAX ||
	    facts_hides(s->facts, ring_queue_is_private(
					  ring_queue_id(s->ring, key->queue))))
		return;
	rows->n += rows->n < FACTS_ROWS;
	for (size_t i = rows->n - 1; i > at; i--) {
		rows->keys[i] = rows->keys[i - 1];
		s->ranks[i] = s->ranks[i - 1];
	}
	rows->keys[at] = key;
	s->ranks[at] = rank;
}

/* Rank a sample of ids: this list's proportional share of SAMPLE, and at least
 * one key. Lists are roughly ordered by age, so the sample is taken from both
 * ends. */
static void sample_keys(struct scan *s, const uint64_t *ids, size_t n)
{
	size_t part = s->n_all <= SAMPLE ? n : n * SAMPLE / s->n_all + 1;

	for (size_t i = 0; i < least(part, n); i++)
		insert_by_rank(
			s,
			ring_find_id(s->ring,
				     ids[i % 2 == 0 ? i / 2 : n - 1 - i / 2]));
}

static void sample_view(struct scan *s, uint32_t queue, enum ring_view view,
			uint32_t node)
{
	size_t n;
	const uint64_t *ids = ring_lives(s->ring, queue, view, node, &n);

	sample_keys(s, ids, n);
}

static uint64_t newest_first(const struct ring *r, const struct ring_key *key)
{
	(void)r;
	return UINT64_MAX - 1 - key->since_us;
}

/* The keys of batches rank last, because `map` has reported them. */
static uint64_t batches_last(const struct ring *r, const struct ring_key *key)
{
	bool is_batch = ring_queue_id(r, key->queue)->is_batch;

	return newest_first(r, key) - ((uint64_t)!is_batch << 63);
}

static uint64_t cancelled_last(const struct ring *r, const struct ring_key *key)
{
	bool has_failed = !(key->flags & RING_FLAG_CANCELLED);

	return batches_last(r, key) - ((uint64_t)has_failed << 62);
}

/* Shards rank last. They never finish, so they would crowd out the keys that are
 * running too long. */
static uint64_t oldest_first(const struct ring *r, const struct ring_key *key)
{
	const struct ring_queue *q = ring_queue_id(r, key->queue);
	bool is_shard = q->policy[RING_POLICY_SPREAD] != RING_SPREAD_NONE;

	return key->since_us | (uint64_t)is_shard << 63;
}

static uint64_t last_failed_first(const struct ring *r,
				  const struct ring_key *key)
{
	bool waits = key->state == RING_OFFERED || key->state == RING_DELAYED;

	return waits && !ring_is_restarting(r, key) && key->attempts > 0 &&
			       ring_key_error(key) != NULL
		       ? batches_last(r, key)
		       : UINT64_MAX;
}

static void list_running(struct facts *f, const struct ring *r)
{
	struct scan s = {r,  &f->worked_on, oldest_first, f->totals.running, f,
			 {0}};

	f->worked_on.n_all = s.n_all;
	for (uint32_t i = 0; i < f->n_nodes; i++) {
		size_t n;
		const uint64_t *ids = ring_jobs(r, f->nodes[i]->index, &n);

		sample_keys(&s, ids, n);
		sample_view(&s, RING_TOP, RING_VIEW_OWNED, f->nodes[i]->index);
	}
}

static void list_waiting(struct facts *f, const struct ring *r)
{
	struct scan s = {r, &f->waiting, oldest_first, f->top.counts.waiting,
			 f, {0}};

	f->waiting.n_all = s.n_all;
	sample_view(&s, RING_TOP, RING_VIEW_RECOVER, RING_NONE);
	for (uint32_t i = 0; i < f->n_nodes; i++)
		sample_view(&s, RING_TOP, RING_VIEW_RECOVER,
			    f->nodes[i]->index);
}

static void list_parked(struct facts *f, const struct ring *r)
{
	uint64_t n_left = f->batches.counts.parked;
	struct scan s = {
		r, &f->failed, cancelled_last, f->totals.parked - n_left,
		f, {0}};

	sample_view(&s, RING_TOP, RING_VIEW_PARKED, RING_NONE);
	for (size_t i = 0; i < f->n_queues; i++) {
		/* Leftovers of batches must not shrink the sample of the others. */
		s.n_all = f->queues[i].is_folded ? n_left
						 : f->totals.parked - n_left;
		sample_view(&s, f->queues[i].queue->id, RING_VIEW_PARKED,
			    RING_NONE);
	}
	/* The headline figure omits leftovers. So does this one, unless some are listed. */
	f->failed.n_all = f->totals.parked - n_left;
	if (f->failed.n > f->failed.n_all)
		f->failed.n_all = f->totals.parked;
}

/* f->retrying gets no total. The sample is drawn from all keys of the top level
 * and of the queues that have had a failure. */
static void list_retrying(struct facts *f, const struct ring *r)
{
	struct scan s = {r, &f->retrying, last_failed_first, f->top.counts.keys,
			 f, {0}};

	for (size_t i = 0; i < f->n_queues; i++)
		if (f->queues[i].queue->n_failed > 0)
			s.n_all += f->queues[i].counts.keys;
	sample_view(&s, RING_TOP, RING_VIEW_KEYS, RING_NONE);
	for (size_t i = 0; i < f->n_queues; i++)
		if (f->queues[i].queue->n_failed > 0)
			sample_view(&s, f->queues[i].queue->id, RING_VIEW_KEYS,
				    RING_NONE);
}

void facts_gather_keys(struct facts *f, const struct ring *r)
{
	list_running(f, r);
	list_waiting(f, r);
	list_parked(f, r);
	list_retrying(f, r);
}
