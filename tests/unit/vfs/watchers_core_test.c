/* SPDX-License-Identifier: MIT */
/* The rules for who watches recover/, in virtual time. */
#include "fs/vfs/watchers_core.h"

#include "tests/unit/check.h"

static struct watchers_core core;
static uint64_t now_ms;

static enum watchers_step step(size_t n_names, bool is_busy)
{
	const struct watchers_facts facts = {n_names, is_busy, true};

	return watchers_core_step(&core, now_ms, &facts);
}

static bool look_up(void)
{
	return watchers_core_on_lookup(&core, now_ms, false);
}

static bool forget(uint64_t n)
{
	return watchers_core_on_forget(&core, now_ms, n, true);
}

/* Go to the next deadline until there is something to do. */
static enum watchers_step next_step(size_t n_names)
{
	enum watchers_step next = WATCHERS_WAIT;

	while ((next = step(n_names, false)) == WATCHERS_WAIT) {
		now_ms = watchers_core_due_ms(&core, now_ms);
		check(now_ms != UINT64_MAX, "a step is planned");
	}
	return next;
}

static void check_announces_after(uint64_t wait_ms)
{
	check(!watchers_core_announces(&core, now_ms + wait_ms - 1), "not yet");
	check(watchers_core_announces(&core, now_ms + wait_ms), "now");
}

static void new_mount(void)
{
	core = (struct watchers_core){0};
	now_ms = 1000;
}

static void new_unwatched_mount(void)
{
	new_mount();
	look_up();
	check_int(next_step(0), WATCHERS_PRUNE);
	check(forget(1), "it is forgotten");
	now_ms += 10000;
}

static void test_delays(void)
{
	new_mount();
	check_int(watchers_core_due_ms(&core, now_ms), UINT64_MAX);
	look_up();
	check_announces_after(500);
	forget(1);
	now_ms += 100;
	look_up();
	check_announces_after(400);
	ok("a watch that follows the mount's first lookup waits half a second");

	new_unwatched_mount();
	check(!watchers_core_announces(&core, now_ms), "nobody would hear it");
	check_int(watchers_core_due_ms(&core, now_ms), UINT64_MAX);
	look_up();
	now_ms += 1000;
	look_up();
	check_announces_after(4000);
	ok("a later watch waits 5 s, which other lookups do not prolong");
}

static void test_counts(void)
{
	new_unwatched_mount();
	look_up();
	now_ms += 4000;
	look_up();
	check(!forget(1), "a lookup has overtaken it");
	check_announces_after(5000);
	check(forget(1), "it is the last");
	ok("a lookup that overtakes a FORGET begins a new watch");

	check(!watchers_core_on_lookup(&core, now_ms, true), "not cached");
	check_int(core.state, WATCHERS_UNWATCHED);
	check(look_up(), "cached");
	check(watchers_core_on_lookup(&core, now_ms, true), "cached");
	check(forget(3), "all were counted");
	ok("the daemon's own lookup is not a watch, and does not hide one");

	new_mount();
	look_up();
	check(!watchers_core_on_forget(&core, now_ms, 1, false), "no proof");
	check_announces_after(500);
	check_int(next_step(0), WATCHERS_SWEEP);
	ok("a FORGET proves nothing before the check, and is asked for again");
}

static void test_busy(void)
{
	new_unwatched_mount();
	look_up();
	for (int i = 0; i < 100; i++) {
		(i < 50 ? watchers_core_on_use : watchers_core_on_work)(&core,
									now_ms);
		now_ms += 99;
		check_int(step(WATCHERS_NAMES_MAX - 1, false), WATCHERS_WAIT);
	}
	check_int(step(WATCHERS_NAMES_MAX, true), WATCHERS_SWEEP);
	now_ms += 249;
	check_int(step(WATCHERS_NAMES_MAX, true), WATCHERS_WAIT);
	now_ms++;
	check_int(step(WATCHERS_NAMES_MAX, true), WATCHERS_SWEEP);
	now_ms += 100;
	check_int(step(1, true), WATCHERS_WAIT);
	check_int(next_step(1), WATCHERS_SWEEP);
	check_int(step(0, false), WATCHERS_PRUNE);
	ok("a busy directory is swept only if it has too many names, and "
	   "slowly");
}

static void test_pinned(void)
{
	new_unwatched_mount();
	look_up();
	for (int i = 0; i < 20; i++)
		next_step(0);
	uint64_t last_ms = now_ms;

	check_int(next_step(0), WATCHERS_PRUNE);
	check_int(now_ms - last_ms, 1000);
	last_ms = now_ms;
	watchers_core_on_cached(&core, now_ms);
	check_int(next_step(0), WATCHERS_PRUNE);
	check_int(now_ms - last_ms, 100);
	ok("a pinned directory is pruned each second, and soon after a close");
}

static void restart(void)
{
	new_mount();
	watchers_core_inherit(&core, now_ms);
	check_int(next_step(0), WATCHERS_SWEEP);
	watchers_core_on_lookup(&core, now_ms, true);
}

static void test_restart(void)
{
	restart();
	check_int(next_step(0), WATCHERS_PRUNE);
	check_announces_after(100);
	check_int(core.state, WATCHERS_WATCHED);
	ok("after a restart, a watcher gets all keys once no FORGET has come");

	restart();
	check_int(next_step(0), WATCHERS_PRUNE);
	check(!forget(1), "the count may match by chance");
	check(!watchers_core_announces(&core, now_ms + 100), "it asks again");
	check_int(next_step(0), WATCHERS_SWEEP);
	watchers_core_on_lookup(&core, now_ms, true);
	check(!forget(2), "a lookup was not counted");
	watchers_core_on_lookup(&core, now_ms, true);
	check(forget(1), "the count is right now");
	ok("after a restart, only a FORGET with a known count is proof");

	restart();
	check_announces_after(3000);
	restart();
	watchers_core_on_use(&core, now_ms);
	check(watchers_core_announces(&core, now_ms), "at once");
	ok("in doubt, and before a listing, the keys are announced");
}

static void test_active(void)
{
	new_unwatched_mount();
	look_up();
	check(!watchers_core_is_active(&core, now_ms + 249), "it may be stat");
	check(watchers_core_is_active(&core, now_ms + 250), "it is a watch");
	core.has_strays = true;
	check(!watchers_core_is_active(&core, now_ms + 250), "it may be none");
	forget(1);
	check(!core.has_strays, "the kernel has no names left");
	watchers_core_on_work(&core, now_ms);
	check(watchers_core_is_active(&core, now_ms + 59999), "it works");
	check(!watchers_core_is_active(&core, now_ms + 60000), "it has ended");
	check_int(watchers_core_due_ms(&core, now_ms), now_ms + 60000);
	ok("a node is active under a lasting watch, and for 60 s after a take");
}

int main(void)
{
	test_delays();
	test_counts();
	test_busy();
	test_pinned();
	test_restart();
	test_active();
	return 0;
}
