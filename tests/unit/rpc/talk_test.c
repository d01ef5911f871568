/* SPDX-License-Identifier: MIT */
#include "fs/rpc/talk.h"

#include <errno.h>
#include <stdbool.h>
#include <string.h>

#include "tests/unit/check.h"

/* ---- Rule by rule ---- */

static struct talks *ts;

/* The caller is user 0 of that node. */
static void begin_talk(struct talk_end *e, const char *from, const char *key)
{
	const struct talk_topic topic = {
		.cmd = "get", .key = key, .from = from};

	talk_begin(ts, e, &topic);
}

static void ask(struct talk_end *e, const char *from, const char *key, int want)
{
	*e = (struct talk_end){0};
	begin_talk(e, from, key);
	check_int(talk_ask(e, 0), want);
}

static void sit(struct talk_end *e)
{
	*e = (struct talk_end){0};
	talk_sit(ts, e, "get");
}

static void write_all_of(struct talk_end *e, const char *text)
{
	check(talk_may_write(e, strlen(text)), "there is room for '%s'", text);
	check_int(talk_write(e, text, strlen(text)), 0);
}

/* Read everything available; then the next read must return want. */
static void reads(struct talk_end *e, const char *text, int want)
{
	const char *bytes;
	size_t n;

	if (*text != '\0') {
		check_int(talk_read(e, &bytes, &n), 0);
		check(n == strlen(text) && memcmp(bytes, text, n) == 0,
		      "got '%.*s', want '%s'", (int)n, bytes, text);
		talk_take(e, n);
	}
	check_int(talk_read(e, &bytes, &n), want);
	check_int(n, 0);
}

static unsigned n_over;

static void on_over(void *data, const struct talk_topic *topic)
{
	(void)topic;
	check(data == &n_over, "what was lent is given back");
	n_over++;
}

static void begin(void)
{
	ts = talks_create(on_over, &n_over);
	n_over = 0;
}

static void end(void)
{
	while (talks_next(ts) != NULL)
		continue;
	talks_destroy(ts);
}

static void test_answer(void)
{
	struct talk_end asker, handler;

	begin();
	sit(&handler);
	ask(&asker, "n1", "k", 0);
	check(talks_next(ts) == &handler && handler.talk != NULL, "it has one");
	check(strcmp(talk_topic(&handler)->key, "k") == 0, "it is about k");
	write_all_of(&asker, "hi");
	reads(&handler, "hi", -EAGAIN);
	talk_finish(&asker);
	reads(&handler, "", 0);
	check_int(talk_write(&asker, "x", 1), -EPIPE);
	write_all_of(&handler, "ho");
	reads(&asker, "ho", -EAGAIN);
	talk_leave(&handler, 0, 0);
	reads(&asker, "", 0);
	talk_leave(&asker, -ECONNRESET, 0);
	end();
	ok("a request and its answer each have an end");
}

static void test_broken(void)
{
	struct talk_end asker, handler;

	begin();
	sit(&handler);
	ask(&asker, "n1", "k", 0);
	write_all_of(&asker, "half");
	talk_leave(&asker, -ECONNRESET, 0);
	reads(&handler, "", -ECONNRESET);
	check_int(talk_write(&handler, "x", 1), -ECONNRESET);
	talk_leave(&handler, 0, 0);
	sit(&handler);
	ask(&asker, "n1", "k", 0);
	write_all_of(&handler, "half");
	talk_leave(&handler, -EIO, 0);
	reads(&asker, "half", -EIO);
	talk_leave(&asker, -ECONNRESET, 0);
	sit(&handler);
	ask(&asker, "n1", "k", 0);
	write_all_of(&handler, "half");
	talk_leave(&handler, -ECONNRESET, 0);
	reads(&asker, "", -ECONNRESET);
	talk_leave(&asker, -ECONNRESET, 0);
	end();
	ok("R4, R5: complete, failed and broken answers can be distinguished");
}

