/* SPDX-License-Identifier: MIT */
#include "fs/batch/reuse/stored.h"

#include <errno.h>
#include <unistd.h>

#include "fs/cli/channel.h"
#include "fs/cli/ctl.h"
#include "fs/batch/reuse/inspect.h"
#include "fs/batch/reuse/recorder.h"
#include "fs/ctl/record.h"
#include "fs/text/item.h"

#define SECOND_US 1000000
#define BATCH_MAX 4096 /* maximum keys in one request to `ctl` */

/* ---- Keys ---- */

uint64_t stored_parse_time_us(const char *facts, const char *name)
{
	int len = 0;
	const char *value = cli_fact_in(facts, name, &len);
	const char *dot = memchr(value, '.', (size_t)len);

	if (dot == NULL)
		return 0;
	return strtoull(value, NULL, 10) * SECOND_US +
	       strtoull(dot + 1, NULL, 10);
}

int stored_read_activity(const struct cli_mount *m, const char *name,
			 uint64_t *out)
{
	struct text facts = {0};
	int rc = cli_read_xattr(-1, m->keys_dir, "activity", &facts);

	*out = cli_number_in(facts.base, name);
	text_finish(&facts);
	return rc == -ENODATA ? 0 : rc;
}

static bool attribute_equals(const char *facts, const char *name,
			     const char *value)
{
	int len = 0;
	const char *has = cli_fact_in(facts, name, &len);

	return (size_t)len == strlen(value) &&
	       strncmp(has, value, (size_t)len) == 0;
}

int stored_read(const struct cli_mount *m, const char *folder, const char *key,
		struct stored_result *out)
{
	char *path = cli_path_in(folder, key);
	struct text facts = {0};
	int rc = cli_read_xattr(m->keys_fd, path, NULL, &facts);

	out->ended_us = stored_parse_time_us(facts.base, "since");
	out->token = cli_number_in(facts.base, "token");
	out->is_local =
		attribute_equals(facts.base, "from", inspect_node_name());
	out->has_failed = strcmp(folder, "parked") == 0;
	recorder_parse_fingerprint(facts.base, &out->files);
	if (rc == -ESTALE ||
	    (rc == 0 && !attribute_equals(facts.base, "state", folder)))
		rc = -ENOENT;
	text_finish(&facts);
	free(path);
	return rc;
}

void stored_add_change(struct stored_changes *c, const char *word,
		       const char *key, uint64_t token, const char *fingerprint)
{
	if (c->n++ == 0)
		text_puts(&c->records, "records\n");
	ctl_add_key(&c->records, word, key);
	if (token != 0)
		record_add_number(&c->records, "token", token);
	if (fingerprint != NULL)
		record_add_string(&c->records, "fingerprint", fingerprint);
	text_puts(&c->records, "\n");
}

int stored_send(const struct cli_mount *m, struct stored_changes *c)
{
	struct text answer = {0};
	size_t at = 0;
	int rc = c->n > 0 ? ctl_converse(m->keys_fd, &c->records, &answer) : 0;

	for (size_t i = 0; i < c->n && (rc == 0 || rc == -ENOENT); i++)
		rc = ctl_next_answer(&answer, &at);
	text_finish(&answer);
	text_finish(&c->records);
	c->n = 0;
	return rc == -ENOENT ? 0 : rc;
}

/* ---- Removing results ---- */

struct removal {
	const struct cli_mount *m;
	/* If set, remove the keys that are not in this input. If NULL, remove
	 * the results of earlier runs. */
	const struct tasks *input;
	const struct reuse_view *view;
	const char *folder;
	/* Use unlink(2), because a 1.1.0 daemon lacks the `ctl` command "remove". */
	bool unlinks;
	struct stored_changes changes;
	/* Keep results with output files; see stored_remove_results(). */
	bool keeps_outputs;
	struct stored_counts counts;
	int rc;
};

static int unlink_key(const struct removal *s, const char *name)
{
	char *path = cli_path_in(s->folder, name);
	int rc = unlinkat(s->m->keys_fd, path, 0) < 0 ? -errno : 0;

	free(path);
	return rc;
}

