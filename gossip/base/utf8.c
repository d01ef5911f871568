/* SPDX-License-Identifier: MIT */
#include "gossip/base/utf8.h"

#include <string.h>
#include <unicase.h>

#define FIRST_NON_CHARACTER 0x110000U

/* Return the character at s + *at in one case, and advance *at past it. An invalid byte
 * gives a value that no character has. */
static ucs4_t take_folded(const char *s, size_t n, size_t *at)
{
	const uint8_t *p = (const uint8_t *)s + *at;
	ucs4_t c = 0;
	int len = u8_mbtoucr(&c, p, n - *at);

	*at += len > 0 ? (size_t)len : 1;
	/* Some capitals, such as sigma, have two small forms. */
	return len > 0 ? uc_tolower(uc_toupper(c)) : FIRST_NON_CHARACTER + *p;
}

size_t utf8_caseless_prefix(const char *bytes, size_t n, const char *prefix)
{
	size_t at = 0, len = strlen(prefix);

	for (size_t i = 0; i < len;)
		if (at == n ||
		    take_folded(bytes, n, &at) != take_folded(prefix, len, &i))
			return 0;
	return at;
}
