/* SPDX-License-Identifier: MIT */
/* Detects nodes in a crash loop; see flapping.h. The stored format is:
 *
 *   streak  n_crashes u8 | is_loop u8 | began_us u64 | since_ms u64 */
#include "ring/machine/flapping.h"

#include "gossip/base/util.h"
#include "ring/machine/machine_impl.h"

#define CRASHES_MAX 5
#define STABLE_MS   60000

static bool has_crash_streak(const struct node *n, uint64_t now_ms)
{
	return n->streak.n_crashes > 0 &&
	       (!n->pub.up || now_ms < n->streak.since_ms + STABLE_MS);
}

static void set_crash_count(struct node *n, unsigned n_crashes)
{
	n->streak.n_crashes = (uint8_t)least(n_crashes, CRASHES_MAX);
	n->pub.is_flapping = n->streak.is_loop && n_crashes >= CRASHES_MAX;
}

static void clear_streak(struct node *n)
{
	n->streak = (struct streak){0};
	n->pub.is_flapping = false;
}

static bool is_other_node_up_since(const struct machine *k,
				   const struct node *n, uint64_t us)
{
	for (uint32_t i = 0; i < k->n_nodes; i++) {
		const struct node *other = k->nodes[i];

		if (other != n && other->pub.up && other->pub.up_us <= us)
			return true;
	}
	return false;
}

static void count_crash(const struct machine *k, struct node *n)
{
	if (!has_crash_streak(n, k->now_ms))
		clear_streak(n);
	else if (is_other_node_up_since(k, n, n->streak.began_us))
		n->streak.is_loop = true;
	n->streak.began_us = n->pub.up_us;
	set_crash_count(n, n->streak.n_crashes + 1U);
}

static void mark_flapping(const struct machine *k, struct node *n)
{
	n->streak.is_loop = true;
	n->streak.since_ms = k->now_ms;
	set_crash_count(n, CRASHES_MAX);
}

/* If the last two or more failures of key were deaths of its nodes, get the time of
 * the first of them. Otherwise return UINT64_MAX. */
static uint64_t first_node_death_us(const struct ring_key *key)
{
	uint32_t i = key->extra != NULL ? key->extra->n_history : 0;
	uint64_t first_us = UINT64_MAX;
	unsigned n_deaths = 0;

	while (i-- > 0 && n_deaths < key->attempts) {
		const struct ring_attempt *a = &key->extra->history[i];

		if (a->outcome == RING_OUTCOME_STOPPED)
			continue;
		if (a->outcome != RING_OUTCOME_NODE_DIED)
			break;
		if (++n_deaths > 1)
			first_us = a->ended_us;
	}
	return first_us;
}

/* A summary of the earlier failures of the keys that a crashed node was
 * running. */
struct past_failures {
	bool has_failed;
	uint64_t first_node_death_us;
};

static void add_past_failures(struct past_failures *v, const struct machine *k,
			      const struct ids *keys)
{
	for (uint32_t i = 0; i < keys->n; i++) {
		const struct ring_key *key = machine_find_id(k, keys->at[i]);

		if (key->attempts == 0 || fail_has_run_long(k, key))
			continue;
		v->has_failed = true;
		v->first_node_death_us =
			least(v->first_node_death_us, first_node_death_us(key));
	}
}

static bool has_crashed_since(const struct node *n, uint64_t us)
{
	return n->streak.n_crashes > 0 && (!n->pub.up || n->pub.up_us >= us);
}

/* If the crashed node was running keys that had failed before, mark nodes as
 * flapping before they reach CRASHES_MAX, so that those keys do not run out of
 * attempts. flapping.h has the two rules. */
static void apply_early_damping(struct machine *k, const struct node *crashed)
{
	struct past_failures v = {.first_node_death_us = UINT64_MAX};

	add_past_failures(&v, k, &crashed->held);
	add_past_failures(&v, k, &crashed->jobs);
	bool is_urgent =
		v.first_node_death_us != UINT64_MAX &&
		is_other_node_up_since(k, crashed, v.first_node_death_us);

	for (uint32_t i = 0; v.has_failed && i < k->n_nodes; i++) {
		struct node *n = k->nodes[i];

		if (is_urgent && (n == crashed ||
				  has_crashed_since(n, v.first_node_death_us)))
			mark_flapping(k, n);
		else if (n->streak.is_loop && has_crash_streak(n, k->now_ms))
			set_crash_count(n, CRASHES_MAX);
	}
}

void flapping_on_end(struct machine *k, struct node *n, enum ring_reason reason)
{
	if (k->level < RING_LEVEL_1_5 || reason == RING_LEFT) {
		clear_streak(n);
		return;
	}
	count_crash(k, n);
	/* Scan the node's keys only if one of them has failed before. */
	if (n->n_failed > 0)
		apply_early_damping(k, n);
}

bool flapping_has_recovered(const struct machine *k, uint32_t node,
			    uint64_t now_ms)
{
	const struct node *n = node_at(k, node);

	return n->pub.is_flapping && !has_crash_streak(n, now_ms);
}

void flapping_recover(struct node *n)
{
	n->streak.is_loop = false;
	n->pub.is_flapping = false;
}

void flapping_put(struct buf *b, const struct node *n)
{
	buf_u8(b, n->streak.n_crashes);
	buf_u8(b, n->streak.is_loop);
	buf_u64(b, n->streak.began_us);
	buf_u64(b, n->streak.since_ms);
}

bool flapping_get(struct bytes_in *r, struct node *n)
{
	unsigned n_crashes = bytes_u8(r);
	unsigned is_loop = bytes_u8(r);

	n->streak.is_loop = is_loop;
	set_crash_count(n, n_crashes);
	n->streak.began_us = bytes_u64(r);
	n->streak.since_ms = bytes_u64(r);
	return !r->bad && is_loop <= 1 && n_crashes > 0 &&
	       n_crashes <= CRASHES_MAX;
}
