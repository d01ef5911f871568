/* SPDX-License-Identifier: MIT */
/* Finds the placeholders whose values a shell would evaluate although they are
 * quoted, and rejects the items that are unsafe there. Every shell evaluates
 * the operands of arithmetic. In bash, that can even run commands, as for the
 * value a[$(date)].
 *
 * The scanner of script.c passes the words of each command to this module. No
 * I/O. */
#ifndef FS_CLI_BATCH_INPUT_OPERAND_H
#define FS_CLI_BATCH_INPUT_OPERAND_H

#include "fs/cli/batch/input/script.h"

/* The part of a simple shell command that has been scanned so far. The spans
 * point into the script. */
struct operand_command {
	size_t level; /* its nesting depth */
	struct span name, previous;
	bool is_in_test; /* between [[ and ]] */
};

/* Process the next word of command c. Do not pass the target of a redirection. */
void operand_add_word(struct script *s, struct operand_command *c,
		      struct span word);

/* Process the word that follows >&, which bash may expand twice. */
void operand_add_descriptor(struct script *s, struct span word);

/* Process a command substitution: the output of c becomes a part of the command
 * at nesting depth `level`. */
void operand_substitute(struct script *s, const struct operand_command *c,
			size_t level);

/* Process an arithmetic expression in the command at nesting depth `level`. */
void operand_add_expression(struct script *s, struct span text, size_t level);

/* Return an error message if the values of row r are unsafe or invalid in
 * script s, or else NULL. free() releases it. */
char *operand_check_row(const struct script *s, const struct row *r);

/* Return the value to pass to the shell for placeholder m. In arithmetic,
 * leading zeros are removed, because they would make a number octal. free()
 * releases the value. */
char *operand_value(const struct script *s, const struct script_placeholder *m,
		    const struct row *r, const char *slot);

#endif
