/* SPDX-License-Identifier: MIT */
/* Placeholders in a command of `map`, which GNU parallel calls replacement
 * strings: {}, {.}, {/}, {//} and {/.}, their column forms such as {2/} and
 * {name/}, and {%}. No I/O. */
#ifndef FS_CLI_BATCH_INPUT_PLACEHOLDER_H
#define FS_CLI_BATCH_INPUT_PLACEHOLDER_H

#include "fs/cli/batch/input/row.h"

/* Which placeholders are enabled. All others are literal text. */
struct placeholder_syntax {
	/* With -I, the only placeholder; it expands to the item. */
	const char *replacement;
	bool has_columns, has_slot;
	struct row names;  /* column names from --header; may be empty */
	bool ignores_case; /* in those names */
	bool is_bash;	   /* the surrounding script is run by bash */
};

enum placeholder_part {
	PLACEHOLDER_ALL,
	PLACEHOLDER_STEM, /* without the extension */
	PLACEHOLDER_BASE,
	PLACEHOLDER_DIR,
	PLACEHOLDER_BASE_STEM,
	PLACEHOLDER_SLOT,
};

struct placeholder {
	unsigned column; /* starts at 1; 0 means the whole item */
	enum placeholder_part part;
	bool is_named; /* written as {name} */
};

/* If rest begins with a placeholder, advance past it and return true. */
bool placeholder_take(const struct placeholder_syntax *syntax,
		      struct span *rest, struct placeholder *out);

/* Return the value of m, borrowed from r or slot. m.column must exist in r. */
struct span placeholder_value(struct placeholder m, const struct row *r,
			      const char *slot);

#endif
