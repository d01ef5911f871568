/* SPDX-License-Identifier: MIT */
/* What keeps acknowledged changes from being lost: the order of stamps, floors,
 * lingering events, and the offers of a stopping node. */
#include "tests/unit/records/scuttlebutt_rig.h"

#define YEAR_MS (INT64_C(365) * 24 * 3600 * 1000)

static uint64_t version_of(struct rig *r, unsigned i, const char *key)
{
	struct model_view view;

	check(model_get(r->node[i].model, key, strlen(key), &view), "no %s",
	      key);
	return view.counter;
}

static void emit_many(struct rig *r, unsigned i, const char *topic, unsigned n)
{
	while (n-- > 0)
		check_int(emit(r, i, topic, "e"), 0);
}

/* Create and delete n values and n topics. */
static void churn(struct rig *r, unsigned i, unsigned n)
{
	static unsigned n_names;
	char name[16];

	while (n-- > 0) {
		snprintf(name, sizeof(name), "n%u", n_names++);
		check_int(set(r, i, name, "v"), 0);
		check_int(del(r, i, name), 0);
		check_int(emit(r, i, name, "e"), 0);
		check_int(del_topic(r, i, name), 0);
		rig_run(r, 5);
	}
}

static void start(struct rig *r, unsigned n)
{
	rig_init(r, 1, n);
	r->config.tombs_max = 8;
	start_all(r);
	rig_run(r, 2000);
}

/* ---- Stamps ---- */

static void test_later_write(int64_t skew_ms)
{
	struct rig r;

	start(&r, 3);
	r.node[2].skew_ms = skew_ms;
	set(&r, 2, "skewed", "2");
	emit(&r, 2, "skewed", "e");
	check_settles(&r, 5000);
	r.node[1].side = 1;
	for (unsigned n = 0; n < 500; n++)
		set(&r, 1, "busy", n % 2 ? "a" : "b");
	set(&r, 1, "k", "earlier");
	emit_many(&r, 1, "t", 500);
	del_topic(&r, 1, "t");
	rig_run(&r, 10);
	set(&r, 0, "k", "later");
	emit(&r, 0, "t", "later");
	set(&r, 0, "skewed", "0");
	del_topic(&r, 0, "skewed");
	r.node[1].side = 0;
	check_settles(&r, 10000);
	check_value(&r, 1, "k", "later");
	check_int(n_events(&r, 1, "t"), 1);
	check_value(&r, 2, "skewed", "0");
	check_int(n_events(&r, 2, "skewed"), 0);
	set(&r, 2, "k", "last");
	check_settles(&r, 10000);
	check_value(&r, 1, "k", "last");
	rig_finish(&r);
	ok("S4: the later write wins, beside a clock that is off by %lld ms",
	   (long long)skew_ms);
}

static void test_temporary_names(void)
{
	struct rig r;

	rig_init(&r, 1, 1);
	r.config.is_held = true;
	start_all(&r);
	r.node[0].skew_ms = YEAR_MS;
	set(&r, 0, "k", "1");
	uint64_t first = version_of(&r, 0, "k");

	del(&r, 0, "k");
	check_int(stats(&r, 0, 0).n_tombs, 0);
	set(&r, 0, "k", "2");
	check(version_of(&r, 0, "k") > first, "the version has not increased");
	r.node[0].skew_ms = 0;
	set(&r, 0, "other", "1");
	check(version_of(&r, 0, "other") < first, "the clock is still ahead");
	ok("S4: versions increase within a millisecond; a clock can be "
	   "corrected");
	sb_tell(r.node[0].sb[0], UINT64_MAX);
	del(&r, 0, "k");
	set(&r, 0, "k", "3");
	check(!model_has_news(r.node[0].model, UINT64_MAX), "k counts as new");
	del(&r, 0, "k");
	sb_tell(r.node[0].sb[0], UINT64_MAX);
	set(&r, 0, "k", "4");
	check(model_has_news(r.node[0].model, UINT64_MAX),
	      "k is not held back");
	del(&r, 0, "k");
	check_int(stats(&r, 0, 0).n_tombs, 1);
	rig_finish(&r);
	ok("a name with a tombstone is held back like a new one");
}

/* ---- Floors ---- */

