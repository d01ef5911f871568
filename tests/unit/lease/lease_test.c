/* SPDX-License-Identifier: MIT */
/* Leases in virtual time: how they are granted, refused, and run out. The names
 * of the tests begin with the numbers of the sequences in ring/README.md. */
#include "ring/lease/lease.h"

#include "ring/leader/calm.h"
#include "tests/unit/lease/lease_rig.h"

/* ---- Ordinary life ---- */

static void alone(void)
{
	world(1);
	check_int(nodes[0].n_sent, 0);
	play(10 * LEASE);
	check_int(nodes[0].n_changes, 0);
	check(nodes[0].obituary_len > 0, "for the herald");
	ok("a cluster of one holds its lease without any message");

	nodes[0].stopped = true;
	play(3 * LEASE);
	check(!held(0), "whatever ticks there were");
	nodes[0].stopped = false;
	play(1);
	check(held(0), "again");
	check_int(nodes[0].n_changes, 0);
	ok("a lone node that was stopped has no lease until it runs again");
}

static void both_clocks(void)
{
	uint64_t sent;

	world(3);
	delay_ms = 50;
	play(LEASE);
	while (n_msgs > 0)
		play(1);
	isolate(2, true);
	swim(0, 2, true);
	sent = now;
	for (; held(2); play(1))
		check_int(nodes[0].n_downs, 0);
	check(now - sent <= GRANT, "%llu", (unsigned long long)(now - sent));
	for (sent = now; nodes[0].n_downs == 0; play(1))
		check(now - sent < LEASE, "in vain");
	check_int(now - sent, 50 + MARGIN);
	check_int(nodes[0].down.cause, LEASE_DEAD);
	check_int(nodes[0].down.epoch, 12);
	ok("the node counts from sending, the leader from receiving, with a "
	   "margin");
}

static void leader_is_found(void)
{
	world(3);
	play(LEASE);
	isolate(2, true);
	do
		play(1);
	while (nodes[2].n_renewals == 0);
	isolate(2, false);
	nodes[2].n_renewals = 0;
	swim(2, 1, false);
	check_int(nodes[2].n_renewals, 0);
	swim(2, 0, false);
	check(nodes[2].n_renewals > 0, "it waits for the next period");
	ok("a renewal that was lost is repeated as soon as the leader is "
	   "heard");
}

static void rounds_are_shared(void)
{
	world(5);
	memset(sent_of_kind, 0, sizeof(sent_of_kind));
	delay_ms = 20;
	play(4 * LEASE);
	check(sent_of_kind[LEASE_RENEWAL] >= 60 &&
		      sent_of_kind[LEASE_RENEWAL] <= 70,
	      "%u", sent_of_kind[LEASE_RENEWAL]);
	check(sent_of_kind[LEASE_CONFIRM] <= 2 * 17 * 4, "%u",
	      sent_of_kind[LEASE_CONFIRM]);
	for (unsigned i = 0; i < 5; i++)
		check(held(i), "node %u", i);
	ok("one round serves all renewals that are waiting: %u rounds for %u",
	   sent_of_kind[LEASE_CONFIRM] / 4, sent_of_kind[LEASE_RENEWAL]);

	delay_ms = 200; /* a grant takes 800 ms: longer than lease / 4 */
	play(2 * LEASE);
	play(20 * LEASE);
	for (unsigned i = 0; i < 5; i++) {
		check(held(i), "node %u", i);
		check_int(nodes[i].n_changes, 0);
	}
	ok("nodes renew in time even if a round trip takes longer than a "
	   "period");
}

/* ---- A. Leases ---- */

