/* SPDX-License-Identifier: MIT */
/* sim [--seed N] queue [--log] [--break NAME] < SCRIPT
 *
 * Tells the story of one queue on whole nodes with a daemon's settings. The
 * checks of queue.h are in force. The first line is `nodes N`, or `grace MS`
 * for their --restart-grace before that; then follow:
 *
 *	top                the story is about the top level instead
 *	picky NODE         there, its workers take only poison, and others none
 *	set NAME=VALUE     the policy
 *	jobs N, shards N   submit keys that end after 10 ms, or never
 *	group N            the group of the keys that follow, 1 to 3; 0: none
 *	again N            submit the Nth key again
 *	poison N           submit keys whose command fails at once
 *	hogs N             submit keys that take the machine of their pool down;
 *	                   it is back after 6 s
 *	queues N           make N more queues, each with one shard, and with a
 *	                   worker wherever `work` starts some from now on
 *	run-ms MS          so long a job takes, on average
 *	break, mend NODE   all commands that begin there fail at once, or not
 *	stop-ms MS         so long a command needs after SIGTERM; at first 50
 *	work NODE N        start N workers there; NODE 0: on all nodes
 *	pool NODE N        start the core of `work -j N` there
 *	stall NODE MS      for so long, its pools do not reach a new daemon
 *	retake-ms MS       a pool retakes one key in that time
 *	attempts N         with `--attempts N`
 *	dead-slots N       with `--slots`; commands fail at once in the first N
 *	term NODE          its workers get SIGTERM
 *	slay NODE          its workers get SIGKILL
 *	crash N            the command of the Nth key fails
 *	kill, start, cut, heal, drain, resume, leave, upgrade NODE
 *	weight NODE N
 *	run MS
 *	show WHAT...       print a line with figures since the last one:
 *	   counts            commands on each node, as 22/21/21
 *	   range             the least and the most of those, as 21..22
 *	   starts, moves     commands begun; those on another node than before
 *	   failures          failed attempts
 *	   wasted            commands begun on a broken node
 *	   innocent          parked keys that are neither poison nor hogs
 *	   parked, left      keys that are parked now; that are unfinished
 *	   barred            the nodes that are, as barred=n3
 *	   stops             commands that were told to stop
 *	   overdue           those of pools, ever, as a lease or a reservation ended
 *	   stopping          the most commands that were being stopped at once
 *	   gap               the longest time without a command for a key, in ms
 *	   requests, entries of workers; in the log
 *	   nodes             how many have begun a command
 *
 * `WHAT<N` prints itself if the figure is below N, else the figure. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/queue/queue.h"

#define QUEUE	  "q"
#define BATCH	  1000
#define SMALL_MAX 100
#define STEP_MS	  50
#define BOOT_US	  (6 * SECOND)

static struct {
	struct manners manners;
	bool has_begun, has_hogs;
	uint32_t queue;
	uint8_t group;
	uint64_t boot_us[NODES_MAX + 1]; /* of a machine that a hog took down */
	struct {
		uint32_t id;
		char name[8];
	} small[SMALL_MAX];
	uint32_t n_small;
	uint64_t n_failed, index; /* at the last show */
	struct job **jobs;
	size_t n_jobs, cap_jobs;
} story = {.manners = {.run_us = 10 * MS, .stop_us = 50 * MS}};

static void mind_hogs(void)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		struct node *n = &world.nodes[i];

		if (n->state == NODE_UP && pools_have_hog(n)) {
			node_end(n, END_POWER);
			story.boot_us[i] = world.sim.now_us + BOOT_US;
		} else if (story.boot_us[i] != 0 &&
			   world.sim.now_us >= story.boot_us[i]) {
			story.boot_us[i] = 0;
			node_start(n);
		}
	}
	world.now = NULL;
	net_set();
}

static void run_ms(uint64_t ms)
{
	for (; story.has_hogs && ms >= STEP_MS; ms -= STEP_MS) {
		world_run(world.sim.now_us + STEP_MS * MS);
		mind_hogs();
	}
	world_run(world.sim.now_us + ms * MS);
}

static struct node *any_ready(void)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		if (world.nodes[i].state == NODE_UP &&
		    ring_is_shown(world.nodes[i].ring))
			return &world.nodes[i];
	broken("no node is ready");
}

/* ---- The queue ---- */

static void on_answer(struct ring_request *req)
{
	for (size_t i = 0; i < req->n_ops; i++)
		if (req->rc != 0 || req->ops[i].rc != 0)
			broken("a request fails: %d, %d", req->rc,
			       req->ops[i].rc);
	*(bool *)req->data = true;
}

