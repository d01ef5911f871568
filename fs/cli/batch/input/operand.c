/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/input/operand.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>

#include "gossip/base/mem.h"

#define KEYWORDS    "! { if then elif else while until do time command builtin"
#define COMPARISONS "-eq -ne -lt -le -gt -ge"
/* Bash evaluates a value assigned to one of these variables as arithmetic. */
#define INTEGERS "RANDOM SRANDOM OPTIND SECONDS LINENO HISTCMD BASHPID"

/* ---- The script ---- */

static bool is_one_of(struct span word, const char *list)
{
	for (struct span rest = {list, strlen(list)}; rest.len > 0;) {
		struct span entry = span_take_word(&rest);

		if (word.len > 0 && entry.len == word.len &&
		    memcmp(entry.at, word.at, word.len) == 0)
			return true;
	}
	return false;
}

static bool contains(struct span text, const char *part)
{
	return memmem(text.at, text.len, part, strlen(part)) != NULL;
}

static bool is_inside(const struct script_placeholder *m, struct span text)
{
	return m->source.at >= text.at && m->source.at < text.at + text.len;
}

/* Return whether m continues a number or a name, as in 1{} or 0x{}. */
static bool is_suffix(const struct script *s,
		      const struct script_placeholder *m)
{
	const char *at = m->source.at;

	while (at > s->source.at && strchr("\"'", at[-1]) != NULL)
		at--;
	return at > s->source.at && (isalnum((unsigned char)at[-1]) ||
				     strchr("_#}", at[-1]) != NULL);
}

void operand_add_expression(struct script *s, struct span text, size_t level)
{
	for (size_t i = 0; i < s->n_placeholders; i++) {
		struct script_placeholder *m = &s->placeholders[i];

		if (!is_inside(m, text))
			continue;
		m->must_be_number |= m->level == level && !is_suffix(s, m);
		s->may_evaluate |= !m->must_be_number;
	}
	/* Bash also evaluates the variables in an expression, and any of them
	 * may hold the item. */
	for (size_t i = 0; s->is_bash && i < text.len; i++)
		s->may_evaluate |= isalpha((unsigned char)text.at[i]) ||
				   strchr("$_", text.at[i]) != NULL;
}

static bool has_placeholder_or_variable(const struct script *s,
					struct span text)
{
	for (size_t i = 0; i < s->n_placeholders; i++)
		if (is_inside(&s->placeholders[i], text))
			return true;
	return contains(text, "$");
}

/* Return whether word makes bash compute the name of a variable, which may have
 * a subscript, or declares a variable whose values are evaluated. */
static bool evaluates_name(const struct script *s,
			   const struct operand_command *c, struct span word)
{
	const char *equals = memchr(word.at, '=', word.len);
	bool declares = is_one_of(c->name, "declare typeset local readonly");
	bool is_name = declares || contains(word, "]=") ||
		       contains(word, "]+=") ||
		       is_one_of(c->name, "read unset") ||
		       (is_one_of(c->previous, "-v") &&
			(c->is_in_test || is_one_of(c->name, "printf test [")));

	if (declares && word.at[0] == '-')
		return contains(word, "i") || contains(word, "n");
	if (equals != NULL)
		word.len = (size_t)(equals - word.at);
	return is_name && has_placeholder_or_variable(s, word);
}

/* Return whether word names one of the INTEGERS, as in NAME=VALUE or as an
 * argument of read, for or printf. */
static bool names_integer_variable(struct span word)
{
	const char *name = word.at + strspn(word.at, "\"'");
	size_t len = 0;

	while (isalnum((unsigned char)name[len]) || name[len] == '_')
		len++;
	return is_one_of((struct span){name, len}, INTEGERS);
}

static void add_bash_word(struct script *s, struct operand_command *c,
			  struct span word)
{
	if (c->is_in_test && c->previous.len > 0 &&
	    is_one_of(word, COMPARISONS))
		operand_add_expression(s, c->previous, c->level);
	if (is_one_of(c->name, "let") ||
	    (c->is_in_test && is_one_of(c->previous, COMPARISONS)))
		operand_add_expression(s, word, c->level);
	s->may_evaluate |=
		evaluates_name(s, c, word) || names_integer_variable(word);
}

