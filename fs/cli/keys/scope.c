/* SPDX-License-Identifier: MIT */
#include "fs/cli/keys/scope.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "gossip/base/text.h"

#define NAMED_MAX 10 /* at most this many queues are named in a message */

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
