/* SPDX-License-Identifier: MIT */
#include "fs/cli/proc.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/daemon/sdnotify.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

/* ---- Starting a child ---- */

pid_t proc_fork(void)
{
	pid_t self = getpid();

	fflush(NULL);
	pid_t child = fork();
	if (child == 0) {
		prctl(PR_SET_PDEATHSIG, SIGKILL);
		if (getppid() != self)
			_exit(1); /* the parent died before prctl() */
	}
	return child < 0 ? -errno : child;
}

static struct rlimit files; /* for commands; {0}: as for us */

int proc_allow_files(unsigned n)
{
	struct rlimit ours;

	if (getrlimit(RLIMIT_NOFILE, &ours) < 0)
		return -errno;
	if (ours.rlim_cur >= n)
		return 0;
	files = ours;
	ours.rlim_cur = n;
	return setrlimit(RLIMIT_NOFILE, &ours) < 0 ? -errno : 0;
}

/* Leave the verb's process group. A ^Z that came before this was meant for the
 * verb. It is still pending, because proc_start() has blocked SIGTSTP, and is
 * discarded when the signal is ignored. */
static void leave_group(void)
{
	struct sigaction was, ignore = {.sa_handler = SIG_IGN};

	setpgid(0, 0);
	sigaction(SIGTSTP, &ignore, &was);
	sigaction(SIGTSTP, &was, NULL);
}

/* Runs in the child, and executes the command. The child shares our memory: on
 * failure, errno is left in *error. */
static _Noreturn void become(const struct proc_how *how, pid_t parent,
			     volatile int *error)
{
	sigset_t none;

	if (how->group)
		leave_group();
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent)
		_exit(PROC_NOT_FOUND); /* the parent died before prctl() */
	if (how->in >= 0)
		dup2(how->in, STDIN_FILENO);
	if (how->out >= 0)
		dup2(how->out, STDOUT_FILENO);
	if (how->err >= 0)
		dup2(how->err, STDERR_FILENO);
	if (how->keep >= 0)
		fcntl(how->keep, F_SETFD, 0);
	if (files.rlim_max != 0)
		setrlimit(RLIMIT_NOFILE, &files);
	sigemptyset(&none);
	sigprocmask(SIG_SETMASK, &none, NULL);
	execvpe(how->argv[0], how->argv, how->environment);
	*error = errno;
	_exit(PROC_NOT_FOUND);
}

int proc_start(struct proc *p, const struct proc_how *how)
{
	static volatile int error; /* the child changes it */
	pid_t self = getpid();
	sigset_t stop, was;

	*p = (struct proc){.is_group = how->group};
	error = 0;
	fflush(NULL);
	sigemptyset(&stop);
	sigaddset(&stop, SIGTSTP);
	sigprocmask(SIG_BLOCK, &stop, &was);
	/* vfork() returns when the child has executed the command, or
	 * exited. */
	pid_t pid = vfork();
	if (pid == 0)
		become(how, self, &error);
	sigprocmask(SIG_SETMASK, &was, NULL);
	if (pid < 0)
		return -errno;
	if (error == 0) {
		p->pid = pid;
		return 0;
	}
	waitpid(pid, NULL, 0);
	return -error;
}

static int executable(const char *path)
{
	struct stat st;

	if (stat(path, &st) < 0)
		return -errno;
	if (!S_ISREG(st.st_mode) || access(path, X_OK) < 0)
		return -EACCES;
	return 0;
}

/* Search for the command like execvp(3). 0; -ENOENT, -EACCES. */
static int find_command(const char *name)
{
	const char *path = getenv("PATH");
	int rc = -ENOENT;

	if (strchr(name, '/') != NULL)
		return executable(name);
	char *all = xstrdup(path != NULL ? path : "/bin:/usr/bin");
	char *rest = all, *dir;
	while (rc != 0 && (dir = strsep(&rest, ":")) != NULL) {
		char *file = xasprintf("%s/%s", dir[0] ? dir : ".", name);
		int got = executable(file);
		if (got == 0 || got == -EACCES)
			rc = got;
		free(file);
	}
	free(all);
	return rc;
}

int proc_cannot_run(const char *verb, const char *name, int rc)
{
	cli_refused(verb, name, rc, "");
	return rc == -ENOENT ? PROC_NOT_FOUND : PROC_NOT_EXECUTABLE;
}

int proc_check_command(const char *verb, const char *name)
{
	int rc = find_command(name);

	return rc == 0 ? 0 : proc_cannot_run(verb, name, rc);
}

