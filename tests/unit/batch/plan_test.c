/* SPDX-License-Identifier: MIT */
/* The plan of `up` and `map -S`, against hosts in virtual time that answer late,
 * lose power, and come back. */
#include "fs/cli/batch/hosts/plan.h"

#include "tests/unit/check.h"

#define N_MOST	7
#define TURN_MS 100
#define RUNS	check_times(400)

#define expect(cond) check(cond, "at %d ms", (int)w.now_ms)

struct host {
	/* On its disk. */
	unsigned ring; /* 0: none */
	bool is_client;

	bool is_off, runs, works, is_cut_from_first;
	bool has_link, has_greeted;
	bool is_starting; /* its node has joined, but it has not said so yet */
	enum plan_action asked; /* ACT_PRINT: nothing */
	uint64_t due_ms, off_ms;
};

static struct world {
	struct plan plan;
	struct plan_host planned[N_MOST];
	struct host hosts[N_MOST];
	size_t n;
	uint64_t now_ms;
	unsigned n_rings, n_said, n_readers;
	unsigned voters[64]; /* of each ring, as bits */
	unsigned worked_in;  /* the ring in which a command has run last */
} w;

static uint64_t seed;

static unsigned below(unsigned n)
{
	return (unsigned)(check_random(&seed) % n);
}

static bool has_quorum(unsigned ring)
{
	int n_up = 0;

	for (size_t i = 0; i < N_MOST; i++)
		n_up += (w.voters[ring] >> i & 1) != 0 && w.hosts[i].runs &&
			w.hosts[i].ring == ring;
	return 2 * n_up > __builtin_popcount(w.voters[ring]);
}

static void report(size_t i)
{
	static struct report r;
	const struct host *h = &w.hosts[i];

	r = (struct report){
		.own = {.is_client = h->is_client, .has_state = h->ring != 0}};
	snprintf(r.id, sizeof(r.id), "%zu", i);
	snprintf(r.own.name, sizeof(r.own.name), "n%zu", i);
	if (h->ring != 0)
		snprintf(r.own.ring, sizeof(r.own.ring), "%u", h->ring);
	r.own.is_ready = h->runs && has_quorum(h->ring);
	r.state = h->ring != 0 ? STATE_PAUSED : STATE_NEW;
	for (size_t k = 0; k < N_MOST && h->ring != 0; k++) {
		r.own.n_members += w.hosts[k].ring == h->ring;
		if ((w.voters[h->ring] >> k & 1) != 0)
			snprintf(r.own.voters[r.own.n_voters++], NODE_NAME_SIZE,
				 "n%zu", k);
	}
	plan_reported(&w.plan, i, &r);
}

static void check_start(size_t i)
{
	const struct plan_host *p = &w.planned[i];
	bool founds = p->via == PLAN_NOBODY &&
		      (w.hosts[i].ring == 0 || p->start.replaces[0] != '\0');

	/* Work that was done is given up only with a ring that is beyond help. */
	if (p->start.replaces[0] != '\0' && w.hosts[i].ring == w.worked_in)
		expect(!has_quorum(w.worked_in));
	for (size_t k = 0; k < w.n && founds && w.plan.goal == GOAL_UP; k++)
		expect(w.hosts[k].ring == 0);
	expect(!founds || !p->start.is_client);
}

static void on_action(void *data, enum plan_action action, size_t i)
{
	(void)data;
	if (action == ACT_PRINT) {
		w.n_said++;
		return;
	}
	struct host *h = &w.hosts[i];

	expect(h->has_link == (action != ACT_CONNECT));
	if (action == ACT_START)
		check_start(i);
	if (action == ACT_WORK) {
		h->works = true;
		w.worked_in = h->ring;
	}
	w.n_readers += action == ACT_READ;
	if (action == ACT_WORK || action == ACT_READ)
		return;
	h->is_starting = false;
	h->has_link = action != ACT_DISCONNECT;
	h->has_greeted &= h->has_link;
	h->asked = h->has_link ? action : ACT_PRINT;
	h->due_ms = w.now_ms + below(900);
}

static void start(size_t i)
{
	const struct plan_host *p = &w.planned[i];
	struct host *h = &w.hosts[i];

	if (p->start.replaces[0] != '\0')
		h->ring = 0;
	if (h->ring == 0) {
		unsigned ring = p->via == PLAN_NOBODY
					? ++w.n_rings
					: w.hosts[p->targets[p->via]].ring;

		expect(ring < 64);
		if (p->via != PLAN_NOBODY && !has_quorum(ring)) {
			plan_failed(&w.plan, i, "no member has answered", true);
			return;
		}
		h->ring = ring;
	}
	h->runs = true;
	h->is_client = p->start.is_client;
	if (!h->is_client && __builtin_popcount(w.voters[h->ring]) < 3)
		w.voters[h->ring] |= 1U << i;
	h->is_starting = true;
}

