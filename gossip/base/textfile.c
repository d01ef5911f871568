/* SPDX-License-Identifier: MIT */
#include "gossip/base/textfile.h"

#include <errno.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include "gossip/base/util.h"

#define UTF8_BOM       "\xef\xbb\xbf"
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

/* Return whether CR separates the lines: text has no LF, and at least two CRs. A single
 * CR is more likely part of a name. */
static bool has_cr_lines(struct span text)
{
	if (text.len == 0 || memchr(text.at, '\n', text.len) != NULL)
		return false;
	return memchr(text.at, '\r', text.len) !=
	       memrchr(text.at, '\r', text.len);
}

void textfile_init(struct textfile *f, struct span text)
{
	drop_suffix(&text, DOS_END);
	*f = (struct textfile){.rest = text,
			       .line_end = has_cr_lines(text) ? '\r' : '\n'};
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
		return "has a NUL byte";
	if (memchr(line.at, '\r', line.len) != NULL)
		return "has a carriage return before its end";
	return NULL;
}

/* ---- UTF-16 ---- */

static bool has_utf16_bom(struct span text)
{
	return span_take(&text, "\xff\xfe") || span_take(&text, "\xfe\xff");
}

/* Return whether text is UTF-16 with a byte order mark. A list of file names may begin
 * with the same two bytes by chance. Text counts as such a list if it has no NUL and
 * ends in LF, or if its length is odd and it ends in NUL. */
static bool is_marked_utf16(struct span text)
{
	if (!has_utf16_bom(text))
		return false;
	if (memchr(text.at, '\0', text.len) == NULL)
		return text.at[text.len - 1] != '\n';
	return text.len % 2 == 0 || text.at[text.len - 1] != '\0';
}

/* Return whether text looks like UTF-16 without a byte order mark: it has a 16-bit
 * newline, and over 40% of its bytes are NUL. It would otherwise be misread as a
 * NUL-separated list of one-letter names. */
static bool is_unmarked_utf16(struct span text)
{
	size_t n_nuls = 0;

	if (text.len % 2 != 0 ||
	    (memmem(text.at, text.len, "\0\n\0", 3) == NULL))
		return false;
	for (size_t i = 0; i < text.len; i++)
		n_nuls += text.at[i] == '\0';
	return n_nuls * 5 > text.len * 2;
}

bool textfile_is_wide(struct span text)
{
	return is_marked_utf16(text) || is_unmarked_utf16(text);
}

/* Consume and return one UTF-16 code unit. Returns 0 if fewer than two bytes are left. */
static uint32_t take_unit(struct span *s, bool is_big_endian)
{
	const unsigned char *p = (const unsigned char *)s->at;

	if (s->len < 2)
		return 0;
	*s = span_after(*s, 2);
	return (uint32_t)p[!is_big_endian] << 8 | p[is_big_endian];
}

/* Consume and return one code point. Returns 0 if it is NUL or invalid (RFC 2781, 2.2). */
static uint32_t take_character(struct span *s, bool is_big_endian)
{
	uint32_t high = take_unit(s, is_big_endian);

	if (high < 0xd800 || high > 0xdfff)
		return high;
	uint32_t low = take_unit(s, is_big_endian);
	if (high > 0xdbff || low < 0xdc00 || low > 0xdfff)
		return 0;
	return 0x10000 + ((high & 0x3ff) << 10 | (low & 0x3ff));
}

static void add_utf8(struct text *out, uint32_t c)
{
	static const unsigned char first[] = {0, 0xc0, 0xe0, 0xf0};
	unsigned n_more = (c >= 0x80) + (c >= 0x800) + (c >= 0x10000);
	unsigned char byte = (unsigned char)(first[n_more] | c >> 6 * n_more);

	text_add(out, &byte, 1);
	while (n_more-- > 0) {
		byte = 0x80 | (c >> 6 * n_more & 0x3f);
		text_add(out, &byte, 1);
	}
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

/* Convert x from UTF-16 to UTF-8. iconv(3) is not used, because it loads modules that a
 * static build cannot rely on. */
static int convert_utf16(struct text *x, char why[GOSSIP_ERRMSG_SIZE])
{
	struct span rest = {x->base + 2, x->len - 2};
	bool is_big_endian = x->base[0] == '\xfe';
	struct text utf8 = alloc_buffer();
	unsigned line = 1;
	uint32_t c = 1;

	while (rest.len > 0 &&
	       (c = take_character(&rest, is_big_endian)) != 0) {
		add_utf8(&utf8, c);
		line += c == '\n';
	}
	wipe(x);
	*x = utf8;
	if (c != 0)
		return 0;
	return gossip_refuse(why, -EILSEQ,
			     "begins like UTF-16, but line %u is not; save it "
			     "as UTF-8",
			     line);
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

/* Update t with the bytes that were added to x since the last call. Returns 0, or
 * -EFBIG if a limit is exceeded. */
static int check_limits(const struct text *x,
			const struct textfile_limits *limits,
			struct textfile_tally *t, char why[GOSSIP_ERRMSG_SIZE])
{
	bool nul_ends = !has_utf16_bom((struct span){x->base, x->len});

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
	const char *end =
		has_utf16_bom(text) ? NULL : memrchr(text.at, '\n', text.len);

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
			rc = check_limits(&r->text, r->limits, &r->tally, why);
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
	struct span text = {r->text.base, r->text.len};

	if (rc == 0 && is_marked_utf16(text))
		return convert_utf16(&r->text, why);
	if (rc == 0 && is_unmarked_utf16(text))
		return gossip_refuse(why, -EILSEQ,
				     "looks like UTF-16 without a byte order "
				     "mark; save it as UTF-8");
	return rc;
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

int textfile_read(int fd, const struct textfile_limits *limits,
		  struct text *out, char why[GOSSIP_ERRMSG_SIZE])
{
	struct textfile_reader r = {
		.fd = fd, .limits = limits, .text = alloc_buffer()};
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
