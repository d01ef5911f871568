/* SPDX-License-Identifier: MIT */
#include "fs/cli/admin/local_output.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/fetch.h"
#include "fs/cli/nodes.h"
#include "fs/cli/proc.h"
#include "gossip/base/util.h"

#define PAST_THE_END (INT64_MAX / 2) /* so that an answer has only the size */

struct tally {
	uint64_t n_jobs;
	int rc; /* the first error */
};

struct census {
	struct tally tally;
	int fd;		   /* from fetch_open() */
	const char *queue; /* NULL: the top level */
	/* The queries that are not sent yet: one for each stream of each job. */
	struct fetch fetches[OUTPUT_QUERIES_MAX];
	size_t n_fetches;
};

static void send_fetches(struct census *c)
{
	struct fetch *all[OUTPUT_QUERIES_MAX];

	for (size_t i = 0; i < c->n_fetches; i++)
		all[i] = &c->fetches[i];
	if (c->n_fetches > 0 && c->tally.rc == 0)
		c->tally.rc = fetch_next(c->fd, all, c->n_fetches);
	for (size_t i = 0; i < c->n_fetches; i += OUTPUT_N_STREAMS) {
		const struct fetch *job = &c->fetches[i];

		c->tally.n_jobs += job[OUTPUT_STDOUT].size > 0 ||
				   job[OUTPUT_STDERR].size > 0;
	}
	for (size_t i = 0; i < c->n_fetches; i++) {
		if (c->fetches[i].cursor.state == OUTPUT_UNREADABLE)
			c->tally.rc = -EIO;
		fetch_finish(&c->fetches[i]);
	}
	c->n_fetches = 0;
}

static void on_key(void *data, const char *name)
{
	struct census *c = data;

	for (enum output_stream s = 0; s < OUTPUT_N_STREAMS; s++) {
		struct fetch *f = &c->fetches[c->n_fetches++];

		fetch_init(f, c->queue, name, s);
		f->cursor.query.at = PAST_THE_END;
		f->cursor.query.is_only_here = true;
	}
	if (c->n_fetches == OUTPUT_QUERIES_MAX)
		send_fetches(c);
}

/* figures is the object of c->queue in status/json. */
static void visit_queue(struct census *c, const char *keys_dir,
			const json_t *figures)
{
	static const char *const folders[] = {"done", "parked"};

	for (size_t i = 0; i < 2 && c->tally.rc == 0; i++) {
		int rc = nodes_number(figures, folders[i]) > 0
				 ? cli_visit(keys_dir, folders[i], on_key, c)
				 : 0;

		if (rc != 0 && rc != -ENOENT) /* the queue was just removed */
			c->tally.rc = rc;
	}
}

static void visit_queues(struct census *c, const char *dir,
			 const json_t *document)
{
	const json_t *queue;
	size_t i;

	visit_queue(c, dir, json_object_get(document, "top_level"));
	json_array_foreach(json_object_get(document, "queues"), i, queue)
	{
		char *name = nodes_name(queue);
		char *keys_dir = xasprintf("%s/queues/%s", dir, name);

		c->queue = name;
		visit_queue(c, keys_dir, queue);
		free(keys_dir);
		free(name);
	}
	send_fetches(c);
}

static struct tally count_jobs(const char *dir, const json_t *document)
{
	static struct census c;

	c.fd = fetch_open(dir);
	if (c.fd < 0) {
		c.tally.rc = c.fd;
	} else {
		visit_queues(&c, dir, document);
		close(c.fd);
	}
	return c.tally;
}

/* A child counts, because a daemon that hangs would never let it go. */
static struct tally count_in_child(const char *dir, const json_t *document,
				   uint64_t wait_ms)
{
	struct tally tally = {.rc = -ETIMEDOUT};
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) < 0)
		return (struct tally){.rc = -errno};
	pid_t child = proc_fork();

	if (child == 0) {
		close(STDOUT_FILENO);
		close(STDERR_FILENO);
		tally = count_jobs(dir, document);
		write_all(ends[1], (const char *)&tally, sizeof(tally));
		_exit(0);
	}
	close(ends[1]);
	struct pollfd p = {.fd = ends[0], .events = POLLIN};

	if (child < 0)
		tally.rc = child;
	else if (poll(&p, 1, (int)least(wait_ms, INT32_MAX)) <= 0)
		kill(child, SIGKILL);
	else if (read(ends[0], &tally, sizeof(tally)) != sizeof(tally))
		tally.rc = -EIO;
	close(ends[0]);
	return tally;
}

static bool has_finished_jobs(const json_t *document)
{
	const json_t *totals = json_object_get(document, "totals");

	return nodes_number(totals, "done") + nodes_number(totals, "parked") >
	       0;
}

void local_output_warn(const char *verb, const char *dir,
		       const json_t *document, uint64_t wait_ms)
{
	if (!has_finished_jobs(document))
		return;
	struct tally tally = count_in_child(dir, document, wait_ms);

	if (tally.rc == -EACCES) /* such a user cannot make the node leave */
		return;
	if (tally.rc != 0)
		cli_say(verb,
			"cannot count the finished jobs that have their output "
			"only on this node: %s",
			strerror(-tally.rc));
	else if (tally.n_jobs == 1)
		cli_say(verb,
			"1 finished job has its output only on this node");
	else if (tally.n_jobs > 1)
		cli_say(verb,
			"%llu finished jobs have their output only on this "
			"node",
			(unsigned long long)tally.n_jobs);
	if (tally.rc != 0 || tally.n_jobs > 0)
		cli_say(verb,
			"to save it after the node has left, keep the state "
			"directory and mount it again; then use 'ringfs output "
			"[-Q QUEUE] KEY', or copy queues/QUEUE/output/ from "
			"the mount");
}
