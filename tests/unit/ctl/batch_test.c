/* SPDX-License-Identifier: MIT */
/* The language of ctl, read in pieces of every size. */
#include "fs/ctl/batch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "ring/ring.h"
#include "tests/unit/check.h"

#define BOM "\xef\xbb\xbf"

/* Feed n bytes in pieces of `piece`, and read all items after each. Return a
 * line per item, "verb token name rc;", or the error. */
static char *read_all(bool whole, const char *bytes, size_t n, size_t piece)
{
	static const char *const words[] = {
		[BATCH_CLAIM] = "claim",   [BATCH_SUBMIT] = "submit",
		[BATCH_OFFER] = "offer",   [BATCH_FINISH] = "finish",
		[BATCH_RETRY] = "retry",   [BATCH_KEEP] = "keep",
		[BATCH_TAKE] = "take",	   [BATCH_GIVE] = "give",
		[BATCH_RETURN] = "return", [BATCH_PARK] = "park",
		[BATCH_OPEN] = "open",
	};
	struct batch b;
	struct batch_item item;
	struct text x = {0};
	int rc = 0;

	batch_init(&b, whole);
	for (size_t at = 0; rc == 0 && at <= n; at += piece) {
		size_t len = n - at < piece ? n - at : piece;
		rc = batch_feed(&b, bytes + at, len);
		if (rc == 0 && whole && at + piece > n)
			batch_end(&b);
		while (rc == 0 && (rc = batch_next(&b, &item)) == 1) {
			check_int(strlen(item.name) == item.len || item.rc, 1);
			text_printf(&x, "%s %llu ", words[item.verb],
				    (unsigned long long)item.token);
			text_add(&x, item.name, item.len);
			if (item.why[0] != '\0')
				text_printf(&x, " (%s)", item.why);
			if (item.rc)
				text_printf(&x, " %s",
					    batch_errno_name(item.rc));
			text_puts(&x, ";");
			rc = 0;
		}
	}
	if (rc != 0)
		text_puts(&x, batch_errno_name(rc));
	text_add(&x, "", 1);
	batch_finish(&b);
	return x.base;
}

static void reads_n(bool whole, const char *bytes, size_t n, const char *want)
{
	for (size_t piece = 1; piece <= n + 1; piece++) {
		char *got = read_all(whole, bytes, n, piece);
		check(strcmp(got, want) == 0, "pieces of %zu: %s, want %s",
		      piece, got, want);
		free(got);
	}
}

#define reads(whole, bytes, want) reads_n(whole, bytes, sizeof(bytes) - 1, want)

static void test_lines(void)
{
	reads(false, "claim a\nsubmit b c\nfinish  d\nfinish-at 17 e\n",
	      "claim 0 a;submit 0 b c;finish 0  d;finish 17 e;");
	reads(false, "claim a\nclaim b", "claim 0 a;");
	reads(false, "", "");
	reads(false, "claim a\nclaim\nclaim b\n", "claim 0 a;EINVAL");
	reads(false, "drainage\n", "EINVAL");
	reads(false, "claima\n", "EINVAL");
	reads(false, "claim .a\nclaim a/b\nclaim \n",
	      "claim 0 .a EINVAL;claim 0 a/b EINVAL;claim 0  EINVAL;");
	struct batch b;
	struct batch_item item;
	batch_init(&b, false);
	check_int(batch_feed(&b, "claim a\0b\n", 10), 0);
	check_int(batch_next(&b, &item), 1);
	check_int(item.rc, -EINVAL);
	batch_finish(&b);
	ok("written lines are read as verbs, in pieces of every size");
}

static void test_saved_lines(void)
{
	reads(false, "claim a\r\n\n \t\r\nfinish-at 3 b\r\r\n",
	      "claim 0 a;finish 3 b;");
	reads(false, BOM "claim a\nclaim " BOM "b\n", "claim 0 a;claim 0 b;");
	reads(false, "give-at 1 k/10%\r20%\r\npark-at 2 k/\r\npark-at 3 k\r\n",
	      "give 1 k (10%\r20%);park 2 k;park 3 k;");
	reads(false, "claim a\rclaim b\r\nclaim  \n",
	      "claim 0 a\rclaim b EINVAL;claim 0   EINVAL;");
	reads(true, BOM "\r\nclaim\r\na\r\n" BOM "b\r\n\r\n \n",
	      "claim 0 a;claim 0 b;");
	reads(true, "claim\r\na\r\n \r\nb",
	      "claim 0 a;claim 0   EINVAL;claim 0 b;");
	reads(true, "claim a\r\n\r\nclaim b\r\n", "claim 0 a;claim 0 b;");
	reads(true, "claim\n\xff\xfek\0\n\0", "EINVAL");
	reads(true, "claim\nj\0k\0\n\0", "EINVAL");
	reads(true, "claim\nj\0k\0", "claim 0 j;claim 0 k;");
	reads(true, "claim\0a\r\0" BOM "b\0 \0",
	      "claim 0 a\r;claim 0 " BOM "b;claim 0  ;");
	ok("lines are read as their editor showed them; NUL keeps names exact");
}

