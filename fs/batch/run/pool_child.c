/* SPDX-License-Identifier: MIT */
#include "fs/batch/run/pool_child.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/front/title.h"
#include "fs/cli/proc.h"
#include "fs/cli/wait/tracker.h"
#include "fs/text/item.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

static const int fatal_signals[] = {SIGTERM, SIGINT, SIGHUP, SIGPIPE};

#define N_FATAL_SIGNALS (sizeof(fatal_signals) / sizeof(fatal_signals[0]))

static volatile sig_atomic_t child; /* the child's pid, or 0 */
/* This process's end of a socket pair. Each message is a key name from the child. */
static int child_socket = -1;

static volatile sig_atomic_t n_left, n_reused;
/* The end of the message "interrupted, with N left ...". */
static struct text resume_hint;
static char *queue; /* the queue's name, quoted for that message */
static const struct pool *pool;

/* Write begin, number and end to stderr, unless number is 0 or stderr would
 * block. This is async-signal-safe. */
static void print_count(const char *begin, int number, const char *end,
			size_t end_len)
{
	char digits[16];
	size_t at = sizeof(digits);

	if (number == 0 ||
	    poll(&(struct pollfd){STDERR_FILENO, POLLOUT, 0}, 1, 0) <= 0)
		return;
	for (int n = number; n > 0; n /= 10)
		digits[--at] = (char)('0' + n % 10);
	write_all(STDERR_FILENO, begin, strlen(begin));
	write_all(STDERR_FILENO, digits + at, sizeof(digits) - at);
	write_all(STDERR_FILENO, end, end_len);
}

static void on_fatal_signal(int signo)
{
	static const char old[] =
		" of the results were there already, so their commands were "
		"not run; --fresh runs them\n";
	static const char left[] = "\nringfs: map: interrupted, with ";

	pool_announce_stop(pool);
	if (child != 0 && kill(child, SIGQUIT) == 0)
		waitpid(child, NULL, 0);
	signal(signo, SIG_DFL);
	if (signo != SIGPIPE)
		print_count(left + !isatty(STDERR_FILENO), n_left,
			    resume_hint.base, resume_hint.len);
	print_count("ringfs: map: ", n_reused, old, sizeof(old) - 1);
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

void pool_child_set_left(size_t n)
{
	n_left = (sig_atomic_t)n;
}

void pool_child_set_reused(size_t n)
{
	n_reused = (sig_atomic_t)n;
}

void pool_child_set_advice(const char *advice)
{
	static const char *current;
	sigset_t was;

	if (queue == NULL || advice == current)
		return;
	current = advice;
	block_signals(&was);
	resume_hint.len = 0;
	text_printf(&resume_hint,
		    " left in the queue%s; to drop them: ringfs cancel --all "
		    "-Q %s\n",
		    advice, queue);
	pthread_sigmask(SIG_SETMASK, &was, NULL);
}

void pool_child_catch_signals(const struct cli *c, const struct pool *p)
{
	struct sigaction action = {.sa_handler = on_fatal_signal}, was;

	queue = tracker_quote(c->m.queue);
	pool = p;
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
		    fd != p->slots.presence && fd != p->queue_presence &&
		    fd != p->queue_stop && fcntl(fd, F_GETFD) == FD_CLOEXEC)
			close(fd);
	}
	cli_list_free(names, n);
}

/* Run the pool in the child. Signals stay blocked, as cli/run/supervisor.h
 * expects. */
static _Noreturn void run_child(struct cli *c, const struct pool *p,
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

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0)
		return -errno;
	/* If SIGCHLD were ignored, the child's exit status would be lost. */
	signal(SIGCHLD, SIG_DFL);
	block_signals(&was);
	pid_t pid = fork();

	if (pid == 0) {
		child_socket = ends[1];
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
		child_socket = ends[0];
	}
	pthread_sigmask(SIG_SETMASK, &was, NULL);
	return rc;
}

void pool_child_send_key(const char *key)
{
	/* A parent that does not read must not stall the pool. */
	send(child_socket, key, strlen(key) + 1, MSG_DONTWAIT | MSG_NOSIGNAL);
}

void pool_child_read_keys(pool_child_key_cb on_key, void *data)
{
	char key[ITEM_NAME_SIZE];

	while (recv(child_socket, key, sizeof(key), MSG_DONTWAIT) > 0)
		on_key(data, key);
}

int pool_child_end(int signo, pool_child_key_cb on_key, void *data)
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
	pool_child_read_keys(on_key, data);
	close(child_socket);
	return proc_exit_status(status);
}
