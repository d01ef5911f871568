/* SPDX-License-Identifier: MIT */
#include "fs/cli/keys/jsonl.h"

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

/* One line. Its key borrows from the line's object, and from the rest. */
struct line {
	struct new_key key;
	uint64_t now_us; /* the same for all lines */
	bool has_priorities;
	char *dumped; /* a note that is no string */
	const char *after[RING_AFTER_MAX];
	char why[GOSSIP_ERRMSG_SIZE];
};

/* Return the string that value is; NULL if it is none, or contains a NUL. */
static const char *string_in(const json_t *value)
{
	const char *s = json_string_value(value);

	return s != NULL && strlen(s) == json_string_length(value) ? s : NULL;
}

/* ---- The members ----
 *
 * Each function returns why the value is wrong, or NULL. */

static const char *read_name(struct line *l, const json_t *value)
{
	l->key.item = string_in(value);
	return l->key.item == NULL ? "must be a string without a NUL"
				   : item_flaw(l->key.item);
}

static const char *read_note_member(struct line *l, const json_t *value)
{
	if (json_is_string(value)) {
		l->key.note = (struct span){json_string_value(value),
					    json_string_length(value)};
	} else {
		l->dumped = mem_check(
			json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY));
		l->key.note = (struct span){l->dumped, strlen(l->dumped)};
	}
	_Static_assert(RING_NOTE_MAX == 65536, "see the message");
	return l->key.note.len > RING_NOTE_MAX ? "is longer than 65536 bytes"
					       : NULL;
}

static const char *read_priority(struct line *l, const json_t *value)
{
	json_int_t n = json_integer_value(value);

	if (!json_is_integer(value) || n < -RING_PRIORITY_MAX ||
	    n > RING_PRIORITY_MAX)
		return "must be -1000 to 1000";
	l->key.priority = (int)n;
	return n == 0 || l->has_priorities ? NULL : "needs a queue: use -Q";
}

static const char *read_at(struct line *l, const json_t *value)
{
	const char *text = string_in(value);
	char seconds[32] = "";

	if (json_is_number(value))
		snprintf(seconds, sizeof(seconds), "@%.6f",
			 json_number_value(value));
	return instant_parse(text != NULL ? text : seconds, l->now_us,
			     &l->key.at_us, l->why) < 0
		       ? l->why
		       : NULL;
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
			string_in(is_array ? json_array_get(value, i) : value);
		flaw = l->after[i] == NULL
			       ? "must be a string, or an array of strings"
			       : adder_after_flaw(l->after[i]);
	}
	return flaw;
}

static const char *read_member(struct line *l, const char *name,
			       const json_t *value)
{
	static const struct {
		const char *name;
		const char *(*read)(struct line *l, const json_t *value);
	} members[] = {{"key", read_name},
		       {"note", read_note_member},
		       {"priority", read_priority},
		       {"at", read_at},
		       {"after", read_after}};

	for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++)
		if (strcmp(members[i].name, name) == 0)
			return json_is_null(value) ? NULL
						   : members[i].read(l, value);
	return "is not key, note, priority, at or after";
}

/* ---- Lines ---- */

static void add_line(struct line *l, const char *file, const struct textfile *f,
		     struct adder *a)
{
	json_error_t error;
	json_t *object =
		json_loadb(f->line.at, f->line.len,
			   JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);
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
	adder_add(a, &l->key);
	free(l->dumped);
	l->dumped = NULL;
	json_decref(object);
}

void jsonl_read(const char *path, const struct new_key *defaults,
		struct adder *a)
{
	static const struct textfile_limits limits = {
		NAMES_LIST_BYTES_MAX, NAMES_LIST_MAX, LINE_BYTES_MAX};
	bool is_stdin = strcmp(path, "-") == 0;
	const char *file = is_stdin ? "standard input" : path;
	int fd = is_stdin ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
	struct line l = {.now_us = wall_us(),
			 .has_priorities = a->m->queue != NULL};
	struct text all = {0};
	struct textfile f;
	int rc = fd < 0 ? gossip_refuse(l.why, -EIO, "%s", strerror(errno))
			: textfile_read(fd, &limits, &all, l.why);

	if (rc == -EFBIG || rc == -EILSEQ)
		cli_usage(VERB, "%s: %s", file, l.why);
	if (rc < 0) {
		cli_say(VERB, "%s: %s", file, l.why);
		exit(EX_OSERR);
	}
	if (!is_stdin)
		close(fd);
	textfile_init(&f, (struct span){all.base, all.len});
	while (textfile_next(&f)) {
		l.key = *defaults;
		add_line(&l, file, &f, a);
	}
	text_finish(&all);
}
