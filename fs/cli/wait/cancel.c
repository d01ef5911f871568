/* SPDX-License-Identifier: MIT */
/* cancel: park keys, and wait until their commands are stopped. */
#include "fs/cli/wait/tracker.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/ctl.h"
#include "fs/cli/events.h"
#include "fs/cli/outage.h"
#include "fs/text/item.h"
#include "gossip/base/util.h"

#define POLL_MS 50

static bool all;
static uint64_t timeout_ms = 30 * SECOND_MS;

static const struct cli_option options[] = {
	{"all", .flag = &all,
	 .help = "cancel all unfinished keys of the queue"},
	CLI_TIMEOUT_MS(
		&timeout_ms,
		"wait at most TIME for the commands to stop (default: 30s)"),
	{0}};

static void check_arguments(const struct cli *c)
{
	if (all && c->n_given > 0)
		cli_usage(c->verb, "--all and a key cannot be combined");
	if (!all && c->n_given == 0)
		cli_usage(c->verb, "the name of a key, or --all, is missing");
}

static void report_still_held(const struct cli *c, const char *item)
{
	cli_say(c->verb,
		"'%s': its holder has not released it yet; it will be parked "
		"when that happens, or done if its command has succeeded by "
		"then",
		item);
}

/* If item is in done/, print its result and return true. */
static bool report_if_done(const struct cli *c, const char *item)
{
	char *path = cli_path_in("done", item);
	struct ring_verdict v;
	int rc = events_read_verdict(c->m.keys_fd, path, &v);

	free(path);
	if (rc == 0)
		cli_say(c->verb, "'%s': it %s %s already", item,
			v.result == RING_RESULT_SKIPPED ? "was" : "has",
			ring_result_name(v.result));
	return rc == 0;
}

/* Return the exit status for task, and print the reason if its cancellation failed.
 * With --all, a key that has ended in any way counts as a success. */
static int report_task(const struct tracker *t, const struct task *task)
{
	if (outcomes_is_parked(task) || (all && task->stage == TASK_ENDED))
		return EX_OK;
	char *item = tasks_item(&t->tasks, task);

	if (task->stage != TASK_ENDED)
		report_still_held(t->c, item);
	else if (task->outcome == OUTCOME_MISSING)
		cli_say(t->c->verb, "'%s': there is no such key", item);
	else if (task->outcome == OUTCOME_SUCCEEDED)
		cli_say(t->c->verb, "'%s': it has succeeded already", item);
	else if (!report_if_done(t->c, item))
		cli_say(t->c->verb,
			"'%s': it was removed or retried before the "
			"cancellation could be confirmed",
			item);
	free(item);
	return task->stage == TASK_ENDED ? 1 : CLI_LATE;
}

/* Remove the keys that are parked by now from the names that --all has listed. Listing a
 * key costs much less than watching it. After an error, all are watched. */
static void skip_parked(struct cli *c)
{
	static struct tasks parked;
	struct cli listing = *c;
	size_t n_left = 0;

	if (ctl_list(&listing, "parked/") < 0)
		return;
	tasks_init(&parked, c->verb);
	for (size_t i = 0; i < listing.n; i++)
		(void)tasks_add(&parked, listing.args[i], TASK_PENDING);
	for (size_t i = 0; i < c->n; i++)
		if (tasks_find(&parked, c->args[i]) != nullptr)
			free(c->args[i]);
		else
			c->args[n_left++] = c->args[i];
	c->n = n_left;
	tasks_finish(&parked);
	cli_list_free(listing.args, listing.n);
}

static int await_parked(struct cli *c)
{
	static struct tracker t;

	tracker_init(&t, c);
	tracker_add(&t, c->args, c->n);
	tracker_await(&t, boot_ms() + timeout_ms);
	/* The timeout limits only the wait for commands to stop, so wait for the
	 * replies to all queries even after it has expired. */
	tracker_await_answers(&t);
	int status = t.status;

	for (size_t i = 0; i < t.tasks.n && t.status == 0; i++) {
		int key_status = report_task(&t, tasks_at(&t.tasks, i));

		status = key_status > status ? key_status : status;
	}
	tracker_finish(&t);
	return status;
}

