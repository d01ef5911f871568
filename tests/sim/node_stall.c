/* SPDX-License-Identifier: MIT */
/* sim stall SCENARIO
 *
 * Let a voter stop storing the log, and check that all nodes report it and that a
 * standby replaces it (holes 36). Other scenarios check that a healthy voter is
 * never blamed. The table at the end lists them.
 *
 * Standard output has the seconds that each step took. The exit status is 1 if a
 * check failed. */
#include "tests/sim/node_stall.h"

#include <stdio.h>
#include <string.h>
#include <sysexits.h>

#include "tests/sim/node.h"

#define MS	UINT64_C(1000)
#define SECOND	(1000 * MS)
#define STEP_US (20 * MS)
#define HOUR_US (3600 * SECOND)
#define EARLIEST_S                                                             \
	9 /* no voter is blamed sooner; clocks have different rates */
#define LATEST_S     16
#define N_LARGE_KEYS 200
#define N_BURST	     400
#define EVICTED_S    40
#define WATCH_S	     90

enum fault {
	FAULT_NONE,
	FAULT_EIO,
	FAULT_HANG,
	FAULT_FULL,
	FAULT_TCP
};

static const enum ring_stall causes[] = {[FAULT_EIO] = RING_STALL_FAILED,
					 [FAULT_HANG] = RING_STALL_HUNG,
					 [FAULT_FULL] = RING_STALL_FULL,
					 [FAULT_TCP] = RING_STALL_SILENT};

static enum fault faults[NODES_MAX + 1]; /* by node number */
static struct node *victim;

/* ---- Faults ---- */

static bool is_udp_cut(uint32_t from, uint32_t to)
{
	(void)from;
	(void)to;
	return false;
}

static void spoil(struct node *n, enum fault fault)
{
	faults[n->number] = fault;
	if (fault == FAULT_EIO)
		n->files.eio_at = n->files.n_steps + 1;
	if (fault == FAULT_HANG)
		n->disk_hangs[0] = n->disk_hangs[1] =
			world.sim.now_us + HOUR_US;
	n->files.is_full = fault == FAULT_FULL;
	if (fault != FAULT_TCP)
		return;
	world.sim.is_cut = is_udp_cut;
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		world.cut[i][n->number] = world.cut[n->number][i] =
			i != n->number;
}

static void set_flush_us(uint64_t us)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		world.nodes[i].disk_us[0] = (uint32_t)us;
}

/* ---- Observing the cluster ---- */

static bool is_healthy(const struct node *n)
{
	return n->ring != NULL && faults[n->number] == FAULT_NONE;
}

static struct node *find_leader(void)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		if (world.nodes[i].ring != NULL &&
		    world.nodes[i].ring->log.status.is_leader)
			return &world.nodes[i];
	return NULL;
}

static struct node *find_follower(enum ring_role role)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		struct node *n = &world.nodes[i];

		if (is_healthy(n) && n != find_leader() &&
		    n->ring->log.status.role == role)
			return n;
	}
	broken("no follower has the role %d", (int)role);
}

static uint32_t index_of(const struct node *n, const struct node *other)
{
	struct gossip_id id = id_of(other->number);

	return machine_find_node(n->ring->keys, &id);
}

static struct ring_status status_of(const struct node *n)
{
	struct ring_status status;

	ring_status(n->ring, &status);
	return status;
}

static enum ring_stall verdict_of(const struct node *n,
				  const struct node *other)
{
	return ring_node_stall(n->ring, index_of(n, other));
}

static bool holds_on_all(bool (*holds)(const struct node *n))
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		if (is_healthy(&world.nodes[i]) && !holds(&world.nodes[i]))
			return false;
	return true;
}

static bool blames_no_healthy_node(const struct node *n)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		if (is_healthy(&world.nodes[i]) &&
		    verdict_of(n, &world.nodes[i]) != RING_STALL_NONE)
			return false;
	return true;
}

static bool blames_victim(const struct node *n)
{
	return verdict_of(n, victim) != RING_STALL_NONE;
}

static bool names_cause(const struct node *n)
{
	return verdict_of(n, victim) == causes[faults[victim->number]] &&
	       status_of(n).n_tolerated == status_of(n).n_voters / 2 - 1;
}

static bool has_victim_as_voter(const struct node *n)
{
	return ring_node_role(n->ring, index_of(n, victim)) == RING_ROLE_VOTER;
}

static bool is_redundant(const struct node *n)
{
	return status_of(n).n_tolerated == (world.plan.n_nodes < 5 ? 1 : 2);
}

