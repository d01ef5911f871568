/* SPDX-License-Identifier: MIT */
/* The connection to one host: from starting ssh until the agent answers.
 *
 * The user's login shell reads one word, `sh`. That shell gets a script on its
 * standard input, in which no text of the user's appears. The script finds or
 * makes the place (place.h), asks for the program if it must, and runs the
 * agent. From then on there are only frames. */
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
	struct text said; /* the end of what ssh has printed there */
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

/* Move bytes after poll(2). Returns 1 if the host has shown life, else 0; or -1
 * if the link has failed. Frames that came before may still be taken. */
int link_serve(struct link *l, const struct pollfd p[LINK_N_FDS]);

#endif
