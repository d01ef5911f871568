/* SPDX-License-Identifier: MIT */
/* A node that reaches a majority keeps its commands, whatever happens to
 * another node (holes 33). Each case runs ROUNDS times in one cluster, and each
 * fault strikes at a random moment between two renewals.
 *
 * The commands are judged as the verbs do it: they stop a command a fifth of
 * the setting `lease` before the node's time is over. */
#include "gossip/base/util.h"
#include "tests/unit/check.h"
#include "tests/unit/node/cluster_rig.h"

enum {
	FOLLOWER_MOVES_MS = 3000, /* a silent node's keys move within this */
	LEADER_MOVES_MS = 4000,
	LOOK_MS = 25,  /* a verb may learn of a renewal so much later */
	EXEC_MS = 300, /* a node is away for so long during its upgrade */
};

enum fault {
	STOP,
	CUT,
	DEAF,
	KILL,
	UPGRADE,
	N_FAULTS
};

static const char *const fault_names[] = {"stop", "cut", "one-way cut", "kill",
					  "upgrade"};

static const struct setup {
	const char *name;
	int n_nodes;
	uint32_t lease_ms;
	bool is_distant;
	unsigned delay_ms, loss_percent;
} setups[] = {
	{"lan", 3, 1500, false, 0, 0},
	{"lan, 40 ms, 2 % loss", 3, 1500, false, 20, 2},
	{"wan, 40 ms, 2 % loss", 3, 1500, true, 20, 2},
	{"wan, 100 ms", 3, 1500, true, 50, 0},
	{"wan, lease 10000, 400 ms, 2 % loss", 3, 10000, true, 200, 2},
	{"lan, lease 100", 3, 100, false, 0, 0},
	{"lan, 5 voters, 40 ms, 2 % loss", 5, 1500, false, 20, 2},
	{"lan, 10 nodes", 10, 1500, false, 0, 0},
};

static const struct setup *setup;
static int victim;
static uint64_t ends_ms[HOSTS_MAX]; /* as each node has said last */
static uint32_t least_left_ms;	    /* of all healthy nodes, in this round */

static void set_lease(struct ring_settings *settings)
{
	settings->lease_ms = setup->lease_ms;
}

static void turn_and_watch(void)
{
	turn();
	for (int i = 0; i < setup->n_nodes; i++) {
		const struct ring *r = hosts[i].ring;
		uint32_t keeps_ms = r != NULL ? ring_keeps_ms(r, now_ms()) : 0;

		if (keeps_ms > 0)
			ends_ms[i] = now_ms() + keeps_ms;
		uint64_t left_ms = ends_ms[i] - least(ends_ms[i], now_ms());

		if (i != victim && left_ms < least_left_ms)
			least_left_ms = (uint32_t)left_ms;
	}
}

static void watch_for(uint64_t ms)
{
	for (uint64_t end_ms = now_ms() + ms; now_ms() < end_ms;)
		turn_and_watch();
}

static bool has_moved(int from)
{
	const struct ring *r = hosts[(from + 1) % setup->n_nodes].ring;
	const struct ring_key *key = ring_find(r, hosts[from].name);

	return key->state == RING_OFFERED;
}

static void cut_off(int host, bool is_deaf, bool is_mute)
{
	for (int i = 0; i < HOSTS_MAX; i++) {
		cut[i][host] = is_deaf;
		cut[host][i] = is_mute;
	}
}

static void kill_with_herald(int host)
{
	kill_host(host);
	for (int i = 0; i < setup->n_nodes; i++)
		if (i != host)
			ring_obituary(hosts[i].ring, now_ms(),
				      hosts[host].obituary,
				      hosts[host].obituary_len);
}

/* Returns how long it took until the key of the host had moved. */
static uint64_t lose(int host, enum fault fault)
{
	uint64_t begin_ms = now_ms();

	victim = host;
	hosts[host].stopped = fault == STOP;
	cut_off(host, fault == CUT || fault == DEAF, fault == CUT);
	if (fault == KILL)
		kill_with_herald(host);
	while (!has_moved(host) && now_ms() - begin_ms < 60000)
		turn_and_watch();
	check(has_moved(host), "the key of %s moves", hosts[host].name);
	uint64_t took_ms = now_ms() - begin_ms;

	watch_for(500);
	hosts[host].stopped = false;
	cut_off(host, false, false);
	if (fault == KILL)
		start_host(host);
	watch_for(1000);
	return took_ms;
}

