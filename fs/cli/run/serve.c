/* SPDX-License-Identifier: MIT */
/* serve: run a command for each request.
 *
 *   the supervisor's worker --> servers, -j of them --> PROG, one each
 *
 * A server opens serve/CMD. The open returns when there is a request, and the
 * open file is that request. PROG reads the request from the file itself, but
 * writes into a pipe, because cat(1) and others refuse to write to the file
 * that they read. */
#include "fs/cli/run/relay.h"
#include "fs/cli/run/supervisor.h"
#include "fs/cli/verb.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/front/silence.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"
#include "ring/ring.h"

enum {
	MAX_JOBS = 1024,
	REMIND_MS = 100, /* a SIGTERM may arrive just before the open */
	LOOK_MS = 1000,	 /* look whether the caller is still there */
};

static unsigned n_jobs = 1;
static uint64_t timeout_ms;
static bool is_repeatable;

static const struct cli_option options[] = {
	{"jobs", 'j', .value = "N", .number = &n_jobs, .least = 1,
	 .most = MAX_JOBS,
	 .help = "handle up to N requests at a time (default: 1)"},
	CLI_TIMEOUT_MS(&timeout_ms,
		       "stop a PROG that runs for longer than TIME, up to 1d"),
	{"repeatable", .flag = &is_repeatable,
	 .help = "PROG may run twice for the same request: if PROG is killed "
		 "or its machine dies before it has answered, another handler "
		 "gets the request"},
	{0}};

struct serve {
	const char *verb, *cmd;
	char **argv;
	char *path;
	pid_t servers[MAX_JOBS]; /* 0: it has ended */
	unsigned n;		 /* number of running servers */
	bool stops;
	int rc; /* why a server has ended by itself */
};

/* ---- A server ---- */

static volatile sig_atomic_t is_asked_to_end;

static void on_term(int signo)
{
	(void)signo;
	is_asked_to_end = 1;
}

static void on_alarm(int signo)
{
	(void)signo;
}

/* After ms, interrupt a write to a caller that does not read, again and again;
 * 0: never. */
static void set_alarm(uint64_t ms)
{
	struct itimerval timer = {.it_value.tv_sec = (time_t)(ms / 1000),
				  .it_value.tv_usec = (long)(ms % 1000 * 1000),
				  .it_interval.tv_usec = REMIND_MS * 1000L};

	setitimer(ITIMER_REAL, &timer, NULL);
}

/* Set the variable name to an attribute of the request fd, or to "" if that cannot
 * be read. Returns 0 or a negative errno. */
static int export(int fd, const char *fact, const char *name)
{
	char value[RING_NAME_MAX + 1];
	ssize_t n = fgetxattr(fd, fact, value, sizeof(value) - 1);
	int rc = n < 0 ? -errno : 0;

	value[n < 0 ? 0 : n] = '\0';
	setenv(name, value, 1);
	return rc;
}

/* Set the variables that describe the request fd. Fails if the daemon has just
 * ended. PROG must not run then: it may use the key in a path to remove. */
static int export_request(int fd)
{
	int rc = export(fd, "user.ring.queue", "RINGFS_QUEUE");

	if (rc == 0 || rc == -ENODATA) /* a top-level key has no queue */
		rc = export(fd, "user.ring.key", "RINGFS_KEY");
	return rc == 0 ? export(fd, "user.ring.from", "RINGFS_FROM") : rc;
}

/* Return whether nobody waits for the answer any more. */
static bool is_cancelled(int fd)
{
	char value;

	if (fgetxattr(fd, "user.ring.cancelled", &value, 1) == 1)
		return value == '1';
	return errno == ENOTCONN || errno == ECONNABORTED; /* no daemon */
}

/* PROG, and the request that it handles. */
struct handler {
	struct proc proc;
	int fd;		  /* the request */
	int out;	  /* the output of PROG; -1: closed */
	uint64_t look_ms; /* when to look whether the caller is there */
	bool has_lost_output;
};

static bool is_stopped(const struct handler *h)
{
	return supervisor_cause(&h->proc) != STOP_NONE;
}

/* Copy some output of PROG. Return false at its end, or if the caller takes no
 * more. In that case the pipe is closed, and PROG gets a SIGPIPE, as any
 * command would. */
static bool pass_on(struct handler *h)
{
	static char room[128 << 10];
	ssize_t n = read(h->out, room, sizeof(room)), at = 0;

	while (at < n) {
		ssize_t more = write(h->fd, room + at, (size_t)(n - at));

		if (more >= 0)
			at += more;
		else if (errno != EINTR || is_stopped(h))
			break;
	}
	h->has_lost_output = at < n;
	if (h->has_lost_output)
		return false;
	return n > 0 || (n < 0 && errno == EINTR);
}

/* Stop PROG if the caller has given up. Otherwise a PROG that hangs would occupy
 * this server for ever. */
