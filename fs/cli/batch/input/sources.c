/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/input/sources.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/batch/input/header_row.h"
#include "fs/cli/batch/input/shape.h"
#include "fs/cli/batch/input/sheet.h"
#include "fs/cli/names.h"
#include "fs/text/json.h"
#include "gossip/base/mem.h"

/* ---- The command line ---- */

static bool is_separator(const char *word)
{
	size_t n = strspn(word, ":");

	return (n == 3 || n == 4) &&
	       (word[n] == '\0' || strcmp(word + n, "+") == 0);
}

size_t sources_find_separator(char *const *words, size_t n)
{
	size_t i = 0;

	while (i < n && !is_separator(words[i]))
		i++;
	return i;
}

static void add_source(struct sources *s, struct source source)
{
	s->all = xgrown(s->all, s->n, &s->cap, sizeof(source));
	s->all[s->n++] = source;
}

void sources_add_file(struct sources *s, const char *path)
{
	add_source(s, (struct source){.path = path});
}

void sources_parse(struct sources *s, char *const *words, size_t n)
{
	while (n > 0) {
		size_t n_args = sources_find_separator(words + 1, n - 1);
		bool are_files = words[0][3] == ':';

		assert(is_separator(words[0]));
		if (strchr(words[0], '+') != NULL)
			cli_usage(
				s->verb,
				"%s: to pair lists, write: paste A B | ringfs "
				"map --colsep '\\t'",
				words[0]);
		if (n_args == 0)
			cli_usage(s->verb, "%s has no %s after it", words[0],
				  are_files ? "file" : "item");
		for (size_t i = 1; are_files && i <= n_args; i++)
			sources_add_file(s, words[i]);
		if (!are_files)
			add_source(s, (struct source){.args = words + 1,
						      .n_args = n_args});
		words += n_args + 1;
		n -= n_args + 1;
	}
}

/* ---- Loading ---- */

static void add_row(void *data, struct span row, unsigned line)
{
	struct source *source = data;

	text_add(&source->values, row.at, row.len);
	text_add(&source->values, "", 1);
	source->lines =
		xgrown(source->lines, source->n, &source->cap, sizeof(line));
	source->lines[source->n++] = line;
}

static void add_value(const struct sources *s, struct source *source,
		      struct span value, unsigned line)
{
	if (sources_are_quoted(s)) {
		row_put_word(&source->values, value);
		value.len = 0;
	}
	add_row(source, value, line);
}

/* Warn if text is not UTF-8. It is not converted, because its encoding is
 * unknown, and the bytes may be the correct name of a file. */
static void check_encoding(const struct sources *s, const struct source *source,
			   struct span text)
{
	struct textfile f;

	for (textfile_init(&f, text); textfile_next(&f);)
		if (!json_is_utf8(f.line.at, f.line.len)) {
			cli_say(s->verb,
				"warning: %s, line %u is not UTF-8, and is "
				"passed on unchanged; if it is Windows-1252, "
				"save it as CSV UTF-8, or convert it with "
				"iconv -f WINDOWS-1252 -t UTF-8",
				sources_name(source), f.number);
			return;
		}
}

static char choose_delimiter(const struct sources *s,
			     const struct source *source, struct span text)
{
	if (s->delimiter != 0 || !sheet_is_decimal_column(text))
		return s->delimiter;
	if (s->has_header)
		return ';';
	cli_say(s->verb,
		"warning: %s looks like a heading above numbers with decimal "
		"commas; to read it as one column, add --header",
		sources_name(source));
	return 0;
}

static void add_table(const struct sources *s, struct source *source,
		      struct span text)
{
	char why[GOSSIP_ERRMSG_SIZE];
	struct sheet sheet;

	if (memchr(text.at, '\0', text.len) != NULL)
		cli_usage(s->verb, "%s: it " TEXTFILE_HAS_NUL,
			  sources_name(source));
	sheet_init(&sheet, text, choose_delimiter(s, source, text));
	bool is_given = sheet.delimiter != '\0';

	if (s->has_header && source->path != NULL)
		header_row_choose_format(s, source, &sheet);
	source->has_detected_bars = !is_given && sheet.delimiter == '|';
	if ((sheet.delimiter == '\0' &&
	     sheet_guess_delimiter(&sheet, SHEET_DELIMITERS, why) < 0) ||
	    sheet_read(&sheet, add_row, source, why) < 0)
		cli_usage(s->verb, "%s: %s", sources_name(source), why);
	check_encoding(s, source, text);
}

static void add_lines(const struct sources *s, struct source *source,
		      struct span text)
{
	struct textfile f;
	bool has_warned = false;

	textfile_init(&f, text);
	while (textfile_next(&f)) {
		if (textfile_flaw(f.line) != NULL)
			cli_usage(s->verb, "%s: line %u %s",
				  sources_name(source), f.number,
				  textfile_flaw(f.line));
		const char *doubt =
			has_warned ? NULL
				   : names_doubt_row(f.line, s->separator);

		if (doubt != NULL) {
			cli_say(s->verb,
				"warning: %s, line %u %s; items are taken as "
				"they are",
				sources_name(source), f.number, doubt);
			has_warned = true;
		}
		add_value(s, source, f.line, f.number);
	}
}

/* Add the NUL-separated values in text. Ignore a newline after the last NUL,
 * which an editor may have added. */
