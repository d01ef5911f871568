/* SPDX-License-Identifier: MIT */
/* A store or a log that cannot be read while the group runs.
 *
 * The log and the keys in memory are intact, so the server keeps voting and serving.
 * With a damaged store it cannot send snapshots, and leaves that to others: a leader
 * steps down, and a feeder sends its readers away. */
#include "ring/log/group_impl.h"

#include <errno.h>
#include <string.h>

#include "gossip/base/mem.h"

#define NO_FEED_MS 3000
/* The next leader's store may be damaged too, and each handover delays commits. */
#define HAND_OVER_MS 10000

struct check_job {
	struct disk_job job;
	struct group *g;
	int log_rc;
	char log_errmsg[RING_ERRMSG_SIZE];
};

static bool is_damage(int rc)
{
	return rc == -EUCLEAN || rc == -EIO;
}

void group_damage_on_copy(struct group *g, int rc)
{
	if (!g->is_store_damaged)
		group_say(g, 4, "cannot send a snapshot of the store: %s",
			  rc == -EUCLEAN ? "it is damaged" : strerror(-rc));
	if (!is_damage(rc))
		return;
	g->is_store_damaged = true;
	g->feeds_from_ms = g->now_ms + NO_FEED_MS;
	if (g->now_ms >= g->hands_over_from_ms && group_step_down(g))
		g->hands_over_from_ms = g->now_ms + HAND_OVER_MS;
}

/* Thread: the store's worker, which alone has the store's descriptors. */
static int check_work(struct disk_job *job)
{
	struct check_job *c = (struct check_job *)job;
	struct group *g = c->g;
	const struct wal_config log = {.dir = g->dir,
				       .cluster = g->config.cluster,
				       .node = g->config.node,
				       .has_witness = g->config.has_witness};

	c->log_rc = wal_check(&log, c->log_errmsg);
	return store_check(g->store, g->check_errmsg);
}

static void check_done(struct disk_job *job)
{
	const struct check_job *c = (struct check_job *)job;
	struct group *g = c->g;

	g->check_rc = c->log_rc != 0 ? c->log_rc : job->rc;
	if (c->log_rc != 0)
		memcpy(g->check_errmsg, c->log_errmsg, sizeof(g->check_errmsg));
	if (c->log_rc == 0 || wal_is_damage(c->log_rc))
		g->is_log_damaged = c->log_rc != 0;
	if (job->rc == 0 || is_damage(job->rc))
		g->is_store_damaged = job->rc != 0;
	free(job);
}

void group_check_store(struct group *g)
{
	if (g->check_rc == -EINPROGRESS)
		return;
	struct check_job *c = xmalloc(sizeof(*c));

	*c = (struct check_job){.job = {.work = check_work, .done = check_done},
				.g = g};
	g->check_rc = -EINPROGRESS;
	disk_post(g->store_disk, &c->job);
}

int group_store_verdict(const struct group *g, const char **errmsg)
{
	*errmsg = g->check_errmsg;
	return g->check_rc;
}
