/* SPDX-License-Identifier: MIT */
/* Checks the lists, heaps and counts that the state machine derives from its
 * records. The hash does not cover them, so a stale one would otherwise show
 * only when a later entry happens to depend on it.
 *
 * In each function, a belongs to the replica that has applied the log, and b to
 * its freshly loaded twin. */
#include "tests/unit/sequence/sequence.h"

#include "gossip/base/util.h"
#include "ring/machine/machine_impl.h"

#define check_same(member) check_int(a->member, b->member)

/* Each key must know its position, and both lists must have the same keys. */
static void check_list(const struct machine *k, enum list_kind kind,
		       const struct ids *a, const struct ids *b)
{
	check_same(n);
	for (uint32_t i = 0; i < b->n; i++) {
		uint32_t at = slot_of(machine_find_id(k, b->at[i]))->pos[kind];

		check(at < a->n && a->at[at] == b->at[i],
		      "a key is not at its position");
	}
}

static void check_heap(const struct machine *k, enum list_kind kind,
		       const struct ids *a, const struct ids *b)
{
	check_list(k, kind, a, b);
	if (a->n > 0)
		check_same(at[0]);
}

/* ---- Keys ---- */

const struct key_group *derived_group_of(const struct ring_key *key)
{
	if (key->group == NULL)
		return NULL;
	return (const void *)(key->group - offsetof(struct key_group, name));
}

static void check_group(const struct key_group *a, const struct key_group *b)
{
	check_same(n_keys);
	check_same(n_unfinished);
	check_same(n_running);
	for (int i = 0; i < N_GROUP_HEAPS; i++)
		check_int(a->at[i] == UINT32_MAX, b->at[i] == UINT32_MAX);
	if (a->at[GROUPS_OPEN] == UINT32_MAX)
		return;
	check_same(priority);
	check_same(rank);
}

static void check_dependencies(const struct after *a, const struct after *b)
{
	check_same(is_linked);
	check_same(n_open);
	check_same(n_failed);
}

static void check_key(struct machine *k, struct machine *twin, uint64_t id)
{
	const struct ring_key *a = machine_find_id(k, id);
	const struct ring_key *b = machine_find_id(twin, id);
	const struct ring_key *ahead;

	check(machine_find_in(k, b->queue, b->name, b->name_len) == a,
	      "%s is not found by its name", b->name);
	check(key_checksum(k, a) == key_checksum(twin, b),
	      "a change to %s was not saved", b->name);
	check(a->holder == RING_NONE || machine_node(k, a->holder)->up ||
		      machine_owes_step(k),
	      "%s stays on a node that is down", a->name);
	check_same(vnode);
	check_int(slot_of(a)->stage, slot_of(b)->stage);
	check_int(slot_of(a)->account, slot_of(b)->account);
	check_int(machine_hold(k, a, &ahead), machine_hold(twin, b, &ahead));
	check_int(machine_is_stuck(k, id), machine_is_stuck(twin, id));
	if (a->group != NULL)
		check_group(derived_group_of(a), derived_group_of(b));
	if (key_after(a) != NULL)
		check_dependencies(key_after(a), key_after(b));
}

static void check_keys(struct machine *k, struct machine *twin)
{
	size_t n;
	uint64_t *ids = machine_list_all(twin, &n);

	check_int(n, k->by_id.n);
	k->n_walks++; /* Discard what machine_is_stuck() has cached. */
	twin->n_walks++;
	for (size_t i = 0; i < n; i++)
		check_key(k, twin, ids[i]);
	free(ids);
}

/* ---- Queues ---- */

static void check_queue_lists(const struct machine *k, const struct queue *a,
			      const struct queue *b)
{
	for (enum stage i = 0; i < N_QUEUE_STAGES; i++) {
		if (i == STAGE_ONCE || i == STAGE_BLOCKED || i == STAGE_PARKED)
			check_list(k, LIST_STAGE, &a->stages[i], &b->stages[i]);
		else if (i == STAGE_CANCELLED || i == STAGE_RESUMING)
			check_heap(k, LIST_ASIDE, &a->stages[i], &b->stages[i]);
		else
			check_heap(k, LIST_STAGE, &a->stages[i], &b->stages[i]);
	}
	(a == &k->top ? check_list : check_heap)(k, LIST_ALL, &a->all, &b->all);
	check_heap(k, LIST_ASIDE, &a->by_age, &b->by_age);
	check_heap(k, LIST_ASIDE, &a->detailed, &b->detailed);
	check_heap(k, LIST_ASIDE, &a->bare, &b->bare);
	check_list(k, LIST_ASIDE, &a->releasing, &b->releasing);
}