static void commit(struct ring_op *ops, size_t n_ops)
{
	bool is_done = false;
	struct ring_request req = {
		.ops = ops, .n_ops = n_ops, .cb = on_answer, .data = &is_done};

	world.now = any_ready();
	model_ask(world.now, &req);
	node_turn(world.now);
	world.now = NULL;
	while (!is_done)
		run_ms(1);
}

static void begin(uint64_t seed, uint32_t n_nodes)
{
	struct ring_op op = {.type = RING_MAKE_QUEUE, .name = QUEUE};

	reach_begin(seed, n_nodes);
	commit(&op, 1);
	story.queue = (uint32_t)op.got_id;
	story.has_begun = true;
	crew_set_manners(&story.manners);
	run_ms(100);
}

static bool set_policy(char *text)
{
	const char *name = strsep(&text, "=");
	char why[RING_ERRMSG_SIZE];
	struct ring_op op = {.type = RING_SET_POLICY,
			     .name = "",
			     .id = ring_policy_find(name),
			     .as_owner = true,
			     .args.queue = story.queue};

	if (text == NULL || op.id == RING_N_POLICIES ||
	    ring_policy_parse((enum ring_policy)op.id, text, &op.token, why))
		return false;
	commit(&op, 1);
	return true;
}

enum kind {
	KIND_JOB,
	KIND_SHARD,
	KIND_POISON,
	KIND_HOG,
};

static void submit(uint32_t queue, uint32_t count, enum kind kind)
{
	static struct ring_op ops[BATCH];
	size_t n_ops = 0;

	while (count-- > 0) {
		struct job *job = job_create(queue);

		story.jobs = xgrown(story.jobs, story.n_jobs, &story.cap_jobs,
				    sizeof(struct job *));
		story.jobs[story.n_jobs++] = job;
		job->is_endless = kind == KIND_SHARD;
		job->is_poison = kind == KIND_POISON;
		job->is_hog = kind == KIND_HOG;
		story.has_hogs |= job->is_hog;
		job->is_acknowledged = true;
		job->group = story.group;
		ops[n_ops] = job_op(job, RING_SUBMIT);
		ops[n_ops++].args = (struct ring_args){
			.queue = queue,
			.is_complete = true,
			.group = {&"0123"[job->group], job -> group != 0}};
		if (n_ops < BATCH && count > 0)
			continue;
		commit(ops, n_ops);
		/* The model follows only the keys of queues. */
		for (; n_ops > 0; n_ops--)
			job_named(ops[n_ops - 1].name)->id =
				ops[n_ops - 1].got_id;
	}
}

static void resubmit(const struct job *job)
{
	struct ring_op op = job_op(job, RING_SUBMIT);

	op.args = (struct ring_args){
		.queue = job->queue, .is_complete = true, .is_again = true};
	commit(&op, 1);
}

static void add_small_queues(uint32_t count)
{
	for (; count > 0; count--) {
		char *name = story.small[story.n_small].name;
		struct ring_op op = {.type = RING_MAKE_QUEUE, .name = name};

		snprintf(name, sizeof(story.small->name), "s%u", story.n_small);
		commit(&op, 1);
		uint32_t id = (uint32_t)op.got_id;

		story.small[story.n_small++].id = id;
		op = (struct ring_op){.type = RING_SET_POLICY,
				      .name = "",
				      .id = RING_POLICY_SPREAD,
				      .token = RING_SPREAD_EVEN,
				      .as_owner = true,
				      .args.queue = id};
		commit(&op, 1);
		submit(id, 1, KIND_SHARD);
	}
}

/* ---- Nodes ---- */

static void add_workers(struct node *n, uint32_t count)
{
	crew_add(n, story.queue != RING_TOP ? QUEUE : NULL, count);
	for (uint32_t i = 0; i < story.n_small; i++)
		crew_add(n, story.small[i].name, 1);
}

static void set_cut(const struct node *n, bool is_cut)
{
	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		world.cut[i][n->number] = world.cut[n->number][i] =
			is_cut && i != n->number;
	net_set();
}

static bool tell_ring(struct node *n, const char *verb, uint32_t value)
{
	if (strcmp(verb, "drain") == 0 || strcmp(verb, "resume") == 0)
		ring_drain(n->ring, node_ms(n), verb[0] == 'd');
	else if (strcmp(verb, "weight") == 0)
		ring_set_weight(n->ring, node_ms(n), n->weight = value);
	else if (strcmp(verb, "leave") == 0)
		n->is_leaving = ring_leave(n->ring, node_ms(n), false) == 0;
	else if (strcmp(verb, "upgrade") == 0)
		node_upgrade(n);
	else
		return false;
	node_turn(n);
	return true;
}

