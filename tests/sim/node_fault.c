/* SPDX-License-Identifier: MIT */
/* The parameters of a run, and its faults. Each seed draws its settings and its
 * families of faults, so that some runs have all of them at once, and others a
 * few of them for long.
 *
 * The faults stay within what the cluster promises to survive: a state is lost
 * only while a majority of the voters has it, one at a time, and the last node
 * does not leave. */
#include "tests/sim/node.h"

#include <stdlib.h>
#include <string.h>

#define SECOND 1000000u
#define MS     1000u

static bool is_drawn(unsigned family)
{
	return world.plan.families >> family & 1;
}

static unsigned n_families(void)
{
	return world.has_queues ? FAMILY_N : FAMILY_UPGRADE;
}

static uint32_t one_of(const uint32_t *values, uint32_t n)
{
	return values[below(n)];
}
#define ONE_OF(...)                                                            \
	one_of((const uint32_t[]){__VA_ARGS__},                                \
	       sizeof((const uint32_t[]){__VA_ARGS__}) / sizeof(uint32_t))

void faults_plan(void)
{
	struct plan *p = &world.plan;

	*p = (struct plan){
		.n_nodes = ONE_OF(1, 2, 3, 3, 3, 3, 3, 4, 5, 5, 7),
		.faults_us = 40 * SECOND,
		.families =
			below(1u << n_families()) & below(1u << n_families()),
		.is_calm = one_in(2),
		.op_timeout_ms = ONE_OF(1500, 3000, 5000),
		.snapshot_entries = ONE_OF(8, 32, 100, 500, 8192),
		.trailing_entries = ONE_OF(1, 8, 64, 1024),
		.segment_bytes = ONE_OF(16384, 32768, 65536, 262144),
		.n_names = ONE_OF(3, 10, 40),
		.think_us = ONE_OF(10, 20, 60, 200) * MS,
		.fault_us = ONE_OF(200, 500, 1500, 4000) * MS,
		.fan_bits = ONE_OF(0, 1, 1),
	};
	p->families |= 1u << below(n_families());
	p->settings = (struct ring_settings){
		.vnodes = ONE_OF(16, 64, 256),
		.claims = below(2),
		.lease_ms = ONE_OF(400, 800, 1500, 1500),
		.calm_ms = ONE_OF(50, 200, 500, 500),
		.max_attempts = ONE_OF(1, 3, 5),
		.handover_timeout_ms = ONE_OF(0, 0, 500, 3000),
		.keep_s = ONE_OF(0, 1, 5, 604800),
	};
	if (world.is_elastic) {
		p->n_nodes = ONE_OF(3, 4, 5, 5, 6, 7);
		p->families |= 1u << FAMILY_KILL;
	}
	if (world.checks_liveness) {
		p->n_nodes = ONE_OF(3, 3, 3, 4, 5, 7);
		p->faults_us = 25 * SECOND;
		p->is_calm = true;
		p->settings.max_attempts = 5;
	}
	world.delay_us = ONE_OF(100, 500, 2000);
	world.jitter_us = ONE_OF(0, 200, 3000);
	if (world.is_slow) {
		world.bandwidth = ONE_OF(250000, 625000, 2500000);
		/* The lowest is less than ringfs requires, and too little for a large cluster. */
		if (p->n_nodes > 3)
			world.bandwidth = most(world.bandwidth, 625000);
		world.disk_bandwidth = ONE_OF(0, 5000000);
	}
}

/* ---- Choice of a node ---- */

/* Get a random node. In a fleet it is mostly one that feeds others the log, for
 * on the other nodes little depends. */
static struct node *any(void)
{
	unsigned tries = world.plan.n_nodes > FLEET ? 8 : 1;
	struct node *n;

	do
		n = &world.nodes[1 + below(world.plan.n_nodes)];
	while (--tries > 0 && (n->group == NULL || !group_feeds(n->group)));
	return n;
}