static void test_floor(int64_t skew_ms)
{
	struct rig r;

	start(&r, 3);
	r.node[1].skew_ms = skew_ms;
	set(&r, 0, "kept", "v");
	emit(&r, 0, "kept", "e");
	set(&r, 1, "k", "1");
	uint64_t first = version_of(&r, 1, "k");

	del(&r, 1, "k");
	for (unsigned i = 1; i < 3; i++) {
		churn(&r, i, 20);
		check_settles(&r, 30000);
	}
	check(stats(&r, 0, 1).n_collected >= 30, "removed topics stay");
	rig_restart(&r, 0);
	set(&r, 0, "k", "2");
	check_settles(&r, 10000);
	check(version_of(&r, 2, "k") > first, "the version has not increased");
	check_value(&r, 0, "kept", "v");
	check_int(n_events(&r, 0, "kept"), 1);
	check_int(r.n_missed, 0);
	rig_finish(&r);
	ok("S1: floors drop only tombstones, with a clock that is off by %lld "
	   "ms",
	   (long long)skew_ms);
}

static void test_forgotten(void)
{
	struct rig r;

	start(&r, 2);
	set(&r, 0, "old", "v");
	set(&r, 0, "recent", "v");
	set(&r, 0, "late", "v");
	check_settles(&r, 5000);
	r.node[1].side = 1;
	r.node[1].skew_ms = -YEAR_MS;
	rig_forget(&r, 1);
	set(&r, 1, "its own", "v");
	del(&r, 0, "old");
	churn(&r, 0, 20);
	del(&r, 0, "recent");
	rig_run(&r, 2 * RIG_YOUNG_MS);
	del(&r, 1, "late");
	r.node[1].side = 0;
	rig_know(&r, 0, 1);
	check_settles(&r, 60000);
	check_value(&r, 0, "late", "");
	ok("S1: a deletion that arrives below the floor takes effect");
	check_value(&r, 0, "old", "v");
	check_value(&r, 0, "recent", "");
	check_value(&r, 0, "its own", "v");
	rig_finish(&r);
	ok("limit: a forgotten member undoes the deletions below the floor");
}

static void test_busy_repair(void)
{
	struct rig r;

	start(&r, 3);
	set(&r, 0, "lost", "v");
	check_settles(&r, 5000);
	rig_save(&r.node[1]);
	rig_kill(&r, 1);
	const struct sb_source *writer = sb_own(r.node[0].sb[0]);

	rig_on_gone(&r.node[1].disk.table[0], &writer->id, writer->life, 1);
	rig_start(&r, 1);
	check_value(&r, 1, "lost", "");
	for (unsigned n = 0; n < 60; n++) {
		set(&r, 0, "busy", n % 2 ? "a" : "b");
		rig_run(&r, 500);
	}
	check_value(&r, 1, "lost", "v");
	rig_finish(&r);
	ok("S1: a value that a damaged disk has lost returns while others "
	   "change");
}

static void test_round_members(void)
{
	struct gossip_id absent = rig_id(1), joined = rig_id(2);
	struct rig r;

	start(&r, 1);
	struct sb *sb = r.node[0].sb[0];

	sb_expect_members(sb, true);
	churn(&r, 0, 20);
	rig_run(&r, 2 * RIG_YOUNG_MS);
	sb_member(sb, &absent, false);
	sb_expect_members(sb, false);
	rig_run(&r, 2 * RIG_YOUNG_MS);
	check_int(stats(&r, 0, 0).n_tombs, 20);
	sb_member(sb, &joined, false);
	sb_forget(sb, &absent);
	check_settles(&r, 5000);
	rig_finish(&r);
	ok("S1: collection waits for expected members, but not for later ones");
}

/* ---- Events ---- */

static void test_bursts(void)
{
	struct rig r;

	start(&r, 4);
	r.node[3].side = 1;
	for (unsigned i = 0; i < 4; i++) {
		events_open(r.node[i].events, "t", 1, 10);
		emit_many(&r, i, "t", 50);
	}
	rig_run(&r, 3000);
	r.node[3].side = 0;
	rig_run(&r, 2 * RIG_YOUNG_MS);
	check_int(r.n_events_told, 4 * 4 * 50);
	check_int(r.n_missed, 0);
	for (unsigned i = 0; i < 4; i++)
		check_int(stats(&r, i, 1).n_records, 1 + 10);
	rig_finish(&r);
	ok("S6: bursts beyond retain reach all members, and are then dropped");
}

static uint32_t retain_after(struct rig *r, uint32_t earlier, uint32_t later)
{
	struct events_topic topic;

	r->node[1].side = 1;
	for (unsigned i = 0; i < 2; i++) {
		rig_run(r, 100);
		touch(r, i);
		events_open(r->node[i].events, "t", 1,
			    i == 0 ? earlier : later);
	}
	r->node[1].side = 0;
	check_settles(r, 10000);
	check(events_find(r->node[0].events, "t", 1, &topic), "no topic");
	del_topic(r, 0, "t");
	check_settles(r, 10000);
	return topic.retain;
}

