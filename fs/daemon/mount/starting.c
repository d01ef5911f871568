/* SPDX-License-Identifier: MIT */
#include "fs/daemon/mount/starting.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
#include <xxhash.h>

#include "gossip/base/fd.h"

#define ANSWER_MS  2000
#define ANSWER_MAX 1024
#define BACKLOG	   16

static int open_socket(const char *dir, struct sockaddr_un *address)
{
	*address = (struct sockaddr_un){.sun_family = AF_UNIX};
	snprintf(address->sun_path + 1, sizeof(address->sun_path) - 1,
		 "ringfs-starting-%016" PRIx64,
		 (uint64_t)XXH3_64bits(dir, strlen(dir)));
	return socket(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK | SOCK_CLOEXEC,
		      0);
}

static bool is_trusted(int fd, struct ucred *peer)
{
	socklen_t len = sizeof(*peer);

	return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, peer, &len) == 0 &&
	       (peer->uid == 0 || peer->uid == geteuid());
}

int starting_listen(const char *dir)
{
	struct sockaddr_un address;
	int fd = open_socket(dir, &address);

	if (fd >= 0 &&
	    (bind(fd, (struct sockaddr *)&address, sizeof(address)) != 0 ||
	     listen(fd, BACKLOG) != 0))
		fd_close(&fd);
	return fd;
}

void starting_answer(int listener, const char *sentence, bool is_public)
{
	struct ucred peer;
	int fd = accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

	if (fd >= 0 && (is_public || is_trusted(fd, &peer)))
		send(fd, sentence, strlen(sentence), MSG_NOSIGNAL);
	fd_close(&fd);
}

/* Return a socket that is connected to a trusted daemon, or -1. */
static int connect_to_daemon(const char *dir, struct ucred *peer)
{
	struct sockaddr_un address;
	char *real = realpath(dir, NULL);
	int fd = open_socket(real != NULL ? real : dir, &address);

	free(real);
	if (fd >= 0 &&
	    (connect(fd, (struct sockaddr *)&address, sizeof(address)) != 0 ||
	     !is_trusted(fd, peer)))
		fd_close(&fd);
	return fd;
}

const char *starting_ask(const char *dir)
{
	static char sentence[ANSWER_MAX + 1];
	struct ucred peer;
	int fd = connect_to_daemon(dir, &peer);

	if (fd < 0)
		return NULL;
	poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, ANSWER_MS);
	ssize_t len = recv(fd, sentence, ANSWER_MAX, 0);

	close(fd);
	if (len <= 0)
		return STARTING_TEXT;
	sentence[len] = '\0';
	return sentence;
}

pid_t starting_pid(const char *dir)
{
	struct ucred peer = {0};
	int fd = connect_to_daemon(dir, &peer);

	if (fd < 0)
		return 0;
	close(fd);
	return peer.pid;
}
