/* SPDX-License-Identifier: MIT */
#include "fs/cli/keys/jsonl.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/names.h"
#include "gossip/base/duration.h"
#include "gossip/base/util.h"
#include "ring/ring.h"
#include "fs/text/item.h"

#define VERB	       "submit"
#define LINE_BYTES_MAX (1 << 20) /* has room for a note that is all escapes */

/* The lines are parsed anew in each pass. As records, each with a copy of the
 * defaults, they could take a thousand times the memory. */
enum pass {
	PASS_FORM,
	PASS_AFTER, /* do the dependencies exist? */
	PASS_ADD
};

/* One line. Its key borrows from the line's object, and from the rest. */
struct line {
	enum pass pass;
	struct new_key key;
	struct jsonl *file;
	struct span raw_note; /* the value of "note" as it is written */
	const char *after[RING_AFTER_MAX];
	json_t *numbers; /* an array: see name_in() */
	struct text texts[N_ATTRIBUTES];
	char why[GOSSIP_ERRMSG_SIZE];
};

/* Return the string that value is; NULL if it is none, or contains a NUL. */
static const char *string_in(const json_t *value)
{
	const char *s = json_string_value(value);

	return s != NULL && strlen(s) == json_string_length(value) ? s : NULL;
}

/* Return the name that value stands for, like string_in(). A whole number
 * stands for its digits, which are kept in l->numbers. */
static const char *name_in(struct line *l, const json_t *value)
{
	if (!json_is_integer(value))
		return string_in(value);
	json_t *digits = json_sprintf("%" JSON_INTEGER_FORMAT,
				      json_integer_value(value));

	json_array_append_new(l->numbers, digits);
	return json_string_value(digits);
}

/* ---- The members ----
 *
 * Each function returns why the value is wrong, or NULL. */

static const char *read_name(struct line *l, const json_t *value)
{
	l->key.item = name_in(l, value);
	return l->key.item == NULL
		       ? "must be a string without a NUL, or a whole number"
		       : item_flaw(l->key.item);
}

static const char *read_note_member(struct line *l, const json_t *value)
{
	if (json_is_string(value)) {
		l->key.note = (struct span){json_string_value(value),
					    json_string_length(value)};
	} else {
		l->key.note = l->raw_note;
	}
	_Static_assert(RING_NOTE_MAX == 65536, "see the message");
	return l->key.note.len > RING_NOTE_MAX ? "is longer than 65536 bytes"
					       : NULL;
}

/* Add value to text, as an attribute of this kind is written. */
static const char *spell(struct line *l, enum attribute_kind kind,
			 const json_t *value, struct text *text)
{
	const char *s =
		kind == KIND_NAME ? name_in(l, value) : string_in(value);
	double n = json_number_value(value);

	switch (kind) {
	case KIND_FLAG:
		if (!json_is_boolean(value) && !json_is_integer(value))
			return "must be true or false";
		text_printf(text, "%.0f", json_is_true(value) ? 1 : n);
		return NULL;
	case KIND_PRIORITY:
		if (!json_is_number(value) || n < -RING_PRIORITY_MAX ||
		    n > RING_PRIORITY_MAX || n != (int)n)
			return "must be a whole number from -1000 to 1000";
		text_printf(text, "%d", (int)n);
		return NULL;
	case KIND_TIME:
		/* Before 2001 it is rather a date such as 20261227, or a delay. */
		if (n > 1 && n < 1e9)
			return "a number counts the seconds since 1970; write "
			       "a date "
			       "as \"2027-01-05\", and a delay as \"+10m\"";
		if (json_is_number(value))
			text_printf(text, "@%.6f", n);
		else /* An empty text would stand for no time. */
			text_puts(text, s != NULL && s[0] != '\0' ? s : "?");
		return NULL;
	default:
		if (s == NULL)
			return "must be a string without a NUL, or a whole "
			       "number";
		text_puts(text, s);
		return NULL;
	}
}

static const char *read_attribute(struct line *l, const struct attribute *a,
				  const json_t *value)
{
	struct text *text = &l->texts[a->id];

	text->len = 0;
	const char *flaw = spell(l, a->kind, value, text);

	if (flaw != NULL)
		return flaw;
	if (attribute_parse(a, (struct span){text->base, text->len},
			    &l->key.args, l->why) < 0)
		return l->why;
	if (!attribute_is_set(a, &l->key.args))
		return NULL;
	l->file->uses |= a->sets;
	return a->traits & IS_QUEUED && !l->file->is_queued
		       ? "needs a queue: use -Q"
		       : NULL;
}

