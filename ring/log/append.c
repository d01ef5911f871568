/* SPDX-License-Identifier: MIT */
/* The log's disk, for the library: entries, terms and votes, by rules 14 to 16.
 * Nothing here blocks; only the log's worker does. */
#include "ring/log/group_impl.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "gossip/base/mem.h"
#include "gossip/base/util.h"

/* A disk that is slower than this counts as hanging (rule 16). */
#define FLUSH_MAX_MS 1000

struct append_job {
	struct disk_job job;
	struct group *g;
	struct raft_io_append *req;
	uint64_t posted_ms;
	struct append_job *next; /* in group.appends, or in group.lost */
	size_t n;
	struct wal_entry entries[];
};

struct vote_job {
	struct disk_job job;
	struct group *g;
	uint64_t term, vote;
	uint64_t posted_ms;
};

/* Record the flush that has completed a job. The jobs of one flush end at the same time,
 * and a job that waited began when the previous flush ended. */
static void note_flush(struct group *g, uint64_t posted_ms)
{
	struct flushes *f = &g->flushes;

	if (f->ended_ms == g->now_ms && posted_ms < g->now_ms)
		return;
	uint64_t ms =
		least(g->now_ms - most(posted_ms, f->ended_ms), FLUSH_MAX_MS);

	/* Until there are three, the first one stands in. */
	if (f->ended_ms == 0)
		f->ms[0] = ms;
	f->ms[2] = f->ms[1];
	f->ms[1] = f->ms[0];
	f->ms[0] = ms;
	f->ended_ms = g->now_ms;
	libraft_set_election_timeout(g);
}

int group_io_retry_full(struct group *g, const struct disk *worker,
			int (*op)(void *data), void *data)
{
	bool has_waited = false;
	int rc;

	while ((rc = op(data)) == -ENOSPC && !disk_is_closing(worker) &&
	       !g->config.inline_jobs) {
		if (!atomic_exchange(&g->log_full, true))
			g->config.wake(g->config.data);
		has_waited = true;
		usleep(100 * 1000);
	}
	if (has_waited && atomic_exchange(&g->log_full, false) &&
	    !disk_is_closing(worker))
		g->config.wake(g->config.data);
	return rc;
}

int group_io_with_room(struct group *g, int (*op)(void *job),
		       struct disk_job *job)
{
	/* A dropped write may have replaced entries. A later one would then follow
	 * the old entries, and make them look committed. */
	if (g->has_dropped_write)
		return -ENOSPC;
	int rc = group_io_retry_full(g, g->log_disk, op, job);

	g->has_dropped_write = rc == -ENOSPC;
	return rc;
}

static int append_once(void *job)
{
	struct append_job *a = (struct append_job *)job;

	return wal_append(a->g->wal, a->entries, a->n);
}

static int append_work(struct disk_job *job)
{
	return group_io_with_room(((struct append_job *)job)->g, append_once,
				  job);
}

static void append_done(struct disk_job *job)
{
	struct append_job *a = (struct append_job *)job;
	struct group *g = a->g;

	assert(g->appends == a);
	g->appends = a->next;
	if (g->appends == NULL)
		g->appends_tail = &g->appends;
	if ((job->rc == -ENOENT || job->rc == GROUP_STORE_REMOVED) &&
	    !g->closing)
		group_fail_removed(g, job->rc == -ENOENT ? "log" : "store");
	else if (job->rc != 0 && !g->closing)
		group_fail(g, "the log cannot be written: %s",
			   strerror(-job->rc));
	if (g->failed && !g->closing) { /* mute: the library is told later */
		a->next = g->lost;
		g->lost = a;
		return;
	}
	pace_add(&g->writes, g->now_ms - a->posted_ms);
	note_flush(g, a->posted_ms);
	a->req->cb(a->req, job->rc == 0 && !g->failed ? 0 : RAFT_CANCELED);
	free(a);
}

