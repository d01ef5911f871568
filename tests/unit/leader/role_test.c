/* SPDX-License-Identifier: MIT */
/* Which nodes should vote: each rule by itself, then a cluster to which
 * anything happens. Its nodes have zones, may be elastic, and retire. Each change is
 * judged, and so is the result after the events have stopped.
 *
 * role_test [SEED [RUNS [verbose]]] */
#include "ring/leader/role.h"

#include <string.h>

#include "tests/unit/check.h"

#define N 9

static struct role_node nodes[N];
static struct role_view view = {.nodes = nodes, .last = 5000};
static uint64_t now;
static unsigned n_changes;
static bool is_silent[N + 1]; /* by id: it is off, but not known to be dead */

/* "VvSNx": V voter, S standby, P spare, N in no configuration; lower case:
 * dead for an hour. The first is the leader. */
static void cluster(const char *roles)
{
	memset(nodes, 0, sizeof(nodes));
	view.n = strlen(roles);
	view.changed_ms = 0;
	view.is_changing = false;
	now = 1000000000;
	for (size_t i = 0; i < view.n; i++) {
		struct role_node *n = &nodes[i];
		bool is_dead = roles[i] >= 'a';

		n->id.b[0] = (uint8_t)(i + 1);
		n->role = strchr("Vv", roles[i])   ? RING_ROLE_VOTER
			  : strchr("Ss", roles[i]) ? RING_ROLE_STANDBY
			  : strchr("Pp", roles[i]) ? RING_ROLE_SPARE
						   : RING_ROLE_NONE;
		n->state = is_dead ? ROLE_DEAD : ROLE_ALIVE;
		n->since_ms = n->heard_ms = now - 3600000;
		n->match = view.last;
		n->weight = 100;
		n->is_self = i == 0;
	}
}

static bool answers(const struct role_node *n)
{
	return n->state != ROLE_DEAD && n->state != ROLE_GONE &&
	       !is_silent[n->id.b[0]];
}

static void hear_all(void)
{
	for (size_t i = 0; i < view.n; i++)
		if (answers(&nodes[i]))
			nodes[i].heard_ms = now;
}

static void set_state(size_t i, enum role_state state)
{
	nodes[i].state = state;
	nodes[i].since_ms = now;
}

static size_t n_voters(void)
{
	size_t n = 0;

	for (size_t i = 0; i < view.n; i++)
		n += nodes[i].role == RING_ROLE_VOTER;
	return n;
}

/* Get the next change within wait_ms; time passes while there is none. */
static struct role_change next(uint64_t wait_ms)
{
	uint64_t end = now + wait_ms;

	for (;;) {
		hear_all();

		struct role_change c = role_next(&view, now);

		if (c.step != ROLE_NOTHING)
			return c;
		check(c.again_ms > now && c.again_ms <= now + 1000, "again");
		if (c.again_ms > end) {
			now = end;
			return c;
		}
		now = c.again_ms;
	}
}

static void carry_out(struct role_change c)
{
	static const enum ring_role becomes[] = {
		[ROLE_ADD] = RING_ROLE_SPARE,
		[ROLE_TO_SPARE] = RING_ROLE_SPARE,
		[ROLE_TO_STANDBY] = RING_ROLE_STANDBY,
		[ROLE_TO_VOTER] = RING_ROLE_VOTER,
		[ROLE_REMOVE] = RING_ROLE_NONE,
	};

	/* Each step is an entry, which the servers with working disks store. */
	for (size_t i = 0; i < view.n; i++)
		if (answers(&nodes[i]) && !nodes[i].is_stalled)
			nodes[i].stored_ms = now;
	if (c.step == ROLE_PROBE)
		return;
	n_changes++;
	view.changed_ms = now;
	if (c.step != ROLE_TRANSFER) {
		nodes[c.node].role = becomes[c.step];
		return;
	}
	for (size_t i = 0; i < view.n; i++)
		nodes[i].is_self = i == c.node;
}

#define expect(wait_ms, want, i)                                               \
	do {                                                                   \
		struct role_change c_ = next(wait_ms);                         \
		check_int(c_.step, want);                                      \
		check_int(c_.node, i);                                         \
		if (c_.step != ROLE_NOTHING)                                   \
			carry_out(c_);                                         \
	} while (0)

