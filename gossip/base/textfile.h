/* SPDX-License-Identifier: MIT */
/* Reads text files, whichever editor or system wrote them. Lists of names, ctl, the
 * configuration and key files are all read by these rules:
 *
 * - Text that begins with the byte order mark of UTF-16 is converted to UTF-8. All
 *   other bytes are left as they are.
 * - A line ends with LF. Carriage returns before it are not part of the line. In a text
 *   without any LF, CR ends the lines. The last line needs no terminator.
 * - A byte order mark at the beginning of a line is dropped: after cat(1), any line may
 *   have one. So is the Ctrl-Z with which DOS ends a file.
 * - Lines of nothing but blanks are skipped. A blank is a space, a tab, a vertical tab,
 *   a form feed, or the no-break space of text that was copied from a web page.
 *
 * Thread: any. */
#ifndef GOSSIP_BASE_TEXTFILE_H
#define GOSSIP_BASE_TEXTFILE_H

#include <stddef.h>
#include <string.h>

#include "gossip/base/text.h"
#include "gossip/base/util.h"

/* A borrowed range of bytes, without a terminating NUL. */
struct span {
	const char *at;
	size_t len;
};

/* ---- Reading ---- */

struct textfile_limits {
	size_t max_bytes;
	size_t max_lines;      /* 0: no limit */
	size_t max_line_bytes; /* 0: no limit */
};

/* Read fd until end of file, or until a limit is exceeded. For the limits, a NUL also
 * ends a line. Text of up to 64 KiB leaves no copy in freed memory, so it may be a
 * secret.
 *
 * out must be empty. It receives the NUL-terminated text, which text_finish() releases.
 *
 * Returns 0, -EFBIG if a limit is exceeded, the error of textfile_decode(), or that of
 * read(2). After an error, why has a message and out is empty. */
int textfile_read(int fd, const struct textfile_limits *limits,
		  struct text *out, char why[GOSSIP_ERRMSG_SIZE]);

/* Like textfile_read(), but never convert UTF-16. */
int textfile_read_bytes(int fd, const struct textfile_limits *limits,
			struct text *out, char why[GOSSIP_ERRMSG_SIZE]);

struct textfile_tally {
	size_t n_bytes;
	size_t n_lines;
	size_t line_bytes;
};

/* The state of textfile_read_part(). Initialize fd and limits, and zero the rest.
 * Release text with text_finish(). */
struct textfile_reader {
	int fd;
	const struct textfile_limits *limits;
	struct text text;
	size_t n_given; /* bytes of text returned by the last call */
	struct textfile_tally tally;
	bool is_verbatim; /* a byte order mark has no meaning */
	bool is_over;
};

/* Like textfile_read(), but return a chunk of complete lines, borrowed until
 * the next call. max_bytes applies per chunk. UTF-16 text, and text without an
 * LF, form a single chunk. Returns 1, 0 at end of file, or an error that leaves
 * r unusable. */
int textfile_read_part(struct textfile_reader *r, struct span *out,
		       char why[GOSSIP_ERRMSG_SIZE]);

/* Return whether text begins with a byte order mark of UTF-16. */
bool textfile_has_utf16_mark(struct span text);

/* If x, a whole file, begins with such a mark, convert it to UTF-8. Returns 0, or
 * -EILSEQ with a message in why if it is not valid UTF-16 or has a NUL character. */
int textfile_decode(struct text *x, char why[GOSSIP_ERRMSG_SIZE]);

/* ---- Lines ---- */

struct textfile {
	struct span rest;
	char line_end;
	unsigned number;  /* the current line's number, from 1 */
	struct span line; /* without byte order mark and line ending */
	struct span raw;  /* the line as read, without line_end */
};

/* Start iterating over the lines of text, which is borrowed while they are in use. */
void textfile_init(struct textfile *f, struct span text);

/* Go to the next line that is not blank. False at the end. */
bool textfile_next(struct textfile *f);

/* Return a raw line without its byte order mark and its carriage returns. */
struct span textfile_clean(struct span raw);

#define TEXTFILE_HAS_NUL "has a NUL byte (UTF-16 needs a byte order mark)"

/* Check a line from textfile_clean(). Returns NULL if it is valid text, or else a
 * reason such as TEXTFILE_HAS_NUL. */
const char *textfile_flaw(struct span line);

/* ---- Words ---- */

/* Return the length in bytes of the blank character that starts s, or 0. */
size_t span_blank(struct span s);

/* Return s without blanks at either end. */
struct span span_trim(struct span s);

/* Return the next blank-separated word of *s, and advance *s past it. The result is
 * empty if no word is left. */
struct span span_take_word(struct span *s);

/* Return s as a string, up to its first NUL. free() releases it. */
char *span_copy(struct span s);

/* Return s without its first n bytes. */
static inline struct span span_after(struct span s, size_t n)
{
	return (struct span){s.at + n, s.len - n};
}

/* If s begins with prefix, advance it past that and return true. */
bool span_take(struct span *s, const char *prefix);

#endif
