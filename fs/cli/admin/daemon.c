/* SPDX-License-Identifier: MIT */
#include "fs/cli/admin/daemon.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/nodes.h"
#include "fs/daemon/mount/starting.h"
#include "gossip/base/fd.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

#define ASK_MS 2000 /* when asking for the daemon's process id */

/* Check that process pid is a ringfs: the daemon may live in another pid
 * namespace, where its id means something else. */
static bool is_ringfs(pid_t pid)
{
	char *path = xasprintf("/proc/%ld/comm", (long)pid);
	struct text comm = {0};
	int rc = cli_read_file(-1, path, &comm);

	bool is = rc == 0 && strstr(comm.base, "ringfs") != NULL;
	text_finish(&comm);
	free(path);
	return is;
}

void cli_daemon_find(const struct cli_mount *m, struct cli_daemon *d)
{
	*d = (struct cli_daemon){.fd = -1};
	json_t *document;
	int rc = nodes_read_any(m, ASK_MS, &document);

	d->mute = rc == -ETIMEDOUT;
	if (rc == 0) {
		char *dir = nodes_decode(document, "mountpoint",
					 "mountpoint_encoded");

		d->has_other_dir = strcmp(dir, m->dir) != 0;
		free(dir);
		d->pid = (pid_t)nodes_number(document, "pid");
		json_decref(document);
	} else if (rc == -ENOTCONN) { /* it may be waiting to adopt the mount */
		d->pid = starting_pid(m->dir);
	}
	if (d->pid <= 0)
		return;
	d->fd = (int)syscall(SYS_pidfd_open, d->pid, 0);
	if (d->fd >= 0 && !is_ringfs(d->pid))
		cli_daemon_finish(d);
}

void cli_daemon_finish(struct cli_daemon *d)
{
	fd_close(&d->fd);
}

int cli_daemon_stop(const struct cli_daemon *d)
{
	if (d->fd < 0)
		return -ESRCH;
	return syscall(SYS_pidfd_send_signal, d->fd, SIGTERM, NULL, 0) == 0
		       ? 0
		       : -errno;
}

int cli_daemon_wait(const char *verb, const struct cli_daemon *d,
		    uint64_t timeout_ms, const char *done)
{
	uint64_t end = boot_ms() + timeout_ms, now;

	if (d->mute) {
		cli_say(verb,
			"%s, but its daemon did not answer, and may still be "
			"running",
			done);
		return CLI_LATE;
	}
	if (d->fd < 0)
		return EX_OK;
	while ((now = boot_ms()) < end) {
		struct pollfd p = {.fd = d->fd, .events = POLLIN};
		if (poll(&p, 1, (int)(end - now)) > 0)
			return EX_OK;
	}
	cli_say(verb,
		"%s, but its daemon, process %ld, still runs; if nobody needs "
		"it, end it with: kill %ld",
		done, (long)d->pid, (long)d->pid);
	return CLI_LATE;
}
