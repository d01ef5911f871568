/* SPDX-License-Identifier: MIT */
/* The error message for a subcommand that finds no ringfs mount. */
#ifndef FS_CLI_NO_RING_H
#define FS_CLI_NO_RING_H

/* Points to the batch runner's standing_state(). main() sets it, because the
 * layering rules forbid a direct call. */
extern char *(*no_ring_standing_state)(void);

/* Print that no ringfs is mounted, and how to start this machine's node. */
void no_ring_say(const char *verb);

/* Print why the ring cannot be reached, as cli_say() does, and remember that. */
void no_ring_explain(const char *verb, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Return the last such message, which is valid until the next one. */
const char *no_ring_reason(void);

#endif