/* ---- Descendants ---- */

struct process {
	pid_t pid, parent;
	bool is_ours;
};

struct processes {
	struct process *all; /* ordered by pid, as in /proc */
	size_t n;
};

pid_t proc_parent(const char *pid)
{
	char *path = xasprintf("/proc/%s/stat", pid), state = 'Z';
	struct text stat = {0};
	int parent = 0;

	cli_read_file(-1, path, &stat);
	const char *behind_name = strrchr(stat.base, ')');
	if (behind_name == NULL ||
	    sscanf(behind_name, ") %c %d", &state, &parent) != 2 ||
	    state == 'Z')
		parent = 0;
	text_finish(&stat);
	free(path);
	return parent;
}

static void list_processes(struct processes *l)
{
	DIR *d = opendir("/proc");
	const struct dirent *e;

	*l = (struct processes){0};
	while (d != NULL && (e = readdir(d)) != NULL) {
		pid_t parent = isdigit((unsigned char)e->d_name[0])
				       ? proc_parent(e->d_name)
				       : 0;
		if (parent == 0)
			continue;
		l->all = xrealloc(l->all, (l->n + 1) * sizeof(*l->all));
		l->all[l->n++] = (struct process){atoi(e->d_name), parent,
						  parent == getpid()};
	}
	if (d != NULL)
		closedir(d);
}

static int by_pid(const void *a, const void *b)
{
	const struct process *x = a, *y = b;

	return (x->pid > y->pid) - (x->pid < y->pid);
}

/* Mark the processes whose parent is marked. Returns whether any was found. */
static bool mark_children(struct processes *l)
{
	bool found = false;

	for (size_t i = 0; i < l->n; i++) {
		struct process parent = {.pid = l->all[i].parent}, *p;
		if (l->all[i].is_ours)
			continue;
		p = bsearch(&parent, l->all, l->n, sizeof(parent), by_pid);
		if (p != NULL && p->is_ours)
			l->all[i].is_ours = found = true;
	}
	return found;
}

/* Send signo to all descendants. Returns their number. */
static size_t signal_all(int signo)
{
	struct processes l;
	size_t n = 0;

	list_processes(&l);
	while (mark_children(&l))
		continue;
	for (size_t i = 0; i < l.n; i++)
		if (l.all[i].is_ours && kill(l.all[i].pid, signo) == 0)
			n++;
	free(l.all);
	return n;
}

void proc_signal(const struct proc *p, int signo)
{
	if (p->is_group)
		kill(-p->pid, signo);
	else
		signal_all(signo);
}

bool proc_has_ended(const struct proc *p)
{
	siginfo_t info = {0};

	return waitid(P_PID, (id_t)p->pid, &info, WEXITED | WNOHANG | WNOWAIT) <
		       0 ||
	       info.si_pid != 0;
}

bool proc_is_gone(const struct proc *p)
{
	if (!p->reaped)
		return false;
	return p->is_group ? kill(-p->pid, 0) < 0 && errno == ESRCH
			   : signal_all(0) == 0;
}

/* Reap what has ended. Returns whether there are descendants: the orphans among
 * them are our children, as we are a subreaper. */
static bool has_descendants(void)
{
	pid_t ended;

	while ((ended = waitpid(-1, NULL, WNOHANG)) > 0)
		continue;
	return ended == 0;
}

void proc_end_all(void)
{
	uint64_t end = boot_ms() + PROC_GRACE_MS;

	while (has_descendants() && signal_all(SIGKILL) > 0 && boot_ms() < end)
		poll(NULL, 0, 10);
}

