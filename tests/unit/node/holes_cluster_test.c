/* SPDX-License-Identifier: MIT */
/* The rules of ring/README.md, by number, in clusters of several rings. The rig
 * checks at every instant that no two nodes show the same key.
 *
 * holes_cluster_test [SEED]; ONLY=N runs one test, VERBOSE=1 shows the logs. */
#include "ring/common/message.h"
#include "tests/unit/node/cluster_rig.h"

enum {
	LONG_CALM_MS = 1500 + RING_ELECTION_MS,
	ELECTION_MS = 500, /* nobody stands for election earlier */
	NEXT_MS = 50,	   /* between two voters that stand for election */
};

static size_t count(int host, enum ring_view view)
{
	return ring_count(hosts[host].ring, view);
}

static void voters(int n)
{
	wait_until(10, status_of(0).n_voters == (size_t)n, "%d voters", n);
	wait_until(5, all_even(), "nodes at the same index");
}

static void cut_off(int host, bool on)
{
	for (int i = 0; i < HOSTS_MAX; i++)
		cut[host][i] = cut[i][host] = on && i != host;
}

/* Others still hear the node, but it hears nothing. */
static void deafen(int host, bool on)
{
	for (int i = 0; i < HOSTS_MAX; i++)
		cut[i][host] = on && i != host;
}

/* ---- 4: a node hides a key before it asks to give it away ---- */

static void one_attempt(struct ring_settings *s)
{
	s->max_attempts = 1;
}

/* A node gives a key away by a request of this type, and does not hear the
 * result. Then another node claims the key or tries it again. */
static void give_away(enum ring_op_type type, enum ring_op_type then)
{
	int one = follower(), other = (one + 1) % 3;
	const char *name = free_name(one, false);
	enum ring_view view =
		then == RING_CLAIM ? RING_VIEW_OWNED : RING_VIEW_RECOVER;
	struct asked a, b;

	check_int(ask(one, RING_CLAIM, name), 0);
	wait_until(5, all_even(), "nodes at the same index");
	deafen(one, true);
	begin(one, &a, type, name);
	check(!shows(one, name, RING_VIEW_OWNED), "before it is sent");
	wait_until(5,
		   then == RING_CLAIM
			   ? ring_find(hosts[other].ring, name) == NULL
			   : shows(other, name, RING_VIEW_PARKED),
		   "by %d", type);
	begin(other, &b, then, name);
	wait_until(5, who_shows(name, view) >= 0, "by %d", then);
	check(ring_find(hosts[one].ring, name) != NULL, "it has heard");
	check(ring_check(hosts[one].ring, now_ms()), "inside its lease");
	check(who_shows(name, view) != one, "it is another's");
	deafen(one, false);
	wait_until(5, a.done && b.done, "answers");
	check(a.rc == 0 && b.rc == 0, "%d, %d", a.rc, b.rc);
	wait_until(5, all_even(), "nodes at the same index");
}

static void hole_4(void)
{
	tune = one_attempt;
	new_cluster(3, RING_CLAIMS_ANY);
	tune = NULL;
	voters(3);
	give_away(RING_FINISH, RING_CLAIM);
	give_away(RING_PARK, RING_RETRY);
	give_away(RING_GIVE, RING_RETRY);
	ok("holes 4: a node that finishes, parks or gives back a key no longer "
	   "shows it");

	/* A refused request shows the key again, unless another one still hides
	 * it. */
	int one = follower();
	struct asked a, b;

	check_int(ask(one, RING_CLAIM, "twice"), 0);
	check_int(ask(one, RING_LET, "twice"), -ENOENT);
	check(shows(one, "twice", RING_VIEW_OWNED), "refused");
	begin(one, &a, RING_LET, "twice");
	turn(); /* it is sent */
	hosts[one].deaf_kind = MESSAGE_ITEMS;
	begin(one, &b, RING_FINISH, "twice");
	wait_until(5, a.done, "answer");
	check_int(a.rc, -ENOENT);
	check(!b.done, "it is lost");
	check(!shows(one, "twice", RING_VIEW_OWNED), "it is being finished");
	hosts[one].deaf_kind = 0;
	wait_until(5, b.done, "answer");
	check_int(b.rc, 0);
	ok("holes 4: if two requests hide a key, and one is refused, it stays "
	   "hidden");
	end_cluster();
}

