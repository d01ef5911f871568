/* SPDX-License-Identifier: MIT */
/* Parses a line of `submit --jsonl`, and keeps its note as it is written. Pure. */
#ifndef FS_CLI_KEYS_JSON_LINE_H
#define FS_CLI_KEYS_JSON_LINE_H

#include <jansson.h>

#include "gossip/base/textfile.h"

/* Return line as a new value, or NULL and the error. If its member "note" is a
 * string or null there, that is the note. Otherwise the member is only a
 * placeholder, and the note is *raw_note, a part of line. */
json_t *json_line_parse(struct span line, struct span *raw_note,
			json_error_t *error);

#endif
