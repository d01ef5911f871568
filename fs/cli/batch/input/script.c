/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/input/script.h"

#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "fs/cli/batch/input/operand.h"
#include "gossip/base/mem.h"

#define DEPTH_MAX 64

/* ---- Scanning ---- */

enum context {
	IN_COMMANDS, /* at the top level, or in ( ) or $( ) */
	IN_BACKQUOTES,
	IN_SINGLE,
	IN_DOUBLE,
	IN_ARITHMETIC,
	IN_COMMENT,
	/* Only in bash: */
	IN_ESCAPES,   /* $' ' */
	IN_SUBSCRIPT, /* ${a[ ]} and $[ ] */
	IN_OFFSET,    /* ${a: } */
};

struct frame {
	enum context context;
	const char *start;
	/* The remaining members apply to IN_COMMANDS and IN_BACKQUOTES. */
	struct operand_command command;
	const char *word; /* the start of the current word, or NULL */
	/* The < or > before the current word, or NULL. */
	const char *redirection;
	/* An unquoted {, [ or ~ in the current word, or NULL. */
	const char *bracket;
};

struct scanner {
	struct script *script;
	const struct placeholder_syntax *syntax;
	struct span rest;
	struct frame stack[DEPTH_MAX];
	size_t depth;
	bool is_at_command; /* the next word would name a program */
	bool is_at_word;    /* a word may begin here */
	/* A << was seen; the text of its here-document has begun. */
	bool has_heredoc, is_in_heredoc;
	bool names_item;
	const char *error;
};

static enum context context(const struct scanner *sc)
{
	return sc->stack[sc->depth].context;
}

/* Return the depth of the innermost command. */
static size_t command_depth(const struct scanner *sc)
{
	size_t i = sc->depth;

	while (sc->stack[i].context != IN_COMMANDS &&
	       sc->stack[i].context != IN_BACKQUOTES)
		i--;
	return i;
}

static void push_context(struct scanner *sc, enum context c)
{
	if (sc->depth + 1 == DEPTH_MAX) {
		sc->error = "its quotes and brackets are nested too deeply";
		return;
	}
	bool is_in_test = sc->stack[sc->depth].command.is_in_test &&
			  sc->stack[sc->depth].word == NULL;

	sc->depth++;
	sc->stack[sc->depth] = (struct frame){
		.context = c,
		.start = sc->rest.at,
		.command = {.level = sc->depth, .is_in_test = is_in_test}};
}

static void pop_context(struct scanner *sc)
{
	if (sc->depth == 0)
		return;
	const struct frame *f = &sc->stack[sc->depth--];
	struct span text = {f->start, (size_t)(sc->rest.at - f->start)};
	struct script *s = sc->script;

	operand_substitute(s, &f->command, command_depth(sc));
	/* If the script may declare an associative array (`declare -A`), a
	 * subscript need not be a number. */
	if (f->context == IN_SUBSCRIPT && strstr(s->source.at, " -A") != NULL)
		s->may_evaluate = true;
	else if (f->context == IN_ARITHMETIC || f->context == IN_SUBSCRIPT ||
		 f->context == IN_OFFSET)
		operand_add_expression(s, text, command_depth(sc));
}

/* The scanner is at the '}' that matches `open`. Record {a,b} and {1..3} as
 * bash syntax. Under bash, reject a placeholder in a range. */
static void check_brace_expansion(struct scanner *sc, const char *open)
{
	struct script *s = sc->script;
	struct span text = {open, (size_t)(sc->rest.at + 1 - open)};
	bool is_list = memchr(text.at, ',', text.len) != NULL;

	if (!is_list && memmem(text.at, text.len, "..", 2) == NULL)
		return;
	s->bashism = text;
	if (!is_list && s->is_bash && s->n_placeholders > 0 &&
	    s->placeholders[s->n_placeholders - 1].source.at > open)
		sc->error = "a placeholder cannot be used in {A..B}; write "
			    "$(seq A B)";
}