static bool has_replaced_victim(const struct node *n)
{
	return !has_victim_as_voter(n) && is_redundant(n);
}

/* ---- Running ---- */

void stall_append(void)
{
	struct node *n = find_leader();
	struct buf b = {0};

	if (n == NULL || n->state != NODE_UP ||
	    n->ring->log.in_flight >= IN_FLIGHT_MAX)
		return;
	struct ring *r = n->ring;
	size_t i = r->output.n_messages;

	world.now = n;
	r->now_ms = node_ms(n);
	ring_begin_entry(n->ring, &b);
	(void)ring_propose(n->ring, &b); /* refused during a handover */
	free(b.base);
	/* The next run of the ring would discard these messages. */
	for (; i < r->output.n_messages; i++)
		net_send(n, &r->output.messages[i],
			 r->output.bytes.base + r->output.messages[i].at);
	node_turn(n);
	world.now = NULL;
}

static void burst(void)
{
	for (unsigned i = 0; i < N_BURST; i++) {
		for (unsigned k = 0; k < IN_FLIGHT_MAX; k++)
			stall_append();
		world_run(world.sim.now_us + MS);
	}
}

static void on_claimed(struct ring_request *req)
{
	if (req->rc != 0)
		broken("a claim has failed: %d", req->rc);
}

static void claim_large_key(struct node *n, unsigned number)
{
	static const char note[60000];
	char name[16];
	struct ring_op op = {.type = RING_CLAIM,
			     .name = name,
			     .note = note,
			     .note_len = sizeof(note)};
	struct ring_request req = {.ops = &op, .n_ops = 1, .cb = on_claimed};

	(void)snprintf(name, sizeof(name), "k%u", number);
	world.now = n;
	if (work_ask(n, &req) == NULL)
		broken("a claim is refused: %d", req.rc);
	node_turn(n);
	world.now = NULL;
	while (!req.is_answered)
		world_run(world.sim.now_us + MS);
}

static void step(bool is_busy)
{
	if (is_busy && one_in(10))
		stall_append();
	world_run(world.sim.now_us + STEP_US);
	if (!holds_on_all(blames_no_healthy_node))
		broken("a healthy voter is reported as stalled");
}

static void await(bool (*holds)(const struct node *n), uint64_t most_s,
		  const char *what)
{
	uint64_t begin_us = world.sim.now_us;

	while (!holds_on_all(holds)) {
		if (world.sim.now_us > begin_us + most_s * SECOND)
			broken("waited in vain until %s", what);
		step(false);
	}
	printf("%.1f s until %s\n",
	       (double)(world.sim.now_us - begin_us) / SECOND, what);
}

static void watch(bool (*holds)(const struct node *n), uint64_t seconds,
		  bool is_busy, const char *what)
{
	uint64_t end_us = world.sim.now_us + seconds * SECOND;

	while (world.sim.now_us < end_us) {
		step(is_busy);
		if (!holds_on_all(holds))
			broken("it is no longer true that %s", what);
	}
}

/* A node with a full disk can still use the rest of its log segments. */
static void fill_log(const struct node *n)
{
	unsigned number = 0;

	while (!n->ring->log.status.full)
		claim_large_key(find_leader(), number++);
	claim_large_key(find_leader(), number++);
	claim_large_key(find_leader(), number);
}

/* After a single entry the ring is idle again. */
static void begin_fault(struct node *n, enum fault fault)
{
	await(is_redundant, LATEST_S, "the ring is redundant");
	victim = n;
	spoil(n, fault);
	if (fault == FAULT_FULL)
		fill_log(n);
	stall_append();
	watch(has_victim_as_voter, EARLIEST_S, false, "the victim votes");
}

/* ---- Scenarios ---- */

static void replace(struct node *n, enum fault fault)
{
	begin_fault(n, fault);
	await(has_replaced_victim, LATEST_S - EARLIEST_S, "it is replaced");
	watch(has_replaced_victim, LATEST_S, true, "it is replaced");
	for (uint32_t i = status_of(find_leader()).n_tolerated; i > 0; i--)
		node_end(find_follower(RING_ROLE_VOTER), END_KILL);
	uint64_t index = status_of(find_leader()).index;

	watch(blames_no_healthy_node, 3, true, "all is well");
	if (find_leader() == NULL || status_of(find_leader()).index == index)
		broken("the ring does not tolerate what it reported");
}

static void replace_follower(enum fault fault)
{
	replace(find_follower(RING_ROLE_VOTER), fault);
}

static void replace_leader(enum fault fault)
{
	replace(find_leader(), fault);
}