static void look(struct handler *h)
{
	if (boot_ms() < h->look_ms || is_stopped(h))
		return;
	h->look_ms = boot_ms() + LOOK_MS;
	if (is_cancelled(h->fd))
		supervisor_stop(&h->proc);
}

/* What a killed PROG has started would keep the request open. */
static void reap(struct proc *p)
{
	if (p->reaped || waitpid(p->pid, &p->status, WNOHANG) != p->pid)
		return;
	p->reaped = true;
	if (WIFSIGNALED(p->status))
		supervisor_stop(p);
}

static bool is_over(const struct handler *h)
{
	if (!h->proc.reaped)
		return false;
	if (is_stopped(h) || WIFSIGNALED(h->proc.status))
		return supervisor_is_gone(&h->proc);
	return h->out < 0;
}

/* Wait until PROG has ended, and its output, too. */
static void wait_for(struct handler *h, int children)
{
	while (!is_over(h)) {
		struct pollfd p[] = {{.fd = h->out, .events = POLLIN},
				     {.fd = children, .events = POLLIN}};

		if (poll(p, 2, LOOK_MS) > 0 && p[0].revents != 0 &&
		    !pass_on(h)) {
			close(h->out);
			h->out = -1;
		}
		proc_hear_children(children);
		reap(&h->proc);
		look(h);
	}
	if (h->out >= 0)
		close(h->out);
}

/* Return the status for the caller; -1: PROG was killed. */
static int status_of(const struct serve *s, const struct handler *h)
{
	enum stop_cause cause = supervisor_cause(&h->proc);
	char time[DURATION_TEXT_SIZE];

	if (cause == STOP_TIMEOUT) {
		duration_format(timeout_ms, time, sizeof(time));
		cli_say(s->verb, "'%s' was stopped after %s", s->argv[0], time);
		return CLI_LATE;
	}
	if (cause == STOP_SIGNAL) /* whatever it says, its answer is cut off */
		return -1;
	if (WIFEXITED(h->proc.status))
		return h->has_lost_output ? EX_IOERR
					  : WEXITSTATUS(h->proc.status);
	if (!is_cancelled(h->fd))
		cli_say(s->verb, "'%s' was ended by signal %d", s->argv[0],
			WTERMSIG(h->proc.status));
	return -1;
}

/* Run PROG for the request fd. Returns its exit status; -1: it was killed. */
static int run_handler(const struct serve *s, int fd, int children)
{
	struct handler h = {.fd = fd, .look_ms = boot_ms() + LOOK_MS};
	int fds[2];

	if (pipe2(fds, O_CLOEXEC) < 0)
		return PROC_NOT_FOUND;
	int rc = supervisor_start(&h.proc,
				  (struct proc_how){.argv = s->argv,
						    .environment = environ,
						    .in = fd,
						    .out = fds[1],
						    .err = -1,
						    .keep = -1},
				  timeout_ms);
	close(fds[1]);
	h.out = fds[0];
	if (rc != 0) {
		close(h.out);
		return proc_cannot_run(s->verb, s->argv[0], rc);
	}
	set_alarm(timeout_ms);
	wait_for(&h, children);
	set_alarm(0);
	supervisor_release(&h.proc);
	return status_of(s, &h);
}

/* Serve the request fd. The status "-" stands until PROG has ended: if PROG or
 * this server is killed before that, the caller gets ECONNRESET, or another
 * handler gets the request. */
static void handle(const struct serve *s, int fd, int children)
{
	char status[16];

	fsetxattr(fd, "user.ring.status", "-", 1, 0);
	if (is_repeatable)
		fsetxattr(fd, "user.ring.repeatable", "1", 1, 0);
	int rc = export_request(fd);

	if (rc == 0)
		rc = run_handler(s, fd, children);
	else
		cli_say(s->verb, "'%s' was not run for a request: %s",
			s->argv[0], strerror(-rc));
	if (rc >= 0) {
		snprintf(status, sizeof(status), "%d", rc);
		fsetxattr(fd, "user.ring.status", status, strlen(status), 0);
	}
	close(fd);
}

static _Noreturn void serve(const struct serve *s)
{
	/* Without SA_RESTART, SIGTERM interrupts the open, and SIGALRM the
	 * write. */
	struct sigaction term = {.sa_handler = on_term};
	struct sigaction alarm = {.sa_handler = on_alarm};
	sigset_t set;
	int children = proc_listen_to_children(), error = 0;

	sigaction(SIGTERM, &term, NULL);
	sigaction(SIGALRM, &alarm, NULL);
	sigemptyset(&set);
	sigaddset(&set, SIGTERM);
	sigaddset(&set, SIGALRM);
	sigprocmask(SIG_UNBLOCK, &set, NULL);
	silence_guard_streams();
	relay_start();
	while (!is_asked_to_end && error == 0) {
		int fd = open(s->path, O_RDWR | O_CLOEXEC);

		if (fd >= 0)
			handle(s, fd, children);
		else if (errno != EINTR && errno != ETIMEDOUT)
			error = errno;
	}
	relay_flush(-1);
	_exit(error);
}

