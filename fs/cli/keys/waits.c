/* SPDX-License-Identifier: MIT */
#include "fs/cli/keys/waits.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "fs/cli/cli.h"
#include "fs/cli/keys/adder.h"
#include "fs/text/date.h"
#include "fs/text/item.h"
#include "gossip/base/textfile.h"

#define NAMED_MAX 5 /* at most this many dependencies are named */

/* Return an attribute as an integer, or 0 if it is missing or not a number.
 * Skips the leading @ of a time. */
static uint64_t read_number_xattr(int dir_fd, const char *path,
				  const char *name)
{
	struct text value = {0};

	cli_read_xattr(dir_fd, path, name, &value);
	uint64_t n = strtoull(value.base + (value.base[0] == '@'), NULL, 10);

	text_finish(&value);
	return n;
}

static void put_delay(int dir_fd, const char *path, struct text *out)
{
	time_t ready = (time_t)read_number_xattr(dir_fd, path, "ready");
	bool is_asked = (time_t)read_number_xattr(dir_fd, path, "at") == ready;
	char date[DATE_SIZE];

	text_printf(out, "%s, %s",
		    is_asked ? "its start time" : "the end of its back-off",
		    date_format(ready, date));
}

/* Describe one dependency, of the form K, Q/K or Q/. Show a key's item instead
 * of its name. */
static void put_dependency(const struct cli_mount *m, const char *one,
			   struct text *out)
{
	const char *slash = strchr(one, '/');
	const char *name = slash != NULL ? slash + 1 : one;
	struct text item = {0};

	adder_read_after(m, one, "item", &item);
	text_printf(out, "%s'%.*s%s'", name[0] == '\0' ? "the keys of " : "",
		    (int)(name - one), one, item.len > 0 ? item.base : name);
	text_finish(&item);
}

static void put_dependencies(const struct cli_mount *m, const char *path,
			     struct text *out)
{
	struct text after = {0};
	size_t n = 0;

	cli_read_xattr(m->keys_fd, path, "after", &after);
	text_puts(out, after.len > 0 ? "the success of " : "other keys");
	/* If a name has a newline, each name ends with a NUL. */
	bool has_nuls = after.len > 0 && after.base[after.len - 1] == '\0';

	for (size_t at = 0; at < after.len; n++) {
		char *one = after.base + at;
		size_t len = has_nuls ? strlen(one) : strcspn(one, "\n");

		one[len] = '\0';
		at += len + 1;
		if (n >= NAMED_MAX)
			continue;
		text_puts(out, n > 0 ? ", " : "");
		put_dependency(m, one, out);
	}
	if (n > NAMED_MAX)
		text_printf(out, " and %zu more", n - NAMED_MAX);
	text_finish(&after);
}

/* Describe how the key's group delays it. Returns false if it does not. */
static bool put_group_wait(int dir_fd, const char *path, struct text *out)
{
	struct text hold = {0}, policy = {0};
	bool is_held = cli_read_xattr(dir_fd, path, "hold", &hold) == 0;
	struct span ahead = {hold.base, hold.len};

	if (is_held && span_take(&ahead, "behind ")) {
		text_printf(out,
			    "its turn in its group, whose next key is '%s'",
			    ahead.at);
	} else if (is_held) {
		cli_read_xattr(dir_fd, ".", hold.base, &policy);
		text_printf(out, "its group, which is at the %s of %s",
			    hold.base, policy.base);
	}
	text_finish(&hold);
	text_finish(&policy);
	return is_held;
}

static void put_queue_wait(int dir_fd, const char *path, struct text *out)
{
	long long limit = (long long)read_number_xattr(dir_fd, ".", "limit");
	long long running = cli_read_number(dir_fd, "status/running");
	long long workers = cli_read_number(dir_fd, "status/workers");

	if (read_number_xattr(dir_fd, ".", "paused") != 0)
		text_puts(out, "the queue, which is paused");
	else if (workers == 0)
		text_puts(out, "a worker, and the queue has none");
	else if (put_group_wait(dir_fd, path, out))
		return;
	else if (limit > 0 && running >= limit)
		text_printf(out, "room below the queue's limit of %lld", limit);
	else if (workers > running &&
		 read_number_xattr(dir_fd, ".", "rate") != 0)
		text_puts(out, "its turn, at the queue's rate");
	else
		text_puts(out, "a free worker");
}