static void test_late_creation(void)
{
	struct rig r;

	start(&r, 2);
	check_int(retain_after(&r, 5000, 0), 5000);
	check_int(retain_after(&r, 5000, 20), 20);
	check_int(retain_after(&r, 5000, 0), 5000);
	check_int(retain_after(&r, 0, 0), EVENTS_RETAIN);
	rig_finish(&r);
	ok("S4: the later setting of retain wins, but creating a topic sets "
	   "none");
}

static void test_lingering_limit(void)
{
	struct rig r;

	rig_init(&r, 1, 2);
	r.config.bytes_max = 64 << 10;
	start_all(&r);
	events_open(r.node[0].events, "t", 1, 10);
	emit_many(&r, 0, "t", 2000);
	check(stats(&r, 0, 1).n_records < 200, "too many linger");
	check_settles(&r, 5000);
	check_int(r.n_events_told + r.n_missed, 2 * 2000);
	rig_finish(&r);
	ok("limit: lingering events have bounded memory; the rest is reported");
}

static void test_gap(void)
{
	struct rig r;

	rig_init(&r, 1, 4);
	for (unsigned i = 0; i < 3; i++)
		rig_start(&r, i);
	events_open(r.node[0].events, "t", 1, 10);
	check_settles(&r, 5000);
	r.node[2].side = 1;
	emit_many(&r, 1, "t", 7);
	rig_run(&r, 100);
	emit_many(&r, 0, "t", 30);
	rig_run(&r, 2 * RIG_YOUNG_MS);
	rig_start(&r, 3);
	sb_pull(r.node[3].sb[1], r.now_us, &r.node[0].id, &r.out);
	rig_carry(&r, 3, 1);
	r.node[1].side = 2;
	rig_run(&r, 1000);
	check(!sb_is_new(r.node[3].sb[1]), "it has not caught up");
	r.n_missed = 0;
	r.node[1].side = r.node[2].side = 0;
	emit(&r, 1, "other", "e");
	check_settles(&r, 5000);
	check_int(r.n_missed, 7 + 20);
	rig_finish(&r);
	ok("S6: a member that was away reports its gaps; a new member has "
	   "none");
}

/* Node 1 receives the first of several deltas. The topic's limit is in the last one. */
static void begin_transfer(struct rig *r)
{
	rig_init(r, 1, 2);
	r->config.stream_bytes = SB_STREAM_MIN;
	rig_start(r, 0);
	events_open(r->node[0].events, "t", 1, 6000);
	emit_many(r, 0, "t", 5000);
	events_open(r->node[0].events, "t", 1, 7000);
	rig_restart(r, 0);
	check_int(n_events(r, 0, "t"), 5000);
	rig_start(r, 1);
	while (n_events(r, 1, "t") == 0)
		rig_run(r, 1);
}

static void test_transfer(void)
{
	struct rig r;

	begin_transfer(&r);
	rig_run(&r, 500);
	check_int(n_events(&r, 1, "t"), 5000);
	rig_finish(&r);
	ok("S8: events are kept if their limit is loaded or received later");

	begin_transfer(&r);
	r.node[1].side = 1;
	rig_run(&r, 10000);
	rig_forget(&r, 0);
	rig_run(&r, 2000);
	check_int(n_events(&r, 1, "t"), EVENTS_RETAIN);
	rig_finish(&r);
	ok("S8: the known limit applies if no other member is left");
}

/* Node 1 has been cut off in a transfer. It must keep what it has, and get the rest. */
static void check_resumes(struct rig *r, size_t n_before)
{
	const struct sb *sb = r->node[1].sb[1];
	uint64_t number = sb_transfer(sb);

	check(n_before > EVENTS_RETAIN, "only %zu have arrived", n_before);
	rig_run(r, 10000);
	emit(r, 1, "t", "newer");
	check(number != 0 && sb_transfer(sb) == number, "the transfer ended");
	check_int(n_events(r, 1, "t"), n_before + 1);
	r->node[1].side = 0;
	rig_run(r, 3000);
	check_int(n_events(r, 1, "t"), 5001);
	check_int(sb_transfer(sb), 0);
	rig_finish(r);
}

static void test_resumed_transfer(void)
{
	struct rig r;

	begin_transfer(&r);
	r.node[1].side = 1;
	rig_run(&r, 100);
	check_resumes(&r, n_events(&r, 1, "t"));
	ok("S8: a transfer that stalls drops nothing, despite newer events");

	begin_transfer(&r);
	r.node[1].side = 1;
	size_t n = n_events(&r, 1, "t");

	r.node[1].has_stale_events = true;
	rig_restart(&r, 1);
	check_resumes(&r, n);
	ok("S8: a transfer continues after a restart");

	start(&r, 3);
	for (unsigned i = 0; i < r.n; i++)
		sb_set_stale(r.node[i].sb[1], true);
	rig_run(&r, 5000);
	for (unsigned i = 0; i < r.n; i++)
		check_int(sb_transfer(r.node[i].sb[1]), 0);
	rig_finish(&r);
	ok("S8: members that restart together apply their limits again");
}

