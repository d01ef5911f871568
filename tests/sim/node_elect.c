/* SPDX-License-Identifier: MIT */
/* Elections: on every node programs stand for election, lead, and resign. A
 * program that is told that it leads runs a command for as long as it may:
 * until the ttl after the last granted renewal, by its node's clock, whether
 * its daemon still runs, is stopped or was killed. So at no instant
 *
 * - do two commands of one election run;
 * - is a leader replaced before its time is over;
 * - does a term follow a higher one, not even if the election was removed
 *   meanwhile;
 *
 * and after the faults no election is led by a life that is over.
 *
 * A third of all seeds have elections, and all do with --leases. The others run as if there
 * were none. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/node.h"

#define ELECTIONS 2
#define SEATS	  2 /* open files per node */
#define TTL_MS	  RING_TTL_LEAST_MS

static const char *const names[ELECTIONS] = {"web", "cron"};

/* An open file. */
struct seat {
	uint64_t number; /* 0: closed */
	bool is_closing; /* it has resigned, but the ring does not know yet */
	unsigned election;
};

/* The command that a leader runs. */
struct command {
	uint32_t node, serial;
	uint64_t number, term;
	unsigned election;
	uint64_t until_us; /* in true time */
	bool is_alone;	   /* its daemon is gone, so nothing ends it earlier */
	struct command *next;
};

static struct {
	struct random random;
	struct seat seats[NODES_MAX + 1][SEATS];
	struct command *commands;
	uint64_t last_number, terms[ELECTIONS];
	unsigned long n_led;
} all;

static bool is_on(void)
{
	return (world.seed % 3 == 0 || world.changes_lease) &&
	       !world.has_queues;
}

/* If the lease changes, one election keeps the default ttl, which follows it. */
static bool lacks_ttl(const struct ring_election *e, unsigned election)
{
	return e->ttl_ms != TTL_MS && !(world.changes_lease && election == 0);
}

static uint32_t draw(uint32_t n)
{
	return random_below(&all.random, n);
}

void elect_init(void)
{
	memset(&all, 0, sizeof(all));
	all.random.state = world.seed ^ 0x656c656374;
}

static void drop(struct command *c)
{
	struct command **at = &all.commands;

	while (*at != c)
		at = &(*at)->next;
	*at = c->next;
	free(c);
}

void elect_finish(void)
{
	while (all.commands != NULL)
		drop(all.commands);
}

unsigned long elect_led(void)
{
	return all.n_led;
}

/* ---- Checks ---- */

static struct command *find(const struct node *n, uint64_t number)
{
	struct command *c = all.commands;

	while (c != NULL && (c->node != n->number || c->serial != n->serial ||
			     c->number != number))
		c = c->next;
	return c;
}

/* Check that no other command of the election runs. */
static void check_alone(const struct command *mine)
{
	for (struct command *c = all.commands, *next; c != NULL; c = next) {
		next = c->next;
		if (c == mine || c->election != mine->election)
			continue;
		if (c->until_us > world.sim.now_us)
			broken("n%u leads %s in term %llu, and so does n%u in "
			       "term %llu, for %.3f ms still",
			       mine->node, names[c->election],
			       (unsigned long long)mine->term, c->node,
			       (unsigned long long)c->term,
			       (double)(c->until_us - world.sim.now_us) / 1000);
		if (c->is_alone)
			drop(c);
	}
}

static struct command *begin(const struct node *n, const struct seat *s,
			     uint64_t term)
{
	struct command *c = calloc(1, sizeof(*c));

	if (term <= all.terms[s->election])
		broken("n%u leads %s in term %llu, after %llu", n->number,
		       names[s->election], (unsigned long long)term,
		       (unsigned long long)all.terms[s->election]);
	all.terms[s->election] = term;
	all.n_led++;
	say("%s leads %s in term %llu", n->name, names[s->election],
	    (unsigned long long)term);
	*c = (struct command){.node = n->number,
			      .serial = n->serial,
			      .number = s->number,
			      .term = term,
			      .election = s->election,
			      .next = all.commands};
	all.commands = c;
	return c;
}

