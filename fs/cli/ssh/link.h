/* SPDX-License-Identifier: MIT */
/* The connection to one host: from starting ssh until the agent answers.
 *
 * The login shell is given only the command `sh`, which reads a script from
 * standard input. The script contains no user-supplied text. It finds or
 * creates the work directory (place.h), requests the program if necessary, and
 * runs the agent. All further traffic consists of frames. */
#ifndef FS_CLI_SSH_LINK_H
#define FS_CLI_SSH_LINK_H

#include <poll.h>
#include <sys/types.h>

#include "fs/cli/ssh/frames.h"

#define LINK_GREETING "\nringfs-agent\n" /* the agent's first bytes */
#define LINK_N_FDS    3

struct link {
	pid_t pid; /* 0: closed */
	struct frames wire;
	bool has_agent;	    /* frames may be sent */
	char why[WHY_SIZE]; /* after a failure */
	bool may_pass;
	bool is_bare; /* the script has found no state of `up` */

	/* Private to link.c. */
	const char *host;
	int errors;
	struct text said; /* the tail of ssh's standard error */
	const char *program;
	size_t n_program; /* bytes of it that are still to be sent */
};

/* Start the connection. ssh is the user's command or NULL, host is ":" for this
 * machine, and place is the end of the place's name: letters and digits. host is
 * borrowed. A failure shows in link_serve(). */
void link_open(struct link *l, const char *ssh, const char *host,
	       const char *place);
void link_close(struct link *l);

/* Fill in what to wait for. */
void link_want(const struct link *l, struct pollfd p[LINK_N_FDS]);

/* Transfer data after poll(2). Returns 1 if the host was active, 0 if not, and
 * -1 if the link has failed. Frames received before a failure can still be
 * read. */
int link_serve(struct link *l, const struct pollfd p[LINK_N_FDS]);

#endif
