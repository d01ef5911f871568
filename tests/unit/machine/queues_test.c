/* SPDX-License-Identifier: MIT */
/* Queues in the machine. After most entries a second machine is loaded from the
 * store, and must come to the same hash with the next entry. */
#include <errno.h>

#include "tests/unit/machine/machine_rig.h"
#include "tests/unit/machine/mem_store.h"

#define AFTER(text) ((struct ring_bytes){text, sizeof(text)})

static struct rig *g;
static struct mem_store store;
static struct machine *twin;
static bool has_twin;
static uint32_t q; /* the queue that operations are about */

/* Let the twin apply the last entry, compare it, and load it anew. */
static void follow(void)
{
	struct store_batch b = {0};

	if (twin != NULL) {
		machine_set_slice(twin, 1);
		check_int(machine_apply(twin, g->index, g->e.base, g->e.len),
			  0);
		machine_move_all(twin);
		check(machine_hash(twin) == machine_hash(g->k), "replicas");
	}
	machine_destroy(twin);
	twin = NULL;
	if (!has_twin)
		return;
	machine_collect(g->k, &b);
	mem_store_write(&store, &b);
	mem_batch_finish(&b);
	twin = mem_store_load(&store, &(struct machine_events){0});
	check(twin != NULL, "the store loads");
}

static struct ring_key *key(const char *name)
{
	return machine_find_in(g->k, q, name, strlen(name));
}

static const struct ring_queue *queue(void)
{
	return machine_queue_id(g->k, q);
}

static int run(int node, struct ring_op o)
{
	o.name = o.name != NULL ? o.name : "";
	o.args.queue = q;
	o.as_owner = o.uid == 0;
	if (o.id == 0 && machine_op_is(o.type, OP_KEY) && key(o.name) != NULL)
		o.id = key(o.name)->id;
	check_int(ask_all(g, &g->me[node], &o, 1), 0);
	g->me[node].floor = ++g->me[node].seq;
	follow();
	return g->answer.rc;
}

static int act(int node, enum ring_op_type type, const char *name)
{
	return run(node, (struct ring_op){.type = type, .name = name});
}

static int submit(const char *name, struct ring_args args)
{
	args.is_complete = 1;
	return run(0, (struct ring_op){
			      .type = RING_SUBMIT, .name = name, .args = args});
}

static void add(const char *name)
{
	check_int(submit(name, (struct ring_args){0}), 0);
}

static void want(int node, uint64_t n)
{
	check_int(run(node, (struct ring_op){.type = RING_DEMAND, .token = n}),
		  0);
}

static void policy(const char *name, const char *text)
{
	struct ring_op o = {.type = RING_SET_POLICY,
			    .id = ring_policy_find(name)};
	char why[RING_ERRMSG_SIZE];

	check_int(
		ring_policy_parse((enum ring_policy)o.id, text, &o.token, why),
		0);
	check_int(run(0, o), 0);
}

static uint32_t make(const char *name)
{
	check_int(act(0, RING_MAKE_QUEUE, name), 0);
	return q = (uint32_t)g->answer.id;
}

static void pass(uint64_t ms)
{
	g->wall += (ms - 1) * 1000;
	entry(g);
	check_int(apply(g), 0);
	follow();
}

static void come_up(int node)
{
	g->me[node].boot++;
	g->me[node].seq = g->me[node].floor = 1;
	struct machine_up u = up_of(g, node);

	u.level = RING_LEVEL;
	check_int(up(g, node, &u), 0);
	follow();
}

static void begin(void)
{
	g = rig_new(RING_CLAIMS_ANY, 3);
	g->quiet = has_twin = true;
	q = RING_TOP;
	check_int(act(0, RING_MAKE_QUEUE, "q"), -EPROTONOSUPPORT);
	entry(g);
	machine_put_level(&g->e, RING_LEVEL, machine_settings(g->k));
	check_int(apply(g), 0);
	follow();
	make("q");
}

static void end(const char *what)
{
	machine_destroy(twin);
	twin = NULL;
	mem_store_finish(&store);
	store = (struct mem_store){0};
	rig_free(g);
	ok("%s", what);
}

static void order_is(const char *wanted)
{
	uint64_t ids[RING_WINDOW];
	size_t n = machine_window(g->k, q, ids);
	char got[RING_WINDOW + 1] = "";

	for (size_t i = 0; i < n; i++)
		got[i] = machine_find_id(g->k, ids[i])->name[0];
	check(strcmp(got, wanted) == 0, "got %s, want %s", got, wanted);
}

