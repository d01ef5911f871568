/* SPDX-License-Identifier: MIT */
/* A batch's processes of `map` on one host. They get the caller's own arguments,
 * and a role in a variable (fs/cli/batch/remote.h). */
#ifndef FS_CLI_SSH_JOB_H
#define FS_CLI_SSH_JOB_H

#include <sys/types.h>

#include "fs/cli/ssh/message.h"

/* Its value is the letter of a role, keeps_queue as a digit, n_jobs, a space
 * and n_hosts. */
#define JOB_ROLE "RINGFS_MAP_ROLE"

enum job_role {
	ROLE_CHECKER = 'c', /* only look whether the command can run */
	ROLE_WORKER = 'w',
	ROLE_READER = 'r', /* submit the items, and collect the results */
};

/* Read the file `job` of the place. Returns whether it has one. */
bool job_load(const char *place, struct job *out);
/* Write it. 0 or a negative errno. */
int job_save(const char *place, struct job *job);

/* Start `map` for the ring in node_dir, with these standard streams. Returns its
 * process id, or a negative errno. */
pid_t job_spawn(const struct job *job, enum job_role role, const char *node_dir,
		const int streams[3]);

#endif