static void check_queue_counts(const struct queue *a, const struct queue *b)
{
	check_same(pub.n_keys);
	check_same(pub.n_waiting);
	check_same(pub.n_delayed);
	check_same(pub.n_blocked);
	check_same(pub.n_restarting);
	check_same(pub.n_running);
	check_same(pub.n_failing);
	check_same(pub.n_idle);
	check_same(pub.n_watching);
	check_same(pub.bytes);
	check_same(pub.evicts);
	check_same(n_pins);
	check_same(staffing.n_taken);
	check_same(suspects.n_barred);
	for (int i = 0; i < N_ACCOUNTS; i++)
		check_same(bytes[i]);
	for (int i = 0; i < N_GROUP_HEAPS; i++)
		check_same(groups.heaps[i].n);
	check_int(groups_due_ms(a), groups_due_ms(b));
}

static void check_loads(const struct load *loads, const struct load *of_twin)
{
	check_int(HASH_COUNT(loads), HASH_COUNT(of_twin));
	for (const struct load *a = loads, *b; a != NULL; a = a->hh.next) {
		HASH_FIND(hh, of_twin, &a->node, sizeof(a->node), b);
		check(b != NULL, "node %u has a load without keys", a->node);
		check_same(n_held);
		check_same(n_releasing);
		check_same(n_resting);
		check_same(n_restarting);
	}
}

static void check_queue(const struct machine *k, const struct machine *twin,
			const struct queue *a)
{
	const struct queue *b = queue_at(twin, a->pub.id);
	uint64_t window[RING_WINDOW], of_twin[RING_WINDOW];

	check_queue_lists(k, a, b);
	check_queue_counts(a, b);
	check_loads(a->loads, b->loads);
	size_t n = groups_window(k, a, window);

	check_int(n, groups_window(twin, b, of_twin));
	for (size_t i = 0; i < n; i++)
		check_int(window[i], of_twin[i]);
	/* Replicas may differ in this report, but every daemon computes it. */
	if (!a->is_removed)
		(void)machine_queue_obstacle(k, a->pub.id, k->now_ms,
					     k->wall_us);
}

/* ---- The whole state machine ---- */

static void check_node(const struct machine *k, const struct node *a,
		       const struct node *b)
{
	check_heap(k, LIST_STAGE, &a->offered, &b->offered);
	check_list(k, LIST_STAGE, &a->held, &b->held);
	check_list(k, LIST_STAGE, &a->jobs, &b->jobs);
	check_list(k, LIST_ASIDE, &a->releasing, &b->releasing);
	check_list(k, LIST_ASIDE, &a->submitting, &b->submitting);
	check_same(pub.n_vnodes);
	check_same(pub.n_keys);
	check_same(pub.n_busy);
	check_same(pub.is_flapping);
	check_same(n_answers);
	check_same(n_failed);
	check_same(n_candidates);
	check_same(n_shards);
}

static void check_totals(const struct machine *a, const struct machine *b)
{
	check_same(n_cancelled);
	check_same(n_offered);
	check_same(n_once_failed);
	check_same(n_demands);
	check_same(n_suspects);
	check_same(n_barriers);
	check_same(memory);
	check_same(reserved);
	check_same(evictable);
	/* A timer may be early, but never late. */
	check(a->due.ms <= most(b->due.ms, a->now_ms) && a->due.us <= b->due.us,
	      "a timer is late");
}

void derived_check(struct machine *k, struct machine *twin)
{
	check_totals(k, twin);
	check_keys(k, twin);
	for (uint32_t i = 0; i < k->n_nodes; i++)
		check_node(k, k->nodes[i], twin->nodes[i]);
	for (const struct queue *q = &k->top; q != NULL; q = queue_next(k, q))
		check_queue(k, twin, q);
}
