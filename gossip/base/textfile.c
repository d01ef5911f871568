/* SPDX-License-Identifier: MIT */
#include "gossip/base/textfile.h"

#include <byteswap.h>
#include <errno.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>
#include <unistr.h>

#include "gossip/base/util.h"

#define UTF8_BOM       "\xef\xbb\xbf"
#define UTF16_BOM      0xfeff
#define NO_BREAK_SPACE "\xc2\xa0"
#define DOS_END	       "\x1a"
#define PART_BYTES     (256u << 10)
#define FIRST_CAP      (128u << 10)

/* ---- Words ---- */

bool span_take(struct span *s, const char *prefix)
{
	size_t n = strlen(prefix);

	if (s->len < n || memcmp(s->at, prefix, n) != 0)
		return false;
	*s = span_after(*s, n);
	return true;
}

static bool drop_suffix(struct span *s, const char *suffix)
{
	size_t n = strlen(suffix);

	if (s->len < n || memcmp(s->at + s->len - n, suffix, n) != 0)
		return false;
	s->len -= n;
	return true;
}

static const char *const blanks[] = {" ",  "\t",	   "\f",
				     "\v", NO_BREAK_SPACE, NULL};

size_t span_blank(struct span s)
{
	for (const char *const *blank = blanks; *blank != NULL; blank++)
		if (span_take(&s, *blank))
			return strlen(*blank);
	return 0;
}

static struct span skip_blanks(struct span s)
{
	for (size_t n; (n = span_blank(s)) > 0;)
		s = span_after(s, n);
	return s;
}

struct span span_trim(struct span s)
{
	s = skip_blanks(s);
	for (const char *const *blank = blanks; *blank != NULL;)
		blank = drop_suffix(&s, *blank) ? blanks : blank + 1;
	return s;
}

struct span span_take_word(struct span *s)
{
	struct span word = skip_blanks(*s);

	*s = word;
	while (s->len > 0 && span_blank(*s) == 0)
		*s = span_after(*s, 1);
	word.len -= s->len;
	return word;
}

char *span_copy(struct span s)
{
	return mem_check(strndup(s.at, s.len));
}

/* ---- Lines ---- */

void textfile_init(struct textfile *f, struct span text)
{
	bool has_lf = text.len > 0 && memchr(text.at, '\n', text.len) != NULL;

	drop_suffix(&text, DOS_END);
	*f = (struct textfile){.rest = text, .line_end = has_lf ? '\n' : '\r'};
}

bool textfile_next(struct textfile *f)
{
	while (f->rest.len > 0) {
		const char *end = memchr(f->rest.at, f->line_end, f->rest.len);

		f->raw = f->rest;
		if (end != NULL)
			f->raw.len = (size_t)(end - f->rest.at);
		f->rest = span_after(f->rest, f->raw.len + (end != NULL));
		f->line = textfile_clean(f->raw);
		f->number++;
		if (skip_blanks(f->line).len > 0)
			return true;
	}
	return false;
}

struct span textfile_clean(struct span raw)
{
	while (span_take(&raw, UTF8_BOM) || drop_suffix(&raw, "\r"))
		continue;
	return raw;
}

const char *textfile_flaw(struct span line)
{
	if (memchr(line.at, '\0', line.len) != NULL)
		return TEXTFILE_HAS_NUL;
	if (memchr(line.at, '\r', line.len) != NULL)
		return "has a carriage return before its end";
	return NULL;
}

/* ---- UTF-16 ---- */

bool textfile_has_utf16_mark(struct span text)
{
	return span_take(&text, "\xff\xfe") || span_take(&text, "\xfe\xff");
}

/* Return an empty buffer that is large enough for any small file. realloc(3) could
 * leave a copy of a secret in freed memory. */
static struct text alloc_buffer(void)
{
	return (struct text){.base = xmalloc(FIRST_CAP), .cap = FIRST_CAP};
}

static void wipe(struct text *x)
{
	explicit_bzero(x->base, x->len);
	text_finish(x);
}

/* iconv(3) would load modules, which the static program cannot do. */
int textfile_decode(struct text *x, char why[GOSSIP_ERRMSG_SIZE])
{
	if (!textfile_has_utf16_mark((struct span){x->base, x->len}))
		return 0;
	uint16_t *units = (void *)x->base;
	size_t n_units = x->len / 2;
	/* A unit gives at most 3 bytes. With room for them and a final NUL, no buffer
	 * is reallocated, which could leave a copy of a secret. */
	struct text utf8 = {.base = xmalloc(3 * n_units), .cap = 3 * n_units};
	size_t len = utf8.cap;

	if (units[0] != UTF16_BOM)
		for (size_t i = 0; i < n_units; i++)
			units[i] = bswap_16(units[i]);
	bool is_valid = x->len % 2 == 0 &&
			u16_to_u8(units + 1, n_units - 1, (uint8_t *)utf8.base,
				  &len) != NULL &&
			memchr(utf8.base, '\0', len) == NULL;

	utf8.len = len;
	wipe(x);
	*x = utf8;
	if (is_valid)
		return 0;
	return gossip_refuse(why, -EILSEQ,
			     "has the byte order mark of UTF-16, but is not "
			     "UTF-16 text; save it as UTF-8");
}

/* ---- Reading ---- */

