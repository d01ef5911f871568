/* SPDX-License-Identifier: MIT */
/* A node and its loop. It uses the ring like fs/cluster/cluster.c and
 * fs/daemon/node.c, in the same order: ring_check() before anything is read;
 * ring_run() once per turn; SWIM's news as differences, and about all members
 * when the ring was opened. To leave, first the ring, then SWIM, then the
 * process ends. */
#include "tests/sim/node.h"

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "tests/sim/node_locks.h"
#include "tests/sim/queue/queue.h"
#include "tests/sim/queue/reuse.h"

#define LOOP_US	 200	 /* the longest turn of a busy loop */
#define REST_US	 3000000 /* an upgrade waits so long for the node to rest */
#define CONTACTS 4	 /* nodes that a new node of a fleet joins by */

struct world world;

int __real_group_open(const struct group_config *config, uint64_t now_ms,
		      int (*peek)(void *data, const void *bytes, size_t len),
		      struct group **out, char *errmsg);
int __wrap_group_open(const struct group_config *config, uint64_t now_ms,
		      int (*peek)(void *data, const void *bytes, size_t len),
		      struct group **out, char *errmsg);
void __real_group_close(struct group *g);
void __wrap_group_close(struct group *g);
struct disk *__real_disk_create(const struct disk_config *config);
struct disk *__wrap_disk_create(const struct disk_config *config);
struct lease *__real_lease_create(const struct lease_config *config);
struct lease *__wrap_lease_create(const struct lease_config *config);
void __real_disk_post(struct disk *d, struct disk_job *job);
void __wrap_disk_post(struct disk *d, struct disk_job *job);

/* ---- Events ---- */

static bool is_before(const void *x, const void *y, const void *data)
{
	const struct event *a = x, *b = y;

	(void)data;
	return a->at_us != b->at_us ? a->at_us < b->at_us : a->order < b->order;
}

static const struct heap_order by_time = {.size = sizeof(struct event),
					  .is_before = is_before};

static void push(struct event e)
{
	heap_push(&world.events, &by_time, &e);
}

static struct event pop(void)
{
	struct event first;

	heap_pop(&world.events, &by_time, &first);
	return first;
}

void post(struct event e, uint64_t in_us)
{
	e.at_us = world.sim.now_us + in_us;
	e.order = world.n_events++;
	push(e);
}

void post_node(enum event_kind kind, const struct node *n, uint64_t in_us)
{
	post((struct event){.kind = kind,
			    .node = n->number,
			    .serial = n->serial},
	     in_us);
}

void note_number(struct numbers *all, uint32_t node)
{
	if (all->n == all->cap) {
		all->cap = all->cap > 0 ? 2 * all->cap : 8;
		all->at = realloc(all->at, all->cap * sizeof(*all->at));
	}
	all->at[all->n++] = node;
}

void say(const char *format, ...)
{
	va_list args;

	if (!world.log)
		return;
	printf("[%10.3f] ", (double)world.sim.now_us / 1000);
	va_start(args, format);
	vprintf(format, args);
	va_end(args);
	putchar('\n');
}

/* ---- Identities and clocks ---- */

uint64_t node_us(const struct node *n)
{
	return sim_local_us(&world.sim, sim_node(&world.sim, n->number));
}

uint64_t true_wall_us(void)
{
	return EPOCH * SECOND + world.sim.now_us;
}

static struct gossip_id ring_id_of(const struct gossip_id *id)
{
	struct gossip_id out;

	memcpy(out.b, id->b, sizeof(out.b));
	return out;
}

uint32_t number_of(const struct gossip_id *id)
{
	struct gossip_id g;

	memcpy(g.b, id->b, sizeof(g.b));
	return sim_number(&world.sim, &g);
}

struct gossip_id id_of(uint32_t node)
{
	return ring_id_of(&sim_node(&world.sim, node)->id);
}

/* ---- The ring's callbacks ---- */

static void on_log(void *data, int level, const char *line)
{
	const struct node *n = data;

	say("%s %d: %s", n->name, level, line);
}

static void on_wake(void *data)
{
	struct node *n = data;

	if (n->is_woken)
		return;
	n->is_woken = true;
	post_node(EVENT_WAKE, n, 5 + below(20));
}

static void on_send_now(void *data, const struct ring_message *m,
			const uint8_t *bytes)
{
	net_send(data, m, bytes);
}

/* ---- Settings that the daemon does not have ---- */