static void hole_1(void)
{
	world(3);
	isolate(2, true);
	swim(0, 2, true);
	play(2 * LEASE);
	check_int(nodes[0].n_downs, 1);
	apply_down(0, 2);
	apply_down(1, 2);
	isolate(2, false);
	swim(0, 2, false);
	play(LEASE);
	check(!held(2), "its log lags: it believes to be up");
	apply_down(2, 2);
	play(LEASE);
	check(!held(2), "down");
	check_int(nodes[2].n_renewals, 0);
	ok("holes 1: a node that was declared down is refused until it has "
	   "applied the down");

	nodes[2].life.epoch = 30;
	apply_up(2, 2); /* before the leader does */
	play(LEASE);
	check(!held(2), "the leader has not applied it yet");
	apply_up(0, 2);
	apply_up(1, 2);
	play(LEASE);
	check(held(2), "in the new epoch");
	ok("holes 1: it shows nothing before it has a lease for its new epoch");
}

/* Node 2 applies none of the ups and downs. */
static void hole_1_lags(void)
{
	world(4);
	nodes[3].stopped = true;
	apply_down(0, 3);
	play(4 * LEASE);
	check(held(2), "it waits for the down of another node");
	check_int(nodes[2].n_changes, 0);
	ok("holes 1: a node that lags keeps its lease when another goes down");

	struct lease_life copy = nodes[2].life;

	nodes[3].stopped = false;
	isolate(2, true);
	play(2 * LEASE);
	copy.boot++;
	copy.epoch = 30;
	lease_on_up(nodes[0].l, now, &copy, &nodes[0].out);
	applied(0, copy.epoch);
	isolate(2, false);
	play(4 * LEASE);
	check_int(lease_until_ms(nodes[2].l) > now, false);
	ok("holes 1: a node that lags takes no grant for a newer life of its "
	   "own");
}

/* Node 2 is cut off for that long. The others apply more of the log, before the
 * cut, during it, and after it. */
static void cut_off(uint64_t ms)
{
	world(3);
	applied(0, 50);
	play(4 * LEASE);
	check(held(2), "it is behind");
	isolate(2, true);
	play(ms);
	applied(0, 60);
	isolate(2, false);
	play(LEASE);
	applied(0, 70);
	play(4 * LEASE);
}

/* Another process continues the life of node i, as after an upgrade. */
static void take_over(unsigned i)
{
	struct node *n = &nodes[i], was = *n;
	struct buf b = {0};

	lease_save(n->l, &b);
	start(i, was.life.boot);
	struct bytes_in in = bytes_in_of(b.base, b.len);

	lease_load(n->l, &in);
	check(!in.bad && bytes_left(&in) == 0, "what was saved");
	free(b.base);
	n->life = was.life;
	n->raft = was.raft;
	apply_up(i, i);
}

static void hole_1_returns(void)
{
	cut_off(LEASE / 2);
	check(held(2), "it is still behind");
	check_int(nodes[2].n_changes, 0);
	ok("holes 1: a node that is always behind keeps its lease");

	cut_off(2 * LEASE);
	check(!held(2), "it lacks what happened meanwhile");
	take_over(2);
	applied(2, 59);
	check(!held(2), "it lacks one entry");
	nodes[2].n_changes = 0;
	applied(2, 60);
	check(held(2), "it lacks only what came after the cut");
	check_int(nodes[2].n_changes, 1);
	ok("holes 1: a node whose lease has run out shows nothing before it "
	   "has caught up");

	play(LEASE / 8);
	isolate(2, true);
	play(GRANT);
	isolate(2, false);
	play(LEASE);
	check(!held(2), "it has to catch up again");
	isolate(2, true);
	play(2 * LEASE);
	applied(2, 70);
	check(!held(2), "the grant has expired");
	ok("holes 1: to catch up prolongs no lease");

	world(3);
	nodes[0].stopped = true;
	play(2 * LEASE);
	lead(1, 2, true);
	applied(1, 60);
	nodes[0].stopped = false;
	follow(0, 1, 2, false);
	play(LEASE);
	check(!held(0), "it lacks what the next leader has done");
	applied(0, 60);
	check(held(0), "it has caught up");
	ok("holes 1: the same is true of a leader that was stopped");
}