static void test_once(void)
{
	struct talk_end asker, handler;

	begin();
	sit(&handler);
	ask(&asker, "n1", "k", 0);
	write_all_of(&asker, "hi");
	talk_leave(&handler, -ECONNRESET, 0); /* it has not read anything */
	sit(&handler);
	check(handler.talk != NULL, "R14: the next one has it");
	reads(&handler, "hi", -EAGAIN);
	talk_leave(&handler, -ECONNRESET, 0);
	sit(&handler);
	check(handler.talk == NULL, "R3: it had begun");
	reads(&asker, "", -ECONNRESET);
	talk_leave(&asker, 0, 0);
	talk_leave(&handler, 0, 0);
	end();
	ok("R3, R14: a request is given to another handler only if it was not "
	   "begun");
}

static void test_repeatable(void)
{
	struct talk_end asker, handler;

	begin();
	sit(&handler);
	ask(&asker, "n1", "k", 0);
	write_all_of(&asker, "hi");
	talk_repeat(&handler);
	reads(&handler, "hi", -EAGAIN);
	talk_leave(&handler, -ECONNRESET, 0);
	write_all_of(&asker, "ho");
	sit(&handler);
	reads(&handler, "hiho", -EAGAIN);
	write_all_of(&handler, "half");
	talk_leave(&handler, -ECONNRESET, 0);
	sit(&handler);
	check(handler.talk == NULL, "it had answered");
	reads(&asker, "", -ECONNRESET);
	talk_leave(&asker, 0, 0);
	talk_leave(&handler, 0, 0);
	end();
	ok("R3: a repeatable request is repeated completely, until an answer "
	   "has begun");
}

/* The way in which rpc/server.c and rpc/client.c use it. */
static void test_held_back(void)
{
	struct talk_end asker, handler, line = {0};

	begin();
	sit(&handler);
	asker = (struct talk_end){0};
	begin_talk(&asker, "n1", "k");
	talk_hold_back(&asker);
	check_int(talk_ask(&asker, 0), 0);
	check(talk_is_called(&asker) && !talk_has_come(&handler), "not yet");
	talk_leave(&asker, -ECONNRESET, 0);
	check(handler.talk == NULL, "the handler never hears of it");
	asker = (struct talk_end){0};
	begin_talk(&asker, "n1", "k");
	talk_hold_back(&asker);
	check_int(talk_ask(&asker, 0), 0);
	talk_let_go(&asker);
	check(talk_has_come(&handler), "it has its seat still");
	talk_leave(&handler, 0, 0);
	talk_leave(&asker, 0, 0);
	begin_talk(&asker, "n1", "k");
	talk_attend(&line, &asker);
	check_int(talk_is_placed(&asker), -EAGAIN);
	talk_pass(&line, 0); /* the key has arrived */
	check_int(talk_is_placed(&asker), 0);
	sit(&handler);
	check(talk_has_come(&handler), "it went to the desk");
	talk_leave(&handler, 0, 0);
	talk_leave(&asker, 0, 0);
	end();
	ok("R3: a request that is held back is not seen by a handler");
}

static void test_unread(void)
{
	struct talk_end asker = {0}, line = {0};

	begin();
	begin_talk(&asker, "n1", "k");
	talk_attend(&line, &asker);
	write_all_of(&asker, "hello");
	check(!talk_is_short(&line), "more may come");
	talk_finish(&asker);
	check(talk_is_short(&line), "it is complete");
	for (int i = 0; i < 2; i++) {
		reads(&line, "hello", 0);
		talk_unread(&line);
	}
	talk_pass(&line, 0); /* nobody serves the command here */
	reads(&asker, "", -EOPNOTSUPP);
	talk_leave(&asker, 0, 0);

	static char much[(64 << 10) + 2];

	memset(much, 'x', sizeof(much) - 1);
	begin_talk(&asker, "n1", "k");
	talk_attend(&line, &asker);
	write_all_of(&asker, much);
	talk_finish(&asker);
	check(!talk_is_short(&line), "it is too long to be kept");
	talk_leave(&line, 0, 0);
	talk_leave(&asker, 0, 0);
	end();
	ok("R3: a short request can be sent again from its beginning");
}

