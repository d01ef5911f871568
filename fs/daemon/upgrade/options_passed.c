/* SPDX-License-Identifier: MIT */
/* Options for the program that takes over. It gets the present values, and does
 * not read the config file again: its paths may be relative to a working
 * directory that the daemon has left.
 *
 *   by name   for each option that differs from its default:
 *             name chunk | value chunk
 *   value     a number: u64; a word or a list: words
 *   words     n u32 | n chunks
 *   fixed     a chunk with struct options_fixed, as it is in memory; then the
 *             words of each word and list that 1.0.0 has, in the table's order
 */
#include "fs/daemon/config/options.h"

#include <stdio.h>
#include <stdlib.h>

#include "gossip/base/fields.h"
#include "gossip/base/util.h"

/* struct options of ringfs 1.0.0. Never change it. */
struct options_fixed {
	char *mountpoint, *name, *state, *bind, *advertise;
	char **joins;
	size_t n_joins;
	char **tags;
	size_t n_tags;
	char *key_file;
	unsigned seal, preset;
	uint32_t expect;
	bool is_new, is_client, foreground;
	char *source;
	bool allow_other, has_group;
	gid_t group;
	uint32_t weight, op_timeout_ms, restart_grace_ms;
	struct {
		uint32_t vnodes, claims, lease_ms, calm_ms, max_attempts;
		uint32_t handover_timeout_ms, keep_s;
	} settings;
	int log_level;
	bool log_json;
};

enum kind {
	NUMBER,
	WORD, /* a char *, which may be NULL */
	LIST, /* a char **, with a size_t that counts them */
};

struct passed_option {
	const char *name;
	enum kind kind;
	struct field_member member;
	struct field_member fixed; /* size 0: ringfs 1.0.0 does not have it */
	size_t count_at;	   /* LIST: the offset of the count */
};

#define MEMBER(m) .member = FIELD_MEMBER(struct options, m)
#define FIXED(m)  MEMBER(m), .fixed = FIELD_MEMBER(struct options_fixed, m)
#define COUNT(n)  .count_at = offsetof(struct options, n)

/* A new option gets a line with MEMBER. The names never change. */
static const struct passed_option table[] = {
	{"mountpoint", WORD, FIXED(mountpoint)},
	{"name", WORD, FIXED(name)},
	{"state", WORD, FIXED(state)},
	{"bind", WORD, FIXED(bind)},
	{"advertise", WORD, FIXED(advertise)},
	{"join", LIST, FIXED(joins), COUNT(n_joins)},
	{"tag", LIST, FIXED(tags), COUNT(n_tags)},
	{"key-file", WORD, FIXED(key_file)},
	{"source", WORD, FIXED(source)},
	{"insecure", NUMBER, FIXED(seal)},
	{"preset", NUMBER, FIXED(preset)},
	{"expect", NUMBER, FIXED(expect)},
	{"new", NUMBER, FIXED(is_new)},
	{"client", NUMBER, FIXED(is_client)},
	{"foreground", NUMBER, FIXED(foreground)},
	{"allow-other", NUMBER, FIXED(allow_other)},
	{"has-group", NUMBER, FIXED(has_group)},
	{"group", NUMBER, FIXED(group)},
	{"weight", NUMBER, FIXED(weight)},
	{"op-timeout", NUMBER, FIXED(op_timeout_ms)},
	{"restart-grace", NUMBER, FIXED(restart_grace_ms)},
	{"vnodes", NUMBER, FIXED(settings.vnodes)},
	{"claims", NUMBER, FIXED(settings.claims)},
	{"lease", NUMBER, FIXED(settings.lease_ms)},
	{"calm", NUMBER, FIXED(settings.calm_ms)},
	{"max-attempts", NUMBER, FIXED(settings.max_attempts)},
	{"handover-timeout", NUMBER, FIXED(settings.handover_timeout_ms)},
	{"keep", NUMBER, FIXED(settings.keep_s)},
	{"log-level", NUMBER, FIXED(log_level)},
	{"log-json", NUMBER, FIXED(log_json)},
	{"output-mib", NUMBER, MEMBER(output_mib)},
	{"persistent", NUMBER, MEMBER(is_persistent)},
	{"recover-after", NUMBER, MEMBER(recover_after_ms)},
};

#define TABLE_END (table + sizeof(table) / sizeof(table[0]))

/* ---- One value ---- */

struct words {
	char *const *at;
	size_t n;
};

static struct words words_of(const struct passed_option *p,
			     const struct options *o)
{
	const void *member = (const char *)o + p->member.offset;
	const void *count = (const char *)o + p->count_at;

	if (p->kind == LIST)
		return (struct words){*(char **const *)member,
				      *(const size_t *)count};
	char *const *word = (char *const *)member;

	return (struct words){word, *word != NULL};
}