static int queue_ctl_command(struct removal *s, const char *word,
			     const char *name, uint64_t token)
{
	stored_add_change(&s->changes, word, name, token, NULL);
	return s->changes.n == BATCH_MAX ? stored_send(s->m, &s->changes) : 0;
}

static int remove_if_obsolete(struct removal *s, const char *name,
			      uint64_t ended_us, uint64_t token)
{
	if (s->input != NULL
		    ? tasks_find(s->input, name) != NULL
		    : !rule_is_from_earlier_run(s->view, ended_us, token))
		return 0;
	s->counts.n_removed++;
	return s->unlinks ? unlink_key(s, name)
			  : queue_ctl_command(s, "remove", name, token);
}

/* Send the last changes, and return the first error. */
static int finish_removal(struct removal *s, int listed)
{
	int sent = stored_send(s->m, &s->changes);

	if (s->rc == 0)
		s->rc = listed != 0 ? listed : sent;
	return s->rc;
}

static void on_listed_result(void *data, const struct record *r)
{
	struct removal *s = data;
	char *item = span_copy(record_get(r, "item"));
	char room[ITEM_NAME_SIZE];

	/* An older daemon does not list tokens. */
	if (record_get(r, "token").len == 0)
		s->rc = -EPROTONOSUPPORT;
	if (s->rc == 0)
		s->rc = remove_if_obsolete(s, item_name(item, room),
					   record_number(r, "since_us"),
					   record_number(r, "token"));
	free(item);
}

/* Remove the obsolete results, using a `ctl` listing to find them. Reading
 * done/ would take several requests for each key. It would also make the daemon
 * assume that done/ is watched, and raise inotify events for all later
 * results. */
static int remove_by_ctl_listing(struct removal *s)
{
	int listed =
		channel_list(s->m->keys_dir,
			     "keys state=4:done state=6:parked details=1:1\n",
			     on_listed_result, s);

	return finish_removal(s, listed);
}

static void remove_entry_if_obsolete(void *data, const char *name)
{
	struct removal *s = data;
	struct stored_result result = {0};
	int rc = s->rc != 0 ? s->rc
			    : stored_read(s->m, s->folder, name, &result);

	if (rc == 0 && s->keeps_outputs &&
	    (rule_has_output(&result.files) ||
	     (!result.has_failed && rule_has_removed_file(&result.files, 0))))
		s->counts.n_kept++;
	else if (rc == 0)
		rc = remove_if_obsolete(s, name, result.ended_us, result.token);
	s->rc = rc == -ENOENT ? 0 : rc;
}

static int remove_in_folder(struct removal *s, const char *folder)
{
	s->folder = folder;
	s->rc = 0;
	int listed =
		cli_visit(s->m->keys_dir, folder, remove_entry_if_obsolete, s);

	return finish_removal(s, listed);
}

static int remove_by_readdir(struct removal *s)
{
	int rc = remove_in_folder(s, "done");

	return rc == 0 ? remove_in_folder(s, "parked") : rc;
}

static int remove_obsolete(struct removal *s)
{
	int rc = !s->keeps_outputs && remove_by_ctl_listing(s) == 0
			 ? 0
			 : remove_by_readdir(s);

	s->unlinks = rc == -EINVAL;
	return s->unlinks ? remove_by_readdir(s) : rc;
}

int stored_remove_results(const struct cli_mount *m,
			  const struct reuse_view *view, bool keeps_outputs,
			  struct stored_counts *out)
{
	struct removal s = {
		.m = m, .view = view, .keeps_outputs = keeps_outputs};
	int rc = remove_obsolete(&s);

	*out = s.counts;
	return rc;
}

static void cancel_if_not_in_input(void *data, const char *name)
{
	struct removal *s = data;

	if (s->rc == 0 && tasks_find(s->input, name) == NULL)
		s->rc = queue_ctl_command(s, "cancel", name, 0);
}

int stored_remove_keys_not_in_input(const struct cli_mount *m,
				    const struct tasks *input)
{
	struct removal s = {.m = m, .input = input};
	int rc = finish_removal(
		&s, cli_visit(m->keys_dir, "keys", cancel_if_not_in_input, &s));

	return rc == 0 ? remove_obsolete(&s) : rc;
}