int proc_exit_status(int status)
{
	return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

int proc_listen_to_children(void)
{
	sigset_t set;

	sigemptyset(&set);
	sigaddset(&set, SIGCHLD);
	int fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
	return fd < 0 ? -errno : fd;
}

void proc_hear_children(int fd)
{
	struct signalfd_siginfo info;

	while (read(fd, &info, sizeof(info)) == sizeof(info))
		continue;
}

/* ---- Other processes ---- */

/* Return the value of NAME in a list of NAME=VALUE entries, each terminated by
 * a NUL; NULL if it is missing. */
static const char *value_in(const struct text *list, const char *name)
{
	size_t n = strlen(name);

	for (size_t at = 0; at < list->len; at += strlen(list->base + at) + 1)
		if (strncmp(list->base + at, name, n) == 0 &&
		    list->base[at + n] == '=')
			return list->base + at + n + 1;
	return NULL;
}

void proc_find_values(const char *name, const char *if_name,
		      const char *if_value, struct text *out)
{
	DIR *d = opendir("/proc");
	const struct dirent *e;

	while (d != NULL && (e = readdir(d)) != NULL) {
		struct text environment = {0};
		struct stat st;
		if (!isdigit((unsigned char)e->d_name[0]) ||
		    fstatat(dirfd(d), e->d_name, &st, 0) < 0 ||
		    st.st_uid != geteuid())
			continue;
		char *path = xasprintf("%s/environ", e->d_name);
		cli_read_file(dirfd(d), path, &environment);
		const char *value = value_in(&environment, name);
		const char *other = value_in(&environment, if_name);
		if (value != NULL && other != NULL &&
		    strcmp(other, if_value) == 0)
			text_add(out, value, strlen(value) + 1);
		text_finish(&environment);
		free(path);
	}
	if (d != NULL)
		closedir(d);
}

/* ---- The guard and its worker ---- */

static void block_signals(sigset_t *set)
{
	struct sigaction hup;

	sigemptyset(set);
	sigaddset(set, SIGTERM);
	sigaddset(set, SIGINT);
	sigaddset(set, SIGCHLD);
	sigaddset(set, SIGPIPE); /* from writing to a worker that has ended */
	if (sigaction(SIGHUP, NULL, &hup) == 0 && hup.sa_handler != SIG_IGN)
		sigaddset(set, SIGHUP); /* nohup ignores it */
	sigprocmask(SIG_BLOCK, set, NULL);
}

/* Was the signal sent to our whole process group? The kernel sends those of a
 * terminal to all of it. But when the terminal is closed, it first tells the
 * leader of the session alone. */
static bool is_for_group(const siginfo_t *info)
{
	return info->si_code == SI_KERNEL &&
	       !(info->si_signo == SIGHUP && getsid(0) == getpid());
}

/* Forward the signals that ask us to end until the worker has ended. Returns
 * its wait status. */
static int watch(pid_t worker, int tell, const sigset_t *set)
{
	siginfo_t info;
	int status;

	for (;;) {
		int signo = sigwaitinfo(set, &info);
		if (waitpid(worker, &status, WNOHANG) == worker)
			return status;
		if (signo < 0 || signo == SIGCHLD || signo == SIGPIPE)
			continue;
		unsigned char byte =
			(unsigned char)(signo | (is_for_group(&info)
							 ? PROC_FROM_TERMINAL
							 : 0));
		if (write(tell, &byte, 1) < 0)
			continue; /* the worker is ending */
	}
}

/* The worker has ended with this wait status. If it was killed, end what it has
 * left behind. Returns the exit status. */
static int clear_up(const char *verb, int status)
{
	if (!WIFEXITED(status)) {
		proc_end_all(); /* first, because writing may block */
		cli_say(verb,
			"the process that did the work was ended by signal %d; "
			"its commands are stopped",
			WTERMSIG(status));
	}
	return proc_exit_status(status);
}

int proc_guard(const char *verb, int (*run)(void *data, int asked), void *data)
{
	sigset_t set;
	int fds[2];

	if (pipe2(fds, O_CLOEXEC) < 0)
		return cli_status_of(-errno);
	block_signals(&set);
	prctl(PR_SET_CHILD_SUBREAPER, 1);
	fflush(NULL);
	pid_t worker = fork();
	if (worker < 0)
		return cli_status_of(-errno);
	if (worker == 0) {
		close(fds[1]);
		prctl(PR_SET_CHILD_SUBREAPER, 1); /* it is not inherited */
		exit(run(data, fds[0]));
	}
	close(fds[0]);
	sdnotify("READY=1");
	return clear_up(verb, watch(worker, fds[1], &set));
}

void proc_add_keeper(const char *verb)
{
	int status;

	fflush(NULL);
	pid_t worker = fork();
	if (worker < 0)
		exit(cli_status_of(-errno));
	if (worker == 0) {
		prctl(PR_SET_CHILD_SUBREAPER, 1);
		return;
	}
	/* A group of our own would not do. With a parent in another group of
	 * its session, the verb's group would never count as orphaned, and
	 * could stay stopped for ever after its shell has ended. */
	setsid();
	while (waitpid(worker, &status, 0) < 0)
		if (errno != EINTR)
			exit(cli_status_of(-errno));
	exit(clear_up(verb, status));
}
