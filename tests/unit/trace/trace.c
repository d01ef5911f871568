/* SPDX-License-Identifier: MIT */
/* The course of a random log: its settings, the time, and the leader's items. */
#include "tests/unit/trace/trace.h"

#define N_ENTRIES 1200

static enum trace_crowd crowd_of(uint64_t seed)
{
	if (seed % 8 == 7)
		return TRACE_CROWD_BYTES;
	if (seed % 16 == 4)
		return TRACE_CROWD_ELECTIONS;
	if (seed % 16 == 2)
		return TRACE_CROWD_KEYS;
	return seed % 64 == 6 ? TRACE_CROWD_QUEUES : TRACE_CROWD_NONE;
}

/* Aim some logs at states that random features hardly ever reach. */
static void specialize(struct trace *t, uint64_t seed)
{
	if (seed % 8 == 5) { /* Nodes are rarely barred at the top level. */
		t->features = TRACE_TOP | TRACE_BROKEN_NODE;
		t->n_names = 12;
	}
	if (seed % 16 == 11) { /* Likewise in a queue. */
		t->features = TRACE_BROKEN_NODE;
		t->n_names = 12;
		t->n_queues = 1;
	}
	if (seed % 16 == 9) { /* Small queues of shards affect each other. */
		t->features = TRACE_SHARDS;
		t->n_names = 2;
		t->n_queues = 3;
	}
	if (t->last_level >= 10 && seed % 16 == 0) {
		/* A key that was replaced rarely waits for a whole queue. */
		t->features = TRACE_DEPENDENCIES;
		t->n_names = 12;
		t->n_queues = 2;
	}
	if (t->last_level >= 10 && seed % 8 == 0)
		t->features |= TRACE_INCOMPLETE_KEYS;
	if (t->last_level >= 10 && seed % 16 == 1)
		t->features |= TRACE_HUNG_JOBS | TRACE_QUEUES;
	if (t->last_level >= 11 && seed % 64 == 10)
		t->crowd = TRACE_CROWD_USERS;
	if (t->crowd == TRACE_CROWD_KEYS)
		t->features |= TRACE_QUEUES | TRACE_ANY_OPERATION;
	if (t->crowd == TRACE_CROWD_BYTES)
		t->n_names = 32;
	if (t->crowd == TRACE_CROWD_ELECTIONS) {
		t->features = TRACE_ELECTIONS | TRACE_USERS;
		t->n_names = 64;
	}
	if (!(t->features & TRACE_TOP))
		t->features |= TRACE_QUEUES;
}

/* Queues and successes of `once` expire only after a long pause. A queue must also have
 * been left alone. */
static void specialize_in_expiry(struct trace *t, uint64_t seed)
{
	if (seed % 16 == 3) {
		t->features =
			TRACE_QUEUES | TRACE_NAMED_BATCHES | TRACE_LONG_PAUSES;
		t->n_names = 3;
	}
	if (seed % 16 == 14)
		t->features |= TRACE_TOP | TRACE_QUEUES | TRACE_ONCE |
			       TRACE_KEEP | TRACE_LONG_PAUSES;
}

void trace_init(struct trace *t, unsigned last_level, uint64_t seed)
{
	*t = (struct trace){.random = seed << 8 | last_level,
			    .last_level = last_level,
			    .crowd = crowd_of(seed),
			    .wall_us = UINT64_C(1800000000000000)};
	t->features = below(t, 1 << 15);
	t->n_names = ONE_OF(t, 3, 6, 12, 24);
	t->n_queues = 1 + below(t, 3);
	specialize(t, seed);
	if (last_level >= 12)
		specialize_in_expiry(t, seed);
}

void trace_finish(struct trace *t)
{
	free(t->entry.base);
}

/* ---- Nodes ---- */

static const struct ring_node *pick_node(struct trace *t)
{
	return machine_node(t->machine, below(t, TRACE_NODES));
}

static void put_up(struct trace *t, uint32_t node, uint64_t boot)
{
	const char name[] = {(char)('a' + node % 26), '\0'};
	struct machine_up up = {.id = {{(uint8_t)(node + 1)}},
				.life = {{(uint8_t)boot, 1}},
				.boot = boot,
				.host = {(uint8_t)node},
				.name = name,
				.level = t->last_level};

	up.weight = ONE_OF(t, 100, 100, 100, 300, 0);
	up.grace_ms = ONE_OF(t, 0, 2000, 30000);
	up.is_client = one_in(t, 12);
	up.is_draining = one_in(t, 20);
	if (boot > 1 && one_in(t, 20))
		up.level--;
	up.was_stopped = t->last_level >= 7 && one_in(t, 8);
	machine_put_up(&t->entry, &up);
}

static void put_share(struct trace *t, const struct ring_node *n)
{
	struct machine_share share = {
		.id = n->id, .boot = n->boot, .epoch = n->epoch};

	share.weight = ONE_OF(t, 100, 100, 300, 0);
	share.is_draining = one_in(t, 4);
	if (t->last_level >= 3 && one_in(t, 3))
		share.disk = below(t, 4);
	share.promotes = t->last_level >= 5 && one_in(t, 2);
	if (t->last_level >= 7) {
		share.voting.is_elastic = one_in(t, 2);
		share.voting.is_retiring = one_in(t, 4);
		share.voting.zone[0] = (char)ONE_OF(t, 0, 'e', 'w');
	}
	machine_put_share(&t->entry, &share);
}

