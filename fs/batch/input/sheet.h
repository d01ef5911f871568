/* SPDX-License-Identifier: MIT */
/* Tables as spreadsheets save them: RFC 4180, with commas, semicolons or tabs.
 * Only this file uses libcsv. Pure. */
#ifndef FS_BATCH_INPUT_SHEET_H
#define FS_BATCH_INPUT_SHEET_H

#include "gossip/base/textfile.h"

/* Called for each row that is not empty, with its cells as row.h writes them,
 * and the line in which it begins. */
typedef void (*sheet_row_cb)(void *data, struct span row, unsigned line);

/* Return whether text is a heading above one column of numbers, some of which
 * have a decimal comma. */
bool sheet_is_decimal_column(struct span text);

/* Parse text, which must not contain NULs. If delimiter is 0, it is taken from
 * a first line "sep=X", or detected from the rows.
 *
 * 0; or -EINVAL, with the cause in why, and then on_row was not called. */
int sheet_read(struct span text, char delimiter, sheet_row_cb on_row,
	       void *data, char why[GOSSIP_ERRMSG_SIZE]);

#endif
