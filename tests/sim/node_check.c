/* SPDX-License-Identifier: MIT */
/* The invariants. After every event of a node:
 *
 * - nobody else shows at this instant what this node shows as held or offered;
 * - a node that shows anything is up, in this very life, in every machine that
 *   has come as far: a lease never overlaps a down;
 * - its servers are those of every log and snapshot at the same index and term.
 *
 * At every entry that any machine applies:
 *
 * - it has the same bytes as any entry applied at that index, and leaves the
 *   same machine behind; so nothing committed is ever lost or changed;
 * - a request takes effect once, and not if it was refused, and behind
 *   everything that had been acknowledged when it was made;
 * - a token only rises, and does so whenever the holder changes;
 * - a key ends by a finish that a caller requested; or by the ring itself, if
 *   no caller was told of the key, and it was never shown.
 *
 * When a caller is answered, the answer is what the machine said at
 * that index. */
#include "tests/sim/node.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "tests/sim/node_locks.h"
#include "tests/sim/queue/live.h"
#include "tests/sim/queue/queue.h"
#include "tests/sim/queue/reuse.h"

#define INDEXES	  (1u << 20)
#define EFFECTS	  65536u
#define LIVES	  65536u
#define COPIES	  4 /* per node: the machine, and the next one */
#define KEYS_SEEN 4096
#define CLOCKS_MS 5 /* what two clocks differ in a lease */

struct machine *__real_machine_create(const struct machine_events *events);
struct machine *__wrap_machine_create(const struct machine_events *events);
void __real_machine_destroy(struct machine *k);
void __wrap_machine_destroy(struct machine *k);
int __real_machine_apply(struct machine *k, uint64_t index, const void *entry,
			 size_t len);
int __wrap_machine_apply(struct machine *k, uint64_t index, const void *entry,
			 size_t len);

struct key_life {
	uint64_t id, token;
	uint64_t held;	/* the last token with which it had a holder */
	uint64_t moved; /* the last token with which an offer was moved away */
	uint64_t index; /* of the last entry that changed it */
	struct machine_was before; /* as it was before that entry */
	bool is_over, was_shown, was_told;
	struct key_life *next;
};

/* A ring's machine, with the events that the ring wants. */
struct copy {
	struct machine *keys;
	struct machine_events events;
	struct node *node;
};

static struct {
	uint64_t *entries, *hashes; /* by index; 0: none yet */
	uint64_t *applied_us;	    /* by index: when it was applied first */
	uint64_t top, top_told;
	uint64_t checked_snapshots[NODES_MAX + 1];
	struct effect *effects[EFFECTS];
	struct key_life *lives[LIVES];
	struct copy *copies[NODES_MAX + 1][COPIES];
	/* Valid while an entry is applied. */
	uint64_t index;
	bool is_first; /* first one to apply it anywhere */
	bool by_request;
	struct effect *request; /* being carried out, from a caller or not */
	unsigned long n_instants;
	bool has_keys[NODES_MAX + 1]; /* nodes with keys: no other shows any */
} history;

void broken(const char *format, ...)
{
	va_list args;

	fflush(stdout);
	fprintf(stderr, "seed %llu: broken at %.3f ms: ",
		(unsigned long long)world.seed,
		(double)world.sim.now_us / 1000);
	va_start(args, format);
	vfprintf(stderr, format, args);
	va_end(args);
	fputc('\n', stderr);
	exit(1);
}

void check_init(void)
{
	memset(&history, 0, sizeof(history));
	group_forget_places();
	history.entries = calloc(INDEXES, sizeof(*history.entries));
	history.hashes = calloc(INDEXES, sizeof(*history.hashes));
	history.applied_us = calloc(INDEXES, sizeof(*history.applied_us));
}

void check_finish(void)
{
	for (size_t i = 0; i < EFFECTS; i++)
		while (history.effects[i] != NULL) {
			struct effect *e = history.effects[i];

			history.effects[i] = e->next;
			free(e->answers);
			free(e);
		}
	for (size_t i = 0; i < LIVES; i++)
		while (history.lives[i] != NULL) {
			struct key_life *l = history.lives[i];

			history.lives[i] = l->next;
			free(l);
		}
	free(history.entries);
	free(history.hashes);
	free(history.applied_us);
}