static void check_seat(const struct node *n, const struct seat *s)
{
	const struct ring_election *e = NULL;
	const struct ring_candidate *by =
		ring_candidate(n->ring, s->number, &e);
	struct command *c = find(n, s->number);
	uint32_t left_ms = by != NULL && by->term != 0
				   ? ring_leads_ms(n->ring, node_ms(n), e)
				   : 0;

	if (c != NULL && (by == NULL || by->term != c->term)) {
		if (c->until_us > world.sim.now_us)
			broken("n%u has lost %s %.3f ms before its time",
			       n->number, names[s->election],
			       (double)(c->until_us - world.sim.now_us) / 1000);
		drop(c);
		c = NULL;
	}
	if (left_ms == 0)
		return;
	if (c == NULL)
		c = begin(n, s, by->term);
	c->until_us = sim_true_us(
		&world.sim, sim_node(&world.sim, n->number),
		node_us(n) +
			1000 * (uint64_t)(left_ms +
					  ring_lead_ttl_ms(n->ring, e) / 3));
	check_alone(c);
}

void elect_check(const struct node *n)
{
	for (unsigned i = 0; is_on() && i < SEATS; i++) {
		const struct seat *s = &all.seats[n->number][i];

		if (s->number != 0 && !s->is_closing)
			check_seat(n, s);
	}
}

/* A leader's commands go on without the daemon, unless the machine is off. */
void elect_on_end(const struct node *n, bool is_off)
{
	for (struct command *c = all.commands, *next; c != NULL; c = next) {
		next = c->next;
		if (c->node != n->number || c->is_alone)
			continue;
		c->is_alone = true;
		if (is_off)
			drop(c);
	}
	memset(all.seats[n->number], 0, sizeof(all.seats[n->number]));
}

/* ---- Programs ---- */

struct ballot {
	struct ring_request req;
	struct ring_op op;
};

static void on_answer(struct ring_request *req)
{
	free(req->data);
}

static void ask(struct node *n, struct ring_op op)
{
	struct ballot *w = calloc(1, sizeof(*w));

	w->op = op;
	w->req = (struct ring_request){
		.ops = &w->op, .n_ops = 1, .cb = on_answer, .data = w};
	ring_submit(n->ring, node_ms(n), &w->req);
}

/* Close the file: first end the command, then tell the ring until it knows. */
static void let_go(struct node *n, struct seat *s)
{
	const struct ring_election *e = NULL;
	struct command *c = find(n, s->number);
	bool stands = ring_candidate(n->ring, s->number, &e) != NULL;

	if (c != NULL)
		drop(c);
	if (s->is_closing && !stands) {
		*s = (struct seat){0};
		return;
	}
	s->is_closing = true;
	if (stands)
		ask(n, (struct ring_op){.type = RING_RESIGN,
					.name = "",
					.id = e->id,
					.token = s->number});
}

static void stand(struct node *n, struct seat *s, unsigned election)
{
	const struct ring_election *e = ring_election(n->ring, names[election]);

	if (e == NULL) {
		ask(n, (struct ring_op){.type = RING_ELECT,
					.name = names[election]});
	} else if (e->n_candidates == 0 && lacks_ttl(e, election)) {
		ask(n, (struct ring_op){.type = RING_SET_TTL,
					.name = "",
					.id = e->id,
					.token = TTL_MS});
	} else if (e->n_candidates == 0 && draw(8) == 0) {
		ask(n, (struct ring_op){
			       .type = RING_REMOVE, .name = "", .id = e->id});
	} else {
		*s = (struct seat){.number = ++all.last_number,
				   .election = election};
		ask(n, (struct ring_op){.type = draw(3) > 0 ? RING_STAND
							    : RING_TRY,
					.name = "",
					.id = e->id,
					.token = s->number});
	}
}

/* Call this before the node's turn. */
void elect_run(struct node *n)
{
	struct seat *s = &all.seats[n->number][draw(SEATS)];

	if (!is_on() || draw(4) > 0)
		return;
	if (s->number == 0)
		stand(n, s, draw(ELECTIONS));
	else if (s->is_closing || draw(8) == 0)
		let_go(n, s);
}

/* Check that each leader is alive, according to any node. */
bool elect_is_quiet(const char **why)
{
	const struct ring_election *e = NULL;
	uint32_t i = 1;

	while (i < world.plan.n_nodes && world.nodes[i].ring == NULL)
		i++;
	const struct ring *r = world.nodes[i].ring;

	*why = "one leads whose life is over";
	while (r != NULL && (e = ring_next_election(r, e)) != NULL) {
		const struct ring_candidate *c = e->candidates;

		for (; c != NULL && c->term != 0; c = c->next) {
			const struct ring_node *by = ring_node(r, c->node);

			if (!by->up || by->boot != c->boot)
				return false;
		}
	}
	return true;
}
