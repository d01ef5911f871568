/* SPDX-License-Identifier: MIT */
/* The rules of backpressure, in virtual time. */
#include "fs/output/pins.h"

#include "tests/unit/scratch.h"

#define MIB (UINT64_C(1) << 20)

static struct pins pins;
static uint64_t now_ms;
static uint32_t payer;
static uint8_t last_flags;

static void on_release(void *data, struct output_name name)
{
	(void)data;
	(void)name;
}

static void reset(void)
{
	pins_finish(&pins);
	pins = (struct pins){.limit_bytes = 1000 * MIB,
			     .capacity_bytes = 100 * MIB,
			     .free_bytes = 180 * MIB,
			     .on_release = on_release};
	now_ms = 1;
}

/* Write up to n MiB, and return how many were admitted. A key's queue is its id
 * divided by 100. */
static unsigned put(uint64_t id, unsigned n, bool ends)
{
	for (unsigned i = 0; i < n; i++) {
		struct output_append a = {
			.name = {id, 0, 1},
			.payer = payer,
			.flags = ends && i == n - 1 ? OUTPUT_LAST : 0,
			.len = MIB};

		if (!pins_admit(&pins, id / 100, &a, now_ms))
			return i;
		pins_add(&pins, id / 100, &a);
		last_flags = a.flags;
	}
	return n;
}

static void receive(uint64_t id)
{
	pins_release(&pins, (struct output_name){id, 0, 1}, now_ms);
}

static void test_unread_results_pause(void)
{
	reset();
	put(1, 50, true);
	check_int(pins_is_paused(&pins, 0), false);
	check_int(put(2, 90, true), 25);
	check_int(pins_is_paused(&pins, 0), true);
	now_ms += 1000000;
	check_int(put(2, 65, true), 0);
	ok("uncollected results pause a batch without a time limit");
	check_int(pins_is_paused(&pins, 1), false);
	check_int(put(101, 25, true), 25);
	ok("a paused batch leaves a quarter of the output store for other "
	   "queues");
	receive(1);
	receive(101);
	check_int(put(2, 65, true), 65);
	receive(2);
	check_int(pins.n_bytes, 0);
	ok("a result is unpinned when map has received it");
}

static void test_concurrent_commands(void)
{
	for (unsigned n = 2; n <= 32; n++) {
		unsigned written[32] = {0}, n_left = n;

		reset();
		for (unsigned step = 0; step < 50 * n * n; step++) {
			unsigned i = step % n;

			if (written[i] < 50 && put(i, 1, written[i] == 49) &&
			    ++written[i] == 50) {
				receive(i);
				n_left--;
			}
			check(pins.n_bytes <= 100 * MIB, "over the capacity");
		}
		check_int(n_left, 0);
	}
	ok("any number of commands can each print half of the capacity");
}

static void test_too_large(void)
{
	reset();
	check_int(put(1, 200, false), 100);
	pins.free_bytes = 10 * MIB;
	now_ms += 1000000;
	check_int(put(1, 1, false), 0);
	ok("a command waits while something else has filled the disk");
	pins.free_bytes = 80 * MIB;
	check_int(put(1, 1, false), 0);
	now_ms += PINS_PATIENCE_MS;
	check_int(put(1, 100, true), 100);
	check(last_flags & OUTPUT_TOO_LARGE, "not marked");
	check_int(pins.n_bytes, 100 * MIB);
	ok("an output that can never fit is truncated, and marked");
}

static void test_quota(void)
{
	reset();
	payer = 7;
	check_int(put(1, 20, true), 20);
	check_int(put(101, 20, true), 5);
	ok("a group member pins at most a quarter, in all queues together");

	check_int(pins_is_crowded(&pins, 1), true);
	reset();
	payer = 8;
	put(1, 20, true);
	payer = 7;
	check_int(put(101, 30, true), 25);
	check_int(pins_is_crowded(&pins, 1), false);
	ok("unread results of others are not blamed while the whole quota is "
	   "free");
}

static void body(uint64_t seed)
{
	(void)seed;
	test_unread_results_pause();
	test_concurrent_commands();
	test_too_large();
	test_quota();
	pins_finish(&pins);
}

int main(void)
{
	return scratch_run(body, 0);
}