/* ---- Restarting ---- */

static bool pull_next(struct rig *r, unsigned i)
{
	bool is_pending = sb_pull_next(r->node[i].sb[0], r->now_us, &r->out);

	rig_carry(r, i, 0);
	rig_run(r, 250);
	return is_pending;
}

static void test_stale(void)
{
	struct rig r;

	start(&r, 3);
	struct sb *sb = r.node[2].sb[0];

	r.node[0].side = 1;
	set(&r, 0, "k", "new");
	rig_run(&r, 100); /* no message is left in flight */
	sb_set_stale(r.node[1].sb[0], true);
	sb_set_stale(sb, true);
	sb_member(sb, &r.node[0].id, false);
	check(pull_next(&r, 2), "it asks nobody");
	check(!pull_next(&r, 2), "it waits for a dead member");
	check(sb_is_stale(sb), "it trusts a stale member");
	r.node[0].side = 0;
	sb_member(sb, &r.node[0].id, true);
	check(pull_next(&r, 2) && !sb_is_stale(sb), "it has not caught up");
	check_value(&r, 2, "k", "new");
	rig_finish(&r);
	ok("S9: stale members do not confirm each other's values");
}

/* ---- Stopping ---- */

static bool offer(struct rig *r, unsigned n_times)
{
	bool is_pending = true;

	while (is_pending && n_times-- > 0) {
		is_pending = sb_offer(r->node[0].sb[0], r->now_us, &r->out);
		rig_carry(r, 0, 0);
		rig_run(r, 20);
	}
	return !is_pending;
}

static void test_offer(void)
{
	struct rig r;

	start(&r, 3);
	check(offer(&r, 1), "it waits without having written");
	r.node[0].side = r.node[2].side = 1;
	sb_refuse_records(r.node[0].sb[0]);
	sb_refuse_records(r.node[2].sb[0]);
	set(&r, 0, "k", "v");
	set(&r, 1, "other", "v");
	check(!offer(&r, 25) && !sb_is_replicated(r.node[0].sb[0]),
	      "a member that is stopping or unreachable counts");
	r.node[1].side = 1;
	check(!offer(&r, 25) && sb_is_replicated(r.node[0].sb[0]),
	      "exactly one member should have it");
	check_value(&r, 1, "k", "v");
	sb_member(r.node[0].sb[0], &r.node[2].id, false);
	check(offer(&r, 1), "it waits for a dead member");
	rig_finish(&r);
	ok("S7: a node offers its records until all reachable members have "
	   "them");
}

/* ---- Traits ---- */

static struct rig *pruned_rig;

static bool is_member(void *data, const struct gossip_id *id)
{
	(void)data;
	return gossip_id_equal(id, &pruned_rig->node[id->b[0] - 1].id);
}

static void test_former_traits(void)
{
	struct trait trait;
	struct rig r;

	rig_init(&r, 1, 3);
	r.config.sources_max = 64;
	r.config.empty_max = 4;
	start_all(&r);
	pruned_rig = &r;
	traits_set(r.node[1].traits, "k", "v", 1);
	for (uint8_t n = 1; n <= 200; n++) {
		rig_kill(&r, 2);
		rig_forget(&r, 2);
		r.node[2].id.b[1] = n;
		rig_start(&r, 2);
		check_int(traits_set(r.node[2].traits, "k", "v", 1), 0);
		rig_run(&r, RIG_YOUNG_MS);
		for (unsigned i = 0; i < 3; i++)
			traits_prune(r.node[i].traits, 16, is_member);
		check(rig_is_equal(&r), "they have not pruned together");
		for (unsigned i = 1; i < 3; i++)
			check(traits_get(r.node[0].traits, &r.node[i].id, "k",
					 &trait),
			      "machine %u: a member has no traits", n);
	}
	rig_finish(&r);
	pruned_rig = NULL;
	ok("the traits of 200 former members pass through a table of 64");
}

int main(void)
{
	static const int64_t skews_ms[] = {0, 30000, YEAR_MS, -50 * YEAR_MS};

	for (size_t i = 0; i < sizeof(skews_ms) / sizeof(*skews_ms); i++) {
		test_later_write(skews_ms[i]);
		test_floor(skews_ms[i]);
	}
	test_temporary_names();
	test_forgotten();
	test_busy_repair();
	test_round_members();
	test_bursts();
	test_late_creation();
	test_lingering_limit();
	test_gap();
	test_transfer();
	test_resumed_transfer();
	test_stale();
	test_offer();
	test_former_traits();
	return 0;
}
