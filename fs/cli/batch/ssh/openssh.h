/* SPDX-License-Identifier: MIT */
/* What ringfs knows about OpenSSH: which options to pass, and what its error
 * messages mean. No I/O. */
#ifndef FS_CLI_BATCH_SSH_OPENSSH_H
#define FS_CLI_BATCH_SSH_OPENSSH_H

#include "gossip/base/textfile.h"

/* Return a shell command that runs `sh` on the host $1. ssh is the value of
 * --ssh, or NULL. free() releases the result. */
char *openssh_command(const char *ssh);

enum openssh_failure {
	/* Also used for unknown errors. A later attempt may succeed. */
	OPENSSH_UNREACHABLE,
	OPENSSH_DROPPED, /* a server hung up, as sshd does at MaxStartups */
	OPENSSH_REFUSED, /* do not retry: that could get the user banned */
};

struct openssh_diagnosis {
	enum openssh_failure failure;
	struct span cause;  /* the most informative line; may be empty */
	const char *remedy; /* empty, or begins with "; " */
};

/* Interpret the standard error of a failed login. The result borrows from it. */
struct openssh_diagnosis openssh_diagnose(const char *errors);

#endif