static void probe(size_t i)
{
	bool reaches[PROBES_MAX];

	for (size_t t = 0; t < w.planned[i].n_targets; t++) {
		size_t to = w.planned[i].targets[t];

		reaches[t] = !w.hosts[to].is_off &&
			     !(i == 0 && w.hosts[to].is_cut_from_first) &&
			     !(to == 0 && w.hosts[i].is_cut_from_first);
	}
	plan_probed(&w.plan, i, reaches);
}

static void serve(size_t i)
{
	struct host *h = &w.hosts[i];
	enum plan_action asked = w.now_ms >= h->due_ms ? h->asked : ACT_PRINT;

	if (!h->has_link)
		return;
	if (h->is_off) {
		if (below(20) == 0 || w.now_ms >= h->off_ms + 8000)
			plan_failed(&w.plan, i, "it does not answer", true);
		return;
	}
	if (h->is_starting) {
		h->is_starting = below(3) != 0;
		if (!h->is_starting) {
			report(i);
			plan_started(&w.plan, i);
		}
		return;
	}
	h->asked = asked == ACT_PRINT ? h->asked : ACT_PRINT;
	h->has_greeted |= asked == ACT_CONNECT;
	if (h->has_greeted)
		report(i);
	if (asked == ACT_PROBE)
		probe(i);
	if (asked == ACT_START)
		start(i);
	if (asked == ACT_END && w.plan.ending >= END_REMOVE)
		*h = (struct host){.has_link = true, .asked = ACT_PRINT};
	if (asked == ACT_END)
		plan_ended(&w.plan, i);
}

static void pass(uint64_t ms)
{
	for (uint64_t end = w.now_ms + ms; w.now_ms < end && !w.plan.is_over;) {
		w.now_ms += TURN_MS;
		for (size_t i = 0; i < w.n; i++)
			serve(i);
		if (w.plan.reader != PLAN_NOBODY)
			plan_admitted(&w.plan);
		plan_step(&w.plan, w.now_ms);
	}
}

/* A new caller, for the first n hosts. */
static void call(enum goal goal, size_t n)
{
	w.n = n;
	w.now_ms = w.n_said = 0;
	w.plan = (struct plan){goal, false,	w.planned,
			       n,    on_action, .data = NULL};
	for (size_t i = 0; i < n; i++) {
		w.planned[i] = (struct plan_host){0};
		snprintf(w.planned[i].name, NODE_NAME_SIZE, "n%zu", i);
		w.hosts[i].has_link = w.hosts[i].has_greeted = false;
	}
	plan_begin(&w.plan);
}

static void power_off(size_t i)
{
	w.hosts[i].is_off = true;
	w.hosts[i].off_ms = w.now_ms;
	w.hosts[i].runs = w.hosts[i].works = false;
}

static void power_on(size_t i)
{
	if (w.hosts[i].has_link)
		plan_failed(&w.plan, i, "the connection is lost", true);
	w.hosts[i].is_off = false;
}

static void check_works(size_t except)
{
	expect(!w.plan.is_over && w.plan.reader != PLAN_NOBODY &&
	       w.plan.reader != except);
	for (size_t i = 0; i < w.n; i++)
		expect(i == except ||
		       (w.hosts[i].works &&
			w.hosts[i].ring == w.hosts[w.plan.reader].ring));
}

static void deliver(void)
{
	plan_end(&w.plan, END_REMOVE, 0);
	pass(30000);
	expect(w.plan.is_over && w.plan.status == 0);
	for (size_t i = 0; i < w.n; i++)
		expect(w.hosts[i].is_off || w.hosts[i].ring == 0);
}

/* The first node may list a host as a voter before that host reports its state. */
static void test_no_loss(void)
{
	call(GOAL_BATCH, 3 + below(N_MOST - 2));
	pass(20000);
	check_works(PLAN_NOBODY);
	expect(w.n_rings == 1 && w.n_readers == 1);
	deliver();
}

static void test_loss_at_any_time(void)
{
	size_t n = 3 + below(N_MOST - 2),
	       victim = below(2) * below((unsigned)n);

	call(GOAL_BATCH, n);
	pass(below(6000));
	bool had_voters = __builtin_popcount(w.voters[w.worked_in]) == 3;
	unsigned ring = w.worked_in;

	expect(ring == 0 || had_voters);
	power_off(victim);
	pass(90000);
	check_works(victim);
	expect(ring == 0 || w.worked_in == ring);
	if (below(2) == 0) {
		power_on(victim);
		pass(90000);
		check_works(PLAN_NOBODY);
	}
	deliver();
}

static void test_stale_state(void)
{
	size_t victim = below(3);

	call(GOAL_BATCH, 3);
	pass(20000);
	power_off(victim);
	deliver();
	power_on(victim);
	expect(w.hosts[victim].ring != 0);
	call(GOAL_BATCH, 3);
	pass(30000);
	check_works(PLAN_NOBODY);
	deliver();
}

static void test_minority_waits(void)
{
	call(GOAL_BATCH, 3);
	pass(20000);
	power_off(0);
	power_off(1);
	call(GOAL_BATCH, 4);
	pass(400000);
	expect(w.plan.is_over && w.plan.status == 69);
	expect(w.n_rings == 1 && w.hosts[2].ring == 1);
}

