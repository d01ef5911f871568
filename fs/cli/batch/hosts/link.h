/* SPDX-License-Identifier: MIT */
/* The connection to one host: from starting ssh until the agent answers.
 *
 * The login shell is given only the command `sh`, which reads ssh/bootstrap.sh
 * from standard input. The script contains no user-supplied text. It finds or
 * creates the work directory (workdir.h), requests the program if necessary, and
 * runs the agent. All further traffic consists of frames. */
#ifndef FS_CLI_BATCH_HOSTS_LINK_H
#define FS_CLI_BATCH_HOSTS_LINK_H

#include <poll.h>
#include <sys/types.h>

#include "fs/cli/batch/hosts/frames.h"

#define LINK_GREETING "\nringfs-agent\n" /* the agent's first bytes */
#define LINK_N_FDS    3

enum link_phase {
	LINK_CLOSED,
	LINK_DIALING,
	/* Waiting to reconnect, after the server dropped the connection before
	 * the login. */
	LINK_WAITING,
	LINK_REDIALING,
	LINK_LOGGED_IN,
};

struct link {
	enum link_phase phase;
	struct frames wire;
	bool has_agent;	    /* frames may be sent */
	char why[WHY_SIZE]; /* the error message after a failure */
	bool is_transient;  /* the failure may be temporary */
	/* bootstrap.sh failed, and found no state directory of `up`. */
	bool has_no_up_state;

	/* Private to link.c. */
	const char *ssh, *host, *dir_id;
	pid_t pid; /* ssh's pid; 0: not running; -1: could not be started */
	unsigned n_drops;
	uint64_t redial_ms;
	int errors;
	struct text stderr_text; /* the tail of ssh's standard error */
	const char *program;
	size_t n_program; /* bytes of program still to send */
};

/* Start the connection. link_serve() reports a failure. The strings are borrowed.
 *
 * ssh    the value of --ssh, or NULL
 * host   ":" is this machine
 * dir_id the end of the work directory's name, in letters and digits; or NULL to
 *        run a survey (survey.c) instead of the agent */
void link_open(struct link *l, const char *ssh, const char *host,
	       const char *dir_id);

/* Close the link, and terminate ssh. */
void link_close(struct link *l);

/* Close a link whose host is responding, and let ssh exit by itself. With --ssh,
 * it may also carry other sessions of the user. */
void link_release(struct link *l);

/* Fill in the descriptors and events for poll(2). */
void link_prepare_poll(const struct link *l, struct pollfd p[LINK_N_FDS]);

/* Call this after each poll(2), and several times a second.
 * Returns 1 if the host was active, 0 if not, and
 * -1 if the link has failed. Frames received before a failure can still be
 * read. */
int link_serve(struct link *l, const struct pollfd p[LINK_N_FDS]);

#endif
