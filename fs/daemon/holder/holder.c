/* SPDX-License-Identifier: MIT */
/* The holder's process. It never accesses the mount, or the disk. */
#include "fs/daemon/holder/holder.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/daemon/mount/mounts.h"
#include "fs/fuse/raw.h"
#include "fs/vfs/journal.h"
#include "gossip/base/fd.h"
#include "gossip/base/util.h"

#define FIRST_DAEMON_MS 10000 /* to wait for the one that has started us */

/* The kernel wants room for the largest write that the daemon has allowed. */
#define BUFFER_MIN ((size_t)2 << 20)
#define BUFFER_MAX ((size_t)512 << 20)

/* Requests that are refused in a row. Busy callers must not keep a daemon out. */
#define BATCH 4096

struct holder {
	struct holding held;
	void *buffer;
	size_t size;
};

/* The next daemon must not count a directory as open that was closed meanwhile. */
static void note_closed(const struct holder *h, uint64_t handle)
{
	struct journal j = {.fd = h->held.journal};

	journal_add(&j, JOURNAL_WAITER, handle, NULL, 0);
	free(j.bytes.base);
}

static void refuse(const struct holder *h, size_t len)
{
	const struct fuse_in_header *in = h->buffer;
	uint64_t handle = 0;

	if (in->opcode == FUSE_RELEASEDIR && raw_handle(in, len, &handle))
		note_closed(h, handle);
	raw_refuse(h->held.device, in, ENOTCONN);
}

/* Refuse the requests that wait. False: the connection has ended. */
static bool refuse_all(struct holder *h)
{
	for (int i = 0; i < BATCH; i++) {
		ssize_t n = read(h->held.device, h->buffer, h->size);

		if (n >= (ssize_t)sizeof(struct fuse_in_header)) {
			refuse(h, (size_t)n);
		} else if (errno == EINVAL && h->size < BUFFER_MAX) {
			h->size *= 2;
			h->buffer = xrealloc(h->buffer, h->size);
		} else if (errno != EINTR && errno != ENOENT) {
			return errno == EAGAIN;
		}
	}
	return true;
}

static void wake(void *data, const struct journal_record *r)
{
	const struct holder *h = data;

	raw_wake(h->held.device, r->id);
}

/* The kernel wakes pollers only when the whole connection ends. */
static void wake_pollers(struct holder *h)
{
	struct buf bytes = {0};
	struct bytes_in head;
	struct bytes_in records;

	journal_read(h->held.journal, &bytes, &head, &records);
	journal_replay(records, JOURNAL_POLLER, wake, h);
	free(bytes.base);
}

/* Wait while a daemon serves the mount, and keep what it sends. */
static void follow_daemon(struct holder *h, int daemon)
{
	int rc = 0;

	if (h->held.device >= 0) {
		holder_send(daemon, HOLDER_MOUNT, &h->held);
		holder_send(daemon, HOLDER_JOURNAL, &h->held);
	}
	holder_send(daemon, HOLDER_READY, &h->held);
	/* ECONNRESET only says that the daemon has left a message unread. */
	while (rc >= 0 || rc == -EAGAIN || rc == -EINTR || rc == -ECONNRESET) {
		poll(&(struct pollfd){.fd = daemon, .events = POLLIN}, 1, -1);
		rc = holder_receive(daemon, &h->held);
	}
	wake_pollers(h);
}

static void accept_daemon(struct holder *h)
{
	struct ucred peer;
	socklen_t len = sizeof(peer);
	int fd = accept4(STDIN_FILENO, NULL, NULL, SOCK_CLOEXEC);

	if (fd < 0)
		return;
	if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len) == 0 &&
	    peer.uid == geteuid())
		follow_daemon(h, fd);
	close(fd);
}

static bool is_mounted(const struct holder *h)
{
	return h->held.number != 0 &&
	       mounts_device_at(h->held.dir) == h->held.number;
}

/* Refuse requests until a daemon connects. False: the mount is gone. The requests
 * that wait are refused first, because some may be from the last daemon's herald. */
static bool stand_in(struct holder *h, int mounts)
{
	struct pollfd p[] = {{.fd = STDIN_FILENO, .events = POLLIN},
			     {.fd = mounts, .events = POLLPRI},
			     {.fd = h->held.device, .events = POLLIN}};
	bool is_there = is_mounted(h);

	while (is_there && p[0].revents == 0) {
		poll(p, sizeof(p) / sizeof(p[0]), -1);
		is_there =
			refuse_all(h) && (p[1].revents == 0 || is_mounted(h));
	}
	return is_there;
}

static bool is_listening(int fd)
{
	int on = 0;
	socklen_t len = sizeof(on);

	return getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &on, &len) == 0 &&
	       on != 0;
}

int holder_main(void)
{
	struct pollfd first = {.fd = STDIN_FILENO, .events = POLLIN};
	struct holder h = {.size = BUFFER_MIN};

	if (!is_listening(STDIN_FILENO) || chdir("/") < 0) {
		fputs(HOLDER_NAME ": only the daemon starts this program\n",
		      stderr);
		return EX_USAGE;
	}
	fd_close_range(STDERR_FILENO + 1, ~0U);
	prctl(PR_SET_NAME, HOLDER_NAME);
	signal(SIGPIPE, SIG_IGN);
	if (poll(&first, 1, FIRST_DAEMON_MS) != 1)
		return EX_OK;
	int mounts = open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC);

	holding_init(&h.held);
	h.buffer = xmalloc(h.size);
	do
		accept_daemon(&h);
	while (stand_in(&h, mounts));
	holding_finish(&h.held);
	free(h.buffer);
	return EX_OK;
}
