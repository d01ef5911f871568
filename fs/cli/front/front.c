/* SPDX-License-Identifier: MIT */
#include "fs/cli/front/front.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/front/silence.h"
#include "gossip/base/fd.h"
#include "gossip/base/util.h"

#define N_STREAMS    2 /* stdout and stderr */
#define BUFFER_BYTES (64 << 10)
#define STREAMS_MAX  256 /* only descriptors below this are redirected */

/* ---- Signals ---- */

void front_block_signals(sigset_t *set)
{
	static const int all[] = {SIGTERM, SIGINT,   SIGQUIT, SIGUSR1, SIGUSR2,
				  SIGALRM, SIGWINCH, SIGCHLD, SIGPIPE};
	struct sigaction hup;

	sigemptyset(set);
	for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++)
		sigaddset(set, all[i]);
	if (sigaction(SIGHUP, NULL, &hup) == 0 && hup.sa_handler != SIG_IGN)
		sigaddset(set, SIGHUP); /* stays ignored under nohup(1) */
	pthread_sigmask(SIG_BLOCK, set, NULL);
}

/* A terminal's signals have the code SI_KERNEL. So do two signals that do not go to
 * the whole process group: SIGALRM, and the SIGHUP that the session leader gets when
 * the terminal is closed. */
bool front_is_from_terminal(const siginfo_t *info)
{
	return info->si_code == SI_KERNEL && info->si_signo != SIGALRM &&
	       !(info->si_signo == SIGHUP && getsid(0) == getpid());
}

/* Return whether signo, a forwarded signal, asks the subcommand to terminate. */
static bool is_fatal(int signo)
{
	struct sigaction action;

	return signo != SIGWINCH && sigaction(signo, NULL, &action) == 0 &&
	       action.sa_handler != SIG_IGN;
}

/* Terminate by the signal signo, without a core dump. A shell breaks out of a loop
 * after ^C only if the command died from the signal. The _exit() is for the init
 * process of a container, which its own signals do not kill. */
[[noreturn]] static void die_by_signal(int signo)
{
	sigset_t set;

	setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
	(void)signal(signo, SIG_DFL);
	sigemptyset(&set);
	sigaddset(&set, signo);
	pthread_sigmask(SIG_UNBLOCK, &set, NULL);
	(void)raise(signo);
	_exit(128 + signo);
}

/* ---- Output ---- */

/* The relay of stdout or stderr. The child writes to the pipe `ends`, and the front
 * copies from there to fd. Both ends are -1 if this stream is not relayed. */
struct stream {
	int fd, ends[2];
	char buffer[BUFFER_BYTES];
};

static struct stream streams[N_STREAMS];
/* A pipe whose write end the front closes, to tell the relay threads to finish. */
static int exit_pipe[2];
static atomic_int n_relays; /* relay threads that are still running */

/* Return whether fd is a pipe or socket whose other end is open, and fill in *st. Only
 * those need a relay, because their reader waits until all writers have closed them. */
static bool has_reader(int fd, struct stat *st)
{
	struct pollfd p = {.fd = fd};

	return fstat(fd, st) == 0 &&
	       (S_ISFIFO(st->st_mode) || S_ISSOCK(st->st_mode)) &&
	       poll(&p, 1, 0) == 0;
}

static void open_stream(struct stream *s, int fd, bool is_relayed)
{
	s->fd = fd;
	if (is_relayed && pipe2(s->ends, O_CLOEXEC) == 0)
		fcntl(s->ends[0], F_SETFL, O_NONBLOCK);
	else
		s->ends[0] = s->ends[1] = -1;
}

/* Write n bytes of the buffer to s->fd, which the caller may have made non-blocking.
 * Returns false after an error. */
static bool write_buffer(const struct stream *s, size_t n)
{
	struct pollfd writable = {.fd = s->fd, .events = POLLOUT};

	for (size_t at = 0; at < n;) {
		ssize_t more = write(s->fd, s->buffer + at, n - at);

		if (more >= 0)
			at += (size_t)more;
		else if (errno == EAGAIN || errno == EINTR)
			poll(&writable, 1, -1);
		else
			return false;
	}
	return true;
}

/* A thread that copies the child's output to the caller, until the child exits or the
 * reader closes its end. In the second case the child gets a broken pipe, as it would
 * without the front. */
static void *relay(void *data)
{
	struct stream *s = data;
	struct pollfd p[] = {{.fd = s->ends[0], .events = POLLIN},
			     {.fd = exit_pipe[0], .events = POLLIN},
			     {.fd = s->fd}};

	while (p[2].revents == 0) {
		ssize_t n = read(s->ends[0], s->buffer, sizeof(s->buffer));

		if (n == 0 || (n < 0 && p[1].revents != 0) ||
		    (n > 0 && !write_buffer(s, (size_t)n)))
			break;
		if (n < 0)
			poll(p, sizeof(p) / sizeof(p[0]), -1);
	}
	close(s->ends[0]);
	n_relays--;
	kill(getpid(), SIGCHLD);
	return NULL;
}

/* Close the read ends (end is 0) or the write ends (1) of the relay pipes. */
static void close_pipe_ends(int end)
{
	for (size_t i = 0; i < N_STREAMS; i++)
		if (streams[i].ends[end] >= 0)
			close(streams[i].ends[end]);
}

/* ---- The two processes ---- */

/* Return whether fd is a standard stream or a pipe, lacks FD_CLOEXEC, and refers
 * to the same file as other. */
static bool is_same_stream(int fd, const struct stat *other)
{
	struct stat st;

	return fcntl(fd, F_GETFD) == 0 &&
	       (fd <= STDERR_FILENO || fcntl(fd, F_GETPIPE_SZ) >= 0) &&
	       fstat(fd, &st) == 0 && st.st_dev == other->st_dev &&
	       st.st_ino == other->st_ino;
}