static void test_order(void)
{
	begin();
	check_int(submit("a", (struct ring_args){.at_us = g->wall + 50000}), 0);
	add("b");
	check_int(submit("c", (struct ring_args){.priority = -1}), 0);
	check_int(submit("d", (struct ring_args){.priority = 1}), 0);
	add("e");
	order_is("dbec");
	pass(50);
	order_is("dbeac");
	want(1, 2);
	order_is("eac");
	down(g, 1, RING_DEAD);
	follow();
	order_is("dbeac");
	end("keys start by priority, then ready time; a dead node's keys keep "
	    "their positions");

	begin();
	want(1, 2);
	want(2, 1);
	add("a");
	add("b");
	add("c");
	check(key("a")->holder == 1 && key("b")->holder == 2 &&
		      key("c")->holder == 1,
	      "in turn");
	check_int(queue()->n_idle, 0);
	want(1, 1);
	want(2, 1);
	check_int(act(1, RING_GIVE, "a"), 0);
	pass(900);
	check_int(key("a")->state, RING_DELAYED);
	pass(400);
	check_int(key("a")->holder, 2);
	end("nodes are served in turn, and a retry goes to another one");
}

static void set_disk(int node, enum ring_disk disk)
{
	const struct machine_share s = {.id = g->me[node].id,
					.boot = g->me[node].boot,
					.epoch = g->me[node].epoch,
					.weight = up_of(g, node).weight,
					.disk = (uint8_t)disk};

	entry(g);
	machine_put_share(&g->e, &s);
	check_int(apply(g), 0);
	follow();
}

static void test_disks(void)
{
	begin();
	set_disk(1, RING_DISK_FULL);
	want(1, 2);
	want(2, 1);
	add("a");
	add("b");
	order_is("b");
	down(g, 2, RING_DEAD);
	follow();
	order_is("");
	end("a full node gets keys only when no node with room has workers");

	begin();
	set_disk(1, RING_DISK_LOW);
	check_int(act(2, RING_CLAIM, "held"), 0);
	want(1, 1);
	add("a");
	order_is("");
	end("a claim on a node with room keeps no key from a worker");

	begin();
	policy("spread", "even");
	set_disk(1, RING_DISK_BLOCKED);
	want(1, 1);
	add("a");
	order_is("a");
	set_disk(1, RING_DISK_LOW);
	order_is("");
	end("a shard waits for a node that accepts notes");
}

static void test_policy(void)
{
	begin();
	policy("limit", "2");
	for (char name[] = "a"; name[0] <= 'e'; name[0]++)
		add(name);
	want(1, 9);
	check_int(queue()->n_running, 2);
	check_int(act(0, RING_TAKE, "c"), -ENOENT);
	check_int(act(0, RING_CLAIM, "x"), -EBUSY);
	policy("limit", "1");
	check_int(act(1, RING_FINISH, "a"), 0);
	check_int(queue()->n_running, 1);
	policy("paused", "1");
	check_int(act(1, RING_FINISH, "b"), 0);
	check_int(queue()->n_running, 0);
	policy("limit", "none");
	policy("rate", "2/s");
	policy("paused", "0");
	check_int(machine_due(g->k).ms, machine_now_ms(g->k) + 500);
	pass(499);
	check_int(queue()->n_running, 1);
	pass(1);
	check_int(queue()->n_running, 2);
	end("limit, pause and rate count from the next take on");

	begin();
	add("a");
	check_int(act(0, RING_REMOVE_QUEUE, ""), -ENOTEMPTY);
	check_int(act(0, RING_KEEP, "a"), 0);
	check_int(run(0, (struct ring_op){.type = RING_REMOVE_QUEUE, .uid = 7}),
		  -EPERM);
	check_int(act(0, RING_REMOVE_QUEUE, ""), 0);
	check(key("a") == NULL && queue() == NULL, "gone");
	check_int(submit("a", (struct ring_args){0}), -ENOENT);
	check_int(make("q"), 2);
	end("a queue can be removed with done keys, but not with unfinished "
	    "ones");
}