static void test_tokens(void)
{
	reads(false, "finish-at 18446744073709551600 k\n",
	      "finish 18446744073709551600 k;");
	reads(false, "finish-at 18446744073709551616 k\n", "EINVAL");
	reads(false, "finish-at 0 k\n", "EINVAL"); /* 0 would match any token */
	reads(false, "finish-at -1 k\n", "EINVAL");
	reads(false, "finish-at +1 k\n", "EINVAL");
	reads(false, "finish-at 1k\n", "EINVAL");
	reads(false, "finish-at 1\n", "EINVAL");
	reads(false, "finish-at k\n", "EINVAL");
	reads(false, "finish-at\n", "EINVAL");
	reads(false, "finish-at 1 \n", "finish 1  EINVAL;");
	reads(false, "take-at 3 k\ngive-at 4 k\npark-at 5 k l\nopen-at 6 k\n",
	      "take 3 k;give 4 k;park 5 k l;open 6 k;");
	reads(false, "give-at 0 k\n", "EINVAL");
	reads(false, "park-at k\n", "EINVAL");
	reads(false, "give k\n", "EINVAL"); /* only mv can do that */
	reads(false, "give-at 1 a b/it / failed\npark-at 2 k/\n",
	      "give 1 a b (it / failed);park 2 k;");
	reads(false, "return-at 1 k/why\n", "return 1 k/why EINVAL;");
	ok("a token is a decimal number above 0");
}

static void test_whole(void)
{
	reads(true, "claim\na\nb c\nfinish\n",
	      "claim 0 a;claim 0 b c;"
	      "claim 0 finish;");
	reads(true, "submit\na\nb", "submit 0 a;submit 0 b;");
	reads(true, "finish\n", "");
	reads(true, "finish", "");
	reads(true, "", "");
	reads(true, "claim\na\n\n.b\nc",
	      "claim 0 a;claim 0  EINVAL;"
	      "claim 0 .b EINVAL;claim 0 c;");
	reads(true, "finish-at 3 a\nclaim b\n", "finish 3 a;claim 0 b;");
	reads(true, "finish-at\n3 a\n", "EINVAL");
	reads(true, "claim a\nclaim\nb\n", "claim 0 a;EINVAL");
	reads(true, "what\na\n", "EINVAL");
	ok("a whole batch has a bare verb and names, or a verb on each line");
}

static void test_nuls(void)
{
	reads(true, "claim\na\nb\0c\0", "claim 0 a\nb;claim 0 c;");
	reads(true, "claim\0a\nb\0c", "claim 0 a\nb;claim 0 c;");
	reads(true, "claim\0a\nb", "claim 0 a\nb;");
	reads(true, "finish-at 3 a\nb\0finish-at 4 c\0",
	      "finish 3 a\nb;finish 4 c;");
	ok("one NUL makes all records NUL-separated");
}

static void test_answers(void)
{
	static const struct {
		const char *bytes;
		size_t n;
		const char *want;
		size_t n_want;
	} cases[] = {
		{"claim\na\nb", 9, "ok a\nEEXIST b\n", 14},
		{"claim\na\0b", 9, "ok a\0EEXIST b\0", 14},
	};

	for (size_t i = 0; i < 2; i++) {
		struct batch b;
		struct batch_item item;
		struct text x = {0};
		int rc = 0;
		batch_init(&b, true);
		batch_feed(&b, cases[i].bytes, cases[i].n);
		batch_end(&b);
		for (; batch_next(&b, &item) == 1; rc = -EEXIST)
			batch_answer(&b, &item, rc, &x);
		check_int(x.len, cases[i].n_want);
		check(memcmp(x.base, cases[i].want, x.len) == 0, "%zu", i);
		text_finish(&x);
		batch_finish(&b);
	}
	check(strcmp(batch_errno_name(EREMOTE), "EREMOTE") == 0, "EREMOTE");
	check(strcmp(batch_errno_name(-EROFS), "EROFS") == 0, "EROFS");
	check(strcmp(batch_errno_name(-12345), "EIO") == 0, "unknown");
	ok("answers end with the same character as the records of the batch");
}