/* Without a standby the voter stays, and even a new leader goes on reporting it. */
static void report(enum fault fault)
{
	begin_fault(find_follower(RING_ROLE_VOTER), fault);
	await(names_cause, LATEST_S - EARLIEST_S, "all name the cause");
	watch(names_cause, LATEST_S, true, "all name the cause");
	struct node *former = find_leader();

	world.now = former;
	if (group_transfer(former->group, node_ms(former),
			   group_server_id(
				   find_follower(RING_ROLE_VOTER)->group)) != 0)
		broken("the leader does not hand over");
	world.now = NULL;
	watch(blames_victim, LATEST_S, false, "all report the victim");
	if (find_leader() == former)
		broken("the leader has not changed");
}

static void recover(enum fault fault)
{
	report(fault);
	memset(world.cut, 0, sizeof(world.cut));
	victim->files.is_full = false;
	await(is_redundant, LATEST_S, "it counts again");
}

/* A standby that cannot store entries either is no replacement. */
static void spoil_standby(enum fault fault)
{
	struct node *standby = find_follower(RING_ROLE_NONE);

	begin_fault(find_follower(RING_ROLE_VOTER), FAULT_HANG);
	spoil(standby, fault);
	await(blames_victim, LATEST_S, "all report the victim");
	watch(has_victim_as_voter, WATCH_S, false, "the victim votes");
}

static bool has_caught_up(const struct node *n)
{
	return status_of(n).index == status_of(find_leader()).index;
}

/* A node whose disk hangs commits only a few entries per message. Those that read
 * the log from it fall behind in a burst, and must find another source. */
static void spoil_feeder(enum fault fault)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		struct node *n = &world.nodes[i];

		if (n->ring->log.status.role == RING_ROLE_NONE &&
		    group_reader(n->group, 0) != NULL)
			victim = n;
	}
	if (victim == NULL)
		broken("no standby relays the log");
	spoil(victim, fault);
	burst();
	await(has_caught_up, LATEST_S, "all others have the log");
}

static bool has_same_voters(const struct node *n)
{
	static uint64_t first;
	uint64_t sum = 0;

	for (size_t i = 0; i < n->ring->log.n_servers; i++)
		sum += n->ring->log.servers[i].server;
	if (first == 0)
		first = sum;
	return sum == first && !n->ring->log.status.is_lagging;
}

static void stay_idle(enum fault fault)
{
	uint64_t index = status_of(find_leader()).index;

	(void)fault;
	watch(has_same_voters, WATCH_S, false, "the voters are the same");
	if (status_of(find_leader()).index != index)
		broken("an idle ring appends entries");
}

/* A flush takes from half to one and a half of the given time. */
static void slow_down(enum fault fault)
{
	static const uint64_t flush_ms[] = {300, 3000, 15000, 40000};

	(void)fault;
	for (size_t i = 0; i < sizeof(flush_ms) / sizeof(flush_ms[0]); i++) {
		set_flush_us(flush_ms[i] * MS);
		watch(has_same_voters, WATCH_S, true,
		      "the voters are the same");
	}
}

static bool is_victim_receiving(const struct node *n)
{
	(void)n;
	return victim->ring->log.status.is_receiving &&
	       !victim->ring->log.status.is_lagging;
}

/* A voter misses so much during a short restart that it needs a snapshot, which its
 * disk stores slowly. */
static void send_snapshot(enum fault fault)
{
	(void)fault;
	victim = find_follower(RING_ROLE_VOTER);
	node_end(victim, END_KILL);
	watch(blames_no_healthy_node, 3, false, "all is well");
	for (unsigned i = 0; i < N_LARGE_KEYS; i++)
		claim_large_key(find_leader(), i);
	victim->disk_us[1] = 4 * SECOND;
	node_start(victim);
	await(is_victim_receiving, LATEST_S, "it receives a snapshot");
	watch(is_victim_receiving, 25, true, "it receives a snapshot");
}

static bool has_victim_up(const struct node *n)
{
	return ring_node(n->ring, index_of(n, victim))->up;
}

static bool has_evicted_victim(const struct node *n)
{
	return !has_victim_up(n) && !ring_is_shown(victim->ring) &&
	       ring_own_stall(victim->ring) == causes[faults[victim->number]];
}

static bool has_victim_working(const struct node *n)
{
	return has_victim_up(n) && ring_is_shown(victim->ring);
}

