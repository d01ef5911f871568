/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/run/messages.h"

#include <inttypes.h>
#include <unistd.h>

#include "fs/cli/batch/hosts/instance.h"
#include "fs/cli/nodes.h"
#include "fs/text/quote.h"

#include "gossip/base/duration.h"
#include "gossip/base/util.h"

#define NAMED_MAX 10 /* maximum messages about lost work per minute */

static const char *begin_message(struct messages *m)
{
	return tracker_begin_message(m->tracker);
}

static const char *queue_name(const struct messages *m)
{
	return m->tracker->c->m.queue;
}

/* The command `ringfs SUBCOMMAND OPTIONS QUEUE LAST KEY...`. */
struct suggestion {
	const char *subcommand;
	const char *options, *last; /* empty, or with a leading space */
	const struct foreign *keys; /* or NULL */
};

/* With -S the user's machine has no mount, so wrap the command in a `map -S`, which runs
 * it on a host in the ring of `ringfs up`. */
static void suggest(const struct cli *c, const struct batch *b,
		    const char *purpose, struct suggestion s)
{
	char *queue = tracker_quote(c->m.queue);
	struct text line = {0};

	if (b->host_options != NULL) {
		text_printf(&line,
			    "map%s --workdir / -- ringfs %s%s {1}%s%s ::: %s%s",
			    b->host_options, s.subcommand, s.options, s.last,
			    s.keys != NULL ? " {2}" : "", queue,
			    s.keys != NULL ? " :::" : "");
	} else {
		char *mount = tracker_mount_option(c);

		text_printf(&line, "%s%s%s %s%s", s.subcommand, mount,
			    s.options, queue, s.last);
		free(mount);
	}
	for (size_t i = 0; s.keys != NULL && i < s.keys->n; i++) {
		text_puts(&line, " ");
		quote_argument(&line, s.keys->names[i]);
	}
	cli_say(c->verb, "%s: ringfs %.*s", purpose, (int)line.len, line.base);
	text_finish(&line);
	free(queue);
}

/* Return whether a command line can name all keys. `-` and `:::` mean something else. */
static bool can_name(const struct foreign *keys)
{
	bool can = keys != NULL && keys->n <= FOREIGN_NAMED_MAX;

	for (size_t i = 0; can && i < keys->n; i++)
		can = strcmp(keys->names[i], "-") != 0 &&
		      strncmp(keys->names[i], ":::", 3) != 0;
	return can;
}

/* Say how to get rid of a named queue's foreign keys. keys is NULL if the input has not
 * ended, so that they are not known yet. */
static void advise_on_foreign_keys(struct messages *m,
				   const struct foreign *keys)
{
	const struct batch *b = m->batch;
	const char *purpose = "to drop them";
	struct suggestion s = {"cancel", " --all -Q", "", NULL};

	cli_say(begin_message(m), "to run them, add them to the input%s",
		b->refuses_existing ? ", and use --resume" : "");
	if (b->has_temporary_ring)
		return; /* the caller says how to drop the batch */
	if (can_name(keys))
		s = (struct suggestion){"cancel", " -Q", " --", keys};
	else if (keys == NULL || keys->n < m->tracker->counts.n_left)
		purpose = "to drop all unfinished items, even those of this "
			  "input";
	suggest(m->tracker->c, b, purpose, s);
}

/* Print what, followed by the number and the first items of keys. */
static void report_keys(struct messages *m, const char *what,
			const struct foreign *keys)
{
	struct text items = {0};

	for (size_t i = 0; i < least(keys->n, FOREIGN_NAMED_MAX); i++) {
		struct text item = {0};
		int rc = cli_read_fact(m->tracker->c->m.keys_fd, keys->names[i],
				       "item", &item);

		text_printf(&items, "%s'%.200s'", i > 0 ? ", " : "",
			    rc == 0 && item.len > 0 ? item.base
						    : keys->names[i]);
		text_finish(&item);
	}
	if (keys->n > 0)
		cli_say(begin_message(m), "%s; their number is %zu: %.*s%s",
			what, keys->n, (int)items.len, items.base,
			keys->n > FOREIGN_NAMED_MAX ? ", ..." : "");
	text_finish(&items);
}

void messages_attempts_limited(const struct cli *c, const struct batch *b,
			       uint64_t limit)
{
	char *why = xasprintf("--retries 0 has no effect: the queue parks an "
			      "item after %" PRIu64 " attempts; try",
			      limit);

	suggest(c, b, why,
		(struct suggestion){"queue", " --", " attempts=0", NULL});
	free(why);
}

static void report_guarding(struct messages *m)
{
	cli_say(begin_message(m),
		"nothing runs yet: the queue has unfinished items from "
		"an earlier run%s; waiting until all of "
		"them have appeared in the input%s",
		m->tracker->counts.lacks_workers ? ", and no workers" : "",
		batch_resumes_own(m->batch) ? ", or it ends" : "");
	if (!batch_resumes_own(m->batch))
		advise_on_foreign_keys(m, NULL);
}