uint64_t check_top(void)
{
	return history.top;
}

static struct effect *effect_numbered(uint32_t node, uint64_t boot,
				      uint64_t seq)
{
	/* When a node's identity is new, its boots begin again. */
	uint64_t words[4] = {node, boot, seq, world.nodes[node].identity};
	struct effect **at =
		&history.effects[XXH3_64bits(words, sizeof(words)) % EFFECTS];

	for (struct effect *e = *at; e != NULL; e = e->next)
		if (e->node == node && e->boot == boot && e->seq == seq &&
		    e->state == words[3])
			return e;
	struct effect *e = calloc(1, sizeof(*e));

	*e = (struct effect){.node = node,
			     .boot = boot,
			     .seq = seq,
			     .state = (uint32_t)words[3],
			     .next = *at};
	*at = e;
	return e;
}

struct effect *check_effect(uint32_t node, uint64_t boot, uint64_t seq)
{
	struct effect *e = effect_numbered(node, boot, seq);

	return e->original != NULL ? e->original : e;
}

void __real_request_expedite(struct ring *r, struct ring_pending *p,
			     struct ring_pending *head);
void __wrap_request_expedite(struct ring *r, struct ring_pending *p,
			     struct ring_pending *head);

/* p and the requests that it overtakes exchange their numbers. Their effects keep the
 * old ones. */
void __wrap_request_expedite(struct ring *r, struct ring_pending *p,
			     struct ring_pending *head)
{
	uint32_t node = world.now->number;
	uint64_t boot = r->config.boot;
	struct effect *moved = check_effect(node, boot, p->seq);

	for (const struct ring_pending *o = head; o != p->next; o = o->next) {
		struct effect *displaced = check_effect(node, boot, o->seq);

		effect_numbered(node, boot, o->seq)->original = moved;
		moved = displaced;
		model_swap_requests(world.now, o->seq, p->seq);
	}
	__real_request_expedite(r, p, head);
}

static struct key_life *find_life(uint64_t id)
{
	struct key_life **at = &history.lives[id % LIVES];

	for (struct key_life *l = *at; l != NULL; l = l->next)
		if (l->id == id)
			return l;
	struct key_life *l = calloc(1, sizeof(*l));

	l->id = id;
	l->next = *at;
	*at = l;
	return l;
}

/* ---- At each entry ---- */

static struct copy *find_copy(const struct machine *k)
{
	struct copy **copies =
		history.copies[world.now != NULL ? world.now->number : 0];

	for (size_t i = 0; i < COPIES; i++)
		if (copies[i] != NULL && copies[i]->keys == k)
			return copies[i];
	return NULL;
}

/* True if a key was only offered to a node that is up, and is offered to
 * another one now, or to none: it may be cancelled or delayed from anywhere. was is how it was before the entry: one request can take a
 * key and let go of it. */
static bool is_moved(const struct copy *m, const struct ring_key *key,
		     const struct machine_was *was)
{
	const struct ring_node *n = machine_node(m->keys, was->holder);

	return was->existed && was->state == RING_OFFERED &&
	       !ring_key_is_running(key) && was->holder != key->holder &&
	       n != NULL && n->up;
}

/* A reserved key got a new token when it left its holder. It may be offered with that
 * token, which no node has had. */
static bool is_first_offer(const struct key_life *l, const struct ring_key *key,
			   const struct machine_was *was)
{
	return was->is_restarting && key->state == RING_OFFERED &&
	       key->token > l->held;
}