/* Get the node that a cut separates from n: in a fleet the one that feeds n. */
static struct node *any_other_end(const struct node *n)
{
	struct node *other = any();

	if (world.plan.n_nodes > FLEET && n->ring != NULL &&
	    n->ring->log.status.is_fed)
		other = &world.nodes[number_of(&n->ring->log.status.feeder)];
	return other->number > 0 ? other : any();
}

/* Usually keep a majority; without one, little happens but waiting. */
static bool may_lose_one(void)
{
	unsigned n = 0;

	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		n += world.nodes[i].state == NODE_UP;
	return 2 * (n - 1) > world.plan.n_nodes || one_in(6);
}

static enum ring_health health(const struct node *n)
{
	return n->state == NODE_UP ? ring_health(n->ring) : RING_FAILED;
}

static bool all_ready(void)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		if (health(&world.nodes[i]) != RING_READY)
			return false;
	return true;
}

/* True if every server of the configuration exists, and all of them know of it. */
static bool all_serve(void)
{
	const struct ring *r = world.nodes[1].ring;
	unsigned n = 0;

	for (size_t i = 0; r != NULL && i < r->log.n_servers; i++) {
		uint32_t number = number_of(&r->log.servers[i].node);

		if (number == 0 || world.nodes[number].group == NULL ||
		    group_server_id(world.nodes[number].group) !=
			    r->log.servers[i].server ||
		    world.nodes[number].ring->log.n_voters < 3)
			return false;
		n += r->log.servers[i].role == RING_ROLE_VOTER;
	}
	return n >= 3;
}

static void start_in(struct node *n, uint64_t us)
{
	post((struct event){.kind = EVENT_START, .node = n->number}, us);
}

static uint64_t soon(void)
{
	return (uint64_t)ONE_OF(5, 100, 1000, 3000, 8000) * MS / 2 +
	       below(1000 * MS);
}

/* ---- Faults ---- */

static void kill_one(struct node *n)
{
	static const enum end ends[] = {END_TERM, END_KILL, END_KILL, END_BOTH};

	if (n->state == NODE_OFF || !may_lose_one())
		return;
	if (world.is_elastic && n->retire_us == 0 && !n->is_leaving &&
	    !one_in(3)) {
		node_retire(n);
		return;
	}
	enum end end = ends[below(4)];

	if (n->state == NODE_STOPPED && end == END_TERM)
		end = END_KILL;
	node_end(n, end);
	start_in(n, soon());
}

static void power_one(struct node *n)
{
	if (n->state == NODE_OFF || !may_lose_one())
		return;
	say("%s will lose its power", n->name);
	n->files.fail_at = n->files.n_steps + 1 + below(ONE_OF(3, 12, 40));
	post_node(EVENT_POWER, n, below(500 * MS));
	start_in(n, 600 * MS + soon());
}

static void stop_one(struct node *n)
{
	if (n->state != NODE_UP || !may_lose_one())
		return;
	node_stop(n);
	if (one_in(3)) { /* suspended: it receives nothing meanwhile */
		n->is_dark = true;
		net_set();
	}
	if (world.planted == PLANTED_LIAR)
		net_herald(n, false);
	post((struct event){.kind = EVENT_CONTINUE, .node = n->number},
	     one_in(2) ? below(500 * MS) : below(6 * SECOND));
}

static void go_on(struct node *n)
{
	if (n->state != NODE_STOPPED)
		return;
	n->is_dark = false;
	net_set();
	node_continue(n);
}

enum act {
	ACT_CUT,
	ACT_LINK,
	ACT_DISK
};

static void end_in(enum act act, uint32_t node, uint64_t us)
{
	post((struct event){.kind = EVENT_END, .node = node, .a = act}, us);
}

