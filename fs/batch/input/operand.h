/* SPDX-License-Identifier: MIT */
/* Finds the placeholders whose values a shell would evaluate although they are
 * quoted, and checks the items for them. Arithmetic does this in every shell.
 * In bash it can even run commands, as for the value a[$(date)].
 *
 * The scanner of script.c reports the words of each command. Pure. */
#ifndef FS_BATCH_INPUT_OPERAND_H
#define FS_BATCH_INPUT_OPERAND_H

#include "fs/batch/input/script.h"

/* A simple command, as far as it was scanned. Spans are parts of the source. */
struct operand_command {
	size_t level; /* its nesting depth */
	struct span name, previous;
	bool is_in_test; /* between [[ and ]] */
};

/* Report the next word of c, other than the target of a redirection. */
void operand_add_word(struct script *s, struct operand_command *c,
		      struct span word);

/* Report the word that follows >&. */
void operand_add_descriptor(struct script *s, struct span word);

/* Report that the output of c is substituted into a command at `level`. */
void operand_substitute(struct script *s, const struct operand_command *c,
			size_t level);

/* Report an arithmetic expression in a command at `level`. */
void operand_add_expression(struct script *s, struct span text, size_t level);

/* Return why s must not run for r, or NULL. free() releases it. */
char *operand_flaw(const struct script *s, const struct row *r);

/* Return the value to pass for m. Numbers lose their leading zeros, which would
 * make them octal. free() releases it. */
char *operand_value(const struct script *s, const struct script_placeholder *m,
		    const struct row *r, const char *slot);

#endif
