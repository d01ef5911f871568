/* SPDX-License-Identifier: MIT */
#include "fs/cli/scope.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "fs/cli/end_row.h"
#include "fs/text/quote.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

#define NAMED_MAX 10 /* at most this many queues are named in a message */
/* The longest wait for the ends of a key, which may come from other members. */
#define SEARCH_MS 15000

static int compare_names(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

int scope_each_queue(const struct cli_mount *m,
		     int (*visit)(void *data, const struct cli_mount *queue),
		     void *data)
{
	struct cli_mount one = {.dir = m->dir,
				.fd = m->fd,
				.keys_dir = m->dir,
				.keys_fd = m->fd};
	char **names = NULL;
	size_t n = 0;
	int rc = visit(data, &one);

	if (rc == 0)
		rc = cli_list(m->dir, "queues", &names, &n);
	if (n > 0)
		qsort((void *)names, n, sizeof(*names), compare_names);
	for (size_t i = 0; i < n && (rc == 0 || rc == -ENOENT); i++) {
		one.queue = names[i];
		one.keys_dir = xasprintf("%s/queues/%s", m->dir, names[i]);
		one.keys_fd = open(one.keys_dir, O_RDONLY | O_CLOEXEC);
		if (one.keys_fd >= 0) {
			rc = visit(data, &one);
			close(one.keys_fd);
		} else if (errno != EACCES) {
			rc = cli_mount_error(one.keys_dir, -errno);
		}
		free(one.keys_dir);
	}
	cli_list_free(names, n);
	return rc == -ENOENT ? 0 : rc;
}

/* The queues that have keys in certain states. */
struct mention {
	const char *const *states; /* files of status/; ends with NULL */
	struct text names;
	size_t n;
};

static int add_if_used(void *data, const struct cli_mount *queue)
{
	struct mention *m = data;
	long long n = 0;

	for (size_t i = 0; queue->queue != NULL && m->states[i] != NULL; i++) {
		char *path = xasprintf("status/%s", m->states[i]);
		long long count = cli_read_number(queue->keys_fd, path);

		n += count > 0 ? count : 0;
		free(path);
	}
	if (n > 0 && ++m->n <= NAMED_MAX)
		text_printf(&m->names, "%s'%s' (%lld)", m->n > 1 ? ", " : "",
			    queue->queue, n);
	return 0;
}

static void mention(const struct cli *c, const char *const *states,
		    const char *sentence)
{
	struct mention m = {.states = states};

	if (c->m.queue == NULL)
		(void)scope_each_queue(&c->m, add_if_used, &m);
	if (m.n > NAMED_MAX)
		text_printf(&m.names, " and %zu more", m.n - NAMED_MAX);
	if (m.n > 0)
		cli_say(c->verb,
			"%s: %.*s; use -Q QUEUE or --all-queues to %s them",
			sentence, (int)m.names.len, m.names.base, c->verb);
	text_finish(&m.names);
}

void scope_mention_parked(const struct cli *c)
{
	static const char *const states[] = {"parked", NULL};

	mention(c, states, "these queues have parked keys");
}

void scope_mention_unfinished(const struct cli *c)
{
	static const char *const states[] = {"waiting", "delayed", "blocked",
					     "running", "parked",  NULL};

	mention(c, states,
		"the top level has no unfinished keys, but these queues do");
}

static void count_name(void *n, const char *)
{
	++*(size_t *)n;
}

static bool has_queues(const struct cli *c)
{
	size_t n = 0;

	return cli_visit(c->m.dir, "queues", count_name, &n) == 0 && n > 0;
}

void scope_mention_queues(const struct cli *c)
{
	if (c->m.queue == NULL && has_queues(c))
		cli_say(c->verb, "this is only the top level; use -Q QUEUE or "
				 "--all-queues for the keys in queues");
}

/* ---- The queues of one key ---- */

struct key_search {
	const char *verb, *key;
	json_t *fates; /* for each queue in which the key has ended: how it last did */
	size_t n_found;
};

static void keep_fate(void *data, const struct ended_key *key)
{
	const struct key_search *s = data;
	struct text fate = {0};

	text_printf(&fate, "was in a queue, where it ended (%s) at ",
		    end_row_result(key));
	ended_keys_put_time(key->ended_us, &fate);
	json_object_set_new_nocheck(s->fates, key->queue,
				    json_stringn(fate.base, fate.len));
	text_finish(&fate);
}

static void ignore_gap(void *, struct ended_gap)
{
}

static int mention_if_found(void *data, const struct cli_mount *queue)
{
	struct key_search *s = data;
	struct text state = {0};

	if (queue->queue == NULL)
		return 0;
	bool exists =
		cli_read_fact(queue->keys_fd, s->key, "state", &state) == 0;
	const char *fate = exists ? "is in a queue, where it is "
				  : json_string_value(json_object_get(
					    s->fates, queue->queue));

	if (fate != NULL && ++s->n_found <= NAMED_MAX) {
		char *option = scope_option(queue->queue);

		cli_say(s->verb, "'%s' %s%s:%s", s->key, fate,
			exists ? state.base : "", option);
		free(option);
	}
	text_finish(&state);
	return 0;
}

static void mention_found(const struct cli *c, struct key_search *s)
{
	(void)scope_each_queue(&c->m, mention_if_found, s);
	if (s->n_found > NAMED_MAX)
		cli_say(c->verb, "'%s' is or was in %zu more queues", s->key,
			s->n_found - NAMED_MAX);
}

void scope_mention_existing_key(const struct cli *c, const char *key)
{
	if (c->m.queue == NULL)
		mention_found(
			c, &(struct key_search){.verb = c->verb, .key = key});
}

void scope_mention_key(const struct cli *c, const char *key)
{
	if (c->m.queue != NULL || !has_queues(c))
		return;
	struct key_search s = {
		.verb = c->verb, .key = key, .fates = json_object()};
	struct ended_query q = {.is_for_all_queues = true,
				.end_ms = boot_ms() + SEARCH_MS,
				.on_end = keep_fate,
				.on_gap = ignore_gap,
				.data = &s};

	ended_keys_select(&q, key);
	int rc = ended_keys_read(c->m.dir, &q);

	mention_found(c, &s);
	if (rc < 0)
		cli_say(c->verb,
			"cannot search the ended keys of the queues: %s",
			strerror(-rc));
	json_decref(s.fates);
}

char *scope_option(const char *queue)
{
	if (queue == NULL)
		return xstrdup("");
	char *word = quote_argument_string(queue);
	/* Quotes set even a plain name off from the sentence. */
	const char *quote = strcmp(word, queue) == 0 ? "'" : "";
	char *option = xasprintf(" -Q %s%s%s", quote, word, quote);

	free(word);
	return option;
}
