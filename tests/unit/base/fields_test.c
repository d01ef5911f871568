/* SPDX-License-Identifier: MIT */
/* Tagged fields: what is written is read back, and nothing else is. */
#include "gossip/base/fields.h"

#include <stdlib.h>

#include "tests/unit/check.h"

static void test_numbers(void)
{
	static const uint64_t numbers[] = {0, 1, 255, 256, UINT64_MAX};
	static const uint32_t tags[] = {1, 127, 128, 16384, UINT32_MAX};
	struct buf b = {0};
	struct field f = {0};

	for (size_t i = 0; i < 5; i++)
		field_put_number(&b, tags[i], numbers[i]);
	struct bytes_in in = bytes_in_of(b.base, b.len);

	for (size_t i = 0; i < 5; i++) {
		check(field_next(&in, &f) && f.tag == tags[i], "tag %zu", i);
		check(field_number(&in, f, UINT64_MAX) == numbers[i], "%zu", i);
	}
	check(!field_next(&in, &f) && !in.bad, "the end");
	field_number(&in, f, UINT32_MAX);
	check(in.bad, "a number above its limit");
	free(b.base);
	ok("tags and numbers of all sizes are read back");
}

static bool is_refused(const char *bytes, size_t len)
{
	struct bytes_in in = bytes_in_of(bytes, len);
	struct field f;

	while (field_next(&in, &f))
		field_number(&in, f, UINT64_MAX);
	return in.bad;
}

static void test_malformed(void)
{
	check(!is_refused("\1\1\7", 3), "a good field");
	check(is_refused("\0\1\7", 3), "tag 0");
	check(is_refused("\1", 1), "no length");
	check(is_refused("\1\2\7", 3), "too few bytes");
	check(is_refused("\x81\x80\x80\x80\x10\0", 6), "a tag of 33 bits");
	check(is_refused("\x81\x80\x80\x80\x80\0\0", 7), "a tag of 6 bytes");
	check(is_refused("\1\11abcdefghi", 11), "a number of 9 bytes");
	ok("malformed fields are refused");
}

static void test_members(void)
{
	struct pair {
		uint16_t a, b;
	} pair = {1, 2};
	const struct field_member a = FIELD_MEMBER(struct pair, a);

	check(!field_member_set(a, &pair, 65536), "it does not fit");
	check(field_member_set(a, &pair, 65535), "it fits");
	check_int(field_member_get(a, &pair), 65535);
	check_int(pair.b, 2);
	ok("setting a struct member rejects overflow, and leaves the next "
	   "member unchanged");
}

int main(void)
{
	test_numbers();
	test_malformed();
	test_members();
	return 0;
}
