/* SPDX-License-Identifier: MIT */
/* Messages between nodes: they come back as they were written, and each kind of
 * wrong one is refused. */
#include "ring/common/message.h"

#include <errno.h>
#include <string.h>

#include "tests/unit/golden.h"

static const struct gossip_id me = {{1, 2, 3}};
static const struct gossip_id other = {{4}};

static const struct message_join join_of = {
	.hops = 1,
	.node = {{1, 2, 3}},
	.cluster = {{9}},
	.server = 0x1122334455667788,
	.settings = {64, RING_UNSET, 1500, 500, 5, 0, 0},
	.name = "a node",
};

static int get(const struct buf *b, size_t len, enum message_kind kind)
{
	struct bytes_in body;
	struct message_join join;
	struct message_refusal refusal;
	struct message_leave leave;
	struct message_farewell farewell;

	if (message_kind(b->base, len, &body) != kind)
		return -EBADMSG;
	switch (kind) {
	case MESSAGE_JOIN:
		return message_get_join(&body, &join);
	case MESSAGE_LEAVE:
		return message_get_leave(&body, &leave);
	case MESSAGE_FAREWELL:
		return message_get_farewell(&body, &farewell);
	default:
		return message_get_refusal(&body, &refusal);
	}
}

/* A message that is shorter or longer is malformed. */
static void check_lengths(struct buf *b, enum message_kind kind)
{
	size_t len = b->len;

	check_int(get(b, len, kind), 0);
	for (size_t n = 0; n < len; n++)
		check_int(get(b, n, kind), -EBADMSG);
	buf_u8(b, 0);
	check_int(get(b, b->len, kind), -EBADMSG);
	b->len = len;
}

static void test_join(void)
{
	struct buf b = {0};
	struct bytes_in body;
	struct message_join got;

	message_put_join(&b, &join_of);
	check_golden("join", b.base, b.len);
	check_int(message_kind(b.base, b.len, &body), MESSAGE_JOIN);
	check_int(message_get_join(&body, &got), 0);
	check(memcmp(&got, &join_of, sizeof(got)) == 0, "as it was");
	check_lengths(&b, MESSAGE_JOIN);
	b.base[1] = 2; /* hops */
	check_int(get(&b, b.len, MESSAGE_JOIN), -EBADMSG);
	b.base[1] = 0;
	b.base[b.len - 1] = '/';
	check_int(get(&b, b.len, MESSAGE_JOIN), -EBADMSG);
	free(b.base);
	ok("a join is read as it was written, and any other is refused");
}

static void test_refusal(void)
{
	struct message_refusal no = {.whom = 7,
				     .why = MESSAGE_NAME_TAKEN,
				     .settings = join_of.settings};
	struct buf b = {0};
	struct bytes_in body;
	struct message_refusal got;

	message_put_refusal(&b, &no);
	check_golden("refusal", b.base, b.len);
	check_int(message_kind(b.base, b.len, &body), MESSAGE_REFUSAL);
	check_int(message_get_refusal(&body, &got), 0);
	check(got.whom == 7 && got.why == MESSAGE_NAME_TAKEN &&
		      memcmp(&got.settings, &no.settings,
			     sizeof(got.settings)) == 0,
	      "as it was");
	check_lengths(&b, MESSAGE_REFUSAL);
	b.base[9] = 0; /* the reason */
	check_int(get(&b, b.len, MESSAGE_REFUSAL), -EBADMSG);
	b.base[9] = MESSAGE_N_WHY;
	check_int(get(&b, b.len, MESSAGE_REFUSAL), -EBADMSG);
	free(b.base);
	ok("the same for a refusal");
}

static void test_leave(void)
{
	struct message_leave leave = {.hops = 1,
				      .node = me,
				      .number = 0x1122334455667788,
				      .boot = 3,
				      .epoch = 17,
				      .wish = MESSAGE_GIVES};
	struct message_leave got;
	struct buf b = {0};
	struct bytes_in body;

	message_put_leave(&b, &leave);
	check_golden("leave", b.base, b.len);
	check_int(message_kind(b.base, b.len, &body), MESSAGE_LEAVE);
	check_int(message_get_leave(&body, &got), 0);
	check(got.hops == 1 && got.number == leave.number && got.boot == 3 &&
		      got.epoch == 17 && got.wish == MESSAGE_GIVES &&
		      memcmp(&got.node, &me, sizeof(me)) == 0,
	      "as it was");
	check_lengths(&b, MESSAGE_LEAVE);
	b.base[1] = 2; /* hops */
	check_int(get(&b, b.len, MESSAGE_LEAVE), -EBADMSG);
	b.base[1] = 0;
	for (unsigned wish = 0; wish <= MESSAGE_N_WISHES; wish++) {
		b.base[b.len - 1] = (uint8_t)wish;
		check_int(get(&b, b.len, MESSAGE_LEAVE),
			  wish > 0 && wish < MESSAGE_N_WISHES ? 0 : -EBADMSG);
	}
	free(b.base);
	ok("the same for a wish to leave");
}

