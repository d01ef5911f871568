/* SPDX-License-Identifier: MIT */
#include "fs/keys/take_error.h"

#include <ctype.h>
#include <string.h>

#include "gossip/base/util.h"

void take_error_add(struct take_error *e, const char *bytes, size_t n)
{
	size_t n_new = least(n, sizeof(e->bytes));
	size_t n_old = least(e->len, sizeof(e->bytes) - n_new);

	memmove(e->bytes, e->bytes + e->len - n_old, n_old);
	e->len = n_old;
	for (size_t i = n - n_new; i < n; i++)
		e->bytes[e->len++] =
			(char)(iscntrl((unsigned char)bytes[i]) ? ' '
								: bytes[i]);
}

static bool is_utf8_continuation(char byte)
{
	return ((unsigned char)byte & 0xc0) == 0x80;
}

struct ring_bytes take_error_text(const struct take_error *e)
{
	const char *begin = e->bytes, *end = e->bytes + e->len;

	while (begin < end && (*begin == ' ' || is_utf8_continuation(*begin)))
		begin++;
	while (begin < end && end[-1] == ' ')
		end--;
	return (struct ring_bytes){begin, (size_t)(end - begin)};
}
