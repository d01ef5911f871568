/* SPDX-License-Identifier: MIT */
#include "fs/daemon/upgrade/probe.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/daemon/upgrade/passed.h"
#include "gossip/base/fd.h"
#include "gossip/base/util.h"

#define ANSWER_MS 10000
#define STEP_MS	  10 /* between two checks for its exit */

static _Atomic pid_t running; /* its process group, or 0 */
static atomic_bool is_cancelled;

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