static void check_key(const struct copy *m, const struct ring_key *key,
		      const struct machine_was *was, bool removed)
{
	struct key_life *l = find_life(key->id);
	const struct effect *e = history.request;

	say("at %llu, by %u.%llu.%llu: %s (life %llu, token %llu): %s%s, of "
	    "node %u",
	    (unsigned long long)history.index, e != NULL ? e->node : 0,
	    e != NULL ? (unsigned long long)e->boot : 0,
	    e != NULL ? (unsigned long long)e->seq : 0, key->name,
	    (unsigned long long)key->id, (unsigned long long)key->token,
	    removed ? "over, was " : "",
	    ring_state_name((enum ring_state)key->state), key->holder);
	if (l->is_over)
		broken("%s (life %llu) is back", key->name,
		       (unsigned long long)key->id);
	if (key->token < l->token)
		broken("%s: token %llu after %llu", key->name,
		       (unsigned long long)key->token,
		       (unsigned long long)l->token);
	if (was->existed && was->holder != key->holder &&
	    key->holder != RING_NONE && key->token == was->token &&
	    !is_first_offer(l, key, was))
		broken("%s changes hands with one token", key->name);
	if (key->holder != RING_NONE)
		l->held = key->token;
	if (l->index != history.index) {
		l->index = history.index;
		l->before = *was;
	}
	if (is_moved(m, key, &l->before))
		l->moved = l->before.token;
	/* An entry with several ups may move it twice, and a node may be seen
	 * between two slices. */
	if (!history.by_request && is_moved(m, key, was))
		l->moved = was->token;
	l->token = key->token;
	l->is_over = removed;
	if (!removed)
		return;
	if (e == NULL && history.by_request)
		return; /* by a node whose state is gone */
	if (was->existed && was->state == RING_DONE)
		return; /* by time, or by anybody */
	if (e == NULL)
		broken("%s ends without a request", key->name);
	if (e->is_asked && !e->has_finish)
		broken("%s ends by a request that is no finish", key->name);
	if (!e->is_asked && (l->was_shown || l->was_told))
		broken("%s was %s, and ends by %u.%llu.%llu, of no caller",
		       key->name, l->was_shown ? "shown" : "told of", e->node,
		       (unsigned long long)e->boot, (unsigned long long)e->seq);
}

static void on_key(void *data, struct ring_key *key,
		   const struct machine_was *was, bool note, bool removed)
{
	struct copy *m = data;

	if (history.is_first)
		check_key(m, key, was, removed);
	if (history.is_first && !removed)
		locks_on_key(m->keys, key);
	if (history.is_first && key->queue != RING_TOP)
		(world.reuses_names ? reuse_on_key : model_on_key)(key,
								   removed);
	if (history.is_first && world.checks_liveness)
		live_on_key(key, removed);
	m->events.on_key(m->events.data, key, was, note, removed);
}

static struct effect *effect_of(const struct machine_origin *o)
{
	uint32_t node = number_of(&o->id);

	/* Nothing more is known of a state that is gone. */
	return node != 0 ? check_effect(node, o->boot, o->seq) : NULL;
}

static void on_request(void *data, const struct machine_origin *o)
{
	struct copy *m = data;
	struct effect *e = effect_of(o);

	if (e != NULL && history.is_first) {
		calls_on_effect(e);
		if (e->index != 0)
			broken("request %u.%llu.%llu takes effect at %llu and "
			       "at %llu",
			       e->node, (unsigned long long)e->boot,
			       (unsigned long long)e->seq,
			       (unsigned long long)e->index,
			       (unsigned long long)history.index);
		if (e->is_refused)
			broken("request %u.%llu.%llu was refused, and takes "
			       "effect at %llu",
			       e->node, (unsigned long long)e->boot,
			       (unsigned long long)e->seq,
			       (unsigned long long)history.index);
		if (!e->is_adopted && e->after >= history.index)
			broken("request %u.%llu.%llu takes effect at %llu, "
			       "before it was asked",
			       e->node, (unsigned long long)e->boot,
			       (unsigned long long)e->seq,
			       (unsigned long long)history.index);
		e->index = history.index;
	}
	if (history.is_first)
		model_on_request(o);
	history.request = e;
	history.by_request = true;
	m->events.on_request(m->events.data, o);
}