/* Expect these changes, as in "T1 D2 -" (see letters), and then no more for a
 * minute. */
static void expect_all(const char *want)
{
	char got[256] = "";

	for (unsigned k = 0; k < 40; k++) {
		struct role_change c = next(60000);

		if (c.step == ROLE_NOTHING)
			break;
		carry_out(c);
		snprintf(got + strlen(got), sizeof(got) - strlen(got),
			 "%s%c%zu", k ? " " : "", "-APSVRT?"[c.step], c.node);
	}
	check(strcmp(got, want) == 0, "got \"%s\", want \"%s\"", got, want);
}

/* ---- Each rule ---- */

static void growing(void)
{
	check_int(role_target(0), 0);
	check_int(role_target(1), 1);
	check_int(role_target(2), 2);
	check_int(role_target(3), 3);
	check_int(role_target(4), 3);
	check_int(role_target(5), 5);
	check_int(role_target(100), 5);
	cluster("V");
	expect_all("");
	cluster("VN");
	expect_all("A1 S1 V1");
	cluster("VVN");
	expect_all("A2 S2 V2");
	cluster("VVVN");
	expect_all("");
	cluster("VVVSN");
	expect_all("A4 S4 V3 V4");
	cluster("VVVVVN");
	expect_all("");
	cluster("VNNNNNNN");
	expect_all("A1 S1 A2 S2 A3 S3 A4 S4 V1 V2 V3 V4");
	cluster("VVVVVSSN");
	expect_all("R6 R5");
	ok("holes 29: 1, 2, 3, 3, 5 voters for 1 to 5 nodes; all others read");
}

static void ripening(void)
{
	cluster("VVVSS");
	nodes[4].since_ms = now - 1;
	expect(4998, ROLE_NOTHING, 0);
	expect(1, ROLE_TO_VOTER, 3);
	expect(0, ROLE_TO_VOTER, 4);
	ok("a fourth voter is added only when a fifth is ready");

	cluster("VVVSS");
	view.changed_ms = now;
	expect(4999, ROLE_NOTHING, 0);
	expect(1, ROLE_TO_VOTER, 3);
	ok("a change that is not urgent waits until 5 s after the last one");

	cluster("VSS");
	nodes[1].since_ms = nodes[2].since_ms = now;
	nodes[2].match = view.last - 1001;
	expect(500, ROLE_NOTHING, 0);
	nodes[2].match = view.last;
	expect(0, ROLE_TO_VOTER, 1);
	expect(0, ROLE_TO_VOTER, 2);
	ok("new nodes vote at once if that makes three voters");

	cluster("VS");
	nodes[1].since_ms = now;
	expect(999, ROLE_NOTHING, 0);
	expect(1, ROLE_TO_VOTER, 1);
	cluster("VVS");
	nodes[2].match = view.last - 1001;
	expect(60000, ROLE_NOTHING, 0);
	nodes[2].match++;
	expect(0, ROLE_TO_VOTER, 2);
	cluster("VVS");
	nodes[2].failed_ms = now;
	expect(9999, ROLE_NOTHING, 0);
	expect(1, ROLE_TO_VOTER, 2);
	cluster("VVS");
	set_state(2, ROLE_SUSPECT);
	expect(60000, ROLE_NOTHING, 0);
	ok("a new voter has been alive for a while, is up to date, and has not "
	   "failed");

	cluster("VS");
	view.is_changing = true;
	check_int(role_next(&view, now).step, ROLE_NOTHING);
	check(role_next(&view, now).again_ms == UINT64_MAX, "never");
	ok("one change at a time");

	cluster("VVSS");
	nodes[2].weight = 10;
	nodes[3].weight = 5;
	expect(0, ROLE_TO_VOTER, 3);
	cluster("VSSSS");
	for (size_t i = 1; i < 5; i++)
		nodes[i].is_client = true;
	expect_all("R1 R2 R3 R4");
	cluster("VVSVS");
	nodes[1].is_client = true;
	expect_all("V2 S1 R1 R4");
	ok("clients are never servers; nodes with a small weight are "
	   "preferred");
}

