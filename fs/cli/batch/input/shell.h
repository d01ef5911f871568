/* SPDX-License-Identifier: MIT */
/* The shell that runs the script of `map -c`. */
#ifndef FS_CLI_BATCH_INPUT_SHELL_H
#define FS_CLI_BATCH_INPUT_SHELL_H

#include "fs/cli/batch/input/script.h"

/* Return whether script.h knows the syntax of shell, a name or a path. */
bool shell_is_supported(const char *shell);

/* Return whether shell is bash, or a symbolic link to it. */
bool shell_is_bash(const char *shell);

/* Have shell parse s without running it. Prints a message and exits if the shell
 * is missing, finds a syntax error, or would misread &>. */
void shell_check(const char *verb, const char *shell, const struct script *s);

/* Warn if s has bash syntax that shell would accept with another meaning. */
void shell_warn_of_bashism(const char *verb, const char *shell,
			   const struct script *s);

/* Warn if the n words are `sh -c SCRIPT...`, and that shell would misread &>. */
void shell_warn_of_redirection(const char *verb, char *const *words, size_t n);

#endif
