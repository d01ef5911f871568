/* SPDX-License-Identifier: MIT */
/* sim reach N...
 *
 * Measure how long it takes until all nodes know of a claim, and what the claim
 * costs the leader. Each N is a cluster of N whole nodes (node.h) without
 * faults, with links of 0.5 ms, in which random nodes claim keys one after the
 * other. For each N a line on standard output has
 *
 *   N  median ms  most ms  messages  bytes
 *
 * The ms count from the request until the last node has applied the claim. The
 * messages and bytes are those that the leader sends and receives for each
 * claim; its traffic without claims (renewals, heartbeats) is subtracted.
 *
 * The exit status is 1 if a claim took longer than SEEN_MS, or if it costs the
 * leader more messages or bytes than with the first N, by MORE_PERCENT. */
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/sim/node.h"

#define MS	     1000u
#define SECOND	     1000000u
#define ROUNDS	     3
#define CLAIMS	     100
#define EACH_MS	     30 /* between two claims; in all whole renewal periods */
#define STEP_US	     100
#define SEEN_MS	     20
#define MORE_PERCENT 20

struct reach {
	double median_ms, most_ms, messages, bytes;
};

struct claim {
	struct ring_request req;
	struct ring_op op;
	char name[16];
};

/* ---- A cluster at peace ---- */

static void start(uint32_t i)
{
	struct node *n = &world.nodes[i];

	n->disk_us[0] = 200;
	n->disk_us[1] = 1000;
	node_start(n);
}

static bool are_ready(void)
{
	const char *why;

	return check_is_quiet(&why);
}

void reach_begin(uint64_t seed, uint32_t n_nodes)
{
	struct plan plan = nodes_plan(n_nodes);

	plan.is_timed = true;
	plan.op_timeout_ms = 5000;
	world_init(seed, &plan);
	world.is_over = true; /* no faults */
	world.delay_us = 500;
	world.jitter_us = 0;
	net_set();
	start(1);
	world_run(SECOND);
	for (uint32_t i = 2; i <= world.plan.n_nodes; i++) {
		start(i);
		world_run(world.sim.now_us + MS);
	}
	while (!are_ready())
		world_run(world.sim.now_us + 100 * MS);
	world_run(world.sim.now_us + 10 * SECOND); /* voters are chosen */
}

struct node *reach_leader(void)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		if (world.nodes[i].ring->log.status.is_leader)
			return &world.nodes[i];
	broken("nobody leads");
}

/* ---- A claim ---- */

static void on_answer(struct ring_request *req)
{
	const struct claim *c = req->data;

	if (req->rc != 0 || c->op.rc != 0)
		broken("%s cannot be claimed: %d, %d", c->name, req->rc,
		       c->op.rc);
}

/* Get a random node that is not the leader: the leader's own claims cost
 * less. */
static struct node *any_other(const struct node *leader)
{
	struct node *n;

	do
		n = &world.nodes[1 + below(world.plan.n_nodes)];
	while (n == leader);
	return n;
}

static bool have_all(uint64_t index)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		if (machine_index(world.nodes[i].ring->keys) < index)
			return false;
	return true;
}

double reach_claim(struct node *n, unsigned number)
{
	struct claim c = {.req = {.n_ops = 1, .cb = on_answer},
			  .op = {.type = RING_CLAIM}};
	uint64_t begin_us = world.sim.now_us;

	snprintf(c.name, sizeof(c.name), "k%u", number);
	c.op.name = c.name;
	c.req.ops = &c.op;
	c.req.data = &c;
	world.now = n;
	const struct effect *e = work_ask(n, &c.req);

	if (e == NULL)
		broken("%s cannot be claimed: %d", c.name, c.req.rc);
	node_turn(n);
	world.now = NULL;
	while (e->index == 0 || !c.req.is_answered || !have_all(e->index))
		world_run(world.sim.now_us + STEP_US);
	return (double)(world.sim.now_us - begin_us) / MS;
}