static void dying(void)
{
	cluster("VVvN");
	hear_all();
	nodes[2].since_ms = now;
	expect(9999, ROLE_NOTHING, 0);
	expect(1, ROLE_ADD, 3);
	expect(0, ROLE_TO_STANDBY, 3);
	expect(0, ROLE_TO_SPARE, 2);
	expect(0, ROLE_TO_VOTER, 3);
	expect(0, ROLE_REMOVE, 2);
	expect(60000, ROLE_NOTHING, 0);
	set_state(2, ROLE_ALIVE);
	expect(60000, ROLE_NOTHING, 0);
	ok("a dead voter is replaced after 10 s; when it is back, it reads");

	cluster("VVvN");
	nodes[2].since_ms = now - 40000;
	nodes[2].heard_ms = now - 1000; /* raft hears it, SWIM does not */
	expect(8999, ROLE_NOTHING, 0);
	expect(1, ROLE_ADD, 3);
	ok("no voter is removed only because SWIM calls it dead");

	cluster("VVv");
	expect_all("");
	cluster("VVvs");
	expect_all("R3");
	cluster("VVVvv");
	expect_all("");
	cluster("VVVvvS");
	expect_all("?5 P3 P4 R3 R4");
	cluster("VVVv");
	expect_all("P3 R3");
	ok("a dead voter stays if no other node can replace it");

	cluster("Vv");
	expect_all("");
	cluster("VvvS");
	expect_all("");
	cluster("VVvvvSS");
	expect_all("");
	ok("holes 29: with one of two nodes dead, or no majority in contact, "
	   "nothing changes");

	cluster("VVVVs");
	expect_all("S3 R4");
	cluster("VVVVvS");
	expect_all("?5 P4 V5 R4");
	cluster("VVVV");
	set_state(2, ROLE_SUSPECT);
	expect_all("");
	set_state(2, ROLE_ALIVE);
	expect_all("S3 R3");
	ok("when all are well, but there is no fifth node, four voters become "
	   "three");

	cluster("VVv");
	now += 86400000;
	expect_all("");
	cluster("VVVvv");
	now += 86400000;
	expect_all("R3 R4");
	cluster("VVVvv");
	now += 86400000;
	set_state(2, ROLE_LEAVING);
	expect_all("R3 S2 R2");
	ok("holes 44: expiry does not take the voters below three");

	cluster("VVVVv");
	now += 86400000 - 3600000 - 2000;
	expect(1999, ROLE_NOTHING, 0);
	expect(1, ROLE_REMOVE, 4);
	cluster("VVVS");
	set_state(3, ROLE_DEAD);
	expect(9999, ROLE_NOTHING, 0);
	expect(1, ROLE_REMOVE, 3);
	ok("a dead voter is removed after a day, a dead standby after 10 s");

	cluster("VVVS");
	set_state(2, ROLE_GONE);
	expect_all("R2 V3");
	cluster("VV");
	set_state(1, ROLE_GONE);
	expect_all("");
	cluster("VVV");
	set_state(2, ROLE_GONE);
	expect_all("R2");
	cluster("VVVN"); /* the last two are the same node, before and after */
	set_state(2, ROLE_GONE);
	nodes[3].id = nodes[2].id;
	expect_all("R2 A3 S3 V3");
	ok("holes 21: a server that has lost its log is removed if a majority "
	   "is left");
}

static void stalling(void)
{
	cluster("VVVN");
	nodes[2].is_stalled = true;
	expect_all("A3 S3 P2 V3 R2");
	cluster("VVVVVN");
	nodes[2].is_stalled = true;
	expect_all("A5 S5 P2 V5 R2");
	ok("holes 36: a stalled voter is replaced, although it is alive and "
	   "answers");

	cluster("VVVS");
	nodes[2].is_stalled = true;
	nodes[3].stored_ms = now - 2001;
	check_int(next(0).step, ROLE_PROBE);
	nodes[3].stored_ms++;
	expect(0, ROLE_TO_SPARE, 2);
	ok("the standby must have stored an entry within 2 s");

	cluster("VVV");
	nodes[2].is_stalled = true;
	expect_all("");
	cluster("VVVSN");
	nodes[2].is_stalled = nodes[3].is_stalled = true;
	expect_all("A4 S4 P2 V4 R2 R3");
	cluster("VVVS");
	nodes[2].is_stalled = nodes[3].is_stalled = true;
	expect_all("R3");
	ok("a stalled standby replaces nobody, and makes room for another");

	cluster("VVV");
	nodes[2].is_stalled = true;
	set_state(1, ROLE_LEAVING);
	expect_all("");
	cluster("VVVVV");
	nodes[1].is_stalled = true;
	set_state(0, ROLE_LEAVING);
	expect(0, ROLE_TRANSFER, 2);
	cluster("VVVV");
	nodes[1].is_stalled = true;
	expect_all("P1 R1");
	ok("no other change relies on a stalled voter");
}