static void test_texts(void)
{
	static const char *const good[][2] = {
		{"rate", "100/m"},	{"rate", "5/10s"},  {"limit", "none"},
		{"backoff", "30s..6h"}, {"keep", "7d"},	    {"keep", "0"},
		{"timeout", "90s"},	{"spread", "even"}, {"attempts", "0"}};
	static const char *const bad[][2] = {
		{"rate", "0/s"},       {"rate", "1/0s"},   {"rate", "5"},
		{"limit", "0"},	       {"limit", "-1"},	   {"limit", ""},
		{"backoff", "2s..1s"}, {"keep", "1500ms"}, {"paused", "2"},
		{"attempts", "65536"}};
	char why[RING_ERRMSG_SIZE], text[RING_POLICY_SIZE];
	uint64_t value;

	for (size_t i = 0; i < sizeof(good) / sizeof(*good); i++) {
		enum ring_policy p = ring_policy_find(good[i][0]);

		check_int(ring_policy_parse(p, good[i][1], &value, why), 0);
		ring_policy_text(p, value, text);
		check(strcmp(text, good[i][1]) == 0, "%s", text);
	}
	for (size_t i = 0; i < sizeof(bad) / sizeof(*bad); i++)
		check(ring_policy_parse(ring_policy_find(bad[i][0]), bad[i][1],
					&value, why) == -EINVAL,
		      "%s", bad[i][1]);
	ok("a policy reads back as it was written, and invalid values are "
	   "refused");
}

static size_t count_stuck(uint32_t id)
{
	size_t n = 0, n_stuck = 0;
	const uint64_t *ids = machine_list_blocked(g->k, id, &n);

	for (size_t i = 0; i < n; i++)
		n_stuck += machine_is_stuck(g->k, ids[i]);
	return n_stuck;
}

static void test_after(void)
{
	begin();
	add("a");
	add("b");
	uint32_t first = q, second = make("r");

	check_int(submit("m", (struct ring_args){.after = AFTER("q/x")}),
		  -ESRCH);
	check_int(submit("m", (struct ring_args){.after = AFTER("q/")}), 0);
	check_int(submit("p", (struct ring_args){.after = AFTER("m")}), 0);
	check_int(run(0, (struct ring_op){.type = RING_SET,
					  .name = "m",
					  .args = {.sets = RING_SETS_AFTER,
						   .after = AFTER("p")}}),
		  -ELOOP);
	q = first;
	add("late");
	check_int(act(0, RING_KEEP, "b"), 0);
	check_int(act(0, RING_PARK, "a"), 0);
	check_int(count_stuck(second), 2);
	check_int(act(0, RING_KEEP, "a"), 0);
	q = second;
	order_is("m");
	check_int(act(0, RING_CANCEL, "m"), 0);
	check(strcmp(ring_key_error(key("p")),
		     "a dependency was cancelled: r/m") == 0,
	      "why");
	check_int(act(0, RING_RETRY, "p"), 0);
	check_int(key("p")->state, RING_BLOCKED);
	check_int(act(0, RING_FINISH, "m"), 0);
	check(strcmp(ring_key_error(key("p")),
		     "a dependency was discarded: r/m") == 0,
	      "why");
	end("a key waits for others, and is parked if they will never succeed");

	const struct ring_op set = {
		.type = RING_SET,
		.name = "m",
		.args = {.sets = RING_SETS_AFTER, .after = AFTER("q/")}};

	begin();
	add("a");
	first = q;
	second = make("r");
	add("m");
	check_int(run(0, set), 0);
	check_int(key("m")->state, RING_BLOCKED);
	q = first;
	add("late");
	q = second;
	check_int(run(0, set), 0);
	q = first;
	check_int(act(0, RING_KEEP, "a"), 0);
	q = second;
	check_int(key("m")->state, RING_BLOCKED);
	end("a key can be made to wait for a queue that has newer keys");

	begin();
	add("a");
	add("b");
	check_int(submit("m", (struct ring_args){.after = AFTER("q/")}), 0);
	check_int(act(0, RING_CANCEL, "a"), 0);
	check_int(act(0, RING_RETRY, "m"), 0);
	check_int(key("m")->state, RING_BLOCKED);
	check_int(act(0, RING_CANCEL, "b"), 0);
	check_int(key("m")->state, RING_PARKED);
	end("a key that waits for a queue again is parked by the next loss");
}

static void add_after(const char *name, const char *on)
{
	check_int(
		submit(name, (struct ring_args){.after = {on, strlen(on) + 1}}),
		0);
}

