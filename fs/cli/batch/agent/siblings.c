/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/agent/siblings.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/cli/batch/agent/keeper.h"
#include "fs/cli/batch/hosts/basefile.h"
#include "fs/cli/batch/hosts/instance.h"
#include "fs/cli/batch/hosts/job.h"
#include "fs/cli/batch/hosts/series.h"
#include "fs/cli/batch/hosts/state.h"
#include "fs/cli/batch/hosts/workdir.h"
#include "fs/cli/cli.h"
#include "fs/cli/nodes.h"
#include "gossip/base/util.h"

/* Stopping a node takes time, and the caller waits for our first report. */
#define REMOVALS_MAX 2

/* Return whether the line `name` of the queue's activity is not 0, or `fallback` if the
 * node cannot tell. */
static bool has_activity(const char *workdir, const char *queue,
			 const char *name, bool fallback)
{
	char *node_dir = state_node_dir(workdir);
	char *path = xasprintf("%s/mnt/queues/%s", node_dir, queue);
	json_t *status = instance_status(node_dir);
	struct text facts = {0};
	int rc = strcmp(nodes_word(status, "state"), "ready") == 0
			 ? cli_read_xattr(-1, path, "activity", &facts)
			 : -EAGAIN;
	bool has = rc == 0 ? cli_number_in(facts.base, name) != 0
			   : rc != -ENOENT && fallback;

	text_finish(&facts);
	json_decref(status);
	free(path);
	free(node_dir);
	return has;
}

/* The keeper's record also covers a mount in a user namespace, which we cannot see. */
static bool has_finished_by_record(const char *workdir)
{
	struct state_progress p = state_progress(workdir);

	return p.n_items > 0 && p.n_done + p.n_failed == p.n_items;
}

bool siblings_is_working(const char *workdir, const char *queue)
{
	return state_read(workdir) == STATE_RUNNING &&
	       state_lock_holder(workdir, LOCK_KEEPER) != 0 &&
	       has_activity(workdir, queue, "items",
			    !has_finished_by_record(workdir));
}

static bool has_caller(const char *workdir)
{
	return state_lock_holder(workdir, LOCK_CALLERS) != 0;
}

/* A batch that is stopped on this host may be running on others. */
static bool is_abandoned(const char *workdir, const char *queue)
{
	return !has_caller(workdir) && !siblings_is_working(workdir, queue) &&
	       !has_activity(workdir, queue, "busy", false);
}

/* Return whether the batch in workdir belongs to the series of job. If so, store the
 * name of its queue. */
static bool is_in_series(const char *workdir, const struct job *job,
			 char queue[NODE_NAME_SIZE])
{
	struct job other;
	bool is = job_load(workdir, &other) && !other.keeps_queue &&
		  strcmp(other.command, job->command) == 0 &&
		  strcmp(other.dir, job->dir) == 0;

	if (is)
		memcpy(queue, other.queue, NODE_NAME_SIZE);
	job_finish(&other);
	return is;
}

bool siblings_find_detached(const char *workdir, const struct job *job,
			    char queue[NODE_NAME_SIZE])
{
	struct strings others = {0};
	bool is_found = false;

	workdir_list_others(workdir, &others);
	for (size_t i = 0; i < others.n && !is_found; i++) {
		const char *other = others.at[i].base;

		is_found = is_in_series(other, job, queue) &&
			   !has_caller(other) &&
			   siblings_is_working(other, queue);
	}
	strings_finish(&others);
	return is_found;
}

/* The lock keeps a caller from resuming the batch meanwhile. */
static void remove_unless_resumed(const char *workdir)
{
	int lock = state_try_lock(workdir, LOCK_CALLERS);

	if (lock < 0)
		return;
	keeper_remove_batch(workdir);
	close(lock);
}

static struct abandoned describe(const char *workdir)
{
	struct stat st = {0};

	stat(workdir_path(workdir, "job"), &st);
	return (struct abandoned){
		.name = workdir,
		.n_results = (uint64_t)state_progress(workdir).n_done,
		.used_s = (uint64_t)st.st_mtime};
}

void siblings_remove_surplus(const char *workdir, const struct job *job)
{
	struct strings others = {0};
	char queue[NODE_NAME_SIZE];
	size_t n = 0;

	workdir_list_others(workdir, &others);
	struct abandoned *all = xcalloc(others.n + 1, sizeof(*all));

	for (size_t i = 0; others.n > SERIES_KEPT_MAX && i < others.n; i++)
		if (is_in_series(others.at[i].base, job, queue) &&
		    is_abandoned(others.at[i].base, queue))
			all[n++] = describe(others.at[i].base);
	n = least(series_choose_surplus(all, n), REMOVALS_MAX);
	for (size_t i = 0; i < n; i++)
		remove_unless_resumed(all[i].name);
	free(all);
	strings_finish(&others);
}

void siblings_release_files(const char *workdir, const struct job *job)
{
	struct strings others = {0};

	if (job->paths.n > 0)
		workdir_list_others(workdir, &others);
	for (size_t i = 0; i < others.n; i++) {
		const char *other = others.at[i].base;
		struct job stored;

		if (job_load(other, &stored) && stored.paths.n > 0 &&
		    strcmp(stored.dir, job->dir) == 0 &&
		    !job_has_same_files(&stored, job) && !has_caller(other) &&
		    !siblings_is_working(other, stored.queue)) {
			keeper_pause(other);
			basefile_remove_all(other);
		}
		job_finish(&stored);
	}
	strings_finish(&others);
}
