/* SPDX-License-Identifier: MIT */
#include "fs/daemon/sdnotify.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "gossip/base/mem.h"

#define READY "READY=1"

struct manager {
	struct sockaddr_un addr;
	socklen_t len;
};

static int send_state(const struct manager *m, const char *state, int flags)
{
	int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return -errno;
	ssize_t n = TEMP_FAILURE_RETRY(
		sendto(fd, state, strlen(state), MSG_NOSIGNAL | flags,
		       (const struct sockaddr *)&m->addr, m->len));
	int rc = n < 0 ? -errno : 0;

	close(fd);
	return rc;
}

static void *send_ready(void *manager)
{
	send_state(manager, READY, 0);
	free(manager);
	return NULL;
}

/* The manager waits for READY=1 without a limit, so it must arrive. But a daemon
 * that waited for the manager would lose its lease. */
static int send_ready_later(const struct manager *m)
{
	struct manager *copy = xmalloc(sizeof(*copy));
	sigset_t all, before;
	pthread_t thread;

	*copy = *m;
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	int error = pthread_create(&thread, NULL, send_ready, copy);

	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (error == 0)
		pthread_detach(thread);
	else
		free(copy);
	return -error;
}

int sdnotify(const char *state)
{
	const char *name = getenv("NOTIFY_SOCKET");
	struct sockaddr_un addr = {.sun_family = AF_UNIX};

	if (name == NULL || name[0] == '\0')
		return 0;
	size_t len = strlen(name);
	if ((name[0] != '/' && name[0] != '@') || len < 2)
		return -EINVAL;
	if (len > sizeof(addr.sun_path) - 1)
		return -ENAMETOOLONG;
	memcpy(addr.sun_path, name, len);
	if (name[0] == '@')
		addr.sun_path[0] = '\0'; /* abstract: not terminated */

	const struct manager m = {
		addr,
		(socklen_t)(offsetof(struct sockaddr_un, sun_path) + len)};
	int rc = send_state(&m, state, MSG_DONTWAIT);

	if (rc == -EAGAIN && strncmp(state, READY, strlen(READY)) == 0)
		return send_ready_later(&m);
	return rc;
}
