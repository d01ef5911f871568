/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/input/header.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <sysexits.h>

#include "fs/cli/cli.h"
#include "fs/text/quote.h"
#include "gossip/base/utf8.h"

#define NORMALIZED_SIZE 128 /* longer names are truncated for comparison */
#define NAME_BYTES_MAX	255 /* longer text between braces is code */

static char *join(const struct row *names)
{
	struct text list = {0};

	for (size_t i = 0; i < names->n; i++) {
		text_puts(&list, i > 0 ? " " : "");
		quote_for_shell(&list, names->columns[i]);
	}
	text_add(&list, "", 1);
	return list.base;
}

static bool is_letter(char c)
{
	return isalpha((unsigned char)c) || c == '_' || (unsigned char)c > 0x7f;
}

/* {print} is an awk program, not a column name. */
static bool is_awk_print(const char *at)
{
	return strncmp(at, "{print}", 7) == 0 || strncmp(at, "{print ", 7) == 0;
}

/* Return whether the braces at `at` hold only words, such as {dose mg/}. */
static bool has_plain_words(const char *at)
{
	size_t n = 1;

	if (!is_letter(at[1]) || is_awk_print(at))
		return false;
	while (is_letter(at[n]) || isdigit((unsigned char)at[n]) ||
	       at[n] == '-' || at[n] == ' ')
		n++;
	n += strspn(at + n, "/.");
	return at[n] == '}';
}

/* Patterns for the text between braces that is code. A column's name can have
 * almost any character, so all other text counts as a name. */
static const char *const code_patterns[] = {
	/* The shell's groups and ranges, and placeholders such as {#} and {-1}. */
	"[[:space:].]*",
	"@(+([-+0-9])..+([-+0-9])|?..?)?(..+([-+0-9]))",
	"?(-)*([0-9])*([[:punct:]])",
	/* Lists, strings, statements, variables, operators, keys and formats. */
	"*[,\";=|{`\\\\\n]*",
	"*$[[:alnum:]_(@*]*",
	"*@(++|--|[(][)])*",
	"*:[![:alpha:]]*",
	/* The statements of awk and sed that need none of those. */
	"@(print?(f)|if|for|while|exit|delete|getline|close|system)?([ (<>]*)",
	"[sy]/*/*/*",
	NULL,
};

/* Return whether the braces at `at` were meant to name a column. */
static bool is_name(const char *at)
{
	size_t len = strcspn(at + 1, "}");

	if (has_plain_words(at))
		return true;
	if (at[1 + len] != '}' || len > NAME_BYTES_MAX)
		return false;
	char *inside = span_copy((struct span){at + 1, len});
	bool is_code = false;

	for (size_t i = 0; code_patterns[i] != NULL && !is_code; i++)
		is_code = fnmatch(code_patterns[i], inside, FNM_EXTMATCH) == 0;
	free(inside);
	return !is_code;
}

/* Reduce a name to its letters and digits, in lower case. */
static size_t normalize_name(struct span name, char out[NORMALIZED_SIZE])
{
	size_t n = 0;

	for (size_t i = 0; i < name.len && n + 1 < NORMALIZED_SIZE; i++)
		if (isalnum((unsigned char)name.at[i]) || !isascii(name.at[i]))
			out[n++] = (char)tolower((unsigned char)name.at[i]);
	out[n] = '\0';
	return n;
}

/* Return whether word looks like a typo of name. Apart from case and
 * punctuation, they may differ in one letter if name has at least 4, or in two
 * adjacent letters if it has at least 6. A word with an awk or jq operator is
 * not a typo. */
static bool resembles(struct span word, const char *name)
{
	char a[NORMALIZED_SIZE], b[NORMALIZED_SIZE];
	size_t n = normalize_name(word, a), same = 0;
	size_t m = normalize_name((struct span){name, strlen(name)}, b);
	size_t tolerance = m >= 6 ? 2 : m >= 4;

	for (size_t i = 0; i < word.len; i++)
		if (strchr("$:;,=+\"{", word.at[i]) != NULL &&
		    strchr(name, word.at[i]) == NULL)
			return false;
	while (same < n && a[same] == b[same])
		same++;
	for (; n > same && m > same && a[n - 1] == b[m - 1]; n--)
		m--;
	return a[0] != '\0' && n - same <= tolerance && m - same <= tolerance;
}