/* Check *name, and replace it by what it means as soon as that is known. */
static const char *read_dependency(struct line *l, const char **name)
{
	struct after_names *names = l->file->names;

	l->file->has_after = true;
	if (l->pass == PASS_FORM)
		return after_flaw(*name);
	if (l->pass == PASS_AFTER && after_resolve(names, *name) < 0)
		return names->why;
	*name = after_meaning(names, *name);
	return NULL;
}

static const char *read_after(struct line *l, const json_t *value)
{
	bool is_array = json_is_array(value);
	const char *flaw = NULL;

	l->key.after = l->after;
	l->key.n_after = is_array ? json_array_size(value) : 1;
	_Static_assert(RING_AFTER_MAX == 1024, "see the message");
	if (l->key.n_after > RING_AFTER_MAX)
		return "has more than 1024 keys";
	for (size_t i = 0; i < l->key.n_after && flaw == NULL; i++) {
		l->after[i] =
			name_in(l, is_array ? json_array_get(value, i) : value);
		flaw = l->after[i] == NULL
			       ? "must be a key, or an array of keys"
			       : read_dependency(l, &l->after[i]);
	}
	return flaw != NULL ? flaw
			    : adder_afters_flaw(l->after, l->key.n_after);
}

static const char *read_member(struct line *l, const char *name,
			       const json_t *value)
{
	static const struct {
		const char *name;
		const char *(*read)(struct line *l, const json_t *value);
	} members[] = {{"key", read_name},
		       {"note", read_note_member},
		       {"after", read_after}};
	const struct attribute *a = attribute_find(name);

	if (a != NULL && a->kind != KIND_NONE)
		return json_is_null(value) ? NULL : read_attribute(l, a, value);
	for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++)
		if (strcmp(members[i].name, name) == 0)
			return json_is_null(value) ? NULL
						   : members[i].read(l, value);
	return "is not " JSONL_MEMBERS " or after";
}

/* ---- The note as it is written ----
 *
 * jansson keeps no positions, rounds numbers, and refuses large ones and some
 * strings. So it sees only the outline of a note, to say whether the line is
 * well-formed: these functions accept anything. */

/* Return the length of the string at the beginning of s; else 1. */
static size_t token_len(struct span s)
{
	size_t n = 1;

	if (s.at[0] != '"')
		return 1;
	while (n < s.len && s.at[n] != '"')
		n += s.at[n] == '\\' ? 2 : 1;
	return least(n + 1, s.len);
}

/* A name may be written with escapes. */
static bool is_note_name(struct span name)
{
	if (memchr(name.at, '\\', name.len) == NULL)
		return span_take(&name, "\"note\"");
	json_t *string = json_loadb(name.at, name.len, JSON_DECODE_ANY, NULL);
	const char *text = string_in(string);
	bool is_note = text != NULL && strcmp(text, "note") == 0;

	json_decref(string);
	return is_note;
}

/* Return the value of the member "note" of line; empty if there is none. */
static struct span find_note(struct span line)
{
	struct span name = {0};
	const char *value = NULL;
	int depth = 0;

	for (size_t i = 0, n = 0; i < line.len; i += n) {
		char c = line.at[i];

		n = token_len(span_after(line, i));
		if (depth == 1 && value != NULL && (c == ',' || c == '}'))
			return span_trim((struct span){
				value, (size_t)(line.at + i - value)});
		if (c == '"')
			name = (struct span){line.at + i, n};
		if (depth == 1 && c == ':' && name.len > 0 &&
		    is_note_name(name))
			value = line.at + i + 1;
		depth += (c == '{' || c == '[') - (c == '}' || c == ']');
	}
	return (struct span){line.at, 0};
}

/* Return whether value is well-formed, with its strings emptied, and at most two
 * digits in a row. */