static void rebuilding(void)
{
	cluster("VVVN");
	nodes[2].is_superseded = true;
	nodes[3].since_ms = view.changed_ms = now;
	expect(0, ROLE_ADD, 3);
	expect(0, ROLE_TO_STANDBY, 3);
	expect(0, ROLE_TO_SPARE, 2);
	expect(0, ROLE_TO_VOTER, 3);
	expect_all("R2");
	ok("holes 42: a voter whose name is reused is replaced at once");

	cluster("VVVvvS");
	nodes[4].is_superseded = true;
	nodes[3].since_ms = nodes[5].since_ms = nodes[5].stored_ms = now;
	expect(0, ROLE_TO_SPARE, 4);
	expect(0, ROLE_TO_VOTER, 5);
	expect_all("R4");
	cluster("VVVvvS");
	nodes[3].is_superseded = true;
	expect_all("?5 P3 V5 R3");
	ok("the replacement gets its vote even if another voter is dead");

	cluster("VVVN");
	nodes[2].is_superseded = nodes[3].is_client = true;
	expect_all("");
	ok("a superseded voter stays if no node can replace it");
}

static void leaving(void)
{
	cluster("VVVS");
	set_state(1, ROLE_LEAVING);
	expect(0, ROLE_TO_VOTER, 3);
	expect(0, ROLE_TO_STANDBY, 1);
	expect(0, ROLE_REMOVE, 1);
	expect(60000, ROLE_NOTHING, 0);
	ok("holes 28: a voter that leaves is replaced, demoted and removed");

	cluster("VVV");
	set_state(0, ROLE_LEAVING);
	nodes[1].match--;
	expect_all("T2 S0 R0");
	ok("a leader that leaves first hands over to the voter with the "
	   "longest log");

	cluster("VVV");
	set_state(1, ROLE_LEAVING);
	expect_all("S1 R1");
	cluster("VVVS");
	set_state(1, ROLE_LEAVING);
	nodes[3].match = 0;
	expect(1999, ROLE_NOTHING, 0);
	expect(1, ROLE_TO_STANDBY, 1);
	cluster("VVVVV");
	set_state(4, ROLE_LEAVING);
	expect_all("S4 R4 S3 R3");
	ok("a voter that leaves waits 2 s for a replacement that is not ready");

	cluster("VVVVVSS");
	for (size_t i = 1; i < 7; i++)
		set_state(i, ROLE_LEAVING);
	expect_all("S1 R1 S2 R2 S3 R3 S4 R4 R5 R6");
	check_int(n_voters(), 1);
	cluster("VVVVV");
	for (size_t i = 0; i < 4; i++)
		set_state(i, ROLE_LEAVING);
	expect_all("T4 S0 R0 S1 R1 S2 R2 S3 R3");
	check_int(nodes[4].role, RING_ROLE_VOTER);
	ok("holes 28: when all but one leave at once, they go one by one, and "
	   "one is left");

	cluster("VVV");
	for (size_t i = 0; i < 3; i++)
		set_state(i, ROLE_LEAVING);
	expect_all("S1 R1 S2 R2");
	check_int(n_voters(), 1);
	cluster("VS");
	set_state(0, ROLE_LEAVING);
	nodes[1].since_ms = now;
	expect_all("V1 T1 S0 R0");
	ok("holes 28: when all leave, the last one goes when it is alone");

	cluster("VVv");
	nodes[2].since_ms = now;
	set_state(1, ROLE_LEAVING);
	expect_all("");
	check_int(nodes[1].role, RING_ROLE_VOTER);
	ok("holes 28: a voter that is still needed does not go");
}

/* ---- Random changes ---- */

#define N_ZONES 4