static void report_overdue(struct messages *m)
{
	const char *hosts = m->batch->host_options;
	char *mount = tracker_mount_option(m->tracker->c);

	cli_say(begin_message(m),
		"no item has completed for longer than --timeout, "
		"which does not apply to other workers; to see where "
		"the items are: ringfs top%s",
		hosts != NULL ? hosts : mount);
	free(mount);
}

void messages_notice(struct messages *m, enum batch_notice notice)
{
	switch (notice) {
	case NOTICE_BUSY:
		cli_say(begin_message(m),
			"--fresh waits until no other run works on the queue");
		break;
	case NOTICE_CHECKING:
		cli_say(begin_message(m),
			"nothing runs until the input ends, because the queue "
			"may already have some of its items; to start at once, "
			"add --resume or --fresh");
		break;
	case NOTICE_MATCHING:
		cli_say(begin_message(m), "nothing runs until the input has an "
					  "item of the batch");
		break;
	case NOTICE_GUARDING:
		report_guarding(m);
		break;
	case NOTICE_HALTING:
		cli_say(begin_message(m),
			"nothing runs until the input ends, because earlier "
			"failures may halt the batch; to go on, add "
			"--retry-failed");
		break;
	case NOTICE_DISK_FULL:
		cli_say(begin_message(m),
			"the disk with this node's state directory is nearly "
			"full, and storing output needs 64 MiB free; waiting "
			"for free space, or for workers on other nodes");
		break;
	case NOTICE_RETRYING:
		if (m->tracker->has_terminal)
			cli_say(begin_message(m),
				"a command has failed, and will be tried "
				"again");
		break;
	case NOTICE_NO_WORKERS:
		begin_message(m);
		suggest(m->tracker->c, m->batch, "waiting for workers, such as",
			(struct suggestion){"work", " -Q", " -- CMD", NULL});
		break;
	case NOTICE_OVERDUE:
		report_overdue(m);
		break;
	}
}

static bool is_passed_as_option(const struct pool *p, const char *item)
{
	char **argv = p->make_command(p, item, pool_any_slot(p));
	bool is_option = false, has_options = true;

	for (size_t i = 0; argv[i] != NULL; i++) {
		has_options &= strcmp(argv[i], "--") != 0;
		is_option |= has_options && strcmp(argv[i], item) == 0;
		free(argv[i]);
	}
	free((void *)argv);
	return is_option;
}

void messages_check_item(struct messages *m, const char *item)
{
	const struct pool *p = &m->batch->pool;

	if (item[0] != '-' || m->has_warned_of_dash || p->n_words == 0 ||
	    access(item, F_OK) < 0 || !is_passed_as_option(p, item))
		return;
	m->has_warned_of_dash = true;
	cli_say(begin_message(m),
		"warning: the file '%s' may be taken for an option; write ./{}",
		item);
}

/* Print text, and free it. With -S, send it to the user's `map`, which drops
 * messages that an earlier reader has already sent. */
static void notify(struct messages *m, char *text)
{
	if (m->batch->caller != NULL)
		m->batch->caller->warn(text);
	else
		cli_say(begin_message(m), "%s", text);
	free(text);
}

void messages_reused(struct messages *m)
{
	const struct results *r = m->results;
	char age[DURATION_TEXT_SIZE];

	if (r->n_old == 0 && m->owes_count)
		notify(m, xstrdup("0 of the results were there already"));
	m->owes_count = false;
	if (r->n_old == m->n_reused)
		return;
	m->n_reused = r->n_old;
	notify(m, xasprintf("%zu of the results were there already (up to %s "
			    "old), so their commands were not run",
			    r->n_old,
			    duration_round(r->oldest_s > 1 ? (double)r->oldest_s
							   : 1,
					   age)));
}

static void report_lost_work(struct messages *m, const struct task *task,
			     const char *what, const char *why)
{
	if (m->n_named == 0 || boot_ms() >= m->naming_ms + MINUTE_MS) {
		m->naming_ms = boot_ms();
		m->n_named = 0;
	}
	if (++m->n_named > NAMED_MAX) {
		m->has_unnamed = true;
		return;
	}
	char *item = tasks_item(&m->tracker->tasks, task);

	/* Avoid the form "'ITEM': ...", which scripts parse as a failed item. */
	notify(m, xasprintf("'%s' %s: %s", item, what, why));
	free(item);
}

static const char *why_interrupted(enum ring_cause cause)
{
	switch (cause) {
	case RING_CAUSE_NODE_DIED:
		return "the node died, or was unreachable for too long";
	case RING_CAUSE_LEASE_LOST:
		return "the node could not renew its lease in time; see "
		       "--outage, or 'ringfs queue / lease=TIME'";
	case RING_CAUSE_WORKER_DIED:
		return "its worker process died";
	default:
		return "its worker or the node was stopped";
	}
}

