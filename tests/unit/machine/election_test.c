/* SPDX-License-Identifier: MIT */
/* Elections in the replicated machine: who leads, who is next, and what ends a
 * leadership. */
#include <errno.h>

#include "tests/unit/machine/machine_rig.h"
#include "tests/unit/machine/mem_store.h"

static uint64_t election; /* the id of election "e" in this test */

static int ask_seat(struct rig *g, int node, enum ring_op_type type,
		    uint64_t number)
{
	struct ring_op o = {
		.type = type, .name = "", .id = election, .token = number};

	return ask(g, node, &o);
}

static int say(struct rig *g, int node, enum ring_op_type type, uint64_t number,
	       const char *value, size_t len)
{
	struct ring_op o = {.type = type,
			    .name = "",
			    .id = election,
			    .token = number,
			    .note = value,
			    .note_len = (uint32_t)len};

	return ask(g, node, &o);
}

static int elect(struct rig *g, const char *name)
{
	int rc = op(g, 0, RING_ELECT, name);

	election = g->answer.id;
	return rc;
}

static struct rig *with_election(void)
{
	struct rig *g = rig_new(RING_CLAIMS_ANY, 3);

	check_int(elect(g, "e"), 0);
	return g;
}

/* Check the candidates. "0.1! 2.1": number 1 of node 0 leads, number 1 of node
 * 2 waits. */
static void is(const struct rig *g, const char *want)
{
	const struct ring_election *e = machine_election(g->k, "e", 1);
	const struct ring_candidate *c;
	uint32_t n = 0, n_leaders = 0;
	char got[256] = "";
	uint64_t place = 0;

	for (c = e->candidates; c != NULL; c = c->next) {
		size_t at = strlen(got);

		snprintf(got + at, sizeof(got) - at, "%s%u.%" PRIu64 "%s",
			 at > 0 ? " " : "", c->node, c->number,
			 c->term != 0 ? "!" : "");
		check(c->place > place, "in the order of place");
		place = c->place;
		n++;
		n_leaders += c->term != 0;
	}
	check(strcmp(got, want) == 0, "got '%s', want '%s'", got, want);
	check(n == e->n_candidates && n_leaders == e->n_leaders, "counted");
}

static void test_order(void)
{
	struct rig *g = with_election();

	check_int(ask_seat(g, 0, RING_STAND, 1), 0);
	uint64_t term = g->answer.token;

	check_int(ask_seat(g, 1, RING_STAND, 1), -EINPROGRESS);
	check_int(ask_seat(g, 2, RING_TRY, 1), -EWOULDBLOCK);
	check_int(ask_seat(g, 2, RING_STAND, 1), -EINPROGRESS);
	check_int(ask_seat(g, 0, RING_STAND, 2), -EINPROGRESS);
	check_int(ask_seat(g, 1, RING_STAND, 1), -EINPROGRESS); /* once more */
	check_int(ask_seat(g, 0, RING_STAND, 1), 0);
	check_int(g->answer.token, term);
	is(g, "0.1! 1.1 2.1 0.2");
	check_int(ask_seat(g, 1, RING_RESIGN, 1), 0);
	check_int(ask_seat(g, 1, RING_RESIGN, 1), -ENOENT);
	check_int(ask_seat(g, 0, RING_RESIGN, 1), 0);
	is(g, "2.1! 0.2");
	check_int(ask_seat(g, 2, RING_TRY, 1), 0);
	check(g->answer.token > term, "a higher term");
	check_int(ask_seat(g, 1, RING_REMOVE, 0), -EBUSY);
	check_int(ask_seat(g, 2, RING_RESIGN, 1), 0);
	check_int(ask_seat(g, 0, RING_RESIGN, 2), 0);
	term = g->answer.token;
	check_int(ask_seat(g, 1, RING_REMOVE, 0), 0);
	check_int(ask_seat(g, 1, RING_STAND, 2), -ENOENT);
	check_int(elect(g, "e"), 0);
	check_int(elect(g, "e"), -EEXIST);
	check_int(ask_seat(g, 1, RING_STAND, 2), 0);
	check(g->answer.token > term, "also of the next of that name");
	rig_free(g);
	ok("candidates lead in the order in which they came, with rising "
	   "terms");
}

