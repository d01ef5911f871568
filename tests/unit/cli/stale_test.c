/* SPDX-License-Identifier: MIT */
/* Which old results of `map` are out of date. */
#include "fs/cli/batch/stale.h"

#include <string.h>

#include "fs/cli/items/script.h"
#include "gossip/base/text.h"
#include "tests/unit/check.h"

#define NOW  INT64_C(1800000000000000)
#define HOUR INT64_C(3600000000)

/* A batch that ended an hour ago, by our clock, as seen through a log whose clock
 * is off by skew. The look at it took 2 ms. */
static struct stale_view view_with(int64_t skew)
{
	return (struct stale_view){
		.skew_us = stale_skew(NOW, NOW + 1000 + skew, NOW + 2000),
		.began_us = NOW,
		.ended_us = NOW - HOUR + skew};
}

static void test_changes(int64_t skew)
{
	struct stale_view v = view_with(skew);
	struct stale_result r = {.ended_us = NOW - 2 * HOUR + skew};

	check(!stale_is_batch(&v, 0), "no file");
	check(!stale_is_batch(&v, NOW - HOUR - 1001), "written by a command");
	check(stale_is_batch(&v, NOW - HOUR + 1001), "edited afterwards");
	check(!stale_is_result(&v, &r), "an item without a file");
	r.own_us = NOW - 2 * HOUR - 1001;
	r.shared_us = NOW - HOUR - 1001;
	check(!stale_is_result(&v, &r), "written by its command, or a later");
	r.own_us = NOW - 2 * HOUR + 1001;
	check(stale_is_result(&v, &r), "changed while other items ran");
	r.own_us = 0;
	r.shared_us = NOW - HOUR + 1001;
	check(stale_is_result(&v, &r), "a shared file was edited");
	v.is_running = true;
	check(!stale_is_batch(&v, NOW) && !stale_is_result(&v, &r), "joined");
}

static void test_options(int64_t skew)
{
	struct stale_view v = view_with(skew);
	struct stale_result good = {.ended_us = v.ended_us};
	struct stale_result bad = {.has_failed = true, .ended_us = v.ended_us};
	struct stale_result theirs = {.has_failed = true,
				      .ended_us = NOW + 1001 + skew};

	check(!stale_is_result(&v, &bad), "a failure stays");
	v.retries_failed = true;
	check(stale_is_result(&v, &bad) && !stale_is_result(&v, &good),
	      "retry");
	check(!stale_is_result(&v, &theirs), "another machine has retried it");
	v.is_fresh = true;
	check(stale_is_batch(&v, 0) && stale_is_result(&v, &good), "fresh");
	check(!stale_is_result(&v, &theirs), "another machine has run it");
	v.is_running = true;
	check(!stale_is_batch(&v, 0) && !stale_is_result(&v, &good), "shared");
}

static void test_files(void)
{
	check(stale_skew(10, 15, 20) == 0, "clocks that agree");
	check(stale_changed_us(5, 8, 10, true) == 8, "moved into its place");
	check(stale_changed_us(5, 8, 10, false) == 5, "installed later");
	check(stale_changed_us(99, 8, 10, false) == 8, "dated in the future");
	check(stale_is_own("out/a.flac", "in/a.wav"), "made from the name");
	check(!stale_is_own("in/log", "in/x.wav"), "made from the folder");
	check(!stale_is_own("log", ".rc") && !stale_is_own("log", "d/"), "odd");
}

static void check_programs(const char *text, const char *expected)
{
	struct script s;
	struct text found = {0};

	(void)script_init(&s, &(struct mark_syntax){0}, text);
	const struct text *lists[] = {&s.programs, &s.sources};

	for (size_t i = 0; i < 2; i++)
		for (size_t at = 0; at < lists[i]->len;
		     at += strlen(lists[i]->base + at) + 1)
			text_printf(&found, "%s,", lists[i]->base + at);
	text_add(&found, "", 1);
	check(strcmp(found.base, expected) == 0, "%s", found.base);
	text_finish(&found);
	script_finish(&s);
}

int main(void)
{
	static const int64_t skews[] = {0,     500,	 -500,	   5000,
					-5000, 3 * HOUR, -3 * HOUR};

	for (size_t i = 0; i < sizeof(skews) / sizeof(skews[0]); i++) {
		test_changes(skews[i]);
		test_options(skews[i]);
	}
	test_files();
	check_programs("", "");
	check_programs("A=1 ./job x y.c|python3 fix.py z.c",
		       "./job,python3,fix.py,");
	check_programs("echo >>a.log && touch a.d/go\n(wc)", "echo,touch,wc,");
	check_programs("'./my job' {} 'a;b' # c; d\n$x y", "./my job,");
	ok("old results are out of date by any clock");
	return 0;
}
