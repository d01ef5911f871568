/* SPDX-License-Identifier: MIT */
/* Renewals on their way to the leader. A node renews once in each period.
 * It sends its own renewal together with those of its children, the nodes that
 * renew by way of it.
 *
 * All nodes of a cluster renew at the same time, because each grant says when
 * the next renewal is due. A node then waits a moment for the children that
 * came the last time; a renewal that comes late is passed on by itself. Each
 * message has a number. The grant for it goes back to all nodes whose renewals
 * were in it, with the numbers that they had used. So whatever route a renewal
 * takes, its holder counts from when it sent it, which is before the leader
 * received it.
 *
 * After a period without a grant, copies of the renewal also go by way of other
 * nodes, each with its own number: so a route that works in only one direction
 * does no harm (7). A route that has worked is kept as long as the parent is
 * silent. */
#include "gossip/base/mem.h"
#include "ring/lease/lease_impl.h"

#define RELAYS_MAX  3
#define ORIGINS_MAX 256 /* in one message */
#define HOPS_MAX    16	/* more than these are a loop */
#define WAIT_PART   4 /* of a period: how long expected children are awaited */
#define PAUSE_PART  8 /* of a period: between messages without an own renewal */

void gather_finish(struct lease *l)
{
	free(l->gather.origins);
	for (size_t i = 0; i < SENT_MAX; i++)
		free(l->gather.sent[i].origins);
}

/* ---- Children ---- */

static void note_child(struct gather *g, const struct gossip_id *id,
		       uint64_t now_ms)
{
	struct child *c = g->children, *end = c + g->n_children;

	while (c < end && !lease_same(&c->id, id))
		c++;
	if (c == end && g->n_children == CHILDREN_MAX)
		return;
	g->n_children += c == end;
	*c = (struct child){.id = *id, .came_ms = now_ms};
}

/* Expect the children that came the last time, but have not come yet this
 * time. */
static void await_children(struct lease *l)
{
	struct gather *g = &l->gather;
	unsigned n = 0;

	for (unsigned i = 0; i < g->n_children; i++) {
		struct child c = g->children[i];
		uint64_t ago = l->now_ms - c.came_ms;

		c.is_awaited = ago > lease_period_ms(l) / 2;
		if (ago <= lease_period_ms(l) * 3 / 2)
			g->children[n++] = c;
	}
	g->n_children = n;
}

static bool awaits_any(const struct gather *g)
{
	for (unsigned i = 0; i < g->n_children; i++)
		if (g->children[i].is_awaited)
			return true;
	return false;
}

/* If this node is about to renew, it does so now, together with the child. */
void gather_on_child(struct lease *l, const struct gossip_id *from)
{
	note_child(&l->gather, from, l->now_ms);
	if (!l->gather.has_own &&
	    l->renew_ms < l->now_ms + lease_period_ms(l) / 2)
		l->renew_ms = l->now_ms;
}

void gather_on_renewal(struct lease *l, const struct gossip_id *from,
		       const struct lease_packet *p)
{
	struct gather *g = &l->gather;
	struct lease_walk w = lease_walk_of(p->lives, p->lives_len);
	struct row *row;

	if (l->raft.is_deaf || l->raft.is_mute || p->hops >= HOPS_MAX ||
	    g->n_origins == ORIGINS_MAX)
		return;
	while ((row = lease_walk_next(l, &w)) != NULL)
		row->is_gathered = true;
	if (g->n_origins == 0 || p->round < g->round)
		g->round = p->round;
	if (g->n_origins == 0 || p->hops >= g->hops)
		g->hops = p->hops + 1;
	g->origins = xgrown(g->origins, g->n_origins, &g->cap_origins,
			    sizeof(*g->origins));
	g->origins[g->n_origins++] = (struct origin){*from, p->number};
}

/* ---- Sending ---- */

/* Write the gathered nodes as ranges. A range may also cover nodes that are not
 * up, as far as this node knows. */