/* Return the number of bytes before the first LF, CR or NUL, looking at no more than n
 * or 512 bytes. */
static size_t len_before_line_end(const char *at, size_t n)
{
	static const char ends[] = {'\n', '\r', '\0'};
	/* Bound the search, or each line would scan the whole text for an absent byte. */
	const size_t window = 512;

	n = n < window ? n : window;
	for (size_t i = 0; i < sizeof(ends); i++) {
		const char *end = memchr(at, ends[i], n);

		if (end != NULL)
			n = (size_t)(end - at);
	}
	return n;
}

/* Update the tally with the bytes that were read since the last call. Returns 0, or
 * -EFBIG if a limit is exceeded. */
static int check_limits(struct textfile_reader *r, char why[GOSSIP_ERRMSG_SIZE])
{
	const struct textfile_limits *limits = r->limits;
	const struct text *x = &r->text;
	struct textfile_tally *t = &r->tally;
	bool nul_ends =
		r->is_verbatim ||
		!textfile_has_utf16_mark((struct span){x->base, x->len});

	for (size_t n = 0; t->n_bytes < x->len; t->n_bytes += n) {
		char c = x->base[t->n_bytes];
		bool is_end = c == '\n' || (c == '\0' && nul_ends);

		n = (unsigned char)c <= '\r'
			    ? 1
			    : len_before_line_end(x->base + t->n_bytes,
						  x->len - t->n_bytes);
		t->n_lines += is_end;
		t->line_bytes = is_end || c == '\r' ? 0 : t->line_bytes + n;
		if (limits->max_line_bytes > 0 &&
		    t->line_bytes > limits->max_line_bytes)
			return gossip_refuse(
				why, -EFBIG,
				"line %zu is longer than %zu bytes",
				t->n_lines + 1, limits->max_line_bytes);
	}
	if (limits->max_lines > 0 && t->n_lines > limits->max_lines)
		return gossip_refuse(why, -EFBIG, "has more than %zu lines",
				     limits->max_lines);
	if (x->len > limits->max_bytes)
		return gossip_refuse(why, -EFBIG, "is longer than %zu bytes",
				     limits->max_bytes);
	return 0;
}

/* Return the length of x up to and including its last LF. Returns 0 if x cannot be
 * split: it has no LF, or begins with a UTF-16 byte order mark. */
static size_t whole_lines_len(const struct text *x)
{
	struct span text = {x->base, x->len};
	const char *end = textfile_has_utf16_mark(text)
				  ? NULL
				  : memrchr(text.at, '\n', text.len);

	return end != NULL ? (size_t)(end + 1 - text.at) : 0;
}

/* Read until end of file, or until the text has at least `enough` bytes and can be
 * split after a line. */
static int read_with_limits(struct textfile_reader *r, size_t enough,
			    char why[GOSSIP_ERRMSG_SIZE])
{
	char piece[16 << 10];
	int rc = 0;

	while (rc == 0 && !r->is_over) {
		if (r->text.len >= enough && whole_lines_len(&r->text) > 0)
			break;
		if (r->text.len >= enough)
			enough *= 2;
		ssize_t n = read(r->fd, piece, sizeof(piece));

		r->is_over = n == 0;
		if (n > 0) {
			text_add(&r->text, piece, (size_t)n);
			rc = check_limits(r, why);
		} else if (n < 0 && errno != EINTR) {
			rc = gossip_refuse(why, -errno, "%s", strerror(errno));
		}
	}
	explicit_bzero(piece, sizeof(piece));
	return rc;
}

static int read_text(struct textfile_reader *r, size_t enough,
		     char why[GOSSIP_ERRMSG_SIZE])
{
	int rc = read_with_limits(r, enough, why);

	return rc != 0 || r->is_verbatim ? rc : textfile_decode(&r->text, why);
}

int textfile_read_part(struct textfile_reader *r, struct span *out,
		       char why[GOSSIP_ERRMSG_SIZE])
{
	if (r->is_over)
		return 0;
	if (r->text.base == NULL)
		r->text = alloc_buffer();
	r->text.len -= r->n_given;
	r->tally.n_bytes -= r->n_given;
	memmove(r->text.base, r->text.base + r->n_given, r->text.len);
	int rc = read_text(r, PART_BYTES, why);

	r->n_given = r->is_over ? r->text.len : whole_lines_len(&r->text);
	*out = (struct span){r->text.base, r->n_given};
	return rc < 0 ? rc : 1;
}

static int read_whole(struct textfile_reader r, struct text *out,
		      char why[GOSSIP_ERRMSG_SIZE])
{
	r.text = alloc_buffer();
	int rc = read_text(&r, SIZE_MAX, why);

	*out = r.text;
	if (rc != 0) {
		wipe(out);
		return rc;
	}
	text_add(out, "", 1);
	out->len--;
	return 0;
}

int textfile_read(int fd, const struct textfile_limits *limits,
		  struct text *out, char why[GOSSIP_ERRMSG_SIZE])
{
	struct textfile_reader r = {.fd = fd, .limits = limits};

	return read_whole(r, out, why);
}

int textfile_read_bytes(int fd, const struct textfile_limits *limits,
			struct text *out, char why[GOSSIP_ERRMSG_SIZE])
{
	struct textfile_reader r = {
		.fd = fd, .limits = limits, .is_verbatim = true};

	return read_whole(r, out, why);
}
