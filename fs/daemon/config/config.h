/* SPDX-License-Identifier: MIT */
/* The syntax of the configuration file (ringfs-mount(8)): lines of NAME = VALUE,
 * comments and quotes. What the names mean is up to options.c. */
#ifndef FS_DAEMON_CONFIG_CONFIG_H
#define FS_DAEMON_CONFIG_CONFIG_H

#include "gossip/base/textfile.h"

/* One NAME = VALUE line. The spans are valid until the callback returns. */
struct config_entry {
	unsigned line;
	struct span name;
	struct span value; /* without its comment, but with its quotes */
	/* The value as 1.0.0 parsed it, including any '#' or lone CR. */
	struct span literal;
};

/* 0, or a negative errno with the cause in why. */
typedef int (*config_cb)(void *data, const struct config_entry *entry,
			 char why[GOSSIP_ERRMSG_SIZE]);

/* Call on_entry for each entry of the file at path, until the first error.
 * Returns 0, or prints the error to stderr and returns a negative errno. */
int config_read(const char *path, config_cb on_entry, void *data);

/* If s begins with a quotation mark, advance past it and return the mark that
 * closes it. Otherwise NULL. */
const char *config_take_quote(struct span *s);

/* Remove the quotes around value, if it begins with one. False if the quote is
 * not closed at the end of value. */
bool config_unquote(struct span *value);

/* Return a character of an option's name as the table of options has it. */
char config_fold_name(char c);

#endif
