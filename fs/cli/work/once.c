/* SPDX-License-Identifier: MIT */
/* once: run a command for one key, once in the cluster.
 *
 * The first caller makes the key, offered to its own node, takes it by locking
 * its file, as `work` does, and finishes it into done/. The others wait:
 *
 *   nowhere -> offer -> offered here -> take, run -- 0 ---> done/: 0
 *                                                 `-- else -> given back: that
 *   elsewhere -> wait -> done/: 0
 *                  |---> offered here: take, run
 *                  |---> nowhere: offer
 *                  |---> offered elsewhere, and nobody takes it: open it to all
 *                  |     nodes, so that it is offered here, too
 *                  `---> parked: 1
 *
 * If only the ring owner may claim a key, the key is offered to that node
 * alone. The key is marked, so that no worker takes it, whatever happens to
 * it. */
#include "fs/cli/nodes.h"
#include "fs/cli/verb.h"
#include "fs/cli/work/work_impl.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "gossip/base/util.h"

#define LOOK_MS 1000 /* changes on other nodes may raise no event here */

static bool no_wait;

static const struct cli_option options[] = {
	{"no-wait", .flag = &no_wait,
	 .help = "end with status 1 if somebody else works on K"},
	{0}};

static const char *key;
static bool is_any;	 /* any node may claim the key */
static bool is_new;	 /* what we see is at least as new as this command */
static uint64_t offered; /* token of the offer last seen elsewhere */

/* Make the key, offered to this node if that is allowed. */
static int make(const char *dir)
{
	int rc = work_do(dir, "once", 0, key, NULL);

	if (rc == -EINVAL) /* the daemon is that of 1.0.0 */
		rc = work_do(dir, is_any ? "offer" : "submit", 0, key, NULL);
	return rc == -EEXIST ? 0 : rc; /* another caller was faster */
}

static void end(struct loop *l, int status)
{
	l->is_over = true;
	l->status = status;
}

static void say_parked(const struct loop *l)
{
	char *shown = cli_printable(key);

	cli_say(l->work.verb,
		"'%s': it has failed too often and is parked; 'ringfs show' "
		"says why, 'ringfs retry' offers it again",
		shown);
	free(shown);
}

/* If the same offer was there at the last look, too, nobody takes it where it
 * is: open it to all nodes. The ring refuses that during the key's back-off. */
static void fetch(struct loop *l, uint64_t token)
{
	bool is_old = offered == token;

	offered = token;
	if (!is_old)
		return;
	int rc = work_do(l->work.keys_dir, "open-at", token, key, NULL);
	if (cli_status_of(rc) == EX_NOPERM)
		end(l, cli_refused(l->work.verb, key, rc, ""));
	l->look_again = rc == 0;
}

/* The key is not offered here: see where it is. */
static void look_elsewhere(struct loop *l)
{
	char *path = work_path(l->work.keys_dir, "keys", key);
	struct text state = {0};
	uint64_t token;
	int rc = work_number(path, "token", &token);

	if (rc == 0)
		rc = cli_read_xattr(-1, path, "state", &state);
	if (rc < 0) {
		l->look_again = rc == -ENOENT;
		l->work.gone |= work_is_gone(rc);
	} else if (strcmp(state.base, "parked") == 0) {
		if (l->work.n_given == 0) /* else it was reported */
			say_parked(l);
		end(l, 1);
	} else if (is_any && l->work.queue == NULL &&
		   strcmp(state.base, "offered") == 0) {
		fetch(l, token);
	} else if (no_wait && !work_is_in(l->work.keys_dir, "recover", key)) {
		end(l, 1);
	}
	text_finish(&state);
	free(path);
}