/* ---- The pool of servers ---- */

static void start(struct serve *s, unsigned i)
{
	pid_t pid = proc_fork();

	if (pid == 0)
		serve(s);
	if (pid < 0) {
		s->rc = pid;
		s->stops = true;
		pid = 0;
	}
	s->servers[i] = pid;
	s->n += pid > 0;
}

/* A server that was killed is replaced; a server that ended with an error ends
 * them all. */
static void on_end(struct serve *s, pid_t pid, int status)
{
	for (unsigned i = 0; i < n_jobs; i++) {
		if (s->servers[i] != pid)
			continue;
		s->servers[i] = 0;
		s->n--;
		supervisor_abandon(pid);
		if (WIFEXITED(status) && WEXITSTATUS(status) != 0) {
			s->rc = -WEXITSTATUS(status);
			s->stops = true;
		}
		if (!s->stops)
			start(s, i);
		return;
	}
}

/* Tell the servers to end. Those that have a request complete it first, unless
 * the supervisor stops its program. */
static void remind(const struct serve *s)
{
	for (unsigned i = 0; i < n_jobs; i++) {
		if (s->servers[i] == 0)
			continue;
		kill(s->servers[i], SIGTERM);
		kill(s->servers[i], SIGCONT);
	}
}

/* Report why the servers have ended. */
static int say_end(const struct serve *s)
{
	if (s->rc == 0)
		return EX_OK;
	/* A daemon that stops resets those who wait for requests. Afterwards,
	 * there is no directory serve. */
	if (s->rc != -ECONNRESET && s->rc != -ENOENT &&
	    cli_status_of(s->rc) != EX_UNAVAILABLE)
		return cli_refused(s->verb, s->cmd, s->rc, "");
	cli_say(s->verb, "the ring was unmounted, or its daemon is dead");
	return EX_UNAVAILABLE;
}

static int run_servers(void *data, int asked)
{
	struct serve *s = data;
	struct pollfd p[] = {
		{.fd = asked, .events = POLLIN},
		{.fd = proc_listen_to_children(), .events = POLLIN},
	};
	int status;
	pid_t pid;

	for (unsigned i = 0; i < n_jobs; i++)
		start(s, i);
	while (s->n > 0) {
		poll(p, 2, s->stops ? REMIND_MS : -1);
		if (p[0].revents != 0) {
			s->stops = true;
			p[0].fd = -1; /* further signals are the supervisor's */
		}
		proc_hear_children(p[1].fd);
		while ((pid = waitpid(-1, &status, WNOHANG)) > 0)
			on_end(s, pid, status);
		if (s->stops)
			remind(s);
	}
	return say_end(s);
}

static int run(struct cli *c)
{
	struct serve s = {
		.verb = c->verb,
		.cmd = c->args[0],
		.argv = c->args + 1,
		.path = xasprintf("%s/serve/%s", c->m.dir, c->args[0])};
	int rc = proc_check_command(c->verb, s.argv[0]);

	setenv("RINGFS", c->m.dir, 1);
	cli_mount_leave(&c->m);
	setenv("RINGFS_CMD", s.cmd, 1);
	if (rc == EX_OK)
		rc = supervise(
			&(struct supervisor_config){.verb = c->verb,
						    .kind = SUPERVISOR_POOL},
			run_servers, &s);
	free(s.path);
	return rc;
}

const struct cli_verb verb_serve = {
	.name = "serve",
	.summary = "run a program for each request",
	.usage = "[OPTION]... CMD -- PROG [ARG]...",
	.about = "Run PROG for each request that 'ringfs call CMD' or the file "
		 "call/CMD/K sends to this node. These are the requests for "
		 "keys that this node holds, and for keys that nobody holds "
		 "and this node owns.\n"
		 "PROG reads the request from standard input, and writes the "
		 "answer to standard output. Its environment contains "
		 "RINGFS_KEY, RINGFS_CMD and RINGFS_FROM, the name of the "
		 "calling node. If PROG fails, the caller gets the output so "
		 "far, and then an error. If the caller gives up, PROG gets "
		 "TERM, and KILL 5 seconds later.\n"
		 "On the first termination signal, 'ringfs serve' completes "
		 "the requests in progress; on the second, it stops them.",
	.options = options,
	.status = "0 the command was stopped by a signal; 126, 127 PROG cannot "
		  "be run, or does not exist",
	.examples =
		{"ringfs serve get -- sh -c 'cat \"/var/users/$RINGFS_KEY\"'",
		 "ringfs serve -j 4 thumb -- convert - -resize 200 png:-",
		 "ringfs serve drop -- sh -c 'rm -f \"cache/$RINGFS_KEY\"'"},
	.ring = CLI_ANY_RING,
	.arguments = CLI_KEY_COMMAND,
	.least = 1,
	.most = CLI_MANY,
	.what = "the name of the command",
	.run = run,
};
