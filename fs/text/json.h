/* SPDX-License-Identifier: MIT */
/* JSON strings, for code that writes a single line or a flat object. */
#ifndef FS_TEXT_JSON_H
#define FS_TEXT_JSON_H

#include <stdbool.h>
#include <stddef.h>

struct text;

/* True if the n bytes are well-formed UTF-8 (RFC 3629: no surrogates, nothing
 * overlong, nothing above U+10FFFF). */
bool json_is_utf8(const char *bytes, size_t n);

/* Add the n bytes as a JSON string, quotes included. Each byte that is not
 * valid UTF-8 becomes U+FFFD: the output stays valid, but such a name is no
 * longer exact. */
void json_add_string(struct text *out, const char *bytes, size_t n);

#endif
