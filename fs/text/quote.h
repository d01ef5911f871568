/* SPDX-License-Identifier: MIT */
/* Escapes names for terminals and shells. A name may contain any bytes,
 * including terminal control sequences. */
#ifndef FS_TEXT_QUOTE_H
#define FS_TEXT_QUOTE_H

#include <stdarg.h>
#include <stddef.h>

struct text;

/* Add n bytes to out, with \xNN for each byte of a control character: C0, DEL,
 * and C1 as UTF-8 or as a single byte. Quoting twice changes nothing. */
void quote_add(struct text *out, const char *bytes, size_t n);

/* Return a quoted copy of s. free() releases it. */
char *quote_string(const char *s);

/* Append word to out, quoted so that a shell reads it as one literal word. */
void quote_for_shell(struct text *out, const char *word);

/* The same as $'...', in printable ASCII without a bar. dash does not know this form. */
void quote_escaped_for_shell(struct text *out, const char *word);

/* Append word as an argument of a command that a message suggests. Unlike the result
 * of quote_for_shell(), it is still the same word after quote_add(). */
void quote_argument(struct text *out, const char *word);
/* The same, as a new string. free() releases it. */
char *quote_argument_string(const char *word);

#define QUOTE_SECRET_LEN 43 /* of a secret key in base64, without its '=' */

/* Overwrite the secret keys in message with asterisks: what follows the first word of
 * a key file's line. If the message is not about names that users choose, pass
 * also_bare, to cover anything else that has the form of a secret key. */
void quote_hide_secrets(char *message, bool also_bare);

/* Print "ringfs: VERB: " and the quoted message as one line on stderr, without
 * secret keys. */
void quote_vsay(const char *verb, const char *format, va_list args)
	__attribute__((format(printf, 2, 0)));
void quote_say(const char *verb, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Return whether stderr is the systemd journal. If so, quote_say() gives its
 * lines the error priority. */
bool quote_is_journal(void);

#endif
