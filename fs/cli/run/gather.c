/* SPDX-License-Identifier: MIT */
#include "fs/cli/run/gather.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/proc.h"
#include "fs/cli/verb.h"
#include "gossip/base/fd.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

enum {
	LINE_MAX_BYTES = 64 << 10
}; /* longer lines are split */

struct asked {
	const char *name;
	pid_t pid;
	struct text line; /* received but not printed yet */
	bool has_said;
};

/* ---- The child process ---- */

/* Each child opens the request anew, so that each reads it from the
 * beginning. */
static bool open_request(int request)
{
	char path[64];

	snprintf(path, sizeof(path), "/proc/self/fd/%d", request);
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	return fd >= 0 && dup2(fd, STDIN_FILENO) == STDIN_FILENO;
}

/* Returns the read end of the child's stdout, or a negative errno. */
static int start(struct asked *a, const struct cli *c, int request,
		 int (*ask)(const struct cli *c, const char *name))
{
	int fds[2];

	if (pipe2(fds, O_CLOEXEC) < 0)
		return -errno;
	a->pid = proc_fork();
	if (a->pid == 0) {
		if (!open_request(request) || dup2(fds[1], STDOUT_FILENO) < 0)
			_exit(EX_OSERR);
		_exit(ask(c, a->name));
	}
	int rc = a->pid < 0 ? a->pid : fds[0];
	close(fds[1]);
	if (rc < 0)
		close(fds[0]);
	return rc;
}

/* ---- Answers ---- */

static void print_line(struct asked *a, const char *bytes, size_t n)
{
	cli_print_name(a->name, strlen(a->name));
	fputs(": ", stdout);
	fwrite(bytes, 1, n, stdout);
	putchar('\n');
	a->has_said = true;
}

static void print_lines(struct asked *a)
{
	char *at = a->line.base, *end = at + a->line.len, *eol;

	while (at < end && (eol = memchr(at, '\n', (size_t)(end - at)))) {
		print_line(a, at, (size_t)(eol - at));
		at = eol + 1;
	}
	if (end - at > LINE_MAX_BYTES) {
		print_line(a, at, (size_t)(end - at));
		at = end;
	}
	a->line.len = (size_t)(end - at);
	memmove(a->line.base, at, a->line.len);
	fflush(stdout);
}

/* Returns false at the end of the answer. */
static bool hear(struct asked *a, int fd)
{
	char bytes[16 << 10];
	ssize_t n = read(fd, bytes, sizeof(bytes));

	if (n > 0) {
		text_add(&a->line, bytes, (size_t)n);
		print_lines(a);
	}
	return n > 0 || (n < 0 && errno == EINTR);
}

/* Returns the child's exit status. If a child succeeds without any output, an
 * empty line is printed for it. */
static int end(struct asked *a)
{
	int status;

	while (waitpid(a->pid, &status, 0) < 0 && errno == EINTR)
		continue;
	if (a->line.len > 0 || (!a->has_said && status == 0))
		print_line(a, a->line.len > 0 ? a->line.base : "", a->line.len);
	fflush(stdout);
	text_finish(&a->line);
	return proc_exit_status(status);
}

/* ---- All children ---- */

struct gathering {
	const struct cli *c;
	struct asked *asked;
	struct pollfd *polls; /* the stdout of each child; -1: it has ended */
	size_t n, n_left, n_nobody;
	uint64_t timeout_ms;
	int worst;
};

static void note(struct gathering *g, size_t i, int status)
{
	fd_close(&g->polls[i].fd);
	g->n_left--;
	if (status == GATHER_NOBODY)
		g->n_nobody++;
	else if (status > g->worst)
		g->worst = status;
}

static void hear_all(struct gathering *g)
{
	for (size_t i = 0; i < g->n; i++) {
		const struct pollfd *p = &g->polls[i];

		if (p->fd >= 0 && p->revents != 0 && !hear(&g->asked[i], p->fd))
			note(g, i, end(&g->asked[i]));
	}
}

static void end_late(struct gathering *g)
{
	for (size_t i = 0; i < g->n; i++) {
		if (g->polls[i].fd < 0)
			continue;
		kill(g->asked[i].pid, SIGKILL);
		end(&g->asked[i]);
		cli_say(g->c->verb, "'%s': no answer in %g s", g->asked[i].name,
			(double)g->timeout_ms / SECOND_MS);
		note(g, i, CLI_LATE);
	}
}

static int ms_until(uint64_t until_ms)
{
	uint64_t now_ms = boot_ms();

	if (until_ms == 0)
		return -1;
	return until_ms > now_ms ? (int)(until_ms - now_ms) : 0;
}

int gather(const struct cli *c, const char *const *names, size_t n, int request,
	   uint64_t timeout_ms,
	   int (*ask)(const struct cli *c, const char *name))
{
	struct gathering g = {
		.c = c, .n = n, .n_left = n, .timeout_ms = timeout_ms};
	uint64_t until_ms = timeout_ms == 0 ? 0 : boot_ms() + timeout_ms;

	g.asked = xcalloc(n, sizeof(*g.asked));
	g.polls = xcalloc(n, sizeof(*g.polls));
	for (size_t i = 0; i < n; i++) {
		g.asked[i].name = names[i];
		int fd = start(&g.asked[i], c, request, ask);

		g.polls[i] = (struct pollfd){.fd = fd, .events = POLLIN};
		if (fd < 0)
			note(&g, i, cli_refused(c->verb, names[i], fd, ""));
	}
	while (g.n_left > 0) {
		int ready = poll(g.polls, n, ms_until(until_ms));

		if (ready > 0)
			hear_all(&g);
		else if (ready == 0)
			end_late(&g);
	}
	free(g.polls);
	free(g.asked);
	return g.n_nobody == n ? GATHER_NOBODY : g.worst;
}
