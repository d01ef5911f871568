/* SPDX-License-Identifier: MIT */
/* No key is added until all lines are validated, and stdin cannot be read
 * twice. So the parsed lines are buffered. Defaults are not buffered, because
 * they could be a thousand times longer than the lines.
 *
 *   block  length size_t | file u32 | lines
 *   line   number u32 | values | VALUE_END u8
 *   value  tag u8 | its bytes and a NUL, as a chunk */
#include "fs/cli/keys/jsonl.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/keys/json_line.h"
#include "fs/cli/keys/json_stream.h"
#include "fs/cli/names.h"
#include "gossip/base/buf.h"
#include "gossip/base/util.h"
#include "ring/ring.h"
#include "fs/text/item.h"

#define VERB "submit"
/* Leaves room for 10,000,000 objects with a line for each member. */
#define LINES_MAX   100000000
#define BLOCK_BYTES (256 << 10)
/* Buffered lines beyond this size go to a temporary file. */
#define MEMORY_BYTES (64 << 20)
#define BAD_PRIORITY "must be a whole number from -1000 to 1000"

/* Tags of buffered values. Lower tags are those of enum attribute_id. */
enum {
	VALUE_KEY = N_ATTRIBUTES,
	VALUE_NOTE,
	/* Has no data. The VALUE_AFTER entries that follow replace the default
	 * dependencies. */
	VALUE_AFTER_LIST,
	VALUE_AFTER,
	VALUE_END
};

/* One object of the input, numbered by its first line. The pointers in `key` are borrowed from the JSON object or
 * the buffered block, from this struct, and from the defaults. */
struct line {
	struct jsonl *all;
	const char *file;
	unsigned number;
	struct new_key key;
	const char *after[RING_AFTER_MAX];
	char why[GOSSIP_ERRMSG_SIZE];

	/* Used only while parsing. */
	size_t n_objects;	    /* of this file, so far */
	bool has_member[VALUE_END]; /* by tag */
	json_t *object;		    /* the parsed line */
	struct span raw_note;	    /* the note, if it needs no decoding */
	json_t *numbers;	    /* owns the strings that get_name() makes */
	struct text text; /* scratch buffer for an attribute's value */
	struct buf block; /* the block to which values are appended */
};

static void put_value(struct line *l, unsigned tag, const char *bytes, size_t n)
{
	buf_u8(&l->block, (uint8_t)tag);
	buf_u32(&l->block, (uint32_t)n + 1);
	buf_put(&l->block, bytes, n);
	buf_u8(&l->block, 0);
}

[[noreturn]] static void refuse_member(const struct line *l, const char *name,
				       const char *flaw)
{
	cli_usage(VERB, "%s, line %u: \"%.64s\": %s", l->file, l->number, name,
		  flaw);
}

/* Return value as a string, or NULL if it is not a string or contains a NUL. */
static const char *get_string(const json_t *value)
{
	const char *s = json_string_value(value);

	return s != NULL && strlen(s) == json_string_length(value) ? s : NULL;
}

/* Like get_string(), but also convert an integer to a decimal string, which
 * l->numbers owns. */
static const char *get_name(struct line *l, const json_t *value)
{
	if (!json_is_integer(value))
		return get_string(value);
	json_t *digits = json_sprintf("%" JSON_INTEGER_FORMAT,
				      json_integer_value(value));

	json_array_append_new(l->numbers, digits);
	return json_string_value(digits);
}

/* ---- The members ----
 *
 * Each function returns why the value is wrong, or NULL. */

static const char *read_key_member(struct line *l, const json_t *value)
{
	l->key.item = get_name(l, value);
	if (l->key.item == NULL)
		return "must be a string without a NUL, or a whole number";
	put_value(l, VALUE_KEY, l->key.item, strlen(l->key.item));
	return item_flaw(l->key.item);
}

static const char *read_note_member(struct line *l, const json_t *value)
{
	struct span note = l->raw_note;

	if (json_is_string(value))
		note = (struct span){json_string_value(value),
				     json_string_length(value)};
	put_value(l, VALUE_NOTE, note.at, note.len);
	static_assert(RING_NOTE_MAX == 65536, "see the message");
	return note.len > RING_NOTE_MAX ? "is longer than 65536 bytes" : NULL;
}

