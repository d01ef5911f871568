/* SPDX-License-Identifier: MIT */
/* The table of the options, and the conversion of words to values.
 *
 * If you change the table, also change options_help.c. */
#ifndef FS_DAEMON_CONFIG_OPTIONS_IMPL_H
#define FS_DAEMON_CONFIG_OPTIONS_IMPL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/daemon/config/options.h"

#define OPTIONS_N 29

struct options_def {
	const char *name;
	/* A second name for -o and the file: mount(8) takes the first for its
	 * own. May be NULL. */
	const char *alias;
	const char *const *abbreviations; /* see abbreviations_add() */
	/* Store value in o. 0, or -EINVAL with the rest of the sentence "VALUE:
	 * ..." in why. On success, why is left empty or gets a warning. */
	int (*set)(struct options *o, const struct options_def *def,
		   const char *value, char why[RING_ERRMSG_SIZE]);
	size_t at; /* offset of the member in struct options */
	uint32_t min, max;
	bool is_flag;	/* yes or no; without a value: yes */
	bool has_value; /* a flag that also takes other values */
	bool is_list;	/* may be repeated; set() is called for each */
	/* For a path: if a file exists at the path with this suffix, the path
	 * is in use. NULL for other options. */
	const char *data_suffix;
};

/* A value as it was written. */
struct options_word {
	char *value;   /* without quotes */
	char *literal; /* as 1.0.0 read it */
	unsigned line; /* in the file; 0: it is from the command line */
	bool is_quoted;
};

extern const struct options_def options_defs[OPTIONS_N];

/* Print the text of --help. */
void options_put_help(void);

/* Set the name, like the option `name`; for the default. */
int options_set_name(struct options *o, const char *value,
		     char why[RING_ERRMSG_SIZE]);

/* Find the path that w means (options_path.c). 0, or -EINVAL with the cause in
 * why. In both cases free() releases *out. */
int options_find_path(const struct options_def *def,
		      const struct options_word *w, char **out,
		      char why[RING_ERRMSG_SIZE]);

/* Return the canonical path, as far as it can be resolved. It need not exist: a
 * state directory is made at its first use, and a dead mount cannot be
 * accessed. free() releases it. */
char *options_absolute(const char *path);

#endif