static void on_answer(void *data, const struct machine_origin *o, int rc,
		      const struct machine_answer *answers, size_t n)
{
	struct copy *m = data;
	struct effect *e = o->seq != 0 ? effect_of(o) : NULL;

	if (e != NULL && history.is_first && e->index == history.index) {
		e->rc = rc;
		e->n = (uint32_t)n;
		free(e->answers);
		e->answers = calloc(n + 1, sizeof(*e->answers));
		if (n > 0)
			memcpy(e->answers, answers, n * sizeof(*answers));
	}
	history.request = NULL;
	history.by_request = false;
	model_on_answer();
	m->events.on_answer(m->events.data, o, rc, answers, n);
}

static void on_node(void *data, const struct gossip_id *id)
{
	struct copy *m = data;

	note_number(&m->node->lives, number_of(id));
	m->events.on_node(m->events.data, id);
}

static void on_share(void *data, uint32_t node)
{
	struct copy *m = data;

	m->events.on_share(m->events.data, node);
}

static void on_election(void *data, const struct ring_election *e,
			const struct ring_candidate *c,
			enum ring_election_news news)
{
	struct copy *m = data;

	m->events.on_election(m->events.data, e, c, news);
}

static void on_queue(void *data, const struct ring_queue *q,
		     enum ring_queue_news news)
{
	struct copy *m = data;

	m->events.on_queue(m->events.data, q, news);
}

/* A run has minutes and few nodes, so in most of them machines forget nodes
 * sooner than after a day. It has few keys, too, so these mostly move in small
 * slices. */
static struct machine *create(const struct machine_events *events)
{
	static const uint64_t memories[] = {0, 0, 5000, MACHINE_REMEMBER_MS};
	struct machine *k = __real_machine_create(events);

	machine_set_memory(k, memories[world.seed % 4]);
	if (world.seed % 3 != 0)
		machine_set_slice(k, (uint32_t)(world.seed % 3));
	return k;
}

struct machine *__wrap_machine_create(const struct machine_events *events)
{
	struct machine_events ours = {.on_key = on_key,
				      .on_request = on_request,
				      .on_answer = on_answer,
				      .on_node = on_node,
				      .on_share = on_share,
				      .on_election = on_election,
				      .on_queue = on_queue};
	size_t i = 0;

	if (world.now == NULL || events->data == NULL)
		return create(events);
	struct copy **copies = history.copies[world.now->number];

	while (copies[i] != NULL)
		if (++i == COPIES)
			broken("too many copies");
	struct copy *m = calloc(1, sizeof(*m));

	ours.data = m;
	m->events = *events;
	m->node = world.now;
	m->keys = create(&ours);
	copies[i] = m;
	return m->keys;
}

void __wrap_machine_destroy(struct machine *k)
{
	struct copy **copies =
		history.copies[world.now != NULL ? world.now->number : 0];

	for (size_t i = 0; i < COPIES; i++)
		if (copies[i] != NULL && copies[i]->keys == k) {
			free(copies[i]);
			copies[i] = NULL;
		}
	__real_machine_destroy(k);
}

static void note_entry(struct copy *m, uint64_t index, uint64_t sum)
{
	if (index >= INDEXES)
		broken("too many entries");
	if (history.entries[index] != 0 && history.entries[index] != sum)
		broken("%s applies another entry at %llu", m->node->name,
		       (unsigned long long)index);
	history.is_first = index > history.top;
	history.entries[index] = sum;
	history.index = index;
	if (!history.is_first)
		return;
	history.top = index;
	history.applied_us[index] = world.sim.now_us;
}

/* In a fleet, check only some indexes, the same on all nodes: a
 * difference persists. */
static void check_hash(const struct copy *m, uint64_t index)
{
	if (machine_is_moving(m->keys) ||
	    (world.plan.n_nodes > FLEET && index % world.plan.n_nodes != 0))
		return;
	uint64_t hash = machine_hash(m->keys) | 1;

	if (history.hashes[index] != 0 && history.hashes[index] != hash)
		broken("%s has another machine at %llu", m->node->name,
		       (unsigned long long)index);
	history.hashes[index] = m->node->hash = hash;
}