/* Split commands into words for operand.h. c is the next character. */
static void track_command(struct scanner *sc, char c)
{
	struct frame *f = &sc->stack[sc->depth];

	if (command_depth(sc) != sc->depth)
		return;
	if (strchr(" \t\n;|&()<>", c) == NULL &&
	    !(c == '`' && f->context == IN_BACKQUOTES)) {
		f->word = f->word != NULL ? f->word : sc->rest.at;
		return;
	}
	if (f->word != NULL) {
		struct span word = {f->word, (size_t)(sc->rest.at - f->word)};

		if (f->redirection == NULL)
			operand_add_word(sc->script, &f->command, word);
		else if (strncmp(f->redirection, ">&", 2) == 0)
			operand_add_descriptor(sc->script, word);
		f->word = f->redirection = f->bracket = NULL;
	}
	if (c == '<' || c == '>')
		f->redirection = sc->rest.at;
	else if (c == '(')
		f->redirection = NULL;
	else if (strchr("\n;|&", c) != NULL || (c == ')' && sc->depth == 0))
		f->command.name.len = 0;
}

/* Track whether the current word is inside a brace, pathname or tilde
 * expansion. c is the next unquoted character. */
static void track_brackets(struct scanner *sc, char c)
{
	struct frame *f = &sc->stack[sc->depth];
	int open = f->bracket != NULL ? *f->bracket : 0;

	if (open == '{' && c == '}' && !sc->is_in_heredoc)
		check_brace_expansion(sc, f->bracket);
	if (strchr("{[~", c) != NULL)
		f->bracket = sc->rest.at;
	else if ((open == '{' && c == '}') || (open == '~' && c == '/'))
		f->bracket = NULL;
}

static void begin_command(struct scanner *sc)
{
	sc->is_at_command = sc->is_at_word = true;
}

/* Consume n bytes as a part of the current word. */
static void take_text(struct scanner *sc, size_t n)
{
	sc->rest = span_after(sc->rest, n);
	sc->is_at_command = sc->is_at_word = false;
}

static bool take_placeholder(struct scanner *sc)
{
	struct script *s = sc->script;
	struct script_placeholder m = {
		.source.at = sc->rest.at,
		.level = command_depth(sc),
		.quote = context(sc) == IN_SINGLE    ? "'"
			 : context(sc) == IN_ESCAPES ? "$'"
						     : "",
		.needs_variable = sc->stack[sc->depth].bracket != NULL};

	if (context(sc) == IN_COMMENT ||
	    !placeholder_take(sc->syntax, &sc->rest, &m.placeholder))
		return false;
	m.source.len = (size_t)(sc->rest.at - m.source.at);
	for (size_t i = sc->depth; i > m.level; i--)
		m.must_be_number |= sc->stack[i].context == IN_ARITHMETIC;
	if (sc->is_in_heredoc)
		sc->error = "a placeholder cannot be used in or after a "
			    "here-document; write $1 there";
	else if (sc->is_at_command)
		sc->error = "an item cannot be the name of a command";
	s->placeholders =
		xgrown(s->placeholders, s->n_placeholders, &s->cap, sizeof(m));
	s->placeholders[s->n_placeholders++] = m;
	sc->names_item |= m.placeholder.part != PLACEHOLDER_SLOT;
	sc->is_at_word = false;
	return true;
}

/* If an array subscript or a substring offset, as in ${a[1]} or ${a:1}, begins
 * n bytes ahead, move into it and return true. */
static bool enter_index(struct scanner *sc, size_t n)
{
	const char *at = sc->rest.at + n;

	if (at[0] != '[' && (at[0] != ':' || strchr("-=?+", at[1]) != NULL))
		return false;
	sc->rest = span_after(sc->rest, n + 1);
	push_context(sc, at[0] == '[' ? IN_SUBSCRIPT : IN_OFFSET);
	return true;
}

/* Check a parameter expansion for bash syntax, and enter its subscript or
 * offset. The scanner is just after "${". */
static void take_braced_parameter(struct scanner *sc)
{
	const char *at = sc->rest.at;
	size_t n = strspn(at, "#!@*");

	while (isalnum((unsigned char)at[n]) || at[n] == '_')
		n++;
	if ((at[0] == '!' && n > 1) || strspn(at + n, "/^,[@") > 0 ||
	    (at[n] == ':' && strchr("-=?+", at[n + 1]) == NULL))
		sc->script->bashism = (struct span){
			at - 2,
			strcspn(at, "}") + 2 + (strchr(at, '}') != NULL)};
	if (!sc->script->is_bash)
		return;
	sc->script->may_evaluate |= at[0] == '!';
	/* The '}' of this nested expansion must not end the outer offset. */
	if (!enter_index(sc, n) && context(sc) == IN_OFFSET)
		push_context(sc, IN_OFFSET);
}