static uint64_t rng, cluster_seed;
static bool verbose;
static unsigned n_zones, elastic_percent;
/* The nodes from view.n up to n_nodes have not offered to be servers. */
static size_t n_nodes;

static unsigned below(unsigned n)
{
	return (unsigned)(check_random(&rng) % n);
}

typedef bool node_test(const struct role_node *n);

static size_t count(node_test *test)
{
	size_t n = 0;

	for (size_t i = 0; i < n_nodes; i++)
		n += test(&nodes[i]);
	return n;
}

static bool votes(const struct role_node *n)
{
	return n->role == RING_ROLE_VOTER;
}

static bool stores(const struct role_node *n)
{
	return answers(n) && !n->is_stalled;
}

static bool is_working_voter(const struct role_node *n)
{
	return votes(n) && stores(n);
}

static bool could_vote(const struct role_node *n)
{
	return !n->is_client && n->state != ROLE_LEAVING &&
	       n->state != ROLE_GONE;
}

static bool is_faulty(const struct role_node *n)
{
	return n->state == ROLE_DEAD || n->is_stalled || n->is_superseded;
}

/* Is there nothing known against a vote for this node? */
static bool is_able(const struct role_node *n)
{
	return could_vote(n) && !is_faulty(n) && !n->voting.is_retiring;
}

static bool is_keeper(const struct role_node *n)
{
	return votes(n) && could_vote(n);
}

static bool is_bad_voter(const struct role_node *n)
{
	return votes(n) && !is_able(n);
}

static bool is_retiring_voter(const struct role_node *n)
{
	return votes(n) && n->voting.is_retiring;
}

static bool waits_to_stop(const struct role_node *n)
{
	return is_retiring_voter(n) && stores(n);
}

static bool is_faulty_keeper(const struct role_node *n)
{
	return is_keeper(n) && is_faulty(n);
}

static bool is_fixed_voter(const struct role_node *n)
{
	return votes(n) && !n->voting.is_elastic;
}

static bool is_heir(const struct role_node *n)
{
	return n->role == RING_ROLE_STANDBY && is_able(n) && answers(n);
}

static bool is_idle_server(const struct role_node *n)
{
	return n->role != RING_ROLE_NONE && !votes(n);
}

/* Does this server let a new node vote before it has been alive for 5 s? */
static bool causes_haste(const struct role_node *n)
{
	return n->role != RING_ROLE_NONE &&
	       (n->is_superseded || is_retiring_voter(n) ||
		(votes(n) && !could_vote(n)));
}

static bool has_majority(void)
{
	return 2 * count(is_working_voter) > n_voters();
}

static size_t count_in_zone(node_test *test, char zone)
{
	size_t n = 0;

	for (size_t i = 0; i < n_nodes; i++)
		n += test(&nodes[i]) && nodes[i].voting.zone[0] == zone;
	return n;
}

/* Try all sets of so many able nodes: does one survive the loss of any zone? */
static bool can_survive_zone(int size)
{
	for (unsigned set = 0; set < 1U << n_nodes; set++) {
		int in_zone[N_ZONES] = {0};
		bool is_good = __builtin_popcount(set) == size;

		for (size_t i = 0; is_good && i < n_nodes; i++)
			if (set >> i & 1)
				is_good = is_able(&nodes[i]) &&
					  ++in_zone[nodes[i].voting.zone[0] -
						    'a'] <= size / 2;
		if (is_good)
			return true;
	}
	return false;
}

static bool do_zones_want_three(void)
{
	return can_survive_zone(3) && !can_survive_zone(5);
}

static size_t n_wanted(void)
{
	size_t n = count(is_able);

	if (n < 3)
		return n;
	return n < 5 || do_zones_want_three() ? 3 : 5;
}

/* ---- What each change must observe ---- */

/* Could no other standby take the vote to a zone that has fewer? */
static bool is_best_zone(char zone)
{
	for (size_t i = 0; i < view.n; i++) {
		const struct role_node *n = &nodes[i];

		if (is_heir(n) && n->state == ROLE_ALIVE &&
		    n->match == view.last && now >= n->since_ms + 5000 &&
		    now >= n->failed_ms + 10000 &&
		    count_in_zone(votes, n->voting.zone[0]) <
			    count_in_zone(votes, zone))
			return false;
	}
	return true;
}