/* ---- 7: a node without a lease for long is declared down ---- */

static void short_lease(struct ring_settings *s)
{
	s->lease_ms = 250;
}

static void hole_7(void)
{
	tune = short_lease;
	new_cluster(3, RING_CLAIMS_ANY);
	tune = NULL;
	voters(3);
	int one = follower();
	uint64_t begin;

	check_int(ask(one, RING_CLAIM, "s"), 0);
	hosts[one].deaf_kind = MESSAGE_LEASE; /* all other messages arrive */
	begin = now_ms();
	wait_until(5, !shows(one, "s", RING_VIEW_OWNED), "its lease");
	wait_until(10, who_shows("s", RING_VIEW_RECOVER) >= 0, "an heir");
	check(now_ms() - begin >= 10 * 250, "after %d ms",
	      (int)(now_ms() - begin));
	check(!hosts[leader()].said_dead[one], "SWIM says alive");
	ok("holes 7: a node without a lease for ten leases is down, alive or "
	   "not");
	hosts[one].deaf_kind = 0;
	wait_until(10, is_ready(one), "%s", status_of(one).reason);
	end_cluster();
}

/* ---- 8: the listing is empty at once, events follow ---- */

static void claim_many(int host, unsigned n)
{
	struct ring_op *ops = calloc(n, sizeof(*ops));
	char(*names)[16] = calloc(n, sizeof(*names));
	struct asked a = {0};

	for (unsigned i = 0; i < n; i++) {
		snprintf(names[i], sizeof(names[i]), "m%u", i);
		ops[i] = (struct ring_op){.type = RING_CLAIM, .name = names[i]};
	}
	a.req = (struct ring_request){
		.ops = ops, .n_ops = n, .cb = on_asked, .data = &a};
	ring_submit(hosts[host].ring, now_ms(), &a.req);
	hosts[host].due_ms = 0;
	wait_until(10, a.done, "answer");
	check_int(a.req.rc, 0);
	free(names);
	free(ops);
}

static void hole_8(void)
{
	enum {
		KEYS = 2000
	};
	size_t n;

	new_cluster(3, RING_CLAIMS_ANY);
	voters(3);
	int one = follower();

	claim_many(one, KEYS);
	run_for(50);
	check_int(hosts[one].shown[RING_VIEW_OWNED], KEYS);
	cut_off(one, true);
	hosts[one].stopped = true; /* its loop stands still, but it answers */
	wait_until(5, !ring_check(hosts[one].ring, now_ms()), "its lease");
	free(ring_list(hosts[one].ring, RING_VIEW_OWNED, &n));
	check_int(n, 0);
	check_int(count(one, RING_VIEW_OWNED), 0);
	check(!ring_shows(hosts[one].ring, ring_find(hosts[one].ring, "m7"),
			  RING_VIEW_OWNED),
	      "each of them");
	check_int(hosts[one].shown[RING_VIEW_OWNED], KEYS);
	check_int(who_shows("m7", RING_VIEW_RECOVER), -1);
	hosts[one].stopped = false;
	wait_until(5, hosts[one].shown[RING_VIEW_OWNED] == 0, "events");
	wait_until(5, who_shows("m7", RING_VIEW_RECOVER) >= 0, "an heir");
	ok("holes 8: the listing is empty before another node shows the keys; "
	   "events follow");
	end_cluster();
}

/* ---- 19: if the first voter's log is too short, the next one stands ---- */

/* Return how many milliseconds after the proof there is a new leader. */
static int replace_leader(void)
{
	uint8_t bytes[256];
	struct asked a;

	new_cluster(3, RING_CLAIMS_ANY);
	voters(3);
	int l = leader(), first = l == 0 ? 1 : 0, next = l == 2 ? 1 : 2;

	check_int(ask(l, RING_CLAIM, "held"), 0);
	wait_until(5, all_even(), "nodes at the same index");
	cut[l][first] = true;
	begin(l, &a, RING_CLAIM, "longer");
	wait_until(5, a.done, "answer");
	size_t len = hosts[l].obituary_len;
	uint64_t at = now_ms();

	memcpy(bytes, hosts[l].obituary, len);
	kill_host(l);
	for (int i = 0; i < 3; i++) {
		if (i == l)
			continue;
		check_int(ring_obituary(hosts[i].ring, now_ms(), bytes, len),
			  0);
		hosts[i].due_ms = 0;
	}
	wait_until(5, leader() >= 0, "a leader");
	int took_ms = (int)(now_ms() - at);

	check_int(leader(), next);
	wait_until(5, who_shows("held", RING_VIEW_RECOVER) >= 0, "an heir");
	check(ring_find(hosts[next].ring, "longer") != NULL, "it was answered");
	end_cluster();
	return took_ms;
}

