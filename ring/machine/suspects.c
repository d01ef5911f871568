/* SPDX-License-Identifier: MIT */
/* Whose fault a failure is: the key's, or the node's.
 *
 * From feature level 4 on, each queue, and the top level, asks whether the
 * node is at fault. Only the first failure of a key is a strike against its node,
 * so a bad key accuses one node once, and a bad node collects a strike from each
 * key that it gets.
 *
 *   sound --a strike--> suspect --STRIKES, and a witness--> barred <-> probed
 *     ^                    |                                             |
 *     `--------------------+------------- a success there ---------------'
 *
 * An attempt is a success, too, when it has run much longer than the failures
 * did: shards never end, and long jobs not soon enough. The witness is a success
 * on another node. A barred node gets one key at a time, after growing pauses,
 * and what fails there costs no attempt, unless the key may run only once. When
 * no node with fewer strikes has workers, the bars are lifted: either the command
 * fails everywhere, or there is nowhere else to go.
 *
 * At the top level, workers take keys by name. So between its probes a barred
 * node shows no offers (node/view.c), and the leader moves them away. The log does
 * not know the idle workers there: they count as missing if offers are left alone.
 * And those of other nodes may be for other kinds of keys. So the bar ends if, for
 * PROBES_ALONE probes, they take only newer keys, and none that has failed there.
 *
 * The suspects of a queue in the store are lift_ms u64, and then for each:
 *
 *   node u32 | standing u8 | n_strikes u8 | n_probes u8 | others u8
 *   | longest_ms u32 | n_succeeded u64 | since_ms u64 | failed_ms u64
 *   | trial u64 | trial_ms u64 | error_len u32 | error */
#include "ring/machine/machine_impl.h"

#include <assert.h>
#include <string.h>

#include "gossip/base/util.h"

#define STRIKES	     3
#define PROOF_MS     3000   /* no shorter run is a success before it ends */
#define LIFT_MS	     2000   /* a worker is unseen between two keys */
#define FORGET_MS    900000 /* after the last failure; above all pauses */
#define SUSPECTS_MAX 16384  /* in all queues */
#define SEARCH_MAX   4096 /* claims of a node, among which a witness is sought */

/* The pauses between probes. For a shard's, a healthy one has to be stopped. */
#define PAUSE_MS	   100
#define PAUSE_MAX_MS	   30000
#define SHARD_PAUSE_MS	   10000
#define SHARD_PAUSE_MAX_MS 300000
#define DOUBLINGS_MAX	   16
#define PROBES_ALONE	   9 /* about a minute */

/* The numbers are stored. */
enum standing {
	STANDING_SUSPECT, /* it gets keys like any other node */
	STANDING_BARRED,
	STANDING_PROBED, /* barred, but the next key may go there */
	N_STANDINGS
};

/* What the workers of other nodes have taken at the top level. Stored, too. */
enum others {
	OTHERS_UNKNOWN,
	OTHERS_PASS,	/* a key that was offered after the first strike */
	OTHERS_RELIEVE, /* a key that comes from the suspect */
	N_OTHERS
};

/* A node on which keys have failed since its last success. */
struct suspect {
	uint32_t node;
	uint8_t standing;
	uint8_t n_strikes; /* up to STRIKES */
	uint8_t n_probes;  /* up to DOUBLINGS_MAX */
	uint8_t others;
	uint32_t longest_ms;  /* of the attempts that have failed */
	uint64_t n_succeeded; /* the queue's count at the first strike */
	uint64_t since_ms;    /* of the first strike */
	uint64_t failed_ms;   /* of the last strike or probe */
	/* A key that has started there since, and when; or 0. */
	uint64_t trial, trial_ms;
	char *error; /* of the last failure, while it is barred; or NULL */
};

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
				      .n_succeeded = q->pub.n_succeeded,
				      .since_ms = k->now_ms};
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

