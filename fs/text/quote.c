/* SPDX-License-Identifier: MIT */
#include "fs/text/quote.h"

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

void quote_argument(struct text *out, const char *word)
{
	char *shown = quote_string(word);

	if (strcmp(shown, word) != 0)
		quote_escaped_for_shell(out, word);
	else
		quote_for_shell(out, word);
	free(shown);
}

char *quote_argument_string(const char *word)
{
	struct text out = {0};

	quote_argument(&out, word);
	text_add(&out, "", 1);
	return out.base;
}

/* A line of a key file is "ringfs-key-1 BASE64= CHECK" (gossip/seal/seal.h). */
#define SECRET_PREFIX "ringfs-key-"
#define BASE64                                                                 \
	"abcdefghijklmnopqrstuvwxyz0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ+/"

/* Skip blanks and quotes, also those that quote_add() has escaped. */
static char *skip_separators(char *at)
{
	for (;;) {
		at += strspn(at, " \t\r\n'\"");
		if (strncmp(at, "\\x0", strlen("\\x0")) != 0 || at[3] == '\0')
			return at;
		at += strlen("\\x09");
	}
}

void quote_hide_secrets(char *message, bool also_bare)
{
	for (char *at = message; (at = strstr(at, SECRET_PREFIX)) != NULL;) {
		at += strlen(SECRET_PREFIX);
		char *blank = at + strspn(at, "0123456789");
		char *key = skip_separators(blank);

		if (blank > at && key > blank)
			memset(key, '*', strspn(key, BASE64));
	}
	for (char *at = message; also_bare && *at != '\0';) {
		size_t n = strspn(at, BASE64);

		if (n >= QUOTE_SECRET_LEN && at[n] == '=')
			memset(at + n - QUOTE_SECRET_LEN, '*',
			       QUOTE_SECRET_LEN);
		at += n > 0 ? n : 1;
	}
}

/* These subcommands take key files, and no names of keys. */
static bool takes_secrets(const char *verb)
{
	return strcmp(verb, "mount") == 0 || strcmp(verb, "repair") == 0 ||
	       strcmp(verb, "keys") == 0;
}

/* JOURNAL_STREAM has the device and inode of the journal's stream
 * (systemd.exec(5)). Compare them, because stderr may have been redirected. */
bool quote_is_journal(void)
{
	const char *stream = getenv("JOURNAL_STREAM");
	unsigned long long dev, ino;
	struct stat st;

	/* NOLINTNEXTLINE(cert-err34-c,bugprone-unchecked-*): only compared */
	return stream != NULL && sscanf(stream, "%llu:%llu", &dev, &ino) == 2 &&
	       fstat(STDERR_FILENO, &st) == 0 && st.st_dev == dev &&
	       st.st_ino == ino;
}

void quote_vsay(const char *verb, const char *format, va_list args)
{
	char *message = NULL;

	mem_check(vasprintf(&message, format, args) < 0 ? NULL : message);
	quote_hide_secrets(message, takes_secrets(verb));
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
