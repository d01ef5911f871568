/* SPDX-License-Identifier: MIT */
/* Records: the form in which ctl and its clients exchange values that may
 * contain any bytes.
 *
 *   record = WORD { " " NAME "=" LENGTH ":" BYTES } "\n"
 *
 *   submit key=2:42 priority=1:5 note=5:hello
 *
 * WORD and NAME consist of a-z, '_' and '-'. LENGTH, and a value that is a
 * number, are decimal. A name may be repeated. Thread: any. */
#ifndef FS_CTL_RECORD_H
#define FS_CTL_RECORD_H

#include <stdint.h>

#include "gossip/base/textfile.h"

#define RECORD_BYTES_MAX (256 << 10)

/* A parsed record. Its spans point into the input buffer. */
struct record {
	struct span word;
	struct span fields;
};

/* Consume the first record of stream. Returns 1 on success, 0 if the record is
 * incomplete, or -EINVAL if it is malformed or longer than RECORD_BYTES_MAX. */
int record_take(struct span *stream, struct record *out);

bool record_is(const struct record *r, const char *word);

/* Find the next field with this name, and advance *fields past it. Start with a copy
 * of record.fields. Returns false if there are no more. */
bool record_next(struct span *fields, const char *name, struct span *value);

/* Return the value of the first field with this name, or {NULL, 0}. */
struct span record_get(const struct record *r, const char *name);

/* Copy the named field to out as a string, truncated to size. A missing one is empty. */
void record_copy(const struct record *r, const char *name, char *out,
		 size_t size);

/* Return the named field as a number, or 0 if it is missing or not a number. */
uint64_t record_number(const struct record *r, const char *name);

/* To write a record, add its word to out, then its fields, then a newline. */
void record_add(struct text *out, const char *name, const void *bytes,
		size_t n);
void record_add_string(struct text *out, const char *name, const char *s);
void record_add_number(struct text *out, const char *name, uint64_t number);

#endif