bool machine_is_shut(const struct machine *k, uint32_t node)
{
	return suspect_is_barred(&k->top, node) &&
	       !suspect_awaits_probe(&k->top, node);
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

bool suspect_is_early(const struct machine *k, const struct ring_key *key)
{
	return k->now_ms - key->since_ms < PROOF_MS;
}

/* Get how long an attempt has to run to have done better than those on s. */
static uint64_t proof_ms(const struct suspect *s)
{
	uint64_t ms = 2 * (uint64_t)s->longest_ms;

	return ms > PROOF_MS ? ms : PROOF_MS;
}

/* Has key gone to whichever worker came? One that was taken by name from a queue
 * would come straight back, and with claims=owner no key has a choice. */
static bool is_evidence(const struct machine *k, const struct ring_key *key)
{
	return key->queue != RING_TOP
		       ? (key->flags & RING_FLAG_DISPATCHED) != 0
		       : ring_key_is_taken(key) &&
				 k->settings.claims == RING_CLAIMS_ANY;
}

static bool runs_one_for(const struct machine *k, const struct queue *q,
			 uint32_t node, uint64_t ms)
{
	const struct node *n = node_at(k, node);
	const struct ids *keys = q == &k->top ? &n->held : &n->jobs;

	if (q == &k->top && keys->n > SEARCH_MAX)
		return false;
	for (uint32_t i = 0; i < keys->n; i++) {
		const struct ring_key *key = machine_find_id(k, keys->at[i]);

		if ((q == &k->top ? ring_key_is_taken(key)
				  : key->queue == q->pub.id) &&
		    k->now_ms - key->since_ms >= ms)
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
	uint64_t ran_ms = least(k->now_ms - key->since_ms, UINT32_MAX);

	if (s->n_strikes < STRIKES)
		s->n_strikes++;
	if (ran_ms > s->longest_ms)
		s->longest_ms = (uint32_t)ran_ms;
	s->failed_ms = k->now_ms;
}

/* A worker that dies takes all its keys along, which says nothing about the
 * command. */
bool suspect_blame(struct machine *k, struct ring_key *key,
		   const struct ending *e)
{
	struct queue *q = queue_of(k, key);
	struct suspect *s = find(q, key->holder);

	if (k->level < RING_LEVEL_1_2 || !is_evidence(k, key) ||
	    fail_has_run_long(k, key))
		return false;
	bool strikes = is_barred(s) || (key->attempts == 0 && !e->is_death);

	if (s == NULL && strikes)
		s = add(k, q, key->holder);
	if (s == NULL)
		return false;
	if (strikes)
		strike(k, s, key);
	if (s->trial == key->id)
		s->trial = s->trial_ms = 0;
	if (s->others == OTHERS_PASS && s->n_probes >= PROBES_ALONE) {
		set_standing(q, s, STANDING_SUSPECT);
		return false;
	}
	if (!is_barred(s) && (s->n_strikes < STRIKES || !has_witness(k, q, s)))
		return false;
	set_standing(q, s, STANDING_BARRED);
	s->failed_ms = k->now_ms;
	text_replace(&s->error, e->why.base, e->why.len);
	return queue_policy(k, q, RING_POLICY_ATTEMPTS) != 1;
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

/* Get the suspect on which the last attempt of key has ended, or NULL. */
static struct suspect *last_tried(const struct queue *q,
				  const struct ring_key *key)
{
	const struct ring_extra *x = key->extra;

	return x != NULL && x->n_history > 0 &&
			       x->history[x->n_history - 1].number > 0
		       ? find(q, x->history[x->n_history - 1].node)
		       : NULL;
}

void suspects_on_take(struct machine *k, const struct ring_key *key,
		      const struct machine_was *was)
{
	struct suspects *all = &k->top.suspects;
	struct suspect *from = last_tried(&k->top, key);

	if (from != NULL && from->node != key->holder)
		from->others = OTHERS_RELIEVE;
	for (size_t i = 0; all->n_barred > 0 && i < all->n; i++) {
		struct suspect *s = &all->at[i];

		if (s->others == OTHERS_UNKNOWN && s->node != key->holder &&
		    was->since_ms > s->since_ms)
			s->others = OTHERS_PASS;
	}
	suspect_on_dispatch(k, &k->top, key);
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

/* Get since when a key of the top level may be taken; UINT64_MAX: none may. */
static uint64_t offered_ms(const struct machine *k)
{
	uint64_t ms = k->top.stages[STAGE_OPEN].n > 0 ? 0 : UINT64_MAX;

	for (uint32_t i = 0; i < k->n_nodes; i++) {
		const struct ring_key *key =
			order_first(k, &k->nodes[i]->offered);

		if (key != NULL)
			ms = least(ms, order_since_ms(key));
	}
	return ms;
}

/* Get from when the barred nodes are all that q has; UINT64_MAX: they are not. */
static uint64_t alone_ms(const struct machine *k, const struct queue *q)
{
	if (q->suspects.n_barred == 0 || has_sound_workers(q))
		return UINT64_MAX;
	return q == &k->top ? offered_ms(k) : 0;
}

uint64_t suspects_due_ms(const struct machine *k, const struct queue *q)
{
	const struct suspects *all = &q->suspects;
	uint64_t ms = alone_ms(k, q);

	if (all->lift_ms != 0)
		ms = ms <= k->now_ms ? all->lift_ms : 0;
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
	if (alone_ms(k, q) > k->now_ms)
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
		buf_u8(b, s->others);
		buf_u32(b, s->longest_ms);
		buf_u64(b, s->n_succeeded);
		buf_u64(b, s->since_ms);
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
	s->others = bytes_u8(in);
	s->longest_ms = bytes_u32(in);
	s->n_succeeded = bytes_u64(in);
	s->since_ms = bytes_u64(in);
	s->failed_ms = bytes_u64(in);
	s->trial = bytes_u64(in);
	s->trial_ms = bytes_u64(in);
	struct bytes_in error = bytes_chunk(in);

	if (in->bad || s->n_probes > DOUBLINGS_MAX || s->others >= N_OTHERS ||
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
