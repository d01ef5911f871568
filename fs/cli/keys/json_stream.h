/* SPDX-License-Identifier: MIT */
/* Splits the input of `submit --jsonl` into its objects. An object may span lines, and an
 * array stands for its elements. Only the text between the objects is validated here.
 * No I/O. */
#ifndef FS_CLI_KEYS_JSON_STREAM_H
#define FS_CLI_KEYS_JSON_STREAM_H

#include "gossip/base/textfile.h"

#define JSON_OBJECT_BYTES_MAX                                                  \
	(1 << 20) /* fits a note that consists of escapes */

/* Called with the text of each object, which is borrowed for the call, and the number of
 * its first line. Its lines end with LF. */
typedef void (*json_object_cb)(void *data, struct span object, unsigned line);

enum json_place {
	JSON_OUTSIDE_ARRAY,
	JSON_AFTER_BRACKET,
	JSON_AFTER_ELEMENT,
	JSON_AFTER_COMMA,
};

/* Set on_object and data, and zero the rest. */
struct json_stream {
	json_object_cb on_object;
	void *data;

	/* After an error, the line that it concerns. Otherwise, the first line of the
	 * latest object. */
	unsigned line;
	unsigned array_line; /* where the open array began */
	unsigned last_line;  /* the line that was added last */
	enum json_place place;
	size_t depth;	  /* open braces and brackets of the current object */
	struct text held; /* the earlier lines of that object */
};

/* Add a line without its end. Blank lines may be left out. Returns NULL, or the reason
 * why the input is invalid. */
const char *json_stream_add(struct json_stream *s, struct span line,
			    unsigned number);

/* Release s. Returns NULL, or the reason why the input cannot end here. */
const char *json_stream_finish(struct json_stream *s);

/* Return the length of the string at the start of text, including its quotes, or 0 if it
 * is not closed. */
size_t json_stream_string_len(struct span text);

#endif