static void act_then(enum ring_op_type type, const char *name,
		     enum ring_state state_of_m)
{
	check_int(act(0, type, name), 0);
	check(key("m")->state == state_of_m, "m is %s after %d of %s",
	      ring_state_name(key("m")->state), type, name);
}

/* Let m wait for a and b, by their names or as a queue, and cancel both. */
static void cancel_both(bool is_barrier)
{
	begin();
	add("a");
	add("b");
	check_int(
		submit("m",
		       (struct ring_args){.after = is_barrier ? AFTER("q/")
							      : AFTER("a\0b")}),
		0);
	act_then(RING_CANCEL, "a", RING_PARKED);
	act_then(RING_CANCEL, "b", RING_PARKED);
}

static void test_undo(bool is_barrier)
{
	cancel_both(is_barrier);
	act_then(RING_RETRY, "a", RING_PARKED);
	act_then(RING_RETRY, "b", RING_BLOCKED);
	check(ring_key_error(key("m")) == NULL, "no reason is left");
	act_then(RING_CANCEL, "b", RING_PARKED);
	act_then(RING_RETRY, "b", RING_BLOCKED);
	act_then(RING_KEEP, "a", RING_BLOCKED);
	act_then(RING_KEEP, "b", RING_OFFERED);
	end("a key waits again when its last cancelled dependency is retried");

	cancel_both(is_barrier);
	act_then(RING_FINISH, "b", RING_PARKED);
	check(strcmp(ring_key_error(key("m")),
		     "a dependency was discarded: q/b") == 0,
	      "%s", ring_key_error(key("m")));
	act_then(RING_RETRY, "a", RING_PARKED);
	end("a dependent stays parked if another dependency was discarded "
	    "meanwhile");

	cancel_both(is_barrier);
	act_then(RING_CANCEL, "m", RING_PARKED);
	act_then(RING_RETRY, "a", RING_PARKED);
	act_then(RING_RETRY, "b", RING_PARKED);
	end("a dependent stays parked if it was cancelled itself");

	cancel_both(is_barrier);
	add_after("n", is_barrier ? "q/" : "a");
	check_int(key("n")->state, RING_BLOCKED);
	act_then(RING_RETRY, "m", RING_BLOCKED);
	end("a key that begins to wait after the cancellation is blocked");
}

/* Submit n keys in few requests. Each waits for the one before, or for "a". */
static void add_dependents(size_t n, bool is_chain)
{
	static struct ring_op ops[RING_OPS_MAX];
	static char names[RING_OPS_MAX + 1][24];

	memcpy(names[0], "a", sizeof("a"));
	for (size_t done = 0, i; done < n; done += i) {
		for (i = 0; i < RING_OPS_MAX && done + i < n; i++) {
			const char *on = is_chain ? names[i] : "a";

			(void)snprintf(names[i + 1], sizeof(names[i]), "%zu",
				       done + i);
			ops[i] = (struct ring_op){
				.type = RING_SUBMIT,
				.name = names[i + 1],
				.as_owner = true,
				.args = {.queue = q,
					 .is_complete = 1,
					 .after = {on, strlen(on) + 1}}};
		}
		check_int(ask_all(g, &g->me[0], ops, i), 0);
		g->me[0].floor = ++g->me[0].seq;
		follow();
		memcpy(names[0], names[i], sizeof(names[0]));
	}
}

static void test_many(void)
{
	char name[24] = "a";

	begin();
	add("a");
	add_dependents(1500, false);
	check_int(act(0, RING_FINISH, "a"), 0);
	check_int(queue()->n_parked, 512);
	uint32_t first = q;

	make("other");
	want(1, 1);
	check(machine_queue_id(g->k, first)->n_blocked == 0, "three slices");
	end("a failure reaches many dependents in slices, also after a "
	    "restart");

	begin();
	add("a");
	add_dependents(2000, false);
	check_int(act(0, RING_CANCEL, "a"), 0);
	pass(1);
	check_int(queue()->n_parked, 1 + 1024);
	check_int(act(0, RING_RETRY, "a"), 0);
	check_int(queue()->n_parked, 512);
	pass(1);
	check_int(queue()->n_blocked, 2000);
	end("a retry overtakes a cancellation that has not reached all keys");

	begin();
	add("a");
	has_twin = false;
	add_dependents(100000, false);
	check_int(act(0, RING_CANCEL, "a"), 0);
	for (int i = 1; i < 196; i++)
		pass(1);
	check_int(queue()->n_parked, 1 + 100000);
	check_int(act(0, RING_RETRY, "a"), 0);
	check_int(queue()->n_blocked, 512);
	for (int i = 1; i < 196; i++)
		pass(1);
	check_int(queue()->n_blocked, 100000);
	end("a retry reaches 100,000 parked dependents in slices");

	begin();
	add("a");
	has_twin = false;
	add_dependents(100000, true);
	check_int(act(0, RING_PARK, "a"), 0);
	check_int(count_stuck(q), 100000);
	for (size_t i = 0; i < 100000; i++) {
		check_int(act(0, RING_KEEP, name), 0);
		(void)snprintf(name, sizeof(name), "%zu", i);
		check(queue()->n_waiting == 1 &&
			      key(name)->state == RING_OFFERED,
		      "%s", name);
	}
	end("a chain of 100,000 keys runs one after the other");
}