static void test_rules(void)
{
	struct rig *g = with_election();

	check_int(ask_seat(g, 0, RING_SET_TTL, 2999), -EINVAL);
	check_int(ask_seat(g, 0, RING_SET_TTL, 3600001), -EINVAL);
	check_int(ask_seat(g, 0, RING_SET_TTL, 3000), 0);
	check_int(ask_seat(g, 0, RING_SET_SEATS, 0), -EINVAL);
	check_int(ask_seat(g, 0, RING_SET_SEATS, 2), 0);
	for (int i = 0; i < 3; i++)
		check_int(ask_seat(g, i, RING_STAND, 1),
			  i < 2 ? 0 : -EINPROGRESS);
	is(g, "0.1! 1.1! 2.1");
	check_int(ask_seat(g, 0, RING_SET_TTL, 3000), -EBUSY);
	check_int(ask_seat(g, 0, RING_SET_SEATS, 3), -EBUSY);
	check_int(ask_seat(g, 0, RING_RESIGN, 1), 0);
	is(g, "1.1! 2.1!");
	check_int(elect(g, ".e"), -EINVAL);
	check_int(elect(g, "a/b"), -EINVAL);
	rig_free(g);
	ok("an election's ttl and seats are fixed while there are candidates");
}

static void test_values(void)
{
	struct rig *g = with_election();
	char many[RING_VALUE_MAX + 1];

	memset(many, 'x', sizeof(many));
	check_int(say(g, 0, RING_STAND, 1, "a\nb", 3), -EINVAL);
	check_int(say(g, 0, RING_STAND, 1, many, sizeof(many)), -EFBIG);
	check_int(say(g, 0, RING_VALUE, 1, "a", 1), -ENOENT);
	check_int(say(g, 0, RING_STAND, 1, many, RING_VALUE_MAX), 0);
	check_int(say(g, 0, RING_VALUE, 1, many, sizeof(many)), -EFBIG);
	check_int(say(g, 0, RING_VALUE, 1, "a\n", 2), -EINVAL);
	check_int(say(g, 1, RING_VALUE, 1, "b", 1), -ENOENT);
	check_int(say(g, 0, RING_VALUE, 1, "http", 4), 0);
	const struct ring_candidate *c =
		machine_election(g->k, "e", 1)->candidates;

	check(c->value_len == 4 && memcmp(c->value, "http", 4) == 0, "said");
	rig_free(g);
	ok("a value is a line of up to 1024 bytes, set by a candidate");
}

/* ---- Lives ---- */

static void expire(struct rig *g, uint64_t term)
{
	entry(g);
	machine_put_expire(&g->e, election, term);
	check_int(apply(g), 0);
}

static uint64_t term_of(const struct rig *g)
{
	return machine_election(g->k, "e", 1)->candidates->term;
}

static void test_lives(void)
{
	struct rig *g = with_election();

	check_int(ask_seat(g, 0, RING_STAND, 1), 0);
	check_int(ask_seat(g, 1, RING_STAND, 1), -EINPROGRESS);
	check_int(ask_seat(g, 0, RING_STAND, 2), -EINPROGRESS);
	check_int(ask_seat(g, 2, RING_STAND, 1), -EINPROGRESS);
	uint64_t term = term_of(g);

	expire(g, term);
	is(g, "0.1! 1.1 0.2 2.1"); /* node 0 is up */
	down(g, 0, RING_DEAD);
	is(g, "0.1! 1.1 2.1");
	down(g, 1, RING_LEFT);
	is(g, "0.1! 2.1");
	expire(g, term + 1);
	is(g, "0.1! 2.1");

	struct machine_up again = up_of(g, 0);

	check_int(up(g, 0, &again), 0); /* the same life: it leads on */
	expire(g, term);
	is(g, "0.1! 2.1");
	restart(g, 0, 100);
	check_int(ask_seat(g, 0, RING_RESIGN, 1), -ENOENT); /* not its own */
	check_int(ask_seat(g, 0, RING_STAND, 1), -EINPROGRESS);
	is(g, "0.1! 2.1 0.1");
	expire(g, term);
	is(g, "2.1! 0.1");
	expire(g, term);
	is(g, "2.1! 0.1");
	share(g, 0, 100, true);
	is(g, "2.1!");
	check_int(ask_seat(g, 0, RING_STAND, 3), -EROFS);
	share(g, 2, 100, true);
	is(g, "2.1!");
	rig_free(g);
	ok("E1 to E5, E18: a leadership ends with its time, not with the "
	   "node's life");
}

