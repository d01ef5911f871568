/* SPDX-License-Identifier: MIT */
#include "fs/cli/keys/scope.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "fs/cli/cron/end_row.h"
#include "fs/text/quote.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

#define NAMED_MAX 10 /* at most this many queues are named in a message */
/* Each queue needs its own pass over the record of ended keys. A hint makes SEARCHED_MIN
 * of them, and more until SEARCH_MS have passed. */
#define SEARCHED_MIN 20
#define SEARCH_MS    2000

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

void scope_mention_queues(const struct cli *c)
{
	size_t n = 0;

	if (c->m.queue == NULL &&
	    cli_visit(c->m.dir, "queues", count_name, &n) == 0 && n > 0)
		cli_say(c->verb, "this is only the top level; use -Q QUEUE or "
				 "--all-queues for the keys in queues");
}

/* ---- The queues of one key ---- */

struct key_search {
	const char *verb, *key;
	uint64_t end_ms;
	size_t n_found, n_searched, n_unsearched;
	struct text fate; /* of the key in the current queue, or empty */
};

static void keep_fate(void *data, const struct ended_key *key)
{
	struct text *fate = &((struct key_search *)data)->fate;

	fate->len = 0;
	text_printf(fate, "was in a queue, where it ended (%s) at ",
		    end_row_result(key));
	ended_keys_put_time(key->ended_us, fate);
}

static void ignore_gap(void *, struct ended_gap)
{
}

static void search_record(struct key_search *s, const struct cli_mount *queue)
{
	struct ended_query q = {
		.on_end = keep_fate, .on_gap = ignore_gap, .data = s};

	if (s->n_searched++ >= SEARCHED_MIN && boot_ms() >= s->end_ms) {
		s->n_unsearched++;
		return;
	}
	ended_keys_select(&q, s->key);
	int rc = ended_keys_read(queue->keys_dir, &q);

	if (rc < 0)
		s->fate.len = 0;
	s->n_unsearched += rc < 0 && rc != -ENOENT && rc != -EACCES;
}

static int mention_if_found(void *data, const struct cli_mount *queue)
{
	struct key_search *s = data;
	struct text state = {0};

	if (queue->queue == NULL)
		return 0;
	s->fate.len = 0;
	if (cli_read_fact(queue->keys_fd, s->key, "state", &state) == 0)
		text_printf(&s->fate, "is in a queue, where it is %s",
			    state.base);
	else if (!cli_queue_is_batch(queue))
		search_record(s, queue);
	if (s->fate.len > 0 && ++s->n_found <= NAMED_MAX) {
		char *option = scope_option(queue);

		cli_say(s->verb, "'%s' %.*s:%s", s->key, (int)s->fate.len,
			s->fate.base, option);
		free(option);
	}
	text_finish(&state);
	return 0;
}

void scope_mention_key(const struct cli *c, const char *key)
{
	struct key_search s = {
		.verb = c->verb, .key = key, .end_ms = boot_ms() + SEARCH_MS};
	char *word = quote_argument_string(key);

	if (c->m.queue == NULL)
		(void)scope_each_queue(&c->m, mention_if_found, &s);
	if (s.n_found > NAMED_MAX)
		cli_say(c->verb, "'%s' is or was in %zu more queues", key,
			s.n_found - NAMED_MAX);
	if (s.n_unsearched > 0)
		cli_say(c->verb,
			"the ended keys of %zu queues were not searched; "
			"'ringfs history --all-queues %s' searches all",
			s.n_unsearched, word);
	free(word);
	text_finish(&s.fate);
}

char *scope_option(const struct cli_mount *m)
{
	if (m->queue == NULL)
		return xstrdup("");
	char *word = quote_argument_string(m->queue);
	/* Quotes set even a plain name off from the sentence. */
	const char *quote = strcmp(word, m->queue) == 0 ? "'" : "";
	char *option = xasprintf(" -Q %s%s%s", quote, word, quote);

	free(word);
	return option;
}