static void cut_some(void)
{
	const struct node *n = any();
	uint32_t i = n->number, j = any_other_end(n)->number;
	static bool side[NODES_MAX + 1];

	switch (below(4)) {
	case 0:
		world.cut[i][j] = i != j;
		break;
	case 1:
		world.cut[i][j] = world.cut[j][i] = i != j;
		break;
	case 2:
		for (j = 1; j <= world.plan.n_nodes; j++)
			world.cut[i][j] = world.cut[j][i] = i != j;
		break;
	default:
		for (i = 1; i <= world.plan.n_nodes; i++)
			side[i] = one_in(2);
		for (i = 1; i <= world.plan.n_nodes; i++)
			for (j = 1; j <= world.plan.n_nodes; j++)
				world.cut[i][j] = side[i] != side[j];
	}
	say("links are cut");
	net_set();
	end_in(ACT_CUT, 0, soon());
}

static void spoil_links(void)
{
	world.delay_us = ONE_OF(100, 2000, 20000);
	world.jitter_us = ONE_OF(0, 5000, 40000);
	world.loss = ONE_OF(0, 10000, 100000);
	say("links: delay %u us, jitter %u us, loss %u", world.delay_us,
	    world.jitter_us, world.loss);
	if (world.is_slow && one_in(3)) {
		struct node *n = any();

		say("%s loses large packets", n->name);
		n->loses_large = true;
	}
	net_set();
	end_in(ACT_LINK, 0, soon());
}

static void spoil_disk(struct node *n)
{
	uint32_t which = below(DISKS);

	switch (below(5)) {
	case 0:
	case 1:
		n->disk_us[which] = ONE_OF(2, 10, 50) * MS;
		break;
	case 2:
		n->disk_hangs[which] = world.sim.now_us + soon() / 2;
		break;
	case 3:
		n->files.is_full = true;
		break;
	default:
		if (!one_in(3) || n->state == NODE_OFF)
			return;
		n->files.eio_at = n->files.n_steps + 1 + below(8);
		/* An administrator notices it, and restarts the node. */
		post((struct event){.kind = EVENT_END,
				    .node = n->number,
				    .serial = n->serial,
				    .a = ACT_DISK,
				    .b = 1},
		     SECOND + soon());
		return;
	}
	say("%s: the disk is slow, hangs, or is full", n->name);
	end_in(ACT_DISK, n->number, soon());
}

static void mend_disk(struct node *n)
{
	n->disk_us[0] = 200;
	n->disk_us[1] = 1000;
	n->disk_hangs[0] = n->disk_hangs[1] = 0;
	n->files.is_full = false;
}

static void wipe_one(struct node *n)
{
	if (!all_ready() || !all_serve() || n->files.fail_at != NEVER_US)
		return;
	node_end(n, one_in(2) ? END_KILL : END_BOTH);
	node_wipe(n, one_in(2));
	start_in(n, soon());
}

static void move_one(struct node *n)
{
	unsigned others = 0;

	if (n->state != NODE_UP || n->is_leaving || n->retire_us != 0)
		return;
	world.now = n;
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		others += &world.nodes[i] != n && !world.nodes[i].is_leaving &&
			  health(&world.nodes[i]) == RING_READY;
	switch (below(4)) {
	case 0:
		if (others < 2 || health(n) != RING_READY)
			break;
		say("%s is to leave", n->name);
		n->is_leaving = true;
		ring_leave(n->ring, node_ms(n), false);
		start_in(n, 3 * SECOND + soon());
		break;
	case 1:
	case 2:
		n->is_drained = !n->is_drained;
		say("%s %s", n->name, n->is_drained ? "drains" : "resumes");
		ring_drain(n->ring, node_ms(n), n->is_drained);
		break;
	default:
		n->weight = ONE_OF(0, 50, 100, 300);
		say("%s: weight %u", n->name, n->weight);
		ring_set_weight(n->ring, node_ms(n), n->weight);
	}
	node_turn(n);
	check_node(n);
	world.now = NULL;
}