/* Return whether the braces at `at` hold a mistyped column name. A single
 * identifier does not count, because it may be a variable in jq or Python;
 * header_check() handles that case separately. */
static bool is_mistyped_name(const struct row *names, const char *at)
{
	struct span word = {at + 1, strcspn(at + 1, "}")};
	struct span trimmed = span_trim(word);
	size_t n = 0;

	while (is_letter(trimmed.at[n]) ||
	       isdigit((unsigned char)trimmed.at[n]))
		n++;
	if (word.at[word.len] != '}' || n >= trimmed.len ||
	    span_take(&trimmed, "print "))
		return false;
	for (size_t i = 0; i < names->n; i++)
		if (resembles(word, names->columns[i]))
			return true;
	return false;
}

static void report_unknown(const char *verb, const struct row *names,
			   const char *at, bool may_be_code)
{
	char *list = join(names);

	cli_say(verb, "%s%.*s is not a column%s; the header has: %.1000s",
		may_be_code ? "warning: " : "", (int)strcspn(at, "}") + 1, at,
		may_be_code ? ", so it stays plain text" : "", list);
	free(list);
	if (may_be_code)
		return;
	if (at[1] != ' ' && !has_plain_words(at))
		cli_say(verb, "if it is code, add a space after the brace");
	exit(EX_USAGE);
}

static void check_unique(const char *verb, const struct row *names,
			 unsigned column)
{
	const char *name = names->columns[column - 1];

	for (size_t i = column; i < names->n; i++)
		if (strcmp(names->columns[i], name) == 0)
			cli_usage(verb,
				  "several columns are named '%s'; write {%u} "
				  "or {%zu}",
				  name, column, i + 1);
}

/* Warn if the number in a placeholder is also the name of another column: {1}
 * is the first column, even if the third is named "1". */
static void warn_of_numeric_name(const char *verb, const struct row *names,
				 unsigned column)
{
	char number[16];

	snprintf(number, sizeof(number), "%u", column);
	for (size_t i = 0; i < names->n; i++)
		if (i + 1 != column && strcmp(names->columns[i], number) == 0)
			cli_say(verb,
				"warning: {%u} is column number %u; the column "
				"named '%u' is {%zu}",
				column, column, column, i + 1);
}

struct context {
	bool is_quoted;	    /* inside single quotes */
	bool has_backslash; /* the current word has had a backslash */
	size_t depth;	    /* number of open parentheses */
};

/* Update c for the next character, ch. Returns whether braces at this position
 * may be code for jq, Python or TeX. */
static bool update_context(struct context *c, char ch)
{
	if (ch == '\'')
		c->is_quoted = !c->is_quoted;
	else if (ch == '(')
		c->depth++;
	else if (ch == ')' && c->depth > 0)
		c->depth--;
	else if (ch == '\\' || isspace((unsigned char)ch))
		c->has_backslash = ch == '\\';
	return c->is_quoted || c->has_backslash || c->depth > 0;
}

/* Steps through the opening braces of a text. Set `text`, and zero the rest. */
struct braces {
	const char *text;
	const char *at;	  /* the current brace */
	struct span rest; /* what is left to search */
	struct context context;
	bool may_be_code;
	bool has_prefix; /* as in curl's %{name}, or in {{name}} */
};

static bool next_brace(struct braces *b)
{
	if (b->rest.at == NULL)
		b->rest = (struct span){b->text, strlen(b->text)};
	while (b->rest.len > 0) {
		int before = b->rest.at > b->text ? b->rest.at[-1] : ' ';

		b->at = b->rest.at;
		b->rest = span_after(b->rest, 1);
		/* Compare me@{host} with git's @{upstream}. */
		b->may_be_code =
			update_context(&b->context, *b->at) || before == '@';
		b->has_prefix = strchr("%^\\{", before) != NULL;
		if (*b->at == '{' && before != '$')
			return true;
	}
	return false;
}

/* If the current brace begins a placeholder, step over it and return true. */
static bool take_placeholder(struct braces *b, struct placeholder_syntax syntax,
			     bool ignores_case, struct placeholder *out)
{
	struct span rest = {b->at, b->rest.len + 1};

	syntax.ignores_case = ignores_case;
	if (!placeholder_take(&syntax, &rest, out))
		return false;
	b->rest = rest;
	return true;
}