/* Return 0 if the key of item is in dir; else -ENOENT or another negative errno. */
static int lookup_item(const struct cli *c, const char *dir, const char *item)
{
	char buffer[ITEM_NAME_SIZE];
	char *path = xasprintf("%s/%s", dir, item_name(item, buffer));
	int rc = faccessat(c->m.keys_fd, path, F_OK, 0) < 0 ? -errno : 0;

	free(path);
	return rc;
}

/* Returns as outage_wait(). */
static int outlast_restart(struct cli *c, uint64_t until_ms)
{
	struct outage o = outage_begin(c->verb, c->m.dir);
	int rc;

	o.unmounted_limit_ms = OUTAGE_LIMIT_MS; /* as in the tracker */
	cli_say(c->verb, OUTAGE_TEXT);
	do {
		cli_mount_leave(&c->m);
		rc = outage_wait(&o, until_ms, (struct pollfd){.fd = -1});
	} while (rc == 0 && outage_explains(c->m.dir, cli_mount_reopen(&c->m)));
	return rc;
}

/* Poll until item is parked, is gone, or until_ms has passed. Returns the exit status. */
static int poll_parked(struct cli *c, const char *item, uint64_t until_ms)
{
	for (;; poll(NULL, 0, POLL_MS)) {
		int rc = lookup_item(c, "keys", item);

		if (lookup_item(c, "parked", item) == 0)
			return EX_OK;
		if (outage_explains(c->m.dir, rc))
			rc = outlast_restart(c, until_ms);
		if (rc == -ENOTCONN)
			return EX_UNAVAILABLE;
		if (rc != 0 && rc != -ETIMEDOUT) {
			if (!report_if_done(c, item))
				cli_say(c->verb, "'%s': there is no such key",
					item);
			return 1;
		}
		if (boot_ms() >= until_ms) {
			report_still_held(c, item);
			return CLI_LATE;
		}
	}
}

/* Wait for the named keys to be parked, by polling. This is for a user who may
 * submit to a private queue but not read it, and so cannot open a watch. */
static int poll_all_parked(struct cli *c)
{
	uint64_t until_ms = boot_ms() + timeout_ms;
	int status = EX_OK;

	for (size_t i = 0; i < c->n && c->m.fd >= 0; i++) {
		int key_status = poll_parked(c, c->args[i], until_ms);

		status = key_status > status ? key_status : status;
	}
	return status;
}

static int run(struct cli *c)
{
	bool may_watch = faccessat(c->m.keys_fd, ".", R_OK, AT_EACCESS) == 0 ||
			 errno != EACCES;
	int status = all ? ctl_name_all(c, "keys/") : EX_OK;

	/* The daemon reports an already parked key as missing, so ignore that error
	 * here. The wait below distinguishes the two cases. */
	if (status == EX_OK)
		status = ctl_run(c, &(struct ctl_batch){.word = "cancel",
							.may_lack = true});
	if (all && status == EX_TEMPFAIL)
		cli_say(c->verb, "some keys may be cancelled, and others not; "
				 "it is safe to run this again");
	if (status != EX_OK)
		return status;
	if (all)
		skip_parked(c);
	return may_watch ? await_parked(c) : poll_all_parked(c);
}

const struct cli_verb verb_cancel = {
	.name = "cancel",
	.summary = "stop the work on keys, and park them",
	.usage = "[OPTION]... K...\n[OPTION]... --all",
	.about = "Park keys with the reason 'cancelled', whether they are "
		 "waiting or running, on any node. Their commands get TERM, "
		 "and KILL 5 seconds later; 'ringfs cancel' waits for them to "
		 "exit. Keys that wait for a cancelled key are parked, too. "
		 "'ringfs retry' undoes a cancellation.",
	.options = options,
	.status = "(for several keys, the highest) 0 parked; 1 there is no "
		  "such key, or it has succeeded; 75 try again (no quorum); 77 "
		  "the key belongs to another user; 124 timed out waiting for "
		  "the holder to release the key",
	.examples = {"ringfs cancel -Q ocr scans/huge.tif",
		     "ringfs cancel -Q ocr --all",
		     "ls keys | grep ^thumb- | ringfs cancel -"},
	.ring = CLI_ANY_RING,
	.queue = CLI_QUEUE_EXISTS,
	.arguments = CLI_KEYS_OR_STDIN,
	.most = CLI_MANY,
	.may_lack = true,
	.check_early = check_arguments,
	.timeout_ms = &timeout_ms,
	.run = run,
};
