/* SPDX-License-Identifier: MIT */
/* tail: the events of a topic as they arrive, each once.
 *
 * The daemon appends events to the log events/T. A full log becomes events/T.1,
 * and a new one begins. Inode numbers and positions stay valid when the daemon
 * is replaced, and a later log has a higher number. So the log and the position
 * behind the last printed event say what comes next, whatever happened
 * meanwhile:
 *
 *	it is T      the rest of T
 *	it is T.1    the rest of T.1, then T
 *	neither      T.1 and T, both new; logs between them may be gone
 *
 * Nothing is kept open between two looks, as that would keep the mount busy. */
#include "fs/cli/verb.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/outage.h"
#include "gossip/base/fd.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"
#include "gossip/gossip.h"

#define LOOK_MS	  1000 /* look again, whatever was heard */
#define RETURN_MS 100  /* is the next daemon there? */

static unsigned n_last;

static const struct cli_option options[] = {
	{"lines", 'n', .value = "N", .number = &n_last, .most = 999999999,
	 .help = "print the last N events first (default: 0)"},
	{0}};

struct log {
	int fd; /* -1: there is none */
	ino_t number;
};

struct tail {
	const char *verb, *topic;
	const char *mount;
	char *dir;	      /* events/ */
	struct outage outage; /* while is_waiting */
	bool has_begun, is_waiting;
	ino_t log; /* number of the log with the last printed event; 0: none */
	off_t at;  /* the end of that event */
};

/* ---- The two logs ---- */

static int open_log(int dir, const char *name, struct log *out)
{
	struct stat st;

	out->fd = openat(dir, name, O_RDONLY | O_CLOEXEC);
	if (out->fd < 0)
		return -errno;
	if (fstat(out->fd, &st) == 0) {
		out->number = st.st_ino;
		return 0;
	}
	int rc = -errno;
	close(out->fd);
	out->fd = -1;
	return rc;
}

/* Open T and T.1 as they are at one instant: try again if the log was rotated
 * in between. T.1 may be missing. 0; else a negative errno, and nothing is
 * open. */
static int open_both(int dir, const char *topic, struct log *now,
		     struct log *former)
{
	char *former_name = xasprintf("%s.1", topic);
	struct stat st = {0};
	int rc;

	do {
		fd_close(&former->fd);
		fd_close(&now->fd);
		rc = open_log(dir, topic, now);
		if (rc == 0)
			rc = open_log(dir, former_name, former);
		/* 1.0.0 made topics for which T.1 is too long a name. */
		if ((rc == -ENOENT || rc == -ENAMETOOLONG) && now->fd >= 0)
			rc = 0;
		if (rc == 0 && fstatat(dir, topic, &st, 0) < 0)
			rc = -errno;
	} while (rc == 0 && st.st_ino != now->number);
	free(former_name);
	if (rc != 0) {
		fd_close(&former->fd);
		fd_close(&now->fd);
	}
	return rc;
}

/* ---- Printing ---- */

/* Print the events of the log from position at on. */
static int print_log(struct tail *t, const struct log *log, off_t at)
{
	char room[1 << 16]; /* longer than any event */
	ssize_t n;

	t->log = log->number;
	t->at = at;
	while ((n = pread(log->fd, room, sizeof(room), t->at)) > 0) {
		const char *end = memrchr(room, '\n', (size_t)n);

		n = end != NULL ? end + 1 - room : 0;
		if (n == 0)
			return 0;
		cli_put(t->verb, room, (size_t)n);
		t->at += n;
	}
	return n < 0 ? -errno : 0;
}

/* Print what has come since. */
static int print_new(struct tail *t, const struct log *now,
		     const struct log *former)
{
	int rc = 0;

	if (t->log == now->number)
		return print_log(t, now, t->at);
	if (former->fd >= 0 && former->number == t->log) {
		rc = print_log(t, former, t->at);
	} else if (former->fd >= 0 && former->number < now->number) {
		if (t->log != 0)
			cli_say(t->verb,
				"'%s': some events may be missing, because "
				"more arrived than the topic keeps "
				"(user.ring.retain)",
				t->topic);
		rc = print_log(t, former, 0);
	} else if (t->log != 0 && strlen(t->topic) > GOSSIP_TOPIC_MAX) {
		cli_say(t->verb,
			"'%s': some events may be missing, because the name "
			"is longer than %d bytes",
			t->topic, GOSSIP_TOPIC_MAX);
	} /* else T.1 is from before this node was a member */
	return rc == 0 ? print_log(t, now, 0) : rc;
}

/* Find where the last *n events of the log begin. Subtracts their number. */
static int find_last(const struct log *log, unsigned *n, off_t *at)
{
	struct text text = {0};
	int rc = cli_read_fd(log->fd, &text);
	size_t start = text.len;

	for (; start > 0 && *n > 0; --*n) {
		const char *end = memrchr(text.base, '\n', start - 1);

		start = end != NULL ? (size_t)(end + 1 - text.base) : 0;
	}
	*at = (off_t)start;
	text_finish(&text);
	return rc;
}

