/* SPDX-License-Identifier: MIT */
/* call: send stdin as a request to the node that holds a key, and print the
 * answer.
 *
 * Request and answer may overlap in time, so a child sends while this process
 * reads. */
#include "fs/cli/ctl.h"
#include "fs/cli/run/gather.h"
#include "fs/cli/nodes.h"
#include "fs/cli/proc.h"
#include "fs/cli/verb.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/text/item.h"
#include "gossip/base/util.h"

#define KEPT_MIB_MAX 64 /* of a request that has to be kept in memory */

static bool all;
static uint64_t timeout_ms;

static const struct cli_option options[] = {
	{"all", .flag = &all,
	 .help = "send the request to all nodes that serve CMD, at the same "
		 "time, and print each line of the answers after the name of "
		 "its node"},
	CLI_TIMEOUT_MS(&timeout_ms, "with --all: wait at most TIME for each "
				    "answer, up to 1d (default: no limit)"),
	{0}};

static char room[128 << 10];

/* Return whether a read or write that has failed must be repeated. ETIMEDOUT means only
 * that the kernel's request timeout is near: the conversation goes on. */
static bool must_repeat(void)
{
	return errno == EINTR || errno == ETIMEDOUT;
}

static bool send_bytes(int fd, size_t n)
{
	for (size_t at = 0; at < n;) {
		ssize_t more = write(fd, room + at, n - at);

		if (more < 0 && !must_repeat())
			return false;
		at += more > 0 ? (size_t)more : 0;
	}
	return true;
}

/* Runs in the child. If the child is killed before the end, the fsync is
 * missing, and the handler sees an incomplete request, which does not count as
 * one. */
static _Noreturn void send_request(const char *verb, int fd)
{
	ssize_t n;

	while ((n = read(STDIN_FILENO, room, sizeof(room))) > 0)
		if (!send_bytes(fd, (size_t)n))
			_exit(0); /* the reader is told why */
	if (n < 0) {
		cli_say(verb, "standard input: %s", strerror(errno));
		kill(getppid(), SIGTERM);
		_exit(1);
	}
	fsync(fd);
	_exit(0);
}

/* 0 or a negative errno. */
static int receive_answer(const char *verb, int fd)
{
	ssize_t n;

	while ((n = read(fd, room, sizeof(room))) != 0)
		if (n > 0)
			cli_put(verb, room, (size_t)n);
		else if (!must_repeat())
			return -errno;
	return 0;
}

static const char *hint_of(int rc)
{
	switch (rc) {
	case -EOPNOTSUPP:
		return " (nobody serves this command there)";
	case -EIO:
		return " (the handler has failed)";
	case -ECONNRESET:
		return " (the handler is gone; the request may have been "
		       "carried out)";
	default:
		return "";
	}
}

/* The name .NAME stands for a member. */
static bool is_member(const char *key)
{
	return key[0] == '.' && cli_key_flaw(key + 1) == NULL;
}

/* Open the request. Users who may not write can send an empty one. Returns a
 * descriptor or a negative errno. */
static int open_request(const struct cli *c, const char *key)
{
	char name[ITEM_NAME_SIZE];
	const int flags = O_APPEND | O_CLOEXEC;
	char *path = xasprintf("call/%s/%s", c->args[0],
			       is_member(key) ? key : item_name(key, name));
	int fd = openat(c->m.keys_fd, path, O_RDWR | flags);
	int rc = fd < 0 ? -errno : fd;

	if (rc == -EACCES && read(STDIN_FILENO, room, 1) == 0) {
		fd = openat(c->m.keys_fd, path, O_RDONLY | flags);
		rc = fd < 0 ? -errno : fd;
	}
	free(path);
	return rc;
}

/* Returns 0 or a negative errno. */
static int ask(const struct cli *c, const char *key)
{
	int fd = open_request(c, key);
	int rc = fd < 0 ? fd : 0;
	pid_t sender = rc == 0 ? proc_fork() : 0;

	if (rc == 0 && sender == 0)
		send_request(c->verb, fd);
	if (rc == 0)
		rc = sender < 0 ? sender : receive_answer(c->verb, fd);
	if (sender > 0) {
		kill(sender, SIGKILL); /* nobody reads what it still sends */
		waitpid(sender, NULL, 0);
	}
	return rc;
}

/* Returns the exit status. */
static int say_end(const struct cli *c, const char *whom, int rc)
{
	if (rc == 0)
		return EX_OK;
	const char *hint = hint_of(rc);
	int status = hint[0] != '\0' ? cli_refused(c->verb, whom, rc, hint)
				     : ctl_refused(&c->m, c->verb, whom, rc);

	if (rc == -EOPNOTSUPP)
		return EX_UNAVAILABLE;
	return rc == -EIO ? 1 : status;
}

/* ---- Asking all nodes ---- */

static int ask_node(const struct cli *c, const char *name)
{
	char *key = xasprintf(".%s", name);
	int rc = ask(c, key);

	free(key);
	return rc == -EOPNOTSUPP ? GATHER_NOBODY : say_end(c, name, rc);
}

/* Open stdin anew, if it is a file that is to be read from its beginning.
 * Returns a descriptor, or -1. */
static int reopen_stdin(void)
{
	struct stat st;

	if (fstat(STDIN_FILENO, &st) < 0 || !S_ISREG(st.st_mode) ||
	    st.st_size == 0 || lseek(STDIN_FILENO, 0, SEEK_CUR) != 0)
		return -1;
	return open("/proc/self/fd/0", O_RDONLY | O_CLOEXEC);
}