/* A node that cannot follow the log is down until its disk works (holes 37). */
static void evict(enum fault fault)
{
	victim = find_follower(world.plan.n_nodes > 5 ? RING_ROLE_NONE
						      : RING_ROLE_VOTER);
	spoil(victim, fault);
	if (fault == FAULT_FULL)
		fill_log(victim);
	else
		victim->disk_hangs[0] = victim->disk_hangs[1] =
			world.sim.now_us + WATCH_S * SECOND;
	burst();
	await(has_evicted_victim, EVICTED_S, "it is down");
	watch(has_evicted_victim, EVICTED_S, true, "it is down");
	victim->files.is_full = false;
	await(has_victim_working, EVICTED_S, "it works again");
}

/* The leader stops accepting changes before any write has to wait for room. */
static void evict_full_leader(enum fault fault)
{
	struct node *other = find_follower(RING_ROLE_VOTER);

	victim = find_leader();
	spoil(victim, fault);
	for (unsigned i = 0; !victim->ring->log.status.full; i++)
		claim_large_key(other, i);
	await(has_evicted_victim, EVICTED_S, "it is down");
}

static void spare_slow_disk(enum fault fault)
{
	victim = find_follower(RING_ROLE_VOTER);
	faults[victim->number] = fault; /* It may be reported as a voter. */
	victim->disk_us[0] = 12 * SECOND;
	burst();
	watch(has_victim_working, WATCH_S, true, "it has its lease");
}

static void spare_in_quiet_ring(enum fault fault)
{
	begin_fault(find_follower(RING_ROLE_VOTER), fault);
	watch(has_victim_working, WATCH_S, false, "it has its lease");
}

static bool should_forget(const struct node *n)
{
	return status_of(n).n_tolerated == 0 && status_of(n).would_forget_help;
}

static bool tolerates_one(const struct node *n)
{
	return status_of(n).n_tolerated == 1 && !status_of(n).would_forget_help;
}

static void shrink(enum fault fault)
{
	(void)fault;
	await(is_redundant, LATEST_S, "two failures are tolerated");
	node_end(find_follower(RING_ROLE_VOTER), END_TERM);
	await(tolerates_one, LATEST_S, "one is");
	watch(tolerates_one, LATEST_S, true, "one is");
	node_end(find_follower(RING_ROLE_VOTER), END_TERM);
	await(should_forget, LATEST_S, "none is");
	watch(should_forget, LATEST_S, true, "none is");
}

static const struct scenario {
	const char *name;
	void (*run)(enum fault fault);
	uint32_t n_nodes;
	enum fault fault;
} scenarios[] = {
	{"eio", replace_follower, 4, FAULT_EIO},
	{"hang", replace_follower, 4, FAULT_HANG},
	{"full", replace_follower, 4, FAULT_FULL},
	{"tcp", replace_follower, 4, FAULT_TCP},
	{"many-hang", replace_follower, 40, FAULT_HANG},
	{"leader-eio", replace_leader, 4, FAULT_EIO},
	{"leader-hang", replace_leader, 4, FAULT_HANG},
	{"leader-tcp", replace_leader, 4, FAULT_TCP},
	{"report-eio", report, 3, FAULT_EIO},
	{"report-hang", report, 5, FAULT_HANG},
	{"recover-full", recover, 3, FAULT_FULL},
	{"recover-tcp", recover, 3, FAULT_TCP},
	{"standby-eio", spoil_standby, 4, FAULT_EIO},
	{"standby-hang", spoil_standby, 4, FAULT_HANG},
	{"feeder-hang", spoil_feeder, 60, FAULT_HANG},
	{"evict-hang", evict, 3, FAULT_HANG},
	{"evict-full", evict, 4, FAULT_FULL},
	{"evict-standby", evict, 6, FAULT_HANG},
	{"evict-leader", evict_full_leader, 3, FAULT_FULL},
	{"spare-slow", spare_slow_disk, 3, FAULT_HANG},
	{"spare-quiet", spare_in_quiet_ring, 3, FAULT_HANG},
	{"idle", stay_idle, 4, FAULT_NONE},
	{"slow", slow_down, 4, FAULT_NONE},
	{"snapshot", send_snapshot, 3, FAULT_NONE},
	{"shrink", shrink, 5, FAULT_NONE},
};

int stall_main(uint64_t seed, int argc, char **argv)
{
	for (size_t i = 0; i < sizeof(scenarios) / sizeof(scenarios[0]); i++) {
		const struct scenario *s = &scenarios[i];

		if (argc != 2 || strcmp(argv[1], s->name) != 0)
			continue;
		if (!nodes_make_dir())
			return 1;
		reach_begin(seed, s->n_nodes);
		s->run(s->fault);
		world_finish();
		return 0;
	}
	(void)fputs("usage: sim stall SCENARIO\n", stderr);
	return EX_USAGE;
}
