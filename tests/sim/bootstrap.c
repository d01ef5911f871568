/* SPDX-License-Identifier: MIT */
/* Runs gossip/bootstrap/core.c on nodes that crash, stall, are partitioned, and
 * resolve their list differently from time to time. Lists of EXPECT nodes overlap,
 * so there must never be a second cluster. After the faults, all must be members.
 *
 * Each node has two addresses. A seed also chooses one of the setups in enum
 * setup. A step is one question, the end of a round, or the creation of the
 * cluster, so an answer can be of any age when it is used. */
#include "tests/sim/bootstrap.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "gossip/base/random.h"
#include "gossip/bootstrap/core.h"

enum {
	N_NODES = 5,
	EXPECT = 3,
	ALL = (1 << N_NODES) - 1,
	COPIES = 3, /* the first two nodes */
	FAULTY_STEPS = 3000,
	CALM_STEPS = 6000,
};

enum setup {
	DISTINCT, /* each node has its own state */
	IMAGE,	  /* all start from one state that has never voted */
	COPIED,	  /* two nodes keep one id, and the lists never change */
	N_SETUPS,
};

/* Planted faults, which the simulator must find. */
enum plant {
	NO_PLANT,
	FORGET_VOTES,	  /* a crash loses the vote */
	FORGET_CAMPAIGNS, /* a candidate does not store its vote */
	KEEP_IDS,	  /* an unused state keeps its id */
	COMPARE_IDS,	  /* lists with the same ids count as equal */
	N_PLANTS,
};

static const char *const plant_names[N_PLANTS] = {
	"", "forget-votes", "forget-campaigns", "keep-ids", "compare-ids"};

enum stage {
	EMPTY,
	CREATING, /* a crash discards the cluster */
	MEMBER,
};

/* A set of nodes has one bit for each. In a set of addresses, the bits of the
 * nodes' second addresses follow. */
struct host {
	enum stage stage;
	struct bootstrap core;
	struct bootstrap_vote stored;
	bool has_stored;
	uint32_t boot;
	unsigned resolved, to_ask; /* addresses */
	unsigned unreachable;	   /* nodes */
	struct bootstrap_answer answers[2 * N_NODES];
	size_t n_answers;
};

struct fleet {
	struct random random;
	enum setup setup;
	enum plant plant;
	struct host hosts[N_NODES];
	unsigned stalled;
	unsigned n_clusters;
	bool may_wait; /* for ever, for a reason that the manual gives */
};

/* ---- A node ---- */

static void begin_round(struct host *h)
{
	h->to_ask = h->resolved;
	h->n_answers = 0;
	bootstrap_begin(&h->core, h->resolved);
}

static void draw_id(struct fleet *f, struct gossip_id *id)
{
	uint64_t bits = random_next(&f->random);

	memcpy(id, &bits, sizeof(bits));
}

static void choose_identity(struct fleet *f, struct host *h)
{
	struct bootstrap_report *self = &h->core.self;

	if (!h->has_stored && f->plant != KEEP_IDS)
		draw_id(f, &self->id);
	self->process = random_next(&f->random);
	if (f->plant == COMPARE_IDS)
		memcpy(&self->process, &self->id, sizeof(self->process));
}

static void restart(struct fleet *f, struct host *h)
{
	if (h->stage == MEMBER)
		return;
	if (f->plant == FORGET_VOTES)
		h->stored = (struct bootstrap_vote){0};
	choose_identity(f, h);
	h->stage = EMPTY;
	h->core.self.vote = h->stored;
	h->core.self.nodes_hash = 0;
	h->core.last_ballot = incarnation_of(++h->boot, 0);
	begin_round(h);
}

static void ask_next(struct fleet *f, struct host *h)
{
	int i = __builtin_ctz(h->to_ask) % N_NODES;
	const struct host *other = &f->hosts[i];
	struct bootstrap_answer a = {BOOTSTRAP_EMPTY, other->core.self};

	h->to_ask &= h->to_ask - 1;
	if (other != h && (h->unreachable | f->stalled) >> i & 1)
		a = (struct bootstrap_answer){.kind = BOOTSTRAP_SILENT};
	else if (other != h && gossip_id_equal(&a.report.id, &h->core.self.id))
		a = (struct bootstrap_answer){.kind = BOOTSTRAP_OWN_ID};
	else if (other->stage == CREATING)
		a = (struct bootstrap_answer){.kind = BOOTSTRAP_IN_CLUSTER};
	else if (other->stage == MEMBER)
		h->stage = MEMBER;
	h->answers[h->n_answers++] = a;
}

static void store_vote(const struct fleet *f, struct host *h)
{
	struct bootstrap_vote vote = bootstrap_durable_vote(&h->core);

	if (f->plant == FORGET_CAMPAIGNS &&
	    bootstrap_vote_equal(vote, h->stored))
		return;
	h->stored = vote;
	h->has_stored = true;
}

static void end_round(const struct fleet *f, struct host *h)
{
	struct bootstrap_vote before = h->core.self.vote;
	size_t who = 0;

	if (bootstrap_decide(&h->core, h->answers, h->n_answers, &who) ==
	    BOOTSTRAP_CREATE)
		h->stage = CREATING;
	if (!bootstrap_vote_equal(before, h->core.self.vote))
		store_vote(f, h);
	begin_round(h);
}

