/* SPDX-License-Identifier: MIT */
/* A small cluster for the tests of leases: two nodes that lead in turn, one
 * that votes with them, and "the node", which only holds a lease. Each event is
 * one step, after which certain things must hold. lease_order_test.c tries all
 * orders of the events. */
#ifndef RINGFS_TESTS_UNIT_LEASE_WORLD_H
#define RINGFS_TESTS_UNIT_LEASE_WORLD_H

#include <string.h>

#include "gossip/base/mem.h"
#include "ring/lease/lease_impl.h"
#include "tests/unit/check.h"

enum {
	NODE = 2,
	VOTER = 3,
	N = 4,
	MSGS = 64,
	MSG_MAX = 128,
	ENTRIES = 24,
	PATH_MAX_ = 64,
	LEASE = 60000, /* ms for which a grant lasts */
	EPOCH = 100,   /* of the log's first entry */
};

enum event {
	RENEW,	  /* time passes until the node sends a renewal */
	WAIT,	  /* half a lease passes; the node does nothing */
	RECEIVE,  /* the newest leader gets the node's renewals */
	OTHER,	  /* the old one gets them */
	VOTE,	  /* voters answer whether the term is still theirs */
	HEAR,	  /* the two leaders get answers and grants */
	ANSWER,	  /* the node gets all messages sent to it */
	DEAD,	  /* SWIM says that the node is dead, or alive again */
	COMMIT,	  /* what the newest leader has proposed */
	LOSE,	  /* instead, it is not appended */
	APPLY,	  /* both leaders apply the log */
	CATCH_UP, /* the node applies the log */
	ELECT,	  /* the other one; uncommitted entries are lost */
	INHERIT,  /* the other one; they are kept */
	DEPOSE,	  /* the old leader hears of the new one */
	FOLLOW,	  /* the node hears of it */
	KILL,
	OBITUARY, /* the newest leader gets it */
	STRAYS,	  /* the old one gets it */
	START,	  /* on the same host */
	JOIN,
	LEAVE,
	PASS, /* a moment, in which a relay passes renewals on */
	N_EVENTS
};

static const char letters[] = "rwRovhadclApeEDfkBSsjLP";

struct msg {
	uint8_t from, to, len;
	uint8_t bytes[MSG_MAX];
};

struct change {
	bool is_up, is_barrier;
	uint64_t term;
	struct lease_life life;
	bool has_effect;
};

struct world {
	struct node {
		struct lease *l; /* NULL: killed */
		uint64_t wake_ms, term;
		bool leads, is_ready;
		unsigned leader, applied;
	} node[N];
	uint64_t now_us, term, barrier; /* barrier: the newest one's index */
	unsigned leader;		/* the newest */
	struct msg msgs[MSGS];
	unsigned n_msgs;
	struct change log[ENTRIES], pending[ENTRIES];
	unsigned n_log, n_pending;
	struct lease_life life; /* the node's, with the epoch that it knows */
	bool is_up;		/* according to the log, which says up */
	struct lease_life up;
	bool is_dead, hides;
	uint8_t obituary[MSG_MAX], old[MSG_MAX]; /* the herald's; sent by it */
	size_t obituary_len, old_len;
};

static struct lease_out outs[N]; /* empty between events */
static const struct lease_voter voters[] = {{{.b = {1}}, 100},
					    {{.b = {2}}, 101},
					    {{.b = {VOTER + 1}}, 103}};
static bool by_relay;	     /* all are up; some renew through others */
static const int64_t *rates; /* of each node's clock, in ppm */
static char path[PATH_MAX_ + 1];
static unsigned n_path;
static unsigned long n_played, n_held, n_downs[3], n_granted;

#define demand(cond, ...)                                                      \
	do {                                                                   \
		if (!(cond)) {                                                 \
			printf("# clocks %d %d %d %d, path %s\n",              \
			       (int)rates[0], (int)rates[1], (int)rates[2],    \
			       (int)rates[3], path);                           \
			check(cond, __VA_ARGS__);                              \
		}                                                              \
	} while (0)

/* ---- Clocks ---- */

static inline uint64_t clock_us(unsigned i, uint64_t now_us)
{
	int64_t now = (int64_t)now_us;

	return (uint64_t)(now + (int64_t)(i + 1) * 7777777 +
			  now / 1000000 * rates[i]);
}

