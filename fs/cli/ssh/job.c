/* SPDX-License-Identifier: MIT */
#include "fs/cli/ssh/job.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/proc.h"
#include "fs/cli/ssh/place.h"
#include "gossip/base/util.h"

static bool file_is(const char *path, const void *bytes, size_t n)
{
	struct text text = {0};
	bool is = cli_read_file(AT_FDCWD, path, &text) == 0 && text.len == n &&
		  memcmp(text.base, bytes, n) == 0;

	text_finish(&text);
	return is;
}

bool job_load(const char *place, const char *name, struct job *out)
{
	struct text text = {0};

	*out = (struct job){0};
	cli_read_file(AT_FDCWD, place_path(place, name), &text);
	struct codec c = {.in = bytes_in_of(text.base, text.len)};

	message_job(&c, out);
	text_finish(&text);
	if (c.in.bad)
		job_finish(out);
	return !c.in.bad;
}

int job_save(const char *place, const char *name, struct job *job)
{
	struct buf b = {0};

	message_job(&(struct codec){.out = &b}, job);
	int rc = file_is(place_path(place, name), b.base, b.len)
			 ? 0
			 : place_write(place, name, b.base, b.len);

	free(b.base);
	return rc;
}

/* ---- Base files ---- */

/* Return whether the file at path has the contents that job has for it. */
static bool is_of(const struct job *job, const char *path)
{
	for (size_t i = 0; i < job->paths.n; i++) {
		const struct text *bytes = &job->contents.at[i];

		if (strcmp(place_path(job->dir, job->paths.at[i].base), path) ==
		    0)
			return file_is(path, bytes->base + FILE_HEAD_BYTES,
				       bytes->len - FILE_HEAD_BYTES);
	}
	return false;
}

static void note_made(const char *place, const char *path)
{
	int fd = open(place_path(place, "made"),
		      O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);

	if (fd < 0)
		return;
	write_all(fd, path, strlen(path) + 1);
	close(fd);
}

/* Hosts may share the directory, so the file appears whole. */
static int put_file(const char *place, char *path, size_t n_dir,
		    const struct text *bytes)
{
	for (char *end = path + n_dir; (end = strchr(end + 1, '/')) != NULL;) {
		*end = '\0';
		if (mkdir(path, 0777) == 0)
			note_made(place, path);
		*end = '/';
	}
	char *draft = xasprintf("%s.ringfs-XXXXXX", path);
	int fd = mkostemp(draft, O_CLOEXEC);
	int rc = fd < 0 ? -errno
			: write_all(fd, bytes->base + FILE_HEAD_BYTES,
				    bytes->len - FILE_HEAD_BYTES);

	if (fd >= 0) {
		struct bytes_in head =
			bytes_in_of(bytes->base, FILE_HEAD_BYTES);
		struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}};

		fchmod(fd, bytes_u8(&head) != 0 ? 0700 : 0600);
		times[1].tv_sec = (time_t)bytes_u64(&head);
		times[1].tv_nsec = bytes_u32(&head);
		futimens(fd,
			 times); /* a newer program would void the results */
		close(fd);
	}
	if (rc == 0 && access(path, F_OK) < 0)
		note_made(place, path);
	if (rc == 0 && rename(draft, path) < 0)
		rc = -errno;
	if (rc < 0 && fd >= 0)
		unlink(draft);
	free(draft);
	return rc;
}

const char *job_put_files(const char *place, struct job *job)
{
	static char why[WHY_SIZE];
	struct job former;
	int rc = 0;

	job_load(place, "files", &former);
	for (size_t i = 0; i < job->paths.n && rc == 0; i++) {
		char *path =
			xstrdup(place_path(job->dir, job->paths.at[i].base));

		if (!is_of(job, path))
			rc = access(path, F_OK) < 0 || is_of(&former, path)
				     ? put_file(place, path, strlen(job->dir),
						&job->contents.at[i])
				     : -EEXIST;
		snprintf(why, sizeof(why), "--basefile: %s: %s", path,
			 rc == -EEXIST
				 ? "another file has this name; remove it, "
				   "or choose a --workdir"
				 : strerror(-rc));
		free(path);
	}
	job_finish(&former);
	if (job->paths.n > 0 && (rc == 0 || !place_has(place, "files")))
		job_save(place, "files", job);
	return rc < 0 ? why : NULL;
}

void job_remove_files(const char *place)
{
	struct text made = {0};
	struct job job;

	job_load(place, "files", &job);
	cli_read_file(AT_FDCWD, place_path(place, "made"), &made);
	while (made.len > 0) {
		const char *before = memrchr(made.base, '\0', made.len - 1);
		const char *path = before != NULL ? before + 1 : made.base;

		if (rmdir(path) < 0 && is_of(&job, path))
			unlink(path);
		made.len = (size_t)(path - made.base);
	}
	text_finish(&made);
	job_finish(&job);
}

/* ---- `map` ---- */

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
	putenv(xasprintf(JOB_ROLE "=%c%d%u", role, job->keeps_queue,
			 job->n_jobs));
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
