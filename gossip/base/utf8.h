/* SPDX-License-Identifier: MIT */
/* Validates and classifies UTF-8 sequences (RFC 3629). */
#ifndef GOSSIP_BASE_UTF8_H
#define GOSSIP_BASE_UTF8_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Get the length of the UTF-8 sequence that begins at p, where n bytes are
 * left. An invalid sequence has length 0. */
static inline size_t utf8_length(const unsigned char *p, size_t n)
{
	static const uint32_t lowest[] = {0, 0, 0x80, 0x800, 0x10000};
	size_t len = p[0] < 0x80	     ? 1
		     : (p[0] & 0xe0) == 0xc0 ? 2
		     : (p[0] & 0xf0) == 0xe0 ? 3
		     : (p[0] & 0xf8) == 0xf0 ? 4
					     : 0;

	if (len <= 1)
		return len;
	if (len > n)
		return 0;
	uint32_t c = p[0] & (0x7fU >> len);
	for (size_t i = 1; i < len; i++) {
		if ((p[i] & 0xc0) != 0x80)
			return 0;
		c = c << 6 | (p[i] & 0x3f);
	}
	if (c < lowest[len] || c > 0x10ffff || (c >= 0xd800 && c <= 0xdfff))
		return 0;
	return len;
}

/* Return whether the valid sequence at p is a control character: C0, DEL or C1. */
static inline bool utf8_is_control(const unsigned char *p)
{
	return p[0] < ' ' || p[0] == 0x7f || (p[0] == 0xc2 && p[1] < 0xa0);
}

#endif
