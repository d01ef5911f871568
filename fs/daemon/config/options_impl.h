/* SPDX-License-Identifier: MIT */
/* The table of the options, and the conversion of words to values. */
#ifndef FS_DAEMON_CONFIG_OPTIONS_IMPL_H
#define FS_DAEMON_CONFIG_OPTIONS_IMPL_H

#include "fs/daemon/config/cmdline.h"
#include "fs/daemon/config/options.h"

/* Each row of the table names its member of struct options with one of these. The
 * defaults, options_finish() and the handover of an upgrade follow from that. */
#define OPTIONS_SCALAR(m)                                                      \
	.member = {CLI_SCALAR, FIELD_MEMBER(struct options, m), 0}
#define OPTIONS_WORD(m) .member = {CLI_WORD, FIELD_MEMBER(struct options, m), 0}
#define OPTIONS_LIST(m, count)                                                 \
	.member = {CLI_LIST, FIELD_MEMBER(struct options, m),                  \
		   offsetof(struct options, count)}
/* These two need no set() function. */
#define OPTIONS_FLAG(m)	  OPTIONS_SCALAR(m), .flag = &options_parsed.m
#define OPTIONS_NUMBER(m) OPTIONS_SCALAR(m), .number = &options_parsed.m

/* A value as it was written. */
struct options_word {
	char *value;   /* without quotes */
	char *literal; /* as 1.0.0 read it */
	unsigned line; /* in the file; 0: it is from the command line */
	bool is_quoted;
};

/* The table stores the values in options_parsed. */
extern const struct cli_option options_defs[];
extern const size_t options_n_defs;
extern struct options options_parsed;

/* Return the index of an option's name or alias, or options_n_defs. */
size_t options_def_of(const char *given);

/* Check only that value has a unit if def needs one. 0, or -EINVAL with the cause in why. */
int options_check_unit(const struct cli_option *def, const char *value,
		       char why[GOSSIP_ERRMSG_SIZE]);

/* The options of the command line alone. */
enum {
	OPTIONS_O,
	OPTIONS_CONFIG,
	OPTIONS_SLOPPY,
	OPTIONS_HELP
};
extern const struct cli_option options_sources[];

struct options_strings {
	char **at; /* borrowed from the options */
	size_t n;
};

/* Return the strings that o has for def, which is a word or a list. */
struct options_strings options_strings_of(const struct cli_option *def,
					  const struct options *o);

/* Print the text of --help. */
void options_put_help(void);

/* Find the path that w means (options_path.c). 0, or -EINVAL with the cause in
 * why. In both cases free() releases *out. */
int options_find_path(const struct cli_option *def,
		      const struct options_word *w, char **out,
		      char why[RING_ERRMSG_SIZE]);

/* Return the canonical path, as far as it can be resolved. It need not exist: a
 * state directory is made at its first use, and a dead mount cannot be
 * accessed. free() releases it. */
char *options_absolute(const char *path);

#endif
