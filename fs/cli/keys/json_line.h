/* SPDX-License-Identifier: MIT */
/* Parses an object of `submit --jsonl`, and keeps its note as it is written. Pure. */
#ifndef FS_CLI_KEYS_JSON_LINE_H
#define FS_CLI_KEYS_JSON_LINE_H

#include <jansson.h>

#include "gossip/base/textfile.h"

/* Parse line, and return a new reference, or NULL with *error set. If the
 * member "note" of the result is a string or null, that is the note. Otherwise
 * the member is a placeholder, and the note is *raw_note, which points into
 * line. */
json_t *json_line_parse(struct span line, struct span *raw_note,
			json_error_t *error);

#endif
