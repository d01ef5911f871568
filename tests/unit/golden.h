/* SPDX-License-Identifier: MIT */
/* The messages of this release, byte by byte: tests/golden/packets has a line
 * "NAME HEX" for each message, and later releases must be able to read and send
 * all of them. If a test fails here, the format has changed: give it a new
 * version, and continue to use the old one with peers that know no other. */
#ifndef TESTS_UNIT_GOLDEN_H
#define TESTS_UNIT_GOLDEN_H

#include <stdbool.h>
#include <string.h>

#include "tests/unit/check.h"

#ifndef GOLDEN_FILE
#define GOLDEN_FILE "tests/golden/packets"
#endif

/* Read the bytes of that name. Return their length, or 0 if there are none. */
static inline size_t golden_read(const char *name, uint8_t *out, size_t size)
{
	static char line[16384];
	FILE *f = fopen(GOLDEN_FILE, "r");
	size_t len = strlen(name), n = 0;

	check(f != NULL, GOLDEN_FILE " is missing: tests start at the top");
	while (n == 0 && fgets(line, sizeof(line), f) != NULL) {
		if (strncmp(line, name, len) != 0 || line[len] != ' ')
			continue;
		for (const char *at = line + len + 1;
		     n < size && sscanf(at, "%2hhx", &out[n]) == 1; at += 2)
			n++;
	}
	fclose(f);
	return n;
}

static inline void check_golden(const char *name, const void *bytes, size_t len)
{
	uint8_t want[8192];
	size_t n = golden_read(name, want, sizeof(want));

	if (n == len && memcmp(want, bytes, len) == 0)
		return;
	printf("# now: %s ", name);
	for (size_t i = 0; i < len; i++)
		printf("%02x", ((const uint8_t *)bytes)[i]);
	putchar('\n');
	check(false, "%s is not what release 1 says", name);
}

#endif
