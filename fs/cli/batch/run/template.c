/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/run/template.h"

#include <assert.h>
#include <stdlib.h>

#include "fs/cli/batch/input/operand.h"
#include "gossip/base/mem.h"

#define QUEUE_WORD_BYTES 64

static struct span span_from(const char *s)
{
	return (struct span){s, strlen(s)};
}

/* Consume the text before the next placeholder in a word, and the placeholder.
 * Returns false if only literal text remains. ${1} and ${%} are shell syntax,
 * not placeholders. */
static bool next_placeholder(const struct placeholder_syntax *syntax,
			     struct span *rest, struct span *text,
			     struct placeholder *m)
{
	for (*text = (struct span){rest->at, 0}; rest->len > 0; text->len++) {
		bool follows_dollar = text->len > 0 && rest->at[-1] == '$';
		struct span after = *rest;

		if (placeholder_take(syntax, &after, m) &&
		    !(follows_dollar &&
		      (m->column > 0 || m->part == PLACEHOLDER_SLOT))) {
			*rest = after;
			return true;
		}
		*rest = span_after(*rest, 1);
	}
	return false;
}

static void record_placeholder(struct template *t, struct placeholder m)
{
	t->n_columns = m.column > t->n_columns ? m.column : t->n_columns;
	t->appends &= m.part == PLACEHOLDER_SLOT;
}

const char *template_init(struct template *t)
{
	const char *error = NULL;
	struct span text;
	struct placeholder m;

	t->appends = true;
	if (t->source != NULL)
		error = script_init(&t->script, &t->syntax, t->source);
	for (size_t i = 0; i < t->script.n_placeholders; i++)
		record_placeholder(t, t->script.placeholders[i].placeholder);
	for (size_t i = 1; i < t->n_words; i++)
		for (struct span rest = span_from(t->words[i]);
		     next_placeholder(&t->syntax, &rest, &text, &m);)
			record_placeholder(t, m);
	return error;
}

/* Consume a placeholder that only GNU parallel has: {#}, {= perl =}, or a
 * column that is counted from the end. */
static bool take_unsupported_placeholder(struct span *rest)
{
	const char *end = strstr(rest->at, "=}");
	struct span s = *rest;

	if (span_take(&s, "{=") && end != NULL && end >= s.at) {
		*rest = span_from(end + strlen("=}"));
		return true;
	}
	s = *rest;
	if (!span_take(&s, "{-") || s.at[0] < '1' || s.at[0] > '9')
		return span_take(rest, "{#}");
	s = span_after(s, strspn(s.at, "0123456789"));
	s = span_after(s, strspn(s.at, "/."));
	if (!span_take(&s, "}"))
		return false;
	*rest = s;
	return true;
}

static struct span stray_placeholder_in(const struct template *t,
					const char *word)
{
	static const struct placeholder_syntax all = {.has_columns = true,
						      .has_slot = true};
	struct placeholder m;

	for (const char *at = word; (at = strchr(at, '{')) != NULL; at++) {
		struct span ours = span_from(at), theirs = ours;

		if ((at == word || at[-1] != '$') &&
		    !placeholder_take(&t->syntax, &ours, &m) &&
		    (placeholder_take(&all, &theirs, &m) ||
		     take_unsupported_placeholder(&theirs)))
			return (struct span){at, (size_t)(theirs.at - at)};
	}
	return (struct span){0};
}

struct span template_stray_placeholder(const struct template *t)
{
	struct span placeholder = {0};

	if (t->syntax.replacement != NULL)
		return placeholder;
	if (t->source != NULL)
		placeholder = stray_placeholder_in(t, t->source);
	for (size_t i = 1; i < t->n_words && placeholder.len == 0; i++)
		placeholder = stray_placeholder_in(t, t->words[i]);
	return placeholder;
}

static char *check_row(const struct template *t, const struct row *r)
{
	if (r->n < t->n_columns)
		return xasprintf("it has no column for {%u}", t->n_columns);
	return operand_check_row(&t->script, r);
}

char *template_check_item(const struct template *t, const char *item)
{
	struct row r;

	if (t->n_columns == 0 && t->source == NULL)
		return NULL;
	row_init(&r, &t->format, item);
	char *error = check_row(t, &r);

	row_finish(&r);
	return error;
}

/* ---- The command for one item ---- */

struct argv {
	char **words;
	size_t n, cap;
};

/* Append word to a, which takes ownership of it. */
static void add_word(struct argv *a, char *word)
{
	a->words = xgrown(a->words, a->n + 1, &a->cap, sizeof(*a->words));
	a->words[a->n++] = word;
	a->words[a->n] = NULL;
}

