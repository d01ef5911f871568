/* SPDX-License-Identifier: MIT */
/* The names of keys that a verb is given: its arguments, and for each '-' among
 * them the list on stdin. */
#ifndef FS_CLI_NAMES_H
#define FS_CLI_NAMES_H

#include <stdbool.h>
#include <stddef.h>

#include "gossip/base/textfile.h"

#define NAMES_LIST_MAX	     10000000	  /* lines on stdin */
#define NAMES_LIST_BYTES_MAX (128u << 20) /* all of them together */

/* A line that had a carriage return or a byte order mark. */
struct names_raw {
	size_t index; /* of the name that it stands for */
	char *line;
};

struct names {
	char **names; /* terminated by NULL */
	size_t n;
	size_t cap;
	struct names_raw *raws;
	size_t n_raws;
	size_t raws_cap;
};

/* Collect the names of n arguments. If stdin has a NUL, its names end with NULs
 * and are exact; else they are its lines (gossip/base/textfile.h). Exits with
 * 64 unless all are valid, so that nothing is done for a faulty list. */
void names_init(struct names *l, const char *verb, char *const *args, size_t n);

/* Where the ring has a key with the very bytes of a line, let the line name
 * that key. Otherwise `ls owned | ringfs finish -` would miss a key that ends
 * with a carriage return, and a list that made such keys would make them again
 * without it. */
void names_prefer_existing(struct names *l, int dir_fd);

void names_finish(struct names *l);

/* Return what an editor may have done to a name, or NULL. File names can be
 * like that, too, so the name is not changed. */
const char *names_doubt(struct span name);

/* Return whether rest, which follows the last NUL of a list, is only the line
 * end that echo or an editor adds. That is no name. */
bool names_is_line_end(struct span rest);

#endif
