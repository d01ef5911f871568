/* SPDX-License-Identifier: MIT */
/* Scuttlebutt with liars, copied states and invalid messages: false
 * statements about versions of others, of ours, or of the future must not
 * break any member. */
#include "gossip/records/scuttlebutt.h"

#include <errno.h>

#include "gossip/records/wire.h"
#include "tests/unit/records/scuttlebutt_rig.h"

/* Node i receives a delta that claims: this source has no records up to the
 * last possible version. */
static void lie_delta(struct rig *r, unsigned i, unsigned class,
		      const struct sb_source *src)
{
	uint8_t bytes[SB_SECTION_BYTES];
	struct bytes_out out = bytes_out_of(bytes, sizeof(bytes));

	sb_wire_put_section(&out, &(struct sb_section){.id = src->id,
						       .life = src->life,
						       .from = 1,
						       .to = UINT64_MAX});
	rig_hear(r, i, class, bytes, out.len);
}

static void test_poison(void)
{
	struct rig r;

	rig_init(&r, 18, 3);
	start_all(&r);
	emit(&r, 0, "t", "1");
	check_settles(&r, 3000);
	const struct sb_source *own = sb_own(r.node[0].sb[1]);
	lie_delta(&r, 1, 1, own);
	emit(&r, 0, "t", "2");
	check_settles(&r, 30000);
	emit(&r, 0, "t", "3");
	check_settles(&r, 30000);
	for (unsigned i = 0; i < 3; i++)
		check_int(n_events(&r, i, "t"), 3);
	check_int(stats(&r, 0, 1).n_lives, 1);
	rig_finish(&r);
	ok("a forged version of a live source has no lasting effect: it begins "
	   "a new life");
}

static void test_poison_dead(void)
{
	struct rig r;

	rig_init(&r, 19, 3);
	start_all(&r);
	emit(&r, 0, "t", "1");
	check_settles(&r, 3000);
	r.node[1].side = 1;
	emit(&r, 0, "t", "2");
	rig_run(&r, 2000);
	const struct sb_source *own = sb_own(r.node[0].sb[1]);
	struct sb_source lie = {.id = own->id, .life = own->life};
	rig_kill(&r, 0);
	r.node[1].side = 0;
	lie_delta(&r, 1, 1, &lie);
	check_settles(&r, 60000);
	check_int(n_events(&r, 1, "t"), 2);
	check_int(n_events(&r, 2, "t"), 2);
	rig_finish(&r);
	ok("nor has one of a dead source: the contents are compared");
}

static void test_restored(void)
{
	struct rig r;

	rig_init(&r, 20, 3);
	start_all(&r);
	emit(&r, 0, "t", "1");
	check_settles(&r, 3000);
	rig_save(&r.node[0]);
	uint32_t boot = r.node[0].boot;
	for (int i = 0; i < 3; i++) { /* lives that are not in the backup */
		rig_kill(&r, 0);
		rig_start(&r, 0);
		emit(&r, 0, "t", "x");
		traits_set(r.node[0].traits, "life", "3", 1);
		check_settles(&r, 5000);
	}
	rig_kill(&r, 0);
	r.node[0].boot = boot; /* the whole disk is restored */
	rig_start(&r, 0);
	emit(&r, 0, "t", "y");
	traits_set(r.node[0].traits, "life", "restored", 8);
	touch(&r, 0);
	check_settles(&r, 30000);
	struct trait trait;
	for (unsigned i = 0; i < 3; i++) {
		check_int(n_events(&r, i, "t"), 5);
		check(traits_get(r.node[i].traits, &r.node[0].id, "life",
				 &trait) &&
			      trait.value_len == 8,
		      "the newest life is not believed");
	}
	rig_finish(&r);
	ok("I4: a state restored from a backup loses and hides nothing");
}

#define SEEN "\0\0\0\0\0\0\0\0" /* counter 0: replaced nothing; see model.c */

#define EVENT "\1\0\0\0\0" /* kind EVENT, number 0; see events.c */

/* Node i receives one record of a stranger: a value or an event, depending on
 * the class. */
static void lie_counter(struct rig *r, unsigned i, unsigned class,
			uint64_t counter, const char *rest, size_t len)
{
	uint8_t bytes[256];
	struct bytes_out out = bytes_out_of(bytes, sizeof(bytes));
	struct sb_section sec = {
		.id = rig_id(9), .life = counter % 1000 + 1, .to = 1, .n = 1};

	sb_wire_put_section(&out, &sec);
	bytes_put_u64(&out, 1);
	bytes_put_u8(&out, 0);
	bytes_put_u32(&out, (uint32_t)(8 + len));
	bytes_put_u64(&out, counter);
	bytes_put(&out, rest, len);
	rig_hear(r, i, class, bytes, out.len);
	touch(r, i);
}

