/* SPDX-License-Identifier: MIT */
/* Parses CSV as spreadsheets save it: RFC 4180, with commas, semicolons or
 * tabs. Only this module uses libcsv. No I/O. */
#ifndef FS_BATCH_INPUT_SHEET_H
#define FS_BATCH_INPUT_SHEET_H

#include "gossip/base/textfile.h"

/* Called for each non-empty row, with its cells as shell-quoted words (row.h)
 * and the number of the line on which it begins. */
typedef void (*sheet_row_cb)(void *data, struct span row, unsigned line);

/* Return whether text is a heading above one column of numbers, some of which
 * have a decimal comma. */
bool sheet_is_decimal_column(struct span text);

/* Parse text, which must not contain NULs. If delimiter is 0, it is taken from
 * a first line "sep=X", or detected from the rows.
 *
 * Returns 0, or -EINVAL with a message in `why`. If the text is invalid, on_row
 * is never called. */
int sheet_read(struct span text, char delimiter, sheet_row_cb on_row,
	       void *data, char why[GOSSIP_ERRMSG_SIZE]);

#endif
