/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/run/unnamed.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/file.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "fs/cli/batch/hosts/series.h"
#include "fs/cli/batch/hosts/workdir.h"
#include "gossip/base/util.h"

/* The queue's directory, with a shared lock. Such a lock is local to this node. */
static int in_use = -1;

char *unnamed_create_name(const struct cli *c, const struct template *t)
{
	char *dir = getcwd(NULL, 0), *program = template_program(t);
	char series[ITEM_DIGEST_SIZE];
	struct utsname host = {0};
	uint64_t id = 0;

	uname(&host);
	char *context = xasprintf("%u:%s:%s:%s", geteuid(), host.nodename,
				  c->m.dir != NULL ? c->m.dir : "",
				  dir != NULL ? dir : "");

	template_digest(t, context, series);
	random_fill(&id, sizeof(id));
	char *name =
		xasprintf("%s-%.8s-%0*" PRIx64, program, series,
			  BATCH_ID_DIGITS, id >> (64 - 4 * BATCH_ID_DIGITS));

	free(context);
	free(program);
	free(dir);
	return name;
}

void unnamed_check(const struct cli *c)
{
	int rc = cli_catch_up(c->m.dir);

	if (cli_queue_is_batch(&c->m))
		return;
	if (rc < 0)
		exit(cli_refused(c->verb, c->m.queue, rc, ""));
	cli_usage(c->verb,
		  "there is no batch '%s' in %s/queues; it may have ended or "
		  "expired; for a named queue, write -Q NAME --resume",
		  c->m.queue, c->m.dir);
}

/* Return whether the queue a->name is an abandoned batch. If so, fill in a. */
static bool inspect(const struct cli *c, struct abandoned *a)
{
	char *path = xasprintf("%s/queues/%s", c->m.dir, a->name);
	const struct cli_mount m = {.queue = strrchr(path, '/') + 1,
				    .keys_dir = path};
	int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct text facts = {0};
	bool is = fd >= 0 && cli_queue_is_batch(&m) &&
		  flock(fd, LOCK_EX | LOCK_NB) == 0 &&
		  cli_read_number(fd, "status/workers") == 0 &&
		  cli_read_xattr(-1, path, "activity", &facts) == 0;

	if (is) {
		a->used_s = cli_number_in(facts.base, "ended");
		a->n_results = (uint64_t)cli_read_number(fd, "status/done");
	}
	if (fd >= 0)
		close(fd);
	text_finish(&facts);
	free(path);
	return is;
}

void unnamed_remove_surplus(const struct cli *c)
{
	size_t n_names = 0, n_in_series = 0, n = 0;
	size_t len = strlen(c->m.queue) - BATCH_ID_DIGITS;
	char **names = NULL;

	cli_list(c->m.dir, "queues", &names, &n_names);
	struct abandoned *all = xcalloc(n_names + 1, sizeof(*all));

	for (size_t i = 0; i < n_names; i++)
		if (strncmp(names[i], c->m.queue, len) == 0 &&
		    strcmp(names[i], c->m.queue) != 0)
			all[n_in_series++].name = names[i];
	for (size_t i = 0; n_in_series > SERIES_KEPT_MAX && i < n_in_series;
	     i++)
		if (inspect(c, &all[i]))
			all[n++] = all[i];
	n = series_choose_surplus(all, n);
	for (size_t i = 0; i < n; i++)
		workdir_remove_queue(c->m.dir, all[i].name);
	free(all);
	cli_list_free(names, n_names);
}

void unnamed_enter(const struct cli *c)
{
	in_use = open(c->m.keys_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (in_use >= 0)
		flock(in_use, LOCK_SH);
}

/* After an error, the queue stays until it expires. */
void unnamed_remove(const struct cli *c, bool has_failures)
{
	if (flock(in_use, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK)
		return;
	if (has_failures)
		workdir_remove_queue(c->m.dir, c->m.queue);
	else
		rmdir(c->m.keys_dir);
}
