/* SPDX-License-Identifier: MIT */
/* A running group: what has to follow each call into the library. */
#include "ring/log/group_impl.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/statvfs.h>

#include "gossip/base/mem.h"
#include "gossip/base/util.h"

#define ROOM_LOW 65536u /* with less, and no spare segment, it is full */

static void forget_applied(struct group *g)
{
	bool leader = raft_state(&g->raft) == RAFT_LEADER;

	while (g->proposals != NULL &&
	       (!leader ||
		g->proposals->req.index <= raft_last_applied(&g->raft))) {
		struct proposal *p = g->proposals;

		g->proposals = p->next;
		free(p);
	}
}

/* Rule 3: a server leads once it has committed an entry in its own term. */
static void check_leader(struct group *g)
{
	bool leader = raft_state(&g->raft) == RAFT_LEADER && !g->failed;

	if (!leader) {
		g->barrier_sent = g->confirmed = false;
		group_net_deposed(g);
	} else if (!g->barrier_sent) {
		g->timeline.led_term = raft_current_term(&g->raft);
		memset(&g->barrier, 0, sizeof(g->barrier));
		g->barrier_sent =
			raft_barrier(&g->raft, &g->barrier, NULL) == 0;
		g->tick_at_ms = g->now_ms + HEARTBEAT_MS; /* which sends it */
	} else if (!g->confirmed &&
		   raft_last_applied(&g->raft) >= g->barrier.index) {
		g->confirmed = true;
	}
	/* Until a peer has answered, the library counts the whole log as in
	 * flight, and would hold the barrier back for a round trip. */
	raft_set_max_inflight_entries(&g->raft,
				      g->confirmed ? MAX_INFLIGHT : UINT_MAX);
}

static bool is_full(const struct group *g)
{
	return g->log_full || (g->prepare_full && wal_room(g->wal) < ROOM_LOW);
}

/* See how much room the disk has, but not in each turn. */
static void look_at_disk(struct group *g)
{
	struct statvfs fs;

	if (g->now_ms < g->look_at_ms && g->bytes_appended < g->look_at_bytes)
		return;
	g->look_at_ms = g->now_ms + LOOK_MS;
	g->look_at_bytes = g->bytes_appended + LOOK_BYTES;
	/* Each flush checks for deleted files, but an idle node does not flush. */
	if (statvfs(g->dir, &fs) != 0) {
		if (errno == ENOENT)
			group_fail_removed(g, "log");
		return;
	}
	if (group_has_lost_store(g))
		group_fail_removed(g, "store");
	uint64_t bytes = (uint64_t)fs.f_bavail * fs.f_frsize;
	g->free_bytes = bytes > RESERVE_BYTES ? bytes - RESERVE_BYTES : 0;
	g->io.capacity = g->free_bytes > 0 ? UINT16_MAX : 0;
}

static void check_full(struct group *g)
{
	bool full = is_full(g);

	if (full == g->was_full)
		return;
	g->was_full = full;
	group_say(g, full ? 4 : 5,
		  full ? "the disk is full: no changes are accepted until "
			 "space is freed in %s"
		       : "disk space is available again in %s",
		  g->config.dir);
}

/* Count the entries that stay in the log, and in memory, behind a snapshot, for
 * servers that are a little behind. */
static unsigned trailing(const struct group *g)
{
	uint64_t n = libraft_last_applied(g) - g->applied_at_snapshot + 1;
	uint64_t each = g->bytes_since_snapshot / n + 1;
	uint64_t keep = TRAILING_BYTES / each;

	if (keep > g->config.trailing_entries)
		keep = g->config.trailing_entries;
	return keep > 0 ? (unsigned)keep : 1;
}

/* If the disk has hardly any room for new keys, those that have ended must
 * leave it soon. */
static void check_snapshot(struct group *g)
{
	bool is_late = g->now_ms - g->snapshot_ms >= LOOK_MS;

	if (g->bytes_since_snapshot > SNAPSHOT_BYTES ||
	    (g->bytes_since_snapshot > 0 && g->free_bytes < TIGHT_BYTES &&
	     is_late))
		raft_set_snapshot_threshold(&g->raft, 1);
	if (!libraft_is_taking_snapshot(g))
		raft_set_snapshot_trailing(&g->raft, trailing(g));
}

void group_after(struct group *g)
{
	if (g->closing)
		return;
	forget_applied(g);
	check_leader(g);
	group_election_note_term(g);
	group_install_try(g);
	group_net_commit(g);
	look_at_disk(g);
	check_snapshot(g);
	group_io_prepare(g);
	check_full(g);
	group_moved_keep(g);
	group_io_post_vote(g);
}

/* ---- The functions of group.h ---- */