/* A busy machine may be late, but not each time. */
static void hole_19(void)
{
	int took_ms = NEXT_MS;

	for (int i = 0; i < 5 && took_ms >= NEXT_MS; i++)
		took_ms = replace_leader();
	printf("# leader %d ms after the proof\n", took_ms);
	check(took_ms < NEXT_MS, "%d ms", took_ms);
	ok("holes 19: with proof one voter stands for election; if its log is "
	   "too short, the next does so at once");
}

/* The proof reaches a voter when it has voted, but not heard the winner yet. */
static void prove_late(bool is_first)
{
	new_cluster(3, RING_CLAIMS_ANY);
	voters(3);
	int l = leader(), first = l == 0 ? 1 : 0, next = l == 2 ? 1 : 2;
	int late = is_first ? first : next, early = is_first ? next : first;
	const struct host *dead = &hosts[l];
	uint64_t term = status_of(l).term;

	delay_least_ms = 30;
	kill_host(l);
	check_int(ring_obituary(hosts[early].ring, now_ms(), dead->obituary,
				dead->obituary_len),
		  0);
	wait_until(5, status_of(late).term > term, "a vote");
	check_int(ring_obituary(hosts[late].ring, now_ms(), dead->obituary,
				dead->obituary_len),
		  0);
	run_for(ELECTION_MS);
	check_int(leader(), early);
	check_int(status_of(late).term, term + 1);
	end_cluster();
}

static void hole_19_late(void)
{
	prove_late(true);
	prove_late(false);
	ok("holes 19: a voter that gets the proof late does not depose the one "
	   "that it has voted for");
}

/* ---- 29: one of two nodes is dead ---- */

static void hole_29(void)
{
	new_cluster(2, RING_CLAIMS_ANY);
	voters(2);
	kill_host(1);
	wait_until(5, strstr(status_of(0).reason, "recover-quorum") != NULL,
		   "%s", status_of(0).reason);
	check_int(ask(0, RING_CLAIM, "c"), -EROFS);
	ok("holes 29: when one of two nodes is dead, the status says what "
	   "helps");
	end_cluster();
}

/* ---- 30: joins wait for calm, deaths do not ---- */

static void long_calm(struct ring_settings *s)
{
	s->calm_ms = LONG_CALM_MS;
}

static void hole_30(void)
{
	tune = long_calm;
	new_cluster(3, RING_CLAIMS_ANY);
	tune = NULL;
	voters(3);
	for (int i = 0; i < 2; i++) {
		int dead = i == 0 ? follower() : leader();
		int l = leader();

		check_int(ask(dead, RING_CLAIM, "d"), 0);
		wait_until(5, all_even(), "nodes at the same index");
		uint64_t at = now_ms();

		kill_host(dead);
		wait_until(10, who_shows("d", RING_VIEW_RECOVER) >= 0,
			   "an heir");
		int took = (int)(now_ms() - at);

		printf("# %s: offered %d ms after its death\n",
		       dead == l ? "the leader" : "a follower", took);
		check(took < LONG_CALM_MS + (i == 0 ? 0 : 4 * ELECTION_MS),
		      "%d ms", took);
		check_int(ask(who_shows("d", RING_VIEW_RECOVER), RING_FINISH,
			      "d"),
			  0);
		at = now_ms();
		start_host(dead);
		wait_until(10, is_ready(dead), "%s", status_of(dead).reason);
		check(now_ms() - at >= LONG_CALM_MS, "a join waits: %d ms",
		      (int)(now_ms() - at));
	}
	ok("holes 30: a death found by the lease does not wait for calm, not "
	   "even the leader's");
	end_cluster();
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {hole_4,  hole_7,	     hole_8,
					      hole_19, hole_19_late, hole_29,
					      hole_30};

	run_tests(seed, tests, sizeof(tests) / sizeof(*tests));
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