static void upgrade_one(struct node *n)
{
	if (n->state != NODE_UP || n->is_leaving || n->upgrade_us != 0 ||
	    !may_lose_one())
		return;
	world.now = n;
	node_upgrade(n);
	node_turn(n);
	world.now = NULL;
}

static void set_clock(struct node *n)
{
	int64_t seconds = ONE_OF(0, 0, 1, 3, 60, 365 * 86400);

	n->wall_skew_us = (one_in(2) ? seconds : -seconds) * SECOND;
	say("%s: the wall clock is off by %lld s", n->name,
	    (long long)n->wall_skew_us / SECOND);
}

static void all_at_once(void)
{
	bool power = one_in(2);

	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		struct node *n = &world.nodes[i];

		if (power)
			power_one(n);
		else
			kill_one(n);
	}
}

struct lease_change {
	struct ring_request req;
	struct ring_op op;
};

static void on_lease_changed(struct ring_request *req)
{
	free(req->data);
}

/* The longest lease exceeds the default ttl, so that elections follow it. */
static void change_lease(struct node *n)
{
	if (n->state != NODE_UP || !has_founding(n))
		return;
	struct lease_change *c = calloc(1, sizeof(*c));
	uint32_t ms = ONE_OF(400, 400, 1500, 5000, 20000);

	say("%s asks for a lease of %u ms", n->name, ms);
	c->op = (struct ring_op){.type = RING_SET_POLICY,
				 .name = "",
				 .id = RING_POLICY_LEASE,
				 .token = ms,
				 .as_owner = true,
				 .args.queue = RING_TOP};
	c->req = (struct ring_request){
		.ops = &c->op, .n_ops = 1, .cb = on_lease_changed, .data = c};
	world.now = n;
	ring_submit(n->ring, node_ms(n), &c->req);
	node_turn(n);
	check_node(n);
	world.now = NULL;
}

/* ---- Schedule ---- */

static void fault(void)
{
	unsigned family = below(n_families());

	while (!is_drawn(family))
		family = below(n_families());
	switch ((enum family)family) {
	case FAMILY_KILL:
		kill_one(any());
		break;
	case FAMILY_POWER:
		power_one(any());
		break;
	case FAMILY_STOP:
		stop_one(any());
		break;
	case FAMILY_CUT:
		cut_some();
		break;
	case FAMILY_LINK:
		spoil_links();
		break;
	case FAMILY_DISK:
		spoil_disk(any());
		break;
	case FAMILY_WIPE:
		wipe_one(any());
		break;
	case FAMILY_MOVE:
		move_one(any());
		break;
	case FAMILY_ALL:
		if (one_in(8))
			all_at_once();
		break;
	case FAMILY_UPGRADE:
		upgrade_one(any());
		break;
	case FAMILY_CLOCK:
		set_clock(any());
		break;
	case FAMILY_N:
		break;
	}
}

/* A node that has left returns with a new identity, if at all. */
static void begin_again(struct node *n)
{
	if (n->state != NODE_OFF)
		return;
	if (n->has_left)
		node_wipe(n, true);
	n->files.is_full = false; /* a full disk would prevent the start */
	n->host_known = one_in(2);
	n->has_no_herald = one_in(4);
	node_start(n);
	net_set();
}

static void end_fault(const struct event *e)
{
	struct node *n = &world.nodes[e->node];

	switch ((enum act)e->a) {
	case ACT_CUT:
		memset(world.cut, 0, sizeof(world.cut));
		net_set();
		break;
	case ACT_LINK:
		world.delay_us = 500;
		world.jitter_us = 200;
		world.loss = 0;
		for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
			world.nodes[i].loses_large = false;
		net_set();
		break;
	case ACT_DISK:
		if (e->b == 0) {
			mend_disk(n);
		} else if (n->state == NODE_UP && n->serial == e->serial) {
			node_end(n, END_KILL);
			start_in(n, soon());
		}
		break;
	}
}