static bool on_node(struct node *n, const char *verb, uint32_t value)
{
	if (strcmp(verb, "work") == 0)
		add_workers(n, value);
	else if (strcmp(verb, "pool") == 0)
		pools_add(n, story.queue != RING_TOP ? QUEUE : NULL, value);
	else if (strcmp(verb, "stall") == 0)
		pools_stall(n, value * MS);
	else if (strcmp(verb, "break") == 0 || strcmp(verb, "mend") == 0)
		crew_set_broken(n, verb[0] == 'b');
	else if (strcmp(verb, "term") == 0 || strcmp(verb, "slay") == 0)
		crew_remove(n, verb[0] == 's');
	else if (strcmp(verb, "cut") == 0 || strcmp(verb, "heal") == 0)
		set_cut(n, verb[0] == 'c');
	else if (strcmp(verb, "start") == 0 && n->state == NODE_OFF)
		node_start(n);
	else if (n->state != NODE_UP)
		return false;
	else if (strcmp(verb, "kill") == 0)
		node_end(n, END_KILL);
	else
		return tell_ring(world.now = n, verb, value);
	net_set();
	return true;
}

static bool on_nodes(const char *verb, uint32_t node, uint32_t value)
{
	bool is_good = node <= world.plan.n_nodes;

	for (uint32_t i = 1; is_good && i <= world.plan.n_nodes; i++)
		if (node == 0 || node == i)
			is_good = on_node(&world.nodes[i], verb, value);
	world.now = NULL;
	return is_good;
}

/* ---- Figures ---- */

static void print_counts(bool as_range)
{
	unsigned least = UINT32_MAX, most = 0;

	for (uint32_t i = 1; i <= world.plan.n_nodes; i++) {
		unsigned n = crew_n_running(&world.nodes[i], story.queue);

		for (uint32_t q = 0; q < story.n_small; q++)
			n += crew_n_running(&world.nodes[i], story.small[q].id);
		if (!as_range)
			printf("%s%u", i > 1 ? "/" : "", n);
		least = n > 0 && n < least ? n : least;
		most = n > most ? n : most;
	}
	if (as_range)
		printf("%u..%u", least < most ? least : most, most);
}

static void print_barred(void)
{
	const struct ring *r = any_ready()->ring;
	struct ring_bar bars[NODES_MAX];
	/* At time 0, no bar is too old to be reported. */
	size_t n = machine_bars(r->keys, story.queue, 0, bars, NODES_MAX);

	printf("barred=%s", n == 0 ? "none" : "");
	for (size_t i = 0; i < n; i++)
		printf("%s%s", i > 0 ? "," : "",
		       ring_node(r, bars[i].node)->name);
}

static unsigned count_nodes(void)
{
	bool has_begun[NODES_MAX + 1] = {true};
	unsigned n = 0;

	for (size_t i = 0; i < story.n_jobs; i++) {
		n += !has_begun[story.jobs[i]->last_node];
		has_begun[story.jobs[i]->last_node] = true;
	}
	return n;
}

static unsigned count_innocent(void)
{
	const struct ring *r = any_ready()->ring;
	unsigned n = 0;

	for (size_t i = 0; i < story.n_jobs; i++) {
		const struct job *job = story.jobs[i];
		const struct ring_key *key = ring_find_id(r, job->id);

		n += key != NULL && key->state == RING_PARKED &&
		     !job->is_poison && !job->is_hog;
	}
	return n;
}

static bool print_figure(char *word, const struct tally *t, uint64_t n_failed)
{
	const struct ring_queue *q =
		ring_queue_id(any_ready()->ring, story.queue);
	const struct {
		const char *name;
		uint64_t value;
	} figures[] = {
		{"starts", t->n_starts},
		{"moves", t->n_moves},
		{"failures", n_failed - story.n_failed},
		{"wasted", t->n_wasted},
		{"innocent", count_innocent()},
		{"parked", q->n_parked},
		{"left", q->n_keys},
		{"stops", t->n_stops},
		{"overdue", pools_n_overdue()},
		{"stopping", t->most_stopping},
		{"gap", t->longest_gap_us / MS},
		{"requests", t->n_requests},
		{"entries", check_top() - story.index},
		{"nodes", count_nodes()},
	};
	const char *name = strsep(&word, "<");

	for (size_t i = 0; i < sizeof(figures) / sizeof(*figures); i++) {
		if (strcmp(name, figures[i].name) != 0)
			continue;
		if (word != NULL && figures[i].value < strtoull(word, NULL, 10))
			printf("%s<%s", name, word);
		else
			printf("%s=%llu", name,
			       (unsigned long long)figures[i].value);
		return true;
	}
	return false;
}

