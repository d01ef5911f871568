/* SPDX-License-Identifier: MIT */
/* Names for a terminal. A name may contain any bytes, and some of them would
 * move the cursor or give the terminal commands. */
#ifndef FS_TEXT_QUOTE_H
#define FS_TEXT_QUOTE_H

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>

struct text;

/* Add n bytes to out, with \xNN for each byte of a control character: C0, DEL,
 * and C1 as UTF-8 or as a single byte. Quoting twice changes nothing. */
void quote_add(struct text *out, const char *bytes, size_t n);

/* Return a quoted copy of s. free() releases it. */
char *quote_string(const char *s);

/* Add word to out, so that a shell reads it as one word, and as text. */
void quote_for_shell(struct text *out, const char *word);

/* Print "ringfs: VERB: " and the quoted message as one line on stderr. */
void quote_vsay(const char *verb, const char *format, va_list args)
	__attribute__((format(printf, 2, 0)));
void quote_say(const char *verb, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Return whether stderr is the journal. There those lines have the priority of
 * an error. */
bool quote_is_journal(void);

#endif