static void test_farewell(void)
{
	struct message_farewell farewell = {.number = 9, .is_over = true}, got;
	struct buf b = {0};
	struct bytes_in body;

	message_put_farewell(&b, &farewell);
	check_golden("farewell", b.base, b.len);
	check_int(message_kind(b.base, b.len, &body), MESSAGE_FAREWELL);
	check_int(message_get_farewell(&body, &got), 0);
	check(got.number == 9 && got.is_over, "as it was");
	check_lengths(&b, MESSAGE_FAREWELL);
	b.base[b.len - 1] = 2; /* is_over */
	check_int(get(&b, b.len, MESSAGE_FAREWELL), -EBADMSG);
	ok("the same for a farewell");

	b.len = 0;
	farewell.to = other;
	message_put_farewell(&b, &farewell);
	check_int(message_kind(b.base, b.len, &body), MESSAGE_FAREWELL);
	check_int(message_get_farewell(&body, &got), 0);
	check(got.number == 9 && gossip_id_equal(&got.to, &other), "as it was");
	check_int(get(&b, b.len - 1, MESSAGE_FAREWELL), -EBADMSG);
	memset(b.base + b.len - sizeof(other), 0, sizeof(other));
	check_int(get(&b, b.len, MESSAGE_FAREWELL), -EBADMSG);
	free(b.base);
	ok("the same for a farewell that is passed on");
}

static void test_finish(void)
{
	struct buf b = {0};
	struct bytes_in body;
	struct message_life one = {.id = 7, .uid = 1000};
	struct message_life two = {
		.id = UINT64_MAX, .token = 9, .as_owner = true};
	struct message_life life;

	message_put_kind(&b, MESSAGE_FINISH);
	message_put_life(&b, &one);
	message_put_life(&b, &two);
	check_golden("finish", b.base, b.len);
	check_int(message_kind(b.base, b.len, &body), MESSAGE_FINISH);
	check(message_next_life(&body, &life) && life.id == 7 &&
		      life.token == 0 && life.uid == 1000 && !life.as_owner,
	      "1");
	check(message_next_life(&body, &life) && life.id == UINT64_MAX &&
		      life.token == 9 && life.as_owner,
	      "2");
	check(!message_next_life(&body, &life), "no more");
	for (size_t len = 1; len < b.len; len++) {
		size_t n = 0;

		message_kind(b.base, len, &body);
		while (message_next_life(&body, &life))
			n++;
		check_int(n, (len - 1) / MESSAGE_LIFE_BYTES);
	}
	free(b.base);
	ok("in a list of keys to finish, only complete items are read");
}

/* ---- Items ---- */

static void put_items(struct buf *b, const struct gossip_id *of)
{
	struct machine_up up = {.id = *of,
				.life = {{5}},
				.boot = 3,
				.weight = 100,
				.grace_ms = 1000,
				.host = {8},
				.name = "n"};
	struct machine_origin o = {*of, 3, 17, 2, 1, 0};
	struct ring_op ops[] = {
		{.type = RING_CLAIM, .name = "a", .note = "x", .note_len = 1},
		{.type = RING_FINISH, .name = "b"},
	};

	b->len = 0;
	message_put_kind(b, MESSAGE_ITEMS);
	machine_put_up(b, &up);
	machine_put_request(b, &o, ops, 2);
	machine_put_share(b, &(struct machine_share){.id = *of,
						     .boot = 3,
						     .epoch = 17,
						     .weight = 9,
						     .is_draining = true});
}

