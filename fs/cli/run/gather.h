/* SPDX-License-Identifier: MIT */
/* Ask many nodes the same question at once. Each is asked by a child process;
 * their answers are printed line by line as they arrive, prefixed with the
 * node's name.
 *
 *	n2: up 3 days
 *	n1: up 2 days
 *
 * Thread: the only one. */
#ifndef FS_CLI_RUN_GATHER_H
#define FS_CLI_RUN_GATHER_H

#include <stddef.h>
#include <stdint.h>

struct cli;

#define GATHER_NOBODY 255 /* from ask(): nobody to ask; this does not count */

/* Call ask() in a child process for each of the n names, which are borrowed.
 * The child reads the whole request on its stdin; what it writes to its stdout
 * is printed here. ask() returns an exit status, after a line on stderr if it
 * is not 0.
 *
 * request    a file
 * timeout_ms a child that runs longer is killed, and reported; 0: never
 *
 * Returns the highest exit status, or GATHER_NOBODY if every child returned
 * that. */
int gather(const struct cli *c, const char *const *names, size_t n, int request,
	   uint64_t timeout_ms,
	   int (*ask)(const struct cli *c, const char *name));

#endif