/* Get stdin as a file that every child can read. If stdin is a terminal, the
 * request is empty. 0 or a negative errno. */
static int keep_request(int *out)
{
	size_t kept = 0;
	ssize_t n = 0;

	*out = reopen_stdin();
	if (*out >= 0)
		return 0;
	*out = memfd_create("request", MFD_CLOEXEC);
	int rc = *out < 0 ? -errno : 0;
	while (rc == 0 && !isatty(STDIN_FILENO) &&
	       (n = read(STDIN_FILENO, room, sizeof(room))) != 0) {
		if (n < 0)
			return -errno;
		kept += (size_t)n;
		rc = kept > KEPT_MIB_MAX << 20
			     ? -EFBIG
			     : write_all(*out, room, (size_t)n);
	}
	return rc;
}

static int ask_all(const struct cli *c)
{
	json_t *document, *node;
	size_t i, n = 0;
	int request;
	int status = nodes_ask(c->verb, &c->m, &document);

	if (status != EX_OK)
		return status;
	json_t *nodes = json_object_get(document, "nodes");
	char **names = xcalloc(json_array_size(nodes) + 1, sizeof(*names));

	json_array_foreach(nodes, i, node)
	{
		if (strcmp(nodes_word(node, "state"), "left") != 0 &&
		    strcmp(nodes_state(node), "retired") != 0)
			names[n++] = nodes_name(node);
	}
	int rc = keep_request(&request);
	if (rc != 0)
		status = cli_refused(
			c->verb, "standard input", rc,
			rc == -EFBIG ? " (with --all, a request has at most 64 "
				       "MiB, unless it is a file)"
				     : "");
	else
		status = gather(c, (const char *const *)names, n, request,
				timeout_ms, ask_node);
	if (status == GATHER_NOBODY)
		status = say_end(c, c->args[0], -EOPNOTSUPP);
	while (n > 0)
		free(names[--n]);
	free(names);
	json_decref(document);
	return status;
}

/* ---- Asking for a key ---- */

/* A key of a queue has no node to answer for it: say why. Returns the exit
 * status. */
static int say_unreached(const struct cli *c, const char *key)
{
	struct text state = {0};
	/* Another node may have added the key a moment ago. */
	int rc = cli_catch_up(c->m.dir);
	int status = EX_TEMPFAIL;

	if (rc == 0)
		rc = cli_read_fact(c->m.keys_fd, key, "state", &state);
	if (rc == -ENOENT)
		status = cli_refused(
			c->verb, key, rc,
			" (there is no such key, or it has expired)");
	else if (rc < 0 || strcmp(state.base, "held") == 0 ||
		 strcmp(state.base, "releasing") == 0)
		cli_refused(c->verb, key, -EHOSTUNREACH,
			    " (its node cannot be reached)");
	else
		cli_say(c->verb, "'%s': no node runs this key: it is %s", key,
			state.base);
	text_finish(&state);
	return status;
}

static int run(struct cli *c)
{
	if (all)
		return ask_all(c);
	const char *key = c->args[1];
	int rc = ask(c, key);

	if (rc == -EHOSTUNREACH && c->m.queue != NULL && !is_member(key))
		return say_unreached(c, key);
	return say_end(c, key, rc);
}

static void check(const struct cli *c)
{
	cli_check_key(c->verb, c->args[0]);
	if (all && c->n > 1)
		cli_usage(c->verb, "--all and a key cannot be combined");
	if (!all && c->n < 2)
		cli_usage(c->verb, "the key is missing");
	if (!all && timeout_ms != 0)
		cli_usage(c->verb, "--timeout can only be used with --all; "
				   "otherwise use timeout(1)");
	if (!all)
		cli_check_item(c->verb, c->args[1]);
}

const struct cli_verb verb_call = {
	.name = "call",
	.summary = "send a request to the node that holds a key",
	.usage = "[OPTION]... CMD K\n--all [OPTION]... CMD",
	.about = "Send standard input as a request to CMD, and print the "
		 "answer. The request goes to the node that holds K, or to K's "
		 "ring owner if nobody holds it. There it is handled by the "
		 "program that 'ringfs serve CMD' runs. In a queue, only the "
		 "node that runs K answers for it.\n"
		 "The request and the answer can have any length, and can be "
		 "sent at the same time. With --all, a request that is not a "
		 "file has at most 64 MiB. To ask the member NAME, whatever it "
		 "holds, use .NAME as K.",
	.options = options,
	.status =
		"(for several nodes, the highest) 0 success; 1 the handler "
		"failed, or the queue has no such key; 69 nobody serves CMD on "
		"that node; 75 the node cannot be reached, no node runs the "
		"queue's key, or the handler ended before it had "
		"answered; 124 there was no answer in time",
	.examples = {"ringfs call thumb photo-7 < photo-7.jpg > small.png",
		     "ringfs call -Q parts offset 17 < /dev/null",
		     "ringfs call --all --timeout 5 uptime"},
	.ring = CLI_ANY_RING,
	.queue = CLI_QUEUE_EXISTS,
	.arguments = CLI_WORDS,
	.least = 1,
	.most = 2,
	.what = "the command",
	.check = check,
	.timeout_ms = &timeout_ms,
	.run = run,
};
