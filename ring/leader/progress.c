/* SPDX-License-Identifier: MIT */
#include "ring/leader/progress.h"

#include <assert.h>
#include <string.h>

#include "gossip/base/util.h"

/* A server may take this many times the duration of a commit. Even a disk as
 * fast as the majority's may need two flushes: one in progress, and one for the
 * new entry. The third allows for variation. */
#define N_FLUSHES 3

const struct progress_server *progress_find(const struct progress *p,
					    uint64_t server)
{
	for (size_t i = 0; i < p->n; i++)
		if (p->servers[i].ack.server == server)
			return &p->servers[i];
	return NULL;
}

void progress_inherit(struct progress *p, uint64_t server, uint64_t match)
{
	assert(p->n < PROGRESS_SERVERS_MAX);
	p->servers[p->n++] =
		(struct progress_server){.ack = {.server = server,
						 .match = match,
						 .n_chunks = UINT64_MAX},
					 .is_stalled = true};
}

/* Return the duration of the last measured commit, or the age of the pending
 * one if that is longer. */
static uint64_t measure_commit_ms(struct progress *p,
				  const struct progress_view *view,
				  uint64_t now_ms)
{
	if (p->timed_index != 0 && view->committed >= p->timed_index) {
		p->commit_ms = now_ms - p->timed_ms;
		p->timed_index = 0;
	}
	if (p->timed_index == 0) {
		p->timed_index = view->last > view->committed ? view->last : 0;
		p->timed_ms = now_ms;
	}
	return most(p->commit_ms, now_ms - p->timed_ms);
}

/* Record ack. Returns whether the server has stored anything since the last one. */
static bool record_ack(struct progress_server *s,
		       const struct progress_ack *ack, uint64_t now_ms)
{
	bool has_entries = ack->match > s->ack.match;
	bool has_chunks = ack->n_chunks > s->ack.n_chunks;

	/* Older entries prove nothing: the server may have stored them long
	 * before it joined the Raft group. */
	if (has_entries && ack->match > s->first_index)
		s->stored_ms = now_ms;
	if (has_entries)
		s->ack.match = ack->match;
	s->ack.n_chunks = ack->n_chunks;
	return has_entries || has_chunks;
}

static void update_stall_state(struct progress_server *s, bool is_keeping_up,
			       uint64_t wait_ms, uint64_t now_ms)
{
	if (is_keeping_up) {
		s->since_ms = now_ms;
		s->slowest_ms = wait_ms;
		s->is_stalled = false;
		return;
	}
	s->slowest_ms = most(s->slowest_ms, wait_ms);
	s->is_stalled |= now_ms - s->since_ms >=
			 most(PROGRESS_STALL_MS, N_FLUSHES * s->slowest_ms);
}

void progress_update(struct progress *p, const struct progress_view *view,
		     uint64_t now_ms)
{
	struct progress_server servers[PROGRESS_SERVERS_MAX];
	/* A leader that was paused has not read the acknowledgements yet. */
	uint64_t pause_ms = p->updated_ms != 0 ? now_ms - p->updated_ms : 0;
	uint64_t wait_ms = most(measure_commit_ms(p, view, now_ms), pause_ms);

	assert(view->n <= PROGRESS_SERVERS_MAX);
	for (size_t i = 0; i < view->n; i++) {
		const struct progress_ack *ack = &view->acks[i];
		const struct progress_server *known =
			progress_find(p, ack->server);
		const struct progress_server unknown = {
			.ack.server = ack->server,
			.first_index = view->last,
			.since_ms = now_ms};

		servers[i] = known != NULL ? *known : unknown;
		bool has_stored = record_ack(&servers[i], ack, now_ms);

		update_stall_state(&servers[i],
				   has_stored || ack->match >= view->committed,
				   wait_ms, now_ms);
	}
	memcpy(p->servers, servers, view->n * sizeof(servers[0]));
	p->n = view->n;
	p->updated_ms = now_ms;
}