static void add_shell(const struct template *t, struct argv *a,
		      const char *script, const char *name)
{
	add_word(a, xstrdup(template_shell(t)));
	/* Under sshd, bash would read ~/.bashrc for every item. */
	if (t->shell != NULL && t->syntax.is_bash)
		add_word(a, xstrdup("--norc"));
	add_word(a, xstrdup("-c"));
	add_word(a, xstrdup(script));
	add_word(a, xstrdup(name));
}

static void add_columns(struct argv *a, const struct row *r)
{
	for (size_t i = 0; i < r->n; i++)
		add_word(a, xstrdup(r->columns[i]));
}

static char *fill_word(const struct template *t, const char *word,
		       const struct row *r, const char *slot)
{
	struct span rest = span_from(word), text;
	struct text filled = {0};
	struct placeholder m;

	while (next_placeholder(&t->syntax, &rest, &text, &m)) {
		struct span value = placeholder_value(m, r, slot);

		text_add(&filled, text.at, text.len);
		text_add(&filled, value.at, value.len);
	}
	text_add(&filled, text.at, text.len + 1);
	return filled.base;
}

static void fill_words(const struct template *t, const struct row *r,
		       const char *slot, struct argv *a)
{
	/* Never expand placeholders in the program's name. Otherwise anyone who
	 * may submit an item could run any program. */
	add_word(a, xstrdup(t->words[0]));
	for (size_t i = 1; i < t->n_words; i++)
		add_word(a, fill_word(t, t->words[i], r, slot));
	if (t->appends)
		add_columns(a, r);
}

static void fill_script(const struct template *t, const struct row *r,
			const char *slot, struct argv *a)
{
	struct text script = {0};

	script_put(&t->script, &script);
	text_add(&script, "", 1);
	add_shell(t, a, script.base, basename(template_shell(t)));
	text_finish(&script);
	for (size_t i = 0; i < t->script.n_placeholders; i++)
		add_word(a, operand_value(&t->script,
					  &t->script.placeholders[i], r, slot));
	add_columns(a, r);
}

char **template_make_argv(const struct template *t, const char *item,
			  const char *slot)
{
	struct argv a = {0};
	struct row r;

	row_init(&r, &t->format, item);
	char *error = check_row(t, &r);

	/* The item may have been submitted without `map`, and not checked. */
	if (error != NULL)
		add_shell(t, &a, "echo \"ringfs: map: $0\" >&2; exit 64",
			  error);
	else if (t->source != NULL)
		fill_script(t, &r, slot, &a);
	else
		fill_words(t, &r, slot, &a);
	free(error);
	row_finish(&r);
	return a.words;
}

void template_put(const struct template *t, const char *item, const char *slot,
		  struct text *out)
{
	struct argv a = {0};
	struct row r;

	row_init(&r, &t->format, item);
	assert(r.n >= t->n_columns);
	if (t->source != NULL)
		script_put_for_display(&t->script, &r, slot, out);
	else
		fill_words(t, &r, slot, &a);
	for (size_t i = 0; i < a.n; i++) {
		text_puts(out, i > 0 ? " " : "");
		row_put_word(out, span_from(a.words[i]));
		free(a.words[i]);
	}
	free(a.words);
	row_finish(&r);
}

/* ---- The queue ---- */

char *template_program(const struct template *t)
{
	char *word = t->source == NULL
			     ? xstrdup(t->words[0])
			     : span_copy((struct span){
				       t->source, strcspn(t->source, " \t\n")});
	const char *program = basename(word);
	size_t len = strlen(program);
	bool is_plain = len <= QUEUE_WORD_BYTES && name_is_good(program, len) &&
			row_is_shell_safe(span_from(program)) &&
			strpbrk(program, "=,") == NULL;
	char *name = xstrdup(is_plain ? program : "map");

	free(word);
	return name;
}

void template_digest(const struct template *t, const char *context,
		     char out[ITEM_DIGEST_SIZE])
{
	const char *parts[] = {context, t->source, t->shell,
			       t->syntax.replacement, t->format.separator};
	struct text line = {0};

	for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++)
		text_printf(&line, "%s%c", parts[i] != NULL ? parts[i] : "", 0);
	for (size_t i = 0; i < t->n_words; i++)
		text_add(&line, t->words[i], strlen(t->words[i]) + 1);
	text_printf(&line, "%d", t->format.is_quoted);
	item_digest(line.base, line.len, out);
	text_finish(&line);
}