static void step_in_index(struct scanner *sc, char c)
{
	bool is_end = c == (context(sc) == IN_SUBSCRIPT ? ']' : '}');

	take_text(sc, 1);
	if (c == '[')
		push_context(sc, IN_SUBSCRIPT);
	if (is_end)
		pop_context(sc);
	if (is_end && c == ']' && sc->rest.at[0] == ':' &&
	    sc->stack[sc->depth + 1].start[-2] != '$')
		enter_index(sc, 0);
}

/* Scan what follows a dollar sign, and record whether it refers to the item. */
static void take_parameter(struct scanner *sc)
{
	bool is_braced = span_take(&sc->rest, "{");
	struct span name = sc->rest;

	if (is_braced) /* ${#1} is the length of $1 */
		span_take(&name, "#");
	sc->script->reads_arguments |=
		name.len > 0 && strchr("123456789@*", name.at[0]) != NULL;
	sc->names_item |= span_take(&name, "RINGFS_ITEM") ||
			  span_take(&name, "RINGFS_KEY");
	sc->is_at_command = sc->is_at_word = false;
	if (!is_braced && sc->rest.at[0] == '\'' && context(sc) != IN_DOUBLE) {
		sc->script->bashism = (struct span){sc->rest.at - 1, 2};
		if (sc->script->is_bash && span_take(&sc->rest, "'"))
			push_context(sc, IN_ESCAPES);
	} else if (is_braced) {
		take_braced_parameter(sc);
	} else if (sc->script->is_bash && sc->rest.at[0] == '[') {
		enter_index(sc, 0);
	}
}

/* Consume syntax that has the same meaning inside and outside double quotes. */
static bool take_expansion(struct scanner *sc)
{
	if (sc->rest.len > 1 && span_take(&sc->rest, "\\")) {
		take_text(sc, 1);
	} else if (span_take(&sc->rest, "$((")) {
		push_context(sc, IN_ARITHMETIC);
		push_context(sc, IN_ARITHMETIC);
		sc->is_at_command = false;
	} else if (span_take(&sc->rest, "$(")) {
		push_context(sc, IN_COMMANDS);
		begin_command(sc);
	} else if (span_take(&sc->rest, "$")) {
		take_parameter(sc);
	} else if (!span_take(&sc->rest, "`")) {
		return false;
	} else if (context(sc) == IN_BACKQUOTES) {
		sc->is_at_word = true;
		pop_context(sc);
	} else {
		push_context(sc, IN_BACKQUOTES);
		begin_command(sc);
	}
	return true;
}

/* If the unquoted character c is a blank or begins an operator, consume that
 * and return true. */
static bool take_operator(struct scanner *sc, char c)
{
	bool is_arithmetic = context(sc) == IN_ARITHMETIC;

	if (strchr(" \t\n;|&()<>", c) == NULL)
		return false;
	sc->is_at_word = true;
	if (span_take(&sc->rest, "<<<") || span_take(&sc->rest, ">&") ||
	    span_take(&sc->rest, "<&") || span_take(&sc->rest, ">|")) {
		sc->is_at_command = false;
		return true;
	}
	sc->has_heredoc |= !is_arithmetic && strncmp(sc->rest.at, "<<", 2) == 0;
	sc->is_in_heredoc |= sc->has_heredoc && c == '\n';
	if (!is_arithmetic && strncmp(sc->rest.at, "((", 2) == 0)
		sc->script->bashism = (struct span){sc->rest.at, 2};
	/* The array a=({} x) and the pattern !({}) are not subshells. */
	bool is_list = c == '(' && sc->rest.at > sc->script->source.at &&
		       strchr("=!@?*+", sc->rest.at[-1]) != NULL;

	if (c == '(')
		push_context(sc, is_arithmetic || sc->rest.at[1] == '('
					 ? IN_ARITHMETIC
					 : IN_COMMANDS);
	if (c == ')')
		pop_context(sc);
	if (c != ' ' && c != '\t')
		sc->is_at_command = strchr("\n;|&(", c) != NULL &&
				    context(sc) != IN_ARITHMETIC && !is_list &&
				    !sc->stack[sc->depth].command.is_in_test;
	sc->rest = span_after(sc->rest, 1);
	return true;
}

