/* SPDX-License-Identifier: MIT */
/* Callers that wait for the next key of a queue, and leave while one is on its
 * way to them. */
#include "ring/queues.h"
#include "tests/unit/node/cluster_rig.h"

enum {
	N_KEYS = 60,
	N_CALLERS = 3,
	DELAY_MS = 5
};

static uint32_t queue;

static struct ring_op commit(int host, struct ring_op op)
{
	struct asked a = {.op = op};

	submit(host, &a);
	wait_until(5, a.done, "an answer");
	check_int(a.rc, 0);
	return a.op;
}

/* Returns a follower, whose queue has the keys 0, 1, 2 ... */
static int fill_queue(void)
{
	new_cluster(3, RING_CLAIMS_ANY);
	int host = follower();

	queue = (uint32_t)commit(host, (struct ring_op){.type = RING_MAKE_QUEUE,
							.name = "q"})
			.got_id;
	for (int i = 0; i < N_KEYS; i++) {
		char name[16];

		(void)snprintf(name, sizeof(name), "%d", i);
		struct ring_op op = {
			.type = RING_SUBMIT, .name = name, .args.queue = queue};

		op.id = commit(host, op).got_id;
		op.type = RING_OFFER;
		commit(host, op);
	}
	delay_least_ms = DELAY_MS;
	return host;
}

static void want(int host, struct asked *a)
{
	*a = (struct asked){
		.op = {.type = RING_NEXT, .name = "next", .args.queue = queue}};
	submit(host, a);
}

static void leave(int host, struct asked *a)
{
	if (!a->done)
		ring_abandon(hosts[host].ring, &a->req);
	hosts[host].due_ms = 0;
	wait_until(1, a->done, "an answer to a caller that has left");
}

static long key_of(int host, const struct asked *a)
{
	return strtol(ring_find_id(hosts[host].ring, a->op.got_id)->name, NULL,
		      10);
}

static bool is_held(int host, const char *name)
{
	return ring_key_is_running(ring_find_in(hosts[host].ring, queue, name));
}

/* A caller leaves while its key is on the way. */
static void orphan_first_key(int host, struct asked *a)
{
	want(host, a);
	wait_until(5, is_held(leader(), "0"), "a dispatch");
	leave(host, a);
	check_int(a->rc, -EINTR);
}

static void test_return_fails(void)
{
	int host = fill_queue();
	struct asked a;

	orphan_first_key(host, &a);
	hosts[host].deaf_kind = KIND_ITEMS;
	wait_until(5, is_held(host, "0"), "its arrival");
	a = (struct asked){.op = {.type = RING_NEXT,
				  .name = "next",
				  .args = {.queue = queue, .is_nowait = true}}};
	submit(host, &a);
	wait_until(5, a.done, "an answer to one that does not wait");
	check(a.rc < 0, "a refusal");
	want(host, &a);
	run_for(3000);
	hosts[host].deaf_kind = 0;
	wait_until(20, a.done, "a key");
	check_int(a.rc, 0);
	check_int(key_of(host, &a), 0);
	ok("a failed return of a key is retried, and no other key overtakes "
	   "it");
	delay_least_ms = 0;
	end_cluster();
}

static void test_order(void)
{
	int host = fill_queue();
	long n_got = 0;

	for (int round = 0; n_got < N_KEYS; round++) {
		struct asked callers[N_CALLERS];
		/* A caller that stays gets a key, whatever the others do. */
		bool stays = round % 8 == 7;

		for (int i = 0; i < N_CALLERS; i++) {
			want(host, &callers[i]);
			run_for(check_random(&net_seed) % DELAY_MS);
		}
		if (stays)
			wait_until(5, callers[0].done, "a key");
		for (int i = 0; i < N_CALLERS; i++)
			leave(host, &callers[i]);
		for (int i = 0; i < N_CALLERS; i++)
			if (callers[i].rc == 0)
				check_int(key_of(host, &callers[i]), n_got++);
		run_for(check_random(&net_seed) % (4ULL * DELAY_MS));
	}
	ok("callers that come and go get the keys in their order");
	delay_least_ms = 0;
	end_cluster();
}

static void claim(int host, struct asked *a, const char *name,
		  bool expects_more)
{
	*a = (struct asked){.op = {.type = RING_CLAIM, .name = name}};
	submit_expecting(host, a, expects_more);
}

static void test_cork(void)
{
	struct asked first, second;

	new_cluster(3, RING_CLAIMS_ANY);
	for (int i = 0; i < 2; i++) {
		int host = i == 0 ? leader() : follower();

		run_for(5000);
		uint64_t n_before = status_of(leader()).n_entries;

		claim(host, &first, i == 0 ? "a" : "b", true);
		run_for(1);
		claim(host, &second, i == 0 ? "c" : "d", false);
		wait_until(5, first.done && second.done, "both answers");
		check_int(status_of(leader()).n_entries - n_before, 1);
		claim(host, &first, i == 0 ? "e" : "f", true);
		run_for(50);
		check(first.done && first.rc == 0, "it waits for ever");
	}
	ok("a corked request shares a commit with the next one, or is soon "
	   "sent alone");
	end_cluster();
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {test_order, test_return_fails,
					      test_cork};

	run_tests(seed, tests, sizeof(tests) / sizeof(*tests));
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