static void add_nul_separated(const struct sources *s, struct source *source,
			      const struct text *text)
{
	const char *end = text->base + text->len;

	for (const char *at = text->base; at < end; at += strlen(at) + 1)
		if (at + 1 != end || *at != '\n')
			add_value(s, source, (struct span){at, strlen(at)},
				  (unsigned)source->n + 1);
}

static void load_file(const struct sources *s, struct source *source)
{
	static const struct textfile_limits limits = {NAMES_LIST_BYTES_MAX,
						      NAMES_LIST_MAX, 1 << 20};
	bool is_stdin = strcmp(source->path, "-") == 0;
	int fd = is_stdin ? STDIN_FILENO
			  : open(source->path, O_RDONLY | O_CLOEXEC);
	char why[GOSSIP_ERRMSG_SIZE];
	struct text text = {0};
	int rc = 0;

	if (fd < 0)
		rc = gossip_refuse(why, -EIO, "%s", strerror(errno));
	else if (s->is_nul_separated)
		rc = textfile_read_bytes(fd, &limits, &text, why);
	else
		rc = textfile_read(fd, &limits, &text, why);
	if (fd < 0 || rc < 0) {
		cli_say(s->verb, "%s: %s", sources_name(source), why);
		exit(rc == -EFBIG || rc == -EILSEQ ? EX_USAGE : EX_OSERR);
	}
	if (!is_stdin)
		close(fd);
	if (s->is_csv)
		add_table(s, source, (struct span){text.base, text.len});
	else if (s->is_nul_separated)
		add_nul_separated(s, source, &text);
	else
		add_lines(s, source, (struct span){text.base, text.len});
	text_finish(&text);
}

static bool has_file(const struct sources *s)
{
	for (size_t i = 0; i < s->n; i++)
		if (s->all[i].path != NULL)
			return true;
	return false;
}

/* Add an entry of a ::: list, which --csv parses like a table. Returns whether
 * that has split it into several columns or rows. */
static bool add_csv_entry(const struct sources *s, struct source *source,
			  struct span entry)
{
	size_t n_before = source->n, offset = source->values.len;
	struct row r;

	add_table(s, source, entry);
	if (source->n == n_before) {
		/* Skipping an empty entry would drop all its combinations. */
		if (s->n > 1)
			add_value(s, source, entry, 0);
		return false;
	}
	row_init(&r, &(struct row_format){.is_quoted = true},
		 source->values.base + offset);
	bool is_split = r.n > 1 || source->n > n_before + 1;

	row_finish(&r);
	return is_split;
}

static void load_list(const struct sources *s, struct source *source)
{
	const char *split = NULL;

	for (size_t i = 0; i < source->n_args; i++) {
		struct span arg = {source->args[i], strlen(source->args[i])};

		if (!s->is_csv)
			add_value(s, source, arg, 0);
		else if (add_csv_entry(s, source, arg) && split == NULL)
			split = arg.at;
	}
	/* Without a file, --csv can only have been meant for the lists. */
	if (split == NULL || !has_file(s))
		return;
	char *entry = cli_printable(split);

	cli_say(s->verb,
		"warning: --csv also splits entries after :::, such as "
		"'%.100s'; to keep one whole, quote it as a cell: '\"a,b\"'",
		entry);
	free(entry);
}

static void load(struct sources *s, struct source *source)
{
	if (source->path != NULL)
		load_file(s, source);
	else
		load_list(s, source);
	if (source->path != NULL && s->separator != NULL &&
	    !s->is_nul_separated)
		shape_check_quotes(s, source);
	if (source->path != NULL && s->has_header && source->n > 0)
		shape_clean(s, source, header_row_find(s, source));
	if (source->path != NULL && (s->is_csv || s->separator != NULL))
		shape_check(s, source);
	if (s->has_header && source->n > 0)
		shape_take_header(s, source);
	if (source->n == 0 && s->n > 1)
		cli_usage(s->verb, "%s is empty, so there is no combination",
			  sources_name(source));
}

void sources_load(struct sources *s, uint64_t max_items)
{
	s->n_left = 1;
	for (struct source *source = s->all; source < s->all + s->n; source++) {
		load(s, source);
		if (source->n > 0 && s->n_left > max_items / source->n)
			cli_usage(
				s->verb,
				"the lists would combine to more than %" PRIu64
				" items",
				max_items);
		s->n_left *= source->n;
	}
	header_adopt_case(&s->command, &s->names);
}

/* ---- Combining ---- */

unsigned sources_next(struct sources *s, struct text *out)
{
	assert(s->n > 0 && s->n_left > 0);
	bool has_lines =
		s->n == 1 && s->all->path != NULL && !s->is_nul_separated;
	unsigned line = has_lines ? s->all->lines[s->all->index] : 0;

	out->len = 0;
	for (size_t i = 0; i < s->n; i++) {
		text_puts(out, s->all[i].values.base + s->all[i].at);
		text_add(out, i + 1 < s->n ? " " : "", 1);
	}
	out->len--;
	for (size_t i = s->n; i-- > 0;) {
		struct source *source = &s->all[i];

		source->at += strlen(source->values.base + source->at) + 1;
		if (++source->index < source->n)
			break;
		source->index = source->at = 0;
	}
	s->n_left--;
	return line;
}
