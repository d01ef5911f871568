/* SPDX-License-Identifier: MIT */
/* Several requests hide a key. It stays hidden while one of them may take
 * effect (holes 4). The rig checks at every instant that no two nodes show the
 * same key. */
#include "ring/common/message.h"
#include "tests/unit/node/cluster_rig.h"

static void deafen(int host, bool on)
{
	for (int i = 0; i < HOSTS_MAX; i++)
		cut[i][host] = on && i != host;
}

/* One of three nodes holds name, and does not lead. It parks the key, and does
 * not hear the result. */
static int parker(struct asked *park, const char *name)
{
	new_cluster(3, RING_CLAIMS_ANY);
	wait_until(10, status_of(0).n_voters == 3, "three voters");
	wait_until(5, all_even(), "nodes at the same index");
	int one = follower();

	check_int(ask(one, RING_CLAIM, name), 0);
	deafen(one, true);
	begin(one, park, RING_PARK, name);
	turn();
	return one;
}

static void test_given_up(void)
{
	struct asked a, b;
	int one = parker(&a, "k");

	begin(one, &b, RING_FINISH, "k");
	ring_abandon(hosts[one].ring, &b.req);
	check(!shows(one, "k", RING_VIEW_OWNED), "it may be parked");
	deafen(one, false);
	wait_until(5, a.done && b.done, "answers");
	check_int(a.rc, 0);
	check_int(b.rc, -EINTR);
	ok("holes 4: a request that is given up before it was sent shows no "
	   "key that another one hides");
	end_cluster();
}

/* The request could be sent, but there is no leader. */
static void test_too_late(void)
{
	struct asked a, b;
	int one = parker(&a, "k");

	while (status_of(one).has_quorum)
		turn();
	begin(one, &b, RING_FINISH, "k");
	while (!b.done) {
		check(!shows(one, "k", RING_VIEW_OWNED), "it may be parked");
		turn();
	}
	check(!shows(one, "k", RING_VIEW_OWNED), "it may be parked");
	check_int(b.rc, -EROFS);
	deafen(one, false);
	wait_until(10, a.done && is_ready(one), "answers");
	ok("holes 4: nor does a request that finds no leader");
	end_cluster();
}

/* The node regains its lease before it learns that the request has come too late. */
static void test_reported_when_shown(void)
{
	struct asked finish;

	new_cluster(3, RING_CLAIMS_ANY);
	wait_until(10, status_of(0).n_voters == 3, "three voters");
	wait_until(5, all_even(), "nodes at the same index");
	int one = follower();
	const unsigned *n_reported = &hosts[one].shown[RING_VIEW_OWNED];

	check_int(ask(one, RING_CLAIM, "k"), 0);
	for (int i = 0; i < 3; i++)
		hosts[i].stopped = i != one;
	hosts[one].deaf_kind = MESSAGE_ITEMS;
	begin(one, &finish, RING_FINISH, "k");
	wait_until(10, finish.done && *n_reported == 0, "the key is gone");
	check_int(finish.rc, -ETIMEDOUT);
	for (int i = 0; i < 3; i++)
		hosts[i].stopped = false;
	wait_until(20, status_of(one).is_shown, "a new lease");
	run_for(500);
	check(!shows(one, "k", RING_VIEW_OWNED), "it may be finished");
	check_int(*n_reported, 0);
	hosts[one].deaf_kind = 0;
	wait_until(10, shows(one, "k", RING_VIEW_OWNED), "the key is back");
	turn();
	check_int(*n_reported, 1);
	ok("a key returns in the reports only when no request hides it");
	end_cluster();
}

/* Write more than the log keeps, so that a node that is behind gets a store. */
static void fill_log(int host)
{
	static char note[RING_NOTE_MAX];

	memset(note, 'x', sizeof(note));
	check_int(ask(host, RING_CLAIM, "big"), 0);
	for (int i = 0; i < 400; i++) {
		struct asked a = {.op = {.type = RING_NOTE,
					 .name = "big",
					 .note = note,
					 .note_len = sizeof(note)}};

		submit(host, &a);
		wait_until(5, a.done, "answer");
		check_int(a.rc, 0);
	}
}

/* A node claims a name twice, and hears no answers. The first claim is refused,
 * since another node holds the key; the second one succeeds after that node has
 * finished it. Nobody waits for it any more when the node gets a store that has
 * the key, and then both answers: so the key is parked, and never shown in keys/. */
static void test_doubt(void)
{
	struct asked a, b;

	new_cluster(3, RING_CLAIMS_ANY);
	wait_until(10, status_of(0).n_voters == 3, "three voters");
	wait_until(5, all_even(), "nodes at the same index");
	int one = follower(), l = leader();

	for (int i = 0; i < 3; i++)
		hosts[i].held_swim = true;
	deafen(one, true);
	check_int(ask(l, RING_CLAIM, "k"), 0);
	begin(one, &a, RING_CLAIM, "k");
	run_for(100);
	check_int(ask(l, RING_FINISH, "k"), 0);
	begin(one, &b, RING_CLAIM, "k");
	wait_until(5, a.done && b.done, "answers");
	check(ring_find(hosts[l].ring, "k") != NULL,
	      "the second one succeeded");
	fill_log(l);
	deafen(one, false);
	while (!shows(l, "k", RING_VIEW_PARKED)) {
		check(!shows(one, "k", RING_VIEW_KEYS), "nobody waits for it");
		turn();
	}
	ok("holes 24: a refused claim does not show what another claim made");
	end_cluster();
}

/* A node asks for the end of a parked key, and its request is late. Meanwhile
 * the key is offered to it, as it learns from a store. */
static void test_store(void)
{
	struct asked a;

	new_cluster(3, RING_CLAIMS_ANY);
	wait_until(10, status_of(0).n_voters == 3, "three voters");
	wait_until(5, all_even(), "nodes at the same index");
	int one = follower(), l = leader();
	const char *name = free_name(one, true);

	for (int i = 0; i < 3; i++)
		hosts[i].held_swim = true;
	check_int(ask(one, RING_CLAIM, "own"), 0);
	check_int(ask(l, RING_CLAIM, name), 0);
	check_int(ask(l, RING_PARK, name), 0);
	wait_until(5, all_even(), "nodes at the same index");
	hosts[one].deaf_kind = KIND_ITEMS;
	deafen(one, true);
	begin(one, &a, RING_FINISH, name);
	turn();
	check_int(ask(l, RING_RETRY, name), 0);
	fill_log(l);
	deafen(one, false);
	wait_until(10,
		   ring_find(hosts[one].ring, name)->state == RING_OFFERED &&
			   shows(one, "own", RING_VIEW_OWNED),
		   "the store, and a lease");
	check(!shows(one, name, RING_VIEW_RECOVER), "it may be finished");
	hosts[one].deaf_kind = 0;
	wait_until(10,
		   ring_find(hosts[l].ring, name) == NULL ||
			   shows(one, name, RING_VIEW_RECOVER),
		   "an answer");
	ok("holes 4: a key that is offered by a store stays hidden if a "
	   "request may end it");
	end_cluster();
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {test_given_up, test_too_late,
					      test_doubt, test_store,
					      test_reported_when_shown};

	run_tests(seed, tests, sizeof(tests) / sizeof(*tests));
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
