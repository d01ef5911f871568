/* SPDX-License-Identifier: MIT */
/* Parses CSV as spreadsheets save it: RFC 4180, with any delimiter.
 * Only this module uses libcsv. No I/O. */
#ifndef FS_CLI_BATCH_INPUT_SHEET_H
#define FS_CLI_BATCH_INPUT_SHEET_H

#include "gossip/base/textfile.h"

/* The delimiters that can be told from the rows alone. */
#define SHEET_DELIMITERS ",;\t"

struct sheet {
	struct span text; /* the rows; borrowed */
	unsigned first_line;
	char delimiter; /* 0: not known yet */
	bool trims; /* drop spaces and tabs around cells, outside of quotes */
};

/* Called for each non-empty row, with its cells as shell-quoted words (row.h)
 * and the number of the line on which it begins. */
typedef void (*sheet_row_cb)(void *data, struct span row, unsigned line);

/* Return whether text is a heading above one column of numbers, some of which
 * have a decimal comma. */
bool sheet_is_decimal_column(struct span text);

/* Prepare to parse text, which must not contain NULs. If delimiter is 0, it is taken
 * from a first line "sep=X", if there is one. */
void sheet_init(struct sheet *s, struct span text, char delimiter);

/* Set the delimiter to the one of candidates that fits the rows best. Returns 0, or
 * -EINVAL with a message in `why` if that is ambiguous. */
int sheet_guess_delimiter(struct sheet *s, const char *candidates,
			  char why[GOSSIP_ERRMSG_SIZE]);

/* Report only the first row, and the first row with several filled cells. Stops silently
 * at an error. */
void sheet_read_top(const struct sheet *s, sheet_row_cb on_row, void *data);

/* Report all rows. Returns 0, or -EINVAL with a message in `why`. If the text is
 * invalid, on_row is never called. */
int sheet_read(const struct sheet *s, sheet_row_cb on_row, void *data,
	       char why[GOSSIP_ERRMSG_SIZE]);

#endif
