/* SPDX-License-Identifier: MIT */
#include "fs/ctl/backup.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/vfs/vfs.h"
#include "gossip/base/util.h"

/* Limits concurrent backups, because each may need as much memory as the daemon. */
#define BACKUPS_MAX 4
#define PIPE_BYTES  (1 << 20)
#define REAP_MS	    20

struct tree_backup {
	int fd;	   /* the pipe's read end; -1 after tree_backup_end() */
	pid_t pid; /* 0: the child was reaped */
	int rc;	   /* the child's result: 0 or a negative errno */
	struct tree_backup *next;
};

/* If memory runs out, the kernel should kill the backup, not the daemon. */
static void raise_oom_score(void)
{
	int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);

	if (fd < 0)
		return;
	write_all(fd, "1000", 4);
	close(fd);
}

/* The child must not keep the FUSE device (fuse 8), the state lock or any
 * socket open. Its signals stay blocked: it is killed by the daemon, or when
 * the daemon exits. Its exit status is an errno. */
[[noreturn]] static void run_child(const struct tree *t, int fd, pid_t daemon)
{
	if (dup2(fd, STDOUT_FILENO) < 0)
		_exit(errno);
	closefrom(STDERR_FILENO + 1);
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != daemon)
		_exit(ECANCELED);
	prctl(PR_SET_NAME, "ringfs-backup");
	raise_oom_score();
	/* Leave the daemon's session, whose scheduling autogroup may have a raised
	 * priority. */
	setsid();
	if (getpriority(PRIO_PROCESS, 0) < 0)
		set_priority(0);
	int rc = t->write_backup(t->data_of_owner, STDOUT_FILENO);

	_exit(-rc);
}

/* Returns the child's pid, or a negative errno. */
static pid_t fork_child(const struct tree *t, int fd)
{
	pid_t daemon = getpid();
	sigset_t all, before;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	pid_t pid = fork();

	if (pid == 0)
		run_child(t, fd, daemon);
	if (pid < 0)
		pid = -errno;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return pid;
}

int tree_backup_begin(const struct call *c, struct tree_backup **out)
{
	struct tree *t = c->tree;
	int fds[2], n = 0, rc = call_may_administer(c);

	if (rc != 0)
		return rc;
	if (t->write_backup == NULL)
		return -EINVAL;
	for (struct tree_backup *b = t->backups; b != NULL; b = b->next)
		n += b->fd >= 0 && b->pid != 0;
	if (n >= BACKUPS_MAX)
		return -EBUSY;
	if (pipe2(fds, O_CLOEXEC) < 0)
		return -errno;
	fcntl(fds[0], F_SETFL, O_NONBLOCK);
	fcntl(fds[0], F_SETPIPE_SZ, PIPE_BYTES); /* only for speed */
	pid_t pid = fork_child(t, fds[1]);

	close(fds[1]);
	if (pid < 0) {
		close(fds[0]);
		return pid;
	}
	*out = xmalloc(sizeof(**out));
	**out = (struct tree_backup){
		.fd = fds[0], .pid = pid, .next = t->backups};
	t->backups = *out;
	return 0;
}

/* Return whether the child has ended. flags are those of waitpid(2). */
static bool reap_child(struct tree_backup *b, int flags)
{
	int status = 0;
	pid_t ended;

	if (b->pid == 0)
		return true;
	do
		ended = waitpid(b->pid, &status, flags);
	while (ended < 0 && errno == EINTR);
	if (ended == 0)
		return false;
	b->pid = 0;
	b->rc = WIFEXITED(status) ? -WEXITSTATUS(status) : -ECANCELED;
	return true;
}

void tree_backup_read(struct call *c, struct tree_backup *b)
{
	char *bytes = xmalloc(c->size + 1);
	ssize_t n = read(b->fd, bytes, c->size);

	if (n < 0)
		call_reply(c, -errno);
	else if (n == 0 && !reap_child(b, WNOHANG))
		call_reply(c, -EAGAIN);
	else if (n == 0 && b->rc != 0)
		call_reply(c, b->rc);
	else
		call_reply_bytes(c, bytes, (size_t)n);
	free(bytes);
}

void tree_backup_end(struct tree_backup *b)
{
	if (b == NULL)
		return;
	if (b->pid != 0)
		kill(b->pid, SIGKILL);
	close(b->fd);
	b->fd = -1;
}

uint64_t tree_backups_reap(struct tree *t, uint64_t now_ms)
{
	uint64_t due_ms = UINT64_MAX;

	for (struct tree_backup **at = &t->backups, *b; (b = *at) != NULL;) {
		if (b->fd < 0 && reap_child(b, WNOHANG)) {
			*at = b->next;
			free(b);
			continue;
		}
		if (b->fd < 0)
			due_ms = now_ms + REAP_MS;
		at = &b->next;
	}
	return due_ms;
}

void tree_backups_cancel(struct tree *t)
{
	for (struct tree_backup *b = t->backups; b != NULL; b = b->next) {
		if (b->pid != 0)
			kill(b->pid, SIGKILL);
		reap_child(b, 0);
	}
	tree_backups_reap(t, 0);
}