void operand_add_word(struct script *s, struct operand_command *c,
		      struct span word)
{
	if (s->is_bash)
		add_bash_word(s, c, word);
	/* In [[ ]], in `case` and at the start of a command, an inlined value
	 * could be parsed as a keyword or an operator. */
	for (size_t i = 0; i < s->n_placeholders; i++)
		if (is_inside(&s->placeholders[i], word))
			s->placeholders[i].needs_variable |=
				c->is_in_test || is_one_of(c->name, "case") ||
				(c->name.len == 0 &&
				 s->placeholders[i].source.at == word.at);
	if (c->name.len == 0 && !is_one_of(word, KEYWORDS) &&
	    !contains(word, "=")) {
		c->name = word;
		c->is_in_test |= is_one_of(word, "[[");
		if (is_one_of(word, "[[ source let declare shopt pushd"))
			s->bashism = word;
	}
	if (is_one_of(c->name, "[ test") && is_one_of(word, "==") &&
	    !is_one_of(c->previous, "= !="))
		s->bashism = word;
	c->is_in_test &= !is_one_of(word, "]]");
	c->previous = word;
}

void operand_add_descriptor(struct script *s, struct span word)
{
	if (!s->is_bash)
		return;
	s->expands_twice |= has_placeholder_or_variable(s, word);
	for (size_t i = 0; i < s->n_placeholders; i++)
		s->placeholders[i].is_expanded_twice |=
			is_inside(&s->placeholders[i], word);
}

/* A placeholder in c reaches the outer command only if c prints its arguments,
 * which is known only for echo and printf %s. In $(( $(wc -l <{}) + 1 )), the
 * item is a file name, and need not be a number. */
void operand_substitute(struct script *s, const struct operand_command *c,
			size_t level)
{
	if (!is_one_of(c->name, "echo printf"))
		return;
	struct span text = {c->name.at, (size_t)(c->previous.at - c->name.at) +
						c->previous.len};

	if (is_one_of(c->name, "printf") && !contains(text, "%s"))
		return;
	for (size_t i = 0; i < s->n_placeholders; i++)
		if (is_inside(&s->placeholders[i], text) &&
		    s->placeholders[i].level == c->level)
			s->placeholders[i].level = level;
}

/* ---- Items ---- */

static bool is_integer(const char *text)
{
	text += text[0] == '-';
	return text[0] != '\0' && text[strspn(text, "0123456789")] == '\0';
}

static bool parse_integer(const char *text, long long *out)
{
	errno = 0;
	*out = strtoll(text, NULL, 10);
	return errno == 0 && is_integer(text);
}

static bool is_number(const struct script *s,
		      const struct script_placeholder *m, const struct row *r)
{
	char *value = span_copy(placeholder_value(m->placeholder, r, "1"));
	long long number;
	bool is_valid = is_suffix(s, m) ? is_integer(value)
					: parse_integer(value, &number);

	free(value);
	return is_valid;
}

static bool has_substitution(struct span text)
{
	return contains(text, "$(") || contains(text, "${") ||
	       contains(text, "`");
}

/* Return whether r is safe although bash expands the word after >& twice. A
 * placeholder in that word must have no special characters in its value. A
 * variable there usually holds a descriptor rather than the item, so for that
 * case reject only items that could run a command. */
static bool is_safe_to_expand(const struct script *s, const struct row *r)
{
	struct span item = {r->whole, strlen(r->whole)};

	for (size_t i = 0; i < s->n_placeholders; i++) {
		struct span value = placeholder_value(
			s->placeholders[i].placeholder, r, "1");

		if (s->placeholders[i].is_expanded_twice &&
		    strcspn(value.at, "$`\\\"'<>*?[{~") < value.len)
			return false;
	}
	return !has_substitution(item) && !contains(item, "<(") &&
	       !contains(item, ">(");
}

char *operand_check_row(const struct script *s, const struct row *r)
{
	struct span item = {r->whole, strlen(r->whole)};

	for (size_t i = 0; i < s->n_placeholders; i++) {
		const struct script_placeholder *m = &s->placeholders[i];

		if (m->must_be_number && !is_number(s, m, r))
			return xasprintf(
				"%.*s is used in shell arithmetic, so it must "
				"be a whole number of at most 64 bits",
				(int)m->source.len, m->source.at);
	}
	if (s->may_evaluate && contains(item, "[") && has_substitution(item))
		return xstrdup("it contains '[' and a substitution, which the "
			       "shell could run as a command in the script's "
			       "arithmetic or variable names");
	if (s->expands_twice && !is_safe_to_expand(s, r))
		return xstrdup("it contains shell syntax, which bash would "
			       "evaluate after >&; write &> in the script");
	return NULL;
}

char *operand_value(const struct script *s, const struct script_placeholder *m,
		    const struct row *r, const char *slot)
{
	char *value = span_copy(placeholder_value(m->placeholder, r, slot));
	long long number;

	if (!m->must_be_number || is_suffix(s, m) ||
	    !parse_integer(value, &number))
		return value;
	free(value);
	return xasprintf("%lld", number);
}
