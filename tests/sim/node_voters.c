/* SPDX-License-Identifier: MIT */
/* sim voters SCENARIO
 *
 * Start and stop whole nodes, and check the choice of voters with --elastic and
 * --zone (holes 39, 40), and when new nodes are ready (holes 42). The seed picks the
 * nodes and the timing. The table at the end lists the scenarios. The exit status is
 * 1 if a check failed. */
#include "tests/sim/node_voters.h"

#include <stdio.h>
#include <string.h>
#include <sysexits.h>

#include "gossip/base/util.h"
#include "ring/leader/role.h"
#include "tests/sim/node.h"
#include "tests/sim/node_stall.h"

#define MS	   UINT64_C(1000)
#define STEP_MS	   5
#define SETTLE_MS  60000
#define STEADY_MS  12000 /* longer than any delay of role.c */
#define N_NODES	   9
#define N_ROUNDS   8
#define PROMPT_MS  3500	 /* to reconnect, but not for a new node to settle */
#define REPLACE_MS 15000 /* to detect a dead voter, and to replace it */
#define WAIT_MS	   30000 /* the longest wait for a vote */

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

		if (s.health != RING_READY || s.awaits_vote ||
		    s.n_voters != n_voters || s.n_tolerated != n_tolerated ||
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

static void await_lease(uint32_t i)
{
	for (uint32_t ms = 0; !ring_is_shown(ring_of(i)); ms += STEP_MS) {
		if (ms > SETTLE_MS)
			broken("n%u does not join: %s", i, status_of(i).reason);
		pass(STEP_MS);
	}
}

static void join(uint32_t i)
{
	start(i);
	await_lease(i);
}

/* Wait until a node that serves is ready. */
static void await_ready(uint32_t i, uint32_t limit_ms)
{
	await_lease(i);
	for (uint32_t ms = 0; status_of(i).awaits_vote; ms += STEP_MS) {
		if (ms >= limit_ms)
			broken("n%u is not ready after %u ms: %s", i, ms,
			       status_of(i).reason);
		pass(STEP_MS);
	}
}

static void await_redundancy(uint32_t i)
{
	await_ready(i, REPLACE_MS);
	if (status_of(i).n_tolerated == 0)
		broken("n%u is ready too early: %s", i, status_of(i).reason);
}

static void await_vote(uint32_t i, uint32_t limit_ms)
{
	await_ready(i, limit_ms);
	if (!votes(i))
		broken("n%u is ready, but has no vote", i);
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

/* A voter of five waits for a standby that has not offered itself yet. */
static void retire_one_of_five(void)
{
	uint32_t i = pick_running();

	while (!votes(i))
		i = pick_running();
	terminate(i);
	await_stops();
	for (uint32_t k = 1; k <= N_NODES; k++)
		if (votes(k) && status_of(k).n_voters < 5)
			broken("n%u has stopped before it was replaced", i);
	join(i);
}

static void keep_five(void)
{
	for (unsigned round = 0; round < N_ROUNDS; round++) {
		retire_one_of_five();
		pass(below(2000));
	}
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

static uint32_t pick_follower(void)
{
	for (;;) {
		uint32_t i = pick_running();

		if (!ring_of(i)->log.status.is_leader)
			return i;
	}
}

/* The same after a power failure, which the leader has not confirmed yet. */
static void stop_after_power(void)
{
	may_stop_late = true;
	end(pick_follower(), END_POWER);
	end(pick_follower(), END_POWER);
	pass(500 + below(500));
	terminate(pick_follower());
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

/* Make the leader n give or take a vote. Returns whether it has begun to. */
static bool change_vote(struct node *n)
{
	const struct ring *r = n->ring;
	struct group_server s =
		r->log.servers[below((uint32_t)r->log.n_servers)];
	bool demotes = s.role == RING_ROLE_VOTER && r->log.n_voters > 4;

	/* A promotion would wait for a server that cannot be reached. */
	if (r->log.status.is_changing ||
	    net_is_cut(n->number, number_of(&s.node)))
		return false;
	world.now = n;
	int rc = group_change(n->group, node_ms(n),
			      demotes ? GROUP_TO_STANDBY : GROUP_TO_VOTER,
			      s.server, NULL);

	node_turn(n);
	world.now = NULL;
	return rc == 0;
}

/* Begin a change as soon as a leader accepts one, and return that leader. */
static uint32_t change_at_once(void)
{
	uint64_t end_us = world.sim.now_us + SETTLE_MS * MS;

	while (world.sim.now_us < end_us) {
		for (uint32_t i = 1; i <= N_NODES; i++)
			if (ring_of(i) != NULL &&
			    ring_of(i)->log.status.is_leader &&
			    change_vote(&world.nodes[i]))
				return i;
		world_run(world.sim.now_us + MS / 10);
	}
	broken("no leader accepts a change of the voters");
}

/* Connect only the nodes that are both in the set of bits, or both outside it. */
static void partition(uint32_t side)
{
	for (uint32_t i = 1; i <= N_NODES; i++)
		for (uint32_t k = 1; k <= N_NODES; k++)
			world.cut[i][k] =
				((side >> i) & 1U) != ((side >> k) & 1U);
	net_set();
}

/* The voters change several times in a row. The last change reaches only one
 * follower, which may have missed the others. */
static void roll_back(void)
{
	for (unsigned round = 0; round < N_ROUNDS; round++) {
		uint32_t follower = pick_follower();

		isolate(follower, one_in(2));
		pass(1000);
		for (uint32_t n = 1 + below(8); n > 0; n--)
			change_at_once();
		partition(1U << change_at_once() | 1U << follower);
		pass(2000);
		partition(0);
		expect(5, 2);
	}
}

/* ---- Scenarios of new nodes ---- */

static enum end any_end(void)
{
	static const enum end ends[] = {END_TERM, END_KILL, END_POWER};

	return ends[below(3)];
}

/* Often the next machine starts before the death of the last one is known. */
static void pass_rebuild_time(void)
{
	pass(one_in(2) ? 0 : below(15000));
}

/* Rebuild each of three machines twice, as soon as the one before is ready. */
static void rebuild_in_turn(bool loses_identity, uint32_t limit_ms)
{
	for (uint32_t round = 0; round < 6; round++) {
		uint32_t i = 1 + round % 3;

		end(i, any_end());
		pass_rebuild_time();
		node_wipe(&world.nodes[i], loses_identity);
		start(i);
		await_vote(i, limit_ms);
	}
	expect(3, 1);
}

static void rebuild(void)
{
	rebuild_in_turn(true, PROMPT_MS);
}

static void lose_logs(void)
{
	rebuild_in_turn(false, REPLACE_MS);
}

/* Five voters are rebuilt in pairs. */
static void rebuild_pairs(void)
{
	for (uint32_t round = 0; round < 5; round++) {
		uint32_t pair[] = {1 + 2 * round % 5, 1 + (2 * round + 1) % 5};

		for (size_t k = 0; k < 2; k++)
			end(pair[k], any_end());
		for (size_t k = 0; k < 2; k++) {
			pass_rebuild_time();
			node_wipe(&world.nodes[pair[k]], true);
			start(pair[k]);
		}
		for (size_t k = 0; k < 2; k++)
			await_vote(pair[k], PROMPT_MS);
	}
	expect(5, 2);
}

/* The replacements have other names, so they can join before a power failure is
 * confirmed. It must be suspected, though. */
static void rename_in_turn(void)
{
	for (uint32_t i = 1; i + 3 <= N_NODES; i++) {
		struct gossip_id id = id_of(i);
		enum end how = any_end();

		end(i, how);
		while (how == END_POWER &&
		       member_find(ring_of(i + 1), &id)->state == MEMBER_ALIVE)
			pass(STEP_MS);
		pass_rebuild_time();
		start(i + 3);
		await_vote(i + 3, REPLACE_MS);
	}
	expect(3, 1);
}

/* The wait ends if another node gets the vote, or if the voter returns. */
static void need_no_vote(void)
{
	end(1, END_KILL);
	pass(6000);
	world.nodes[5].weight = 200; /* The leader prefers n4. */
	start(5);
	await_redundancy(5);
	end(5, END_KILL);
	end(2, END_KILL);
	join(6);
	join(2);
	await_ready(6, PROMPT_MS);
	expect(3, 1);
}

/* With two of five voters dead, one new node leads to three voters. */
static void shrink_for_newcomer(void)
{
	end(1, END_KILL);
	end(2, END_KILL);
	start(6);
	await_redundancy(6);
}

/* Nobody waits in a healthy cluster, nor after a restart, nor as a client. */
static void never_wait(void)
{
	start(4);
	await_ready(4, 0);
	pass(1000);
	end(4, any_end());
	end(1 + below(3), END_KILL);
	pass(3000);
	start(4);
	await_ready(4, 0);
	world.nodes[5].is_client = true;
	start(5);
	await_ready(5, 0);
}

/* The second node of a cluster does not wait for a third, which votes at once. */
static void grow(void)
{
	start(2);
	await_ready(2, 0);
	expect(2, 0);
	start(3);
	await_vote(3, 200);
}

/* A voter that restarts within a few seconds is not replaced. */
static void restart_voter(void)
{
	end(1, any_end());
	pass(8000);
	join(1);
	if (!votes(1) || votes(4))
		broken("n1 has lost its vote");
}

/* A node whose first start has ended before it joined is still new. */
static void start_twice(void)
{
	end(1, END_KILL);
	start(4);
	pass(100);
	end(4, END_KILL);
	start(4);
	await_vote(4, REPLACE_MS);
}

/* A retiring node never gets the vote. It serves while it waits. */
static void wait_in_vain(void)
{
	end(1, END_KILL);
	start(4);
	ring_retire(ring_of(4), node_ms(&world.nodes[4]));
	await_lease(4);
	pass(WAIT_MS - 1000);
	if (!status_of(4).awaits_vote || status_of(4).health != RING_READY)
		broken("n4 does not serve and wait: %s", status_of(4).reason);
	await_ready(4, 1100);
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
	{"keep-five", keep_five, 9, true, ""},
	{"lose-two", lose_two, 5, true, ""},
	{"two-of-six", lose_two_of_six, 6, true, ""},
	{"not-elastic", lose_two, 5, false, ""},
	{"one-standby", lose_two_of_six, 6, false, ""},
	{"after-crash", stop_after_crash, 5, true, ""},
	{"after-power", stop_after_power, 5, true, ""},
	{"restart-all", restart_all, 9, true, ""},
	{"lose-zone", lose_zone, 9, false, "xxxyyyzzz"},
	{"use-three", use_three, 5, false, "xxxxxyzy"},
	{"churn", churn, 9, true, "xxyyzxxxx"},
	{"rollback", roll_back, 5, false, ""},
	{"rebuild", rebuild, 3, false, ""},
	{"rebuild-pairs", rebuild_pairs, 5, false, ""},
	{"lose-logs", lose_logs, 3, false, ""},
	{"rename", rename_in_turn, 3, false, ""},
	{"start-twice", start_twice, 3, false, ""},
	{"restart", restart_voter, 4, false, ""},
	{"grow", grow, 1, false, ""},
	{"no-vote", need_no_vote, 4, false, ""},
	{"shrink", shrink_for_newcomer, 5, false, ""},
	{"never-wait", never_wait, 3, false, ""},
	{"in-vain", wait_in_vain, 3, true, ""},
};

static void play(uint64_t seed, const struct scenario *s)
{
	struct plan plan = nodes_plan(N_NODES);
	uint32_t n_voters = role_target(s->n_nodes);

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
		return 0;
	}
	(void)fputs("usage: sim voters SCENARIO\n", stderr);
	return EX_USAGE;
}