static void test_future_counter(void)
{
	struct rig r;

	rig_init(&r, 21, 2);
	start_all(&r);
	lie_counter(&r, 0, 0, UINT64_MAX, SEEN "\1kv", 11);
	check_value(&r, 0, "k", "");
	check_int(set(&r, 0, "k", "mine"), 0);
	check_value(&r, 0, "k", "mine");
	rig_finish(&r);
	ok("a change from the far future does not beat all that follow");
}

/* V1: values that are written after a wild counter must also be valid for
 * members that have not seen that counter. */
static void test_wild_counter(uint64_t counter)
{
	static const char *const keys[] = {"a", "b", "k"};
	struct rig r;

	rig_init(&r, 22, 4);
	for (unsigned i = 0; i < 3; i++)
		rig_start(&r, i);
	lie_counter(&r, 0, 0, counter, SEEN "\1kv", 11);
	lie_counter(&r, 0, 1, counter, EVENT "\1te", 8);
	check_settles(&r, 5000);
	for (unsigned i = 0; i < 3; i++) {
		check_int(set(&r, i, keys[i], "new"), 0);
		check_int(emit(&r, i, "t", "new"), 0);
		check_settles(&r, 5000);
	}
	rig_save(&r.node[1]);
	rig_kill(&r, 1);
	rig_start(&r, 1);
	rig_start(&r, 3);
	check_settles(&r, 60000);
	for (unsigned i = 0; i < 4; i++) {
		for (unsigned k = 0; k < 3; k++)
			check_value(&r, i, keys[k], "new");
		check_int(n_events(&r, i, "t"), 4);
	}
	rig_finish(&r);
}

/* A log full of events from the future still accepts new ones. */
static void test_wild_log(void)
{
	struct rig r;

	rig_init(&r, 23, 1);
	start_all(&r);
	check_int(events_open(r.node[0].events, "t", 1, 2), 0);
	for (uint64_t i = 0; i < 3; i++)
		lie_counter(&r, 0, 1, (uint64_t)1 << 62 | i, EVENT "\1te", 8);
	for (int i = 0; i < 3; i++)
		check_int(emit(&r, 0, "t", "new"), 0);
	check_int(n_events(&r, 0, "t"), 2);
	lie_counter(&r, 0, 1, UINT64_MAX / 2, EVENT "\1te", 8);
	lie_counter(&r, 0, 1, UINT64_MAX / 2 - 1, EVENT "\1te", 8);
	check_int(emit(&r, 0, "t", "new"), 0);
	check_int(emit(&r, 0, "t", "new"), -ENOSPC);
	check_int(emit(&r, 0, "other", "new"), 0);
	rig_finish(&r);
	ok("V19: nor does an event from the far future stop its topic, or "
	   "another one");
}

static void test_bad_messages(void)
{
	struct rig r;
	struct sb_out out = {0};
	uint8_t bytes[400];

	rig_init(&r, 25, 2);
	start_all(&r);
	emit(&r, 0, "t", "x");
	struct bytes_out good = bytes_out_of(bytes, sizeof(bytes));
	struct sb_header h = {.kind = SB_DELTA, .channel = EVENTS_CHANNEL};
	struct sb_section sec = {.id = rig_id(5), .life = 1, .to = 9, .n = 1};
	sb_wire_put_header(&good, &h);
	sb_wire_put_section(&good, &sec);
	sb_wire_put_record(&good, sb_own(r.node[0].sb[1])->first);
	struct sb_stats before = stats(&r, 1, 1);
	for (size_t len = 0; len < good.len; len++) {
		struct sb_msg msg = {
			.from = rig_id(5), .bytes = bytes, .len = len};
		int rc = sb_recv(r.node[1].sb[1], r.now_us, &msg, &out);
		bool is_whole = len == SB_HEADER_BYTES; /* an empty delta */
		check_int(rc, is_whole ? -ESTALE : -EBADMSG);
	}
	bytes[0] = 2;
	struct sb_msg msg = {
		.from = rig_id(5), .bytes = bytes, .len = good.len};
	check_int(sb_recv(r.node[1].sb[1], r.now_us, &msg, &out),
		  -EPROTONOSUPPORT);
	bytes[0] = SB_VERSION;
	check_int(sb_recv(r.node[1].sb[0], r.now_us, &msg, &out),
		  -EPROTONOSUPPORT);
	check_int(sb_recv(r.node[1].sb[1], r.now_us, &msg, &out), -ESTALE);
	struct sb_stats after = stats(&r, 1, 1);
	check(before.vector == after.vector, "something was taken");
	check_int(after.n_bad, good.len - 1);
	sb_out_finish(&out);
	rig_finish(&r);
	ok("D9: a message that is truncated anywhere is refused completely");
}

int main(void)
{
	test_poison();
	test_poison_dead();
	test_restored();
	test_future_counter();
	test_wild_counter((uint64_t)1 << 40);
	test_wild_counter((uint64_t)1 << 62);
	ok("V1: values that are written after a wild counter reach all "
	   "members");
	test_wild_log();
	test_bad_messages();
	return 0;
}