static void judge_promotion(const struct role_node *n)
{
	bool are_all_well = count(is_bad_voter) == 0;

	check(is_heir(n) && n->state == ROLE_ALIVE, "an unfit node votes");
	check(n->match + 1000 >= view.last, "a node votes that is far behind");
	check(now >= n->since_ms + 5000 || n_voters() < 3 ||
		      count(causes_haste) > 0,
	      "a node votes that has just come up");
	check(count(is_keeper) < 6, "%zu voters", n_voters());
	check(count(is_keeper) < 5 || count(is_retiring_voter) > 0 ||
		      count(is_faulty_keeper) == 0,
	      "a sixth voter raises the majority during a fault");
	check(!are_all_well || is_best_zone(n->voting.zone[0]),
	      "another zone has fewer voters");
}

/* May five voters become three, although no node replaces the two? */
static bool may_shrink(void)
{
	return count(could_vote) < 5 || n_zones >= 3 ||
	       count(is_retiring_voter) > 0 ||
	       (count(is_fixed_voter) == 0 && count(is_able) <= 3);
}

static void judge_demotion(const struct role_node *n)
{
	bool is_dead =
		n->state == ROLE_DEAD && !n->is_stalled && !n->is_superseded;

	check(!n->is_self, "the leader is demoted");
	check(n_voters() > 1, "the last voter");
	if (!could_vote(n))
		return;
	check(!is_dead || now >= n->since_ms + 10000 || n->voting.is_retiring ||
		      count(waits_to_stop) > 0,
	      "a dead voter had no time to restart");
	check(is_faulty(n) || count(is_keeper) > 3, "fewer than three voters");
	check(count(is_keeper) != 5 || count(is_faulty_keeper) > 0 ||
		      n_wanted() < 5,
	      "five nodes should vote");
	if (is_faulty(n) && count(is_heir) == 0)
		check(n_voters() % 2 == 0 || count(is_keeper) == 4 ||
			      (n_voters() > 3 && may_shrink()),
		      "no node replaces the voter");
}

static void judge(struct role_change c)
{
	const struct role_node *n = &nodes[c.node];

	if (verbose)
		printf("[%llu] %c%zu, %zu voters\n", (unsigned long long)now,
		       "-APSVRT?"[c.step], c.node, n_voters());
	check((c.step == ROLE_ADD) == (n->role == RING_ROLE_NONE), "role %d",
	      n->role);
	check(n->failed_ms == 0 || now >= n->failed_ms + 10000,
	      "a failed change is repeated at once");
	if (c.step == ROLE_TO_VOTER)
		judge_promotion(n);
	else if (c.step == ROLE_TRANSFER)
		check(is_working_voter(n) && is_able(n), "an unfit node leads");
	else if (votes(n))
		judge_demotion(n);
	else if (c.step == ROLE_REMOVE)
		check(!n->voting.is_retiring || !could_vote(n) || is_faulty(n),
		      "a retiring node cannot learn of its demotion");
	else if (c.step != ROLE_PROBE)
		check(is_able(n), "an unfit node becomes a server");
	carry_out(c);
	check(has_majority(), "no majority of %zu", n_voters());
}

/* ---- Events ---- */

/* Let one more node offer itself if a server is missing, as in voters_want(). */
static bool offer(void)
{
	struct zones servers = {0}, able = {0};

	for (size_t i = 0; i < n_nodes; i++) {
		if (!is_able(&nodes[i]))
			continue;
		zones_add(&able, nodes[i].voting.zone);
		if (nodes[i].role != RING_ROLE_NONE)
			zones_add(&servers, nodes[i].voting.zone);
	}
	for (size_t i = view.n; i < n_nodes; i++) {
		struct role_node n = nodes[i];

		if (servers.n_nodes >= n_voters() &&
		    !role_lacks(&servers, &able, n.voting.zone))
			continue;
		nodes[i] = nodes[view.n];
		nodes[view.n++] = n;
		return true;
	}
	return false;
}

static struct role_change next_after(uint64_t ms)
{
	view.others = (struct zones){0};
	for (size_t i = view.n; i < n_nodes; i++)
		zones_add(&view.others, nodes[i].voting.zone);
	now += ms;
	return next(0);
}