static void test_pin(void)
{
	static char much[TALK_ROOM + 1];
	struct talk_end asker = {0}, line = {0};

	memset(much, 'x', TALK_ROOM);
	begin();
	begin_talk(&asker, "n1", "k");
	talk_attend(&line, &asker);
	write_all_of(&asker, much);
	talk_pin(&line, true);
	reads(&line, much, -EAGAIN);
	check(!talk_may_write(&asker, 1), "pinned data takes room");
	check(talk_unread(&line), "the beginning is still stored");
	reads(&line, much, -EAGAIN);
	check(!talk_unread(&line), "the beginning was dropped");
	talk_leave(&line, 0, 0);
	talk_leave(&asker, 0, 0);
	end();
	ok("a long request can be sent again only while it is pinned");
}

static void test_served(void)
{
	struct talk_end asker, handler;

	begin();
	ask(&asker, "n1", "k", -EOPNOTSUPP);
	talk_leave(&asker, 0, 0);
	sit(&handler);
	talk_leave(&handler, 0, 1000);
	ask(&asker, "n1", "k", 0); /* R13: the worker is only briefly away */
	check_int(talks_tick(ts, 1000 + TALK_PAUSE_MS - 1),
		  1000 + TALK_PAUSE_MS);
	reads(&asker, "", -EAGAIN);
	check(talks_tick(ts, 1000 + TALK_PAUSE_MS) == UINT64_MAX, "it is over");
	check(talks_next(ts) == &asker, "he hears of it");
	reads(&asker, "", -EOPNOTSUPP);
	talk_leave(&asker, -ECONNRESET, 0);
	end();
	ok("R13: a command is served until its last worker has been away for "
	   "long");
}

static void test_bounds(void)
{
	static struct talk_end askers[TALK_QUEUE], more;
	static char bytes[TALK_ROOM];
	struct talk_end handler;

	begin();
	sit(&handler);
	ask(&more, "n1", "k", 0);
	check_int(talk_write(&more, bytes, TALK_ROOM - 1), 0);
	check(!talk_may_write(&more, 2), "R7: a slow reader slows its writer");
	talk_take(&handler, 1);
	check(talk_may_write(&more, 2), "there is room again");
	for (size_t i = 0; i < TALK_QUEUE; i++)
		ask(&askers[i], "n1", "k", 0);
	talk_leave(&more, -ECONNRESET, 0);
	ask(&more, "n1", "k", -EBUSY);
	talk_leave(&more, -ECONNRESET, 0);
	for (size_t i = 0; i < TALK_QUEUE; i++)
		talk_leave(&askers[i], -ECONNRESET, 0);
	talk_leave(&handler, 0, 0);
	end();
	ok("R12: waiting requests are limited, in bytes and in number");
}

static void begin_stalled(struct talk_end *asker, struct talk_end *handler)
{
	sit(handler);
	ask(asker, "n1", "k", 0);
	talk_stall(asker, 0);
	talks_tick(ts, TALK_STALL_MS);
}

/* Write n bytes, a multiple of TALK_ROOM. Returns how many the asker can read. */
static size_t answer_with(size_t n, struct talk_end *asker,
			  struct talk_end *handler)
{
	static const char block[TALK_ROOM];
	const char *bytes;

	for (; n > 0; n -= sizeof(block)) {
		check(talk_may_write(handler, sizeof(block)), "it may write");
		check_int(talk_write(handler, block, sizeof(block)), 0);
	}
	talk_read(asker, &bytes, &n);
	return n;
}

static void test_stall(void)
{
	struct talk_end asker, handler;

	begin();
	begin_stalled(&asker, &handler);
	check_int(answer_with(TALK_LARGE_ROOM, &asker, &handler),
		  TALK_LARGE_ROOM);
	write_all_of(&asker, "more");
	talk_stall(&asker, TALK_STALL_MS);
	talks_tick(ts, TALK_STALL_MS + TALK_STALL_MS - 1);
	check(!talk_may_write(&handler, 1), "a short wait discards nothing");
	talks_tick(ts, TALK_STALL_MS + TALK_STALL_MS);
	write_all_of(&handler, "x");
	reads(&asker, "", -ECONNRESET);
	reads(&handler, "more", -EAGAIN);
	talk_leave(&asker, 0, 0);
	talk_leave(&handler, 0, 0);
	end();
	ok("the answer to a stalled asker is discarded only beyond its limit");
}

