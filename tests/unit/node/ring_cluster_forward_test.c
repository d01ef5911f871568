/* SPDX-License-Identifier: MIT */
/* Several rings: a node without an active listener forwards its unseen offers
 * (node/forward.c).
 *
 * ring_cluster_forward_test [SEED]; ONLY=N runs one test. */
#include "ring/run.h"

/* By the first byte of a host's id. */
static enum ring_listener listens[UINT8_MAX + 1];
static uint64_t seen_id; /* the one offer that a script has seen, or 0 */

static enum ring_listener listener_of(void *, const struct gossip_id *id)
{
	return listens[id->b[0]];
}

static bool is_unseen(void *, const struct ring_key *key)
{
	return key == NULL || key->id != seen_id;
}

static int open_with_listeners(const struct ring_config *config,
			       uint64_t now_ms, struct ring **out, char *errmsg)
{
	struct ring_config with = *config;

	with.listener_of = listener_of;
	with.is_unseen = is_unseen;
	return ring_open(&with, now_ms, out, errmsg);
}

#define ring_open open_with_listeners
#include "tests/unit/node/cluster_rig.h"

enum {
	PROMISED_MS = 30000, /* see ringfs-tree(5) */
	EARLY_MS = 15000,
	LONG_MS = 70000,
};

static void start_listener(int host)
{
	listens[host + 1] = RING_LISTENER_ACTIVE;
}

static void end_listener(int host)
{
	listens[host + 1] = RING_LISTENER_PAST;
}

static void start_cluster(enum ring_claims claims)
{
	memset(listens, 0, sizeof(listens));
	seen_id = 0;
	new_cluster(3, claims);
	run_for(1000); /* until all nodes have their shares */
}

static size_t n_offers(int host)
{
	return ring_count(hosts[host].ring, RING_VIEW_RECOVER);
}

/* Offer a new key to host. The name is valid until the next call. */
static const char *offer_to(int host)
{
	const char *name = free_name(host, true);

	check_int(ask(host, RING_SUBMIT, name), 0);
	check_int(ask(host, RING_OFFER, name), 0);
	return name;
}

static void check_no_commits(void)
{
	wait_until(5, all_even(), "all nodes are at the same index");
	uint64_t index = status_of(0).index;

	run_for(LONG_MS);
	check_int(status_of(0).index, index);
}

static void test_each_to_one(void)
{
	enum {
		KEYS = 600 /* more than two requests hold */
	};

	start_cluster(RING_CLAIMS_ANY);
	start_listener(0);
	start_listener(1);
	uint64_t began_ms = now_ms();

	for (int i = 0; i < KEYS; i++)
		offer_to(2);
	uint64_t took_ms = now_ms() - began_ms;

	check(took_ms < EARLY_MS, "the keys are made in time");
	run_for(EARLY_MS - took_ms);
	check_int(n_offers(2), KEYS);
	run_for(PROMISED_MS - EARLY_MS + took_ms);
	check_int(n_offers(2), 0);
	check_int(n_offers(0), KEYS / 2);
	check_int(n_offers(1), KEYS / 2);
	check_no_commits();
	ok("offers wait for a listener, and then each goes to one node that "
	   "has one");
	end_cluster();
}

static void test_nobody_listens(void)
{
	start_cluster(RING_CLAIMS_ANY);
	const char *name = offer_to(2);

	check_no_commits();
	start_listener(1);
	wait_until(1, shows(1, name, RING_VIEW_RECOVER), "it follows at once");
	ok("nothing is committed until some node has a listener");
	end_cluster();
}

static void test_listener_keeps(void)
{
	start_cluster(RING_CLAIMS_ANY);
	start_listener(0);
	offer_to(2);
	run_for(EARLY_MS);
	start_listener(2);
	check_no_commits();
	check_int(n_offers(2), 1);
	ok("a node keeps its offers if a listener starts in time");
	end_cluster();
}

static void test_only_unseen(void)
{
	start_cluster(RING_CLAIMS_ANY);
	end_listener(1);
	end_listener(2);
	const char *name = offer_to(2);

	seen_id = ring_find(hosts[2].ring, name)->id;
	offer_to(2);
	check_no_commits();
	start_listener(0);
	wait_until(5, n_offers(0) == 1, "the unseen offer follows");
	check_no_commits();
	check(ring_find_id(hosts[2].ring, seen_id)->holder ==
		      ring_self(hosts[2].ring),
	      "the seen offer stays");
	ok("only unseen offers leave a past listener, and only for an active "
	   "one");
	end_cluster();
}

static void test_past_receivers(void)
{
	start_cluster(RING_CLAIMS_ANY);
	start_listener(0);
	end_listener(1);
	offer_to(2);
	offer_to(2);
	run_for(PROMISED_MS);
	check_int(n_offers(0), 2);
	ok("an active listener gets offers before a past one");

	ring_set_weight(hosts[0].ring, now_ms(), 0);
	end_listener(2);
	wait_until(5, n_offers(0) == 0, "its offers have left");
	check_no_commits();
	ok("a node of weight 0 gets no offer from a past listener");

	listens[2 + 1] = RING_LISTENER_NONE;
	offer_to(2);
	run_for(PROMISED_MS);
	check_int(n_offers(1), 3);
	ok("a past listener gets the offers of a node that never had one");
	end_cluster();
}

