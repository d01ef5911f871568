/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/run/pool_child.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/batch/run/mark.h"
#include "fs/cli/batch/run/named.h"
#include "fs/cli/front/title.h"
#include "fs/cli/proc.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

static const int fatal_signals[] = {SIGTERM, SIGINT, SIGHUP, SIGPIPE};

#define N_FATAL_SIGNALS (sizeof(fatal_signals) / sizeof(fatal_signals[0]))

static volatile sig_atomic_t child; /* the child's pid, or 0 */
/* A pipe whose write end only the child has. */
static int child_pipe = -1;

static struct text farewell;  /* what to print after a fatal signal */
static const char *own_queue; /* see pool_child_set_queue(); or NULL */
static volatile sig_atomic_t is_queue_unused;

static void on_fatal_signal(int signo)
{
	size_t skip = !isatty(STDERR_FILENO); /* the newline after ^C */

	if (child != 0 && kill(child, SIGQUIT) == 0)
		waitpid(child, NULL, 0);
	signal(signo, SIG_DFL);
	named_release();
	if (is_queue_unused)
		rmdir(own_queue);
	else if (signo == SIGPIPE && own_queue != NULL)
		(void)mark_write(own_queue, "delivered");
	else if (signo != SIGPIPE && farewell.len > 0 &&
		 poll(&(struct pollfd){STDERR_FILENO, POLLOUT, 0}, 1, 0) > 0)
		write_all(STDERR_FILENO, farewell.base + skip,
			  farewell.len - skip);
	raise(signo);
}

static void block_signals(sigset_t *was)
{
	sigset_t set;

	sigemptyset(&set);
	sigaddset(&set, SIGQUIT);
	for (size_t i = 0; i < N_FATAL_SIGNALS; i++)
		sigaddset(&set, fatal_signals[i]);
	pthread_sigmask(SIG_BLOCK, &set, was);
}

void pool_child_set_queue(const char *dir, bool is_unused)
{
	own_queue = dir;
	is_queue_unused = is_unused;
}

void pool_child_set_advice(const char *advice)
{
	sigset_t was;

	block_signals(&was);
	farewell.len = 0;
	text_printf(&farewell, "\nringfs: map: interrupted; %s\n", advice);
	pthread_sigmask(SIG_SETMASK, &was, NULL);
}

void pool_child_catch_signals(void)
{
	struct sigaction action = {.sa_handler = on_fatal_signal}, was;

	sigfillset(&action.sa_mask);
	for (size_t i = 0; i < N_FATAL_SIGNALS; i++)
		if (sigaction(fatal_signals[i], NULL, &was) == 0 &&
		    (was.sa_handler != SIG_IGN || fatal_signals[i] == SIGPIPE))
			sigaction(fatal_signals[i], &action, NULL);
}

/* Close the close-on-exec descriptors that the pool does not need. Otherwise
 * the child would keep the parent's `ctl` watch open after the parent has
 * closed it. */
static void close_inherited(const struct cli_mount *m, const struct pool *p,
			    int kept)
{
	char **names = NULL;
	size_t n = 0;

	cli_list("/proc/self", "fd", &names, &n);
	for (size_t i = 0; i < n; i++) {
		int fd = (int)strtol(names[i], NULL, 10);

		if (fd != kept && fd != m->fd && fd != m->keys_fd &&
		    fd != p->slots.presence && fcntl(fd, F_GETFD) == FD_CLOEXEC)
			close(fd);
	}
	cli_list_free(names, n);
}

/* Run the pool in the child. Signals stay blocked, as cli/run/supervisor.h
 * expects. */
[[noreturn]] static void run_child(struct cli *c, const struct pool *p,
				   pid_t parent)
{
	int null = open("/dev/null", O_RDWR | O_CLOEXEC);
	struct pool own = *p;

	own.parent = parent;
	child = 0;
	prctl(PR_SET_PDEATHSIG, SIGQUIT);
	if (getppid() != parent || null < 0)
		_exit(EX_OSERR);
	dup2(null, STDIN_FILENO);
	dup2(null, STDOUT_FILENO);
	_exit(pool_run(c, &own));
}

int pool_child_start(struct cli *c, const struct pool *p)
{
	pid_t parent = getpid();
	int ends[2];
	sigset_t was;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	/* If SIGCHLD were ignored, the child's exit status would be lost. */
	signal(SIGCHLD, SIG_DFL);
	block_signals(&was);
	pid_t pid = fork();

	if (pid == 0) {
		close_inherited(&c->m, p, ends[1]);
		title_set("supervisor");
		run_child(c, p, parent);
	}
	int rc = pid < 0 ? -errno : ends[0];

	close(ends[1]);
	if (pid < 0) {
		close(ends[0]);
	} else {
		child = pid;
		child_pipe = ends[0];
	}
	pthread_sigmask(SIG_SETMASK, &was, NULL);
	return rc;
}

int pool_child_end(int signo)
{
	siginfo_t info;
	int status = 0;
	pid_t pid = child;

	if (pid == 0)
		return EX_OK;
	kill(pid, signo);
	/* Do not reap the child yet: a signal handler may still use its pid. */
	while (waitid(P_PID, (id_t)pid, &info, WEXITED | WNOWAIT) < 0 &&
	       errno == EINTR)
		continue;
	child = 0;
	waitpid(pid, &status, 0);
	close(child_pipe);
	return proc_exit_status(status);
}