static void test_limits(void)
{
	static char line[BATCH_LINE_MAX + 2];
	struct batch b;
	struct batch_item item;

	memset(line, 'x', sizeof(line));
	memcpy(line, "claim ", 6);
	batch_init(&b, false);
	check_int(batch_feed(&b, line, BATCH_LINE_MAX), 0);
	check_int(batch_next(&b, &item), 0);
	check_int(batch_feed(&b, "\n", 1), 0);
	check_int(batch_next(&b, &item), 1);
	check_int(item.rc, -ENAMETOOLONG);
	check_int(batch_feed(&b, line, BATCH_LINE_MAX + 1), -EINVAL);
	batch_reset(&b);
	line[BATCH_LINE_MAX + 1] = '\n';
	check_int(batch_feed(&b, line, BATCH_LINE_MAX + 2), 0);
	check_int(batch_next(&b, &item), -EINVAL);
	batch_reset(&b);

	line[6 + RING_NAME_MAX] = '\n';
	check_int(batch_feed(&b, line, 6 + RING_NAME_MAX + 1), 0);
	check_int(batch_next(&b, &item), 1);
	check_int(item.rc, 0);
	check_int(item.len, RING_NAME_MAX);
	batch_finish(&b);
	ok("a line over the limit is refused; a name over 255 bytes gets its "
	   "own error");
}

static void test_many(void)
{
	struct batch b;
	struct batch_item item;
	size_t n = 0;

	batch_init(&b, true);
	check_int(batch_feed(&b, "claim\n", 6), 0);
	for (size_t i = 0; i < BATCH_OPS_MAX; i++)
		check_int(batch_feed(&b, "kk\n", 3), 0);
	check_int(batch_feed(&b, "k\n", 2), -EFBIG);
	batch_reset(&b);
	check_int(batch_feed(&b, "claim\n", 6), 0);
	for (size_t i = 0; i < BATCH_OPS_MAX; i++)
		batch_feed(&b, "kk\n", 3);
	batch_end(&b);
	while (batch_next(&b, &item) == 1)
		n++;
	check_int(n, BATCH_OPS_MAX);
	batch_finish(&b);

	static char big[1 << 20]; /* 1 MiB: reaches the byte limit first */
	int rc = 0;
	memset(big, 'k', sizeof(big));
	batch_init(&b, true);
	for (n = 0; rc == 0; n++)
		rc = batch_feed(&b, big, sizeof(big));
	check_int(rc, -EFBIG);
	check_int(n, BATCH_BYTES_MAX / (1 << 20) + 1);
	batch_finish(&b);
	ok("a batch has a limit in records and in bytes");
}

/* Make n items. Every `bad`th has a name that no key can have. */
static struct batch_item *items_of(enum batch_verb verb, size_t n, size_t bad)
{
	struct batch_item *items = calloc(n, sizeof(*items));

	for (size_t i = 0; i < n; i++) {
		items[i].verb = verb;
		items[i].rc = bad != 0 && i % bad == 0 ? -EINVAL : 0;
	}
	return items;
}

/* Compare the parts of n items with want: "items/operations" for each part. */
static void cut_is(enum batch_verb verb, size_t n, size_t bad, const char *want)
{
	struct batch_item *items = items_of(verb, n, bad);
	struct text x = {0};
	size_t n_ops;

	for (size_t at = 0, part; at < n; at += part) {
		part = batch_part(items + at, n - at, &n_ops);
		check(part > 0 && n_ops <= RING_OPS_MAX, "%zu, %zu", part,
		      n_ops);
		text_printf(&x, "%zu/%zu ", part, n_ops);
	}
	text_add(&x, "", 1);
	check(strcmp(x.base, want) == 0, "%s, want %s", x.base, want);
	text_finish(&x);
	free(items);
}

static void test_parts(void)
{
	size_t n_ops = 7;

	check_int(RING_OPS_MAX, 4096); /* assumed below */
	check_int(batch_part(NULL, 0, &n_ops), 0);
	check_int(n_ops, 0);
	cut_is(BATCH_CLAIM, 1, 0, "1/1 ");
	cut_is(BATCH_CLAIM, 4096, 0, "4096/4096 ");
	cut_is(BATCH_FINISH, 4097, 0, "4096/4096 1/1 ");
	cut_is(BATCH_PARK, 10000, 0, "4096/4096 4096/4096 1808/1808 ");
	cut_is(BATCH_SUBMIT, 2048, 0, "2048/4096 ");
	cut_is(BATCH_SUBMIT, 2049, 0, "2048/4096 1/2 ");
	/* Items that are already refused need no room. */
	cut_is(BATCH_SUBMIT, 4097, 2, "4097/4096 ");
	cut_is(BATCH_CLAIM, 10000, 1, "10000/0 ");
	/* An item that needs two operations does not fit after 4095 others. */
	struct batch_item *items = items_of(BATCH_CLAIM, 4100, 0);
	items[4095].verb = BATCH_SUBMIT;
	check_int(batch_part(items, 4100, &n_ops), 4095);
	check_int(n_ops, 4095);
	check_int(batch_part(items + 4095, 5, &n_ops), 5);
	check_int(n_ops, 6);
	free(items);
	ok("a batch is cut when a request to the ring is full");
}