static void hole_1_proposed(void)
{
	world(3);
	isolate(2, true);
	swim(0, 2, true);
	play(2 * LEASE);
	check_int(nodes[0].n_downs, 1);
	isolate(2, false);
	swim(0, 2, false);
	play(4 * LEASE);
	check(!held(2), "the down is on its way");
	check_int(nodes[0].n_downs, 0);
	ok("holes 1: the leader refuses a node as soon as it proposes its "
	   "down");

	lease_entry_void(nodes[0].l, now, &nodes[2].life.id);
	play(LEASE);
	check(held(2), "granted again");
	check_int(nodes[0].n_downs, 0);
	ok("holes 1: if the down was not appended, the node is not refused");

	isolate(2, true);
	swim(0, 2, true);
	play(2 * LEASE);
	check_int(nodes[0].n_downs, 1);
	lease_entry_void(nodes[0].l, now, &nodes[2].life.id);
	play(49);
	check_int(nodes[0].n_downs, 0);
	play(2 * LEASE);
	check_int(nodes[0].n_downs, 1);
	ok("a down that was not appended is proposed again");

	isolate(2, false);
	swim(0, 2, false);
	nodes[0].raft.is_mute = true; /* its disk hangs */
	set_raft(0);
	play(LEASE);
	nodes[0].raft.is_mute = false;
	set_raft(0);
	play(2 * LEASE);
	check(held(0) && held(1), "it is the same term's leader again");
	check(!held(2), "that down may still be committed");
	check_int(nodes[0].n_downs, 0);
	ok("holes 1: a leader that was mute for a while remembers its "
	   "proposals");

	check_int(lease_may_leave(nodes[0].l, now, &nodes[1].life.id, 3, 99),
		  -ESTALE);
	check_int(lease_may_leave(nodes[0].l, now, &nodes[1].life.id, 3, 11),
		  0);
	check_int(lease_may_leave(nodes[0].l, now, &nodes[1].life.id, 3, 11),
		  -EAGAIN);
	play(2 * LEASE);
	check(!held(1), "it leaves");
	ok("a node whose leave was proposed is granted nothing more");
}

/* Node 0 leads and is stopped. Meanwhile 1 and 2 elect 1, which declares 3
 * down. When 0 goes on, it finds recent renewals of 3, and nobody has told it
 * of the new leader. */
static void hole_2(bool is_cut)
{
	world(4);
	n_voters = 3;
	lead(0, 1, true);
	nodes[0].stopped = true;
	for (unsigned i = 1; i < 3; i++)
		follow(i, 1, 2, true);
	cut[3][1] = cut[3][2] = cut[1][3] = cut[2][3] = true;
	swim(1, 3, true);
	play(3 * LEASE);
	check_int(nodes[1].n_downs, 1);
	check(!held(3), "its lease is out");
	check(n_msgs > 4, "it asks 0 all along");
	apply_down(1, 3);
	apply_down(2, 3);
	nodes[0].stopped = false;
	if (is_cut)
		cut[0][1] = cut[0][2] = cut[1][0] = cut[2][0] = true;
	play(2 * LEASE);
	check(!held(0), "it has not applied what 1 had when it granted");
	if (!is_cut)
		apply_down(0, 3);
	play(4 * LEASE);
	check(!held(3), "no majority confirms term 1 any more");
	/* If not cut off, its own renewals reach 1, by way of 2, and are
	 * granted. */
	check_int(held(0), !is_cut);
	check(held(1) && held(2), "the others have");
	check_int(nodes[0].n_downs, 0);
}

