/* SPDX-License-Identifier: MIT */
/* Matches the {name} placeholders of a command with the names from --header. */
#ifndef FS_BATCH_INPUT_HEADER_H
#define FS_BATCH_INPUT_HEADER_H

#include "fs/batch/input/placeholder.h"

/* `map -S` passes the column names to its hosts in this environment variable,
 * because they never see the header row. */
#define HEADER_VARIABLE "RINGFS_MAP_HEADER"

/* Check an argument or a script. Exits with status 64 if it has a {name} that
 * matches no column, or several. Without a header, such a name gets a warning. */
void header_check(const char *verb, const struct placeholder_syntax *syntax,
		  const char *text);

/* Set HEADER_VARIABLE to names. */
void header_export(const struct row *names);

/* Read names from HEADER_VARIABLE, and unset it. False if it is not set. */
bool header_import(struct row *names);

#endif