int __wrap_group_open(const struct group_config *config, uint64_t now_ms,
		      int (*peek)(void *data, const void *bytes, size_t len),
		      struct group **out, char *errmsg)
{
	struct group_config c = *config;

	c.seed = random_next(&world.kernel) | 1;
	c.inline_jobs = true;
	c.snapshot_entries = world.plan.snapshot_entries;
	c.trailing_entries = world.plan.trailing_entries;
	int rc = __real_group_open(&c, now_ms, peek, out, errmsg);

	if (rc == 0)
		world.now->group = *out;
	return rc;
}

/* Use a tree of renewals even with few nodes, by letting few renew
 * through each. */
struct lease *__wrap_lease_create(const struct lease_config *config)
{
	struct lease_config c = *config;

	c.fan_bits = world.plan.fan_bits;
	return __real_lease_create(&c);
}

/* A killed process does not finish anything. */
void __wrap_group_close(struct group *g)
{
	if (world.now->is_ending)
		group_abandon(g);
	else
		__real_group_close(g);
	world.now->group = NULL;
}

struct disk *__wrap_disk_create(const struct disk_config *config)
{
	struct disk *d = __real_disk_create(config);

	world.now->disks[strcmp(config->name, "ringfs-log") != 0] = d;
	return d;
}

static uint64_t disk_takes(struct node *n, uint32_t which)
{
	uint64_t now = world.sim.now_us;
	uint64_t us = n->disk_us[which] / 2 + below(n->disk_us[which]);

	if (which == 0 && world.disk_bandwidth != 0 && n->group != NULL) {
		uint64_t bytes, entries;

		group_given(n->group, &bytes, &entries);
		if (bytes > n->n_flushed)
			us += (bytes - n->n_flushed) * 1000000 /
			      world.disk_bandwidth;
		n->n_flushed = bytes;
	}
	return n->disk_hangs[which] > now ? n->disk_hangs[which] - now + us
					  : us;
}

static void start_disk(struct node *n, uint32_t which)
{
	if (n->disk_busy[which])
		return;
	n->disk_busy[which] = true;
	post((struct event){.kind = EVENT_DISK,
			    .node = n->number,
			    .serial = n->serial,
			    .a = which},
	     disk_takes(n, which));
}

void __wrap_disk_post(struct disk *d, struct disk_job *job)
{
	struct node *n = world.now;

	__real_disk_post(d, job);
	for (uint32_t i = 0; i < DISKS; i++)
		if (n->disks[i] == d && !n->is_ending)
			start_disk(n, i);
}

/* Carry out all jobs posted so far. If the power fails in the middle, it
 * fails there. */
void node_run_disk(struct node *n, uint32_t which)
{
	n->disk_busy[which] = false;
	if (n->disk_hangs[which] > world.sim.now_us) {
		start_disk(n, which);
		return;
	}
	if (which == 0 && files_must_wait(n)) {
		if (group_set_waiting(n->group, true))
			on_wake(n);
		n->disk_busy[which] = true;
		post((struct event){.kind = EVENT_DISK,
				    .node = n->number,
				    .serial = n->serial,
				    .a = which},
		     100000);
		return;
	}
	if (which == 0 && group_set_waiting(n->group, false))
		on_wake(n);
	group_disk_step(n->group, which == 0);
	if (n->files.is_off)
		node_end(n, END_POWER);
}

/* ---- The loop ---- */

static void run_ring(struct node *n)
{
	struct ring_out out;

	ring_run(n->ring, node_ms(n), &out);
	if (out.obituary_len > 0)
		net_entrust(n, out.obituary, out.obituary_len);
	for (size_t i = 0; i < out.n_messages; i++)
		net_send(n, &out.messages[i], out.bytes + out.messages[i].at);
	for (size_t i = 0; i < out.n_changes; i++) {
		if (out.changes[i].key->queue != RING_TOP) {
			if (world.reuses_names)
				continue;
			crew_on_change(n, &out.changes[i]);
			pools_on_change(n, &out.changes[i]);
			waiters_on_change(n, &out.changes[i]);
			continue;
		}
		work_on_change(&out.changes[i]);
		for (int v = 0; v < RING_N_VIEWS; v++)
			n->shown[v] += ((out.changes[i].after >> v) & 1) -
				       ((out.changes[i].before >> v) & 1);
	}
	ring_tell_answers(out.answers);
}