static void take_gathered(struct lease *l, struct buf *lives)
{
	const struct row *first = NULL, *last = NULL;

	for (size_t i = 0; i < l->n_rows; i++) {
		struct row *row = l->rows[i];

		if (row->is_gathered) {
			row->is_gathered = false;
			first = first != NULL ? first : row;
			last = row;
		} else if (row->is_up && first != NULL) {
			lease_put_lives(lives, &first->life.id, &last->life.id);
			first = NULL;
		}
	}
	if (first != NULL)
		lease_put_lives(lives, &first->life.id, &last->life.id);
}

/* Write the obituary before anything is sent that it may be compared with. The
 * leader receives its own renewal within this very call, before the herald has
 * the obituary. That is safe: other nodes can learn of this renewal only from a
 * message, and messages leave after the herald has the obituary. */
static void hand_over(struct lease *l)
{
	const struct lease_packet obituary = {.kind = LEASE_OBITUARY,
					      .id = l->config.id,
					      .boot = l->config.boot,
					      .epoch = l->epoch,
					      .round = l->round};

	l->out->obituary.len = 0;
	lease_encode(&l->out->obituary, &obituary);
}

static struct sent *note_sent(struct lease *l, const struct gossip_id *to)
{
	struct sent *s = &l->gather.sent[++l->number % SENT_MAX];

	free(s->origins);
	*s = (struct sent){.number = l->number,
			   .at_ms = l->now_ms,
			   .epoch = l->gather.has_own ? l->epoch : 0,
			   .to = *to};
	return s;
}

static void send_own(struct lease *l, const struct gossip_id *to)
{
	struct buf lives = {0};

	lease_put_lives(&lives, &l->config.id, &l->config.id);
	const struct lease_packet p = {.kind = LEASE_RENEWAL,
				       .number = note_sent(l, to)->number,
				       .round = l->round,
				       .word = l->word,
				       .lives = lives.base,
				       .lives_len = lives.len};

	if (lease_same(to, &l->raft.leader))
		l->told = (struct told){.epoch = l->epoch,
					.term = l->raft.term,
					.number = p.number,
					.word = l->word};
	lease_send(l, to, &p);
	free(lives.base);
}

static void send_all(struct lease *l, const struct gossip_id *to,
		     const struct buf *lives)
{
	const struct gather *g = &l->gather;
	size_t size = g->n_origins * sizeof(*g->origins);

	if (g->n_origins == 0) {
		send_own(l, to);
		return;
	}
	struct sent *s = note_sent(l, to);
	const struct lease_packet p = {
		.kind = LEASE_RENEWAL,
		.hops = g->hops,
		.number = s->number,
		.round =
			g->has_own && l->round < g->round ? l->round : g->round,
		.lives = lives->base,
		.lives_len = lives->len};

	s->origins = memcpy(xmalloc(size), g->origins, size);
	s->n_origins = g->n_origins;
	lease_send(l, to, &p);
}

static void send_by_relays(struct lease *l, unsigned n)
{
	struct gossip_id first = lease_nobody;

	for (; n > 0; n--) {
		const struct gossip_id *to = way_next_relay(l);

		if (to == NULL || lease_same(to, &first))
			break;
		if (lease_same(&first, &lease_nobody))
			first = *to;
		send_own(l, to);
	}
}

/* Must this node send its word to the leader? A leader that was told nothing
 * assumes no. */
static bool must_tell(const struct lease *l)
{
	const struct told *t = &l->told;

	if (t->epoch != l->epoch || t->term != l->raft.term)
		return l->word;
	return t->word != l->word || !t->is_heard;
}

/* Send copies of this node's own renewal by other routes, if the last ones were
 * not granted; and one to the leader itself, if that must learn the word, or if
 * this node lags too far to use a grant for several nodes. */
static void send_copies(struct lease *l, const struct gossip_id *way)
{
	const struct gossip_id *leader = &l->raft.leader;
	bool is_told = lease_same(way, leader) && l->gather.n_origins == 0;

	if (!lease_knows_leader(l)) {
		send_by_relays(l, l->n_missed > 0 ? l->n_missed : 1);
		return;
	}
	if (!lease_same(way, way_parent(l)))
		send_own(l, way_parent(l));
	if (!is_told && (must_tell(l) || l->n_missed > 1 || hold_lags(l)))
		send_own(l, leader);
	send_by_relays(l, l->n_missed);
}

