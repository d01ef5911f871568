/* SPDX-License-Identifier: MIT */
/* The key names given to a subcommand. An argument of '-' stands for a list on
 * stdin. */
#ifndef FS_CLI_NAMES_H
#define FS_CLI_NAMES_H

#include <stddef.h>

#include "gossip/base/textfile.h"

#define NAMES_LIST_MAX	     10000000	  /* lines on stdin */
#define NAMES_LIST_BYTES_MAX (128u << 20) /* total size of stdin */

/* A line that had a carriage return or a byte order mark. */
struct names_raw {
	size_t index; /* index of the cleaned name in `names` */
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

/* Collect the names from n arguments. If stdin contains a NUL, it is split at
 * NULs and the names are used verbatim. Otherwise it is split into lines
 * (gossip/base/textfile.h). Exits with status 64 if any name is invalid, before
 * anything is changed. */
void names_init(struct names *l, const char *verb, char *const *args, size_t n);

/* If a key exists whose name is exactly the raw line, use that name. Otherwise
 * `ls owned | ringfs finish -` would miss a key that ends with a carriage
 * return, and reusing the list that created such a key would create a
 * duplicate. */
void names_prefer_existing(struct names *l, int dir_fd);

void names_finish(struct names *l);

/* Return a warning if name has surrounding blanks or is not UTF-8, or NULL. The
 * name is not corrected, because real file names can look like that. */
const char *names_doubt(struct span name);
/* The same for a row, whose first and last cells may be empty. separator may be NULL. */
const char *names_doubt_row(struct span row, const char *separator);

/* Return whether rest, the text after the last NUL of a list, is just a line
 * ending added by echo or an editor, rather than a name. */
bool names_is_line_end(struct span rest);

#endif
