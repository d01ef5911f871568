/* SPDX-License-Identifier: MIT */
/* retry: offer parked keys again. */
#include "fs/cli/channel.h"
#include "fs/cli/ctl.h"
#include "fs/cli/events.h"
#include "fs/cli/verb.h"
#include "fs/text/item.h"

#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

/* A daemon of release 1.1.0 has no verb for parked keys alone, but a rename is
 * about just those. It takes a commit for each. */
static int move_each(const struct cli *c)
{
	struct ctl_report report = {.c = c};

	for (size_t i = 0; i < c->n; i++) {
		char *from = cli_path_in("parked", c->args[i]);
		char *to = cli_path_in("recover", c->args[i]);

		if (renameat(c->m.keys_fd, from, c->m.keys_fd, to) < 0 &&
		    errno != ENOENT)
			ctl_report(&report, c->args[i], -errno);
		free(from);
		free(to);
	}
	return ctl_report_end(&report);
}

static bool knows_unpark(const struct cli *c)
{
	struct text empty_batch = {0}, answer = {0};

	text_puts(&empty_batch, "unpark\n");
	int rc = ctl_converse(c->m.keys_fd, &empty_batch, &answer);

	text_finish(&empty_batch);
	text_finish(&answer);
	return rc != -EINVAL;
}

/* The parked keys whose note may be incomplete. */
struct search {
	json_t *names; /* an object, as a set */
	bool is_over;
};

static void on_listed(void *data, const struct record *r)
{
	struct search *s = data;
	struct span error = record_get(r, "error");
	struct span name = record_get(r, "cause");
	char *text = error.len > 0 ? span_copy(error) : NULL;
	enum ring_cause cause = events_cause(name.at, name.len, text);
	char room[ITEM_NAME_SIZE];

	free(text);
	s->is_over |= record_is(r, "end");
	if (cause != RING_CAUSE_INCOMPLETE)
		return;
	char *item = span_copy(record_get(r, "item"));

	json_object_set_new_nocheck(s->names, item_name(item, room),
				    json_null());
	free(item);
}

/* A listing needs no request for each key. Returns a new set; NULL if the listing
 * fails, as with an older daemon. */
static json_t *list_incomplete(const struct cli *c)
{
	struct channel ctl = CHANNEL_CLOSED;
	struct search s = {.names = json_object()};
	int rc = channel_open(&ctl, c->m.keys_dir,
			      "list\nkeys state=6:parked details=1:1\n");

	while (rc == 0 && !s.is_over) {
		poll(&(struct pollfd){.fd = ctl.news, .events = POLLIN}, 1, -1);
		rc = channel_receive(&ctl, on_listed, &s);
	}
	channel_close(&ctl);
	if (s.is_over)
		return s.names;
	json_decref(s.names);
	return NULL;
}

/* 1 if the note of key may be incomplete, 0 if not, or a negative errno. listed is
 * from list_incomplete(). */
static int is_incomplete(const struct cli *c, const json_t *listed,
			 const char *key)
{
	if (listed != NULL)
		return json_object_get(listed, key) != NULL;
	char *path = cli_path_in("parked", key);
	struct ring_verdict v;
	int rc = events_read_verdict(c->m.keys_fd, path, &v);

	free(path);
	return rc < 0 ? rc : v.cause == RING_CAUSE_INCOMPLETE;
}

/* Half a job must not run because others have failed. Take such keys off the
 * list, and also those that cannot be examined. Returns the exit status. */
static int leave_incomplete(struct cli *c)
{
	struct ctl_report report = {.c = c};
	json_t *listed = c->n > 0 ? list_incomplete(c) : NULL;
	size_t n = 0;
	bool has_left = false;

	for (size_t i = 0; i < c->n; i++) {
		char *key = c->args[i];
		int rc = is_incomplete(c, listed, key);

		if (rc == 1) {
			cli_say(c->verb,
				"'%s': " RING_ERROR_INCOMPLETE
				", so it stays parked; to retry it anyway, "
				"give its name",
				key);
			has_left = true;
		} else if (rc == 0) {
			c->args[i] = c->args[n];
			c->args[n++] = key;
		} else if (rc != -ENOENT && rc != -ESTALE) {
			ctl_report(&report, key, rc);
		}
	}
	json_decref(listed);
	int status = ctl_report_end(&report);

	c->n = n;
	return status == EX_OK && has_left ? 1 : status;
}

static int unpark(struct cli *c)
{
	if (!knows_unpark(c))
		return move_each(c);
	return ctl_run(c,
		       &(struct ctl_batch){.word = "unpark", .may_lack = true});
}

/* A key that was listed may have been retried by somebody else since, and may
 * even be done; or the retry of a cancelled key has taken it out of parked/. */
static int retry_parked(struct cli *c)
{
	int status = ctl_name_all(c, "parked/");

	if (status != EX_OK)
		return status;
	size_t n_listed = c->n;
	int left = leave_incomplete(c);

	status = c->n > 0 ? unpark(c) : EX_OK;
	c->n = n_listed; /* all of the names are released */
	return status > left ? status : left;
}

static int run(struct cli *c)
{
	if (c->n_given == 0)
		return retry_parked(c);
	return ctl_run(c, &(struct ctl_batch){.word = "retry"});
}

const struct cli_verb verb_retry = {
	.name = "retry",
	.summary = "offer parked keys again",
	.usage = "[OPTION]... [K]...",
	.about = "Offer parked or done keys again, in one commit, and reset "
		 "their attempt counts. A delayed key, which is waiting for "
		 "its start time or a queue's back-off, becomes ready at once "
		 "and keeps its count. Without K, retry all parked keys and no "
		 "others, even if several machines do so at once. A key whose "
		 "note may be incomplete is retried only if you name it. "
		 "'ringfs show K' says why a key is parked.",
	.status =
		"(for several keys, the highest) 0 offered; 1 there is no such "
		"key, or it is not parked, done or delayed; 75 try again (no "
		"quorum, or the outcome is unknown: check the key first)",
	.examples = {"ringfs retry", "ringfs show order-42 | grep error",
		     "ls parked | grep ^thumb- | ringfs retry -"},
	.ring = CLI_ANY_RING,
	.queue = CLI_QUEUE_EXISTS,
	.arguments = CLI_KEYS_OR_STDIN,
	.most = CLI_MANY,
	.may_lack = true,
	.run = run,
};