/* Ask for o with each of the names, in one request. */
static void run_each(struct ring_op o, char (*names)[8], size_t n)
{
	static struct ring_op ops[RING_OPS_MAX];

	o.as_owner = true;
	o.args.queue = q;
	for (size_t i = 0; i < n; i++) {
		ops[i] = o;
		ops[i].name = names[i];
		ops[i].id = key(names[i]) != NULL ? key(names[i])->id : 0;
	}
	check_int(ask_all(g, &g->me[0], ops, n), 0);
	check_int(g->answer.rc, 0);
	g->me[0].floor = ++g->me[0].seq;
	follow();
}

static void test_fan_in(void)
{
	static char names[RING_AFTER_MAX][8], after[sizeof(names)];
	struct ring_op o = {.type = RING_SUBMIT, .args.is_complete = 1};
	size_t len = 0;

	begin();
	uint32_t first = q, second = make("r");

	for (size_t i = 0; i < RING_AFTER_MAX; i++) {
		(void)snprintf(names[i], sizeof(names[i]), "%zu", i);
		len += (size_t)snprintf(after + len, 8, "q/%zu", i) + 1;
	}
	q = first;
	run_each(o, names, RING_AFTER_MAX);
	q = second;
	o.args.after = (struct ring_bytes){after, len};
	run_each(o, names, 100);
	q = first;
	run_each((struct ring_op){.type = RING_KEEP}, names + 1,
		 RING_AFTER_MAX - 1);
	while (machine_due(g->k).ms == 0)
		pass(1);
	check_int(act(0, RING_RETRY, "1"), 0);
	check_int(act(0, RING_KEEP, "0"), 0);
	check_int(machine_queue_id(g->k, second)->n_blocked, 100);
	check_int(act(0, RING_KEEP, "1"), 0);
	check_int(machine_queue_id(g->k, second)->n_waiting, 100);
	end("keys wait for the last of 1024 others, and for one that runs "
	    "again");
}

static void test_history(void)
{
	struct ring_attempt h[RING_HISTORY_MAX];
	const struct ring_op fail = {
		.type = RING_GIVE,
		.name = "a",
		.note = "no",
		.note_len = 2,
		.args = {.status = 3, .stderr_tail = {"tail", 4}}};

	begin();
	policy("attempts", "0");
	policy("backoff", "0");
	want(1, 99);
	add("a");
	check_int(act(1, RING_KEEP, "a"), 0);
	check(key("a")->extra == NULL, "a success needs no memory");
	check_int(act(0, RING_RETRY, "a"), 0);
	for (int i = 0; i < 20; i++)
		check_int(run(1, fail), 0);
	check_int(ring_key_history(key("a"), h), RING_HISTORY_MAX);
	check(h[0].number == 1 && h[0].node == 1 &&
		      h[0].ended_us - h[0].began_us == 1000 &&
		      h[0].outcome == RING_OUTCOME_SUCCEEDED,
	      "the first");
	check(h[15].number == 21 && h[15].status == 3 &&
		      strcmp(h[15].why, "no") == 0,
	      "the last");
	check(strcmp(ring_rare(key("a")->extra)->stderr_tail, "tail") == 0,
	      "stderr");
	check_int(run(1, (struct ring_op){.type = RING_SET,
					  .name = "a",
					  .args = {.sets = RING_SETS_AT,
						   .at_us = g->wall + 9000}}),
		  0);
	check_int(run(1, fail), 0);
	check(key("a")->state == RING_DELAYED && key("a")->attempts == 20,
	      "postponed");
	pass(9);
	check_int(act(0, RING_CANCEL, "a"), 0);
	check(key("a")->state == RING_RELEASING && key("a")->holder == 1,
	      "holes 4");
	check_int(act(1, RING_LET, "a"), 0);
	ring_key_history(key("a"), h);
	check(key("a")->state == RING_PARKED &&
		      h[14].outcome == RING_OUTCOME_POSTPONED &&
		      h[15].outcome == RING_OUTCOME_CANCELLED,
	      "cancelled");
	end("a key remembers its first attempt and the last 15");
}