/* Go to where the last n_last events begin, or to the end. */
static int begin(struct tail *t, const struct log *now,
		 const struct log *former)
{
	unsigned n = n_last;
	int rc = find_last(now, &n, &t->at);

	t->log = now->number;
	if (rc == 0 && n > 0 && former->fd >= 0) {
		rc = find_last(former, &n, &t->at);
		t->log = former->number;
	}
	return rc;
}

/* Print what is new. 0 or a negative errno; -ENOTCONN: there is no daemon. */
static int look(struct tail *t)
{
	struct log now = {.fd = -1}, former = {.fd = -1};
	int dir = open(t->dir, O_PATH | O_DIRECTORY | O_CLOEXEC);

	if (dir < 0)
		return errno == ENOENT ? -ENOTCONN : -errno;
	int rc = open_both(dir, t->topic, &now, &former);
	if (rc == 0 && !t->has_begun)
		rc = begin(t, &now, &former);
	/* If there is no such topic yet, all of its events will be new. */
	t->has_begun |= rc == 0 || rc == -ENOENT;
	if (rc == 0)
		rc = print_new(t, &now, &former);
	fd_close(&former.fd);
	fd_close(&now.fd);
	close(dir);
	return rc == -ENOENT ? 0 : rc;
}

/* ---- Waiting ---- */

/* A daemon that was restarted with --no-wait answers EAGAIN until it is ready. */
static bool is_gone(const struct tail *t, int rc)
{
	return rc == -ENOTCONN || rc == -ECONNABORTED ||
	       (rc == -EAGAIN && t->has_begun);
}

/* Return whether to go on after a look with the result rc. Events would be missed after an
 * exit, so wait for as long as the mount is there. */
static bool goes_on(struct tail *t, int rc)
{
	if (is_gone(t, rc) && !t->is_waiting) {
		cli_say(t->verb, OUTAGE_TEXT);
		t->outage = outage_begin(t->verb, t->mount);
		t->outage.limit_ms = OUTAGE_NEVER;
		t->outage.unmounted_limit_ms = OUTAGE_LIMIT_MS;
	}
	t->is_waiting = is_gone(t, rc);
	return t->is_waiting ? !outage_is_too_long(&t->outage) : rc == 0;
}

/* Wait for an event, at most ms. Returns false if nobody reads our output any
 * more: a pipe without a reader always reports POLLERR. */
static bool wait_news(int inotify, int ms)
{
	struct pollfd p[] = {{.fd = inotify, .events = POLLIN},
			     {.fd = STDOUT_FILENO}};
	char room[4096];

	poll(p, 2, ms);
	while (read(inotify, room, sizeof(room)) > 0)
		; /* every event means: look again */
	return p[1].revents == 0;
}

static void on_end(int signo)
{
	(void)signo;
	_exit(EX_OK);
}

static int run(struct cli *c)
{
	struct tail t = {.verb = c->verb,
			 .topic = c->args[0],
			 .mount = c->m.dir,
			 .dir = xasprintf("%s/events", c->m.dir)};
	int inotify = inotify_init1(IN_CLOEXEC | IN_NONBLOCK), rc;
	bool has_failed;

	cli_mount_leave(&c->m);
	signal(SIGTERM, on_end);
	signal(SIGPIPE, on_end);
	do {
		/* A new mount needs a new watch; for a mount that has one, this
		 * changes nothing. If it fails, we look again after a while. */
		inotify_add_watch(inotify, t.dir, IN_MODIFY | IN_CREATE);
		rc = look(&t);
		/* A lookup may have waited through a restart, which ended the open logs. */
		if (rc == -EIO || rc == -ESTALE)
			rc = look(&t);
		has_failed = !goes_on(&t, rc);
	} while (!has_failed &&
		 wait_news(inotify, rc == 0 ? LOOK_MS : RETURN_MS));
	free(t.dir);
	close(inotify);
	if (!has_failed)
		return EX_OK;
	return t.is_waiting ? EX_UNAVAILABLE
			    : cli_refused(c->verb, t.topic, rc, "");
}

static void check(const struct cli *c)
{
	cli_check_key(c->verb, c->args[0]);
}

const struct cli_verb verb_tail = {
	.name = "tail",
	.summary = "print the events of a topic as they arrive",
	.usage = "[OPTION]... TOPIC",
	.about = "Print each new event in events/TOPIC as one line, until the "
		 "command is stopped. Each event is printed exactly once, even "
		 "if the log is rotated or the daemon is replaced; 'tail -F' "
		 "would print old events again. While there is no daemon, the "
		 "command waits for the next one; for 5 minutes if the mount "
		 "is gone too.",
	.options = options,
	.status = "0 the command was stopped by TERM, or its output was closed",
	.examples = {"ringfs tail deploy | while read -r b; do deploy "
		     "\"$b\"; done",
		     "ringfs tail -n 10 deploy",
		     "timeout 60 ringfs tail -m /srv/ring deploy"},
	.ring = CLI_ANY_RING,
	.least = 1,
	.most = 1,
	.what = "the topic",
	.check = check,
	.run = run,
};
