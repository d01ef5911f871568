/* SPDX-License-Identifier: MIT */
/* Formats an ended or failed key as a row of `history`. The record can have a million
 * ends, so the columns have fixed widths. */
#ifndef FS_CLI_END_ROW_H
#define FS_CLI_END_ROW_H

#include "fs/cli/ended_keys.h"

/* Return the word of the RESULT column. It is valid as long as key is. */
const char *end_row_result(const struct ended_key *key);

/* Return the name of the user uid on this machine, or else "user UID". It is valid until
 * the next call. */
const char *end_row_user(uint32_t uid);

void end_row_put_heading(bool has_queue, struct text *out);
/* Append a line. queue is NULL if there is no such column, and "" for the top level. */
void end_row_put(const struct ended_key *key, const char *queue,
		 struct text *out);
/* Append an object. queue is NULL or "" for the top level. */
void end_row_put_json(const struct ended_key *key, const char *queue,
		      struct text *out);

#endif
