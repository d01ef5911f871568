/* SPDX-License-Identifier: MIT */
/* Starts the `map` processes of a batch on one host. Each gets the caller's
 * arguments, and its role in an environment variable
 * (fs/batch/run/remote.h). */
#ifndef FS_BATCH_HOSTS_JOB_H
#define FS_BATCH_HOSTS_JOB_H

#include <sys/types.h>

#include "fs/batch/hosts/message.h"

/* Its value is the letter of a role, keeps_queue as a digit, n_jobs, a space
 * and n_hosts. */
#define JOB_ROLE "RINGFS_MAP_ROLE"

/* The work directory, for a worker. The checker prints the limits for this host,
 * such as -j. The agent stores them as `limits`, which the worker polls. */
#define JOB_WORKDIR "RINGFS_MAP_PLACE"

enum job_role {
	ROLE_CHECKER = 'c', /* check that the command can run */
	ROLE_WORKER = 'w',
	ROLE_READER = 'r', /* submit the items, and collect the results */
};

/* Read the file `job` of the work directory. Returns whether it has one. */
bool job_load(const char *workdir, struct job *out);
/* Write the file `job`. Returns 0 or a negative errno. */
int job_save(const char *workdir, struct job *job);

/* Digests that do not depend on the order of the options, or on file times. */
void job_digest_variables(const struct job *job, char out[ID_SIZE]);
void job_digest_files(const struct job *job, char out[ID_SIZE]);

bool job_has_same_files(const struct job *a, const struct job *b);

/* Name a setting that differs and can affect the commands, or return NULL. */
const char *job_difference(const struct job *stored, const struct job *job);

/* Return whether this host has job's batch under a legacy name. */
enum conflict job_find_legacy(const char *workdir, const struct job *job);

/* Start `map` for the ring in node_dir, with these standard streams. Returns its
 * process id, or a negative errno. */
pid_t job_spawn(const struct job *job, enum job_role role, const char *node_dir,
		const int streams[3]);

#endif
