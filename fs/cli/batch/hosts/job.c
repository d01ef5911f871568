/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/hosts/job.h"

#include <errno.h>
#include <fcntl.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/proc.h"
#include "fs/cli/batch/hosts/workdir.h"
#include "fs/text/item.h"
#include "gossip/base/util.h"

bool job_load(const char *workdir, struct job *out)
{
	struct text text = {0};

	*out = (struct job){0};
	cli_read_file(AT_FDCWD, workdir_path(workdir, "job"), &text);
	struct codec c = {.in = bytes_in_of(text.base, text.len)};

	message_job(&c, out);
	/* Other releases store more members, and compute other digests. */
	if (bytes_left(&c.in) > 0)
		out->command[0] = '\0';
	text_finish(&text);
	if (c.in.bad)
		job_finish(out);
	return !c.in.bad;
}

int job_save(const char *workdir, struct job *job)
{
	struct buf b = {0};

	message_job(&(struct codec){.out = &b}, job);
	int rc = workdir_write(workdir, "job", b.base, b.len);

	free(b.base);
	return rc;
}

/* ---- Comparing ---- */

static int compare_texts(const void *a, const void *b)
{
	return strcmp(((const struct text *)a)->base,
		      ((const struct text *)b)->base);
}

/* Hash the strings in set, ignoring order and duplicates, and free the set. */
static void digest_set(struct strings *set, char out[ID_SIZE])
{
	struct text all = {0};

	text_add(&all, "", 1);
	if (set->n > 0)
		qsort(set->at, set->n, sizeof(*set->at), compare_texts);
	for (size_t i = 0; i < set->n; i++)
		if (i == 0 || compare_texts(&set->at[i - 1], &set->at[i]) != 0)
			text_add(&all, set->at[i].base, set->at[i].len + 1);
	item_digest(all.base, all.len, out);
	text_finish(&all);
	strings_finish(set);
}

static void job_digest_variables(const struct job *job, char out[ID_SIZE])
{
	struct strings set = {0};

	for (size_t i = 0; i < job->variables.n; i++)
		strings_add(&set, job->variables.at[i].base,
			    job->variables.at[i].len);
	digest_set(&set, out);
}

static void job_digest_files(const struct job *job, char out[ID_SIZE])
{
	struct strings set = {0};

	for (size_t i = 0; i < job->paths.n; i++) {
		const struct text *file = &job->contents.at[i];

		item_digest(file->base + FILE_HEAD_BYTES,
			    file->len - FILE_HEAD_BYTES, out);
		char *entry = xasprintf("%s %s", out, job->paths.at[i].base);

		strings_add(&set, entry, strlen(entry));
		free(entry);
	}
	digest_set(&set, out);
}

static bool has_same_variables(const struct job *a, const struct job *b)
{
	char of_a[ID_SIZE], of_b[ID_SIZE];

	job_digest_variables(a, of_a);
	job_digest_variables(b, of_b);
	return strcmp(of_a, of_b) == 0;
}

bool job_has_same_files(const struct job *a, const struct job *b)
{
	char of_a[ID_SIZE], of_b[ID_SIZE];

	job_digest_files(a, of_a);
	job_digest_files(b, of_b);
	return strcmp(of_a, of_b) == 0;
}

const char *job_difference(const struct job *stored, const struct job *job)
{
	if (!job_has_same_files(stored, job))
		return "--basefile";
	if (!has_same_variables(stored, job))
		return "--env";
	if (strcmp(stored->dir, job->dir) != 0)
		return "the working directory";
	if (stored->command[0] == '\0' ||
	    strcmp(stored->queue, job->queue) != 0)
		return "the version of ringfs";
	if (strcmp(stored->command, job->command) != 0)
		return "the command";
	return strcmp(stored->slots, job->slots) != 0 ? "--slots" : NULL;
}

/* ---- Running ---- */

/* Set the job's variables and role. Also set RINGFS and PATH, so that commands
 * can run `ringfs` as on any other node. */
static void set_environment(const struct job *job, enum job_role role,
			    const char *node_dir)
{
	const char *self = workdir_program();

	unsetenv("RINGFS_KEY");
	for (size_t i = 0; i < job->variables.n; i++)
		putenv(job->variables.at[i].base);
	const char *path = getenv("PATH");

	putenv(xasprintf("PATH=%s:%.*s", path != NULL ? path : "/usr/bin:/bin",
			 (int)(strrchr(self, '/') - self), self));
	putenv(xasprintf(JOB_ROLE "=%c%d%u %u", role, job->keeps_queue,
			 job->n_jobs, job->n_hosts));
	setenv("RINGFS", workdir_path(node_dir, "mnt"), 1);
	setenv("RINGFS_QUEUE", job->queue, 1);
	setenv("PWD", job->dir, 1);
}

pid_t job_spawn(const struct job *job, enum job_role role, const char *node_dir,
		const int streams[3])
{
	/* proc_fork() makes the child die with its parent. A worker must not
	 * outlive its keeper, because the next worker waits for leftover
	 * commands only if their worker is dead (pool_await_slots()). */
	pid_t pid = proc_fork();

	if (pid != 0)
		return pid;
	char **argv = (char **)xcalloc(job->arguments.n + 2, sizeof(*argv));

	workdir_reset_signals();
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
	execv(workdir_program(), argv);
	perror(workdir_program());
	_exit(EX_OSERR);
}