static inline uint64_t clock_ms(const struct world *w, unsigned i)
{
	return clock_us(i, w->now_us) / 1000;
}

/* The real time at which the clock of i will show at_ms. */
static inline uint64_t true_us(const struct world *w, unsigned i,
			       uint64_t at_ms)
{
	uint64_t at = w->now_us;

	if (clock_us(i, at) / 1000 >= at_ms)
		return at;
	at += (at_ms * 1000 - clock_us(i, at)) / 1001 * 1000;
	while (clock_us(i, at) / 1000 < at_ms)
		at += 250;
	return at;
}

/* ---- Copies of the cluster, each to be continued in many ways ---- */

static inline void *copy_of(const void *bytes, size_t size)
{
	return size > 0 ? memcpy(xmalloc(size), bytes, size) : NULL;
}

static inline struct lease *lease_copy(const struct lease *l)
{
	struct lease *copy = copy_of(l, sizeof(*l));

	copy->rows = copy_of(l->rows, l->cap_rows * sizeof(*l->rows));
	for (size_t i = 0; i < l->n_rows; i++)
		copy->rows[i] = copy_of(l->rows[i], sizeof(**l->rows));
	copy->obits = copy_of(l->obits, l->cap_obits * sizeof(*l->obits));
	if (l->voters != NULL)
		copy->voters = copy_of(l->voters,
				       (l->n_voters + 1) * sizeof(*l->voters));
	copy->asked = copy_of(l->asked, l->cap_asked * sizeof(*l->asked));
	for (size_t i = 0; i < l->n_asked; i++)
		copy->asked[i].lives =
			copy_of(l->asked[i].lives, l->asked[i].lives_len);
	struct gather *g = &copy->gather;

	g->origins = copy_of(g->origins, g->cap_origins * sizeof(*g->origins));
	for (size_t i = 0; i < SENT_MAX; i++)
		g->sent[i].origins =
			copy_of(g->sent[i].origins,
				g->sent[i].n_origins * sizeof(*g->origins));
	return copy;
}

static inline void world_copy(struct world *to, const struct world *from)
{
	*to = *from;
	for (unsigned i = 0; i < N; i++)
		if (from->node[i].l != NULL)
			to->node[i].l = lease_copy(from->node[i].l);
}

static inline void world_end(struct world *w)
{
	for (unsigned i = 0; i < N; i++)
		lease_destroy(w->node[i].l);
}

/* ---- What must hold ---- */

static inline bool is_held(const struct world *w)
{
	const struct lease *l = w->node[NODE].l;

	return l != NULL && !w->hides && lease_is_held(l, clock_ms(w, NODE));
}

static inline void look(const struct world *w)
{
	if (!is_held(w))
		return;
	n_held++;
	demand(w->is_up && w->up.boot == w->life.boot &&
		       w->up.epoch == w->node[NODE].l->epoch,
	       "it is inside its lease, but the log has it not up");
}

static inline void look_at_down(const struct world *w,
				const struct lease_down *d)
{
	bool is_it = w->node[NODE].l != NULL && w->life.boot == d->boot;

	n_downs[d->cause]++;
	if (d->cause == LEASE_PROOF)
		demand(!is_it, "proof of a death that was none");
	else
		demand(!is_it || !is_held(w), "declared down inside its lease");
}

/* ---- Time and messages ---- */

static inline void propose(struct world *w, unsigned leader, struct change c)
{
	if (w->n_pending == ENTRIES || w->node[leader].term != w->term)
		return; /* never committed: the leader is deposed */
	c.term = w->term;
	w->pending[w->n_pending++] = c;
}

