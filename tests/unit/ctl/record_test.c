/* SPDX-License-Identifier: MIT */
#include "fs/ctl/record.h"

#include <errno.h>
#include <string.h>

#include "tests/unit/check.h"

static void test_round_trip(void)
{
	static const char odd[] = "a\0 b=1:\n";
	struct text text = {0};
	struct record r;
	struct span value;

	text_puts(&text, "submit");
	record_add(&text, "note", odd, sizeof(odd));
	record_add_number(&text, "token", UINT64_MAX);
	record_add_string(&text, "after", "");
	record_add_string(&text, "after", "k");
	text_puts(&text, "\n");
	for (size_t n = 0; n < text.len; n++)
		check_int(record_take(&(struct span){text.base, n}, &r), 0);
	struct span stream = {text.base, text.len};

	check_int(record_take(&stream, &r), 1);
	check_int(stream.len, 0);
	check(record_is(&r, "submit") && !record_is(&r, "sub"), "its word");
	value = record_get(&r, "note");
	check_int(value.len, sizeof(odd));
	check_int(memcmp(value.at, odd, sizeof(odd)), 0);
	check(record_number(&r, "token") == UINT64_MAX, "the number");
	check_int(record_number(&r, "note"), 0);
	check(record_get(&r, "b").at == NULL, "a value hides no field");
	check(record_next(&r.fields, "after", &value) && value.len == 0, "1st");
	check(record_next(&r.fields, "after", &value) && value.len == 1, "2nd");
	check(!record_next(&r.fields, "after", &value), "no third");
	text_finish(&text);
	ok("a record carries any bytes, and is incomplete wherever it is cut");
}

static void test_malformed(void)
{
	static const char *const wrong[] = {
		"\n",	      "a \n",	     "a b\n",
		"a b=:\n",    "a =1:x\n",    "a b=1:xy\n",
		"a b=-1:x\n", "a b=999999:", "a b=99999999999999999999:x\n"};
	char *endless = malloc(RECORD_BYTES_MAX);
	struct record r;

	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		struct span stream = {wrong[i], strlen(wrong[i])};

		check(record_take(&stream, &r) == -EINVAL, "%s", wrong[i]);
	}
	check(endless != NULL, "memory");
	memset(endless, 'a', RECORD_BYTES_MAX);
	check_int(record_take(&(struct span){endless, RECORD_BYTES_MAX}, &r),
		  -EINVAL);
	free(endless);
	ok("a malformed or endless record is refused");
}

int main(void)
{
	test_round_trip();
	test_malformed();
	return 0;
}
