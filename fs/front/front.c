/* SPDX-License-Identifier: MIT */
#include "fs/front/front.h"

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

#include "fs/front/silence.h"
#include "gossip/base/fd.h"
#include "gossip/base/util.h"

#define N_STREAMS   2 /* stdout and stderr */
#define PIECE_BYTES (64 << 10)
#define STREAMS_MAX 256 /* a caller's descriptors are below this */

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
		sigaddset(set, SIGHUP); /* nohup ignores it */
	pthread_sigmask(SIG_BLOCK, set, NULL);
}

/* When the terminal is closed, the kernel first signals only the session
 * leader. An alarm is never sent to a process group. */
bool front_is_from_terminal(const siginfo_t *info)
{
	return info->si_code == SI_KERNEL && info->si_signo != SIGALRM &&
	       !(info->si_signo == SIGHUP && getsid(0) == getpid());
}

static bool is_fatal(int signo)
{
	struct sigaction action;

	return signo != SIGWINCH && sigaction(signo, NULL, &action) == 0 &&
	       action.sa_handler != SIG_IGN;
}

/* A shell breaks out of a loop only if ^C really killed the command. The init
 * process of a container is not killed by its own signals. */
static _Noreturn void die_by(int signo)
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

/* A pipe that the child has in the place of a stream; both ends are -1 if it has
 * the stream itself. */
struct stream {
	int fd, ends[2];
	char piece[PIECE_BYTES];
};

static struct stream streams[N_STREAMS];
static int ended[2];	    /* a pipe that is closed when the child has ended */
static atomic_int n_relays; /* threads that still pass output on */

/* Only the reader of a pipe or socket waits for all writers to close it. */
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

/* The caller may have made its stream non-blocking. */
static bool pass_on(const struct stream *s, size_t n)
{
	struct pollfd room = {.fd = s->fd, .events = POLLOUT};

	for (size_t at = 0; at < n;) {
		ssize_t more = write(s->fd, s->piece + at, n - at);

		if (more >= 0)
			at += (size_t)more;
		else if (errno == EAGAIN || errno == EINTR)
			poll(&room, 1, -1);
		else
			return false;
	}
	return true;
}

/* Pass output on until the child has ended, or the reader has. The child then
 * finds its pipe broken, as it would the caller's. */
static void *relay(void *data)
{
	struct stream *s = data;
	struct pollfd p[] = {{.fd = s->ends[0], .events = POLLIN},
			     {.fd = ended[0], .events = POLLIN},
			     {.fd = s->fd}};

	while (p[2].revents == 0) {
		ssize_t n = read(s->ends[0], s->piece, sizeof(s->piece));

		if (n == 0 || (n < 0 && p[1].revents != 0) ||
		    (n > 0 && !pass_on(s, (size_t)n)))
			break;
		if (n < 0)
			poll(p, sizeof(p) / sizeof(p[0]), -1);
	}
	close(s->ends[0]);
	n_relays--;
	kill(getpid(), SIGCHLD);
	return NULL;
}

static void close_ends(int end)
{
	for (size_t i = 0; i < N_STREAMS; i++)
		if (streams[i].ends[end] >= 0)
			close(streams[i].ends[end]);
}

/* ---- The two processes ---- */

static bool is_same(int fd, const struct stat *other)
{
	struct stat st;

	return fcntl(fd, F_GETFD) == 0 &&
	       (fd <= STDERR_FILENO || fcntl(fd, F_GETPIPE_SZ) >= 0) &&
	       fstat(fd, &st) == 0 && st.st_dev == other->st_dev &&
	       st.st_ino == other->st_ino;
}

/* Put a stream's pipe in the place of all copies of the stream, as of 3>&1. */
static void redirect(const struct stream *s, const struct stat *st)
{
	for (int fd = STDOUT_FILENO; s->ends[1] >= 0 && fd < STREAMS_MAX; fd++)
		if (is_same(fd, st))
			dup2(s->ends[1], fd);
}

/* A subcommand with a timeout opens none of its caller's descriptors, such as
 * /dev/fd/63. So only the front process needs to keep inherited locks and
 * pipes. */
static void close_inherited(int mount)
{
	if (mount > 3)
		fd_close_range(3, (unsigned)mount - 1);
	fd_close_range((unsigned)mount + 1, ~0U);
}

static void be_child(const struct stat *st, pid_t front)
{
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != front)
		_exit(1);
	for (size_t i = 0; i < N_STREAMS; i++)
		redirect(&streams[i], &st[i]);
}

/* Pass signals on until the child has ended, or the daemon hangs. Returns the
 * wait status. */
static int await(pid_t child, const sigset_t *set)
{
	siginfo_t info;
	int status = 0, signo = 0;

	while (waitpid(child, &status, WNOHANG) == 0) {
		if (silence_has_ended(&signo))
			return signo != 0 ? W_EXITCODE(0, signo)
					  : W_EXITCODE(FRONT_LATE, 0);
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

/* Wait until the readers have taken the rest. After a signal, they must not make
 * us wait for long. */
static void drain(const sigset_t *set, bool is_killed)
{
	const struct timespec moment = {.tv_nsec = 200000000};

	close(ended[1]);
	while (n_relays > 0) {
		int signo = sigtimedwait(set, NULL, is_killed ? &moment : NULL);

		if (signo < 0 && errno == EAGAIN)
			return;
		if (signo > 0 && signo != SIGCHLD && signo != SIGPIPE &&
		    is_fatal(signo))
			die_by(signo);
	}
}

static _Noreturn void be_front(const struct front_config *config, pid_t child,
			       const sigset_t *set)
{
	pthread_t thread;

	close(config->mount); /* it would keep the mount busy */
	close(STDIN_FILENO);  /* its writer learns when the verb closes it */
	open("/dev/null", O_RDONLY);
	close_ends(1);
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
	int status = await(child, set);

	silence_ends_at(UINT64_MAX, 0);
	drain(set, WIFSIGNALED(status));
	if (WIFSIGNALED(status))
		die_by(WTERMSIG(status));
	_exit(WEXITSTATUS(status)); /* this kills a child that hangs */
}

/* Returns whether this is the child. If no child can be created, the subcommand
 * runs in this process. */
static bool split(const struct front_config *config, const struct stat *st,
		  const bool *is_relayed)
{
	pid_t front = getpid();
	sigset_t set, was;

	if (pipe2(ended, O_CLOEXEC) < 0)
		return false;
	for (int i = 0; i < N_STREAMS; i++)
		open_stream(&streams[i], STDOUT_FILENO + i, is_relayed[i]);
	pthread_sigmask(SIG_BLOCK, NULL, &was);
	front_block_signals(&set);
	(void)fflush(NULL);
	pid_t child = fork();

	if (child > 0)
		be_front(config, child, &set);
	if (child == 0)
		be_child(st, front);
	close_ends(0);
	close_ends(1);
	close(ended[0]);
	close(ended[1]);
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

	/* One pipe for both keeps their order. */
	is_relayed[1] &= !is_same(STDERR_FILENO, &st[0]);
	if (is_wanted && split(config, st, is_relayed))
		return;
	silence_watch(config->verb, config->dir);
	silence_lacks_front();
}