/* How many items are read before the end? -EBADMSG: it is malformed. */
static int take(const struct buf *b, size_t len)
{
	struct message_item item;
	struct bytes_in body;
	int n = 0, rc;

	if (message_kind(b->base, len, &body) != MESSAGE_ITEMS)
		return -EBADMSG;
	while ((rc = message_next_item(&body, &me, &item)) == 1)
		n++;
	return rc != 0 ? rc : n;
}

static void test_items(void)
{
	struct buf b = {0};
	struct bytes_in body;
	struct message_item item;
	size_t at[2], n = 0;

	put_items(&b, &me);
	check_golden("items", b.base, b.len);
	message_kind(b.base, b.len, &body);
	check_int(message_next_item(&body, &me, &item), 1);
	check(item.is_up && item.up.boot == 3 && item.up.grace_ms == 1000 &&
		      item.up.host[0] == 8 && strcmp(item.name, "n") == 0,
	      "up");
	at[n++] = (size_t)(body.at - b.base);
	check_int(message_next_item(&body, &me, &item), 1);
	check(!item.is_up && !item.is_share && item.n_ops == 2 &&
		      item.origin.seq == 2 && item.origin.epoch == 17,
	      "request");
	check(item.bytes + item.len == body.at, "its bytes");
	at[n++] = (size_t)(body.at - b.base);
	check_int(message_next_item(&body, &me, &item), 1);
	check(item.is_share && item.share.weight == 9 &&
		      item.share.is_draining && item.share.epoch == 17,
	      "share");
	check_int(message_next_item(&body, &me, &item), 0);
	ok("items are an up, requests and a share");

	for (size_t len = 1; len < b.len; len++) {
		bool whole = len == 1 || len == at[0] || len == at[1];

		check((take(&b, len) >= 0) == whole, "cut at %zu", len);
	}
	ok("if they are cut, except between two, they are malformed");

	put_items(&b, &other);
	check_int(take(&b, b.len), -EBADMSG);
	b.len = 1;
	machine_put_down(&b, &me, 3, 17, RING_LEFT);
	check_int(take(&b, b.len), -EBADMSG);
	b.len = 1;
	machine_put_settings(&b, &me, &join_of.settings);
	check_int(take(&b, b.len), -EBADMSG);
	free(b.base);
	ok("a node can only ask for itself, and neither for a down nor for "
	   "settings");
}

static int get_stalls(const struct buf *b, size_t len,
		      struct message_stalls *out)
{
	struct bytes_in body;

	check_int(message_kind(b->base, len, &body), MESSAGE_STALLS);
	return message_get_stalls(&body, out);
}

static void test_stalls(void)
{
	const size_t head = 17, each = 17;
	struct message_stalls sent = {.term = 3, .number = 9}, got;
	struct buf b = {0};

	while (sent.n < MESSAGE_STALLS_MAX)
		sent.items[sent.n++] =
			(struct message_stall){7, 8, RING_STALL_HUNG};
	message_put_stalls(&b, &sent);
	for (size_t len = 1; len <= b.len; len++)
		check_int(get_stalls(&b, len, &got),
			  len >= head && (len - head) % each == 0 ? 0
								  : -EBADMSG);
	check(got.term == 3 && got.number == 9 && got.n == sent.n, "the head");
	check(got.items[1].server == 7 && got.items[1].match == 8 &&
		      got.items[1].cause == RING_STALL_HUNG,
	      "an item");
	b.base[b.len - 1] = 200;
	check_int(get_stalls(&b, b.len, &got), 0);
	check_int(got.items[got.n - 1].cause, RING_STALL_UNKNOWN);
	for (size_t i = 0; i < each; i++)
		buf_u8(&b, 1);
	check_int(get_stalls(&b, b.len, &got), -EBADMSG);
	free(b.base);
	ok("a report of stalls is bounded, and may have a later release's "
	   "cause");
}

static void test_kinds(void)
{
	struct bytes_in body;
	uint8_t byte = 0;

	check_int(message_kind(&byte, 0, &body), 0);
	check_int(message_kind(&byte, 1, &body), 0);
	byte = MESSAGE_N_KINDS;
	check_int(message_kind(&byte, 1, &body), 0);
	byte = MESSAGE_FAREWELL;
	check_int(message_kind(&byte, 1, &body), MESSAGE_FAREWELL);
	ok("a message of unknown kind is refused");
}

int main(void)
{
	test_kinds();
	test_join();
	test_refusal();
	test_leave();
	test_farewell();
	test_finish();
	test_items();
	test_stalls();
	return 0;
}