/* ---- Replicas ---- */

static struct machine *copy_of(const struct rig *g)
{
	struct mem_store s = {0};
	struct store_batch b = {0};
	struct machine *copy;

	machine_collect(g->k, &b);
	mem_store_write(&s, &b);
	copy = mem_store_load(&s, &(struct machine_events){0});
	check(copy != NULL, "it is refused");
	mem_batch_finish(&b);
	mem_store_finish(&s);
	return copy;
}

static void step(struct rig *g, uint64_t *seed)
{
	static const enum ring_op_type types[] = {
		RING_STAND, RING_STAND, RING_TRY, RING_RESIGN, RING_VALUE};
	int node = (int)(check_random(seed) % 3);
	uint64_t number = 1 + check_random(seed) % 4;

	switch (check_random(seed) % 16) {
	case 0:
		restart(g, node, 100);
		break;
	case 1:
		expire(g, machine_election(g->k, "e", 1)->n_leaders > 0
				  ? term_of(g)
				  : 1);
		break;
	default:
		say(g, node, types[check_random(seed) % 5], number, "v", 1);
	}
}

/* One replica applies all entries. The other is loaded in between. */
static void test_replicas(uint64_t seed)
{
	struct rig *g = with_election();

	check_int(ask_seat(g, 0, RING_SET_SEATS, 2), 0);
	for (int i = 0; i < 300; i++) {
		struct machine *copy = copy_of(g);

		check(machine_hash(copy) == machine_hash(g->k), "as loaded");
		for (int n = 0; n < 10; n++) {
			step(g, &seed);
			check_int(machine_apply(copy, g->index, g->e.base,
						g->e.len),
				  0);
		}
		check(machine_hash(copy) == machine_hash(g->k), "step %d", i);
		const struct ring_election *e = machine_election(copy, "e", 1);

		check(e->n_leaders == 2 || e->n_leaders == e->n_candidates,
		      "no seat is free while somebody waits");
		machine_destroy(copy);
	}
	rig_free(g);
	ok("TE17: elections are part of the hash, and of the state that a new "
	   "node gets");
}

static void test_shares(void)
{
	struct rig *g = rig_new(RING_CLAIMS_ANY, 1);
	struct ring_op mine = {
		.type = RING_ELECT, .name = "mine", .as_owner = true};
	char name[16];

	for (int i = 0; i < RING_ELECTIONS_MAX / 2; i++) {
		snprintf(name, sizeof(name), "e%d", i);
		check_int(elect(g, name), 0);
	}
	check_int(elect(g, "more"), -ENOSPC);
	check_int(ask(g, 0, &mine), 0);
	rig_free(g);
	ok("users make half of all elections, and the owner has room for his");
}

static int elect_as(struct rig *g, uint32_t uid, int number)
{
	char name[16];

	snprintf(name, sizeof(name), "e%d", number);
	return ask(g, 0,
		   &(struct ring_op){
			   .type = RING_ELECT, .name = name, .uid = uid});
}

static int stand_as(struct rig *g, uint32_t uid, uint64_t number)
{
	struct ring_op o = {.type = RING_STAND,
			    .name = "",
			    .id = election,
			    .token = number,
			    .uid = uid};

	return ask(g, 0, &o);
}

static void test_member_shares(void)
{
	struct rig *g = rig_new(RING_CLAIMS_ANY, 1);

	entry(g);
	machine_put_level(&g->e, RING_LEVEL_1_2, machine_settings(g->k));
	check_int(apply(g), 0);
	for (int i = 0; i < RING_ELECTIONS_MAX / 4; i++)
		check_int(elect_as(g, 7, i), 0);
	election = g->answer.id;
	check_int(elect_as(g, 7, -1), -ENOSPC);
	check_int(ask_seat(g, 0, RING_REMOVE, 0), 0);
	check_int(elect_as(g, 7, -1), 0);
	check_int(elect_as(g, 8, -2), 0);
	election = g->answer.id;
	for (uint64_t i = 1; i <= RING_CANDIDATES_MAX / 4; i++)
		check_int(stand_as(g, 7, i), i == 1 ? 0 : -EINPROGRESS);
	check_int(stand_as(g, 8, 100000), -EINPROGRESS);
	struct machine *copy = copy_of(g);

	check_int(elect_as(g, 7, -3), -ENOSPC);
	check_int(machine_apply(copy, g->index, g->e.base, g->e.len), 0);
	check_int(stand_as(g, 7, 100001), -ENOSPC);
	check_int(machine_apply(copy, g->index, g->e.base, g->e.len), 0);
	check(machine_hash(copy) == machine_hash(g->k), "a copy refuses, too");
	check_int(ask_seat(g, 0, RING_RESIGN, 2), 0);
	check_int(stand_as(g, 7, 100001), -EINPROGRESS);
	machine_destroy(copy);
	rig_free(g);
	ok("one user has a quarter of the elections, and of the candidates");
}