/* Replace the stream with the relay's pipe, in every descriptor that refers to it. That
 * includes duplicates such as those from 3>&1. */
static void redirect(const struct stream *s, const struct stat *st)
{
	for (int fd = STDOUT_FILENO; s->ends[1] >= 0 && fd < STREAMS_MAX; fd++)
		if (is_same_stream(fd, st))
			dup2(s->ends[1], fd);
}

/* In the child, close all descriptors above stderr except mount, so that only the front
 * holds inherited locks and pipes. This is safe for subcommands that have a timeout,
 * because none of them opens a path such as /dev/fd/63. */
static void close_inherited(int mount)
{
	if (mount > 3)
		fd_close_range(3, (unsigned)mount - 1);
	fd_close_range((unsigned)mount + 1, ~0U);
}

static void set_up_child(const struct stat *st, pid_t front)
{
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != front)
		_exit(1);
	for (size_t i = 0; i < N_STREAMS; i++)
		redirect(&streams[i], &st[i]);
}

/* Forward signals to the child until it exits, or until silence.h gives up on the
 * daemon. Returns a status in the format of waitpid(2). */
static int wait_for_child(pid_t child, const sigset_t *set, int late_status)
{
	siginfo_t info;
	int status = 0, signo = 0;

	while (waitpid(child, &status, WNOHANG) == 0) {
		if (silence_has_ended(&signo))
			return signo != 0 ? W_EXITCODE(0, signo)
					  : W_EXITCODE(late_status, 0);
		signo = sigwaitinfo(set, &info);
		if (signo < 0 || signo == SIGCHLD || signo == SIGPIPE)
			continue;
		if (!front_is_from_terminal(&info))
			kill(child, signo);
		if (is_fatal(signo))
			silence_ends_at(0, signo);
	}
	return status;
}

/* Wait until the relay threads have written the remaining output. If the child was
 * killed by a signal, wait only 200 ms for a slow reader. */
static void drain_relays(const sigset_t *set, bool is_killed)
{
	const struct timespec moment = {.tv_nsec = 200000000};

	close(exit_pipe[1]);
	while (n_relays > 0) {
		int signo = sigtimedwait(set, NULL, is_killed ? &moment : NULL);

		if (signo < 0 && errno == EAGAIN)
			return;
		if (signo > 0 && signo != SIGCHLD && signo != SIGPIPE &&
		    is_fatal(signo))
			die_by_signal(signo);
	}
}

[[noreturn]] static void run_front(const struct front_config *config,
				   pid_t child, const sigset_t *set)
{
	pthread_t thread;

	close(config->mount); /* it would keep the mount busy */
	/* Leave the child as the only reader of stdin, so that the writer notices when
	 * the child closes it. */
	close(STDIN_FILENO);
	open("/dev/null", O_RDONLY);
	close_pipe_ends(1);
	for (size_t i = 0; i < N_STREAMS; i++) {
		if (streams[i].ends[0] < 0)
			continue;
		n_relays++;
		if (pthread_create(&thread, NULL, relay, &streams[i]) != 0) {
			perror("ringfs: cannot forward the output");
			_exit(EX_OSERR);
		}
		pthread_detach(thread);
	}
	silence_watch(config->verb, config->dir);
	if (config->timeout_ms != 0)
		silence_ends_at(boot_ms() + config->timeout_ms, 0);
	int status = wait_for_child(child, set, config->late_status);

	silence_ends_at(UINT64_MAX, 0);
	drain_relays(set, WIFSIGNALED(status));
	if (WIFSIGNALED(status))
		die_by_signal(WTERMSIG(status));
	_exit(WEXITSTATUS(status)); /* PR_SET_PDEATHSIG kills a hung child */
}

/* Fork, and return true in the child. The parent becomes the front, and does not
 * return. Returns false if no child can be created; the subcommand then runs in this
 * process. */
static bool fork_front(const struct front_config *config, const struct stat *st,
		       const bool *is_relayed)
{
	pid_t front = getpid();
	sigset_t set, was;

	if (pipe2(exit_pipe, O_CLOEXEC) < 0)
		return false;
	for (int i = 0; i < N_STREAMS; i++)
		open_stream(&streams[i], STDOUT_FILENO + i, is_relayed[i]);
	pthread_sigmask(SIG_BLOCK, NULL, &was);
	front_block_signals(&set);
	(void)fflush(NULL);
	pid_t child = fork();

	if (child > 0)
		run_front(config, child, &set);
	if (child == 0)
		set_up_child(st, front);
	close_pipe_ends(0);
	close_pipe_ends(1);
	close(exit_pipe[0]);
	close(exit_pipe[1]);
	if (child == 0 && config->timeout_ms != 0)
		close_inherited(config->mount);
	pthread_sigmask(SIG_SETMASK, &was, NULL);
	return child == 0;
}

void front_start(const struct front_config *config)
{
	struct stat st[N_STREAMS] = {0};
	bool is_relayed[N_STREAMS] = {has_reader(STDOUT_FILENO, &st[0]),
				      has_reader(STDERR_FILENO, &st[1])};
	bool is_wanted = config->timeout_ms != 0 || is_relayed[0] ||
			 is_relayed[1] || isatty(STDOUT_FILENO) ||
			 isatty(STDERR_FILENO);

	/* If stdout and stderr are the same file, one relay serves both, which keeps
	 * their output in order. */
	is_relayed[1] &= !is_same_stream(STDERR_FILENO, &st[0]);
	if (is_wanted && fork_front(config, st, is_relayed))
		return;
	silence_watch(config->verb, config->dir);
	silence_lacks_front();
}