static int list(struct loop *l, char ***names, size_t *n)
{
	const char *dir = l->work.keys_dir;

	*names = NULL;
	*n = 0;
	/* Another node may have retried or removed the key a moment ago. Without
	 * a majority, what this node knows has to do. */
	if (!is_new && work_is_in(dir, "done", key))
		is_new = cli_catch_up(l->work.dir) == 0;
	if (work_is_in(dir, "done", key)) {
		end(l, EX_OK);
		return 0;
	}
	if (work_is_in(dir, "recover", key)) {
		*names = xcalloc(1, sizeof(**names));
		(*names)[(*n)++] = xstrdup(key);
		return 0;
	}
	int rc;
	if (!work_is_in(dir, "keys", key)) {
		rc = make(dir);
	} else if (!is_new) {
		rc = cli_catch_up(l->work.dir);
		is_new = rc == 0;
	} else {
		look_elsewhere(l);
		return 0;
	}
	l->look_again = rc == 0;
	if (rc < 0 && no_wait)
		end(l, cli_status_of(rc));
	return rc;
}

static int work(void *loop, int asked)
{
	struct loop *l = loop;
	const struct work *w = &l->work;
	int rc = loop_run(l, asked);

	if (w->n_done == 0 && w->n_given > 0 && w->status != 0)
		return w->status;
	if (rc != EX_OK || w->n_done > 0)
		return rc;
	return l->asked != 0 ? 128 + l->asked : EX_OK;
}

/* Read the settings of the cluster. Returns the exit status. */
static int read_settings(const struct cli *c)
{
	json_t *document;
	int rc = nodes_ask(c->verb, &c->m, &document);

	if (rc != EX_OK)
		return rc;
	const json_t *limits = json_object_get(document, "limits");
	is_any = c->m.queue != NULL ||
		 strcmp(nodes_word(limits, "claims"), "any") == 0;
	if (c->m.queue == NULL && nodes_number(limits, "keep_s") == 0) {
		cli_say(c->verb, "this cluster remembers nothing that is done: "
				 "it was started with --keep 0");
		rc = EX_CONFIG;
	}
	json_decref(document);
	return rc;
}

static int run(struct cli *c)
{
	char **argv = c->args + 1;
	int rc = proc_check_command(c->verb, argv[0]);

	if (rc == EX_OK)
		rc = read_settings(c);
	if (rc != EX_OK)
		return rc;
	key = c->args[0];
	struct loop l = {.work = {.verb = c->verb,
				  .dir = c->m.dir,
				  .queue = c->m.queue,
				  .keys_dir = c->m.keys_dir,
				  .argv = argv,
				  .argc = c->n - 1,
				  .is_bare = true,
				  .is_once = true,
				  .keep = true},
			 .mount = cli_mount_leave(&c->m),
			 .n_jobs = 1,
			 /* With claims=owner no other caller can take over, so
			  * this one tries again. */
			 .is_single = is_any,
			 .look_ms = LOOK_MS,
			 .list = list,
			 .what = key,
			 .is_for_one = true};
	return loop_supervise(&l, work);
}

const struct cli_verb verb_once = {
	.name = "once",
	.summary = "run a command once in the cluster",
	.usage = "[OPTION]... K -- CMD [ARG]...",
	.about =
		"Run CMD for K once in the cluster, on the first node that "
		"asks, and remember in done/ that K is done. You can therefore "
		"put the same line into the crontab of every machine.\n"
		"On the other nodes the command waits until K is done. If CMD "
		"fails or its node dies, one of the waiting nodes runs its "
		"CMD. If K is already done, the command ends at once. It "
		"prints nothing unless there is a problem. 'ringfs work' does "
		"not take K.\n"
		"CMD uses the stdin, stdout and stderr of this command. Its "
		"environment contains RINGFS_KEY and the other variables of "
		"'ringfs work'. A signal that ends this command also ends CMD.",
	.options = options,
	.status = "0 K is done, on whichever node; 1 K has failed too often "
		  "and is parked, or, with --no-wait, somebody else works on "
		  "it; 77 you may not take K; 126, 127 CMD cannot be run, or "
		  "does not exist: K was not taken; otherwise the status of "
		  "CMD, which has failed",
	.examples = {"ringfs once backup-$(date -I) -- backup /srv",
		     "ringfs once --no-wait migrate-7 -- ./migrate 7",
		     "cat done/backup-$(date -I)"},
	.ring = CLI_ANY_RING,
	.queue = CLI_QUEUE_MAKES,
	.arguments = CLI_KEY_COMMAND,
	.least = 1,
	.most = CLI_MANY,
	.what = "the name of the key",
	.run = run,
};
