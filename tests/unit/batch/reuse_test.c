/* SPDX-License-Identifier: MIT */
/* Which files a command of `map` names, and when its result may be reused. */
#include "fs/batch/reuse/rule.h"

#include <string.h>

#include "fs/batch/reuse/paths.h"
#include "tests/unit/check.h"

#define N_OF(table) (sizeof(table) / sizeof((table)[0]))
#define NOW	    INT64_C(1800000000000000)
#define HOUR	    INT64_C(3600000000)

/* Make a state on node 1 and disk 1. A digit is a version of a regular file, a
 * letter one of a directory, and - is no file. */
static struct file_state file(char c)
{
	struct file_state f = {FILE_INPUT, 7, 1, 1, (uint64_t)c};

	if (c == '-' || c >= 'a')
		f.role = c == '-' ? FILE_ABSENT : FILE_DIRECTORY;
	return f;
}

static struct fingerprint stored(struct file_state state)
{
	struct fingerprint f = {{state}, 1}, back;
	struct text text = {0};

	fingerprint_format(&f, &text);
	fingerprint_parse(&back, (struct span){text.base, text.len - 2});
	check(back.n == 0, "a truncated text is refused");
	fingerprint_parse(&back, (struct span){text.base, text.len});
	check(back.n == 0, "a NUL is refused");
	fingerprint_parse(&back, (struct span){text.base, text.len - 1});
	text_finish(&text);
	return back;
}

static void test_own(void)
{
	enum {
		OWN = PATH_UNIQUE,
		ITEM = PATH_UNIQUE | PATH_ITEM
	};
	static const struct {
		const char *states; /* before the command, after it, and now */
		unsigned traits;
		enum reuse expected;
	} rows[] = {
		{"111", ITEM, REUSE_OK},
		{"221", ITEM, REUSE_CHANGED},
		{"11-", OWN, REUSE_GONE},
		{"11-", OWN | PATH_READ, REUSE_OK},
		{"11-", OWN | PATH_CREATED, REUSE_MISSING},
		{"11-", ITEM | PATH_CREATED, REUSE_OK},
		{"11-", ITEM, REUSE_OK},
		{"112", 0, REUSE_CHANGED},
		{"122", ITEM, REUSE_OK},
		{"12-", ITEM, REUSE_OK},
		{"1--", ITEM, REUSE_OK},
		{"1-1", ITEM, REUSE_CHANGED},
		{"--1", ITEM, REUSE_CHANGED},
		{"--a", ITEM, REUSE_OK},
		{"-11", OWN, REUSE_OK},
		{"-12", OWN, REUSE_CHANGED},
		{"-1-", ITEM, REUSE_MISSING},
		{"12-", OWN, REUSE_MISSING},
		{"11-", OWN | PATH_WRITTEN, REUSE_MISSING},
		{"123", OWN | PATH_APPENDED, REUSE_DOUBTFUL},
		{"123", 0, REUSE_DOUBTFUL},
		{"12-", 0, REUSE_MISSING},
		{"-ab", OWN, REUSE_OK},
		{"-a-", OWN, REUSE_MISSING},
		{"ab-", OWN, REUSE_MISSING},
		{"ab-", ITEM, REUSE_OK},
	};

	for (size_t i = 0; i < N_OF(rows); i++) {
		const char *s = rows[i].states;
		struct file_state was = file(s[1]), now = file(s[2]);
		bool is_same = now.role == FILE_INPUT && s[1] == s[2];

		was.role = rule_classify_file(rows[i].traits, file(s[0]), was);
		struct fingerprint f = stored(was);

		for (now.node = 1; now.node <= 2; now.node++)
			for (now.disk = 1; now.disk <= 2; now.disk++) {
				bool is_apart = now.node == 2 &&
						now.disk == 2 && !is_same;

				check(rule_check_item_file(&f, now,
							   rows[i].traits) ==
					      (is_apart ? REUSE_UNCHECKED
							: rows[i].expected),
				      "row %zu, node %u, disk %u", i, now.node,
				      now.disk);
			}
	}
	ok("an item's files are checked for changes only on the same node or "
	   "disk");
}

