/* SPDX-License-Identifier: MIT */
/* Failures: how often a key was worked on in vain, and why the last time.
 *
 * It counts as a failure if a node gives a key back, or dies while it works on
 * it; but not if the key was merely offered to the node, or asked back from it.
 * If the key was worked on for an hour, there was some progress, and the count
 * begins anew. When the count reaches max_attempts the key is parked, so that a
 * key that kills its machine does not go on to the next machine for ever.
 *
 * From feature level 4 on, a queue also asks whether the node is at fault. Only
 * the first failure of a key is a strike against its node, so a bad key accuses
 * one node once, and a bad node collects a strike from each key that it gets.
 *
 *   sound --a strike--> suspect --STRIKES, and a witness--> barred <-> probed
 *     ^                    |                                             |
 *     `--------------------+------------- a success there ---------------'
 *
 * An attempt is a success, too, when it has run much longer than the failures
 * did: shards never end, and long jobs not soon enough. The witness is a success
 * on another node. A barred node gets one key at a time, after growing pauses,
 * and what fails there costs no attempt, if the key has one to spare. When no
 * node with fewer strikes has workers, the bars are lifted: either the command
 * fails everywhere, or there is nowhere else to go.
 *
 * The suspects of a queue in the store are lift_ms u64, and then for each:
 *
 *   node u32 | standing u8 | n_strikes u8 | n_probes u8 | longest_ms u32
 *   | n_succeeded u64 | failed_ms u64 | trial u64 | trial_ms u64
 *   | error_len u32 | error */
#include "ring/machine/machine_impl.h"

#include <assert.h>
#include <string.h>
#include <xxhash.h>

#include "gossip/base/util.h"

#define LONG_MS 3600000
/* A shard runs for ever, so its failures would add up sooner. */
#define SHARD_LONG_MS 60000

#define STRIKES	     3
#define PROOF_MS     3000   /* no shorter run is a success before it ends */
#define LIFT_MS	     2000   /* a worker is unseen between two keys */
#define FORGET_MS    900000 /* after the last failure; above all pauses */
#define SUSPECTS_MAX 16384  /* in all queues */

/* The pauses between probes. For a shard's, a healthy one has to be stopped. */
#define PAUSE_MS	   100
#define PAUSE_MAX_MS	   30000
#define SHARD_PAUSE_MS	   10000
#define SHARD_PAUSE_MAX_MS 300000
#define DOUBLINGS_MAX	   16

/* The numbers are stored. */
enum standing {
	STANDING_SUSPECT, /* it gets keys like any other node */
	STANDING_BARRED,
	STANDING_PROBED, /* barred, but the next key may go there */
	N_STANDINGS
};

/* A node on which keys have failed since its last success. */
struct suspect {
	uint32_t node;
	uint8_t standing;
	uint8_t n_strikes;    /* up to STRIKES */
	uint8_t n_probes;     /* up to DOUBLINGS_MAX */
	uint32_t longest_ms;  /* of the attempts that have failed */
	uint64_t n_succeeded; /* the queue's count at the first strike */
	uint64_t failed_ms;   /* of the last strike or probe */
	/* A key that has started there since, and when; or 0. */
	uint64_t trial, trial_ms;
	char *error; /* of the last failure, while it is barred; or NULL */
};

/* ---- The key's failures ---- */

static bool has_run_long(const struct machine *k, const struct ring_key *key)
{
	return k->now_ms - key->since_ms >=
	       (queue_is_spread(queue_of(k, key)) ? SHARD_LONG_MS : LONG_MS);
}

static uint64_t most_attempts(const struct machine *k, const struct queue *q)
{
	return queue_policy(k, q, RING_POLICY_ATTEMPTS);
}

void fail_count(struct machine *k, struct ring_key *key, const void *why,
		size_t len)
{
	if (has_run_long(k, key))
		key->attempts = 0;
	if (key->attempts < UINT16_MAX)
		key->attempts++;
	extra_set_error(key, why, len);
	if (key->queue != RING_TOP)
		queue_of(k, key)->pub.n_failed++;
}

bool fail_has_spare(const struct machine *k, const struct ring_key *key)
{
	uint64_t most = most_attempts(k, queue_of(k, key));

	return most == 0 || key->attempts + 1U < most;
}

bool fail_is_last(const struct machine *k, const struct ring_key *key)
{
	uint64_t most = most_attempts(k, queue_of(k, key));

	return most != 0 && key->attempts >= most;
}

