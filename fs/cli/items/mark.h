/* SPDX-License-Identifier: MIT */
/* The marks in a command of `map`, which GNU parallel calls replacement strings:
 * {}, {.}, {/}, {//} and {/.}, the same for a column as in {2/}, and {%}. Pure. */
#ifndef FS_CLI_ITEMS_MARK_H
#define FS_CLI_ITEMS_MARK_H

#include "fs/cli/items/row.h"

/* Which marks have a meaning. The others are text. */
struct mark_syntax {
	const char *
		replacement; /* -I: it stands for the item, and is the only one */
	bool has_columns, has_slot;
};

enum mark_part {
	MARK_ALL,
	MARK_STEM, /* without the extension */
	MARK_BASE,
	MARK_DIR,
	MARK_BASE_STEM,
	MARK_SLOT,
};

struct mark {
	unsigned column; /* from 1; 0: the whole item */
	enum mark_part part;
};

/* If rest begins with a mark, advance past it and return true. */
bool mark_take(const struct mark_syntax *syntax, struct span *rest,
	       struct mark *out);

/* Get what m stands for, borrowed from r or slot. r must have its column. */
struct span mark_value(struct mark m, const struct row *r, const char *slot);

#endif