void faults_run(struct event *e)
{
	struct node *n = &world.nodes[e->node];

	switch (e->kind) {
	case EVENT_FAULT:
		if (world.is_over)
			break;
		fault();
		if (world.changes_lease && one_in(2))
			change_lease(any());
		post((struct event){.kind = EVENT_FAULT},
		     1 + below(2 * world.plan.fault_us));
		break;
	case EVENT_START:
		begin_again(n);
		break;
	case EVENT_CONTINUE:
		go_on(n);
		break;
	case EVENT_END:
		if (!world.is_over || !world.checks_liveness)
			end_fault(e);
		break;
	default:
		break;
	}
}

void faults_begin(void)
{
	net_set();
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		struct node *n = &world.nodes[i];
		struct sim_node *s = sim_node(&world.sim, i);

		s->rate_ppm = (int32_t)below(401) - 200;
		s->clock_base = (uint64_t)below(1000000) * SECOND;
		mend_disk(n);
		start_in(n, i == 1 ? 0 : below(2 * SECOND));
	}
	if (!world.checks_liveness)
		post((struct event){.kind = EVENT_CALL}, SECOND);
	post((struct event){.kind = EVENT_FAULT},
	     (world.has_queues ? 8 : 4) * SECOND);
}

/* The end of all faults: every node runs, is connected, and has room. */
void faults_heal(void)
{
	say("peace");
	world.is_over = true;
	memset(world.cut, 0, sizeof(world.cut));
	world.delay_us = 500;
	world.jitter_us = 200;
	world.loss = 0;
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		struct node *n = &world.nodes[i];

		mend_disk(n);
		n->files.eio_at = NEVER_US;
		n->wall_skew_us = 0;
		go_on(n);
		if (n->state == NODE_UP &&
		    (n->ring->log.status.failed || n->retire_us != 0))
			node_end(n, END_KILL);
		n->weight = 100; /* some node must be able to inherit */
		if (n->state == NODE_UP) {
			n->is_drained = false;
			world.now = n;
			ring_drain(n->ring, node_ms(n), false);
			ring_set_weight(n->ring, node_ms(n), n->weight);
			node_turn(n);
			world.now = NULL;
		}
		if (n->state == NODE_OFF)
			begin_again(n);
	}
	net_set();
}

/* ---- Faults that are planted in the leases ---- */

bool __real_lease_is_held(const struct lease *l, uint64_t now_ms);
bool __wrap_lease_is_held(const struct lease *l, uint64_t now_ms);

uint64_t __real_lease_over_ms(const struct lease *l, const struct gossip_id *id,
			      uint64_t boot, uint64_t ttl_ms);
uint64_t __wrap_lease_over_ms(const struct lease *l, const struct gossip_id *id,
			      uint64_t boot, uint64_t ttl_ms);

uint64_t __real_machine_prolongation(const struct machine *k, uint32_t *ms);
uint64_t __wrap_machine_prolongation(const struct machine *k, uint32_t *ms);

uint64_t __wrap_machine_prolongation(const struct machine *k, uint32_t *ms)
{
	uint64_t index = __real_machine_prolongation(k, ms);

	return world.planted == PLANTED_LOWERED ? 0 : index;
}

bool __wrap_lease_is_held(const struct lease *l, uint64_t now_ms)
{
	uint64_t more = world.planted == PLANTED_LEASE ? l->lease_ms : 0;

	if (world.planted == PLANTED_BEHIND)
		return now_ms < lease_until_ms(l);
	return __real_lease_is_held(l, now_ms > more ? now_ms - more : 0);
}

uint64_t __wrap_lease_over_ms(const struct lease *l, const struct gossip_id *id,
			      uint64_t boot, uint64_t ttl_ms)
{
	uint64_t at = __real_lease_over_ms(l, id, boot, ttl_ms);

	return world.planted == PLANTED_TTL && at != UINT64_MAX ? 0 : at;
}
