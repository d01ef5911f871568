/* SPDX-License-Identifier: MIT */
/* Several rings: what the next daemon does with the keys of a killed one (node/retake.c).
 *
 * ring_cluster_retake_test [SEED]; ONLY=N runs one test. */
#include "ring/retake.h"
#include "ring/run.h"

static uint32_t grace_ms;

static int open_with_grace(const struct ring_config *config, uint64_t now_ms,
			   struct ring **out, char *errmsg)
{
	struct ring_config with = *config;

	with.restart_grace_ms = grace_ms;
	return ring_open(&with, now_ms, out, errmsg);
}

#define ring_open open_with_grace
#include "tests/unit/node/cluster_rig.h"

/* The next daemon must come up within the lease. */
static void lengthen_lease(struct ring_settings *settings)
{
	settings->lease_ms = 10000;
}

/* Returns the host that the test restarts. */
static int start_cluster(uint32_t restart_grace_ms)
{
	grace_ms = restart_grace_ms;
	tune = lengthen_lease;
	new_cluster(3, RING_CLAIMS_ANY);
	run_for(1000); /* until all nodes have their shares */
	return follower();
}

/* Claim name, and return the record that a lock on it leaves for the next daemon. */
static struct ring_locked_key claim(int host, char *name)
{
	check_int(ask(host, RING_CLAIM, name), 0);
	return (struct ring_locked_key){
		.name = name,
		.first_token = ring_find(hosts[host].ring, name)->token};
}

static void restart(int host, struct ring_locked_key *locked, size_t n)
{
	hosts[host].same_host = true;
	kill_host(host);
	struct ring *r = start_host(host);

	wait_until(20, ring_self(r) != RING_NONE, "it knows its index");
	ring_retake(r, now_ms(),
		    &(struct ring_retake){
			    .keys = locked, .n_keys = n, .was_marked = true});
	wait_until(20, ring_retake_is_over(r), "the retake ends");
	wait_until(20, all_ready(3) && all_even(), "it is back");
}

/* The daemon may be killed after two commits, before it has updated its journal. */
static void test_later_key(void)
{
	int host = start_cluster(0);
	char kept[] = "kept", reused[] = "reused";
	struct ring_locked_key locked[2];

	locked[0] = claim(host, kept);
	locked[1] = claim(host, reused);
	check_int(ask(host, RING_FINISH, reused), 0);
	claim(host, reused);
	restart(host, locked, 2);
	check_int(who_shows(kept, RING_VIEW_OWNED), host);
	check_int(locked[1].token, 0);
	check(who_shows(reused, RING_VIEW_RECOVER) >= 0, "it is offered");
	ok("a lock keeps its key, but not a later one of the same name");
	end_cluster();
}

static bool offer_stays(uint32_t restart_grace_ms)
{
	int host = start_cluster(restart_grace_ms);
	char name[] = "locked";
	struct ring_locked_key locked = claim(host, name);

	check_int(ask(host, RING_CLAIM, "plain"), 0);
	restart(host, &locked, 1);
	check_int(who_shows(name, RING_VIEW_OWNED), host);
	wait_until(20, who_shows("plain", RING_VIEW_RECOVER) >= 0,
		   "it is offered");
	bool stays = shows(host, "plain", RING_VIEW_RECOVER);

	end_cluster();
	return stays;
}

static void test_grace(void)
{
	check(!offer_stays(0), "it has stayed without a grace");
	check(offer_stays(60000), "it has left despite the grace");
	ok("a key without a lock goes to another node, unless there is a "
	   "restart grace");
}

static uint32_t attempt_of(int host, const char *name)
{
	return ring_key_attempt(ring_find(hosts[host].ring, name));
}

static uint32_t attempt_after_restart(unsigned level)
{
	char name[] = "k";

	known_level = level;
	int host = start_cluster(0);
	struct ring_locked_key locked = claim(host, name);

	restart(host, &locked, 1);
	check_int(who_shows(name, RING_VIEW_OWNED), host);
	uint32_t attempt = attempt_of(host, name);

	end_cluster();
	known_level = 0;
	return attempt;
}

static void test_attempt(void)
{
	check_int(attempt_after_restart(RING_KEPT_ATTEMPT_LEVEL), 1);
	check_int(attempt_after_restart(RING_KEPT_ATTEMPT_LEVEL - 1), 2);
	ok("a kept key continues its attempt, and is still kept at the "
	   "previous level");
}

static void test_late_take(void)
{
	int host = start_cluster(60000);

	check_int(ask(host, RING_CLAIM, "k"), 0);
	restart(host, NULL, 0);
	const struct ring_key *key = ring_find(hosts[host].ring, "k");
	uint64_t token = key->token;
	struct asked a = {.op = {.type = RING_TAKE,
				 .name = "k",
				 .id = key->id,
				 .args.is_unsupervised = true,
				 .args.is_kept = true}};

	a.req = (struct ring_request){
		.ops = &a.op, .n_ops = 1, .cb = on_asked, .data = &a};
	ring_submit(hosts[host].ring, now_ms(), &a.req);
	hosts[host].due_ms = 0;
	turn();
	ring_abandon(hosts[host].ring, &a.req);
	wait_until(20,
		   a.done && key->token != token && key->state == RING_OFFERED,
		   "it is taken and given back");
	check_int(attempt_of(host, "k"), 2);
	check_int(key->attempts, 0);
	ok("a retake that comes too late leaves the stopped attempt on record");
	end_cluster();
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {test_later_key, test_grace,
					      test_attempt, test_late_take};

	run_tests(seed, tests, sizeof(tests) / sizeof(*tests));
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
