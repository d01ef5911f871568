/* SPDX-License-Identifier: MIT */
/* Matches the {name} placeholders of a command with the names from --header. */
#ifndef FS_CLI_BATCH_INPUT_HEADER_H
#define FS_CLI_BATCH_INPUT_HEADER_H

#include "fs/cli/batch/input/placeholder.h"

/* `map -S` passes the column names to its hosts in this environment variable,
 * because they never see the header row. */
#define HEADER_VARIABLE "RINGFS_MAP_HEADER"

/* The texts in which {name} can occur: the words of the command, or its script. */
struct header_command {
	const char *const *texts;
	size_t n;
};

/* Counts of the placeholders that name a column. */
struct header_matches {
	size_t n_names;	  /* ignoring case */
	size_t n_exact;	  /* those of them that have the column's case */
	size_t n_certain; /* those of them that cannot be code, as for awk */
	unsigned first_column; /* that of the first one, starting at 1; or 0 */
};

/* Match command with the cells of row, without their surrounding blanks. */
struct header_matches header_match(const struct header_command *command,
				   const struct row *row);

/* Return whether command has a {name} that cannot be code. */
bool header_has_certain_name(const struct header_command *command);

/* If no placeholder matches one of names exactly, give the names the case that they have
 * in command. Braces that could all be code do not change the names. */
void header_adopt_case(const struct header_command *command, struct row *names);

/* Check an argument or a script. Exits with status 64 if it has a {name} that
 * matches no column, or several, or differs from one only in case. Without a header,
 * such a name gets a warning. */
void header_check(const char *verb, const struct placeholder_syntax *syntax,
		  const char *text);

/* Set HEADER_VARIABLE to names. */
void header_export(const struct row *names);

/* Read names from HEADER_VARIABLE, and unset it. False if it is not set. */
bool header_import(struct row *names);

#endif