static void step(struct fleet *f)
{
	uint32_t i = random_below(&f->random, N_NODES);
	struct host *h = &f->hosts[i];

	if (f->stalled >> i & 1 || h->stage == MEMBER)
		return;
	if (h->stage == CREATING) {
		h->stage = MEMBER;
		f->n_clusters++;
	} else if (h->to_ask != 0) {
		ask_next(f, h);
	} else {
		end_round(f, h);
	}
}

/* ---- Faults ---- */

/* Each node is in the set with a probability of a quarter. */
static unsigned draw_few(struct fleet *f)
{
	uint64_t bits = random_next(&f->random);

	return (unsigned)(bits & bits >> N_NODES & ALL);
}

/* List each of the nodes at its first address, at its second, or at both. */
static unsigned draw_addresses(struct fleet *f, unsigned nodes)
{
	unsigned second = nodes & draw_few(f);

	return (nodes & ~(second & draw_few(f))) | second << N_NODES;
}

/* Give the hosts in a set these nodes as their list. */
static void set_lists(struct fleet *f, unsigned hosts, unsigned nodes)
{
	for (int i = 0; i < N_NODES; i++)
		if (hosts >> i & 1)
			f->hosts[i].resolved = draw_addresses(f, nodes);
}

/* Some nodes keep their former list, as if from a cache. */
static void change_lists(struct fleet *f)
{
	unsigned nodes = ALL & ~draw_few(f);
	unsigned cached = draw_few(f);

	cached &= draw_few(f);
	set_lists(f, ALL & ~cached, nodes);
}

static void inject_fault(struct fleet *f)
{
	struct host *h = &f->hosts[random_below(&f->random, N_NODES)];
	uint32_t dice = random_below(&f->random, 400);

	if (dice < 8)
		restart(f, h);
	else if (dice < 11 && f->setup != COPIED)
		change_lists(f);
	else if (dice < 13)
		h->unreachable = draw_few(f);
	else if (dice < 26)
		h->unreachable = 0;
	else if (dice < 28)
		f->stalled = draw_few(f);
	else if (dice < 32)
		f->stalled = 0;
}

static void heal(struct fleet *f)
{
	f->stalled = 0;
	for (int i = 0; i < N_NODES; i++)
		f->hosts[i].unreachable = 0;
	set_lists(f, ALL, ALL);
}

/* ---- A run ---- */

/* Each copy lists itself but not the other, so it cannot notice the other. Most
 * of the remaining nodes list only the first copy. */
static void copy_state(struct fleet *f)
{
	f->may_wait = true;
	f->hosts[1].core.self.id = f->hosts[0].core.self.id;
	for (int i = 0; i < N_NODES; i++) {
		bool is_copy = COPIES >> i & 1;
		unsigned copies = is_copy ? 1U << i : 1;

		if (!is_copy && random_below(&f->random, 4) == 0)
			copies = random_below(&f->random, COPIES + 1);
		f->hosts[i].has_stored = is_copy;
		set_lists(f, 1U << i, (ALL & ~COPIES) | copies);
	}
}

static void start(struct fleet *f)
{
	f->setup = random_below(&f->random, N_SETUPS);
	for (struct host *h = f->hosts; h < f->hosts + N_NODES; h++) {
		if (f->setup != IMAGE)
			draw_id(f, &h->core.self.id);
		h->core.self.rank = BOOTSTRAP_SERVER;
		h->core.expect = EXPECT;
	}
	if (f->setup == COPIED)
		copy_state(f);
	for (struct host *h = f->hosts; h < f->hosts + N_NODES; h++)
		restart(f, h);
}

static int count_members(const struct fleet *f)
{
	int n = 0;

	for (int i = 0; i < N_NODES; i++)
		n += f->hosts[i].stage == MEMBER;
	return n;
}

static void run(struct fleet *f)
{
	uint32_t n_faulty = random_below(&f->random, FAULTY_STEPS);

	start(f);
	for (uint32_t i = 0; i < n_faulty && count_members(f) < N_NODES; i++) {
		inject_fault(f);
		step(f);
	}
	if (f->may_wait)
		return;
	heal(f);
	for (int i = 0; i < CALM_STEPS && count_members(f) < N_NODES; i++)
		step(f);
}

static bool has_passed(const struct fleet *f)
{
	return f->n_clusters <= 1 &&
	       (f->may_wait || count_members(f) == N_NODES);
}

int bootstrap_main(uint64_t first_seed, int argc, char **argv)
{
	uint64_t n_seeds = argc > 1 ? strtoull(argv[1], NULL, 10) : 1;
	enum plant plant = NO_PLANT;

	while (argc > 2 && strcmp(argv[2], plant_names[plant]) != 0)
		if (++plant == N_PLANTS) {
			fprintf(stderr, "sim: unknown fault '%s'\n", argv[2]);
			return 2;
		}
	for (uint64_t seed = first_seed; seed - first_seed < n_seeds; seed++) {
		struct fleet f = {.random = {seed}, .plant = plant};

		run(&f);
		if (has_passed(&f))
			continue;
		printf("seed %" PRIu64 ": %u clusters, %d members\n", seed,
		       f.n_clusters, count_members(&f));
		return 1;
	}
	return 0;
}