/* Node 0 leads, 2 is in another term, and the test sends the messages of 1. */
static void hole_2_order(void)
{
	struct buf lives = {0};
	struct lease_packet renewal = {.kind = LEASE_RENEWAL, .number = 1000};
	struct lease_packet yes = {
		.kind = LEASE_CONFIRMED, .term = 1, .server = 101};

	world(3);
	isolate(1, true);
	nodes[2].raft.term = nodes[2].raft.durable_term = 2;
	set_raft(2);
	play(2 * LEASE);
	check(!held(0), "alone");
	nodes[1].n_grants = 0;
	lease_put_lives(&lives, &nodes[1].life.id, &nodes[1].life.id);
	renewal.lives = lives.base;
	renewal.lives_len = lives.len;
	yes.round = nodes[0].l->begun;
	hear_packet(0, 1, &renewal);
	hear_packet(0, 1, &yes);
	play(LEASE / 4);
	check_int(nodes[1].n_grants, 0);
	yes.round = nodes[0].l->begun;
	yes.server = 102;
	hear_packet(0, 1, &yes);
	check_int(nodes[1].n_grants, 0);
	yes.round = UINT64_MAX;
	yes.server = 101;
	hear_packet(0, 1, &yes);
	check_int(nodes[1].n_grants, 0);
	yes.round = nodes[0].l->begun;
	yes.term = 2;
	hear_packet(0, 1, &yes);
	check_int(nodes[1].n_grants, 0);
	yes.term = 1;
	hear_packet(0, 1, &yes);
	check_int(nodes[1].n_grants, 1);
	free(lives.base);
}

static void hole_2_voters(void)
{
	world(3);
	isolate(2, true);
	play(2 * LEASE);
	check(held(0) && held(1), "two of three");
	nodes[1].raft.term = 2; /* not on its disk yet */
	set_raft(1);
	play(2 * LEASE);
	check(!held(0) && !held(1), "1 is on its way to another term");
	ok("holes 2: a voter whose next term is still being written is silent");

	world(3);
	isolate(2, true);
	nodes[1].raft.server = 999;
	nodes[1].raft.voters = voters;
	nodes[1].raft.n_voters = 3;
	lease_set_raft(nodes[1].l, now, &nodes[1].raft);
	lease_tick(nodes[1].l, now, &nodes[1].out);
	collect(1);
	play(2 * LEASE);
	check(!held(0), "21: its log was deleted; it is another server now");
	ok("holes 2, 21: a voter that lost its log no longer confirms as the "
	   "old server");

	world(3);
	isolate(2, true);
	nodes[1].raft.is_mute = true;
	set_raft(1);
	play(2 * LEASE);
	check(!held(0) && !held(1), "mute");
	check_int(nodes[1].n_sent, 0);
	ok("holes 2, 14: a voter whose disk failed neither confirms nor "
	   "renews");

	world(4);
	isolate(2, true);
	isolate(3, true);
	play(2 * LEASE);
	check(!held(0) && !held(1), "two of four");
	isolate(2, false);
	play(LEASE);
	check(held(0) && held(1) && held(2), "three of four");
	ok("holes 2: half of the voters are no majority");
}

static void hole_2_first_down(void)
{
	uint64_t elected;

	world(3);
	swim(1, 0, true);
	swim(1, 2, true);
	isolate(0, true);
	play(10 * LEASE);
	elected = now;
	follow(1, 1, 2, true);
	follow(2, 1, 2, false);
	isolate(2, true);
	while (nodes[1].n_downs == 0) {
		play(1);
		check(now - elected <= GRANT + MARGIN, "in vain");
	}
	check_int(now - elected, GRANT + MARGIN);
	ok("holes 2: after its election, a leader waits for a lease and a "
	   "margin");
}

static void hole_3(void)
{
	world(3);
	play(LEASE);
	swim(1, 2, true);
	isolate(2, true);
	follow(0, 1, 2, false);
	follow(1, 1, 2, false); /* elected, but its barrier is not committed */
	hear(1, NULL, nodes[2].obituary, nodes[2].obituary_len);
	play(20 * LEASE);
	check(!held(0) && !held(1), "no grants");
	check_int(nodes[1].n_downs, 0);
	check_int(lease_may_come_up(nodes[1].l, now, &nodes[2].life), -EAGAIN);
	check_int(lease_may_leave(nodes[1].l, now, &nodes[0].life.id, 3, 10),
		  -EAGAIN);
	nodes[1].n_downs = 0;
	follow(1, 1, 2, true);
	check_int(nodes[1].n_downs, 1);
	check_int(nodes[1].down.cause, LEASE_PROOF);
	play(LEASE);
	check(held(0) && held(1), "granted");
	ok("holes 3: a leader neither grants nor declares down before its own "
	   "barrier");
}