void messages_interrupted(struct messages *m, const struct task *task,
			  const char *node, enum ring_cause cause)
{
	char *what = xasprintf("was interrupted on %s",
			       node[0] != '\0' ? node : "a forgotten node");

	m->n_interrupted++;
	report_lost_work(m, task, what, why_interrupted(cause));
	free(what);
}

void messages_lost(struct messages *m, const struct task *task, const char *why)
{
	m->n_lost++;
	report_lost_work(m, task, "had finished, but runs again", why);
}

static void report_barred_nodes(struct messages *m, const json_t *bars)
{
	for (size_t i = 0; i < json_array_size(bars); i++) {
		const json_t *bar = json_array_get(bars, i);
		const char *node = nodes_word(bar, "name");

		if (json_object_get(m->barred, node) != NULL)
			continue;
		json_object_set_new(m->barred, node, json_true());
		notify(m, xasprintf("commands fail on %s one after "
				    "another, so it gets only an occasional "
				    "command until one succeeds: %s",
				    node, nodes_word(bar, "error")));
	}
}

void messages_barred(struct messages *m)
{
	json_t *status = NULL;

	if (nodes_read(&m->tracker->c->m, NODES_ASK_MS, &status) < 0)
		return;
	report_barred_nodes(
		m, json_object_get(instance_queue(status, queue_name(m)),
				   "barred"));
	json_decref(status);
}

void messages_rested(struct messages *m)
{
	const char *node;
	json_t *unused;

	json_object_foreach(m->barred, node, unused)
		cli_say(begin_message(m),
			"the node %s has rested after repeated failures, so "
			"the items that failed there may be good",
			node);
}

void messages_foreign_keys(struct messages *m, const struct foreign *keys)
{
	report_keys(m,
		    m->tracker->counts.lacks_workers
			    ? "nothing was run: the queue has no workers, and "
			      "has unfinished "
			      "items that are not in this input"
			    : "nothing was run: the queue has unfinished items "
			      "that are not in this input",
		    keys);
	advise_on_foreign_keys(m, keys);
}

void messages_unrelated_input(struct messages *m)
{
	struct foreign done = {0};

	if (m->tracker->tasks.n == 0) {
		cli_say(begin_message(m), "nothing was run: the input is "
					  "empty, but the batch is not");
		return;
	}
	cli_say(begin_message(m),
		"nothing was run: the batch has no item of this input; supply "
		"the "
		"items as the first run had them, or leave out --resume%s to "
		"run them all",
		m->batch->retries_failed ? " and --retry-failed" : "");
	(void)foreign_find(m->tracker, FOREIGN_DONE, &done);
	report_keys(m, "the batch has results for other items", &done);
}

void messages_summary(struct messages *m, const struct foreign *failed,
		      const struct foreign *unfinished)
{
	const struct results *r = m->results;

	messages_reused(m);
	if (m->has_unnamed)
		cli_say(begin_message(m),
			"in total, %zu commands were interrupted, and %zu ran "
			"again because their output was lost",
			m->n_interrupted, m->n_lost);
	if (r->n_without_stderr > 0)
		cli_say(begin_message(m),
			"in the output of %zu of the items, all or part of the "
			"standard error is lost; those items are not run again",
			r->n_without_stderr);
	report_keys(m,
		    "failed items that are not in this input were not retried",
		    failed);
	report_keys(
		m,
		"unfinished items that are not in this input stay in the batch",
		unfinished);
}

void messages_batch_stays(struct messages *m)
{
	begin_message(m);
	suggest(m->tracker->c, m->batch,
		"the batch stays, because it has items that are not in this "
		"input; to drop it",
		(struct suggestion){"queue", " --remove --force --", "", NULL});
}

const char *messages_how_to_resume(const struct batch *b, bool is_refreshed,
				   bool has_failures)
{
	static char text[2 * ITEM_NAME_SIZE];

	if (b->is_fresh && !is_refreshed)
		return "--fresh has not reached all items, so repeat the "
		       "command";
	snprintf(text, sizeof(text),
		 "to %s, repeat the command with --resume%s%s%s%s",
		 has_failures ? "retry the failed items" : "resume",
		 b->owns_queue ? "=" : "", b->owns_queue ? b->name : "",
		 has_failures ? " --retry-failed" : "",
		 b->was_fresh_given ? " instead of --fresh" : "");
	return text;
}

void messages_existing_item(struct messages *m, const struct task *task,
			    bool has_added)
{
	char *item = tasks_item(&m->tracker->tasks, task);

	cli_say(begin_message(m),
		"%s: the queue %s already has '%s'; add --resume to use "
		"earlier results, or --fresh to run all items again",
		has_added ? "stopped" : "nothing was run", m->quoted_queue,
		item);
	free(item);
}

void messages_other_command(struct messages *m)
{
	cli_say(begin_message(m),
		"nothing was run: a map with another command is working on the "
		"queue %s; wait for it, or choose another queue",
		m->quoted_queue);
}
