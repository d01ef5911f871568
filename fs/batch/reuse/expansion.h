/* SPDX-License-Identifier: MIT */
/* Emulates the shell expansions whose result is known without running the
 * script: positional parameters and brace lists. No I/O. */
#ifndef FS_BATCH_REUSE_EXPANSION_H
#define FS_BATCH_REUSE_EXPANSION_H

#include <stdbool.h>

#include "gossip/base/textfile.h"

/* Brace expansion stops once its output has this size. */
#define EXPANSION_BYTES 4096

/* A positional parameter of the shell: $0 to $9, with or without braces, or a
 * form such as ${1%.txt} or ${1##a*}. */
struct parameter {
	unsigned number;
	struct span removal; /* such as "%.txt" or "##a*"; may be empty */
};

/* If *rest begins with a positional parameter, parse it into *out, advance
 * *rest and return true. *rest must be NUL-terminated. */
bool expansion_take_parameter(struct span *rest, struct parameter *out);

/* Return value without the prefix or suffix that `removal` selects, as the
 * shell does for ${1#pattern} and ${1%pattern}. */
struct span expansion_trim_pattern(struct span value, struct span removal);

/* Write word, and the words that its brace lists such as {a,b} expand to, into
 * `out`, which must be empty. Each word ends with a NUL. Partly expanded words
 * are included, because some of the braces may have been quoted. */
void expansion_expand_braces(const char *word, struct text *out);

#endif
