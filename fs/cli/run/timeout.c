/* SPDX-License-Identifier: MIT */
#include "fs/cli/run/timeout.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/nodes.h"
#include "fs/cli/proc.h"
#include "gossip/base/duration.h"
#include "gossip/base/fd.h"
#include "gossip/base/util.h"

#define PROBE_MS  500 /* before each question to the daemon */
#define N_STREAMS 2   /* stdout and stderr */

/* A pipe that the child has in the place of a stream; both ends are -1 if it has
 * the stream itself. */
struct stream {
	int fd, ends[2];
};

/* Only the reader of a pipe or socket waits for all writers to close it. */
static struct stream stream_for(int fd)
{
	struct stream s = {fd, {-1, -1}};
	struct stat st;

	if (fstat(fd, &st) == 0 &&
	    (S_ISFIFO(st.st_mode) || S_ISSOCK(st.st_mode)) &&
	    pipe2(s.ends, O_CLOEXEC) == 0)
		fcntl(s.ends[0], F_SETFL, O_NONBLOCK);
	return s;
}

static void close_end(struct stream *s, int end)
{
	if (s->ends[end] >= 0)
		close(s->ends[end]);
	s->ends[end] = -1;
}

/* Pass on what the child has written so far. */
static void relay(struct stream *all)
{
	char piece[16 << 10];

	for (struct stream *s = all; s < all + N_STREAMS; s++) {
		while (s->ends[0] >= 0) {
			ssize_t n = read(s->ends[0], piece, sizeof(piece));

			if (n < 0)
				break;
			if (n == 0 || write_all(s->fd, piece, (size_t)n) < 0)
				close_end(s, 0);
		}
	}
}

static void be_child(const struct stream *all, const struct cli_mount *m)
{
	for (const struct stream *s = all; s < all + N_STREAMS; s++)
		if (s->ends[1] >= 0)
			dup2(s->ends[1], s->fd);
	if (m->fd > 3)
		fd_close_range(3, (unsigned)m->fd - 1);
	fd_close_range(m->fd < 3 ? 3 : (unsigned)m->fd + 1, ~0U);
}

/* The mount is opened anew, because the daemon may have been replaced. */
static bool is_hung(const struct cli_mount *m)
{
	const struct cli_mount now = {
		.fd = open(m->dir, O_PATH | O_DIRECTORY | O_CLOEXEC)};
	json_t *document = NULL;

	if (now.fd < 0)
		return false;
	int rc = nodes_read(&now, NODES_ASK_MS, &document);

	json_decref(document);
	close(now.fd);
	return rc == -ETIMEDOUT;
}

/* Returns the child's exit status, or -1 if it hangs after end_ms. */
static int await(pid_t child, struct stream *all, const struct cli_mount *m,
		 uint64_t end_ms)
{
	int children = proc_listen_to_children();
	uint64_t probe_ms = end_ms + PROBE_MS;
	int status = 0;
	bool hangs = false;

	while (waitpid(child, &status, WNOHANG) == 0) {
		struct pollfd p[] = {{.fd = children, .events = POLLIN},
				     {.fd = all[0].ends[0], .events = POLLIN},
				     {.fd = all[1].ends[0], .events = POLLIN}};
		uint64_t now_ms = boot_ms();

		if (hangs)
			return -1;
		if (now_ms < probe_ms) {
			poll(p, 1 + N_STREAMS,
			     (int)least(probe_ms - now_ms, MINUTE_MS));
			proc_hear_children(children);
			relay(all);
		} else {
			hangs = is_hung(m);
			probe_ms = boot_ms() + PROBE_MS;
		}
	}
	return proc_exit_status(status);
}

void timeout_enforce(const char *verb, const struct cli_mount *m,
		     uint64_t timeout_ms)
{
	if (timeout_ms == 0)
		return;
	struct stream all[N_STREAMS] = {stream_for(STDOUT_FILENO),
					stream_for(STDERR_FILENO)};
	sigset_t set;

	(void)signal(SIGCHLD,
		     SIG_DFL); /* if it is ignored, the status is lost */
	pid_t child = proc_fork();

	if (child == 0)
		be_child(all, m);
	if (child <= 0)
		return;
	sigemptyset(&set);
	sigaddset(&set, SIGCHLD);
	sigprocmask(SIG_BLOCK, &set, NULL);
	close_end(&all[0], 1);
	close_end(&all[1], 1);
	close(m->fd); /* it would keep the mount busy */
	int status = await(child, all, m, boot_ms() + timeout_ms);

	relay(all);
	if (status < 0)
		cli_say(verb,
			"the time is over, and the daemon does not answer");
	exit(status < 0 ? CLI_LATE : status); /* this kills the child */
}
