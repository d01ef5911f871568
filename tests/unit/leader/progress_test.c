/* SPDX-License-Identifier: MIT */
/* When a server counts as stalled, on both sides of each limit. */
#include "ring/leader/progress.h"

#include "tests/unit/check.h"

#define SERVER	7
#define STEP_MS 100

static struct progress progress;
static struct progress_view view;
static struct progress_ack *const ack = &view.acks[0];
static uint64_t now_ms = 1000000;

static const struct progress_server *server(void)
{
	return progress_find(&progress, SERVER);
}

static void update(void)
{
	progress_update(&progress, &view, now_ms);
}

/* Let time pass, and return whether the server is stalled then. */
static bool is_stalled_after(uint64_t ms)
{
	update();
	for (uint64_t i = 0; i < ms / STEP_MS; i++) {
		now_ms += STEP_MS;
		update();
	}
	return server()->is_stalled;
}

static void begin(void)
{
	progress = (struct progress){0};
	view = (struct progress_view){.committed = 50, .last = 50, .n = 1};
	*ack = (struct progress_ack){.server = SERVER, .match = 50};
	update();
}

static void commit(uint64_t n)
{
	view.committed = view.last += n;
}

static void test_limit(void)
{
	begin();
	check(!is_stalled_after(3600000), "idle");
	commit(2);
	check(!is_stalled_after(9900), "too early");
	check(is_stalled_after(100), "at the limit");
	ok("holes 36: a server is stalled when it has lacked a committed entry "
	   "for 10 s");

	ack->match++;
	check(!is_stalled_after(9900), "it has stored one");
	check(is_stalled_after(100), "but not the other");
	ok("any stored entry restarts the stall timer");

	begin();
	view.last++;
	check(!is_stalled_after(3600000), "uncommitted");
	ok("an uncommitted entry does not count against a server");
}

static void test_snapshot(void)
{
	begin();
	commit(100000);
	for (int i = 0; i < 20; i++) {
		check(!is_stalled_after(9900), "chunk %d", i);
		ack->n_chunks++;
	}
	check(is_stalled_after(10000), "the transfer hangs");
	ok("a server that receives a snapshot is not stalled while that "
	   "advances");
}

static void test_slow_majority(void)
{
	begin();
	view.last++;
	check(!is_stalled_after(12000), "nobody has it");
	commit(0);
	check(!is_stalled_after(35900), "it may be as slow as the others");
	check(is_stalled_after(100), "it is much slower");
	ok("after a slow commit, the stall timeout is three times that "
	   "commit's duration");

	begin();
	commit(1);
	check(!is_stalled_after(0), "one entry behind");
	view.last++;
	check(!is_stalled_after(3600000), "all disks hang");
	ok("if all disks hang, the server that was last is not blamed");

	begin();
	commit(1);
	update();
	now_ms += 60000;
	check(!is_stalled_after(1000), "the leader was paused");
	ok("a pause of the leader does not count against a server");
}

static void test_stored(void)
{
	begin();
	ack->match = 0;
	progress = (struct progress){0};
	update();
	ack->match = view.last;
	update();
	check_int(server()->stored_ms, 0);
	commit(1);
	ack->match++;
	update();
	check_int(server()->stored_ms, now_ms);
	ok("only an entry appended after the server was first seen proves a "
	   "working disk");

	view.n = 0;
	update();
	check(server() == NULL, "removed");
	ok("a server that has left the configuration is forgotten");
}

static void test_inherit(void)
{
	begin();
	progress = (struct progress){0};
	progress_inherit(&progress, SERVER, 40);
	*ack = (struct progress_ack){.server = SERVER, .n_chunks = 3};
	check(is_stalled_after(100), "not heard yet");
	ack->match = 40;
	check(is_stalled_after(100), "it has what it had");
	ack->match = 41;
	check(!is_stalled_after(0), "it has more");
	ok("a new leader treats a server as stalled until it stores something");
}

int main(void)
{
	test_limit();
	test_snapshot();
	test_slow_majority();
	test_stored();
	test_inherit();
	return 0;
}