static void test_many_stalls(void)
{
	enum {
		SIZE = 4 << 20,
		N = TALK_LARGE_TOTAL / SIZE + 2
	};
	struct talk_end askers[N], handlers[N];

	begin();
	for (size_t i = 0; i < N; i++)
		begin_stalled(&askers[i], &handlers[i]);
	for (size_t i = 0; i < N - 2; i++)
		check_int(answer_with(SIZE, &askers[i], &handlers[i]), SIZE);
	check_int(answer_with(SIZE, &askers[N - 2], &handlers[N - 2]), 0);
	talk_leave(&askers[0], 0, 0);
	check_int(answer_with(SIZE, &askers[N - 1], &handlers[N - 1]), SIZE);
	for (size_t i = 0; i < N; i++) {
		talk_leave(&askers[i], 0, 0);
		talk_leave(&handlers[i], 0, 0);
	}
	end();
	ok("the large answers of a node share one limit");
}

static void test_turns(void)
{
	struct talk_end askers[6], worker, handler;
	static const char *const from[] = {"n1", "n1", "n1", "n2", "n2", "n3"};
	static const char *const want[] = {"n1", "n2", "n3", "n1", "n2", "n1"};

	begin();
	sit(&worker); /* so that the command is served */
	talks_hold(ts, false, true);
	for (int i = 0; i < 6; i++)
		ask(&askers[i], from[i], "k", 0);
	check(worker.talk == NULL, "R16: nothing is given out");
	talk_leave(&worker, 0, 0);
	talks_hold(ts, false, false);
	for (int i = 0; i < 6; i++) {
		sit(&handler);
		check(strcmp(talk_topic(&handler)->from, want[i]) == 0,
		      "%d: %s", i, talk_topic(&handler)->from);
		talk_look(&handler);
		talk_leave(&handler, 0, 0);
	}
	for (int i = 0; i < 6; i++)
		talk_leave(&askers[i], 0, 0);
	end();
	ok("R12: callers of different nodes take turns");
}

static void test_users(void)
{
	static const uint32_t want[] = {7, 8, 7, 7};
	struct talk_end askers[4] = {0}, worker, handler;

	begin();
	sit(&worker); /* so that the command is served */
	talks_hold(ts, false, true);
	for (int i = 0; i < 4; i++) {
		const struct talk_topic topic = {.cmd = "get",
						 .key = "k",
						 .from = "n1",
						 .uid = i < 3 ? 7 : 8};

		talk_begin(ts, &askers[i], &topic);
		check_int(talk_ask(&askers[i], 0), 0);
		talk_leave(&askers[i], 0, 0); /* waits for no answer */
	}
	talk_leave(&worker, 0, 0);
	talks_hold(ts, false, false);
	for (unsigned i = 0; i < 4; i++) {
		check_int(n_over, i);
		sit(&handler);
		check_int(talk_topic(&handler)->uid, want[i]);
		talk_look(&handler);
		talk_leave(&handler, 0, 0);
	}
	check_int(n_over, 4);
	end();
	ok("users of a node take turns; an abandoned request counts for its "
	   "user until it is handled");
}

/* ---- Every process may end at any step ---- */

enum {
	N_SIDES = 8, /* of each kind */
	N_STEPS = 200000,
};

/* Everybody sends the numbers from 0 on, so that gaps are detected. */
struct actor {
	struct talk_end end; /* must be first */
	bool is_asking, finished;
	unsigned said, heard;
	unsigned serial; /* number of the request */
};

static struct actor askers[N_SIDES], handlers[N_SIDES];
static uint64_t seed;

static unsigned pick(unsigned n)
{
	return (unsigned)(check_random(&seed) % n);
}

static void say(struct actor *a)
{
	char bytes[5000];
	size_t n = 1 + pick(sizeof(bytes));

	if (!talk_may_write(&a->end, n))
		return;
	for (size_t i = 0; i < n; i++)
		bytes[i] = (char)(a->said + i);
	if (talk_write(&a->end, bytes, n) == 0)
		a->said += (unsigned)n;
}

