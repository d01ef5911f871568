/* SPDX-License-Identifier: MIT */
/* Checks that the rows of a table have the same columns, and reads its header. */
#ifndef FS_CLI_BATCH_INPUT_SHAPE_H
#define FS_CLI_BATCH_INPUT_SHAPE_H

#include "fs/cli/batch/input/sources.h"

/* Maximum warnings about rows of unequal length, for each file. */
#define SHAPE_WARNINGS_MAX 5

/* Report a cell in quotes in a file that is split at --colsep, without --csv. With --header
 * this exits with status 64. Otherwise it warns. */
void shape_check_quotes(const struct sources *s, const struct source *source);

/* Remove from a loaded file what its header, the value with the given index, shows not
 * to be data: the rows above it, its repetitions, padding, and empty cells at the end.
 * Exits with status 64 if a row could be data or not. */
void shape_clean(const struct sources *s, struct source *source, size_t header);

/* Report title rows and rows of unequal length in a loaded file. With --header
 * this exits with status 64. Otherwise it warns, as they may be intended. */
void shape_check(const struct sources *s, const struct source *source);

/* Move the header of source to s->names. The columns of a ::: list, which has no
 * header, get empty names. */
void shape_take_header(struct sources *s, struct source *source);

#endif
