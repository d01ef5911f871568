/* SPDX-License-Identifier: MIT */
#include "fs/daemon/config/config.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "fs/text/quote.h"

/* A line has room for the longest path, and for all tags. */
static const struct textfile_limits limits = {.max_bytes = 1 << 20,
					      .max_line_bytes = 16 << 10};

const char *config_take_quote(struct span *s)
{
	/* Also accept typographic quotes, which word processors and blogs insert. */
	static const char *const marks[][2] = {
		{"\"", "\""},
		{"'", "'"},
		{"\xe2\x80\x9c", "\xe2\x80\x9d"},
		{"\xe2\x80\x98", "\xe2\x80\x99"},
	};

	for (size_t i = 0; i < sizeof(marks) / sizeof(marks[0]); i++)
		if (span_take(s, marks[i][0]))
			return marks[i][1];
	return NULL;
}

/* If s begins with a complete quoted string, store the text between the quotes in
 * *inside, and advance s past the closing quote. */
static bool take_quoted_string(struct span *s, struct span *inside)
{
	struct span rest = *s;
	const char *mark = config_take_quote(&rest);
	const char *end =
		mark ? memmem(rest.at, rest.len, mark, strlen(mark)) : NULL;

	if (end == NULL)
		return false;
	*inside = (struct span){rest.at, (size_t)(end - rest.at)};
	*s = span_after(rest, inside->len + strlen(mark));
	return true;
}

bool config_unquote(struct span *value)
{
	struct span rest = *value;
	struct span inside;

	if (config_take_quote(&rest) == NULL)
		return true;
	rest = *value;
	if (!take_quoted_string(&rest, &inside) || rest.len > 0)
		return false;
	*value = inside;
	return true;
}

static bool is_comment(struct span word)
{
	return word.len > 0 && (word.at[0] == '#' || word.at[0] == ';');
}

/* Return text, the part of a line after '=', without its comment. A comment
 * begins at an unquoted word that starts with '#' or ';'. */
static struct span strip_comment(struct span text)
{
	struct span rest = span_trim(text);
	struct span value = {rest.at, 0};
	struct span inside;

	if (!take_quoted_string(&rest, &inside)) {
		struct span first = span_take_word(&rest);

		/* In "x = #1", "x=#" and "x=;a", the first word is a value and
		 * not a comment. */
		if (is_comment(first) && first.at > text.at &&
		    (first.at[0] == ';' || first.len == 1))
			return value;
	}
	for (;;) {
		value.len = (size_t)(rest.at - value.at);
		struct span word = span_take_word(&rest);
		if (word.len == 0 || is_comment(word))
			return value;
	}
}

/* Parse a value as ringfs 1.0.0 did. text begins after the '=', and extends to
 * the end of the file. */
static struct span parse_legacy_value(struct span text)
{
	size_t n = 0;

	while (n < text.len && text.at[n] != '\n' &&
	       !(text.at[n] == ';' && n > 0 &&
		 isspace((unsigned char)text.at[n - 1])))
		n++;
	text.len = n;
	while (text.len > 0 && isspace((unsigned char)text.at[0]))
		text = span_after(text, 1);
	while (text.len > 0 && isspace((unsigned char)text.at[text.len - 1]))
		text.len--;
	return text;
}

/* Parse the current line of f. Returns 1 for an entry, 0 for a comment, or
 * -EINVAL. */
static int parse_entry(const struct textfile *f, struct config_entry *out,
		       char why[GOSSIP_ERRMSG_SIZE])
{
	struct span line = span_trim(f->line);
	const char *flaw = textfile_flaw(line);
	size_t n = 0;

	if (flaw != NULL)
		return gossip_refuse(why, -EINVAL, "%s", flaw);
	if (is_comment(line))
		return 0;
	if (line.at[0] == '[')
		return gossip_refuse(why, -EINVAL,
				     "%.*s]: this file has no sections",
				     (int)strcspn(line.at, "]\r\n"), line.at);
	while (n < line.len && line.at[n] != '=' && line.at[n] != ':')
		n++;
	if (n == 0 || n == line.len)
		return gossip_refuse(why, -EINVAL, "expected NAME = VALUE");
	struct span text = span_after(line, n + 1);

	*out = (struct config_entry){
		.line = f->number,
		.name = span_trim((struct span){line.at, n}),
		.value = strip_comment(text)};
	text.len = (size_t)(f->rest.at + f->rest.len - text.at);
	out->literal = parse_legacy_value(text);
	return 1;
}

static int read_text(const char *path, struct text *out,
		     char why[GOSSIP_ERRMSG_SIZE])
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);

	if (fd < 0) {
		gossip_refuse(why, 0, "%s", strerror(errno));
		return -EIO;
	}
	int rc = textfile_read(fd, &limits, out, why);
	close(fd);
	return rc;
}

int config_read(const char *path, config_cb on_entry, void *data)
{
	char why[GOSSIP_ERRMSG_SIZE];
	struct config_entry entry;
	struct textfile f;
	struct text text;
	int rc = read_text(path, &text, why);

	if (rc < 0) {
		quote_say("mount", "--config %s: %s", path, why);
		return rc;
	}
	textfile_init(&f, (struct span){text.base, text.len});
	while (rc == 0 && textfile_next(&f)) {
		rc = parse_entry(&f, &entry, why);
		if (rc > 0)
			rc = on_entry(data, &entry, why);
	}
	if (rc < 0)
		quote_say("mount", "%s:%u: %s", path, f.number, why);
	text_finish(&text);
	return rc;
}

char config_fold_name(char c)
{
	return (char)(c == '_' ? '-' : tolower((unsigned char)c));
}