static void hole_5(void)
{
	world(2);
	lease_destroy(nodes[1].l);
	nodes[1].l = lease_create(&(struct lease_config){
		.id = nodes[1].life.id, .life = nodes[1].life.life, .boot = 3});
	lease_set_duration(nodes[1].l, 10 * LEASE); /* a wrong setting */
	lease_out_clear(&nodes[1].out);
	apply_up(1, 0);
	follow(1, 0, 1, false);
	apply_up(1, 1);
	play(10);
	check(held(1), "granted");
	isolate(1, true);
	play(GRANT + 1);
	check(!held(1), "by the grant's duration");
	ok("holes 5: a lease lasts as long as its grant says, whatever the "
	   "node's settings");
}

static void hole_7(void)
{
	world(4);
	cut[2][0] = cut[0][2] = true;
	play(4 * LEASE);
	check(held(2), "by 1 and 3");
	check_int(nodes[2].n_changes, 0);
	check_int(nodes[0].n_downs, 0);
	ok("holes 7: a renewal can reach the leader through any node");

	cut[2][0] = false;
	play(4 * LEASE);
	check(held(2), "each answer goes back the way its renewal came");
	check_int(nodes[2].n_changes, 0);
	cut[2][0] = true;
	cut[0][2] = false;
	play(4 * LEASE);
	check(held(2), "either way");
	check_int(nodes[2].n_changes, 0);
	ok("holes 7: renewals go on if a connection works in one direction "
	   "only");

	nodes[2].raft.leader = lease_nobody;
	set_raft(2);
	play(4 * LEASE);
	check(held(2), "others know the leader");
	ok("holes 7: a node that does not know the leader renews through nodes "
	   "that do");

	isolate(2, true);
	play(10 * LEASE);
	check(!held(2), "out");
	check_int(nodes[0].n_downs, 0);
	play(2 * LEASE);
	check_int(nodes[0].n_downs, 1);
	check_int(nodes[0].down.cause, LEASE_SILENT);
	ok("holes 7: a node without a lease for ten leases is down, even if "
	   "SWIM says alive");
}

static void stalled_leader(void)
{
	world(3);
	swim(0, 2, true); /* rightly or not: the node renews */
	play(4 * LEASE);
	check_int(nodes[0].n_downs, 0);
	ok("holes 7: SWIM alone never causes a down");

	nodes[0].stopped = true;
	n_msgs = 0;
	cut[1][0] = cut[2][0] = true;
	play(12 * LEASE);
	cut[1][0] = cut[2][0] = false;
	nodes[0].stopped = false;
	play(LEASE);
	check_int(nodes[0].n_downs, 0);
	check(held(1) && held(2), "again");
	ok("a leader that was stopped draws no conclusions from what it "
	   "missed");
}

static void own_stall(void)
{
	world(3);
	nodes[2].stopped = true;
	play(GRANT - LEASE / 4 - 1);
	check(held(2), "not yet");
	play(LEASE / 4 + 1);
	check(!held(2), "exact without a tick");
	now += 3600000; /* suspended: CLOCK_BOOTTIME jumps */
	check(!held(2), "still");
	ok("holes 6: after a stop or a suspend, the lease is over before "
	   "anything is served");
}

static void hole_26(void)
{
	uint64_t ttl = 10000, received = 5000;

	check_int(lease_out_ms(received, 0, ttl), 16001);
	check_int(lease_out_ms(received, 7000, ttl), 18001);
	check_int(lease_out_ms(0, 0, 1), 3);
	check_int(lease_out_ms(0, 0, UINT32_MAX), 4724464026LL);
	/* It does not ask whether the node is dead, as no death may shorten
	 * this. */
	ok("holes 26: ttl and margin count from the last renewal, or from the "
	   "leader's barrier");
}

