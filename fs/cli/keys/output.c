/* SPDX-License-Identifier: MIT */
/* output: print what the command of a key has printed. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/fetch.h"
#include "fs/cli/outage.h"
#include "fs/cli/verb.h"
#include "fs/cli/scope.h"
#include "fs/text/item.h"
#include "gossip/base/util.h"

#define POLL_MS 200 /* the interval at which workers send output */
/* How long -f waits for another node, or for the mount, to come back. */
#define OUTAGE_WAIT_MS 30000

static bool follows, wants_stderr;
static unsigned attempt;

static const struct cli_option options[] = {
	{"follow", 'f', .flag = &follows,
	 .help = "wait for the attempt to start, and follow its output until "
		 "it ends"},
	{"stderr", .flag = &wants_stderr,
	 .help = "print the standard error, not the standard output"},
	{"attempt", .value = "N", .number = &attempt, .least = 1,
	 .most = INT32_MAX,
	 .help = "the Nth attempt of the key's history (default: the latest)"},
	{0}};

/* Print the output that has arrived since the last call. Reopen the file each
 * time, so that it does not keep the mount busy, and a restarted daemon is
 * found. */
static int print_new_output(const struct cli *c, struct fetch *f)
{
	int fd = fetch_open(c->m.dir), rc = fd;

	while (rc >= 0) {
		rc = fetch_next(fd, &f, 1);
		cli_put(c->verb, f->bytes.base, f->bytes.len);
		f->bytes.len = 0;
		if (f->cursor.is_at_end)
			break;
	}
	if (fd >= 0)
		close(fd);
	return rc;
}

/* Return the number of the attempt that runs or comes next; 0 if the key is
 * parked, done or gone. */
static unsigned next_attempt(const struct cli *c, const struct fetch *f)
{
	char *path =
		xasprintf("%s/keys/%s", c->m.keys_dir, f->cursor.query.key);
	struct text state = {0}, next = {0};
	unsigned n = 0;

	/* Read the state last, because a key that ends meanwhile counts one more. */
	if (cli_read_xattr(-1, path, "attempt", &next) == 0 &&
	    cli_read_xattr(-1, path, "state", &state) == 0 &&
	    strcmp(state.base, "parked") != 0 &&
	    strcmp(state.base, "done") != 0)
		n = (unsigned)strtoul(next.base, NULL, 10);
	text_finish(&next);
	text_finish(&state);
	free(path);
	return n;
}

/* Return whether the requested attempt is running or may still start. */
static bool is_attempt_pending(const struct cli *c, const struct fetch *f)
{
	unsigned next = next_attempt(c, f);

	return next != 0 && (attempt == 0 || attempt >= next);
}