static void test_copy(void)
{
	const struct fingerprint submitted =
		stored((struct file_state){FILE_COPY, 7, 1, 1, '1'});
	struct fingerprint f = {0};

	rule_keep_submitter_copy(&f, &submitted, file('1'));
	check(f.n == 0, "on one disk there is no copy");
	rule_keep_submitter_copy(&f, &submitted,
				 (struct file_state){FILE_INPUT, 7, 2, 2, '9'});
	check_int(rule_check_item_file(&f, file('1'), 0), REUSE_UNCHECKED);
	check_int(rule_check_item_file(&f, file('-'), 0), REUSE_UNCHECKED);
	check_int(rule_check_item_file(&f, file('2'), 0), REUSE_CHANGED);
	ok("the submitter notices a change of its own copy of an input");
}

static void test_shared(void)
{
	static const struct {
		enum file_role role; /* of version 1 */
		char now;
		bool was_written;
		unsigned traits;
		enum reuse expected;
	} rows[] = {
		{FILE_PROGRAM, '1', false, 0, REUSE_OK},
		{FILE_PROGRAM, '2', false, 0, REUSE_CHANGED},
		{FILE_PROGRAM, '2', true, 0, REUSE_CHANGED},
		{FILE_INPUT, '2', false, 0, REUSE_CHANGED},
		{FILE_INPUT, '2', true, 0, REUSE_DOUBTFUL},
		{FILE_INPUT, '-', false, 0, REUSE_GONE},
		{FILE_INPUT, '2', true, PATH_READ, REUSE_CHANGED},
		{FILE_ABSENT, 'a', true, 0, REUSE_OK},
		{FILE_ABSENT, '-', false, 0, REUSE_OK},
		{FILE_ABSENT, '1', false, 0, REUSE_CHANGED},
		{FILE_ABSENT, '1', true, 0, REUSE_DOUBTFUL},
		{FILE_ABSENT, '1', true, PATH_WRITTEN, REUSE_OK},
		{FILE_ABSENT, '-', true, PATH_WRITTEN, REUSE_GONE},
	};

	for (size_t i = 0; i < N_OF(rows); i++) {
		struct file_state was = file('1'), now = file(rows[i].now);

		was.role = rows[i].role;
		was.path += was.role == FILE_ABSENT; /* it is not listed */
		struct fingerprint f = stored(was);

		check(rule_check_shared_file(&f, now, rows[i].traits,
					     rows[i].was_written) ==
			      rows[i].expected,
		      "row %zu", i);
		now.node = now.disk = 2;
		check(rule_check_shared_file(&f, now, rows[i].traits, false) <
			      REUSE_CHANGED,
		      "row %zu on another disk", i);
	}
	struct fingerprint full = {0};

	for (uint32_t i = 0; i <= FINGERPRINT_FILES; i++)
		fingerprint_add(&full, (struct file_state){FILE_INPUT, 100 + i,
							   1, 1, 1});
	check_int(rule_check_shared_file(&full, file('1'), 0, false),
		  REUSE_UNCHECKED);
	ok("a changed shared file reruns all items, unless it is data that the "
	   "batch "
	   "wrote");
}

static void test_clock(int64_t skew)
{
	struct reuse_view v = {.skew_us = rule_clock_skew_us(
				       NOW, NOW + 1000 + skew, NOW + 2000),
			       .began_us = NOW};
	uint64_t old = NOW - HOUR + skew;

	check_int(rule_check_by_time(&v, NOW - HOUR - 1001, old, false),
		  REUSE_OK);
	check_int(rule_check_by_time(&v, NOW, old, false), REUSE_CHANGED);
	check_int(rule_check_by_time(&v, NOW, old, true), REUSE_DOUBTFUL);
	check(!rule_is_rerun_requested(&v, old, 8, true),
	      "a failure is reused");
	v.retries_failed = true;
	check(rule_is_rerun_requested(&v, old, 8, true),
	      "unless it is retried");
	check(!rule_is_rerun_requested(&v, old, 8, false), "a success stays");
	v.is_fresh = true;
	check(rule_is_rerun_requested(&v, old, 8, false),
	      "except with --fresh");
	check(!rule_is_rerun_requested(&v, NOW + 1001 + skew, 8, true),
	      "a concurrent run");
	v.idle_token = 7;
	check(rule_is_rerun_requested(&v, NOW + HOUR + skew, 7, false),
	      "the clock has stepped back");
	check(!rule_is_rerun_requested(&v, NOW + HOUR + skew, 8, false),
	      "a later token");
	v.is_running = true;
	check(!rule_is_rerun_requested(&v, old, 8, false),
	      "a running batch is joined");
}