static void test_lives(void)
{
	begin();
	check_int(act(1, RING_SUBMIT, "a"), 0);
	check_int(run(1, (struct ring_op){.type = RING_SUBMIT,
					  .name = "b",
					  .args.flags = RING_FLAG_PARTIAL}),
		  0);
	add("c");
	check_int(act(1, RING_TAKE, "c"), 0);
	check_int(act(1, RING_CLAIM, "d"), 0);
	want(1, 1);
	come_up(1);
	check_int(key("a")->state, RING_OFFERED);
	check_int(key("d")->state, RING_OFFERED);
	order_is("da");
	check_int(key("b")->state, RING_PARKED);
	check_int(queue()->n_idle, 0);
	check_int(act(2, RING_TAKE, "c"), -ENOENT);
	check_int(act(2, RING_SET, "c"), -EBUSY);
	check_int(act(1, RING_TAKE, "c"), 0);
	end("a restart offers no key with a partial note, and reserves "
	    "supervised keys");

	begin();
	policy("limit", "1");
	add("a");
	add("b");
	want(1, 1);
	want(2, 1);
	come_up(1);
	check_int(queue()->n_running, 0);
	check_int(act(1, RING_TAKE, "a"), 0);
	check_int(queue()->n_running, 1);
	come_up(1);
	pass(6006); /* 6 s of a clock that is slower by 0.1% */
	check(key("a")->holder == 2 && key("b")->holder == RING_NONE, "first");
	end("a command that may outlive its daemon counts for the limit");

	begin();
	policy("rate", "1/m");
	add("a");
	add("b");
	want(1, 1);
	come_up(1);
	check_int(act(1, RING_TAKE, "a"), 0);
	want(2, 1);
	pass(60000);
	check_int(key("b")->holder, 2);
	end("retaking a reserved key does not count against the rate");

	begin();
	q = RING_TOP;
	check_int(submit("a", (struct ring_args){.priority = 1}), -EINVAL);
	check_int(submit("a", (struct ring_args){.at_us = g->wall + 9000}), 0);
	check_int(key("a")->holder, RING_NONE);
	pass(9);
	check_int(key("a")->holder, machine_vnode_owner(g->k, key("a")->vnode));
	end("at the top level a delayed key goes to its heir when it is due");
}

/* ---- Random operations ---- */

static uint64_t seed;

static unsigned dice(unsigned n)
{
	return (unsigned)(check_random(&seed) % n);
}

static struct ring_args random_args(void)
{
	static const char *const afters[] = {"a", "b", "q/", "r/", "r/c", "/d"};
	const char *after = afters[dice(6)];

	return (struct ring_args){
		.flags = (uint8_t)(dice(8) == 0 ? dice(16) : 0),
		.is_complete = dice(3) > 0,
		.sets = (uint8_t)dice(8),
		.priority = (int16_t)(q != RING_TOP ? dice(2) : 0),
		.at_us = dice(4) == 0 ? g->wall + dice(20000) : 0,
		.after = {after, dice(3) == 0 ? strlen(after) + 1 : 0}};
}