static int by_size(const void *a, const void *b)
{
	const double *x = a, *y = b;

	return (*x > *y) - (*x < *y);
}

static bool is_more(double a, double b)
{
	return (a - b) * 100 > MORE_PERCENT * b;
}

/* Measure the leader's traffic without claims. It varies with the moments at
 * which the nodes renew, so wait until it is the same twice in a row. */
static struct reach measure_idle(const struct node *l)
{
	struct reach idle = {0}, was;

	do {
		uint64_t messages = l->n_messages, bytes = l->n_bytes;

		was = idle;
		world_run(world.sim.now_us + CLAIMS * EACH_MS * MS);
		idle.messages = (double)(l->n_messages - messages);
		idle.bytes = (double)(l->n_bytes - bytes);
	} while (is_more(idle.messages, was.messages) ||
		 is_more(was.messages, idle.messages));
	return idle;
}

static double median_of(double *values, size_t n)
{
	qsort(values, n, sizeof(*values), by_size);
	return values[n / 2];
}

/* Now and then the renewals fall out of step for some seconds, with or without
 * claims. So the traffic is the median of some rounds. */
static struct reach run(uint64_t seed, uint32_t n_nodes)
{
	double ms[ROUNDS * CLAIMS], messages[ROUNDS], bytes[ROUNDS];
	unsigned n = 0;

	reach_begin(seed, n_nodes);
	struct node *l = reach_leader();

	for (unsigned round = 0; round < ROUNDS; round++) {
		struct reach idle = measure_idle(l);
		uint64_t n_messages = l->n_messages, n_bytes = l->n_bytes;

		for (unsigned i = 0; i < CLAIMS; i++, n++) {
			uint64_t next_us = world.sim.now_us + EACH_MS * MS;

			ms[n] = reach_claim(any_other(l), n);
			if (next_us > world.sim.now_us)
				world_run(next_us);
		}
		messages[round] =
			(double)(l->n_messages - n_messages) - idle.messages;
		bytes[round] = (double)(l->n_bytes - n_bytes) - idle.bytes;
	}
	struct reach r = {.median_ms = median_of(ms, n),
			  .messages = median_of(messages, ROUNDS) / CLAIMS,
			  .bytes = median_of(bytes, ROUNDS) / CLAIMS};

	r.most_ms = ms[n - 1];
	world_finish();
	return r;
}

/* ---- All of them ---- */

/* Run in a process of its own, because only one world exists at a time. */
static bool measure_one(uint64_t seed, uint32_t n_nodes, struct reach *out)
{
	int fds[2], status = 1;

	if (!nodes_make_dir() || pipe(fds) != 0)
		return false;
	fflush(stdout);
	pid_t pid = fork();

	if (pid == 0) {
		*out = run(seed, n_nodes);
		exit(write(fds[1], out, sizeof(*out)) != sizeof(*out));
	}
	close(fds[1]);
	bool good = read(fds[0], out, sizeof(*out)) == sizeof(*out);

	close(fds[0]);
	good = waitpid(pid, &status, 0) == pid && status == 0 && good;
	remove_tree(world.dir);
	return good;
}

int reach_main(uint64_t seed, int argc, char **argv)
{
	struct reach first = {0}, r;
	int rc = 0;

	for (int i = 1; i < argc; i++) {
		uint32_t n = (uint32_t)strtoul(argv[i], NULL, 10);

		if (n < 2 || n > NODES_MAX) {
			fputs("usage: sim reach N...\n", stderr);
			return 64;
		}
		if (!measure_one(seed, n, &r))
			return 1;
		printf("%u %.1f %.1f %.1f %.0f\n", n, r.median_ms, r.most_ms,
		       r.messages, r.bytes);
		if (i == 1)
			first = r;
		if (r.most_ms > SEEN_MS ||
		    is_more(r.messages, first.messages) ||
		    is_more(r.bytes, first.bytes))
			rc = 1;
	}
	return rc;
}
