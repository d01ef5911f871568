/* SPDX-License-Identifier: MIT */
#include "fs/cli/ssh/job.h"

#include <errno.h>
#include <fcntl.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/proc.h"
#include "fs/cli/ssh/place.h"
#include "gossip/base/util.h"

bool job_load(const char *place, struct job *out)
{
	struct text text = {0};

	*out = (struct job){0};
	cli_read_file(AT_FDCWD, place_path(place, "job"), &text);
	struct codec c = {.in = bytes_in_of(text.base, text.len)};

	message_job(&c, out);
	text_finish(&text);
	if (c.in.bad)
		job_finish(out);
	return !c.in.bad;
}

int job_save(const char *place, struct job *job)
{
	struct buf b = {0};

	message_job(&(struct codec){.out = &b}, job);
	int rc = place_write(place, "job", b.base, b.len);

	free(b.base);
	return rc;
}

/* Commands find the ring, and the program, as they would on any node. */
static void set_environment(const struct job *job, enum job_role role,
			    const char *node_dir)
{
	const char *self = place_program();

	unsetenv("RINGFS_KEY");
	for (size_t i = 0; i < job->variables.n; i++)
		putenv(job->variables.at[i].base);
	const char *path = getenv("PATH");

	putenv(xasprintf("PATH=%s:%.*s", path != NULL ? path : "/usr/bin:/bin",
			 (int)(strrchr(self, '/') - self), self));
	putenv(xasprintf(JOB_ROLE "=%c%d%u %u", role, job->keeps_queue,
			 job->n_jobs, job->n_hosts));
	setenv("RINGFS", place_path(node_dir, "mnt"), 1);
	setenv("RINGFS_QUEUE", job->queue, 1);
	setenv("PWD", job->dir, 1);
}

pid_t job_spawn(const struct job *job, enum job_role role, const char *node_dir,
		const int streams[3])
{
	/* A worker that outlived its keeper would not be waited for by the next
	 * one, as a killed one is (pool_await_slots()). */
	pid_t pid = proc_fork();

	if (pid != 0)
		return pid;
	char **argv = (char **)xcalloc(job->arguments.n + 2, sizeof(*argv));

	place_reset_signals();
	for (int fd = 0; fd < 3; fd++)
		dup2(streams[fd], fd);
	if (chdir(job->dir) < 0) {
		fprintf(stderr,
			"the directory %s: %s; name one with --workdir\n",
			job->dir, strerror(errno));
		_exit(EX_OSERR);
	}
	set_environment(job, role, node_dir);
	argv[0] = xstrdup("ringfs");
	for (size_t i = 0; i < job->arguments.n; i++)
		argv[i + 1] = job->arguments.at[i].base;
	execv(place_program(), argv);
	perror(place_program());
	_exit(EX_OSERR);
}