static void start(struct role_node *n)
{
	n->state = ROLE_ALIVE;
	n->since_ms = now;
	n->is_stalled = n->is_superseded = false;
	is_silent[n->id.b[0]] = false;
	n->voting = (struct ring_voting){.zone = {(char)('a' + below(n_zones))},
					 .is_elastic =
						 below(100) < elastic_percent};
}

static void change_state(struct role_node *n)
{
	static const enum role_state states[] = {
		ROLE_ALIVE, ROLE_ALIVE,	  ROLE_SUSPECT, ROLE_DEAD,
		ROLE_DEAD,  ROLE_LEAVING, ROLE_GONE};
	enum role_state state = states[below(7)];

	if (n->is_self && state != ROLE_LEAVING)
		state = ROLE_ALIVE;
	if (n->state != state)
		set_state((size_t)(n - nodes), state);
}

static void retire(struct role_node *n)
{
	n->voting.is_retiring = n->voting.is_elastic;
}

/* The leader loses contact after half a second. */
static void lose_power(struct role_node *n)
{
	is_silent[n->id.b[0]] = !n->is_self;
	now += 501;
}

static void make_unfit(struct role_node *n)
{
	n->is_stalled = !n->is_self && below(2);
	n->is_superseded = !n->is_self && !n->is_stalled;
}

typedef void event(struct role_node *n);

static event *any_event(void)
{
	static event *const events[] = {retire, retire, lose_power, make_unfit,
					start,	start,	start};

	return below(2) ? events[below(7)] : change_state;
}

/* Something happens to a random node; but a majority of the voters always works. */
static void befall(event *happen)
{
	struct role_node *n = &nodes[below((unsigned)view.n)], was = *n;
	bool was_silent = is_silent[n->id.b[0]];

	if (n->state == ROLE_GONE && n->role != RING_ROLE_NONE)
		return;
	happen(n);
	if (below(4) == 0)
		n->match = view.last - (below(2) ? 0 : below(3000));
	if (below(20) == 0)
		n->is_client = !n->is_client && below(2);
	if (below(10) == 0)
		n->failed_ms = now;
	if (has_majority())
		return;
	*n = was;
	is_silent[n->id.b[0]] = was_silent;
}

/* ---- What must hold when nothing happens any more ---- */

/* A retiring node stops once it has no vote. Only able nodes keep offering
 * themselves. */
static void end_nodes(void)
{
	for (size_t i = 0; i < view.n; i++) {
		struct role_node *n = &nodes[i];

		if (n->role == RING_ROLE_NONE && !is_able(n))
			n->state = ROLE_GONE;
		else if (!votes(n) && n->voting.is_retiring && answers(n))
			set_state(i, ROLE_DEAD);
	}
}

static void run_to_rest(void)
{
	for (unsigned k = 0; k < 200; k++) {
		end_nodes();
		struct role_change c = next_after(0);

		if (c.step == ROLE_NOTHING)
			c = next_after(11000); /* longer than any delay */
		if (c.step != ROLE_NOTHING)
			judge(c);
		else if (!offer())
			return;
	}
	check(false, "it never ends");
}

static void check_spread(void)
{
	for (size_t i = 0; i < n_nodes; i++) {
		size_t n = count_in_zone(votes, nodes[i].voting.zone[0]);

		if (!is_able(&nodes[i]) || votes(&nodes[i]))
			continue;
		for (unsigned z = 0; z < n_zones; z++)
			check(count_in_zone(votes, (char)('a' + z)) <= n + 1,
			      "node %zu would even out the zones", i);
	}
}

static void check_rest(void)
{
	size_t n_good = n_voters() - count(is_bad_voter);

	check(n_voters() <= 5, "%zu voters", n_voters());
	if (count(is_bad_voter) > 0) {
		check(n_good == count(is_able), "a bad voter is not replaced");
		check(n_good < 3 || (n_voters() == 5 &&
				     count(is_retiring_voter) == 0),
		      "a bad voter is not needed");
		check(n_good != 3 || count(is_fixed_voter) > 0,
		      "three elastic nodes keep five votes");
		return;
	}
	check_int(n_voters(), n_wanted());
	check_int(count(is_idle_server), 0);
	check_spread();
}