int __wrap_machine_apply(struct machine *k, uint64_t index, const void *entry,
			 size_t len)
{
	struct copy *m = find_copy(k);

	if (m == NULL)
		return __real_machine_apply(k, index, entry, len);
	if (world.planted == PLANTED_SKIP && m->node->number == 2 &&
	    index % 100 == 99) {
		check_hash(m, index); /* it may be the last entry of the run */
		return 0;
	}
	machine_move_all(k); /* these keys are no part of the next entry */
	note_entry(m, index, XXH3_64bits(entry, len) | 1);
	history.request = NULL;
	history.by_request = false;
	if (history.is_first)
		model_on_entry(k, entry, len);
	int rc = __real_machine_apply(k, index, entry, len);

	if (rc != 0)
		broken("%s does not understand entry %llu", m->node->name,
		       (unsigned long long)index);
	if (history.is_first) /* the keys of the first machine are checked */
		machine_move_all(k);
	if (history.is_first)
		model_on_applied();
	check_hash(m, index);
	history.is_first = false;
	history.index = 0;
	return rc;
}

/* ---- After each event of a node ---- */

/* True if a reader would see anything now. ring_check() says so, but is called
 * only sometimes, because a ring must notice the time without readers.
 * Everything else that it depends on changes in events. */
static bool shows(struct node *n)
{
	const struct ring *r = n->ring;

	if (!world.plan.is_calm || one_in(64))
		return ring_check(n->ring, node_ms(n));
	return r->views.shows &&
	       (r->log.is_alone || lease_is_held(r->life.lease, node_ms(n)));
}

static bool shows_key(struct node *n, const struct ring_key *key)
{
	return key->holder == n->ring->life.self &&
	       (ring_shows(n->ring, key, RING_VIEW_OWNED) ||
		ring_shows(n->ring, key, RING_VIEW_RECOVER) ||
		ring_shows(n->ring, key, RING_VIEW_RELEASE));
}

/* True if a node that is behind shows an offer which has moved. An offer is
 * moved without its node's request; at the new node it may be taken, finished
 * and claimed again. The old node shows a life and a token that are over, and
 * takes the key in vain. Held keys are never moved like that. */
static bool is_moved_offer(const struct ring_key *a, const struct ring_key *b)
{
	const struct ring_key *old = a->token < b->token ? a : b;

	return a->token != b->token && old->state == RING_OFFERED &&
	       old->token <= find_life(old->id)->moved;
}

static void check_others(struct node *n, const struct ring_key *key)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		struct node *o = &world.nodes[i];

		if (!history.has_keys[i] || o == n || o->state != NODE_UP ||
		    o->ring == NULL || !o->ring->views.shows)
			continue;
		const struct ring_key *k =
			machine_find(o->ring->keys, key->name, key->name_len);

		if (k != NULL && shows_key(o, k) && !is_moved_offer(k, key) &&
		    shows(o))
			broken("%s is shown by %s (%s) and by %s (%s)",
			       key->name, n->name,
			       ring_state_name((enum ring_state)key->state),
			       o->name,
			       ring_state_name((enum ring_state)k->state));
	}
}

static void check_view(struct node *n, enum ring_view view)
{
	size_t count;
	const uint64_t *ids =
		machine_list(n->ring->keys, view, n->ring->life.self, &count);

	for (size_t i = 0; i < count; i++) {
		const struct ring_key *key =
			machine_find_id(n->ring->keys, ids[i]);

		if (!shows_key(n, key))
			continue;
		find_life(key->id)->was_shown = true;
		check_others(n, key);
	}
}

/* Check that n is up in its life according to o, if o has come as far. */
static void check_life(const struct node *n, const struct node *o)
{
	const struct ring *r = o->ring;

	if (o->state == NODE_OFF || r == NULL ||
	    machine_index(r->keys) < n->ring->life.epoch)
		return;
	const struct ring_node *node = machine_node(
		r->keys, machine_find_node(r->keys, &n->ring->config.id));

	if (node == NULL || !node->up || node->epoch != n->ring->life.epoch)
		broken("%s is shown in its life of %llu, which for %s is over",
		       n->name, (unsigned long long)n->ring->life.epoch,
		       o->name);
}

/* In a fleet: true if n has neither applied more nor begun to show since it was
 * last checked. Then nothing is new between n and the others. */