static void flush(struct node *n)
{
	struct ring_status s;
	uint64_t now_ms = node_ms(n);

	n->flush_posted = false;
	run_ring(n);
	locks_run(n);
	if (n->is_leaving && !n->told_leave) {
		ring_status(n->ring, &s);
		n->told_leave = s.has_left;
		if (n->told_leave) {
			say("%s has left the ring", n->name);
			sim_leave(&world.sim, n->number);
		}
	}
	uint64_t due_ms = now_ms + ring_due_ms(n->ring, now_ms);
	uint64_t due = sim_true_us(&world.sim, sim_node(&world.sim, n->number),
				   due_ms * 1000);

	if (due <= world.sim.now_us)
		due = world.sim.now_us + 1;
	n->due_us = due;
	post_node(EVENT_TICK, n, due - world.sim.now_us);
}

/* Usually the loop sleeps at once; sometimes it has more to do before. */
void node_turn(struct node *n)
{
	if (n->flush_posted)
		return;
	if (!one_in(8)) {
		flush(n);
		return;
	}
	n->flush_posted = true;
	post_node(EVENT_FLUSH, n, 1 + below(LOOP_US));
}

/* ---- Life cycle ---- */

static void make_dir(struct node *n)
{
	snprintf(n->dir, sizeof(n->dir), "%.200s/%u-%u", world.dir, n->number,
		 n->index++);
	if (mkdir(n->dir, 0700) != 0)
		broken("%s: %s", n->dir, strerror(errno));
	files_forget(n);
	n->files.wal_inode = 0;
}

static int open_ring(struct node *n, char *errmsg)
{
	static const struct ring_settings unset = {
		RING_UNSET, RING_UNSET, RING_UNSET, RING_UNSET,
		RING_UNSET, RING_UNSET, RING_UNSET};
	struct sim_node *s = sim_node(&world.sim, n->number);
	struct ring_config config = {
		.dir = n->dir,
		.cluster = world.cluster,
		.id = id_of(n->number),
		.boot = s->boot,
		.name = n->name,
		.weight = n->weight,
		.is_client = n->is_client,
		.settings = n->has_joined ? unset : world.plan.settings,
		.op_timeout_ms = world.plan.op_timeout_ms,
		.restart_grace_ms = world.grace_ms,
		.join = n->has_joined,
		.has_witness = true,
		.passed = n->passed.base,
		.passed_len = n->passed.len,
		.on_log = on_log,
		.wake = on_wake,
		.send_now = on_send_now,
		.traffic = net_traffic,
		.has_worker = pools_work_on,
		.has_workers = pools_are_busy,
		.data = n};

	if (world.is_elastic)
		config.voting = (struct ring_voting){
			.zone = {(char)('a' + below(1 + world.seed % 4))},
			.is_elastic = true};
	if (n->host_known)
		config.host[0] = (uint8_t)n->number;
	return ring_open(&config, node_ms(n), &n->ring, errmsg);
}

/* Join by all nodes that were started before; in a fleet by the first node and
 * a few others. */
static void meet_others(struct node *n)
{
	bool is_fleet = world.plan.n_nodes > FLEET;
	uint32_t most = is_fleet ? CONTACTS : world.plan.n_nodes;

	for (uint32_t i = 1; i <= most; i++) {
		uint32_t other =
			is_fleet && i > 1 ? 1 + below(world.plan.n_nodes) : i;

		if (other != n->number && world.nodes[other].serial > 0)
			sim_join(&world.sim, n->number, other);
	}
}

void node_start(struct node *n)
{
	char errmsg[RING_ERRMSG_SIZE] = "";

	assert(n->state == NODE_OFF);
	if (n->dir[0] == '\0')
		make_dir(n);
	n->serial++;
	n->is_dark = n->is_leaving = n->told_leave = n->has_left = false;
	n->is_drained = n->is_ending = n->flush_posted = n->is_woken = false;
	n->is_member_posted = false;
	n->upgrade_us = n->retire_us = 0;
	n->bytes_seen = n->n_seen = 0;
	n->checked_index = NEVER_US;
	n->checked = NULL;
	n->news.n = 0;
	n->obituary.len = 0;
	memset(n->said, 0, (world.plan.n_nodes + 1) * sizeof(*n->said));
	memset(n->disk_busy, 0, sizeof(n->disk_busy));
	n->held = NULL;
	n->held_tail = &n->held;
	n->state = NODE_UP;
	sim_start(&world.sim, n->number);
	say("%s starts, boot %u", n->name,
	    sim_node(&world.sim, n->number)->boot);
	world.now = n;
	n->continued_us = world.sim.now_us;
	int rc = open_ring(n, errmsg);

	if (rc != 0) {
		if (!n->files.is_off)
			broken("%s does not start: %d %s", n->name, rc, errmsg);
		n->ring = NULL;
		node_end(n, END_POWER);
		return;
	}
	if (n->files.is_off) {
		node_end(n, END_POWER);
		return;
	}
	meet_others(n);
	/* If the log lacks entries that were applied, a store may replace them. */
	n->may_miscount = n->passed.len > 0 &&
			  (n->may_miscount || ring_is_behind(n->ring));
	/* The keys at the start are not reported. An upgrade continues the counts. */
	for (int v = 0; v < RING_N_VIEWS && n->passed.len == 0; v++)
		n->shown[v] = check_shown(n, (enum ring_view)v);
	said_tell_all(n);
	post_node(EVENT_TICK, n, 1);
	n->due_us = world.sim.now_us + 1;
	world.now = NULL;
}