/* Random bytes of a small alphabet: the result must not depend on the size of
 * the pieces. */
static void test_random(uint64_t seed)
{
	static const char *const parts[] = {"claim", "finish-at", "submit",
					    " ",     "\n",	  "7",
					    "k",     ".",	  "finish"};

	for (int round = 0; round < 3000; round++) {
		struct text x = {0};
		bool whole = check_random(&seed) & 1;
		for (uint64_t n = check_random(&seed) % 24; n > 0; n--) {
			uint64_t i = check_random(&seed) % 10;
			if (i == 9)
				text_add(&x, "", 1);
			else
				text_puts(&x, parts[i]);
		}
		const char *bytes = x.base ? x.base : "";
		char *want = read_all(whole, bytes, x.len, x.len + 1);
		size_t piece = 1 + check_random(&seed) % (x.len + 1);
		char *got = read_all(whole, bytes, x.len, piece);
		check(strcmp(got, want) == 0, "%s, want %s", got, want);
		free(got);
		free(want);
		text_finish(&x);
	}
	ok("the size of the pieces does not matter");
}

static void test_admin(void)
{
	static const char lines[] = "leave\nkey-add\nkey-add a/b c==\n"
				    "forget .n\nclaim\n";
	static const char *const want[][2] = {{"leave", ""},
					      {"key-add", ""},
					      {"key-add", "a/b c=="},
					      {"forget", ".n"}};
	struct batch b;
	struct batch_item item;
	size_t n_ops;

	batch_init(&b, false);
	check_int(batch_feed(&b, lines, strlen(lines)), 0);
	for (size_t i = 0; i < sizeof(want) / sizeof(want[0]); i++) {
		check_int(batch_next(&b, &item), 1);
		check_int(item.verb, BATCH_ADMIN);
		check_int(item.rc, 0);
		check(strcmp(item.admin, want[i][0]) == 0, "%s", item.admin);
		check(strcmp(item.name, want[i][1]) == 0, "%s", item.name);
		check_int(item.len, strlen(item.name));
		check_int(batch_n_ops(&item), 0);
		check_int(batch_part(&item, 1, &n_ops), 1);
		check_int(n_ops, 0);
	}
	check_int(batch_next(&b, &item), -EINVAL); /* the key is missing */
	batch_finish(&b);

	/* `leave` is complete by itself: the next line is no name for it. */
	batch_init(&b, true);
	check_int(batch_feed(&b, "leave\nforget n\n", 15), 0);
	batch_end(&b);
	check_int(batch_next(&b, &item), 1);
	check(strcmp(item.admin, "leave") == 0, "%s", item.admin);
	check_int(batch_next(&b, &item), 1);
	check(strcmp(item.name, "n") == 0, "%s", item.name);
	check_int(batch_next(&b, &item), 0);
	batch_finish(&b);
	ok("verbs for the node take the rest of the line literally, or "
	   "nothing");
}

static void test_help(void)
{
	struct text x = {0};

	batch_help(&x);
	text_add(&x, "", 1);
	static const char *const usages[] = {
		"claim K ",	      "submit K ",	   "finish K ",
		"finish-at T K ",     "keep K ",	   "take-at T K ",
		"give-at T K[/WHY] ", "park-at T K[/WHY] "};
	for (size_t i = 0; i < sizeof(usages) / sizeof(usages[0]); i++)
		check(strstr(x.base, usages[i]), "%s: %s", usages[i], x.base);
	text_finish(&x);
	ok("the help has one line per verb");
}

static void test_records(void)
{
	reads(true,
	      "records\nsubmit note=3:\n\0\n key=3:a\nb\n"
	      "give key=1:c token=1:7 why=3:a/b\n",
	      "submit 0 a\nb;give 7 c (a/b);");
	reads(true, "records\n", "");
	reads(true,
	      "records\nsubmit\nsubmit key=3:a\0b\nkeep key=1:k token=1:x\n",
	      "submit 0  EINVAL;submit 0 a EINVAL;keep 0 k EINVAL;");
	reads(true, "records\nsubmit key=1:a\nsubmit key=1:b",
	      "submit 0 a;EINVAL");
	reads(true, "records\ndrain key=1:a\n", "EINVAL");
	reads(false, "records\n", "EINVAL");
	ok("records carry any bytes; a bad value fails one, a bad form all");
}

int main(int argc, char **argv)
{
	uint64_t seed = check_seed(argc, argv);

	test_lines();
	test_saved_lines();
	test_tokens();
	test_whole();
	test_nuls();
	test_records();
	test_answers();
	test_limits();
	test_many();
	test_parts();
	test_random(seed);
	test_admin();
	test_help();
	return 0;
}