int group_io_append(struct raft_io *io, struct raft_io_append *req,
		    const struct raft_entry entries[], unsigned n,
		    raft_io_append_cb cb)
{
	struct group *g = io->impl;
	struct append_job *a = xmalloc(sizeof(*a) + n * sizeof(a->entries[0]));
	/* The library has truncated its own log before, and appends at its
	 * end. */
	uint64_t first = raft_last_index(&g->raft) + 1 - n;

	group_io_post_vote(g);
	req->cb = cb;
	*a = (struct append_job){
		.job = {.work = append_work, .done = append_done},
		.g = g,
		.req = req,
		.posted_ms = g->now_ms,
		.n = n};
	for (unsigned i = 0; i < n; i++)
		a->entries[i] = (struct wal_entry){
			.index = first + i,
			.term = entries[i].term,
			.type = (uint8_t)entries[i].type,
			.data = entries[i].buf.base, /* kept until cb */
			.len = entries[i].buf.len};
	for (unsigned i = 0; i < n; i++) {
		if (entries[i].type == RAFT_BARRIER) /* it is never filled */
			memset(entries[i].buf.base, 0, entries[i].buf.len);
		g->bytes_appended += entries[i].buf.len;
		tail_put(&g->tail, first + i, entries[i].term,
			 (uint8_t)entries[i].type, entries[i].buf.base,
			 entries[i].buf.len);
	}
	*g->appends_tail = a;
	g->appends_tail = &a->next;
	g->n_entries += n;
	disk_post(g->log_disk, &a->job);
	return 0;
}

uint64_t group_io_oldest(const struct group *g)
{
	return g->appends != NULL ? g->appends->posted_ms : NEVER;
}

/* Tell the library that a failed log has not written these entries. */
void group_io_give_up_appends(struct group *g)
{
	while (g->lost != NULL) {
		struct append_job *a = g->lost;

		g->lost = a->next;
		a->req->cb(a->req, RAFT_CANCELED);
		free(a);
	}
}

/* ---- Terms and votes ---- */

static int vote_once(void *job)
{
	struct vote_job *v = (struct vote_job *)job;

	return wal_set_vote(v->g->wal, v->term, v->vote);
}

static int vote_work(struct disk_job *job)
{
	return group_io_with_room(((struct vote_job *)job)->g, vote_once, job);
}

static void vote_done(struct disk_job *job)
{
	struct vote_job *v = (struct vote_job *)job;
	struct group *g = v->g;
	int rc = job->rc;

	note_flush(g, v->posted_ms);
	free(v);
	if (g->closing)
		return;
	if (rc != 0)
		group_fail(g, "the Raft term and vote cannot be written: %s",
			   strerror(-rc));
	g->n_votes_done++;
	group_net_release(g);
}

/* Write term and vote, behind everything that was posted before (rule 15). A
 * failure makes the server mute. What was written already is not written again:
 * that would be the term without its vote first, and a crash before the vote
 * follows would forget a vote that was given.
 *
 * The library sets a term and then the vote in it. So the job waits for
 * group_io_post_vote(), and both take one flush. */
static int post_vote(struct group *g, uint64_t term, uint64_t vote)
{
	if (term == g->last_term && vote == g->last_vote)
		return 0;
	g->last_term = term;
	g->last_vote = vote;
	g->n_votes += !g->has_unposted_vote;
	g->has_unposted_vote = true;
	return 0;
}

void group_io_post_vote(struct group *g)
{
	if (!g->has_unposted_vote)
		return;
	g->has_unposted_vote = false;
	struct vote_job *v = xcalloc(1, sizeof(*v));

	*v = (struct vote_job){.job = {.work = vote_work, .done = vote_done},
			       .g = g,
			       .term = g->last_term,
			       .vote = g->last_vote,
			       .posted_ms = g->now_ms};
	disk_post(g->log_disk, &v->job);
}

int group_io_set_term(struct raft_io *io, raft_term term)
{
	struct group *g = io->impl;

	/* A new term has no vote yet. The library also sets the present term
	 * again. */
	return term == g->last_term ? 0 : post_vote(g, term, 0);
}

int group_io_set_vote(struct raft_io *io, raft_id server)
{
	struct group *g = io->impl;

	return post_vote(g, raft_current_term(&g->raft), server);
}

void group_io_begin_term(struct group *g)
{
	post_vote(g, g->last_term + 1, g->found.server);
	group_io_post_vote(g);
}

/* ---- Does the disk answer? ---- */

static int try_work(struct disk_job *job)
{
	return vote_once(job);
}

static void try_done(struct disk_job *job)
{
	((struct vote_job *)job)->g->is_trying_disk = false;
	free(job);
}

/* Write term and vote once more. An error is an answer, too. */
void group_try_disk(struct group *g)
{
	if (g->is_trying_disk)
		return;
	g->is_trying_disk = true;
	struct vote_job *v = xcalloc(1, sizeof(*v));

	*v = (struct vote_job){.job = {.work = try_work, .done = try_done},
			       .g = g,
			       .term = g->last_term,
			       .vote = g->last_vote};
	disk_post(g->log_disk, &v->job);
}

bool group_is_trying_disk(const struct group *g)
{
	return g->is_trying_disk;
}