static void drop_held(struct node *n)
{
	while (n->held != NULL) {
		struct event *e = n->held;

		n->held = e->next;
		if (e->kind == EVENT_OBITUARY)
			net_release(e->data);
		free(e);
	}
}

void node_end(struct node *n, enum end how)
{
	static const char *const words[] = {"is asked to end", "is killed",
					    "is killed with its herald",
					    "loses its power"};

	assert(n->state != NODE_OFF);
	say("%s %s", n->name, words[how]);
	world.now = n;
	n->is_ending = how != END_TERM;
	n->state = NODE_OFF;
	n->is_dark = how == END_POWER;
	elect_on_end(n, how == END_POWER);
	if (how == END_POWER)
		n->files.is_off = true;
	locks_on_end(n, how);
	if (n->ring != NULL)
		ring_close(n->ring);
	locks_on_closed(n);
	n->ring = NULL;
	n->group = NULL;
	if (n->passed.len == 0) {
		crew_on_end(n);
		pools_on_end(n, how);
	}
	waiters_on_end(n, n->passed.len > 0);
	n->serial++;
	drop_held(n);
	sim_kill(&world.sim, n->number);
	net_on_end(n->number, how);
	if (how == END_POWER)
		files_lose(n);
	else if ((how == END_KILL && !n->has_no_herald) ||
		 (how == END_TERM && n->passed.len == 0))
		net_herald(n, how == END_TERM);
	n->files.fail_at = n->files.eio_at = NEVER_US;
	n->files.is_off = false;
	world.now = NULL;
}

void node_wipe(struct node *n, bool all)
{
	assert(n->state == NODE_OFF);
	say("%s loses its %s", n->name, all ? "state" : "log");
	remove_tree(n->dir);
	make_dir(n);
	n->has_joined = true;
	if (!all)
		return;
	n->identity++;
	sim_wipe(&world.sim, n->number);
}

void node_upgrade(struct node *n)
{
	say("%s is to be upgraded", n->name);
	n->upgrade_us = world.sim.now_us + REST_US;
	ring_yield(n->ring, node_ms(n), true);
	crew_on_upgrade(n);
	pools_on_upgrade(n);
	post_node(EVENT_UPGRADE, n, MS);
}

/* The next process needs some time to start. */
static void take_over(struct node *n)
{
	bool is_drained = n->is_drained;

	ring_pass_on(n->ring, &n->passed);
	node_end(n, END_TERM);
	node_start(n);
	free(n->passed.base);
	n->passed = (struct buf){0};
	world.now = n;
	n->is_drained = is_drained;
	ring_tell_changes(n->ring);
	node_stop(n);
	net_set();
	post((struct event){.kind = EVENT_CONTINUE, .node = n->number},
	     below(200 * MS));
}

static void go_on_upgrading(struct node *n)
{
	bool is_safe = n->files.fail_at == NEVER_US && !n->files.is_full &&
		       n->files.eio_at == NEVER_US;

	if (is_safe && ring_check(n->ring, node_ms(n)) && !n->flush_posted &&
	    ring_has_disk(n->ring) && ring_is_at_rest(n->ring)) {
		take_over(n);
		return;
	}
	if (world.sim.now_us < n->upgrade_us) {
		post_node(EVENT_UPGRADE, n, 2 * MS);
	} else {
		say("%s is not upgraded", n->name);
		n->upgrade_us = 0;
		ring_yield(n->ring, node_ms(n), false);
	}
	node_turn(n);
}

