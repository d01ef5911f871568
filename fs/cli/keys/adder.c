/* SPDX-License-Identifier: MIT */
#include "fs/cli/keys/adder.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/ctl.h"
#include "fs/ctl/record.h"
#include "fs/text/item.h"
#include "gossip/base/util.h"

#define KEYS_MAX 50000 /* in a batch */

/* Return the K of a dependency. All up to the first slash names a queue. */
static const char *key_in(const char *after)
{
	const char *slash = strchr(after, '/');

	return slash != NULL ? slash + 1 : after;
}

const char *adder_after_flaw(const char *after)
{
	const char *key = key_in(after);

	if (key == after)
		return item_flaw(key);
	char *queue =
		span_copy((struct span){after, (size_t)(key - 1 - after)});
	const char *flaw = queue[0] != '\0' ? cli_key_flaw(queue) : NULL;

	free(queue);
	return flaw != NULL || key[0] == '\0' ? flaw : item_flaw(key);
}

static void add_after(struct text *out, const char *after)
{
	const char *key = key_in(after);
	char room[ITEM_NAME_SIZE];
	char *text = xasprintf("%.*s%s", (int)(key - after), after,
			       key[0] != '\0' ? item_name(key, room) : "");

	record_add_string(out, "after", text);
	free(text);
}

void adder_add(struct adder *a, const struct new_key *key)
{
	struct text *out = &a->records;
	char text[32];

	ctl_add_key(out, "submit", key->item);
	if (key->note.len > 0)
		record_add(out, "note", key->note.at, key->note.len);
	if (key->priority != 0) {
		snprintf(text, sizeof(text), "%d", key->priority);
		record_add_string(out, "priority", text);
	}
	if (key->at_us != 0) {
		snprintf(text, sizeof(text), "@%" PRIu64 ".%06" PRIu64,
			 key->at_us / 1000000, key->at_us % 1000000);
		record_add_string(out, "at", text);
	}
	for (size_t i = 0; i < key->n_after; i++)
		add_after(out, key->after[i]);
	text_puts(out, "\n");
}

static bool after_exists(const struct cli_mount *m, const char *after)
{
	const char *key = key_in(after);
	char *dir = key == after      ? xasprintf("%s", m->keys_dir)
		    : after[0] == '/' ? xasprintf("%s", m->dir)
				      : xasprintf("%s/queues/%.*s", m->dir,
						  (int)(key - after), after);
	int fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	struct text state = {0};
	bool exists = fd >= 0 && (key[0] == '\0' ||
				  cli_read_fact(fd, key, "state", &state) == 0);

	if (fd >= 0)
		close(fd);
	text_finish(&state);
	free(dir);
	return exists;
}

char *adder_missing_after(const struct adder *a)
{
	struct span value;

	for (struct span rest = a->fields;
	     record_next(&rest, "after", &value);) {
		char *after = span_copy(value);

		if (!after_exists(a->m, after))
			return after;
		free(after);
	}
	return NULL;
}

static struct span take_batch(struct span *rest)
{
	struct span batch = {rest->at, 0};
	struct record r;

	for (int n = 0;
	     n < KEYS_MAX && batch.len < ADDER_BYTES_MAX + RECORD_BYTES_MAX &&
	     record_take(rest, &r) == 1;
	     n++)
		batch.len = (size_t)(rest->at - batch.at);
	return batch;
}

/* rc is the result of the batch as a whole. */
static void report_batch(struct adder *a, struct span batch, int rc,
			 const struct text *answer)
{
	struct record r;
	size_t at = 0;

	while (record_take(&batch, &r) == 1) {
		struct span item = record_get(&r, "item");
		char *name =
			span_copy(item.len > 0 ? item : record_get(&r, "key"));

		a->fields = r.fields;
		a->on_result(a->data, name,
			     rc < 0 ? rc : ctl_next_answer(answer, &at));
		free(name);
	}
}

int adder_send(struct adder *a)
{
	struct span rest = {a->records.base, a->records.len};
	bool is_known = true;

	while (rest.len > 0 && is_known) {
		struct span batch = take_batch(&rest);
		struct text ask = {0};
		struct text answer = {0};

		text_puts(&ask, "records\n");
		text_add(&ask, batch.at, batch.len);
		int rc = ctl_converse(a->m->keys_fd, &ask, &answer);

		is_known = rc != -EINVAL || batch.at != a->records.base;
		if (is_known)
			report_batch(a, batch, rc, &answer);
		text_finish(&ask);
		text_finish(&answer);
	}
	text_finish(&a->records);
	return is_known ? 0 : -EINVAL;
}
