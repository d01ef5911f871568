/* SPDX-License-Identifier: MIT */
#include "fs/text/json.h"

#include "gossip/base/text.h"
#include "gossip/base/utf8.h"

bool json_is_utf8(const char *bytes, size_t n)
{
	return utf8_is_valid(bytes, n);
}

/* Add the character at p, which is len bytes long or invalid, escaped. */
static void add_escaped(struct text *out, const unsigned char *p, size_t len)
{
	if (len == 0)
		text_puts(out, "\xef\xbf\xbd");
	else if (*p == '"' || *p == '\\')
		text_printf(out, "\\%c", *p);
	else
		text_printf(out, "\\u%04x", p[len - 1]);
}

void json_add_string(struct text *out, const char *bytes, size_t n)
{
	const unsigned char *p = (const unsigned char *)bytes;
	size_t n_added = 0;

	text_puts(out, "\"");
	for (size_t i = 0; i < n;) {
		size_t len = utf8_length(p + i, n - i),
		       next = i + (len ? len : 1);

		if (len == 0 || p[i] == '"' || p[i] == '\\' ||
		    utf8_is_control(p + i)) {
			text_add(out, bytes + n_added, i - n_added);
			add_escaped(out, p + i, len);
			n_added = next;
		}
		i = next;
	}
	if (n_added < n)
		text_add(out, bytes + n_added, n - n_added);
	text_puts(out, "\"");
}
