/* SPDX-License-Identifier: MIT */
/* Starts the `map` processes of a batch on one host. Each gets the caller's
 * arguments, and its role in an environment variable
 * (fs/cli/batch/run/remote.h). */
#ifndef FS_CLI_BATCH_HOSTS_JOB_H
#define FS_CLI_BATCH_HOSTS_JOB_H

#include <sys/types.h>

#include "fs/cli/batch/hosts/message.h"

/* The environment variable with the role. Its format is "%c%d%u %u": enum
 * job_role, keeps_queue, n_jobs and n_hosts. */
#define JOB_ROLE "RINGFS_MAP_ROLE"

/* The environment variable that gives a worker its work directory. The worker
 * polls `limits` there for options such as -j. ROLE_CHECKER prints those
 * values, and the agent stores them. */
#define JOB_WORKDIR "RINGFS_MAP_PLACE"

enum job_role {
	ROLE_CHECKER = 'c', /* check that the command can run */
	ROLE_WORKER = 'w',
	ROLE_READER = 'r', /* submit the items, and collect the results */
};

/* Read the file `job` in workdir. Returns false if it is missing or invalid. */
bool job_load(const char *workdir, struct job *out);
/* Write the file `job`. Returns 0 or a negative errno. */
int job_save(const char *workdir, struct job *job);

bool job_has_same_files(const struct job *a, const struct job *b);

/* Return the name of a setting that differs between the jobs and can affect the
 * commands, or NULL if there is none. */
const char *job_difference(const struct job *stored, const struct job *job);

/* Start `map` for the ring in node_dir, with these standard streams. Returns its
 * process id, or a negative errno. */
pid_t job_spawn(const struct job *job, enum job_role role, const char *node_dir,
		const int streams[3]);

#endif
