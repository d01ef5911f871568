/* SPDX-License-Identifier: MIT */
/* Placeholders ("marks") in a command of `map`, which GNU parallel calls
 * replacement strings: {}, {.}, {/}, {//} and {/.}, their column forms such as
 * {2/} and {name/}, and {%}. Pure. */
#ifndef FS_BATCH_INPUT_MARK_H
#define FS_BATCH_INPUT_MARK_H

#include "fs/batch/input/row.h"

/* Which placeholders are enabled. All others are literal text. */
struct mark_syntax {
	/* With -I, the only placeholder; it expands to the item. */
	const char *replacement;
	bool has_columns, has_slot;
	struct row names; /* of the columns, from --header; may be empty */
	bool is_bash;	  /* the surrounding script is run by bash */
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
	bool is_named; /* written as {name} */
};

/* If rest begins with a mark, advance past it and return true. */
bool mark_take(const struct mark_syntax *syntax, struct span *rest,
	       struct mark *out);

/* Return the value of m, borrowed from r or slot. m.column must exist in r. */
struct span mark_value(struct mark m, const struct row *r, const char *slot);

#endif