/* If the item is unsafe, so that only some top-level workers take it, describe
 * those workers and return true. */
static bool put_trusted_worker_wait(int dir_fd, const char *path,
				    struct text *out)
{
	uint64_t uid = read_number_xattr(dir_fd, path, "submitter");
	struct text item = {0};
	bool is_unsafe = uid != 0 &&
			 cli_read_xattr(dir_fd, path, "item", &item) == 0 &&
			 item_is_unsafe(item.base);

	if (is_unsafe)
		text_printf(out,
			    "a worker of user %llu, or one with "
			    "--unsafe-items: its item could name a file "
			    "outside the working directory",
			    (unsigned long long)uid);
	text_finish(&item);
	return is_unsafe;
}

static void put_top_level_wait(int dir_fd, const char *path, struct text *out)
{
	struct text holder = {0};

	cli_read_xattr(dir_fd, path, "holder", &holder);
	if (!put_trusted_worker_wait(dir_fd, path, out))
		text_printf(out, "a worker to take it from recover/ on %s",
			    holder.len > 0 ? holder.base : "any node");
	text_finish(&holder);
}

/* A key that waits for disk space has a holder only if no other node may run
 * it. */
static void put_disk_space_wait(int dir_fd, const char *path, struct text *out)
{
	struct text holder = {0};

	cli_read_xattr(dir_fd, path, "holder", &holder);
	if (holder.len > 0)
		text_printf(out, "disk space on its ring owner, %s",
			    holder.base);
	else
		text_puts(out, "a node with more disk space");
	text_finish(&holder);
}

/* Describe why idle workers cannot take the key, from its attribute `obstacle`.
 * Returns false if there is no obstacle. */
static bool put_obstacle(int dir_fd, const char *path, struct text *out)
{
	struct text value = {0};
	size_t len = out->len;

	cli_read_xattr(dir_fd, path, "obstacle", &value);
	struct span ahead = {value.base, value.len};

	if (span_take(&ahead, "behind "))
		text_printf(out,
			    "the end of '%s', because last attempts after a "
			    "crash run one at a time",
			    ahead.at);
	else if (strcmp(value.base, "disk") == 0)
		put_disk_space_wait(dir_fd, path, out);
	else if (strcmp(value.base, "barred") == 0)
		text_puts(out, "a free worker on a node that is not barred");
	else if (strcmp(value.base, "elsewhere") == 0)
		text_puts(out,
			  "a free worker on a node where it has not failed");
	else if (strcmp(value.base, "backoff") == 0)
		text_puts(out, "the end of its back-off");
	text_finish(&value);
	return out->len > len;
}

void waits_put(const struct cli_mount *m, const char *path, struct text *out)
{
	struct text state = {0};

	if (put_obstacle(m->keys_fd, path, out))
		return;
	cli_read_xattr(m->keys_fd, path, "state", &state);
	if (read_number_xattr(m->keys_fd, path, "submitting") != 0)
		text_puts(out, "its producer, which still has the file open");
	else if (strcmp(state.base, "delayed") == 0)
		put_delay(m->keys_fd, path, out);
	else if (strcmp(state.base, "blocked") == 0)
		put_dependencies(m, path, out);
	else if (strcmp(state.base, "offered") == 0 && m->queue != NULL &&
		 read_number_xattr(m->keys_fd, path, "once") == 0)
		put_queue_wait(m->keys_fd, path, out);
	else if (strcmp(state.base, "offered") == 0 &&
		 read_number_xattr(m->keys_fd, path, "once") == 0)
		put_top_level_wait(m->keys_fd, path, out);
	text_finish(&state);
}
