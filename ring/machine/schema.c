/* SPDX-License-Identifier: MIT */
/* The tables that describe operations, and the tagged fields of operations and
 * of key records. Each line names the feature level that introduces it.
 *
 * To add an operation: give it a number in ring.h, a line here, and a function
 * in ops.c. To add a field: give it a member in struct ring_args or struct
 * ring_key, and a line here with a new tag. A field that is 0 is not written,
 * so what does not use it keeps its bytes, and needs no higher level. */
#include "ring/machine/machine_impl.h"

#include "gossip/base/fields.h"

#define N_OF(table) (sizeof(table) / sizeof((table)[0]))

static const struct op_kind op_kinds[RING_OPS_END] = {
	[RING_CLAIM] = {1, OP_KEY | OP_CREATES | OP_NOTE | OP_STORES},
	[RING_SUBMIT] = {1, OP_KEY | OP_CREATES | OP_NOTE | OP_STORES},
	[RING_OFFER] = {1, OP_KEY},
	[RING_NOTE] = {1, OP_KEY | OP_NOTE | OP_STORES},
	[RING_TAKE] = {1, OP_KEY},
	[RING_GIVE] = {1, OP_KEY | OP_RELEASES | OP_NOTE | OP_ERROR},
	[RING_PARK] = {1, OP_KEY | OP_RELEASES | OP_NOTE | OP_ERROR},
	[RING_RETRY] = {1, OP_KEY | OP_RELEASES},
	[RING_LET] = {1, OP_KEY | OP_RELEASES},
	[RING_FINISH] = {1, OP_KEY | OP_RELEASES},
	[RING_KEEP] = {1, OP_KEY | OP_RELEASES},
	[RING_RETURN] = {1, OP_KEY | OP_RELEASES},

	[RING_ELECT] = {1, OP_ELECTION},
	[RING_SET_TTL] = {1, OP_ELECTION},
	[RING_SET_SEATS] = {1, OP_ELECTION},
	[RING_STAND] = {1, OP_ELECTION | OP_NOTE},
	[RING_TRY] = {1, OP_ELECTION | OP_NOTE},
	[RING_VALUE] = {1, OP_ELECTION | OP_NOTE},
	[RING_RESIGN] = {1, OP_ELECTION},
	[RING_REMOVE] = {1, OP_ELECTION},

	[RING_MEMORY] = {1, 0},
};

struct column {
	uint32_t tag;
	unsigned level;
	struct field_member member;
};

static const struct column arg_columns[] = {
	{1, 2, FIELD_MEMBER(struct ring_args, flags)},
	{2, 2, FIELD_MEMBER(struct ring_args, is_excused)},
};

static const struct column key_columns[] = {
	{1, 2, FIELD_MEMBER(struct ring_key, flags)},
};

struct schema {
	const struct column *columns; /* by tag */
	size_t n;
};

const struct schema schema_args = {arg_columns, N_OF(arg_columns)};
const struct schema schema_key = {key_columns, N_OF(key_columns)};

unsigned schema_level(const struct schema *s, const void *base)
{
	unsigned level = 1;

	for (const struct column *c = s->columns; c < s->columns + s->n; c++)
		if (c->level > level && field_member_get(c->member, base) != 0)
			level = c->level;
	return level;
}

void schema_put(const struct schema *s, struct buf *b, const void *base)
{
	for (const struct column *c = s->columns; c < s->columns + s->n; c++) {
		uint64_t number = field_member_get(c->member, base);

		if (number != 0)
			field_put_number(b, c->tag, number);
	}
}

bool schema_get(const struct schema *s, struct bytes_in in, void *base)
{
	const struct column *c = s->columns;
	const struct column *end = c + s->n;
	struct field f;

	while (field_next(&in, &f)) {
		uint64_t number = field_number(&in, f, UINT64_MAX);

		while (c < end && c->tag != f.tag)
			c++;
		if (c == end || number == 0 ||
		    !field_member_set(c->member, base, number))
			return false;
		c++;
	}
	return !in.bad;
}

struct op_kind machine_op_kind(enum ring_op_type type)
{
	return (unsigned)type < RING_OPS_END ? op_kinds[type]
					     : (struct op_kind){0};
}

unsigned machine_op_level(enum ring_op_type type, const struct ring_args *args)
{
	unsigned of_type = machine_op_kind(type).level;
	unsigned of_args = schema_level(&schema_args, args);

	return of_type > of_args ? of_type : of_args;
}
