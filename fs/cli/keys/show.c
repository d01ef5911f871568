/* SPDX-License-Identifier: MIT */
/* show: print the facts of a key. */
#include "fs/cli/verb.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/ctl.h"
#include "fs/cli/ended_keys.h"
#include "fs/cli/events.h"
#include "fs/cli/scope.h"
#include "fs/cli/nodes.h"
#include "fs/text/attribute.h"
#include "fs/text/date.h"
#include "fs/text/item.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"
#include "fs/cli/keys/waits.h"

#define LIST_MAX 4096 /* size of the list of a key's attribute names */

static bool json;

static const struct cli_option options[] = {
	{"json", .flag = &json, .help = "print one JSON document"},
	{0}};

/* The facts of a key, collected as output. */
struct shown {
	const char *key;
	char *path; /* path of its file, below the mountpoint */
	struct text out;
	json_t *object; /* with --json */
	bool has_ended; /* the facts are from the record of ended keys */
};

/* A value may look like a number without being one, so the table decides. */
static bool has_trait(const char *name, enum attribute_trait trait)
{
	const struct attribute *a = attribute_find(name);

	return a != NULL && a->traits & trait;
}

/* Add a time that is given as SECONDS or @SECONDS since 1970. A terminal gets a
 * date. In JSON, the first form is a number. name need not be an attribute. */
static void put_time(struct shown *s, const char *name, const char *value)
{
	time_t seconds = (time_t)strtoll(value + (value[0] == '@'), NULL, 10);
	char date[DATE_SIZE];

	if (json) {
		json_t *number = json_loads(value, JSON_DECODE_ANY, NULL);

		json_object_set_new(s->object, name,
				    number != NULL ? number
						   : json_string(value));
	} else {
		text_printf(&s->out, "%s %s\n", name,
			    isatty(STDOUT_FILENO) ? date_format(seconds, date)
						  : value);
	}
}

static void put_fact(struct shown *s, const char *name, const char *value)
{
	if (has_trait(name, IS_TIME)) {
		put_time(s, name, value);
	} else if (!json) {
		char *safe = cli_printable(value);
		text_printf(&s->out, "%s %s\n", name, safe);
		free(safe);
	} else if (has_trait(name, IS_NAME)) {
		nodes_set_bytes(s->object, name, value, strlen(value));
	} else {
		json_t *number =
			has_trait(name, IS_NUMBER)
				? json_loads(value, JSON_DECODE_ANY, NULL)
				: NULL;

		json_object_set_new(
			s->object, name,
			number != NULL ? number
				       : nodes_string(value, strlen(value)));
	}
}

static int put_facts(struct shown *s, int dir_fd)
{
	static const char prefix[] = "user.ring.";
	char names[LIST_MAX];
	char *path = xasprintf("/proc/self/fd/%d/%s", dir_fd, s->path);
	ssize_t n = llistxattr(path, names, sizeof(names));
	int rc = n < 0 ? -errno : 0;

	free(path);
	for (ssize_t i = 0; i < n; i += (ssize_t)strlen(names + i) + 1) {
		struct text value = {0};
		const char *name = names + i;
		if (strncmp(name, prefix, sizeof(prefix) - 1) != 0)
			continue;
		name += sizeof(prefix) - 1;
		if (strcmp(name, "key") == 0 || strcmp(name, "item") == 0)
			continue; /* they come first */
		rc = cli_read_xattr(dir_fd, s->path, name, &value);
		if (rc == 0)
			put_fact(s, name, value.base);
		text_finish(&value);
		if (rc < 0 && rc != -ENODATA && rc != -E2BIG)
			return rc; /* the key was finished in the meantime */
		rc = 0;
	}
	return rc;
}

/* Only keys of `once` have this attribute, so it is not listed. */
static void put_once(struct shown *s, int dir_fd)
{
	struct text value = {0};

	if (cli_read_xattr(dir_fd, s->path, "once", &value) == 0)
		put_fact(s, "once", value.base);
	text_finish(&value);
}

static void put_wait(struct shown *s, const struct cli_mount *m)
{
	struct text what = {0};

	waits_put(m, s->path, &what);
	text_add(&what, "", 1);
	if (what.len > 1)
		put_fact(s, "waits_for", what.base);
	text_finish(&what);
}

static void put_hint(struct shown *s, const struct cli_mount *m)
{
	struct text hint = {0};

	ctl_hint_unattended(m, s->key, "", &hint);
	text_add(&hint, "", 1);
	if (hint.len > 1)
		put_fact(s, "hint", hint.base);
	text_finish(&hint);
}