void node_retire(struct node *n)
{
	say("%s retires", n->name);
	n->retire_us = world.sim.now_us + (uint64_t)RING_WORK_MS * MS;
	post_node(EVENT_RETIRE, n, 0);
}

static void go_on_retiring(struct node *n)
{
	ring_retire(n->ring, node_ms(n));
	if (ring_is_retiring(n->ring) && world.sim.now_us < n->retire_us) {
		post_node(EVENT_RETIRE, n, 10 * MS);
		node_turn(n);
		return;
	}
	node_end(n, END_TERM);
	post((struct event){.kind = EVENT_START, .node = n->number},
	     below(15000 * MS));
}

void node_stop(struct node *n)
{
	assert(n->state == NODE_UP);
	say("%s stops", n->name);
	n->state = NODE_STOPPED;
	sim_stop(&world.sim, n->number);
}

static void run(struct event *e);

/* Callers that read from it have waited: they are answered first, then timers
 * run, then held events. */
void node_continue(struct node *n)
{
	assert(n->state == NODE_STOPPED);
	say("%s goes on", n->name);
	n->state = NODE_UP;
	n->continued_us = world.sim.now_us;
	world.now = n;
	check_node(n);
	ring_check(n->ring, node_ms(n));
	node_turn(n);
	check_node(n);
	sim_continue(&world.sim, n->number);
	for (struct event *e = n->held, *next; e != NULL; e = next) {
		next = e->next;
		n->held = next;
		post(*e, 0);
		free(e);
	}
	n->held_tail = &n->held;
	net_on_continue(n->number);
	world.now = NULL;
}

/* ---- The run ---- */

static void run_node(struct node *n, struct event *e)
{
	world.now = n;
	switch (e->kind) {
	case EVENT_TICK:
		if (e->at_us == n->due_us) { /* else a later one is posted */
			node_turn(n);
		}
		break;
	case EVENT_FLUSH:
		if (n->flush_posted)
			flush(n);
		break;
	case EVENT_WAKE:
		n->is_woken = false;
		ring_wake(n->ring);
		node_turn(n);
		break;
	case EVENT_DISK:
		node_run_disk(n, e->a);
		break;
	case EVENT_MEMBER:
		said_tell(n);
		node_turn(n);
		break;
	case EVENT_TOLD:
		if (n->told_leave) {
			node_end(n, END_TERM);
			n->has_left = true;
		}
		break;
	case EVENT_WORK:
		work_run(n);
		break;
	case EVENT_UPGRADE:
		go_on_upgrading(n);
		break;
	case EVENT_RETIRE:
		go_on_retiring(n);
		break;
	case EVENT_HINT:
		swim_hint(sim_node(&world.sim, n->number)->swim,
			  &sim_node(&world.sim, e->a)->id);
		break;
	case EVENT_OBITUARY:
		net_obituary(e);
		break;
	case EVENT_POWER:
		node_end(n, END_POWER);
		break;
	default:
		break;
	}
	if (n->ring != NULL)
		check_node(n);
	world.now = NULL;
}

static bool is_of_process(enum event_kind kind)
{
	switch (kind) {
	case EVENT_TICK:
	case EVENT_FLUSH:
	case EVENT_WAKE:
	case EVENT_DISK:
	case EVENT_MEMBER:
	case EVENT_TOLD:
	case EVENT_HINT:
	case EVENT_WORK:
	case EVENT_UPGRADE:
	case EVENT_RETIRE:
	case EVENT_POWER:
		return true;
	default:
		return false;
	}
}

static void hold(struct node *n, const struct event *e)
{
	struct event *copy = malloc(sizeof(*copy));

	*copy = *e;
	copy->next = NULL;
	*n->held_tail = copy;
	n->held_tail = &copy->next;
}

static void hash_in(const struct event *e)
{
	const struct node *n = &world.nodes[e->node];
	uint64_t words[6] = {e->at_us, e->kind, e->node, e->a, e->serial};

	if (n->ring != NULL)
		words[5] = n->hash;
	world.hash = XXH3_64bits_withSeed(words, sizeof(words), world.hash);
}

