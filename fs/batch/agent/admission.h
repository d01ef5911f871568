/* SPDX-License-Identifier: MIT */
/* Compares a caller's job with the one that the host has stored for the batch,
 * checks that its command can run, and stores it. */
#ifndef FS_BATCH_AGENT_ADMISSION_H
#define FS_BATCH_AGENT_ADMISSION_H

#include "fs/batch/hosts/frames.h"
#include "fs/batch/hosts/message.h"

/* All members are borrowed. */
struct admission {
	const char *workdir;
	struct job *job;
	int callers;	       /* the descriptor of our LOCK_CALLERS */
	struct frames *wire;   /* gets warnings for the user */
	struct report *report; /* gets what was found */
	char *limits; /* gets the checker's output; WORKDIR_VALUE_SIZE zero bytes */
};

/* Hold LOCK_ADMITTING during this call. Returns why the job was refused, which may
 * point into said, or NULL. */
const char *admission_run(struct admission *a, struct text *stderr_text);

#endif
