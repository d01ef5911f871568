/* SPDX-License-Identifier: MIT */
/* The messages and log items that were added up to feature level 4. This program
 * must encode them as release 1.2.0 does, and decode them. */
#define GOLDEN_FILE "tests/golden/1.2.0.packets"
#include "tests/unit/golden.h"

#include "ring/common/message.h"
#include "ring/disk/timeline.h"
#include "ring/log/wire.h"

static const struct gossip_id sender = {{1, 2, 3}};

static const struct ring_args every_argument = {
	.flags = RING_FLAG_PARTIAL,
	.is_excused = 1,
	.is_complete = 1,
	.is_again = 1,
	.is_exclusive = 1,
	.sets = 3,
	.queue = 7,
	.priority = -5,
	.at_us = 1000000,
	.after = {"q/k", 4},
	.item = {"a/b", 3},
	.group = {"group", 5},
	.retain_s = 3600,
	.outcome = RING_OUTCOME_SKIPPED,
	.status = -9,
	.stderr_tail = {"stderr", 6},
	.is_sole = 1,
	.is_spent = 1,
	.is_silent = 1,
	.output = {"output", 6},
};

static void test_request(void)
{
	const struct machine_origin origin = {sender, 3, 17, 2, 1, 0};
	const struct ring_op ops[] = {
		{.type = RING_SUBMIT, .name = "k", .args = every_argument},
		{.type = RING_SET, .name = "k", .id = 8},
		{.type = RING_CANCEL, .name = "k", .uid = 1000, .gid = 100},
		{.type = RING_BEGIN, .name = "k", .id = 8, .token = 9},
		{.type = RING_MAKE_QUEUE, .name = "q"},
		{.type = RING_REMOVE_QUEUE, .name = "q"},
		{.type = RING_SET_POLICY, .name = "q"},
		{.type = RING_DEMAND, .name = "q"},
		{.type = RING_MARK_QUEUE, .name = "q"},
		{.type = RING_PROLONG, .name = ""},
	};
	const size_t n_ops = sizeof(ops) / sizeof(ops[0]);
	struct message_item item;
	struct bytes_in body;
	struct buf b = {0};

	message_put_kind(&b, MESSAGE_ITEMS);
	machine_put_request(&b, &origin, ops, n_ops);
	check_golden("request", b.base, b.len);
	check_int(message_kind(b.base, b.len, &body), MESSAGE_ITEMS);
	check_int(message_next_item(&body, &sender, &item), 1);
	check_int(item.n_ops, n_ops);
	check_int(machine_op_level(RING_SUBMIT, &every_argument), 4);
	free(b.base);
	ok("a request with the operations and arguments of 1.2.0 matches its "
	   "golden bytes");
}

static void test_entry(void)
{
	struct ring_settings asked = ring_settings_unset();

	asked.lease_ms = 1500; /* the default of release 1 */
	const struct ring_settings settings = ring_settings_wanted(&asked);
	const struct machine_up up = {
		.id = sender, .boot = 3, .name = "n", .level = 4};
	const struct machine_share share = {
		.id = sender, .boot = 3, .epoch = 17, .disk = RING_DISK_FULL};
	struct buf b = {0};

	machine_entry_begin(&b, 1000, 2000);
	machine_put_level(&b, 4, &settings);
	machine_put_up(&b, &up);
	machine_put_share(&b, &share);
	machine_put_release(&b, 8, 9);
	machine_put_plan(&b, 16);
	machine_put_step(&b);
	check_golden("entry", b.base, b.len);
	check_int(machine_check(b.base, b.len), 0);
	free(b.base);
	ok("a log entry with the items of 1.2.0 matches its golden bytes");
}

static void check_log_message(const char *name, const struct wire_message *m)
{
	struct wire_message decoded;
	struct buf b = {0};
	struct buf again = {0};

	group_wire_encode(m, &b);
	check_golden(name, b.base, b.len);
	check_int(group_wire_decode(&decoded, b.base, b.len), 0);
	group_wire_encode(&decoded, &again);
	check_golden(name, again.base, again.len);
	free(b.base);
	free(again.base);
}

static void test_log_messages(void)
{
	const struct timeline_terms terms = {{{2, 1, 40, 77}}, 1};
	struct wire_message m = {.from = 3, .to = 4, .kind = WIRE_ASK};
	struct buf b = {0};

	m.ask = (struct feed_ask){.commit = 7, .last = 8, .is_idle = true};
	check_log_message("idle-ask", &m);

	timeline_put_terms(&b, &terms);
	m.kind = WIRE_TIMELINE;
	m.timeline = (struct wire_timeline){.asks = true,
					    .own = 40,
					    .yours = 30,
					    .terms = b.base,
					    .len = b.len};
	check_log_message("timeline", &m);
	free(b.base);
	ok("the replication messages of 1.2.0 match their golden bytes");
}

int main(void)
{
	test_request();
	test_entry();
	test_log_messages();
	return 0;
}
