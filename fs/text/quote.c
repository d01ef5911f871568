/* SPDX-License-Identifier: MIT */
#include "fs/text/quote.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gossip/base/text.h"
#include "gossip/base/utf8.h"
#include "gossip/base/util.h"

void quote_add(struct text *out, const char *bytes, size_t n)
{
	for (size_t i = 0; i < n;) {
		const unsigned char *p = (const unsigned char *)bytes + i;
		size_t len = utf8_length(p, n - i);
		/* An 8-bit terminal treats the bytes 0x80 to 0x9f as C1 control
		 * characters. */
		bool is_control = len > 0 ? utf8_is_control(p) : *p < 0xa0;

		for (size_t end = i + (len > 0 ? len : 1); i < end; i++)
			if (is_control)
				text_printf(out, "\\x%02x",
					    (unsigned char)bytes[i]);
			else
				text_add(out, bytes + i, 1);
	}
}

char *quote_string(const char *s)
{
	struct text out = {0};

	quote_add(&out, s, strlen(s));
	text_add(&out, "", 1);
	return out.base;
}

void quote_for_shell(struct text *out, const char *word)
{
	static const char plain[] = "abcdefghijklmnopqrstuvwxyz0123456789"
				    "ABCDEFGHIJKLMNOPQRSTUVWXYZ-_.+/";

	if (word[0] != '\0' && word[strspn(word, plain)] == '\0') {
		text_puts(out, word);
		return;
	}
	text_puts(out, "'");
	for (; *word != '\0'; word++)
		if (*word == '\'')
			text_puts(out, "'\"'\"'");
		else
			text_add(out, word, 1);
	text_puts(out, "'");
}

void quote_escaped_for_shell(struct text *out, const char *word)
{
	text_puts(out, "$'");
	for (; *word != '\0'; word++) {
		unsigned char c = (unsigned char)*word;

		if (c < ' ' || c > '~' || strchr("|'\\", c) != NULL)
			text_printf(out, "\\%03o", c);
		else
			text_add(out, word, 1);
	}
	text_puts(out, "'");
}

/* JOURNAL_STREAM has the device and inode of the journal's stream
 * (systemd.exec(5)). Compare them, because stderr may have been redirected. */
bool quote_is_journal(void)
{
	const char *stream = getenv("JOURNAL_STREAM");
	unsigned long long dev, ino;
	struct stat st;

	/* NOLINTNEXTLINE(cert-err34-c): only compared */
	return stream != NULL && sscanf(stream, "%llu:%llu", &dev, &ino) == 2 &&
	       fstat(STDERR_FILENO, &st) == 0 && st.st_dev == dev &&
	       st.st_ino == ino;
}

void quote_vsay(const char *verb, const char *format, va_list args)
{
	char *message = NULL;

	mem_check(vasprintf(&message, format, args) < 0 ? NULL : message);
	char *quoted = quote_string(message);
	fprintf(stderr, "%sringfs: %s: %s\n", quote_is_journal() ? "<3>" : "",
		verb, quoted);
	free(quoted);
	free(message);
}

void quote_say(const char *verb, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	quote_vsay(verb, format, args);
	va_end(args);
}