/* Each path is followed by a sign for each of its traits. */
static void put_paths(const struct path_list *list, struct text *out)
{
	static const char signs[] = "!#>+@*";

	for (size_t i = 0; i < list->n; i++) {
		text_puts(out, list->at[i].name);
		for (unsigned bit = 0; signs[bit] != '\0'; bit++)
			if (list->at[i].traits & 1U << bit)
				text_add(out, &signs[bit], 1);
		text_puts(out, " ");
	}
}

static void test_paths(void)
{
	static const struct {
		const char *script, *item, *expected;
	} rows[] = {
		{"cat in/{}.txt", "a", "cat! | in/a.txt* a@* "},
		{"gzip <{} >'o t'/{/.}.gz", "d/a.b",
		 "gzip! | d/a.b@* o t/a.gz>* "},
		{"x \"o/$1\" ${1}.y >>{//}/log", "d/a",
		 "x! | o/d/a* d/a.y* d/log>+ d/a@* "},
		{"x {1}.db {1}-{2} g{%}", "a,b", "x! | a.db a-b* a b "},
		{"nice -n 5 python3 -u run app.db", "a",
		 "nice! 5 python3! run# app.db | a@* "},
		{"x --in=~/c y.py 2>&1 | z {} # w", "a",
		 "x! /h/c y.py# z! | a@* "},
		{"sort -nr -k1 -o{.}.s {}", "a.b", "sort! | a.s* a.b@* "},
		{"x ${1%.*} ${1%%.*} ${1#*/} ${1##*/} o${1%z}", "d/e/a.b.c",
		 "x! | d/e/a.b d/e/a e/a.b.c a.b.c od/e/a.b.c d/e/a.b.c@* "},
		{"x {{}.i,o{1,}} {y", "a",
		 "x! o{1,} o1 o {y | {a.i,o{1,}}* a.i* a@* {a.i* "},
		{"x -d @b 'f(\"c\", d, \"/\")' h://e", "a",
		 "x! @b f(\"c\", d, \"/\") h://e b c , d,  | a@* "},
		{"sqlite3 app.db <q >>log", "log",
		 "sqlite3! app.db q log>+ | "},
	};
	const struct placeholder_syntax syntax = {.has_columns = true,
						  .has_slot = true};
	const struct row_format format = {.separator = ","};

	for (size_t i = 0; i < N_OF(rows); i++) {
		struct paths p = {
			.syntax = &syntax, .format = &format, .home = "/h"};
		struct text found = {0};
		struct script s;

		check(script_init(&s, &syntax, rows[i].script) == NULL,
		      "row %zu", i);
		paths_add_script(&p, &s);
		struct path_list own = paths_of_item(&p, rows[i].item);

		put_paths(&p.shared, &found);
		text_puts(&found, "| ");
		put_paths(&own, &found);
		text_add(&found, "", 1);
		check(strcmp(found.base, rows[i].expected) == 0, "%s",
		      found.base);
		text_finish(&found);
		path_list_finish(&own);
		path_list_finish(&p.shared);
		path_list_finish(&p.patterns);
		path_list_finish(&p.parts);
		path_list_finish(&p.shared_parts);
		script_finish(&s);
	}
	ok("the words of a script are expanded to paths");
}

int main(void)
{
	test_own();
	test_copy();
	test_shared();
	test_paths();
	for (int64_t skew = -3 * HOUR; skew <= 3 * HOUR; skew += 3 * HOUR)
		test_clock(skew);
	ok("decisions that compare times allow for clock skew");
	return 0;
}
