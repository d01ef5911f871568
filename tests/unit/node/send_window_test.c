/* SPDX-License-Identifier: MIT */
/* The window of a node that always has notes to send, on models of links and disks. */
#include "ring/node/send_window.h"
#include "tests/unit/check.h"

#define NOTE_BYTES ((size_t)60100)
#define TIMEOUT_MS 2000

static struct send_window window;
static uint64_t now_ms;

static void begin(void)
{
	window = (struct send_window){0};
	now_ms = 1000000;
}

static void commit(size_t n_bytes, uint64_t took_ms)
{
	now_ms += took_ms;
	send_window_on_commit(
		&window, now_ms,
		&(struct send_window_commit){n_bytes, took_ms, TIMEOUT_MS});
}

static size_t n_notes(void)
{
	return send_window_bytes(&window, now_ms) / NOTE_BYTES;
}

/* Commit full windows. Returns the longest time that one took. */
static uint64_t run(unsigned n_rounds, uint64_t fixed_ms, size_t bytes_per_ms)
{
	uint64_t longest_ms = 0;

	for (unsigned i = 0; i < n_rounds; i++) {
		size_t n_bytes = n_notes() * NOTE_BYTES;
		uint64_t ms = fixed_ms + n_bytes / bytes_per_ms;

		longest_ms = ms > longest_ms ? ms : longest_ms;
		commit(n_bytes, ms);
	}
	return longest_ms;
}

static void test_slow_link(void)
{
	begin();
	check(run(50, 2, 208) < 600, "a queue builds up");
	ok("a slow link gets at most two notes at a time");
}

static void test_distant(void)
{
	begin();
	run(4, 300, 50000);
	check(n_notes() >= 64, "%zu notes", n_notes());
	check(send_window_bytes(&window, now_ms) < 4u << 20,
	      "it exceeds a connection's queue");
	ok("a distant link or a slow flush fills the largest window in four "
	   "rounds");
}

static void test_slower_disk(void)
{
	begin();
	run(20, 1, 50000);
	run(20, 400, 50000);
	check(n_notes() >= 64, "%zu notes", n_notes());
	ok("the window recovers if flushes become slow");
}

static void test_slower_link(void)
{
	begin();
	run(20, 1, 50000);
	run(1, 1, 208);
	check(run(20, 1, 208) < 600, "the window stays large");
	ok("the window shrinks at once if the link becomes slow");
}

static void test_small_commits(void)
{
	begin();
	run(4, 1, 50000);
	size_t before = n_notes();

	commit(100, 1);
	check(before > 1 && n_notes() == before,
	      "a small commit has changed it");
	for (unsigned i = 0; i < SEND_WINDOW_HALF_LIFE_MS; i++)
		commit(100, 1);
	check_int(n_notes(), before / 2);
	for (unsigned i = 0; i < 5 * SEND_WINDOW_HALF_LIFE_MS; i++)
		commit(100, 1);
	check(n_notes() == 1, "%zu notes", n_notes());
	ok("an unused window halves step by step, whatever small commits show");
}

static void pause_for(uint64_t ms)
{
	for (uint64_t end_ms = now_ms + ms; now_ms < end_ms; now_ms += 100)
		send_window_set_paused(&window, now_ms, true);
	send_window_set_paused(&window, now_ms, false);
}

static void test_pause(void)
{
	begin();
	run(20, 1, 100000);
	size_t before = window.bytes;

	pause_for(300);
	check_int(window.bytes, before);
	pause_for(1600);
	check_int(window.bytes, before / 4);
	ok("only a long pause shrinks the window");

	send_window_on_large(&window, now_ms, NOTE_BYTES);
	check(send_window_paused_until(&window) <= now_ms, "it is paused");
	send_window_set_paused(&window, now_ms, true);
	check_int(send_window_paused_until(&window),
		  now_ms + SEND_WINDOW_PAUSE_MS);
	ok("a pause ends unless it is renewed");

	uint64_t begin_ms = now_ms;

	send_window_on_large(&window, now_ms, 2 << 20);
	for (; now_ms < send_window_paused_until(&window); now_ms += 100)
		send_window_set_paused(&window, now_ms, true);
	check_int(now_ms - begin_ms, SEND_WINDOW_WAIT_MAX_MS);
	ok("large requests trickle through an endless pause");
}

int main(void)
{
	test_slow_link();
	test_distant();
	test_slower_disk();
	test_slower_link();
	test_small_commits();
	test_pause();
	return 0;
}
