/* SPDX-License-Identifier: MIT */
/* Finds the header of a table: the row that has the names of the command.
 *
 * Only two rows can be the header: the first, and the first with several filled cells.
 * Skipping any other row could drop data. If neither has a name, the header is the first
 * row. The functions exit with status 64 if both fit equally well, or if a row
 * just below the header fits as well. */
#ifndef FS_CLI_BATCH_INPUT_HEADER_ROW_H
#define FS_CLI_BATCH_INPUT_HEADER_ROW_H

#include "fs/cli/batch/input/sheet.h"
#include "fs/cli/batch/input/sources.h"

/* Choose the delimiter of sheet, unless it has one, and whether to trim its cells. sheet
 * is the text of source. */
void header_row_choose_format(const struct sources *s,
			      const struct source *source, struct sheet *sheet);

/* Return the index of the header among the values of source, which is not empty. */
size_t header_row_find(const struct sources *s, const struct source *source);

#endif