/* The back-off doubles from the first to the longest. In a queue it varies by up
 * to a quarter within these bounds, so that keys that have failed together do
 * not come back together. */
uint32_t fail_backoff_ms(const struct machine *k, const struct ring_key *key,
			 unsigned failures)
{
	uint64_t pair = queue_policy(k, queue_of(k, key), RING_POLICY_BACKOFF);
	uint64_t first = ring_pair_first(pair),
		 longest = ring_pair_second(pair);

	if (failures == 0)
		return 0;
	uint64_t ms = least(first << least(failures - 1, 31), longest);

	if (key->queue == RING_TOP)
		return (uint32_t)ms;
	uint64_t high = least(ms + ms / 4, longest);
	uint64_t low = high - high / 5 > first ? high - high / 5 : first;
	uint64_t dice = XXH3_64bits_withSeed(NULL, 0, key->token + key->id);

	return (uint32_t)(low + dice % (high - low + 1));
}

/* ---- Suspects ---- */

/* Count the suspects with a lower index than node. */
static size_t rank_of(const struct suspects *all, uint32_t node)
{
	size_t low = 0, high = all->n;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (all->at[middle].node < node)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static struct suspect *find(const struct queue *q, uint32_t node)
{
	size_t i = rank_of(&q->suspects, node);

	return i < q->suspects.n && q->suspects.at[i].node == node
		       ? &q->suspects.at[i]
		       : NULL;
}

/* NULL: there are too many. */
static struct suspect *add(struct machine *k, struct queue *q, uint32_t node)
{
	struct suspects *all = &q->suspects;
	size_t i = rank_of(all, node);

	assert(find(q, node) == NULL);
	if (k->n_suspects >= SUSPECTS_MAX)
		return NULL;
	all->at = xgrown(all->at, all->n, &all->cap, sizeof(*all->at));
	memmove(&all->at[i + 1], &all->at[i], (all->n - i) * sizeof(*all->at));
	all->at[i] = (struct suspect){.node = node,
				      .n_succeeded = q->pub.n_succeeded};
	all->n++;
	k->n_suspects++;
	return &all->at[i];
}

static bool is_barred(const struct suspect *s)
{
	return s != NULL && s->standing != STANDING_SUSPECT;
}

static void set_standing(struct queue *q, struct suspect *s, enum standing to)
{
	q->suspects.n_barred -= is_barred(s);
	s->standing = (uint8_t)to;
	q->suspects.n_barred += is_barred(s);
	if (!is_barred(s))
		text_replace(&s->error, NULL, 0);
	if (q->suspects.n_barred == 0)
		q->suspects.lift_ms = 0;
}

static void drop(struct machine *k, struct queue *q, size_t i)
{
	struct suspects *all = &q->suspects;

	assert(i < all->n && k->n_suspects > 0);
	set_standing(q, &all->at[i], STANDING_SUSPECT);
	all->n--;
	k->n_suspects--;
	memmove(&all->at[i], &all->at[i + 1], (all->n - i) * sizeof(*all->at));
	if (all->n > 0)
		return;
	free(all->at);
	*all = (struct suspects){0};
}

void suspect_clear(struct machine *k, struct queue *q, uint32_t node)
{
	if (find(q, node) != NULL)
		drop(k, q, rank_of(&q->suspects, node));
	while (node == RING_NONE && q->suspects.n > 0)
		drop(k, q, q->suspects.n - 1);
}

bool suspect_is_barred(const struct queue *q, uint32_t node)
{
	return q->suspects.n_barred > 0 && is_barred(find(q, node));
}

bool suspect_awaits_probe(const struct queue *q, uint32_t node)
{
	const struct suspect *s = find(q, node);

	return s != NULL && s->standing == STANDING_PROBED;
}

/* With a single attempt no key has one to spare, so the probe has to pay. */
bool suspect_is_shut(const struct machine *k, const struct queue *q,
		     uint32_t node)
{
	if (!suspect_is_barred(q, node))
		return false;
	const struct ring_key *key = groups_next(k, q);

	return !suspect_awaits_probe(q, node) || key == NULL ||
	       (key->attempts > 0 && !fail_has_spare(k, key));
}

size_t machine_bars(const struct machine *k, uint32_t queue,
		    struct ring_bar *out, size_t most)
{
	const struct queue *q = queue_at(k, queue);
	size_t n = 0;

	for (size_t i = 0; q != NULL && i < q->suspects.n; i++) {
		const struct suspect *s = &q->suspects.at[i];

		if (is_barred(s) && n++ < most)
			out[n - 1] = (struct ring_bar){
				s->node, s->error != NULL ? s->error : ""};
	}
	return n;
}

/* ---- Evidence ---- */

static bool is_sound(const struct queue *q, uint32_t node)
{
	const struct suspect *s = find(q, node);

	return s == NULL || s->n_strikes < STRIKES;
}

static bool has_sound_workers(const struct queue *q)
{
	for (const struct demand *d = q->demands; d != NULL; d = d->next)
		if (is_sound(q, d->user.node))
			return true;
	for (const struct load *l = q->loads; l != NULL; l = l->hh.next)
		if (l->n_held + l->n_releasing > 0 && is_sound(q, l->node))
			return true;
	return false;
}

/* Get how long an attempt has to run to have done better than those on s. */
static uint64_t proof_ms(const struct suspect *s)
{
	uint64_t ms = 2 * (uint64_t)s->longest_ms;

	return ms > PROOF_MS ? ms : PROOF_MS;
}

static bool runs_one_for(const struct machine *k, const struct queue *q,
			 uint32_t node, uint64_t ms)
{
	const struct ids *jobs = &node_at(k, node)->jobs;

	for (uint32_t i = 0; i < jobs->n; i++) {
		const struct ring_key *key = machine_find_id(k, jobs->at[i]);

		if (key->queue == q->pub.id && k->now_ms - key->since_ms >= ms)
			return true;
	}
	return false;
}

/* A success on s itself would have cleared it, so each one counts. */
static bool has_witness(const struct machine *k, const struct queue *q,
			const struct suspect *s)
{
	if (q->pub.n_succeeded > s->n_succeeded)
		return true;
	for (const struct load *l = q->loads; l != NULL; l = l->hh.next)
		if (l->n_held + l->n_releasing > 0 && is_sound(q, l->node) &&
		    runs_one_for(k, q, l->node, proof_ms(s)))
			return true;
	return false;
}

static void strike(const struct machine *k, struct suspect *s,
		   const struct ring_key *key)
{
	uint64_t ran_ms = least(k->now_ms - key->since_ms, LONG_MS);

	if (s->n_strikes < STRIKES)
		s->n_strikes++;
	if (ran_ms > s->longest_ms)
		s->longest_ms = (uint32_t)ran_ms;
	s->failed_ms = k->now_ms;
}

/* A worker that dies takes all its keys along, which says nothing about the
 * command. A key that was taken by name would come straight back. */
bool fail_blame(struct machine *k, struct ring_key *key, const struct ending *e)
{
	struct queue *q = queue_of(k, key);
	struct suspect *s = find(q, key->holder);

	if (k->level < RING_LEVEL_1_2 || !(key->flags & RING_FLAG_DISPATCHED) ||
	    has_run_long(k, key))
		return false;
	bool strikes = is_barred(s) || (key->attempts == 0 &&
					e->outcome != RING_OUTCOME_WORKER_DIED);

	if (s == NULL && strikes)
		s = add(k, q, key->holder);
	if (s == NULL)
		return false;
	if (strikes)
		strike(k, s, key);
	if (s->trial == key->id)
		s->trial = s->trial_ms = 0;
	if (!is_barred(s) && (s->n_strikes < STRIKES || !has_witness(k, q, s)))
		return false;
	set_standing(q, s, STANDING_BARRED);
	s->failed_ms = k->now_ms;
	text_replace(&s->error, e->why.base, e->why.len);
	return fail_has_spare(k, key);
}

void suspect_on_dispatch(const struct machine *k, struct queue *q,
			 const struct ring_key *key)
{
	struct suspect *s = find(q, key->holder);

	if (s == NULL || (s->trial != 0 && !is_barred(s)))
		return;
	s->trial = key->id;
	s->trial_ms = k->now_ms;
	if (!is_barred(s))
		return;
	assert(s->standing == STANDING_PROBED);
	set_standing(q, s, STANDING_BARRED);
	if (s->n_probes < DOUBLINGS_MAX)
		s->n_probes++;
}

/* ---- Time ---- */

static bool is_on_trial(const struct machine *k, const struct suspect *s)
{
	const struct ring_key *key = machine_find_id(k, s->trial);

	return key != NULL && ring_key_is_running(key) &&
	       key->holder == s->node && key->since_ms == s->trial_ms;
}

static uint64_t pause_ms(const struct queue *q, const struct suspect *s)
{
	return queue_is_spread(q)
		       ? least((uint64_t)SHARD_PAUSE_MS << s->n_probes,
			       SHARD_PAUSE_MAX_MS)
		       : least((uint64_t)PAUSE_MS << s->n_probes, PAUSE_MAX_MS);
}

static uint64_t due_ms(const struct machine *k, const struct queue *q,
		       const struct suspect *s)
{
	if (s->trial != 0)
		return is_on_trial(k, s) ? s->trial_ms + proof_ms(s) : 0;
	return s->failed_ms +
	       (s->standing == STANDING_BARRED ? pause_ms(q, s) : FORGET_MS);
}

static bool must_lift(const struct queue *q)
{
	return q->suspects.n_barred > 0 && !has_sound_workers(q);
}

uint64_t suspects_due_ms(const struct machine *k, const struct queue *q)
{
	const struct suspects *all = &q->suspects;
	uint64_t ms = all->lift_ms != 0 ? all->lift_ms : UINT64_MAX;

	if (must_lift(q) != (all->lift_ms != 0))
		return 0;
	for (size_t i = 0; i < all->n; i++)
		ms = least(ms, due_ms(k, q, &all->at[i]));
	return ms;
}

/* To be barred again, a node needs a new witness. */
static void lift(struct queue *q)
{
	for (size_t i = 0; i < q->suspects.n; i++) {
		set_standing(q, &q->suspects.at[i], STANDING_SUSPECT);
		q->suspects.at[i].n_succeeded = q->pub.n_succeeded;
	}
}

/* It changes nothing before suspects_due_ms(), so it does not matter how often a
 * replica calls it. */
void suspects_review(struct machine *k, struct queue *q)
{
	struct suspects *all = &q->suspects;

	for (size_t i = all->n; i-- > 0;) {
		struct suspect *s = &all->at[i];

		if (s->trial != 0 && !is_on_trial(k, s))
			s->trial = s->trial_ms = 0;
		if (due_ms(k, q, s) > k->now_ms)
			continue;
		if (s->trial == 0 && s->standing == STANDING_BARRED)
			set_standing(q, s, STANDING_PROBED);
		else
			drop(k, q, i);
	}
	if (!must_lift(q))
		all->lift_ms = 0;
	else if (all->lift_ms == 0)
		all->lift_ms = k->now_ms + LIFT_MS;
	else if (all->lift_ms <= k->now_ms)
		lift(q);
}

/* ---- The store ---- */

void suspects_put(struct buf *b, const struct queue *q)
{
	buf_u64(b, q->suspects.lift_ms);
	for (size_t i = 0; i < q->suspects.n; i++) {
		const struct suspect *s = &q->suspects.at[i];

		buf_u32(b, s->node);
		buf_u8(b, s->standing);
		buf_u8(b, s->n_strikes);
		buf_u8(b, s->n_probes);
		buf_u32(b, s->longest_ms);
		buf_u64(b, s->n_succeeded);
		buf_u64(b, s->failed_ms);
		buf_u64(b, s->trial);
		buf_u64(b, s->trial_ms);
		buf_chunk(b, s->error, s->error != NULL ? strlen(s->error) : 0);
	}
}

static bool get_suspect(struct bytes_in *in, struct machine *k, struct queue *q)
{
	uint32_t node = bytes_u32(in);
	uint8_t standing = bytes_u8(in);
	struct suspect *s = node_at(k, node) != NULL && find(q, node) == NULL
				    ? add(k, q, node)
				    : NULL;

	if (s == NULL || standing >= N_STANDINGS)
		return false;
	set_standing(q, s, standing);
	s->n_strikes = bytes_u8(in);
	s->n_probes = bytes_u8(in);
	s->longest_ms = bytes_u32(in);
	s->n_succeeded = bytes_u64(in);
	s->failed_ms = bytes_u64(in);
	s->trial = bytes_u64(in);
	s->trial_ms = bytes_u64(in);
	struct bytes_in error = bytes_chunk(in);

	if (in->bad || s->n_probes > DOUBLINGS_MAX ||
	    !text_fits(error.at, bytes_left(&error), RING_ERROR_MAX))
		return false;
	text_replace(&s->error, error.at, bytes_left(&error));
	return true;
}

bool suspects_get(struct bytes_in in, struct machine *k, struct queue *q)
{
	uint64_t lift_ms = bytes_u64(&in);

	while (bytes_left(&in) > 0)
		if (!get_suspect(&in, k, q))
			return false;
	q->suspects.lift_ms = lift_ms;
	return !in.bad && q->suspects.n > 0;
}