/* Suspicions end, silent nodes are found dead, and standbys catch up. */
static void settle(void)
{
	for (size_t i = 0; i < view.n; i++) {
		nodes[i].match = view.last;
		if (is_silent[nodes[i].id.b[0]] && nodes[i].state != ROLE_GONE)
			set_state(i, ROLE_DEAD);
		else if (nodes[i].state == ROLE_SUSPECT)
			set_state(i, ROLE_ALIVE);
	}
	run_to_rest();
	check_rest();
}

/* Runs at the exit. */
static void print_failed_cluster(void)
{
	static const char *const roles[] = {[RING_ROLE_NONE] = "none",
					    [RING_ROLE_SPARE] = "spare",
					    [RING_ROLE_STANDBY] = "standby",
					    [RING_ROLE_VOTER] = "voter"};
	static const char *const states[] = {"alive", "suspect", "dead",
					     "leaving", "gone"};

	for (size_t i = 0; i < n_nodes; i++) {
		const struct role_node *n = &nodes[i];

		printf("# %zu: %s, %s, zone %s%s%s%s%s%s%s%s\n", i,
		       roles[n->role], states[n->state], n->voting.zone,
		       n->is_self ? ", leader" : "",
		       n->is_client ? ", client" : "",
		       n->is_stalled ? ", stalled" : "",
		       n->is_superseded ? ", superseded" : "",
		       is_silent[n->id.b[0]] ? ", silent" : "",
		       n->voting.is_elastic ? ", elastic" : "",
		       n->voting.is_retiring ? ", retiring" : "");
	}
	if (n_nodes > 0)
		printf("# to repeat it: role_test %llu 1 verbose\n",
		       (unsigned long long)cluster_seed);
}

/* Start the nodes that are not servers anew. They have to offer themselves again. */
static void restart_others(void)
{
	for (size_t i = view.n; i-- > 0;) {
		struct role_node n = nodes[i];

		if (n.role != RING_ROLE_NONE)
			continue;
		start(&n);
		n.is_client = false;
		nodes[i] = nodes[--view.n];
		nodes[view.n] = n;
	}
}

static void step(uint64_t ms)
{
	struct role_change c = next_after(ms);

	if (c.step != ROLE_NOTHING && below(10) == 0)
		nodes[c.node].failed_ms = now;
	else if (c.step != ROLE_NOTHING)
		judge(c);
}

/* Nodes are stopped before the leader knows that others have lost power. */
static void stop_during_outage(void)
{
	for (unsigned n = 1 + below(3); n > 0; n--)
		befall(lose_power);
	for (unsigned n = 1 + below(2); n > 0; n--)
		befall(retire);
	step(0);
}

static void play_round(void)
{
	if (below(2)) {
		restart_others();
		settle();
	}
	if (below(2))
		stop_during_outage();
	for (unsigned k = 0; k < 20; k++) {
		for (unsigned n = below(3) == 0 ? 1 + below(3) : 0; n > 0; n--)
			befall(any_event());
		if (below(4) == 0)
			offer();
		step(below(below(8) ? 300 : 20000));
	}
	settle();
}

static void any(uint64_t seed)
{
	rng = cluster_seed = seed;
	cluster("VNNNNNNNN");
	view.n = n_nodes = 1 + below(N);
	n_zones = 1 + below(N_ZONES);
	elastic_percent = 50 * below(3);
	for (size_t i = 0; i < n_nodes; i++)
		start(&nodes[i]);
	for (unsigned round = 0; round < 8; round++)
		play_round();
	n_nodes = 0;
}

int main(int argc, char **argv)
{
	uint64_t seed;
	unsigned n = argc > 2 ? (unsigned)atoi(argv[2]) : 2000;

	growing();
	ripening();
	dying();
	stalling();
	rebuilding();
	leaving();
	seed = check_seed(argc, argv);
	verbose = argc > 3;
	atexit(print_failed_cluster);
	for (unsigned i = 0; i < n; i++) {
		if (verbose)
			printf("# seed %llu\n", (unsigned long long)(seed + i));
		any(seed + i);
	}
	ok("%u clusters, %u changes: there was always a majority, and the "
	   "changes ended",
	   n, n_changes);
	return 0;
}