/* Send everything that was gathered, by one route. If the message is lost, the
 * nodes whose renewals were in it send copies. */
static void pass_on(struct lease *l)
{
	struct gather *g = &l->gather;
	bool has_detour = l->is_parent_silent && l->n_missed == 0 &&
			  !lease_same(&l->detour, &lease_nobody);
	const struct gossip_id way = has_detour ? l->detour : *way_parent(l);
	struct buf lives = {0};

	if (g->has_own) {
		lease_row_make(l, &l->config.id)->is_gathered = true;
		l->renewed = l->number + 1;
		hand_over(l);
	}
	take_gathered(l, &lives);
	if (lease_knows_leader(l))
		send_all(l, &way, &lives);
	if (g->has_own)
		send_copies(l, &way);
	free(lives.base);
	g->has_own = false;
	g->n_origins = 0;
	g->passed_ms = l->now_ms;
}

/* ---- Time ---- */

static void begin_wave(struct lease *l)
{
	l->is_parent_silent = l->renewed > l->granted_by_parent;
	if (l->renewed <= l->granted)
		l->n_missed = 0;
	else if (l->n_missed < RELAYS_MAX)
		l->n_missed++;
	l->gather.has_own = true;
	l->gather.wave_ms = l->now_ms;
	l->renew_ms = l->now_ms + lease_period_ms(l);
	await_children(l);
}

/* Get the time at which the gathered renewals are to be sent. */
static uint64_t due_ms(const struct lease *l)
{
	const struct gather *g = &l->gather;

	if (l->is_telling)
		return UINT64_MAX;
	if (g->has_own)
		return awaits_any(g)
			       ? g->wave_ms + lease_period_ms(l) / WAIT_PART
			       : 0;
	return g->n_origins > 0 ? g->passed_ms + lease_period_ms(l) / PAUSE_PART
				: UINT64_MAX;
}

void gather_run(struct lease *l)
{
	if (l->is_telling)
		return;
	if (!hold_may_renew(l))
		l->gather.has_own = false;
	else if (l->now_ms >= l->renew_ms)
		begin_wave(l);
	if (l->now_ms >= due_ms(l))
		pass_on(l);
}

uint64_t gather_next_ms(const struct lease *l)
{
	uint64_t due = due_ms(l);

	return hold_may_renew(l) && l->renew_ms < due ? l->renew_ms : due;
}

/* ---- Grants ---- */

/* Set the time of the next renewal. All nodes renew in step: at the time that
 * the grant names, or a whole number of periods before or after it. This node
 * chooses the one that is about a period after its last renewal. */
static void align(struct lease *l, uint32_t next_ms)
{
	uint64_t period = lease_period_ms(l), at = l->now_ms + next_ms;
	uint64_t least = l->gather.wave_ms + period / 4;

	if (at < least)
		at += (least - at + period - 1) / period * period;
	l->renew_ms = at - (at - least) / period * period;
}

static void note_granted(struct lease *l, const struct sent *s)
{
	struct told *t = &l->told;

	if (s->number > l->granted)
		l->granted = s->number;
	if (lease_is_self(l, &s->to))
		l->granted_by_parent = s->number;
	else if (!lease_same(&s->to, way_parent(l)))
		l->detour = s->to;
	else if (s->number > l->granted_by_parent)
		l->granted_by_parent = s->number;
	t->is_heard |= t->number == s->number;
}

void gather_on_grant(struct lease *l, const struct gossip_id *from,
		     const struct lease_packet *p)
{
	struct sent *s = &l->gather.sent[p->number % SENT_MAX];
	struct lease_packet on = *p;

	if (s->number != p->number || !lease_same(&s->to, from))
		return;
	if (hold_on_grant(l, s, p)) {
		note_granted(l, s);
		align(l, p->next_ms);
	}
	for (size_t i = 0; i < s->n_origins; i++) {
		on.number = s->origins[i].number;
		lease_send(l, &s->origins[i].from, &on);
	}
	s->n_origins = 0;
}

void lease_set_word(struct lease *l, bool word)
{
	if (l->word != word)
		l->renew_ms = l->now_ms;
	l->word = word;
}
