/* SPDX-License-Identifier: MIT */
/* sim voters SCENARIO
 *
 * Start and stop whole nodes, and check the choice of voters with --elastic and
 * --zone (holes 39, 40). The seed picks the nodes and the timing. The table at the
 * end lists the scenarios. The exit status is 1 if a check failed. */
#include "tests/sim/node_voters.h"

#include <stdio.h>
#include <string.h>
#include <sysexits.h>

#include "gossip/base/util.h"
#include "tests/sim/node.h"
#include "tests/sim/node_stall.h"

#define MS	  UINT64_C(1000)
#define STEP_MS	  5
#define SETTLE_MS 60000
#define STEADY_MS 12000 /* longer than any delay of role.c */
#define N_NODES	  9
#define N_ROUNDS  8

static bool is_elastic;
static char zones[N_NODES + 1];	      /* a letter, or 0; by node number */
static uint64_t term_us[N_NODES + 1]; /* when it got SIGTERM, or 0 */
static bool may_stop_late;

/* ---- Starting and stopping ---- */

static struct ring *ring_of(uint32_t i)
{
	return world.nodes[i].ring;
}

static void start(uint32_t i)
{
	struct node *n = &world.nodes[i];

	n->disk_us[0] = n->disk_us[1] = 200 + below(5000);
	node_start(n);
	n->ring->config.voting = (struct ring_voting){.zone = {zones[i]},
						      .is_elastic = is_elastic};
}

static void terminate(uint32_t i)
{
	world.now = &world.nodes[i];
	term_us[i] = world.sim.now_us;
	ring_retire(ring_of(i), node_ms(world.now));
	node_turn(world.now);
	world.now = NULL;
}

static void end(uint32_t i, enum end how)
{
	term_us[i] = 0;
	node_end(&world.nodes[i], how);
}

static void stop_when_ready(uint32_t i)
{
	bool is_late = world.sim.now_us > term_us[i] + RING_WORK_MS * MS;

	if (is_late && !may_stop_late)
		broken("n%u has not handed over its vote in time", i);
	if (is_late || !ring_is_retiring(ring_of(i)))
		end(i, END_TERM);
}

static void pass(uint32_t duration_ms)
{
	for (uint32_t ms = 0; ms < duration_ms; ms += STEP_MS) {
		for (uint32_t i = 1; i <= N_NODES; i++)
			if (term_us[i] != 0)
				stop_when_ready(i);
		if (world.seed % 2 == 0 && one_in(100))
			stall_append();
		world_run(world.sim.now_us + STEP_MS * MS);
	}
}

static void await_stops(void)
{
	for (uint32_t i = 1; i <= N_NODES; i++)
		while (term_us[i] != 0)
			pass(STEP_MS);
}

/* ---- Observing the cluster ---- */

static uint32_t pick_running(void)
{
	for (;;) {
		uint32_t i = 1 + below(N_NODES);

		if (ring_of(i) != NULL && term_us[i] == 0)
			return i;
	}
}

static uint32_t pick_stopped(uint32_t n_nodes)
{
	for (;;) {
		uint32_t i = 1 + below(n_nodes);

		if (ring_of(i) == NULL)
			return i;
	}
}

static bool votes(uint32_t i)
{
	return ring_of(i) != NULL &&
	       ring_of(i)->log.status.role == RING_ROLE_VOTER;
}

static unsigned count_voters(char zone)
{
	unsigned n = 0;

	for (uint32_t i = 1; i <= N_NODES; i++)
		n += votes(i) && zones[i] == zone;
	return n;
}

/* Could no standby even out the zones by replacing a voter? */
static bool is_even(void)
{
	for (uint32_t i = 1; i <= N_NODES; i++)
		for (uint32_t k = 1; k <= N_NODES; k++)
			if (ring_of(i) != NULL && !votes(i) &&
			    count_voters(zones[k]) > count_voters(zones[i]) + 1)
				return false;
	return true;
}

static struct ring_status status_of(uint32_t i)
{
	struct ring_status status;

	ring_status(ring_of(i), &status);
	return status;
}

static bool is_settled(uint32_t n_voters, uint32_t n_tolerated)
{
	for (uint32_t i = 1; i <= N_NODES; i++) {
		if (ring_of(i) == NULL)
			continue;
		struct ring_status s = status_of(i);

		if (s.health != RING_READY || s.n_voters != n_voters ||
		    s.n_tolerated != n_tolerated ||
		    ring_of(i)->log.n_servers != n_voters)
			return false;
	}
	return is_even();
}

