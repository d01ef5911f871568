/* SPDX-License-Identifier: MIT */
/* Validates and classifies UTF-8 sequences (RFC 3629). */
#ifndef GOSSIP_BASE_UTF8_H
#define GOSSIP_BASE_UTF8_H

#include <stddef.h>
#include <unistr.h>

/* Return whether the n bytes are valid UTF-8. */
static inline bool utf8_is_valid(const char *bytes, size_t n)
{
	return n == 0 || u8_check((const uint8_t *)bytes, n) == NULL;
}

/* Get the length of the UTF-8 sequence that begins at p, where n bytes are
 * left. An invalid sequence has length 0. */
static inline size_t utf8_length(const unsigned char *p, size_t n)
{
	int len = p[0] < 0x80 ? 1 : u8_mblen(p, n);

	return len > 0 ? (size_t)len : 0;
}

/* Return whether the valid sequence at p is a control character: C0, DEL or C1. */
static inline bool utf8_is_control(const unsigned char *p)
{
	return p[0] < ' ' || p[0] == 0x7f || (p[0] == 0xc2 && p[1] < 0xa0);
}

/* If the n bytes begin with prefix, ignoring case, return the length of that beginning.
 * Otherwise return 0. Invalid bytes match only themselves. */
size_t utf8_caseless_prefix(const char *bytes, size_t n, const char *prefix);

#endif