static bool show(char *words)
{
	const struct tally tally = crew_take_tally();
	uint64_t n_failed = ring_queue(any_ready()->ring, QUEUE)->n_failed;

	while (words != NULL) {
		char *word = strsep(&words, " ");

		if (strcmp(word, "counts") == 0 || strcmp(word, "range") == 0)
			print_counts(word[0] == 'r');
		else if (strcmp(word, "barred") == 0)
			print_barred();
		else if (!print_figure(word, &tally, n_failed))
			return false;
		putchar(words != NULL ? ' ' : '\n');
	}
	story.n_failed = n_failed;
	story.index = check_top();
	return true;
}

/* ---- The script ---- */

static void set_dead_slots(unsigned n)
{
	story.manners.has_slots = true;
	story.manners.n_dead_slots = n;
}

static bool carry_out(uint64_t seed, char *line)
{
	const char *verb = strsep(&line, " ");
	char none[] = "", *rest = line != NULL ? line : none;
	uint32_t n = (uint32_t)strtoul(rest, &rest, 10);

	if (!story.has_begun && strcmp(verb, "nodes") == 0 && n - 1 < NODES_MAX)
		begin(seed, n);
	else if (!story.has_begun && strcmp(verb, "grace") == 0)
		world.grace_ms = n;
	else if (!story.has_begun)
		return false;
	else if (strcmp(verb, "top") == 0)
		story.queue = RING_TOP;
	else if (strcmp(verb, "picky") == 0)
		story.manners.picky_node = n;
	else if (strcmp(verb, "attempts") == 0)
		story.manners.attempts = n;
	else if (strcmp(verb, "dead-slots") == 0)
		set_dead_slots(n);
	else if (strcmp(verb, "hogs") == 0)
		submit(story.queue, n, KIND_HOG);
	else if (strcmp(verb, "set") == 0)
		return set_policy(rest);
	else if (strcmp(verb, "show") == 0)
		return show(line);
	else if (strcmp(verb, "jobs") == 0 || strcmp(verb, "shards") == 0)
		submit(story.queue, n, verb[0] == 's' ? KIND_SHARD : KIND_JOB);
	else if (strcmp(verb, "poison") == 0)
		submit(story.queue, n, KIND_POISON);
	else if (strcmp(verb, "queues") == 0 && n <= SMALL_MAX - story.n_small)
		add_small_queues(n);
	else if (strcmp(verb, "run-ms") == 0)
		story.manners.run_us = n * MS;
	else if (strcmp(verb, "run") == 0)
		run_ms(n);
	else if (strcmp(verb, "crash") == 0 && n - 1 < story.n_jobs)
		crew_crash(story.jobs[n - 1]);
	else if (strcmp(verb, "group") == 0 && n < JOB_GROUPS)
		story.group = (uint8_t)n;
	else if (strcmp(verb, "again") == 0 && n - 1 < story.n_jobs)
		resubmit(story.jobs[n - 1]);
	else if (strcmp(verb, "retake-ms") == 0)
		story.manners.retake_us = n * MS;
	else if (strcmp(verb, "stop-ms") == 0)
		story.manners.stop_us = n * MS;
	else
		return on_nodes(verb, n, (uint32_t)strtoul(rest, NULL, 10));
	crew_set_manners(&story.manners);
	return true;
}

int queue_main(uint64_t seed, int argc, char **argv)
{
	char line[200];
	bool is_good = true;

	for (int i = 1; i < argc; i++)
		if (strcmp(argv[i], "--log") == 0)
			world.log = true;
		else if (strcmp(argv[i], "--break") != 0 ||
			 !nodes_plant(argv[++i]))
			return 64;
	world.has_queues = true;
	if (!nodes_make_dir())
		return 1;
	for (unsigned n = 1; is_good && fgets(line, sizeof(line), stdin); n++) {
		line[strcspn(line, "#\n")] = '\0';
		is_good = line[0] == '\0' || carry_out(seed, line);
		if (!is_good)
			fprintf(stderr, "line %u cannot be carried out\n", n);
	}
	if (story.has_begun)
		world_finish();
	free(story.jobs);
	return is_good ? 0 : 64;
}