static inline void collect(struct world *w, unsigned i)
{
	struct lease_out *out = &outs[i];

	if (i == NODE && out->obituary.len > 0) {
		w->obituary_len = out->obituary.len;
		memcpy(w->obituary, out->obituary.base, out->obituary.len);
	}
	for (size_t j = 0; j < out->n_sends; j++) {
		const struct lease_send *s = &out->sends[j];
		struct msg *m = &w->msgs[w->n_msgs];

		if (w->n_msgs == MSGS) /* the message is lost */
			continue;
		w->n_msgs++;
		m->from = (uint8_t)i;
		m->to = (uint8_t)(s->to.b[0] - 1);
		m->len = (uint8_t)s->len;
		memcpy(m->bytes, out->bytes.base + s->at, s->len);
		n_granted += m->bytes[0] == LEASE_GRANT;
	}
	for (size_t j = 0; j < out->n_downs; j++) {
		struct change c = {.life = {.id = out->downs[j].id,
					    .boot = out->downs[j].boot,
					    .epoch = out->downs[j].epoch}};

		demand(w->node[i].is_ready, "it is not ready");
		if (!lease_same(&c.life.id, &w->life.id))
			continue; /* only the node is tested */
		look_at_down(w, &out->downs[j]);
		propose(w, i, c);
	}
	w->node[i].wake_ms = out->wake_ms;
	lease_out_clear(out);
	look(w);
}

static inline void set_raft(struct world *w, unsigned i)
{
	struct node *n = &w->node[i];
	struct lease_raft r = {.term = n->term,
			       .durable_term = n->term,
			       .server = 100 + i,
			       .applied = EPOCH - 1 + n->applied,
			       .is_leader = n->leads,
			       .is_ready = n->is_ready,
			       .leader.b = {(uint8_t)(n->leader + 1)},
			       .voters = voters,
			       .n_voters = 3};

	lease_set_raft(n->l, clock_ms(w, i), &r);
	lease_tick(n->l, clock_ms(w, i), &outs[i]);
	collect(w, i);
}

static inline void follow(struct world *w, unsigned i)
{
	struct node *n = &w->node[i];

	n->term = w->term;
	n->leader = w->leader;
	n->leads = i == w->leader;
	n->is_ready = false;
	if (n->l != NULL)
		set_raft(w, i);
}

/* Which node is due next, and when? N: none before *end. */
static inline unsigned due(const struct world *w, bool node_too, uint64_t *end)
{
	unsigned next = N;

	for (unsigned i = 0; i < N; i++) {
		const struct node *n = &w->node[i];

		if (n->l == NULL || (i == NODE && !node_too) ||
		    n->wake_ms == UINT64_MAX)
			continue;
		uint64_t at = true_us(w, i, n->wake_ms);

		if (at < *end) {
			*end = at;
			next = i;
		}
	}
	return next;
}

static inline void tick(struct world *w, unsigned i)
{
	lease_tick(w->node[i].l, clock_ms(w, i), &outs[i]);
	collect(w, i);
}

static inline void pass(struct world *w, uint64_t us)
{
	uint64_t until = w->now_us + us;

	for (;;) {
		uint64_t end = until;
		unsigned i = due(w, false, &end);

		w->now_us = end;
		look(w);
		if (i == N)
			return;
		tick(w, i);
	}
}

static inline bool renew(struct world *w)
{
	if (w->node[NODE].l == NULL || w->node[NODE].wake_ms == UINT64_MAX)
		return false;
	for (unsigned i = N; i != NODE;) {
		uint64_t end = UINT64_MAX;

		i = due(w, true, &end);
		w->now_us = end;
		look(w);
		tick(w, i);
	}
	return true;
}

/* Deliver all messages to i that are of these kinds. */
static inline bool deliver(struct world *w, unsigned i, unsigned kinds)
{
	bool any = false;

	for (unsigned j = 0; j < w->n_msgs;) {
		struct msg m = w->msgs[j];
		struct gossip_id from = {.b = {(uint8_t)(m.from + 1)}};
		struct lease_msg msg = {&from, m.bytes, m.len};

		if (m.to != i || (kinds >> m.bytes[0] & 1) == 0) {
			j++;
			continue;
		}
		memmove(&w->msgs[j], &w->msgs[j + 1],
			(w->n_msgs - j - 1) * sizeof(m));
		w->n_msgs--;
		any = true;
		if (w->node[i].l == NULL)
			continue;
		demand(lease_recv(w->node[i].l, clock_ms(w, i), &msg,
				  &outs[i]) == 0,
		       "a message is refused");
		collect(w, i);
	}
	return any;
}

static inline bool obituary_to(struct world *w, unsigned i)
{
	struct lease_msg msg = {NULL, w->old, w->old_len};

	if (w->old_len == 0)
		return false;
	lease_recv(w->node[i].l, clock_ms(w, i), &msg, &outs[i]);
	collect(w, i);
	return true;
}