static bool is_certain(const struct braces *b)
{
	return !b->may_be_code && !b->has_prefix && !is_awk_print(b->at);
}

static void match_text(const struct row *names, const char *text,
		       struct header_matches *out)
{
	struct placeholder_syntax syntax = {.has_columns = true,
					    .names = *names};
	struct placeholder m;

	for (struct braces b = {.text = text}; next_brace(&b);) {
		bool is_exact = take_placeholder(&b, syntax, false, &m);

		if ((is_exact || take_placeholder(&b, syntax, true, &m)) &&
		    m.is_named) {
			if (out->n_names++ == 0)
				out->first_column = m.column;
			out->n_exact += is_exact;
			out->n_certain += is_certain(&b);
		}
	}
}

struct header_matches header_match(const struct header_command *command,
				   const struct row *row)
{
	struct header_matches matches = {0};
	struct row names = {0};

	for (size_t i = 0; i < row->n; i++)
		row_add_column(&names, row_trimmed(row, i));
	for (size_t i = 0; i < command->n; i++)
		match_text(&names, command->texts[i], &matches);
	row_finish(&names);
	return matches;
}

bool header_has_certain_name(const struct header_command *command)
{
	for (size_t i = 0; i < command->n; i++)
		for (struct braces b = {.text = command->texts[i]};
		     next_brace(&b);)
			if (is_certain(&b) && is_name(b.at))
				return true;
	return false;
}

/* Respell all names that differ only in case from the one with which text begins, so
 * that header_check() refuses it if there are several. */
static void respell(struct row *names, const char *name, const char *text)
{
	size_t len = utf8_caseless_prefix(text, strlen(text), name);

	for (size_t i = 0; i < names->n; i++)
		if (utf8_caseless_prefix(text, len, names->columns[i]) == len) {
			free(names->columns[i]);
			names->columns[i] = span_copy((struct span){text, len});
		}
}

void header_adopt_case(const struct header_command *command, struct row *names)
{
	struct placeholder_syntax syntax = {.has_columns = true,
					    .names = *names};
	struct header_matches matches = header_match(command, names);
	struct placeholder m;

	if (matches.n_exact > 0 || matches.n_certain == 0)
		return;
	for (size_t i = 0; i < command->n; i++)
		for (struct braces b = {.text = command->texts[i]};
		     next_brace(&b);)
			if (take_placeholder(&b, syntax, true, &m) &&
			    m.is_named)
				respell(names, names->columns[m.column - 1],
					b.at + 1);
}

[[noreturn]] static void refuse_case(const char *verb, const struct braces *b,
				     const char *name)
{
	cli_usage(
		verb,
		"%.*s differs only in case from the column '%.200s'; use that "
		"spelling, or if it is code, add a space after the brace",
		(int)(b->rest.at - b->at), b->at, name);
}

void header_check(const char *verb, const struct placeholder_syntax *syntax,
		  const char *text)
{
	const struct row *names = &syntax->names;
	struct placeholder m;

	if (syntax->replacement != NULL)
		return;
	for (struct braces b = {.text = text}; next_brace(&b);) {
		if (take_placeholder(&b, *syntax, false, &m)) {
			if (m.is_named)
				check_unique(verb, names, m.column);
			else if (m.column > 0)
				warn_of_numeric_name(verb, names, m.column);
		} else if (take_placeholder(&b, *syntax, true, &m)) {
			refuse_case(verb, &b, names->columns[m.column - 1]);
		} else if (b.has_prefix) {
			continue;
		} else if (is_mistyped_name(names, b.at)) {
			report_unknown(verb, names, b.at, false);
		} else if (is_name(b.at) && names->n > 0) {
			report_unknown(verb, names, b.at, b.may_be_code);
		} else if (is_name(b.at) && !b.may_be_code) {
			cli_say(verb,
				"warning: %.*s stays plain text; to name "
				"columns, add --header",
				(int)strcspn(b.at, "}") + 1, b.at);
		}
	}
}

void header_export(const struct row *names)
{
	char *list = join(names);

	setenv(HEADER_VARIABLE, list, 1);
	free(list);
}

bool header_import(struct row *names)
{
	const char *list = getenv(HEADER_VARIABLE);

	if (list == NULL)
		return false;
	row_init(names, &(struct row_format){.is_quoted = true}, list);
	unsetenv(HEADER_VARIABLE);
	return true;
}