static void upgrade(int host)
{
	struct host *h = &hosts[host];
	uint64_t end_ms = now_ms() + 60000;

	victim = -1;
	ring_yield(h->ring, now_ms(), true);
	while ((!ring_is_at_rest(h->ring) || leader() < 0) && now_ms() < end_ms)
		turn_and_watch();
	check(ring_is_at_rest(h->ring), "%s comes to rest", h->name);
	ring_pass_on(h->ring, &h->passed);
	kill_host(host);
	watch_for(EXEC_MS);
	start_host(host);
	free(h->passed.base);
	h->passed = (struct buf){0};
	ring_tell_changes(h->ring);
	watch_for(3000);
}

/* Let the host hold the key of its name, in a cluster at peace. */
static void prepare(int host)
{
	const char *name = hosts[host].name;

	for (int tries = 0; !shows(host, name, RING_VIEW_OWNED); tries++) {
		int heir = who_shows(name, RING_VIEW_RECOVER);

		check(tries < 100, "%s gets its key", name);
		if (heir < 0)
			ask(host, RING_CLAIM, name);
		else if (ask(heir, RING_TAKE, name) == 0)
			ask(heir, RING_FINISH, name);
		run_for(100);
	}
	watch_for(1000 + check_random(&net_seed) % 1000);
}

static void wait_for_peace(void)
{
	wait_until(20, all_ready(setup->n_nodes) && leader() >= 0, "peace");
}

static void run_setup(unsigned n_rounds)
{
	uint32_t needed_ms = setup->lease_ms / 5 + LOOK_MS;
	uint32_t least_ms = UINT32_MAX;
	uint64_t moved_ms[2] = {0, 0}; /* at most: a follower's, the leader's */
	unsigned n_lost = 0;

	is_distant = setup->is_distant;
	new_cluster(setup->n_nodes, RING_CLAIMS_ANY);
	run_for(8000); /* until all voters are chosen */
	delay_least_ms = setup->delay_ms;
	resend_percent = setup->loss_percent;
	for (unsigned round = 0; round < n_rounds * 2 * N_FAULTS; round++) {
		enum fault fault = round / 2 % N_FAULTS;
		bool is_leader = round % 2 == 1;

		wait_for_peace();
		int host = is_leader ? leader() : follower();

		prepare(host);
		is_leader = host == leader();
		least_left_ms = UINT32_MAX;
		uint64_t took_ms = 0;

		if (fault == UPGRADE)
			upgrade(host);
		else
			took_ms = lose(host, fault);
		if (fault != DEAF && /* such a node is not silent */
		    took_ms > moved_ms[is_leader])
			moved_ms[is_leader] = took_ms;
		least_ms = (uint32_t)least(least_ms, least_left_ms);
		if (least_left_ms > needed_ms)
			continue;
		n_lost++;
		printf("# round %u, %s of %s: only %u ms were left\n", round,
		       fault_names[fault], is_leader ? "the leader" : "another",
		       least_left_ms);
	}
	printf("# %s: commands stopped in %u of %u rounds; %u ms left, %u "
	       "needed; keys moved within %" PRIu64 " ms, the leader's %" PRIu64
	       "\n",
	       setup->name, n_lost, n_rounds * 2 * N_FAULTS, least_ms,
	       needed_ms, moved_ms[0], moved_ms[1]);
	check_int(n_lost, 0);
	if (setup->delay_ms == 0) {
		check(moved_ms[0] <= FOLLOWER_MOVES_MS, "keys move in time");
		check(moved_ms[1] <= LEADER_MOVES_MS, "the leader's, too");
	}
	ok("holes 33: %s: no healthy node loses a command", setup->name);
	end_cluster();
}

static void test_setups(void)
{
	const char *rounds = getenv("ROUNDS");

	tune = set_lease;
	op_timeout_ms = 5000;
	for (size_t i = 0; i < sizeof(setups) / sizeof(setups[0]); i++) {
		setup = &setups[i];
		run_setup(rounds != NULL ? strtoul(rounds, NULL, 10)
					 : check_times(2));
	}
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {test_setups};

	run_tests(seed, tests, 1);
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