static void run(struct event *e)
{
	struct node *n = &world.nodes[e->node];

	hash_in(e);
	world.counts[e->kind]++;
	if (is_of_process(e->kind)) {
		if (e->serial != n->serial || n->state == NODE_OFF)
			return;
		if (n->state == NODE_STOPPED && e->kind != EVENT_POWER)
			hold(n, e);
		else
			run_node(n, e);
		return;
	}
	switch (e->kind) {
	case EVENT_LANE:
		net_deliver(e->a, e->node, e->b);
		break;
	case EVENT_TELL:
		net_tell(e);
		break;
	case EVENT_OBITUARY:
		if (n->state == NODE_STOPPED)
			hold(n, e);
		else if (n->state == NODE_UP)
			run_node(n, e);
		else
			net_obituary(e); /* releases it */
		break;
	case EVENT_CALL:
		calls_run();
		break;
	case EVENT_WORKER:
		crew_run(e);
		break;
	case EVENT_POOL:
		pools_run(e);
		break;
	case EVENT_WAITERS:
		waiters_run();
		break;
	case EVENT_PRODUCE:
		(world.reuses_names ? reuse_run : users_run)();
		break;
	case EVENT_ABANDON:
		calls_abandon(e->data);
		break;
	default:
		faults_run(e);
		break;
	}
}

void world_run(uint64_t until_us)
{
	struct sim *sim = &world.sim;

	for (;;) {
		const struct event *my = heap_first(&world.events);
		const struct sim_event *swim = heap_first(&sim->events);
		uint64_t mine = my != NULL ? my->at_us : NEVER_US;
		uint64_t swims = swim != NULL ? swim->at_us : NEVER_US;
		uint64_t next = mine < swims ? mine : swims;

		if (next > until_us)
			break;
		world.n_run++;
		if (swims <= mine) {
			sim_step(sim, swims);
			continue;
		}
		struct event e = pop();

		sim->now_us = e.at_us;
		run(&e);
	}
	sim->now_us = until_us;
}

void world_init(uint64_t seed, const struct plan *plan)
{
	enum planted planted = world.planted;
	bool log = world.log, has_queues = world.has_queues;
	bool reuses_names = world.reuses_names;
	bool checks_liveness = world.checks_liveness;
	bool is_elastic = world.is_elastic, is_slow = world.is_slow;
	bool has_locks = world.has_locks, changes_lease = world.changes_lease;
	uint32_t grace_ms = world.grace_ms;
	char dir[sizeof(world.dir)];

	memcpy(dir, world.dir, sizeof(dir));
	memset(&world, 0, sizeof(world));
	memcpy(world.dir, dir, sizeof(dir));
	world.planted = planted;
	world.log = log;
	world.is_elastic = is_elastic;
	world.is_slow = is_slow;
	world.grace_ms = grace_ms;
	world.has_queues = has_queues;
	world.has_locks = has_locks;
	world.changes_lease = changes_lease;
	world.reuses_names = reuses_names;
	world.checks_liveness = checks_liveness;
	world.seed = seed;
	world.random.state = seed * 2 + 1;
	world.kernel.state = seed ^ 0x6b65726e656c;
	sim_init(&world.sim, seed, &swim_lan);
	world.sim.on_event = said_on_swim;
	world.sim.refuses = true;
	for (size_t i = 0; i < sizeof(world.cluster.b); i++)
		world.cluster.b[i] = (uint8_t)below(256);
	faults_plan();
	if (plan != NULL)
		world.plan = *plan;
	uint32_t n_nodes = world.plan.n_nodes;

	world.sim.is_cut = net_is_cut;
	sim_add(&world.sim, n_nodes);
	sim_check_init(&world.sim);
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		struct node *n = &world.nodes[i];

		n->number = i;
		n->said = calloc(n_nodes + 1, sizeof(*n->said));
		n->weight = 100;
		n->has_joined = i > 1;
		n->files.fail_at = n->files.eio_at = NEVER_US;
		snprintf(n->name, sizeof(n->name), "n%u", i);
	}
	check_init();
	calls_init();
	elect_init();
}

void world_finish(void)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		struct node *n = &world.nodes[i];

		if (n->state != NODE_OFF)
			node_end(n, END_BOTH);
		files_forget(n);
		remove_tree(n->dir);
		free(n->said);
		free(n->news.at);
		free(n->lives.at);
	}
	net_finish();
	calls_finish();
	elect_finish();
	locks_finish();
	users_finish();
	check_finish();
	plans_finish();
	while (world.events.n > 0) {
		struct event e = pop();

		if (e.kind == EVENT_TELL || e.kind == EVENT_OBITUARY)
			net_release(e.data);
	}
	heap_finish(&world.events);
	sim_finish(&world.sim);
}