/* ---- The log ---- */

static inline void apply_to_truth(struct world *w, struct change *c)
{
	if (c->is_barrier)
		return;
	if (!c->is_up) {
		c->has_effect = w->is_up && w->up.boot == c->life.boot &&
				w->up.epoch == c->life.epoch;
		if (c->has_effect)
			w->is_up = false;
		return;
	}
	c->has_effect = c->life.boot == w->up.boot ? !w->is_up
						   : c->life.boot > w->up.boot;
	if (!c->has_effect)
		return;
	c->life.epoch = EPOCH + w->n_log;
	w->is_up = true;
	w->up = c->life;
}

static inline bool commit(struct world *w)
{
	bool barrier = w->barrier == 0;

	if (w->n_pending == 0 && !barrier)
		return false;
	for (unsigned i = 0; i < w->n_pending; i++) {
		w->log[w->n_log] = w->pending[i];
		apply_to_truth(w, &w->log[w->n_log]);
		if (++w->n_log == ENTRIES)
			break;
	}
	w->n_pending = 0;
	if (barrier && w->n_log < ENTRIES)
		w->log[w->n_log++].is_barrier = true;
	if (barrier)
		w->barrier = w->n_log;
	look(w);
	return w->n_log < ENTRIES;
}

static inline bool lose(struct world *w)
{
	struct node *n = &w->node[w->leader];

	if (w->n_pending == 0 || w->barrier == 0)
		return false;
	w->n_pending--;
	lease_entry_void(n->l, clock_ms(w, w->leader), &w->life.id);
	tick(w, w->leader);
	return true;
}

static inline void apply_one(struct world *w, unsigned i)
{
	struct node *n = &w->node[i];
	const struct change *c = &w->log[n->applied++];
	bool is_own = n->leads && n->term == w->term && c->term == w->term;

	if (c->is_barrier)
		return;
	if (!c->has_effect) {
		if (is_own)
			lease_entry_void(n->l, clock_ms(w, i), &c->life.id);
		return;
	}
	if (c->is_up)
		lease_on_up(n->l, clock_ms(w, i), &c->life, &outs[i]);
	else
		lease_on_down(n->l, clock_ms(w, i), &c->life.id, &outs[i]);
	if (i == NODE && !c->is_up)
		w->hides = false;
	collect(w, i);
}

static inline bool apply(struct world *w, unsigned i)
{
	struct node *n = &w->node[i];
	bool any = n->applied < w->n_log;

	if (n->l == NULL)
		return false;
	while (n->applied < w->n_log)
		apply_one(w, i);
	if (any)
		set_raft(w, i);
	if (n->leads && n->term == w->term && w->barrier > 0 && !n->is_ready) {
		n->is_ready = true;
		set_raft(w, i);
	}
	return any;
}

/* A majority has the whole log, so the new leader must have it, too. */
static inline bool elect(struct world *w, bool inherits)
{
	unsigned next = 1 - w->leader;

	if (w->term == 3 || (inherits && w->n_pending == 0))
		return false;
	w->term++;
	w->leader = next;
	w->barrier = 0;
	for (unsigned i = 0; i < w->n_pending; i++)
		w->pending[i].term = w->term;
	if (!inherits)
		w->n_pending = 0;
	follow(w, next);
	follow(w, VOTER);
	return true;
}

/* ---- The node's life ---- */

/* The other nodes have been up for long. */
static inline void tell_others(struct world *w, unsigned at)
{
	for (unsigned i = 0; i < N && by_relay; i++) {
		struct lease_life life = {.id = {.b = {(uint8_t)(i + 1)}},
					  .boot = 1,
					  .epoch = i + 1};

		if (i == NODE)
			continue;
		lease_on_up(w->node[at].l, clock_ms(w, at), &life, &outs[at]);
		collect(w, at);
	}
}

