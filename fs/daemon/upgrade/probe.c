/* SPDX-License-Identifier: MIT */
#include "fs/daemon/upgrade/probe.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/daemon/upgrade/passed.h"
#include "gossip/base/fd.h"
#include "gossip/base/util.h"

#define ANSWER_MS 10000
#define STEP_MS	  10 /* between two checks for its exit */
#define LINKS_MAX 40 /* on one path, as in the kernel */

static _Atomic pid_t running; /* its process group, or 0 */
static atomic_bool is_cancelled;

/* In a sticky directory, others cannot replace an entry that is ours. */
static bool is_only_ours(const struct stat *st)
{
	mode_t others = S_IWOTH | (st->st_gid == getegid() ? 0 : S_IWGRP);

	return (st->st_uid == 0 || st->st_uid == geteuid()) &&
	       ((st->st_mode & others) == 0 || S_ISLNK(st->st_mode) ||
		(S_ISDIR(st->st_mode) && st->st_mode & S_ISVTX));
}

/* Return the target of the link at path as an absolute path, or NULL. */
static char *follow_link(const char *path)
{
	char target[PATH_MAX];
	ssize_t n = readlink(path, target, sizeof(target));

	if (n <= 0)
		return NULL;
	while (n > 1 && target[n - 1] == '/') /* lstat(2) would follow it */
		n--;
	ptrdiff_t n_dir = target[0] == '/' ? 0 : strrchr(path, '/') + 1 - path;

	return xasprintf("%.*s%.*s", (int)n_dir, path, (int)n, target);
}

/* Each path is checked from its end to the root. A link on the way adds another path. */
bool probe_is_protected(const char *path)
{
	char *paths[LINKS_MAX + 1] = {xstrdup(path)};
	size_t n = 1;
	bool is = path[0] == '/';

	for (size_t i = 0; is && i < n; i++)
		for (char *at = paths[i]; is && at[strspn(at, "/")] != '\0';
		     at = dirname(at)) {
			struct stat st;

			is = lstat(at, &st) == 0 && is_only_ours(&st);
			if (is && S_ISLNK(st.st_mode))
				is = n <= LINKS_MAX &&
				     (paths[n++] = follow_link(at)) != NULL;
		}
	while (n > 0)
		free(paths[--n]);
	return is;
}

/* Return the pid, or a negative errno. Unlike fork(2), this copies no page tables, which
 * would hold up the loop. */
static pid_t start(const char *program, char *const args[], int err,
		   int message)
{
	posix_spawn_file_actions_t actions;
	posix_spawnattr_t attributes;
	sigset_t none;
	pid_t pid = 0;

	sigemptyset(&none);
	posix_spawnattr_init(&attributes);
	posix_spawnattr_setsigmask(&attributes, &none);
	posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK |
						      POSIX_SPAWN_SETPGROUP);
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, err, STDERR_FILENO);
	posix_spawn_file_actions_adddup2(&actions, message, PASSED_TRIAL_FD);
	for (int fd = STDIN_FILENO; fd <= STDOUT_FILENO; fd++)
		posix_spawn_file_actions_addopen(&actions, fd, "/dev/null",
						 O_RDWR, 0);
	posix_spawn_file_actions_addchdir_np(&actions, "/");
	int rc = posix_spawn(&pid, program, &actions, &attributes, args,
			     environ);

	posix_spawn_file_actions_destroy(&actions);
	posix_spawnattr_destroy(&attributes);
	return rc == 0 ? pid : -rc;
}

/* The process is not reaped, so its pid still names its group. */
static bool has_exited(pid_t pid)
{
	siginfo_t info = {0};

	return waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT) !=
		       0 ||
	       info.si_pid != 0;
}

static int await_exit(pid_t pid)
{
	const uint64_t until_ms = boot_ms() + ANSWER_MS;
	int status = 0;

	running = pid;
	while (!has_exited(pid) && !is_cancelled && boot_ms() < until_ms)
		poll(NULL, 0, STEP_MS);
	kill(-pid, SIGKILL);
	running = 0;
	if (waitpid(pid, &status, 0) < 0)
		return -errno;
	return WIFEXITED(status) ? WEXITSTATUS(status) : -EINTR;
}

static int ask(const char *program, char *const args[], int message,
	       char said[PROBE_SAID_SIZE])
{
	int ends[2];

	if (is_cancelled)
		return -EINTR;
	if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) < 0)
		return -errno;
	pid_t pid = start(program, args, ends[1], message);
	int rc = pid < 0 ? pid : await_exit(pid);
	ssize_t len = read(ends[0], said, PROBE_SAID_SIZE - 1);

	said[len > 0 ? len : 0] = '\0';
	said[strcspn(said, "\n")] = '\0';
	close(ends[0]);
	close(ends[1]);
	return rc;
}

int probe_run(const char *program, char *const args[],
	      const struct buf *message, char said[PROBE_SAID_SIZE])
{
	said[0] = '\0';
	int fd = passed_make_file(message);

	if (fd < 0)
		return fd;
	int rc = ask(program, args, fd, said);

	if (rc == 0 && lseek(fd, 0, SEEK_CUR) != (off_t)message->len)
		rc = -ENOMSG;
	close(fd);
	return rc;
}

void probe_cancel(void)
{
	is_cancelled = true;
	pid_t pid = running;

	if (pid > 0)
		kill(-pid, SIGKILL);
}