static bool exists(const struct machine *k, int number)
{
	char name[16];

	return machine_election(k, name,
				(size_t)snprintf(name, sizeof(name), "e%d",
						 number)) != NULL;
}

static struct rig *at_level(unsigned level)
{
	struct rig *g = rig_new(RING_CLAIMS_ANY, 1);

	entry(g);
	machine_put_level(&g->e, level, machine_settings(g->k));
	check_int(apply(g), 0);
	return g;
}

static void test_no_eviction(void)
{
	struct rig *g = at_level(RING_LEVEL_1_3);

	for (int i = 0; i < RING_ELECTIONS_MAX / 4; i++)
		check_int(elect_as(g, 7, i), 0);
	check_int(elect_as(g, 7, -1), -ENOSPC);
	rig_free(g);
	ok("below level 6 no election is evicted");
}

static void test_eviction(void)
{
	enum {
		QUOTA = RING_ELECTIONS_MAX / 4
	};
	struct rig *g = at_level(RING_LEVEL_1_4);

	check_int(elect_as(g, 8, -1), 0); /* the oldest, but another user's */
	check_int(elect_as(g, 7, 0), 0);
	uint64_t reused = g->answer.id;

	check_int(elect_as(g, 7, 1), 0);
	election = g->answer.id;
	check_int(stand_as(g, 7, 1), 0);
	check_int(elect_as(g, 7, 2), 0);
	election = g->answer.id;
	check_int(ask_seat(g, 0, RING_SET_SEATS, 2), 0);
	for (int i = 3; i < QUOTA; i++)
		check_int(elect_as(g, 7, i), 0);
	election = reused;
	check_int(stand_as(g, 7, 2), 0);
	check_int(ask_seat(g, 0, RING_RESIGN, 2), 0);
	struct machine *copy = copy_of(g);

	check_int(elect_as(g, 7, QUOTA), 0);
	check_int(machine_apply(copy, g->index, g->e.base, g->e.len), 0);
	check(machine_hash(copy) == machine_hash(g->k),
	      "a copy evicts the same");
	for (int i = -1; i <= QUOTA; i++)
		check_int(exists(g->k, i), i != 3);
	/* User 9 fills the half of the table that all users share. */
	for (int i = 1; i < QUOTA; i++)
		check_int(elect_as(g, 9, QUOTA + i), 0);
	check(exists(g->k, -1), "there was room");
	check_int(elect_as(g, 9, 2 * QUOTA), 0);
	check(!exists(g->k, -1) && exists(g->k, 4), "the oldest of all");
	machine_destroy(copy);
	rig_free(g);
	ok("the election that was unused for longest makes room");
}

#define STOPPED (-1) /* the term ends without an exit status */

static int resign_with(struct rig *g, int node, uint64_t number, int status)
{
	struct ring_op o = {
		.type = RING_RESIGN,
		.name = "",
		.id = election,
		.token = number,
		.args = {.has_exited = status != STOPPED,
			 .status = (int16_t)(status > 0 ? status : 0)}};

	return ask(g, node, &o);
}

static uint32_t failures_after(const struct rig *g, uint64_t seconds)
{
	return ring_election_failures(machine_election(g->k, "e", 1),
				      g->wall + seconds * 1000000);
}

/* Lead for some seconds, and return the number of failures afterwards. */
static uint32_t run_term(struct rig *g, int node, uint64_t seconds, int status)
{
	check_int(ask_seat(g, node, RING_STAND, 1), 0);
	g->wall += seconds * 1000000;
	check_int(resign_with(g, node, 1, status), 0);
	return failures_after(g, 0);
}

