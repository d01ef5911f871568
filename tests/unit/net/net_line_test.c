/* SPDX-License-Identifier: MIT */
/* Lines between two instances of net: both ways, paused, hung up, refused. */
#include "gossip/line.h"

#include <errno.h>
#include <string.h>

#include "tests/unit/net/net_rig.h"

/* One end of a line: sends numbered messages, up to n_to_say, and counts
 * received ones. */
struct end {
	struct gossip_line line; /* must be the first member */
	unsigned n_to_say, n_said, n_heard;
	bool has_hung_up;
	int rc;
};

static struct end called; /* accepts lines */
static bool is_taking = true;

static void on_heard(struct gossip_line *line, const uint8_t *bytes, size_t len)
{
	struct end *e = (struct end *)(void *)line;
	unsigned number;

	check(len >= sizeof(number), "%zu bytes", len);
	memcpy(&number, bytes, sizeof(number));
	check_int(number, e->n_heard++);
}

static void on_room(struct gossip_line *line)
{
	static uint8_t bytes[50000];
	struct end *e = (struct end *)(void *)line;

	while (e->n_said < e->n_to_say && gossip_line_room(line) > 0) {
		memcpy(bytes, &e->n_said, sizeof(e->n_said));
		gossip_line_say(line, bytes, sizeof(bytes));
		e->n_said++;
	}
}

static void on_hung_up(struct gossip_line *line, int rc)
{
	struct end *e = (struct end *)(void *)line;

	check(!e->has_hung_up, "once");
	e->has_hung_up = true;
	e->rc = rc;
}

static void reset(struct end *e, unsigned n_to_say)
{
	*e = (struct end){.line = {on_heard, on_room, on_hung_up, NULL},
			  .n_to_say = n_to_say};
}

static struct gossip_line *on_dialled(void *data, const struct net_from *from)
{
	(void)data;
	check(!gossip_id_is_zero(&from->id), "it is known who dials");
	return is_taking ? &called.line : NULL;
}

static void test_both_ways(struct node *a, struct node *b)
{
	struct end e;

	reset(&e, 100);
	reset(&called, 200);
	check_int(net_dial(a->n, &b->addr, &b->id, &e.line), 0);
	await(called.n_heard == 100 && e.n_heard == 200);
	gossip_line_pause(&called.line, true);
	e.n_to_say = 100000;
	gossip_line_want(&e.line);
	unsigned n = 0;
	do { /* until the kernel's buffers are full */
		n = e.n_said;
		never(100, false);
	} while (e.n_said > n);
	check(n < 1000 && called.n_heard < 110, "%u were said, %u heard", n,
	      called.n_heard);
	e.n_to_say = n + 10;
	gossip_line_pause(&called.line, false);
	await(called.n_heard == n + 10);
	gossip_line_hang_up(&e.line);
	await(called.has_hung_up);
	check_int(called.rc, -ECONNRESET);
	check(!e.has_hung_up, "who hangs up is not told");
	ok("a line works in both directions, at the speed of the receiver");
}

/* Messages have 50,000 bytes, and 64 KiB are read per turn, so two may end in
 * one turn. The read that brings the first message is not counted, because the
 * connection is not a line yet: that turn may have three. */
static void test_share(struct node *a, struct node *b, bool yields)
{
	struct end e;
	bool has_rested = false;

	reset(&e, 300);
	reset(&called, 300);
	check_int(net_dial(a->n, &b->addr, &b->id, &e.line), 0);
	while (called.n_heard < 300 || e.n_heard < 300) {
		unsigned n = called.n_heard;

		if (yields)
			net_lines_yield(b->n);
		turn();
		check(called.n_heard <= n + (n == 0 ? 3 : 2),
		      "%u messages in one turn", called.n_heard - n);
		has_rested |= uv_is_active((uv_handle_t *)&b->n->rest);
	}
	check_int(has_rested, yields);
	gossip_line_hang_up(&e.line);
	await(called.has_hung_up);
	ok(yields ? "R15: while others need the loop, a long stream rests"
		  : "R15: a long stream has a small part of each turn");
}

static void test_refused(struct node *a, struct node *b)
{
	struct gossip_addr nowhere = b->addr;
	struct end e;

	is_taking = false;
	reset(&e, 1);
	check_int(net_dial(a->n, &b->addr, &b->id, &e.line), 0);
	await(e.has_hung_up);
	is_taking = true;
	reset(&called, 0);
	reset(&e, 1);
	check_int(net_dial(a->n, &b->addr, &a->id, &e.line), 0);
	await(e.has_hung_up); /* another member lives there */
	check_int(called.n_heard, 0);
	nowhere.port = 1;
	reset(&e, 1);
	check_int(net_dial(a->n, &nowhere, &b->id, &e.line), 0);
	check(!e.has_hung_up, "not from inside the call");
	await(e.has_hung_up);
	check_int(e.rc, -ECONNREFUSED);
	ok("a refused line is hung up, with the reason");
}

static void test_close(struct node *a, struct node *b)
{
	struct end e;

	reset(&e, 1);
	reset(&called, 1);
	check_int(net_dial(a->n, &b->addr, &b->id, &e.line), 0);
	await(called.n_heard == 1 && e.n_heard == 1);
	node_close(b);
	await(e.has_hung_up && called.has_hung_up);
	node_close(a);
	ok("closing hangs up all lines");
}

int main(void)
{
	rig_start();
	struct node *a = node_new(1), *b = node_new(2);

	b->n->config.on_dialled = on_dialled;
	test_both_ways(a, b);
	test_share(a, b, false);
	test_share(a, b, true);
	test_refused(a, b);
	test_close(a, b);
	rig_finish();
	return 0;
}