/* Wait until all running nodes report these numbers, and keep doing so. */
static void expect(uint32_t n_voters, uint32_t n_tolerated)
{
	uint32_t since_ms = 0;

	for (uint32_t ms = 0; ms < since_ms + STEADY_MS; ms += 100) {
		pass(100);
		if (!is_settled(n_voters, n_tolerated))
			since_ms = ms;
		if (since_ms < SETTLE_MS)
			continue;
		struct ring_status s = status_of(pick_running());

		broken("expected %u evenly spread voters that tolerate %u, but "
		       "%u tolerate %u: %s",
		       n_voters, n_tolerated, s.n_voters, s.n_tolerated,
		       s.reason);
	}
}

static void expect_critical_zone(bool is_expected)
{
	struct ring_status s = status_of(pick_running());

	if ((s.critical_zone[0] != '\0') != is_expected)
		broken("the critical zone is '%s'", s.critical_zone);
}

static void join(uint32_t i)
{
	start(i);
	for (uint32_t ms = 0; !ring_is_shown(ring_of(i)); ms += STEP_MS) {
		if (ms > SETTLE_MS)
			broken("n%u does not join: %s", i, status_of(i).reason);
		pass(STEP_MS);
	}
}

static void join_range(uint32_t first, uint32_t last)
{
	for (uint32_t i = first; i <= last; i++)
		join(i);
}

/* ---- Scenarios ---- */

static void replace_in_turn(void)
{
	for (uint32_t i = 1; i + 3 <= N_NODES; i++) {
		join(i + 3);
		terminate(i);
		await_stops();
	}
	expect(3, 1);
}

/* The stopped node keeps its vote until its replacement has joined. */
static void stop_first(void)
{
	may_stop_late = true;
	for (uint32_t i = 1; i + 3 <= N_NODES; i++) {
		terminate(i);
		await_stops();
		join(i + 3);
	}
	expect(3, 1);
}

static void replace_together(void)
{
	for (uint32_t i = 4; i <= 6; i++)
		start(i);
	pass(300 + below(one_in(2) ? 1000 : 10000));
	for (uint32_t i = 1; i <= 3; i++)
		terminate(i);
	expect(3, 1);
}

/* The old nodes are stopped before they have heard of the new ones. */
static void replace_late(void)
{
	for (uint32_t i = 1; i <= 3; i++)
		terminate(i);
	for (uint32_t i = 4; i <= 6; i++) {
		pass(below(1000));
		start(i);
	}
	expect(3, 1);
}

static void isolate(uint32_t i, bool is_cut)
{
	for (uint32_t k = 1; k <= N_NODES; k++)
		world.cut[i][k] = world.cut[k][i] = is_cut && k != i;
	net_set();
}

/* A voter begins a term of which nobody hears, and is replaced while it is off. */
static void return_with_higher_term(void)
{
	uint32_t i = pick_running();

	while (!votes(i) || ring_of(i)->log.status.is_leader)
		i = pick_running();
	struct node *n = &world.nodes[i];

	isolate(i, true);
	pass(50);
	world.now = n;
	if (group_campaign(n->group, node_ms(n)) != 0)
		broken("n%u does not campaign", i);
	world.now = NULL;
	pass(100);
	end(i, END_POWER);
	expect(5, 2);
	isolate(i, false);
	join(i);
	expect(5, 2);
}

static void scale_in(void)
{
	for (uint32_t n = N_NODES; n > 2; n--) {
		may_stop_late = n == 3;
		terminate(pick_running());
		await_stops();
		pass(below(1000));
	}
	expect(3, 0);
}

static void lose_two(void)
{
	end(pick_running(), END_POWER);
	expect(5, 1);
	end(pick_running(), END_POWER);
	expect(is_elastic ? 3 : 5, is_elastic ? 1 : 0);
	start(pick_stopped(5));
	start(pick_stopped(5));
	expect(5, 2);
}

/* The four nodes that are left would need only the three voters that work. */
static void lose_two_of_six(void)
{
	for (unsigned n = 0; n < 2;) {
		uint32_t i = pick_running();

		if (!votes(i))
			continue;
		end(i, END_KILL);
		n++;
	}
	expect(3, 1);
}