/* Append value to text in the syntax that attribute_parse() expects for this
 * kind. */
static const char *format_attribute(struct line *l, enum attribute_kind kind,
				    const json_t *value, struct text *text)
{
	const char *s =
		kind == KIND_NAME ? get_name(l, value) : get_string(value);
	double n = json_number_value(value);

	switch (kind) {
	case KIND_FLAG:
		if (!json_is_boolean(value) && !json_is_integer(value))
			return "must be true or false, without quotes";
		text_printf(text, "%.0f", json_is_true(value) ? 1 : n);
		return NULL;
	case KIND_PRIORITY:
		if (s != NULL) {
			text_puts(text, s);
			return NULL;
		}
		if (!json_is_number(value) || n < -RING_PRIORITY_MAX ||
		    n > RING_PRIORITY_MAX || n != (int)n)
			return BAD_PRIORITY;
		text_printf(text, "%d", (int)n);
		return NULL;
	case KIND_TIME:
		/* A timestamp before 2001 is probably meant as a date such as
		 * 20261227, or as a delay. */
		if (n > 1 && n < 1e9)
			return "a number means seconds since 1970; write a "
			       "date as \"2027-01-05\", and a delay as "
			       "\"+10m\"";
		if (json_is_number(value))
			text_printf(text, "@%.6f", n);
		else /* "?" forces an error; "" would mean no start time. */
			text_puts(text, s != NULL ? s : "?");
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
	struct text *text = &l->text;

	/* Converters from CSV write an empty cell like this. For a name, it means none. */
	if ((a->kind == KIND_TIME || a->kind == KIND_PRIORITY) &&
	    json_is_string(value) && json_string_length(value) == 0)
		return NULL;
	text->len = 0;
	const char *flaw = format_attribute(l, a->kind, value, text);

	if (flaw != NULL)
		return flaw;
	if (attribute_parse(a, (struct span){text->base, text->len},
			    &l->key.args, l->why) < 0)
		return a->kind == KIND_PRIORITY ? BAD_PRIORITY : l->why;
	put_value(l, a->id, text->base, text->len);
	if (!attribute_is_set(a, &l->key.args))
		return NULL;
	l->all->uses |= a->sets;
	return a->traits & IS_QUEUED && !l->all->is_queued
		       ? "needs a queue: use -Q"
		       : NULL;
}

static const char *read_dependency(struct line *l, const char *name)
{
	const char *flaw = after_flaw(name);

	l->all->has_after = true;
	put_value(l, VALUE_AFTER, name, strlen(name));
	if (flaw == NULL)
		after_mention(l->all->names, name);
	return flaw;
}

static const char *read_after(struct line *l, const json_t *value)
{
	bool is_array = json_is_array(value);
	const char *flaw = NULL;

	l->key.after = l->after;
	l->key.n_after = is_array ? json_array_size(value) : 1;
	static_assert(RING_AFTER_MAX == 1024, "see the message");
	if (l->key.n_after > RING_AFTER_MAX)
		return "has more than 1024 keys";
	put_value(l, VALUE_AFTER_LIST, "", 0);
	for (size_t i = 0; i < l->key.n_after && flaw == NULL; i++) {
		l->after[i] = get_name(l, is_array ? json_array_get(value, i)
						   : value);
		flaw = l->after[i] == NULL
			       ? "must be a key, or an array of keys"
			       : read_dependency(l, l->after[i]);
	}
	return flaw != NULL ? flaw
			    : adder_afters_flaw(l->after, l->key.n_after);
}

/* Return the tag of the member with this name, in any case, or VALUE_END. */
static unsigned find_member(const char *name)
{
	static const char *const others[] = {[VALUE_KEY] = "key",
					     [VALUE_NOTE] = "note",
					     [VALUE_AFTER] = "after"};

	for (unsigned tag = 0; tag <= VALUE_AFTER; tag++) {
		const char *known = others[tag];

		if (tag < N_ATTRIBUTES &&
		    attribute_table[tag].kind != KIND_NONE)
			known = attribute_table[tag].name;
		if (known != NULL && strcasecmp(known, name) == 0)
			return tag;
	}
	return VALUE_END;
}

static const char *read_member(struct line *l, const char *name,
			       const json_t *value)
{
	unsigned tag = find_member(name);

	if (tag == VALUE_END)
		return "is not " JSONL_MEMBERS " or after";
	if (l->has_member[tag])
		return "is given twice, since case is ignored";
	l->has_member[tag] = true;
	if (json_is_null(value))
		return NULL;
	if (tag == VALUE_KEY)
		return read_key_member(l, value);
	if (tag == VALUE_NOTE)
		return read_note_member(l, value);
	return tag == VALUE_AFTER
		       ? read_after(l, value)
		       : read_attribute(l, &attribute_table[tag], value);
}

/* ---- Into the spill buffer ---- */

static void flush_block(struct line *l)
{
	spill_add(&l->all->lines, &l->block.len, sizeof(l->block.len));
	spill_add(&l->all->lines, l->block.base, l->block.len);
	l->block.len = 0;
}

static void refuse_if(const char *flaw, const struct line *l, unsigned number)
{
	if (flaw != NULL)
		cli_usage(VERB, "%s, line %u: %s", l->file, number, flaw);
}

static void on_object(void *data, struct span text, unsigned number)
{
	struct line *l = data;
	json_error_t error;
	const json_t *value = NULL;
	const char *name = NULL;

	static_assert(NAMES_LIST_MAX == 10000000, "see the message");
	if (++l->n_objects > NAMES_LIST_MAX)
		refuse_if("the limit is 10,000,000 objects", l, number);
	l->object = json_line_parse(text, &l->raw_note, &error);
	if (l->object == NULL)
		refuse_if(error.text, l, number);
	l->number = number;
	memset(l->has_member, 0, sizeof(l->has_member));
	l->key = *l->all->defaults;
	if (l->block.len == 0)
		buf_u32(&l->block, (uint32_t)l->all->n_files - 1);
	buf_u32(&l->block, l->number);
	json_object_foreach(l->object, name, value)
	{
		const char *flaw = read_member(l, name, value);

		if (flaw != NULL)
			refuse_member(l, name, flaw);
	}
	if (l->key.item == NULL)
		refuse_if("\"key\" is missing", l, number);
	buf_u8(&l->block, VALUE_END);
	if (l->block.len >= BLOCK_BYTES)
		flush_block(l);
	json_decref(l->object);
	json_array_clear(l->numbers);
}

/* Validate and buffer all lines of fd. Returns as textfile_read(). */
static int parse_file(struct line *l, int fd)
{
	static const struct textfile_limits limits = {
		.max_bytes = NAMES_LIST_BYTES_MAX, .max_lines = LINES_MAX};
	struct textfile_reader reader = {.fd = fd, .limits = &limits};
	struct json_stream stream = {.on_object = on_object, .data = l};
	unsigned n_before = 0;
	const char *flaw = NULL;
	struct textfile f;
	struct span part;
	int rc = 0;

	l->numbers = json_array();
	while (flaw == NULL &&
	       (rc = textfile_read_part(&reader, &part, l->why)) == 1) {
		for (textfile_init(&f, part);
		     flaw == NULL && textfile_next(&f);)
			flaw = json_stream_add(&stream, f.line,
					       n_before + f.number);
		n_before += f.number;
	}
	if (flaw == NULL && rc == 0)
		flaw = json_stream_finish(&stream);
	refuse_if(flaw, l, stream.line);
	if (l->block.len > 0)
		flush_block(l);
	free(l->block.base);
	text_finish(&l->text);
	json_decref(l->numbers);
	text_finish(&reader.text);
	return rc;
}

void jsonl_init(struct jsonl *j, const struct new_key *defaults,
		struct after_names *names, bool is_queued)
{
	*j = (struct jsonl){
		.defaults = defaults, .names = names, .is_queued = is_queued};
	spill_init(&j->lines, VERB);
	j->lines.tail_bytes = MEMORY_BYTES;
	/* If no temporary file can be used, buffer this much in memory. */
	j->lines.fallback_bytes = 4 * (size_t)NAMES_LIST_BYTES_MAX;
}

void jsonl_read(struct jsonl *j, const char *path)
{
	bool is_stdin = strcmp(path, "-") == 0;
	struct line l = {.all = j, .file = is_stdin ? "standard input" : path};

	j->files = (const char **)xrealloc((void *)j->files,
					   ++j->n_files * sizeof(*j->files));
	j->files[j->n_files - 1] = l.file;
	int fd = is_stdin ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
	int rc = fd < 0 ? gossip_refuse(l.why, -EIO, "%s", strerror(errno))
			: parse_file(&l, fd);

	if (rc == -EILSEQ || rc == -EFBIG)
		cli_usage(VERB, "%s: %s", l.file, l.why);
	if (rc < 0) {
		cli_say(VERB, "%s: %s", l.file, l.why);
		exit(EX_OSERR);
	}
	if (!is_stdin)
		close(fd);
}

/* ---- Out of the spill buffer ---- */

static void decode_value(struct line *l, unsigned tag, struct span value)
{
	if (tag == VALUE_KEY) {
		l->key.item = value.at;
	} else if (tag == VALUE_NOTE) {
		l->key.note = value;
	} else if (tag == VALUE_AFTER_LIST) {
		l->key.after = l->after;
		l->key.n_after = 0;
	} else if (tag == VALUE_AFTER) {
		assert(l->key.n_after < RING_AFTER_MAX);
		l->after[l->key.n_after++] = value.at;
	} else if (attribute_parse(&attribute_table[tag], value, &l->key.args,
				   l->why) < 0) {
		refuse_member(l, attribute_table[tag].name, l->why);
	}
}

static void decode_line(struct line *l, struct bytes_in *block)
{
	l->key = *l->all->defaults;
	l->number = bytes_u32(block);
	for (unsigned tag = 0; (tag = bytes_u8(block)) != VALUE_END;) {
		struct bytes_in value = bytes_chunk(block);

		assert(bytes_left(&value) > 0);
		decode_value(l, tag,
			     (struct span){(const char *)value.at,
					   bytes_left(&value) - 1});
	}
}

static void each_line(struct jsonl *j,
		      void (*on_line)(struct line *l, void *data), void *data)
{
	struct line l = {.all = j};
	void *bytes = NULL;
	size_t len = 0;

	for (uint64_t at = 0; at < spill_size(&j->lines); at += len) {
		spill_read(&j->lines, at, &len, sizeof(len));
		at += sizeof(len);
		bytes = xrealloc(bytes, len);
		spill_read(&j->lines, at, bytes, len);
		struct bytes_in block = bytes_in_of(bytes, len);

		l.file = j->files[bytes_u32(&block)];
		while (bytes_left(&block) > 0) {
			decode_line(&l, &block);
			on_line(&l, data);
		}
	}
	free(bytes);
}

/* Return how many dependencies the line itself lists; 0 if it uses the
 * defaults. */
static size_t n_own_dependencies(const struct line *l)
{
	return l->key.after == l->after ? l->key.n_after : 0;
}

static void resolve_line(struct line *l, void *data)
{
	struct after_names *names = data;

	for (size_t i = 0; i < n_own_dependencies(l); i++)
		if (after_resolve(names, l->after[i]) < 0)
			refuse_member(l, "after", names->why);
	for (size_t i = 0; i < n_own_dependencies(l); i++)
		l->after[i] = after_meaning(names, l->after[i]);
	const char *flaw = adder_afters_flaw(l->after, n_own_dependencies(l));

	if (flaw != NULL)
		refuse_member(l, "after", flaw);
	after_expect(names, l->key.item);
}

void jsonl_resolve(struct jsonl *j)
{
	each_line(j, resolve_line, j->names);
}

static void add_line(struct line *l, void *adder)
{
	for (size_t i = 0; i < n_own_dependencies(l); i++)
		l->after[i] = after_meaning(l->all->names, l->after[i]);
	adder_add(adder, &l->key);
}

void jsonl_add(struct jsonl *j, struct adder *a)
{
	each_line(j, add_line, a);
	spill_finish(&j->lines);
	free((void *)j->files);
}