static void test_hidden_first(void)
{
	start_cluster(RING_CLAIMS_ANY);
	int from = follower();
	int to = leader();
	const char *name = offer_to(from);

	start_listener(to);
	delay_least_ms = 30;
	for (uint64_t end_ms = now_ms() + PROMISED_MS;
	     now_ms() < end_ms && !shows(to, name, RING_VIEW_RECOVER);)
		turn();
	check(shows(to, name, RING_VIEW_RECOVER), "it has arrived");
	check_int(ring_find(hosts[from].ring, name)->holder,
		  ring_self(hosts[from].ring));
	check(!shows(from, name, RING_VIEW_RECOVER), "it is hidden");
	ok("a node hides a forwarded offer before it learns of the commit");
	end_cluster();
}

static void test_unfit_receivers(void)
{
	start_cluster(RING_CLAIMS_ANY);
	start_listener(0);
	ring_drain(hosts[0].ring, now_ms(), true);
	run_for(1000);
	offer_to(2);
	check_no_commits();
	check_int(n_offers(2), 1);
	ok("a draining node gets no offer");

	ring_drain(hosts[0].ring, now_ms(), false);
	ring_set_weight(hosts[0].ring, now_ms(), 0);
	wait_until(5, n_offers(0) == 1, "it is the only listener");
	start_listener(1);
	offer_to(2);
	offer_to(2);
	run_for(PROMISED_MS);
	check_int(n_offers(1), 2);
	ok("a node of weight 0 gets offers only if no other node has a "
	   "listener");
	end_cluster();
}

static void test_restart(void)
{
	start_cluster(RING_CLAIMS_ANY);
	offer_to(2);
	run_for(PROMISED_MS);
	hosts[2].same_host = true;
	kill_host(2);
	start_host(2);
	wait_until(20, all_ready(3) && n_offers(2) == 1, "it is back");
	start_listener(0);
	run_for(EARLY_MS);
	check_int(n_offers(2), 1);
	run_for(PROMISED_MS - EARLY_MS);
	check_int(n_offers(0), 1);
	ok("after a restart, even an old offer waits for the node's listener");
	end_cluster();
}

static void check_offer_stays(enum ring_claims claims)
{
	start_cluster(claims);
	start_listener(0);
	offer_to(2);
	check_no_commits();
	check_int(n_offers(2), 1);
	end_cluster();
}

static void test_not_allowed(void)
{
	check_offer_stays(RING_CLAIMS_OWNER);
	ok("with claims=owner, an offer stays with its ring owner");
}

static void test_once_stays(void)
{
	start_cluster(RING_CLAIMS_ANY);
	start_listener(0);
	struct asked a = {.op = {.type = RING_CLAIM,
				 .name = "run",
				 .args.flags = RING_FLAG_ONCE}};

	submit(2, &a);
	wait_until(5, a.done, "an answer");
	check_int(a.rc, 0);
	hosts[2].same_host = true;
	kill_host(2);
	start_host(2);
	wait_until(20, all_ready(3) && shows(2, "run", RING_VIEW_RECOVER),
		   "it is back");
	offer_to(2);
	run_for(LONG_MS);
	check_int(who_shows("run", RING_VIEW_RECOVER), 2);
	check_int(n_offers(0), 1);
	ok("an interrupted key of once stays, while another offer leaves");
	end_cluster();
}

static int forward(int host, const char *name, uint32_t to)
{
	struct asked a = {.op = {.type = RING_LET,
				 .name = name,
				 .args.receiver = to + 1}};

	submit(host, &a);
	wait_until(5, a.done, "an answer");
	return a.rc;
}

static void test_refused(void)
{
	start_cluster(RING_CLAIMS_ANY);
	const char *name = offer_to(2);
	uint32_t first = ring_self(hosts[0].ring);

	ring_drain(hosts[0].ring, now_ms(), true);
	run_for(1000);
	check_int(forward(2, name, first), -ENOENT);
	check_int(forward(2, name, ring_self(hosts[2].ring)), -ENOENT);
	check_int(forward(2, name, 999), -ENOENT);
	check_int(forward(0, name, ring_self(hosts[1].ring)), -ENOENT);
	check_int(who_shows(name, RING_VIEW_RECOVER), 2);
	ok("only its own node forwards an offer, and shows it again after a "
	   "refusal");
	end_cluster();
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {
		test_each_to_one,    test_nobody_listens,  test_listener_keeps,
		test_hidden_first,   test_unfit_receivers, test_restart,
		test_not_allowed,    test_refused,	   test_only_unseen,
		test_past_receivers, test_once_stays};

	run_tests(seed, tests, sizeof(tests) / sizeof(*tests));
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