/* Return how the input has ended, or -EAGAIN if it has not. */
static int hear(struct actor *a)
{
	const char *bytes;
	size_t n;
	int rc = talk_read(&a->end, &bytes, &n);

	for (size_t i = 0; i < n; i++)
		check(bytes[i] == (char)(a->heard + i), "in order");
	n = n > 0 ? 1 + pick((unsigned)n) : 0;
	if (rc == 0)
		talk_take(&a->end, n);
	a->heard += (unsigned)n;
	return rc == 0 && n > 0 ? -EAGAIN : rc;
}

/* How often each request was begun. */
static unsigned begun[N_STEPS];

static void step_asker(struct actor *a, unsigned *serial)
{
	if (a->end.talk == NULL) {
		char key[16];

		*a = (struct actor){.serial = ++*serial};
		snprintf(key, sizeof(key), "%u", a->serial);
		begin_talk(&a->end, pick(2) ? "n1" : "n2", key);
		if (talk_ask(&a->end, 0) != 0)
			talk_leave(&a->end, -ECONNRESET, 0);
		return;
	}
	switch (pick(8)) {
	case 0:
		talk_finish(&a->end);
		a->finished = true;
		break;
	case 1:
		if (pick(4) == 0) /* killed */
			talk_leave(&a->end, -ECONNRESET, 0);
		break;
	case 2:
	case 3:
		if (!a->finished)
			say(a);
		break;
	default:
		if (hear(a) != -EAGAIN)
			talk_leave(&a->end, -ECONNRESET, 0);
	}
}

static const struct actor *asker_of(const char *key)
{
	for (int i = 0; i < N_SIDES; i++)
		if (askers[i].end.talk != NULL &&
		    strcmp(talk_topic(&askers[i].end)->key, key) == 0)
			return &askers[i];
	return NULL;
}

static void step_handler(struct actor *a)
{
	if (a->end.talk == NULL) {
		if (a->end.desk == NULL) {
			*a = (struct actor){0};
			talk_sit(ts, &a->end, "get");
		} else if (pick(20) == 0) {
			talk_leave(&a->end, -ECONNRESET, 0);
		}
		return;
	}
	if (pick(10) == 0) { /* killed, perhaps before it has read anything */
		talk_leave(&a->end, pick(2) ? -ECONNRESET : -EIO, 0);
		return;
	}
	unsigned serial = (unsigned)atoi(talk_topic(&a->end)->key);

	if (a->serial == 0) {
		talk_look(&a->end);
		a->serial = serial;
		check_int(begun[serial]++, 0);
	}
	if (pick(3) == 0) {
		say(a);
		return;
	}
	const struct actor *asker = asker_of(talk_topic(&a->end)->key);
	int rc = hear(a);

	if (rc == 0)
		check(asker == NULL ||
			      (asker->finished && asker->said == a->heard),
		      "an end is the end of all that was said");
	if (rc != -EAGAIN)
		talk_leave(&a->end, 0, 0);
}

static void test_random(void)
{
	unsigned serial = 0;

	begin();
	for (int i = 0; i < N_STEPS; i++) {
		if (pick(2))
			step_asker(&askers[pick(N_SIDES)], &serial);
		else
			step_handler(&handlers[pick(N_SIDES)]);
		while (talks_next(ts) != NULL)
			continue;
	}
	for (int i = 0; i < N_SIDES; i++) {
		talk_leave(&askers[i].end, -ECONNRESET, 0);
		talk_leave(&handlers[i].end, -ECONNRESET, 0);
	}
	end();
	ok("with kills at any step, each of %u requests is begun at most once, "
	   "and no partial one is taken for complete",
	   serial);
}

int main(int argc, char **argv)
{
	seed = check_seed(argc, argv);
	test_answer();
	test_broken();
	test_once();
	test_repeatable();
	test_held_back();
	test_unread();
	test_pin();
	test_served();
	test_bounds();
	test_stall();
	test_many_stalls();
	test_turns();
	test_users();
	test_random();
	return 0;
}