static void scan_next(struct scanner *sc)
{
	enum context in = context(sc);
	char c = sc->rest.at[0];

	track_command(sc, c);
	if (take_placeholder(sc))
		return;
	if (in == IN_COMMENT && c == '\n') {
		pop_context(sc);
	} else if (in == IN_COMMENT) {
		sc->rest = span_after(sc->rest, 1);
	} else if (in == IN_ESCAPES && c == '\\' && sc->rest.len > 1) {
		take_text(sc, 2);
	} else if (in == IN_SINGLE || in == IN_ESCAPES) {
		if (span_take(&sc->rest, "'"))
			pop_context(sc);
		else
			take_text(sc, 1);
	} else if (take_expansion(sc)) {
		return;
	} else if (in == IN_DOUBLE) {
		if (span_take(&sc->rest, "\""))
			pop_context(sc);
		else
			take_text(sc, 1);
	} else if (c == '\'' || c == '"') {
		sc->rest = span_after(sc->rest, 1);
		sc->is_at_word = false;
		push_context(sc, c == '"' ? IN_DOUBLE : IN_SINGLE);
	} else if (in == IN_SUBSCRIPT || in == IN_OFFSET) {
		step_in_index(sc, c);
	} else if (c == '#' && sc->is_at_word && in != IN_ARITHMETIC) {
		push_context(sc, IN_COMMENT);
	} else if (!take_operator(sc, c)) {
		track_brackets(sc, c);
		take_text(sc, 1);
	}
}

const char *script_init(struct script *s,
			const struct placeholder_syntax *syntax,
			const char *source)
{
	struct scanner sc = {.script = s, .syntax = syntax};
	size_t len = strlen(source);

	while (len > 0 && source[len - 1] == '\n')
		len--;
	*s = (struct script){.source = {source, len},
			     .is_bash = syntax->is_bash};
	sc.rest = s->source;
	begin_command(&sc);
	while (sc.rest.len > 0 && sc.error == NULL && !sc.is_in_heredoc)
		scan_next(&sc);
	track_command(&sc, '\n');
	struct span bashism = s->bashism;

	while (sc.rest.len > 0 && sc.error == NULL)
		scan_next(&sc);
	track_command(&sc, '\n');
	/* Ignore apparent bash syntax in a here-document, whose text may be in
	 * any language. */
	if (sc.is_in_heredoc)
		s->bashism = bashism;
	s->appends = !sc.names_item && !s->reads_arguments;
	/* Quotes need not be balanced in a here-document. */
	if (sc.error == NULL && !sc.is_in_heredoc &&
	    (context(&sc) == IN_SINGLE || context(&sc) == IN_DOUBLE))
		return "a quote is not closed";
	if (sc.error == NULL && s->appends &&
	    (sc.is_at_command || sc.is_in_heredoc || sc.depth > 0))
		return "the script has no placeholder; write {} where the item "
		       "belongs";
	return sc.error;
}

/* ---- Writing ---- */

/* Placeholder N has three variables. The script uses the first of them that is set:
 *
 *   ringfs_ID_N      is not exported, so it remains if the script clears its environment
 *   ringfs_ID_env_N  is exported, for functions that a child shell runs
 *   ringfs_N         is exported too. Scripts may read it, or pass it on with GUARD.
 *
 * ID is a hash of the script, so a nested `map` replaces only ringfs_N. GUARD is empty. A
 * function that has none of the variables, as under ssh or sudo, fails on expanding it,
 * instead of using an empty item. */
#define GUARD	     "ringfs_placeholder"
#define ARGUMENT_MAX (128 << 10) /* the kernel's limit for the script */

/* id is the script's hash, or empty for a script that has only ringfs_N. */
static void put_variables(const struct script *s, size_t n, const char *id,
			  struct text *out)
{
	bool is_word = !s->placeholders[n - 1].must_be_number;

	text_puts(out, is_word ? "${0+\"" : "");
	if (id[0] != '\0')
		text_printf(out, "${ringfs_%s_%zu-${ringfs_%s_env_%zu-", id, n,
			    id, n);
	text_printf(out, "${" GUARD "?}$ringfs_%zu", n);
	text_puts(out, id[0] != '\0' ? "}}" : "");
	text_puts(out, is_word ? "\"}" : "");
}

