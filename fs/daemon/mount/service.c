/* SPDX-License-Identifier: MIT */
/* Asks systemd for the state of ringfs.service, so that a subcommand can explain
 * why it finds no mount, or no daemon. */
#include "fs/daemon/mount/mounts.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define ANSWER_MS   3000
#define ANSWER_SIZE 256

static pid_t start_systemctl(char *unit, int out)
{
	char name[] = "systemctl";
	char verb[] = "show";
	char what[] = "--property=LoadState,ActiveState,UnitFileState";
	char *args[] = {name, verb, what, unit, NULL};
	posix_spawn_file_actions_t actions;
	pid_t pid;

	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, out, STDOUT_FILENO);
	posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null",
					 O_WRONLY, 0);
	if (posix_spawnp(&pid, name, &actions, NULL, args, environ) != 0)
		pid = -1;
	posix_spawn_file_actions_destroy(&actions);
	return pid;
}

/* Read the output of `systemctl show` into answer, which must be zeroed. It stays
 * empty if systemd is missing or hangs. */
static void ask_systemd(char *unit, char answer[ANSWER_SIZE])
{
	size_t len = 0;
	ssize_t n = 0;
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) < 0)
		return;
	pid_t pid = start_systemctl(unit, ends[1]);
	struct pollfd p = {.fd = ends[0], .events = POLLIN};

	close(ends[1]);
	while (poll(&p, 1, ANSWER_MS) > 0 &&
	       (n = read(p.fd, answer + len, ANSWER_SIZE - 1 - len)) > 0)
		len += (size_t)n;
	close(ends[0]);
	if (pid > 0) {
		kill(pid, SIGKILL);
		waitpid(pid, NULL, 0);
	}
}

static const char *why_not_running(bool has_mount)
{
	char unit[] = "ringfs.service";
	char answer[ANSWER_SIZE] = "";

	ask_systemd(unit, answer);
	if (strstr(answer, "LoadState=loaded\n") == NULL ||
	    strstr(answer, "ActiveState=active\n") != NULL)
		return NULL;
	if (strstr(answer, "ActiveState=activating\n") != NULL)
		return "the service ringfs is starting, and may be waiting for "
		       "other nodes; see: systemctl status ringfs";
	if (strstr(answer, "ActiveState=failed\n") != NULL)
		return "the service ringfs has failed; see why with: "
		       "journalctl -eu ringfs";
	/* The service makes its mountpoint at its first start. */
	if (has_mount || strstr(answer, "UnitFileState=enabled") != NULL ||
	    access(SERVICE_MOUNT, F_OK) == 0)
		return "the service ringfs is stopped; start it with: "
		       "systemctl start ringfs";
	return NULL;
}

bool service_is_inactive(void)
{
	char unit[] = "ringfs.service";
	char answer[ANSWER_SIZE] = "";

	ask_systemd(unit, answer);
	return strstr(answer, "LoadState=loaded\n") != NULL &&
	       strstr(answer, "ActiveState=inactive\n") != NULL;
}

const char *service_why_no_ring(void)
{
	return why_not_running(false);
}

/* The mount belongs to the service only if ringfs-holder.service is active. A
 * daemon that was started by hand at the same path has a holder of its own. */
const char *service_why_no_daemon(const char *dir)
{
	char unit[] = "ringfs-holder.service";
	char answer[ANSWER_SIZE] = "";
	dev_t device = mounts_device_at(SERVICE_MOUNT);

	if (device == 0 || device != mounts_device_at(dir))
		return NULL;
	ask_systemd(unit, answer);
	return strstr(answer, "ActiveState=active\n") != NULL
		       ? why_not_running(true)
		       : NULL;
}