static struct rig *with_counting_election(void)
{
	struct rig *g = with_election();

	entry(g);
	machine_put_level(&g->e, RING_LEADER_EXIT_LEVEL,
			  machine_settings(g->k));
	check_int(apply(g), 0);
	return g;
}

static void test_failures(void)
{
	struct rig *g = with_counting_election();

	check_int(run_term(g, 0, 0, 3), 1);
	check_int(run_term(g, 1, 59, 3), 2);
	check_int(run_term(g, 2, 0, STOPPED), 2);
	check_int(run_term(g, 2, 0, 139), 3);
	check_int(resign_with(g, 2, 1, 139), -ENOENT); /* a repetition */
	struct machine *copy = copy_of(g);
	const struct ring_election *e = machine_election(copy, "e", 1);

	check_int(ring_election_failures(e, g->wall), 3);
	check_int(e->failures.status, 139);
	check_int(e->n_seats, 1);
	check(machine_hash(copy) == machine_hash(g->k), "a copy is the same");
	machine_destroy(copy);
	check_int(ask_seat(g, 0, RING_STAND, 1), 0);
	check_int(ask_seat(g, 1, RING_STAND, 1), -EINPROGRESS);
	check_int(resign_with(g, 1, 1, 0), 0); /* it has never led */
	check_int(failures_after(g, 59), 3);
	check_int(failures_after(g, 60), 0);
	check_int(resign_with(g, 0, 1, 0), 0);
	check_int(failures_after(g, 0), 0);
	rig_free(g);
	ok("failures add up across nodes and snapshots, until a success");
}

static bool is_service(const struct machine *k)
{
	return machine_election(k, "e", 1)->is_service;
}

static void test_service(void)
{
	struct rig *g = with_election();

	entry(g);
	machine_put_level(&g->e, RING_SERVICE_LEVEL, machine_settings(g->k));
	check_int(apply(g), 0);
	uint64_t hash = machine_hash(g->k);

	check_int(ask_seat(g, 0, RING_SET_SERVICE, 2), -EINVAL);
	check_int(ask_seat(g, 0, RING_SET_SERVICE, 1), 0);
	check(machine_hash(g->k) != hash, "the hash covers the mark");
	struct machine *copy = copy_of(g);

	check(is_service(copy), "a copy has the mark");
	check_int(machine_election(copy, "e", 1)->n_seats, 1);
	machine_destroy(copy);
	run_term(g, 0, 0, 3);
	run_term(g, 1, 0, STOPPED);
	check_int(ask_seat(g, 0, RING_SET_SEATS, 2), 0);
	check_int(ask_seat(g, 1, RING_STAND, 1), 0);
	run_term(g, 0, 0, 0);
	check(is_service(g->k), "another leader still runs");
	check_int(resign_with(g, 1, 1, 0), 0);
	check(!is_service(g->k), "the work is done");
	rig_free(g);
	ok("an election is a service until its last leader succeeds");
}

static void test_failures_end(void)
{
	struct rig *g = with_counting_election();

	check_int(run_term(g, 0, 0, 1), 1);
	check_int(run_term(g, 0, 60, 1), 1);
	check_int(run_term(g, 0, 60, STOPPED), 0);
	check_int(run_term(g, 0, 0, 1), 1);
	check_int(failures_after(g, 599), 1);
	check_int(failures_after(g, 600), 0);
	g->wall += RING_FAILURES_EXPIRE_US;
	check_int(run_term(g, 0, 0, 1), 1);

	check_int(ask_seat(g, 0, RING_SET_SEATS, 2), 0);
	check_int(ask_seat(g, 1, RING_STAND, 1), 0);
	g->wall += RING_STABLE_TERM_US;
	for (uint32_t i = 1; i <= 3; i++) /* beside a stable leader */
		check_int(run_term(g, 0, 0, 1), i);
	rig_free(g);
	ok("a minute of running, or ten without a failure, ends the series");
}

int main(int argc, char **argv)
{
	uint64_t seed = check_seed(argc, argv);

	test_order();
	test_rules();
	test_values();
	test_lives();
	test_replicas(seed);
	test_shares();
	test_member_shares();
	test_no_eviction();
	test_eviction();
	test_failures();
	test_service();
	test_failures_end();
	return 0;
}