int group_propose(struct group *g, uint64_t now_ms, struct buf *b)
{
	size_t len = b->len;
	size_t padded = (len + ENTRY_HEADER + 7) / 8 * 8;

	group_set_time(g, now_ms);
	if (!g->confirmed || g->stalled || g->failed || len > UINT32_MAX)
		return -EAGAIN;
	struct buf e = {.base = mem_check(raft_malloc(padded)), .cap = padded};

	buf_u32(&e, (uint32_t)len);
	buf_u32(&e, 0);
	buf_put(&e, b->base, len);
	memset(e.base + e.len, 0, padded - e.len);
	struct raft_buffer bytes = {.base = e.base, .len = padded};
	struct proposal *p = xcalloc(1, sizeof(*p));

	if (raft_apply(&g->raft, &p->req, &bytes, 1, NULL) != 0) {
		raft_free(bytes.base);
		free(p);
		return -EAGAIN;
	}
	struct proposal **last = &g->proposals;

	while (*last != NULL)
		last = &(*last)->next;
	*last = p;
	free(b->base);
	*b = (struct buf){0};
	return 0;
}

void group_wake(struct group *g, uint64_t now_ms)
{
	group_set_time(g, now_ms);
	disk_take(g->log_disk);
	disk_take(g->store_disk);
	group_after(g);
}

uint64_t group_due_ms(const struct group *g)
{
	if (group_has_backlog(g))
		return g->now_ms;
	uint64_t collect_ms =
		g->put_collecting != NULL ? g->collect_at_ms : NEVER;

	return least(least(collect_ms, least(g->notice_at_ms, g->tick_at_ms)),
		     least(g->feed_at_ms, group_election_due_ms(g)));
}

/* A leader that is awake anyway sends its heartbeat a little early. */
static bool may_tick(const struct group *g, uint64_t now_ms)
{
	return now_ms + (g->confirmed ? TICK_EARLY_MS : 0) >= g->tick_at_ms;
}

bool group_is_due(const struct group *g, uint64_t now_ms)
{
	return now_ms >= group_due_ms(g) || may_tick(g, now_ms);
}

/* Without a leader, each server has an interval of its own. All of them ticked
 * when the last heartbeat came, and would otherwise stand for election in the
 * same millisecond. */
static uint32_t tick_interval(const struct group *g)
{
	bool alone =
		g->confirmed && group_is_alone(g) && g->feed.n_readers == 0;

	if (libraft_state(g) == RAFT_LEADER)
		return alone ? TICK_ALONE_MS : TICK_MS;
	return g->leader_heard_ms != NEVER &&
			       g->now_ms - g->leader_heard_ms < TICK_LED_MS
		       ? TICK_LED_MS
		       : TICK_LOST_MS + group_server_id(g) % TICK_LOST_MS / 2;
}

void group_tick(struct group *g, uint64_t now_ms)
{
	group_set_time(g, now_ms);
	if (may_tick(g, g->now_ms)) {
		g->tick_at_ms = g->now_ms + tick_interval(g);
		group_roles_check_disk(g);
		group_check_lag(g);
		group_moved_tick(g);
		g->is_ticking = true;
		if (!g->failed)
			group_election_tick_library(g);
		g->is_ticking = false;
		group_copy_tick(g);
		group_install_tick(g);
	}
	group_backlog_apply(g);
	group_election_tick(g);
	group_net_tick(g);
	group_io_collect(g);
	group_io_retry(g);
	group_after(g);
}

bool group_disk_step(struct group *g, bool log)
{
	return disk_step(log ? g->log_disk : g->store_disk);
}

void group_status(const struct group *g, struct group_status *out)
{
	*out = (struct group_status){
		.is_leader = g->confirmed && !g->stalled && !g->is_forked,
		.failed = g->failed,
		.stalled = g->stalled,
		.is_slow = group_is_disk_slow(g),
		.is_stuck = group_is_stuck(g),
		.is_lagging = g->lag.is_stalled,
		.stalled_ms = g->slow_since_ms,
		.full = is_full(g),
		.store_full = g->store_full,
		.is_store_damaged = g->is_store_damaged || g->is_log_damaged,
		.copy_full = g->copy_full,
		.room = wal_room(g->wal),
		.free_bytes = g->free_bytes,
		.lacks_room = g->feed.sign.lacks_room,
		.term = raft_current_term(&g->raft),
		.durable_term = g->n_votes == g->n_votes_done
					? raft_current_term(&g->raft)
					: 0,
		.has_voted = raft_voted_for(&g->raft) != 0,
		.applied = libraft_last_applied(g),
		.committed = raft_commit_index(&g->raft),
		.last = libraft_last_index(g),
		.log_bytes = wal_bytes(g->wal),
		.dropped_bytes = g->tail.end_before,
		.n_entries = g->n_entries,
		.n_syncs = g->n_syncs,
		.flush_ms = group_flush_ms(g),
		.errmsg = g->errmsg};
	group_roles_status(g, out);
}