static void test_fresh_starts_over(void)
{
	size_t n = 2 + below(2), n_dead = below((unsigned)n);

	call(GOAL_BATCH, n);
	pass(20000);
	for (size_t i = 0; i < n_dead; i++)
		power_off(i);
	bool survives = has_quorum(1);

	for (size_t i = 0; i < n; i++)
		w.hosts[i].runs &= below(2) != 0;
	call(GOAL_BATCH, n);
	w.plan.may_start_over = true;
	pass(60000);
	expect(w.plan.reader != PLAN_NOBODY && w.n_rings == (survives ? 1 : 2));
	for (size_t i = 0; i < n_dead; i++)
		power_on(i);
	pass(90000);
	check_works(PLAN_NOBODY);

	/* The results of this run are worth waiting for. */
	for (size_t i = 0; i + 1 < n; i++)
		power_off(i);
	pass(60000);
	expect(w.n_rings == (survives ? 1 : 2));
}

static void test_missing_batch(void)
{
	bool exists = below(2) == 0, is_one_off = below(2) == 0;

	if (exists) {
		call(GOAL_BATCH, 3);
		pass(20000);
	}
	if (is_one_off)
		power_off(below(3));
	call(GOAL_BATCH, 3);
	w.plan.must_exist = true;
	pass(60000);
	expect(w.n_rings == exists && w.plan.is_over == !exists);
	expect(exists || w.plan.status == (is_one_off ? 69 : 64));
}

static void test_up_grows(void)
{
	size_t n = 1 + below(2);

	call(GOAL_UP, n);
	pass(60000);
	expect(w.plan.is_over && w.plan.status == 0 && w.voters[1] == 1);
	expect(w.hosts[1].is_client == (n == 2));
	power_off(0);
	w.hosts[0].is_off = false;
	call(GOAL_UP, 3 + below(N_MOST - 2));
	pass(60000);
	expect(w.plan.is_over && w.plan.status == 0 && w.n_said == 0);
	expect(w.n_rings == 1 && __builtin_popcount(w.voters[1]) == 3);
	for (size_t i = 0; i < w.n; i++)
		expect(w.hosts[i].runs && !w.hosts[i].is_client);
}

static void test_up_leaves_out_the_blocked(void)
{
	for (size_t i = 1; i < 4; i++)
		w.hosts[i].is_cut_from_first = true;
	call(GOAL_UP, 4);
	pass(60000);
	expect(w.plan.is_over && w.plan.status == 1 && w.n_said == 1);
	expect(w.hosts[0].ring == 0 && w.voters[1] == 0xe);
}

static void test_up_awaits_its_founder(void)
{
	size_t n = 2 + below(N_MOST - 1), holder = below((unsigned)n);

	w.hosts[holder].ring = w.n_rings = 1;
	w.voters[1] = 1U << holder;
	power_off(holder);
	call(GOAL_UP, n);
	pass(60000);
	expect(w.plan.is_over && w.plan.status == 1 && w.n_rings == 1);
}

static void test_up_loses_a_host(void)
{
	size_t victim = below(2) * below(4);

	call(GOAL_UP, 4);
	pass(below(4000));
	/* A founder may get as far as its state, but not to its answer. */
	if (w.hosts[victim].asked == ACT_START && w.n_rings == 0) {
		w.hosts[victim].ring = w.n_rings = 1;
		w.voters[1] = 1U << victim;
	}
	power_off(victim);
	pass(90000);
	expect(w.plan.is_over && w.n_rings <= 1);
	power_on(victim);
	call(GOAL_UP, 4);
	pass(90000);
	expect(w.plan.is_over && w.plan.status == 0 && w.n_rings == 1);
}

static void repeat(void (*test)(void), unsigned runs, const char *name)
{
	for (unsigned i = 0; i < runs; i++) {
		memset(&w, 0, sizeof(w));
		test();
	}
	ok("%s", name);
}

int main(int argc, char **argv)
{
	seed = check_seed(argc, argv);
	repeat(test_no_loss, RUNS,
	       "a batch whose hosts all work has one ring and one reader");
	repeat(test_loss_at_any_time, RUNS,
	       "a batch survives the loss of any host, at any time");
	repeat(test_stale_state, RUNS / 4,
	       "a ring whose other voters have lost their state is replaced");
	repeat(test_minority_waits, 10, "a minority bootstraps no second ring");
	repeat(test_fresh_starts_over, RUNS / 4,
	       "--fresh starts over only if the majority is gone");
	repeat(test_missing_batch, RUNS / 4,
	       "--resume=BATCH bootstraps no ring");
	repeat(test_up_grows, RUNS / 4, "up adds hosts to its one ring");
	repeat(test_up_leaves_out_the_blocked, 20,
	       "an unreachable first host does not bootstrap the ring");
	repeat(test_up_awaits_its_founder, 20,
	       "up bootstraps no second ring while the first node is down");
	repeat(test_up_loses_a_host, RUNS / 4,
	       "up makes one ring, whenever a host is lost");
	return 0;
}