/* A key goes by its item. Its name is shown only if that is another. */
static void put_key(struct shown *s, int dir_fd)
{
	char room[ITEM_NAME_SIZE];
	const char *name = item_name(s->key, room);
	struct text item = {0};
	const char *key = cli_read_xattr(dir_fd, s->path, "item", &item) == 0
				  ? item.base
				  : s->key;

	put_fact(s, "key", key);
	if (strcmp(key, name) != 0)
		put_fact(s, "name", name);
	text_finish(&item);
}

static void put_stderr(struct shown *s, int dir_fd)
{
	struct text tail = {0};
	char *rest = cli_read_xattr(dir_fd, s->path, "stderr", &tail) == 0
			     ? tail.base
			     : NULL;

	if (rest != NULL && json)
		put_fact(s, "stderr", rest);
	while (!json && rest != NULL && rest[0] != '\0')
		put_fact(s, "stderr", strsep(&rest, "\n"));
	text_finish(&tail);
}

static void put_event(struct shown *s, const struct event *e)
{
	struct text line = {0};

	event_put_began(e, &line);
	if (e->attempt != 0)
		text_printf(&line, " attempt %u", e->attempt);
	else
		text_printf(&line, " %s", e->outcome);
	if (e->node[0] != '\0')
		text_printf(&line, " on %s", e->node);
	if (e->attempt != 0) {
		text_puts(&line, ", ");
		event_put_took(e, &line);
		text_printf(&line, ": %s", e->outcome);
	}
	if (e->why[0] != '\0')
		text_printf(&line, ": %s", e->why);
	text_add(&line, "", 1);
	put_fact(s, "history", line.base);
	text_finish(&line);
}

static void put_history(struct shown *s, int dir_fd)
{
	struct events events;

	events_read(dir_fd, s->path, &events);
	if (json && events.n > 0)
		json_object_set_new(s->object, "history", events_json(&events));
	for (size_t i = 0; !json && i < events.n; i++)
		put_event(s, &events.all[i]);
	events_finish(&events);
}

static int gather(struct shown *s, const struct cli_mount *m)
{
	int dir_fd = m->keys_fd;
	struct text note = {0};

	free(s->path);
	s->path = cli_key_path(dir_fd, s->key);
	text_finish(&s->out);
	json_object_clear(s->object);
	int rc = cli_read_file(dir_fd, s->path, &note);
	bool is_lost = rc == -ENODATA;

	if (is_lost)
		rc = 0;
	if (rc == 0)
		put_key(s, dir_fd);
	if (rc == 0)
		rc = put_facts(s, dir_fd);
	if (rc == 0)
		put_once(s, dir_fd);
	if (rc == 0)
		put_wait(s, m);
	if (is_lost && json)
		json_object_set_new(s->object, "note_lost", json_true());
	else if (is_lost)
		text_puts(&s->out, "note_lost 1\n");
	else if (rc == 0 && json)
		nodes_set_bytes(s->object, "note", note.base, note.len);
	else if (rc == 0)
		text_printf(&s->out, "note_bytes %zu\n", note.len);
	if (rc == 0) {
		put_hint(s, m);
		put_history(s, dir_fd);
		put_stderr(s, dir_fd);
	}
	text_finish(&note);
	return rc;
}

/* ---- A key that is gone ---- */

struct newest_end {
	struct ended_key key;
	struct ended_gap gap;
	bool has_key, exists;
	bool has_gap; /* after key */
};

static void keep_end(void *data, const struct ended_key *key)
{
	struct newest_end *e = data;

	e->key = *key;
	e->has_key = true;
	e->has_gap = false;
}

static void keep_gap(void *data, struct ended_gap gap)
{
	struct newest_end *e = data;

	e->gap = gap;
	e->has_gap = true;
}

static void keep_existence(void *data, const char *name)
{
	(void)name;
	((struct newest_end *)data)->exists = true;
}

static void put_end_time(struct shown *s, const char *name, uint64_t us)
{
	char *value =
		xasprintf("%" PRIu64 ".%06" PRIu64, us / 1000000, us % 1000000);

	if (us != 0)
		put_time(s, name, value);
	free(value);
}