static bool is_once_key(const struct cli *c)
{
	int dir = open(c->m.keys_dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	struct text once = {0};
	bool is =
		dir >= 0 && cli_read_fact(dir, c->args[0], "once", &once) == 0;

	if (dir >= 0)
		close(dir);
	text_finish(&once);
	return is;
}

/* Wait for the next daemon, or exit. */
static void outlast_restart(const struct cli *c, struct pollfd reader)
{
	struct outage o = outage_begin(c->verb, c->m.dir);

	cli_say(c->verb, OUTAGE_TEXT);
	o.unmounted_limit_ms = OUTAGE_WAIT_MS;
	int rc = outage_wait(&o, OUTAGE_NEVER, reader);

	if (rc != 0)
		exit(rc == -EINTR ? EX_OK : EX_UNAVAILABLE);
}

static int follow_output(const struct cli *c, struct fetch *f)
{
	/* A pipe without a reader always reports POLLERR. */
	struct pollfd reader = {.fd = STDOUT_FILENO};
	uint64_t until_ms = 0;

	for (;;) {
		bool may_begin = f->cursor.query.name.id == 0 &&
				 is_attempt_pending(c, f);
		int rc = print_new_output(c, f);
		enum output_state state = f->cursor.state;
		bool is_down = until_ms != 0 && outage_explains(c->m.dir, rc);

		if (is_down)
			outlast_restart(c, reader);
		if (is_down ||
		    (rc == 0 && (state == OUTPUT_RUNNING ||
				 (state == OUTPUT_NO_ATTEMPT && may_begin))))
			until_ms = boot_ms() + OUTAGE_WAIT_MS;
		else if ((rc == 0 && state < OUTPUT_NODE_DOWN) ||
			 boot_ms() >= until_ms)
			return rc;
		if (poll(&reader, 1, POLL_MS) > 0)
			exit(EX_OK);
	}
}

static int exit_status_of(enum output_state state)
{
	if (state == OUTPUT_WHOLE || state == OUTPUT_RUNNING)
		return EX_OK;
	if (state == OUTPUT_NO_KEY || state == OUTPUT_NO_ATTEMPT)
		return cli_status_of(-ENOENT);
	return state >= OUTPUT_NODE_DOWN ? EX_TEMPFAIL : EX_DATAERR;
}

/* stdout was empty, so tell the user if there is output on stderr. */
static void suggest_stderr(const struct cli *c, const struct fetch *f)
{
	struct fetch other = {.cursor.query = f->cursor.query}, *one = &other;
	int fd = fetch_open(c->m.dir);

	other.cursor.query.stream = OUTPUT_STDERR;
	if (fd >= 0 && fetch_next(fd, &one, 1) == 0 && other.size > 0)
		cli_say(c->verb,
			"no standard output; --stderr shows %" PRIu64 " bytes",
			other.size);
	if (fd >= 0)
		close(fd);
	fetch_finish(&other);
}

/* Warn that the key is unfinished, so that exit status 0 is not mistaken for
 * its result. */
static void warn_if_unfinished(const struct cli *c, const struct fetch *f,
			       bool is_latest)
{
	unsigned printed = f->cursor.query.name.attempt;

	if (f->cursor.state == OUTPUT_RUNNING)
		cli_say(c->verb,
			"'%s': it has not ended: attempt %u still runs, and "
			"its output is incomplete; -f waits for the rest",
			c->args[0], printed);
	else if (is_latest && next_attempt(c, f) > printed)
		cli_say(c->verb,
			"'%s': it has not ended: this is the output of attempt "
			"%u, and another attempt follows",
			c->args[0], printed);
}

static int run_output(struct cli *c)
{
	char room[ITEM_NAME_SIZE];
	struct fetch f;

	/* Check access here, because the daemon reports an unreadable key as
	 * missing. */
	if (faccessat(c->m.keys_fd, ".", R_OK, AT_EACCESS) != 0 &&
	    errno == EACCES)
		return cli_refused(c->verb, c->args[0], -EACCES, "");
	fetch_init(&f, c->m.queue, item_name(c->args[0], room),
		   wants_stderr ? OUTPUT_STDERR : OUTPUT_STDOUT);
	cli_mount_leave(&c->m);
	cli_catch_up(c->m.dir); /* without a quorum, use the local state */
	bool is_latest = attempt == 0;

	if (follows && attempt == 0)
		attempt = next_attempt(c, &f);
	f.cursor.query.name.attempt = attempt;
	int rc = follows ? follow_output(c, &f) : print_new_output(c, &f);
	int status = rc != 0 ? cli_refused(c->verb, c->args[0], rc, "")
			     : exit_status_of(f.cursor.state);

	if (rc == 0 && status != EX_OK) {
		char *why =
			f.cursor.state == OUTPUT_NOT_STORED && is_once_key(c)
				? xstrdup("'ringfs once' keeps no output: the "
					  "output went to its caller's stdout")
				: fetch_error_message(&f);

		cli_say(c->verb, "'%s': %s", c->args[0], why);
		free(why);
	}
	if (rc == 0 && f.cursor.state == OUTPUT_NO_KEY)
		scope_mention_existing_key(c, c->args[0]);
	if (status == EX_OK)
		warn_if_unfinished(c, &f, is_latest);
	if (status == EX_OK && f.size == 0 && !wants_stderr &&
	    isatty(STDOUT_FILENO))
		suggest_stderr(c, &f);
	fetch_finish(&f);
	return status;
}

static uint64_t patience_ms(void)
{
	return follows ? OUTAGE_NEVER : 0;
}

const struct cli_verb verb_output = {
	.name = "output",
	.summary = "print the output of a key's command",
	.usage = "[OPTION]... KEY",
	.about = "Print the standard output of the latest attempt of KEY, from "
		 "whichever node ran it. If the command is still running, "
		 "print its output so far. 'ringfs work' stores output for "
		 "keys in a queue, and with --output for top-level keys. "
		 "Output expires with its key.\n"
		 "A node stores 1 GiB by default (ringfs mount --output-mib). "
		 "For each stream it keeps the first sixteenth of that limit "
		 "and the last MiB. Missing bytes are marked by a line in "
		 "brackets, and make the exit status nonzero.",
	.options = options,
	.status = "0 the output is complete, or the command is still running "
		  "(noted on stderr); 1 there is no such key or attempt; 65 "
		  "the output is truncated, lost, or was not kept; 75 the node "
		  "that has it is down",
	.examples = {"ringfs output -Q ocr scans/0001.tif >0001.txt",
		     "ringfs output -Q build -f --stderr nightly",
		     "ringfs output -Q mail --stderr --attempt 1 reminder-42"},
	.ring = CLI_ANY_RING,
	.queue = CLI_QUEUE_EXISTS,
	.arguments = CLI_KEYS,
	.least = 1,
	.most = 1,
	.what = "the key",
	.prints_results = true,
	.patience_ms = patience_ms,
	.run = run_output,
};