/* Two of five voters die just before another one is stopped. */
static void stop_after_crash(void)
{
	may_stop_late = true;
	end(pick_running(), END_KILL);
	end(pick_running(), END_KILL);
	pass(below(1000));
	terminate(pick_running());
	expect(3, 0);
}

/* Some nodes lose power in the middle of a handover. */
static void restart_all(void)
{
	uint32_t gap_ms = 1U << below(13);

	may_stop_late = true;
	for (uint32_t n = 0; n < N_NODES; n++) {
		uint32_t i = pick_running();

		terminate(i);
		pass(below(gap_ms));
		if (ring_of(i) != NULL && one_in(5))
			end(i, END_POWER);
	}
	await_stops();
	for (uint32_t n = 0; n < N_NODES; n++) {
		start(pick_stopped(N_NODES));
		pass(below(gap_ms));
	}
	expect(5, 2);
}

static void lose_zone(void)
{
	uint32_t first = 1 + 3 * below(3);

	expect_critical_zone(false);
	for (uint32_t i = first; i < first + 3; i++)
		end(i, END_POWER);
	expect(5, 2);
	expect_critical_zone(true);
	join_range(first, first + 2);
	expect(5, 2);
	expect_critical_zone(false);
}

/* Zones y and z have one node each, until node 8 joins. */
static void use_three(void)
{
	expect_critical_zone(true);
	join_range(6, 7);
	expect(3, 1);
	expect_critical_zone(false);
	join(8);
	expect(5, 2);
	expect_critical_zone(false);
	end(8, END_POWER);
	expect(3, 1);
}

/* Nodes restart in random zones. The first five keep theirs, so that five voters
 * can always survive the loss of a zone. */
static void churn(void)
{
	for (unsigned round = 0; round < N_ROUNDS; round++) {
		uint32_t i = pick_running();

		if (one_in(3))
			end(i, END_KILL);
		else
			terminate(i);
		await_stops();
		pass(below(STEADY_MS));
		if (i > 5)
			zones[i] = (char)('u' + below(6));
		join(i);
	}
	expect(5, 2);
	expect_critical_zone(false);
}

static const struct scenario {
	const char *name;
	void (*run)(void);
	uint32_t n_nodes; /* at the beginning */
	bool is_elastic;
	const char *zones;
} scenarios[] = {
	{"in-turn", replace_in_turn, 3, true, ""},
	{"stop-first", stop_first, 3, true, ""},
	{"together", replace_together, 3, true, ""},
	{"late", replace_late, 3, true, ""},
	{"higher-term", return_with_higher_term, 6, false, ""},
	{"scale-in", scale_in, 9, true, "xyzxyzxyz"},
	{"lose-two", lose_two, 5, true, ""},
	{"two-of-six", lose_two_of_six, 6, true, ""},
	{"not-elastic", lose_two, 5, false, ""},
	{"one-standby", lose_two_of_six, 6, false, ""},
	{"after-crash", stop_after_crash, 5, true, ""},
	{"restart-all", restart_all, 9, true, ""},
	{"lose-zone", lose_zone, 9, false, "xxxyyyzzz"},
	{"use-three", use_three, 5, false, "xxxxxyzy"},
	{"churn", churn, 9, true, "xxyyzxxxx"},
};

static void play(uint64_t seed, const struct scenario *s)
{
	struct plan plan = nodes_plan(N_NODES);
	uint32_t n_voters = (uint32_t)least(s->n_nodes, 5);

	plan.is_timed = true;
	plan.snapshot_entries = plan.trailing_entries = 16;
	world_init(seed, &plan);
	world.is_over = true; /* no random faults */
	world.delay_us = 200 + below(5000);
	world.jitter_us = below(1000);
	net_set();
	is_elastic = s->is_elastic;
	for (size_t i = 0; s->zones[i] != '\0'; i++)
		zones[i + 1] = s->zones[i];
	join_range(1, s->n_nodes);
	expect(n_voters, n_voters / 2);
	s->run();
	world_finish();
}

int voters_main(uint64_t seed, int argc, char **argv)
{
	for (size_t i = 0; i < sizeof(scenarios) / sizeof(scenarios[0]); i++) {
		if (argc != 2 || strcmp(argv[1], scenarios[i].name) != 0)
			continue;
		if (!nodes_make_dir())
			return 1;
		play(seed, &scenarios[i]);
		remove_tree(world.dir);
		return 0;
	}
	(void)fputs("usage: sim voters SCENARIO\n", stderr);
	return EX_USAGE;
}