static bool is_default(const struct passed_option *p, const struct options *o)
{
	const struct options defaults = options_defaults();

	if (p->kind != NUMBER)
		return words_of(p, o).n == 0;
	return field_member_get(p->member, o) ==
	       field_member_get(p->member, &defaults);
}

static void put_value(const struct passed_option *p, const struct options *o,
		      struct buf *out)
{
	if (p->kind == NUMBER) {
		buf_u64(out, field_member_get(p->member, o));
		return;
	}
	struct words words = words_of(p, o);

	buf_u32(out, (uint32_t)words.n);
	for (size_t i = 0; i < words.n; i++)
		buf_string(out, words.at[i]);
}

static void add_word(const struct passed_option *p, struct options *o,
		     char *word)
{
	void *member = (char *)o + p->member.offset;
	void *count = (char *)o + p->count_at;

	if (p->kind == WORD) {
		free(*(char **)member);
		*(char **)member = word;
		return;
	}
	char ***list = (char ***)member;
	size_t *n = count;

	*list = (char **)xrealloc((void *)*list, (*n + 1) * sizeof(**list));
	(*list)[(*n)++] = word;
}

static void get_value(const struct passed_option *p, struct options *o,
		      struct bytes_in *in)
{
	if (p->kind == NUMBER) {
		if (!field_member_set(p->member, o, bytes_u64(in)))
			in->bad = true;
		return;
	}
	for (uint32_t n = bytes_u32(in); n > 0 && !in->bad; n--)
		add_word(p, o, buf_string_of(in));
}

static bool is_complete(const struct options *o)
{
	return o->mountpoint != NULL && o->name != NULL && o->state != NULL &&
	       o->bind != NULL;
}

/* ---- By name ---- */

void options_save_named(const struct options *o, struct buf *out)
{
	struct buf value = {0};

	for (const struct passed_option *p = table; p < TABLE_END; p++) {
		if (is_default(p, o))
			continue;
		value.len = 0;
		put_value(p, o, &value);
		buf_string(out, p->name);
		buf_chunk(out, value.base, value.len);
	}
	free(value.base);
}

bool options_load_named(struct options *o, struct bytes_in in,
			char unknown[OPTIONS_NAME_SIZE])
{
	*o = options_defaults();
	unknown[0] = '\0';
	while (bytes_left(&in) > 0) {
		char *name = buf_string_of(&in);
		struct bytes_in value = bytes_chunk(&in);
		const struct passed_option *p = table;

		while (p < TABLE_END && strcmp(p->name, name) != 0)
			p++;
		if (p < TABLE_END)
			get_value(p, o, &value);
		else if (!in.bad)
			snprintf(unknown, OPTIONS_NAME_SIZE, "%s", name);
		free(name);
		if (p == TABLE_END || value.bad)
			return false;
	}
	return !in.bad && is_complete(o);
}

/* ---- As ringfs 1.0.0 has them ---- */

static bool is_fixed(const struct passed_option *p, bool is_number)
{
	return p->fixed.size > 0 && (p->kind == NUMBER) == is_number;
}

const char *options_not_fixed(const struct options *o)
{
	for (const struct passed_option *p = table; p < TABLE_END; p++)
		if (p->fixed.size == 0 && !is_default(p, o))
			return p->name;
	return NULL;
}

void options_save(const struct options *o, struct buf *out)
{
	struct options_fixed fixed;

	memset(&fixed, 0, sizeof(fixed));
	for (const struct passed_option *p = table; p < TABLE_END; p++)
		if (is_fixed(p, true))
			field_member_set(p->fixed, &fixed,
					 field_member_get(p->member, o));
	buf_chunk(out, &fixed, sizeof(fixed));
	for (const struct passed_option *p = table; p < TABLE_END; p++)
		if (is_fixed(p, false))
			put_value(p, o, out);
}

static void get_fixed(struct options *o, struct bytes_in *in)
{
	struct bytes_in raw = bytes_chunk(in);
	struct options_fixed fixed;

	*o = options_defaults();
	in->bad |= bytes_left(&raw) != sizeof(fixed);
	bytes_copy(&raw, &fixed, sizeof(fixed));
	for (const struct passed_option *p = table; p < TABLE_END; p++)
		if (is_fixed(p, true))
			field_member_set(p->member, o,
					 field_member_get(p->fixed, &fixed));
		else if (is_fixed(p, false))
			get_value(p, o, in);
}

bool options_load_fixed(struct options *o, struct bytes_in in)
{
	get_fixed(o, &in);
	return !in.bad && is_complete(o);
}

size_t options_fixed_size(struct bytes_in in)
{
	size_t before = bytes_left(&in);
	struct options o;

	get_fixed(&o, &in);
	options_finish(&o);
	return before - bytes_left(&in);
}