/* Append the script to out. With an id, each placeholder becomes its variables.
 * Otherwise placeholder i becomes values[i], or ringfs_N if that is NULL. */
static void put_body(const struct script *s, const char *id,
		     char *const *values, struct text *out)
{
	const char *at = s->source.at;

	for (size_t i = 0; i < s->n_placeholders; i++) {
		const struct script_placeholder *m = &s->placeholders[i];

		assert(at <= m->source.at);
		text_add(out, at, (size_t)(m->source.at - at));
		at = m->source.at + m->source.len;
		if (values != NULL && values[i] != NULL) {
			text_puts(out, values[i]);
			continue;
		}
		text_puts(out, m->quote[0] != '\0' ? "'" : "");
		if (id != NULL)
			put_variables(s, i + 1, id, out);
		else if (m->must_be_number)
			text_printf(out, "${ringfs_%zu}", i + 1);
		else
			text_printf(out, "${ringfs_%zu+\"$ringfs_%zu\"}", i + 1,
				    i + 1);
		text_puts(out, m->quote);
	}
	text_add(out, at, (size_t)(s->source.at + s->source.len - at));
}

static void put_script(const struct script *s, const char *id, struct text *out)
{
	for (size_t n = 1; n <= s->n_placeholders; n++) {
		text_printf(out, "export ringfs_%zu=\"${%zu}\"", n, n);
		if (id[0] != '\0') {
			text_printf(out, " ringfs_%s_env_%zu=\"${%zu}\"", id, n,
				    n);
			text_printf(out, "; ringfs_%s_%zu=${%zu}", id, n, n);
		}
		text_puts(out, "; ");
	}
	if (s->n_placeholders > 0)
		text_printf(out, "export " GUARD "=; shift %zu; ",
			    s->n_placeholders);
	put_body(s, id, NULL, out);
	if (s->appends)
		text_puts(out, " \"$@\"");
}

void script_put(const struct script *s, struct text *out)
{
	const size_t start = out->len;
	char id[sizeof("ffffffff")];

	(void)snprintf(id, sizeof(id), "%x",
		       (unsigned)XXH32(s->source.at, s->source.len, 0));
	put_script(s, id, out);
	if (out->len - start < ARGUMENT_MAX)
		return;
	/* That takes over 700 placeholders. They fit with one variable each. */
	out->len = start;
	put_script(s, "", out);
}

/* Return whether a literal value in place of m could merge with the adjacent
 * shell syntax, as in $x{} or {}>f. */
static bool would_join(const struct script *s,
		       const struct script_placeholder *m)
{
	const char *before = m->source.at;
	const char *after = m->source.at + m->source.len;
	char next = after[strspn(after, "0123456789")];

	while (before > s->source.at &&
	       (isalnum((unsigned char)before[-1]) || before[-1] == '_'))
		before--;
	return next == '<' || next == '>' || next == '(' ||
	       (before > s->source.at && strchr("$~\\", before[-1]) != NULL);
}

static void put_columns(const struct row *r, struct text *out)
{
	for (size_t i = 0; i < r->n; i++) {
		text_puts(out, " ");
		row_put_word(out, (struct span){r->columns[i],
						strlen(r->columns[i])});
	}
}

void script_put_for_display(const struct script *s, const struct row *r,
			    const char *slot, struct text *out)
{
	char **values =
		(char **)xcalloc(s->n_placeholders + 1, sizeof(*values));

	if (s->reads_arguments) {
		text_puts(out, "set --");
		put_columns(r, out);
		text_puts(out, "; ");
	}
	for (size_t i = 0; i < s->n_placeholders; i++) {
		const struct script_placeholder *m = &s->placeholders[i];
		char *text = operand_value(s, m, r, slot);
		struct span value = {text, strlen(text)};

		if (row_is_shell_safe(value) && !m->needs_variable &&
		    !would_join(s, m)) {
			values[i] = text;
			continue;
		}
		text_printf(out, "export ringfs_%zu=", i + 1);
		row_put_word(out, value);
		free(text);
		text_puts(out, "; ");
	}
	put_body(s, NULL, values, out);
	if (s->appends)
		put_columns(r, out);
	for (size_t i = 0; i < s->n_placeholders; i++)
		free(values[i]);
	free((void *)values);
}