/* When may node 0 or 1, as the leader, give away what node 2 had for TTL? */
static uint64_t over(unsigned leader, uint64_t boot)
{
	return lease_over_ms(nodes[leader].l, &nodes[2].life.id, boot, 10000);
}

static void elections(void)
{
	world(3);
	check(over(0, 3) == UINT64_MAX, "it is up");
	check(over(1, 3) == UINT64_MAX, "no leader");
	isolate(2, true);
	swim(0, 2, true);
	play(2 * LEASE);
	apply_down(0, 2);
	apply_down(1, 2);
	uint64_t until = lease_granted_ms(nodes[2].l) + 10000;

	check(over(0, 3) >= until + 1000 && over(0, 3) <= until + 1010,
	      "%llu after its own count ends",
	      (unsigned long long)(over(0, 3) - until));
	lead(1, 2, true);
	check_int(over(1, 3), now + 11001); /* it has heard no renewals */
	play(LEASE);
	start(2, 4);
	all_apply_up(2, 40);
	check_int(over(1, 3), now + 11001); /* for its former life */
	check(over(1, 4) == UINT64_MAX, "it is up");
	ok("E1 to E4: a former leader has its whole ttl, by its own clock and "
	   "by ours");
}

static void hole_30(void)
{
	struct calm c = {0};

	check(calm_due_ms(&c, 500) == UINT64_MAX, "nothing came");
	calm_note(&c, 1000);
	check_int(calm_due_ms(&c, 500), 1500);
	calm_note(&c, 1400);
	check_int(calm_due_ms(&c, 500), 1900);
	for (uint64_t t = 1800; t < 3500; t += 100)
		calm_note(&c, t);
	check_int(calm_due_ms(&c, 500), 3500);
	calm_clear(&c);
	check(calm_due_ms(&c, 500) == UINT64_MAX, "done");
	calm_note(&c, 9000);
	check_int(calm_due_ms(&c, 0), 9000);
	ok("holes 30: calm applies to joins, and lasts at most five times as "
	   "long in all");
}

#define PROLONG 20000

/* Node `at` applies the entry that prolongs all leases. */
static void apply_prolongation(unsigned at)
{
	nodes[at].raft.prolongation = 50;
	nodes[at].raft.prolong_ms = PROLONG;
	set_raft(at);
}

/* Node 2 falls silent. It must not be declared down while it has a lease, but soon
 * afterwards. */
static void outlast(unsigned leader, uint64_t begin)
{
	isolate(2, true);
	swim(leader, 2, true);
	for (; held(2); play(1))
		check_int(nodes[leader].n_downs, 0);
	check(now - begin > PROLONG - LEASE, "the lease was too short");
	for (; nodes[leader].n_downs == 0; play(1))
		check(now - begin < PROLONG + 2 * LEASE, "in vain");
}

static void hole_34(unsigned leader)
{
	world(3);
	uint64_t begin = now;

	for (unsigned i = 0; i < 3; i++)
		apply_prolongation(i);
	play(LEASE);
	check(lease_long_until_ms(nodes[2].l) > 0, "it is prolonged");
	if (leader != 0)
		lead(leader, 2, true);
	outlast(leader, begin);
}

/* Node 1 applies the entry late. If it promised as much as the first leader, node 0
 * would give away a lease that still lasts. */
static void hole_34_late(void)
{
	world(3);
	uint64_t begin = now;

	apply_prolongation(0);
	apply_prolongation(2);
	play(PROLONG / 2);
	lead(1, 2, false);
	apply_prolongation(1);
	lead(1, 2, true);
	play(LEASE);
	lead(0, 3, true);
	outlast(0, begin);
	ok("holes 34: only the leader that has committed it grants longer "
	   "leases");
}