static bool is_checked(const struct node *n)
{
	return world.plan.n_nodes > FLEET &&
	       n->checked_index == machine_index(n->ring->keys) &&
	       n->was_shown == n->ring->views.shows;
}

static bool shows_now(struct node *n)
{
	return n->state == NODE_UP && n->ring != NULL && n->ring->views.shows &&
	       shows(n);
}

/* If o shows anything, its life must be up for n. If o is n itself, its life
 * must be up for all other nodes, too. */
static void check_shown_life(struct node *o, struct node *n)
{
	if (!shows_now(o))
		return;
	check_life(o, n);
	for (uint32_t i = 1; o == n && i <= world.plan.n_nodes; i++)
		check_life(n, &world.nodes[i]);
}

/* In a fleet, check only the lives that n's machine has changed since the last
 * check, and n's own when n may have begun to show something. */
static void check_lives(struct node *n)
{
	bool all = world.plan.n_nodes <= FLEET || n->checked != n->ring->keys;

	if (!n->was_shown)
		note_number(&n->lives, n->number);
	for (uint32_t i = 1; all && i <= world.plan.n_nodes; i++)
		check_shown_life(&world.nodes[i], n);
	for (size_t i = 0; !all && i < n->lives.n; i++)
		check_shown_life(&world.nodes[n->lives.at[i]], n);
	n->checked = n->ring->keys;
	n->lives.n = 0;
}

/* Get the highest index that was applied anywhere by that time. */
static uint64_t top_at(uint64_t us)
{
	uint64_t index = history.top;

	while (index > 0 && (history.applied_us[index] == 0 ||
			     history.applied_us[index] > us))
		index--;
	return index;
}

/* When n gets a lease after a time without one, it has asked for it at most one
 * lease ago. Whatever was applied anywhere by then, n must have applied before
 * it shows anything. */
static void check_return(struct node *n)
{
	const struct lease *l = n->ring->life.lease;
	bool is_leased = node_ms(n) < lease_until_ms(l);
	uint64_t ago_us = (lease_held_length_ms(l) + CLOCKS_MS) * 1000ull;

	if (is_leased && !n->was_leased)
		n->least_index = world.sim.now_us > ago_us
					 ? top_at(world.sim.now_us - ago_us)
					 : 0;
	n->was_leased = is_leased;
	if (is_leased && !n->was_shown && shows_now(n) &&
	    !n->ring->log.is_alone &&
	    machine_index(n->ring->keys) < n->least_index)
		broken("%s is back, and shows its keys as of %llu, not %llu",
		       n->name,
		       (unsigned long long)machine_index(n->ring->keys),
		       (unsigned long long)n->least_index);
}

/* Check n after an event. What others show has not changed, except that time
 * has passed. */
void check_node(struct node *n)
{
	if (n->ring == NULL || n->state != NODE_UP)
		return;
	const struct ring_node *self =
		machine_node(n->ring->keys, n->ring->life.self);

	history.has_keys[n->number] = self != NULL && self->n_keys > 0;
	history.n_instants++;
	if (!group_has_right_servers(n->ring->group,
				     &history.checked_snapshots[n->number]))
		broken("%s has the wrong servers in its log or its snapshot",
		       n->name);
	/* check_hash() reports a real difference first. */
	if (n->ring->audit.round.verdict.n > 0)
		broken("%s falsely reports a diverged replica", n->name);
	/* Only a planted fault makes a disk lose what it has flushed. */
	if (n->ring->log.status.n_rollbacks > 0 ||
	    n->ring->log.status.has_met_fork ||
	    !gossip_id_is_zero(&n->ring->log.status.forked))
		broken("%s reports a rollback", n->name);
	elect_check(n);
	locks_check(n);
	check_return(n);
	if (is_checked(n)) {
		if (!one_in(64)) /* a back-off may have ended */
			return;
	} else {
		check_lives(n);
	}
	n->checked_index = machine_index(n->ring->keys);
	n->was_shown = n->ring->views.shows;
	if (world.plan.is_timed || !n->ring->views.shows || !shows(n))
		return;
	check_view(n, RING_VIEW_OWNED);
	check_view(n, RING_VIEW_RECOVER);
}

