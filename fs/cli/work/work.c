/* SPDX-License-Identifier: MIT */
/* work: run a command for each key that is offered here. */
#include "fs/cli/verb.h"
#include "fs/cli/work/work_impl.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "gossip/base/util.h"

static unsigned n_jobs = 1, attempts;
static uint64_t timeout_ms;
static bool once, keep;
static struct cli_words only;

static const struct cli_option options[] = {
	{"jobs", 'j', .value = "N", .number = &n_jobs, .least = 1, .most = 1024,
	 .help = "run up to N commands at a time, 1 to 1024 (default: 1)"},
	{"only", .value = "GLOB", .words = &only,
	 .help = "take only keys whose names match this shell pattern; may be "
		 "repeated"},
	{"keep", .flag = &keep,
	 .help = "remember finished keys in done/, so that nobody does the "
		 "work again"},
	{"attempts", .value = "N", .number = &attempts, .least = 1,
	 .most = 65535,
	 .help = "park a key when it fails for the Nth time or later (default, "
		 "and at most: the ring's max-attempts)"},
	{"timeout", .value = "TIME", .duration_ms = &timeout_ms, .least = 1,
	 .most = 7 * DAY_MS,
	 .help = "stop a CMD that runs for longer than TIME, up to 7d"},
	{"once", .abbreviations = ABBREVIATIONS("o", "on"), .flag = &once,
	 .help = "work on all keys that are offered, here or on other nodes, "
		 "then end"},
	{0}};

static bool is_wanted(const char *name)
{
	for (size_t i = 0; i < only.n; i++)
		if (fnmatch(only.words[i], name, 0) == 0)
			return true;
	return only.n == 0;
}

static int list(struct loop *l, char ***names, size_t *n)
{
	int rc = cli_list(l->work.dir, "recover", names, n);
	size_t wanted = 0;

	for (size_t i = 0; i < *n; i++)
		if (is_wanted((*names)[i]))
			(*names)[wanted++] = (*names)[i];
		else
			free((*names)[i]);
	*n = wanted;
	return rc;
}

static int work(void *loop, int asked)
{
	return loop_run(loop, asked);
}

/* A user who may not write to recover/ will never be able to take anything. */
static int check_access(const struct cli *c)
{
	if (faccessat(c->m.fd, "recover", W_OK, AT_EACCESS) == 0 ||
	    errno != EACCES)
		return EX_OK;
	return cli_refused(c->verb, "recover", -EACCES, "");
}

/* Each command may need three descriptors here: for its key, for one that is
 * taken ahead, and for its stderr. */
static int allow_files(const struct cli *c)
{
	unsigned n = 32 + 3 * n_jobs;

	if (proc_allow_files(n) == 0)
		return EX_OK;
	cli_say(c->verb,
		"-j %u needs %u open files, and 'ulimit -Hn' allows fewer",
		n_jobs, n);
	return EX_OSERR;
}

static void check_attempts(const struct cli *c)
{
	uint64_t most = attempts > 0 ? work_limit(c->m.dir, "max_attempts") : 0;

	if (most > 0 && attempts > most)
		cli_say(c->verb,
			"--attempts %u has no effect: this ring parks a key "
			"after %u (--max-attempts)",
			attempts, (unsigned)most);
}

static int run(struct cli *c)
{
	int rc = proc_check_command(c->verb, c->args[0]);

	if (rc == EX_OK)
		rc = check_access(c);
	if (rc == EX_OK)
		rc = allow_files(c);
	if (rc != EX_OK)
		return rc;
	check_attempts(c);
	struct loop l = {.work = {.verb = c->verb,
				  .dir = c->m.dir,
				  .argc = c->n,
				  .keep = keep,
				  .attempts = attempts,
				  .timeout_ms = timeout_ms},
			 .mount = cli_mount_leave(&c->m),
			 .n_jobs = n_jobs,
			 .once = once,
			 .look_ms = WORK_LOOK_MS,
			 .list = list,
			 .what = "recover",
			 .is_patient = true,
			 .shows_progress = isatty(STDERR_FILENO)};
	l.work.argv = xcalloc(c->n + 2, sizeof(char *));
	memcpy(l.work.argv, c->args, c->n * sizeof(char *));
	rc = loop_supervise(&l, work);
	free(l.work.argv);
	return rc;
}

const struct cli_verb verb_work = {
	.name = "work",
	.summary = "run a command for each key that is offered here",
	.usage = "[OPTION]... [--] CMD [ARG]...",
	.about = "Take each key that is offered in recover/, and run CMD for "
		 "it. The last argument of CMD is the key, or ./K if the key K "
		 "begins with a dash. Its stdin is the key's note.\n"
		 "If CMD ends with status 0, the key is finished. Otherwise "
		 "the key is given back, and offered again after a back-off of "
		 "1, 2, 4 ... seconds, first to the workers of other nodes. If "
		 "the key is lost while CMD runs, CMD "
		 "and its process group get TERM, and KILL 5 seconds later.\n"
		 "The environment of CMD contains RINGFS_KEY, RINGFS_TOKEN, "
		 "RINGFS_ATTEMPTS, RINGFS_REASON, RINGFS_FROM, RINGFS_NODE and "
		 "RINGFS_MOUNT.\n"
		 "On TERM, INT or HUP, 'ringfs work' takes no more keys, waits "
		 "until the running commands have ended, and ends. On a second "
		 "signal it stops the commands and gives their keys back. If "
		 "it is killed, its commands are killed, too. If the daemon is "
		 "stopped, so are the commands, and then other nodes get their "
		 "keys. If it is replaced within its --restart-grace, they "
		 "continue.",
	.options = options,
	.status = "0 success, or stopped by a signal; 1 with --once: a CMD "
		  "failed; 69 there is no daemon, or the ring was unmounted; "
		  "75 a key could not be taken or given back (there is no "
		  "majority); 77 you may not take keys here; 126, 127 CMD "
		  "cannot be run, or does not exist: no key was taken",
	.examples = {"ringfs work -- ship-order",
		     "ringfs work -j 4 --attempts 3 -- sh -c 'tee "
		     "\"log/$1\"' work",
		     "ringfs work --only 'thumb-*' -- make-thumbnail"},
	.ring = CLI_ANY_RING,
	.arguments = CLI_COMMAND,
	.least = 1,
	.most = CLI_MANY,
	.what = "the command",
	.run = run,
};
