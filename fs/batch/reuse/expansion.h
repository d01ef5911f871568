/* SPDX-License-Identifier: MIT */
/* The shell expansions whose result is known without running the script. Pure. */
#ifndef FS_BATCH_REUSE_EXPANSION_H
#define FS_BATCH_REUSE_EXPANSION_H

#include <stdbool.h>

#include "gossip/base/textfile.h"

#define EXPANSION_BYTES 4096 /* for all the words of one brace expansion */

/* $0 to $9, with or without braces, or a form such as ${1%.txt} or ${1##a*}. */
struct parameter {
	unsigned number;
	struct span removal; /* the operator and its pattern; may be empty */
};

/* If rest, which ends with a NUL, begins with a parameter, advance past it and
 * return true. */
bool expansion_take_parameter(struct span *rest, struct parameter *out);

/* Return value without the prefix or suffix that removal matches. */
struct span expansion_remove(struct span value, struct span removal);

/* Fill the empty text out with word, and what lists such as {a,b} in it expand to.
 * Each word ends with a NUL. Partly expanded words are included, as some of the braces
 * may have been quoted. */
void expansion_put_braces(const char *word, struct text *out);

#endif