static inline void start(struct world *w)
{
	struct node *n = &w->node[NODE];
	struct lease_config config;

	w->life.boot++;
	w->life.epoch = 0;
	w->life.life.b[0] = (uint8_t)w->life.boot;
	config = (struct lease_config){
		.id = w->life.id, .life = w->life.life, .boot = w->life.boot};
	n->l = lease_create(&config);
	n->applied = 0;
	w->hides = false;
	w->obituary_len = 0;
	lease_set_duration(n->l, LEASE - RING_ELECTION_MS);
	tell_others(w, NODE);
	set_raft(w, NODE);
	apply(w, NODE);
}

static inline bool kill_it(struct world *w)
{
	if (w->node[NODE].l == NULL)
		return false;
	lease_destroy(w->node[NODE].l);
	w->node[NODE].l = NULL;
	if (w->obituary_len > 0) {
		memcpy(w->old, w->obituary, w->obituary_len);
		w->old_len = w->obituary_len;
	}
	return true;
}

/* The node asks the leader that it knows to let it be up. */
static inline bool join(struct world *w)
{
	struct node *n = &w->node[NODE], *l = &w->node[n->leader];

	if (n->l == NULL || n->l->epoch != 0 || !l->leads ||
	    lease_may_come_up(l->l, clock_ms(w, n->leader), &w->life) != 0)
		return false;
	propose(w, n->leader, (struct change){.is_up = true, .life = w->life});
	return true;
}

static inline bool leave(struct world *w)
{
	struct node *n = &w->node[NODE], *l = &w->node[n->leader];
	struct change c = {.life = w->life};

	if (n->l == NULL || n->l->epoch == 0 || !l->leads || w->hides)
		return false;
	c.life.epoch = n->l->epoch;
	if (lease_may_leave(l->l, clock_ms(w, n->leader), &w->life.id,
			    w->life.boot, c.life.epoch) != 0)
		return false;
	w->hides = true;
	propose(w, n->leader, c);
	return true;
}

static inline bool say_dead(struct world *w)
{
	w->is_dead = !w->is_dead;
	for (unsigned i = 0; i < 2; i++) {
		lease_on_swim(w->node[i].l, clock_ms(w, i), &w->life.id,
			      w->is_dead, &outs[i]);
		collect(w, i);
	}
	return true;
}

static inline bool catch_up(struct world *w, unsigned i)
{
	if (w->node[i].term == w->term || w->node[i].l == NULL)
		return false;
	follow(w, i);
	return true;
}

/* False: nothing has changed, so that other sequences cover this one. */
static inline bool happens(struct world *w, enum event e)
{
	unsigned old = 1 - w->leader;
	unsigned confirm = 1u << LEASE_CONFIRM;
	unsigned yes = 1u << LEASE_CONFIRMED | 1u << LEASE_GRANT;
	bool any;

	switch (e) {
	case RENEW:
		return renew(w);
	case WAIT:
		pass(w, LEASE * 550ull);
		return true;
	case RECEIVE:
		return deliver(w, w->leader, 1u << LEASE_RENEWAL);
	case OTHER:
		return deliver(w, old, 1u << LEASE_RENEWAL);
	case VOTE:
		any = deliver(w, old, confirm);
		any |= deliver(w, w->leader, confirm);
		any |= deliver(w, VOTER, confirm);
		return any;
	case HEAR:
		any = deliver(w, 0, yes);
		any |= deliver(w, 1, yes);
		return any;
	case ANSWER:
		return deliver(w, NODE, ~0u);
	case DEAD:
		return say_dead(w);
	case COMMIT:
		return commit(w);
	case LOSE:
		return lose(w);
	case APPLY:
		any = apply(w, 0);
		any |= apply(w, 1);
		return any;
	case CATCH_UP:
		return apply(w, NODE);
	case ELECT:
		return elect(w, false);
	case INHERIT:
		return elect(w, true);
	case DEPOSE:
		return catch_up(w, old);
	case FOLLOW:
		return catch_up(w, NODE);
	case KILL:
		return kill_it(w);
	case OBITUARY:
		return obituary_to(w, w->leader);
	case STRAYS:
		return obituary_to(w, old);
	case START:
		if (w->node[NODE].l != NULL)
			return false;
		start(w);
		return true;
	case JOIN:
		return join(w);
	case LEAVE:
		return leave(w);
	case PASS:
		if (by_relay)
			pass(w, LEASE * 1000ull / 15);
		return by_relay;
	case N_EVENTS:
		break;
	}
	return false;
}

#endif