static bool has_outline(struct span value, json_error_t *error)
{
	struct text outline = {0};
	size_t n_digits = 0;

	for (size_t i = 0, n = 0; i < value.len; i += n) {
		n = token_len(span_after(value, i));
		n_digits =
			isdigit((unsigned char)value.at[i]) ? n_digits + 1 : 0;
		if (value.at[i] == '"')
			text_puts(&outline, "\"\"");
		else if (n_digits <= 2)
			text_add(&outline, value.at + i, n);
	}
	json_t *parsed =
		json_loadb(outline.base, outline.len, JSON_DECODE_ANY, error);
	bool is_good = parsed != NULL;

	json_decref(parsed);
	text_finish(&outline);
	return is_good;
}

/* Return line as a new value, or NULL. Sets l->raw_note. */
static json_t *parse_line(struct line *l, struct span line, json_error_t *error)
{
	const size_t flags = JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL;
	struct span note = l->raw_note = find_note(line);
	struct text copy = {0};

	/* A string is decoded, and null stands for the default. */
	if (note.len == 0 || note.at[0] == '"' || note.at[0] == 'n')
		return json_loadb(line.at, line.len, flags, error);
	if (l->pass == PASS_FORM && !has_outline(note, error))
		return NULL;
	size_t before = (size_t)(note.at - line.at);
	struct span rest = span_after(line, before + note.len);

	text_add(&copy, line.at, before);
	text_puts(&copy, "0");
	text_add(&copy, rest.at, rest.len);
	json_t *value = json_loadb(copy.base, copy.len, flags, error);

	text_finish(&copy);
	return value;
}

/* ---- Lines ---- */

static void add_line(struct line *l, const struct textfile *f, struct adder *a)
{
	const char *file = l->file->file;
	json_error_t error;
	json_t *object = parse_line(l, f->line, &error);
	const json_t *value = NULL;
	const char *name = NULL;

	if (!json_is_object(object))
		cli_usage(VERB, "%s, line %u: %s", file, f->number,
			  object == NULL ? error.text : "must be an object");
	json_object_foreach(object, name, value)
	{
		const char *flaw = read_member(l, name, value);

		if (flaw != NULL)
			cli_usage(VERB, "%s, line %u: \"%.64s\": %s", file,
				  f->number, name, flaw);
	}
	if (l->key.item == NULL)
		cli_usage(VERB, "%s, line %u: \"key\" is missing", file,
			  f->number);
	if (l->pass == PASS_AFTER)
		after_expect(l->file->names, l->key.item);
	if (l->pass == PASS_ADD)
		adder_add(a, &l->key);
	json_decref(object);
}

static void add_lines(struct jsonl *j, enum pass pass, struct adder *a)
{
	struct line l = {.pass = pass, .file = j, .numbers = json_array()};
	struct textfile f;

	textfile_init(&f, (struct span){j->text.base, j->text.len});
	while (textfile_next(&f)) {
		l.key = *j->defaults;
		add_line(&l, &f, a);
		json_array_clear(l.numbers);
	}
	json_decref(l.numbers);
	for (size_t i = 0; i < N_ATTRIBUTES; i++)
		text_finish(&l.texts[i]);
}

void jsonl_read(struct jsonl *j, const char *path,
		const struct new_key *defaults, bool is_queued)
{
	static const struct textfile_limits limits = {
		NAMES_LIST_BYTES_MAX, NAMES_LIST_MAX, LINE_BYTES_MAX};
	bool is_stdin = strcmp(path, "-") == 0;
	char why[GOSSIP_ERRMSG_SIZE];

	*j = (struct jsonl){.file = is_stdin ? "standard input" : path,
			    .defaults = defaults,
			    .is_queued = is_queued};
	int fd = is_stdin ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
	int rc = fd < 0 ? gossip_refuse(why, -EIO, "%s", strerror(errno))
			: textfile_read(fd, &limits, &j->text, why);

	if (rc == -EFBIG || rc == -EILSEQ)
		cli_usage(VERB, "%s: %s", j->file, why);
	if (rc < 0) {
		cli_say(VERB, "%s: %s", j->file, why);
		exit(EX_OSERR);
	}
	if (!is_stdin)
		close(fd);
	add_lines(j, PASS_FORM, NULL);
}

void jsonl_resolve(struct jsonl *j, struct after_names *names)
{
	j->names = names;
	add_lines(j, PASS_AFTER, NULL);
}

void jsonl_add(struct jsonl *j, struct adder *a)
{
	add_lines(j, PASS_ADD, a);
	text_finish(&j->text);
}
