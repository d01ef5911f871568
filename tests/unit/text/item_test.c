/* SPDX-License-Identifier: MIT */
#include "fs/text/item.h"

#include "fs/text/json.h"
#include "tests/unit/check.h"

static char room[ITEM_NAME_SIZE];

/* The digests are those of b2sum -l 128. */
static void test_known_names(void)
{
	static const char *const known[][2] = {
		{"./scans/a b.tif",
		 "scans_a_b.tif~e841b73293048830222aedb57c85c568"},
		{".profile", "profile~bde9332481a292c74af4e6673330e89a"},
		{"..", "_~c577bd8f25028e3bfd5dcb065343514b"},
		{"/caf\xc3\xa9\n\xff",
		 "caf\xc3\xa9__~c4f8d5d127a0d7458a8bcccf04f58f6a"},
		{"-a name\n", "-a name\n"},
	};

	for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
		const char *name = item_name(known[i][0], room);

		check(strcmp(name, known[i][1]) == 0, "%s", name);
	}
	ok("the mapping from items to key names is unchanged");
}

static void test_random_items(uint64_t seed)
{
	char item[ITEM_BYTES_MAX + 1], other[ITEM_NAME_SIZE];

	for (int round = 0; round < 2000; round++) {
		size_t n = 2 + check_random(&seed) % (round % 2 ? 99 : 4095);

		for (size_t i = 0; i < n; i++)
			item[i] = (char)(1 + check_random(&seed) % 255);
		item[n - 1] = '/';
		item[n] = '\0';
		const char *name = item_name(item, room);

		check(item_flaw(item) == NULL, "%zu bytes", n);
		check(name_is_good(name, strlen(name)), "%s", name);
		check(json_is_utf8(name, strlen(name)), "%s", name);
		check(item_name(name, other) == name, "%s", name);
		item[0] = item[0] == 'a' ? 'b' : 'a';
		check(strcmp(item_name(item, other), name) != 0, "%s", name);
	}
	ok("any item maps to a valid key name, which changes if the item's "
	   "first byte does");
}

static void test_limits(void)
{
	char item[ITEM_BYTES_MAX + 2] = "";

	check(item_flaw(item) != NULL, "empty");
	memset(item, 'x', ITEM_BYTES_MAX);
	check(item_flaw(item) == NULL, "the longest");
	item[ITEM_BYTES_MAX] = 'x';
	check(item_flaw(item) != NULL, "too long");
	ok("an item has 1 to 4096 bytes");
}

int main(int argc, char **argv)
{
	test_known_names();
	test_random_items(check_seed(argc, argv));
	test_limits();
	return 0;
}