static void put_node_change(struct trace *t, const struct ring_node *n)
{
	if (t->last_level >= 4 && one_in(t, 4))
		machine_put_plan(&t->entry, 2 + below(t, 3));
	if (!n->up)
		put_up(t, n->index, n->boot + below(t, 2));
	else if (one_in(t, 2))
		put_up(t, n->index, n->boot + 1);
	else if (one_in(t, 2))
		put_share(t, n);
	else
		machine_put_down(&t->entry, &n->id, n->boot, n->epoch,
				 one_in(t, 3) ? RING_LEFT : RING_DEAD);
}

/* A new node comes and goes. It can take the place of one that has been down for a
 * day, which must not be one of those that send requests. */
static void put_visitor(struct trace *t)
{
	uint32_t node = TRACE_NODES + below(t, 20);

	for (uint32_t i = 0; i < TRACE_NODES; i++)
		if (!machine_node(t->machine, i)->up)
			return;
	put_up(t, node, 1);
	machine_put_down(&t->entry, &(struct gossip_id){{(uint8_t)(node + 1)}},
			 1, t->index, RING_LEFT);
}

/* ---- Other items of the leader ---- */

static void put_balance(struct trace *t, const struct ring_node *to)
{
	struct machine_balance balance = {
		.from = pick_node(t)->id, .to = to->id, .epoch = to->epoch};

	balance.n = 1 + below(t, 3);
	machine_put_balance(&t->entry, &balance);
}

static void put_release(struct trace *t)
{
	const struct ring_key *key = requests_pick_key(t);

	if (key != NULL && machine_level(t->machine) >= 3)
		machine_put_release(&t->entry, key->id, key->token);
}

static void put_expiry(struct trace *t)
{
	const struct ring_election *e = requests_pick_election(t);

	if (e != NULL && e->candidates != NULL)
		machine_put_expire(&t->entry, e->id, e->candidates->term);
}

static void put_random_item(struct trace *t)
{
	const struct ring_node *n = pick_node(t);
	bool has_churn =
		t->crowd != TRACE_CROWD_KEYS && uses(t, TRACE_CHURN, 14);

	if (machine_owes_step(t->machine) && one_in(t, 2))
		machine_put_step(&t->entry);
	else if (has_churn || one_in(t, n->up ? 100 : 5))
		put_node_change(t, n);
	else if (machine_is_shut(t->machine, n->index) && one_in(t, 3))
		put_up(t, n->index, n->boot + 1);
	else if (uses(t, TRACE_LONG_PAUSES, 200))
		put_visitor(t);
	else if (uses(t, TRACE_TOP, 50))
		put_balance(t, n);
	else if (uses(t, TRACE_SHARDS, 20))
		put_release(t);
	else if (uses(t, TRACE_ELECTIONS, 40))
		put_expiry(t);
	else if (!one_in(t, 30))
		requests_put_random(t);
}

/* ---- Entries ---- */

static void put_start(struct trace *t)
{
	struct ring_settings s = {.vnodes = 16, .lease_ms = 2000};
	unsigned level = t->last_level;

	s.claims = one_in(t, 3) ? RING_CLAIMS_OWNER : RING_CLAIMS_ANY;
	s.calm_ms = ONE_OF(t, 100, 2000);
	s.max_attempts = ONE_OF(t, 1, 2, 3, 5, 5, 20);
	s.handover_timeout_ms = ONE_OF(t, 0, 5000);
	s.keep_s = ONE_OF(t, 0, 5, 604800, 604800);
	machine_put_settings(&t->entry, &(struct gossip_id){{9}}, &s);
	if (level > 1 && t->crowd == TRACE_CROWD_ELECTIONS)
		level -= !one_in(t, 4);
	else if (level > 1 && one_in(t, 4))
		level = one_in(t, 2) ? level - 1 : 1 + below(t, level - 1);
	if (level > 1)
		machine_put_level(&t->entry, level, &s);
	for (uint32_t i = 0; i < TRACE_NODES; i++)
		put_up(t, i, 1);
}

static void pass_time(struct trace *t)
{
	uint64_t ms = below(t, one_in(t, 16) ? 3000 : 40);

	if (uses(t, TRACE_LONG_PAUSES, 60))
		ms = ONE_OF(t, 7000, 31000, 61000, 1000000, 3700000, 700000000);
	if (uses(t, TRACE_HUNG_JOBS, 10))
		ms = 3600000;
	t->now_ms += ms;
	t->wall_us += ms * 1000;
	if (uses(t, TRACE_TIMES, 200))
		t->wall_us -= 5000000; /* A new leader has another clock. */
}

/* Hashing many queues is slow, so they come last. */
static uint64_t crowd_index(const struct trace *t)
{
	if (t->crowd == TRACE_CROWD_QUEUES || t->crowd == TRACE_CROWD_USERS)
		return N_ENTRIES - 10;
	return t->crowd == TRACE_CROWD_BYTES ? 10 : N_ENTRIES - 150;
}

bool trace_next(struct trace *t, const struct machine *k)
{
	t->machine = k;
	t->index++;
	t->entry.len = 0;
	pass_time(t);
	machine_entry_begin(&t->entry, t->now_ms, t->wall_us);
	if (t->index == 1)
		put_start(t);
	else if (t->index == crowd_index(t))
		requests_put_crowd(t);
	else if (t->index > N_ENTRIES - 200 && machine_level(k) < t->last_level)
		machine_put_level(&t->entry, t->last_level,
				  machine_settings(k));
	else
		do
			put_random_item(t);
		while (one_in(t, 8));
	return t->index <= N_ENTRIES;
}
