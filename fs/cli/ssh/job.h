/* SPDX-License-Identifier: MIT */
/* A batch on one host: its base files, and its processes of `map`. These get the
 * caller's own arguments, and a role in a variable (fs/cli/batch/remote.h). */
#ifndef FS_CLI_SSH_JOB_H
#define FS_CLI_SSH_JOB_H

#include <sys/types.h>

#include "fs/cli/ssh/message.h"

/* Its value is the letter of a role, keeps_queue as a digit, and n_jobs. */
#define JOB_ROLE "RINGFS_MAP_ROLE"

enum job_role {
	ROLE_CHECKER = 'c', /* only look whether the command can run */
	ROLE_WORKER = 'w',
	ROLE_READER = 'r', /* submit the items, and collect the results */
};

/* Read a file of the place. Returns whether it has a job. */
bool job_load(const char *place, const char *name, struct job *out);
/* Write it, unless it is like that already. 0 or a negative errno. */
int job_save(const char *place, const char *name, struct job *job);

/* Put the base files into the directory. A file that somebody else has put there
 * is never changed. Returns why that has failed, or NULL. */
const char *job_put_files(const char *place, struct job *job);
/* Remove those that were made, and not changed since. */
void job_remove_files(const char *place);

/* Start `map` for the ring in node_dir, with these standard streams. Returns its
 * process id, or a negative errno. */
pid_t job_spawn(const struct job *job, enum job_role role, const char *node_dir,
		const int streams[3]);

#endif