uint64_t check_top_told(void)
{
	return history.top_told;
}

void check_answered(uint64_t index)
{
	if (index > history.top_told)
		history.top_told = index;
}

void check_told(uint64_t life)
{
	find_life(life)->was_told = true;
}

unsigned long check_instants(void)
{
	return history.n_instants;
}

/* ---- When all is quiet ---- */

static const char *key_waits(struct node *n, const struct ring_key *key)
{
	const struct ring_node *holder =
		machine_node(n->ring->keys, key->holder);

	if (key->state == RING_PARKED)
		return NULL;
	if (key->holder == RING_NONE &&
	    ring_shows(n->ring, key, RING_VIEW_RECOVER))
		return NULL; /* it is offered on all nodes */
	if (holder == NULL || !holder->up)
		return "a key has no holder";
	if (number_of(&holder->id) == 0)
		return "a key's holder is gone";
	if (key->hidden & (HIDDEN_ABANDONED | HIDDEN_DOUBT))
		return "an abandoned key is not finished";
	if (key->holder != n->ring->life.self)
		return NULL;
	if (key->hidden & HIDDEN_LEAVING)
		return "a key is leaving for ever";
	return key->hidden & HIDDEN_BACKOFF || key->submitting ||
			       shows_key(n, key)
		       ? NULL
		       : "a key is not shown";
}

unsigned check_shown(const struct node *n, enum ring_view view)
{
	unsigned shown = 0;
	size_t count;
	uint64_t *ids = ring_list(n->ring, view, &count);

	for (size_t i = 0; i < count; i++)
		shown += ring_shows(
			n->ring, machine_find_id(n->ring->keys, ids[i]), view);
	free(ids);
	return shown;
}

static uint64_t applied(const struct node *n)
{
	struct group_status s = {0};

	if (n->ring != NULL)
		group_status(n->ring->group, &s);
	return s.applied;
}

/* Some entries do not concern the machine. */
static uint64_t highest(void)
{
	uint64_t top = history.top;

	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		if (applied(&world.nodes[i]) > top)
			top = applied(&world.nodes[i]);
	return top;
}

static const char *told_wrong(const struct node *n, int view)
{
	static char text[100];

	snprintf(text, sizeof(text),
		 "in view %d it shows %u keys, and has told of %u", view,
		 check_shown(n, (enum ring_view)view), n->shown[view]);
	return text;
}

static const char *node_waits(struct node *n, uint64_t top)
{
	size_t count;

	if (n->state != NODE_UP)
		return "it does not run";
	if (ring_health(n->ring) != RING_READY)
		return "it is not ready";
	if (applied(n) < top)
		return "it lags behind";
	for (int v = 0; v < RING_N_VIEWS && !n->may_miscount; v++)
		if (n->shown[v] != check_shown(n, (enum ring_view)v))
			return told_wrong(n, v);
	const uint64_t *ids =
		machine_list(n->ring->keys, RING_VIEW_KEYS, RING_NONE, &count);

	for (size_t i = 0; i < count; i++) {
		const char *why =
			key_waits(n, machine_find_id(n->ring->keys, ids[i]));

		if (why != NULL)
			return why;
	}
	return NULL;
}

bool check_is_quiet(const char **why)
{
	static char text[RING_ERRMSG_SIZE + 200];
	struct ring_status s;
	uint64_t top = highest();

	*why = text;
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		struct node *n = &world.nodes[i];
		const char *what = n->has_left ? NULL : node_waits(n, top);

		if (what == NULL)
			continue;
		s.reason[0] = '\0';
		s.index = 0;
		if (n->ring != NULL)
			ring_status(n->ring, &s);
		snprintf(text, sizeof(text), "%s: %s (%s; at %llu of %llu)",
			 n->name, what, s.reason, (unsigned long long)s.index,
			 (unsigned long long)history.top);
		return false;
	}
	*why = "callers wait";
	return calls_pending() == 0 && elect_is_quiet(why);
}