static void put_ended_key(struct shown *s, const struct ended_key *key,
			  const char *queue)
{
	char *attempts = xasprintf("%" PRIu64, key->n_attempts);
	char *closer = key->closer != 0 ? xasprintf("%" PRIu64, key->closer - 1)
					: NULL;
	const char *const facts[][2] = {
		{"key", key->item},    {"queue", queue},
		{"state", key->state}, {"result", key->result},
		{"cause", key->cause}, {"node", key->node},
		{"group", key->group}, {"attempts", attempts},
		{"closed_by", closer}, {"error", key->error}};

	for (size_t i = 0; i < sizeof(facts) / sizeof(facts[0]); i++)
		if (facts[i][1] != NULL && facts[i][1][0] != '\0')
			put_fact(s, facts[i][0], facts[i][1]);
	put_end_time(s, "claimed", key->claimed_us);
	put_end_time(s, "began", key->began_us);
	put_end_time(s, "since", key->ended_us);
	put_end_time(s, "ended", key->ended_us);
	free(closer);
	free(attempts);
}

/* Collect the facts of the key's newest end. Returns -ENOENT if there is none. */
static int gather_end(struct shown *s, const struct cli *c)
{
	struct newest_end e = {0};
	struct ended_query q = {.is_newest = true,
				.on_end = keep_end,
				.on_gap = keep_gap,
				.on_exists = keep_existence,
				.data = &e};

	ended_keys_select(&q, s->key);
	int rc = ended_keys_read(c->m.keys_dir, &q);

	if (rc < 0 || e.exists)
		return rc < 0 ? rc : gather(s, &c->m);
	if (e.has_gap) {
		struct text gap = {0};

		ended_keys_put_gap(e.gap, &gap);
		cli_say(c->verb, "%.*s%s", (int)gap.len, gap.base,
			e.has_key ? ", in which a later key of this name may "
				    "have ended"
				  : "");
		text_finish(&gap);
	}
	if (!e.has_key)
		return -ENOENT;
	text_finish(&s->out);
	json_object_clear(s->object);
	s->has_ended = true;
	put_ended_key(s, &e.key, c->m.queue);
	if (e.has_gap && json)
		json_object_set_new(s->object, "gap_after", json_true());
	else if (e.has_gap)
		text_puts(&s->out, "gap_after 1\n");
	return 0;
}

/* ---- The subcommand ---- */

static int run(struct cli *c)
{
	struct shown s = {.key = c->args[0], .object = json_object()};
	int rc = gather(&s, &c->m);

	/* Another node may have added the key a moment ago. */
	if (rc == -ENOENT) {
		rc = cli_catch_up(c->m.dir);
		if (rc == 0)
			rc = gather(&s, &c->m);
		if (rc == -ENOENT)
			rc = gather_end(&s, c);
	}
	if (rc == 0 && json)
		nodes_print(json_incref(s.object));
	else if (rc == 0)
		fwrite(s.out.base, 1, s.out.len, stdout);
	text_finish(&s.out);
	json_decref(s.object);
	free(s.path);
	int status =
		rc == 0 ? EX_OK
			: cli_refused(c->verb, s.key, rc,
				      rc == -ENOENT ? " (there is no such key, "
						      "or it has expired)"
						    : "");

	/* A script that finds its key must not pay for a search of all queues. */
	if (rc == -ENOENT ||
	    (rc == 0 && (s.has_ended || isatty(STDERR_FILENO)))) {
		(void)fflush(stdout);
		scope_mention_key(c, s.key);
	}
	return status;
}

const struct cli_verb verb_show = {
	.name = "show",
	.summary = "show the attributes of a key",
	.usage = "[OPTION]... K",
	.about = "Show the attributes of the key K, as lines of NAME VALUE. "
		 "For a waiting key, waits_for gives the reason. If no process "
		 "holds a running key, hint says how to release it. The "
		 "'history' lines list the submission and the attempts, and "
		 "the 'stderr' lines show the errors of the last failed "
		 "command. On a terminal, times are dates in UTC; otherwise "
		 "they are seconds since 1970. "
		 "The note is not included: read it in keys/K, or use "
		 "--json. In JSON, text that is not valid UTF-8 is "
		 "percent-encoded, and NAME_encoded is true.\n"
		 "If K is gone, show how the last key of this name has ended; "
		 "the line 'ended' then gives the time. Without -Q, also name "
		 "the queues in which K is or has ended.",
	.options = options,
	.status = "0 success; 1 there is no such key, and no record of one; 75 "
		  "this node does not have the key, and has no quorum",
	.examples = {"ringfs show order-42",
		     "ringfs show order-42 | sed -n 's/^token //p'",
		     "ringfs show --json order-42 | jq -r .holder"},
	.ring = CLI_ANY_RING,
	.queue = CLI_QUEUE_EXISTS,
	.arguments = CLI_KEYS,
	.most = 1,
	.inspects = true,
	.run = run,
};
