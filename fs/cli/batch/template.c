/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/template.h"

#include "fs/cli/verb.h"
#include "fs/text/item.h"
#include "gossip/base/textfile.h"
#include "gossip/base/util.h"

#define QUEUE_WORD_BYTES 64
#define QUEUE_DIGITS	 12

static struct span span_from(const char *s)
{
	return (struct span){s, strlen(s)};
}

static const char *base_of(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash != NULL ? slash + 1 : path;
}

static struct span dir_of(const char *path)
{
	size_t len = (size_t)(base_of(path) - path);

	if (len == 0)
		return span_from(".");
	return (struct span){path, len > 1 ? len - 1 : 1};
}

static struct span without_extension(const char *path)
{
	const char *dot = strrchr(base_of(path), '.');

	return (struct span){path,
			     dot != NULL ? (size_t)(dot - path) : strlen(path)};
}

/* If rest begins with a replacement string, take it, and get what it stands
 * for. */
static bool take_mark(const struct template *t, struct span *rest,
		      const char *item, struct span *value)
{
	if (span_take(rest, t->mark != NULL ? t->mark : "{}"))
		*value = span_from(item);
	else if (t->mark == NULL && span_take(rest, "{.}"))
		*value = without_extension(item);
	else if (t->mark == NULL && span_take(rest, "{/}"))
		*value = span_from(base_of(item));
	else if (t->mark == NULL && span_take(rest, "{//}"))
		*value = dir_of(item);
	else if (t->mark == NULL && span_take(rest, "{/.}"))
		*value = without_extension(base_of(item));
	else
		return false;
	return true;
}

static char *fill_word(const struct template *t, const char *word,
		       const char *item, bool *has_mark)
{
	struct span rest = span_from(word), value;
	struct text filled = {0};

	while (rest.len > 0) {
		if (take_mark(t, &rest, item, &value)) {
			text_add(&filled, value.at, value.len);
			*has_mark = true;
		} else {
			text_add(&filled, rest.at, 1);
			rest = span_after(rest, 1);
		}
	}
	text_add(&filled, "", 1);
	return filled.base;
}

char **template_fill(const struct template *t, const char *item)
{
	char **words = (char **)xcalloc(t->n_words + 2, sizeof(*words));
	bool has_mark = false;

	/* The program is never chosen by an item: whoever may submit one could
	 * run anything. */
	words[0] = xstrdup(t->words[0]);
	for (size_t i = 1; i < t->n_words; i++)
		words[i] = fill_word(t, t->words[i], item, &has_mark);
	if (!has_mark)
		words[t->n_words] = xstrdup(item);
	return words;
}

char *template_queue(const struct template *t, const char *dir)
{
	const char *program = base_of(t->words[0]);
	const char *outer = cli_job_queue();
	char digest[ITEM_DIGEST_SIZE];
	struct text line = {0};

	if (strlen(program) > QUEUE_WORD_BYTES ||
	    !name_is_good(program, strlen(program)))
		program = "map";
	text_add(&line, dir, strlen(dir) + 1);
	for (size_t i = 0; i < t->n_words; i++)
		text_add(&line, t->words[i], strlen(t->words[i]) + 1);
	if (t->mark != NULL)
		text_puts(&line, t->mark);
	/* A command that maps itself must not meet its own queue. */
	if (outer != NULL && outer[0] != '\0') {
		text_add(&line, "", 1);
		text_puts(&line, outer);
	}
	item_digest(line.base, line.len, digest);
	text_finish(&line);
	return xasprintf("%s-%.*s", program, QUEUE_DIGITS, digest);
}