/* Node `at` applies an entry that changes the lease. prolong_ms is 0 for a raise. */
static void apply_lease(unsigned at, uint32_t lease_ms, uint32_t prolong_ms)
{
	lease_set_duration(nodes[at].l, lease_ms);
	nodes[at].raft.applied++;
	if (prolong_ms != 0) {
		nodes[at].raft.prolongation = nodes[at].raft.applied;
		nodes[at].raft.prolong_ms = prolong_ms;
	}
	set_raft(at);
}

/* Node 2 never hears of the raise. */
static void hole_5_raised(unsigned leader)
{
	world(3);
	uint64_t begin = now;

	apply_lease(0, PROLONG - RING_ELECTION_MS, 0);
	apply_lease(1, PROLONG - RING_ELECTION_MS, 0);
	play(LEASE);
	check_int(lease_held_length_ms(nodes[2].l), PROLONG);
	if (leader != 0)
		lead(leader, 2, true);
	isolate(2, true);
	swim(leader, 2, true);
	for (; held(2); play(1))
		check_int(nodes[leader].n_downs, 0);
	check(now - begin > PROLONG, "the lease was too short");
}

/* Node 2 is cut off with a grant of the old duration. */
static void hole_5_lowered(unsigned leader)
{
	world(3);
	for (unsigned i = 0; i < 3; i++)
		apply_lease(i, PROLONG - RING_ELECTION_MS, 0);
	play(LEASE);
	uint64_t begin = now;

	isolate(2, true);
	apply_lease(0, LEASE, PROLONG);
	apply_lease(1, LEASE, PROLONG);
	if (leader != 0)
		lead(leader, 2, true);
	outlast(leader, begin);
}

/* Node 2 has applied a prolongation, but neither its end nor the raise after it. The leader
 * would not wait for a lead that relies on the longer grant. */
static void hole_5_raise_is_no_prolongation(void)
{
	world(3);
	nodes[2].raft.prolongation = 1;
	set_raft(2);
	apply_lease(0, PROLONG, 0);
	play(LEASE);
	check(lease_held_length_ms(nodes[2].l) > PROLONG, "a longer grant");
	check_int(lease_long_until_ms(nodes[2].l), 0);
	apply_lease(2, PROLONG, 0);
	check_int(lease_long_until_ms(nodes[2].l), 0);
	ok("holes 5: a node that lags does not take a raised lease for a "
	   "prolonged one");
}

static void hole_34_lagging(void)
{
	world(3);
	nodes[0].raft.applied++;
	for (unsigned i = 0; i < 3; i++)
		apply_prolongation(i);
	play(LEASE);
	nodes[0].raft.applied++;
	play(LEASE);
	nodes[2].raft.applied++;
	set_raft(2);
	check(lease_long_until_ms(nodes[2].l) > now + GRANT, "it is prolonged");
	ok("holes 34: a node that is always behind learns of its prolonged "
	   "lease");
}

int main(void)
{
	alone();
	both_clocks();
	leader_is_found();
	rounds_are_shared();
	hole_1();
	hole_1_lags();
	hole_1_returns();
	hole_1_proposed();
	hole_2(false);
	hole_2(true);
	ok("holes 2: a deposed leader grants nothing, not even to itself");
	hole_2_order();
	ok("holes 2: only answers to a round that began after the renewal "
	   "count");
	hole_2_voters();
	hole_2_first_down();
	hole_3();
	hole_5();
	hole_7();
	stalled_leader();
	own_stall();
	hole_26();
	elections();
	hole_30();
	hole_34(0);
	hole_34(1);
	ok("holes 34: every leader waits for the end of prolonged leases");
	hole_34_late();
	hole_34_lagging();
	for (unsigned leader = 0; leader < 2; leader++) {
		hole_5_raised(leader);
		hole_5_lowered(leader);
	}
	ok("holes 5: every leader waits for the grants from before and after "
	   "a change of the lease");
	hole_5_raise_is_no_prolongation();
	world_end();
	free(msgs);
	return 0;
}