static void random_step(void)
{
	int node = (int)dice(3);
	const char name[] = {(char)('a' + dice(6)), '\0'};
	const struct ring_queue *of = machine_queue(g->k, dice(2) ? "q" : "r");
	unsigned what = dice(40);

	q = of != NULL && dice(4) > 0 ? of->id : RING_TOP;
	if (key(name) != NULL && key(name)->holder != RING_NONE)
		node = (int)key(name)->holder;
	if (!machine_node(g->k, (uint32_t)node)->up || what == 0) {
		come_up(node);
	} else if (what == 1) {
		down(g, node, RING_DEAD);
		follow();
	} else if (what < 4) {
		pass(1 + dice(3000));
	} else if (what < 7) {
		run(node, (struct ring_op){.type = RING_DEMAND,
					   .token = dice(3),
					   .id = dice(2)});
	} else if (what == 7) {
		act(node, dice(2) ? RING_MAKE_QUEUE : RING_REMOVE_QUEUE,
		    dice(2) ? "q" : "r");
	} else if (what == 8) {
		run(node, (struct ring_op){.type = RING_SET_POLICY,
					   .id = dice(RING_POLICY_SPREAD),
					   .token = dice(3)});
	} else {
		run(node, (struct ring_op){
				  .type = what < 16 ? RING_SUBMIT
						    : 1 + dice(RING_N_OPS - 1),
				  .name = name,
				  .args = random_args()});
	}
	if (q != RING_TOP && queue() != NULL && queue()->n_idle > 0 &&
	    machine_may_start(g->k, q)) {
		uint64_t ids[RING_WINDOW];

		check(machine_window(g->k, q, ids) == 0 ||
			      ring_key_is_once(machine_find_id(g->k, ids[0])),
		      "no key waits beside an idle worker");
	}
}

static void run_to_done(const char *name)
{
	int node = q == RING_TOP ? (int)key(name)->holder : 0;

	check_int(act(node, RING_TAKE, name), 0);
	check_int(act(node, RING_KEEP, name), 0);
}

static void test_every_run(bool is_top)
{
	begin();
	q = is_top ? RING_TOP : q;
	add("build");
	check_int(
		submit("publish", (struct ring_args){.after = AFTER("build")}),
		0);
	run_to_done("build");
	run_to_done("publish");
	check_int(act(0, RING_RETRY, "build"), 0);
	check_int(act(0, RING_RETRY, "publish"), 0);
	check_int(key("publish")->state, RING_BLOCKED);
	run_to_done("build");
	run_to_done("publish");

	/* In this order, publish is ready first. */
	check_int(act(0, RING_RETRY, "publish"), 0);
	check_int(act(0, RING_RETRY, "build"), 0);
	if (is_top)
		check_int(
			act((int)key("publish")->holder, RING_TAKE, "publish"),
			-ENOENT);
	else
		want(0, 1);
	check_int(key("publish")->state, RING_BLOCKED);
	check_int(act((int)key("build")->holder, RING_KEEP, "build"), 0);
	run_to_done("publish");

	check_int(act(0, RING_FINISH, "build"), 0);
	check_int(act(0, RING_RETRY, "publish"), 0);
	check_int(key("publish")->state, RING_OFFERED);
	check_int(queue()->n_discarded, 0);
	check_int(act(0, RING_CANCEL, "publish"), 0);
	check_int(act(0, RING_FINISH, "publish"), 0);
	check_int(act(0, RING_SUBMIT, "withdrawn"), 0);
	check_int(act(0, RING_FINISH, "withdrawn"), 0);
	check_int(queue()->n_discarded, 2);
	end("dependencies hold in every run, and discards are counted");
}

/* Take all reports of changed queues, and return how many were about q. */
static int n_reports(void)
{
	uint32_t id = 0;
	int n = 0;

	while (machine_pop_changed_queue(g->k, &id))
		n += id == q;
	return n;
}

static void test_changed_queues(void)
{
	begin();
	uint32_t idle = make("idle");

	policy("rate", "1/s");
	add("first");
	add("second");
	check_int(n_reports(), 1);
	q = RING_TOP;
	check_int(act(0, RING_CLAIM, "top"), 0);
	make("other");
	add("job");
	q = idle;
	check_int(n_reports(), 0);
	want(0, 1);
	check(!machine_may_start(g->k, q), "the rate allows a second start");
	check_int(n_reports(), 1);
	pass(100);
	check_int(n_reports(), 0);
	pass(1000);
	check(machine_may_start(g->k, q), "the rate allows no start");
	check_int(n_reports(), 1);
	end("a queue is reported as changed only for its own keys and its "
	    "rate");
}

int main(int argc, char **argv)
{
	seed = check_seed(argc, argv);
	test_order();
	test_disks();
	test_policy();
	test_texts();
	test_after();
	test_undo(false);
	test_undo(true);
	test_every_run(false);
	test_every_run(true);
	test_many();
	test_fan_in();
	test_history();
	test_lives();
	test_changed_queues();
	begin();
	make("r");
	for (int i = 0; i < check_times(20000); i++)
		random_step();
	end("a replica that is loaded after each random entry stays equal");
	return 0;
}
