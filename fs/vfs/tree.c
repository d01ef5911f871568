/* SPDX-License-Identifier: MIT */
/* The life of the tree, and the distribution of events to its directories. */
#include "fs/vfs/vfs.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "fs/vfs/entries.h"
#include "fs/vfs/errand.h"
#include "fs/vfs/journal.h"
#include "fs/callers/inspector.h"
#include "fs/vfs/late_size.h"
#include "fs/vfs/sharing.h"
#include "fs/vfs/turns.h"
#include "gossip/base/buf.h"
#include "gossip/base/util.h"

_Static_assert((int)TREE_N_DIRS <= HERALD_DIRS, "the herald has room for all");

struct tree *tree_reserve(void)
{
	return xcalloc(1, sizeof(struct tree));
}

struct tree *tree_create(const struct tree_config *config)
{
	struct tree *t =
		config->reserved != NULL ? config->reserved : tree_reserve();

	t->ring = config->ring;
	t->herald = config->herald;
	t->mountpoint = xstrdup(config->mountpoint);
	t->uid = config->uid;
	t->gid = config->gid;
	t->write_mode = config->write_mode;
	t->is_shared = !config->keeps_others_out;
	t->version = xstrdup(config->version);
	t->address = xstrdup(config->address);
	t->upgrade = xstrdup("none");
	t->on_upgrade = config->on_upgrade;
	t->has_fatal_signal = config->has_fatal_signal;
	t->write_backup = config->write_backup;
	t->is_displaced = config->is_displaced;
	t->put_restart_reason = config->put_restart_reason;
	t->data_of_owner = config->data;
	t->cluster = config->cluster;
	t->output = config->output;
	t->expect = config->expect;
	t->restart_grace_ms = config->restart_grace_ms;
	t->last_repair_s = config->last_repair_s;
	t->recover_after_ms = config->recover_after_ms;
	t->remind_ms = config->remind_ms;
	clock_gettime(CLOCK_REALTIME, &t->started);
	held_read_timeout();
	t->last_handle = t->last_serial = t->first_id = config->first_id;
	t->generation.number = (uint32_t)config->first_id;
	t->dirs = config->dirs;
	for (unsigned i = 0; i < TREE_N_DIRS; i++) {
		assert(t->dirs[i]->which == i);
		t->changed[i] = t->started;
		if (t->dirs[i]->flags & DIR_QUEUES)
			t->queues = t->dirs[i];
		if (t->dirs[i]->flags & DIR_VIEW)
			t->views[t->dirs[i]->view] = i;
	}
	t->inspector = inspector_create(config->loop);
	tree_lock_init(t);
	sharing_init(t, config);
	late_size_init(t);
	for (unsigned i = 0; i < TREE_N_DIRS; i++)
		if (t->dirs[i]->init != NULL)
			t->dirs[i]->init(t);
	if (config->inherits_mount && t->is_shared)
		entries_renew_all(t);
	return t;
}

void tree_set_mount(struct tree *t, struct fuse_session *session, dev_t device)
{
	t->session = session;
	t->device = device;
}

void tree_destroy(struct tree *t)
{
	if (t == NULL)
		return;
	inspector_destroy(t->inspector);
	errand_finish(t);
	sharing_finish(t);
	late_size_finish(t);
	for (size_t i = 0; i < CALL_BUCKETS; i++)
		assert(t->waiting[i] == NULL);
	while (t->handles != NULL) /* after an abort there were no releases */
		handle_free(t, t->handles);
	tree_lock_finish(t);
	turns_finish(t);
	entries_finish(t);
	tree_known_finish(t);
	generation_finish(&t->generation);
	for (unsigned i = 0; i < TREE_N_DIRS; i++)
		if (t->dirs[i]->finish != NULL)
			t->dirs[i]->finish(t);
	caller_finish(t);
	free(t->groups);
	free(t->upgrade);
	free(t->address);
	free(t->version);
	free(t->mountpoint);
	free(t);
}

void tree_herald_dirs(const struct dir *const *dirs,
		      struct herald_config *config)
{
	for (size_t i = 0; i < TREE_N_DIRS; i++) {
		unsigned flags = dirs[i]->flags;

		if (flags & DIR_HERALDED)
			config->dirs[i] = tree_dir_name(dirs[i]);
		if (flags & DIR_QUEUES)
			config->queues = (size_t)1 << i;
		if (flags & DIR_HERALDED && flags & DIR_BEST_EFFORT)
			config->best_effort |= (size_t)1 << i;
		if (flags & DIR_DELAYED)
			config->delayed |= (size_t)1 << i;
		if (flags & DIR_REWRITTEN)
			config->rewritten |= (size_t)1 << i;
	}
}

static void on_change(struct tree *t, const struct ring_change *change)
{
	const unsigned owned = 1u << RING_VIEW_OWNED;

	t->n_changes++;
	call_hear(t, change);
	if ((change->before ^ change->after) & owned)
		tree_journal_entry(t, change->key->queue, TREE_OWNED,
				   change->key->name, change->after & owned);
	for (unsigned i = 0; i < TREE_N_DIRS; i++)
		if (t->dirs[i]->on_change != NULL)
			t->dirs[i]->on_change(t, change);
}

void tree_on_changes(struct tree *t, const struct ring_change *changes,
		     size_t n)
{
	journal_cork(t->journal);
	for (size_t i = 0; i < n; i++)
		on_change(t, &changes[i]);
	journal_uncork(t->journal);
}

void tree_on_queue(struct tree *t, const struct ring_queue_change *change)
{
	const struct ring_queue *q = ring_queue_id(t->ring, change->id);

	if (change->news == RING_QUEUE_CHANGED && t->is_shared &&
	    ring_queue_is_private(q))
		entries_renew(t, change->id);
	tree_journal_queue(t, change->name);
	for (unsigned i = 0; i < TREE_N_DIRS; i++)
		if (t->dirs[i]->on_queue != NULL)
			t->dirs[i]->on_queue(t, change);
}

void tree_on_status(struct tree *t)
{
	for (unsigned i = 0; i < TREE_N_DIRS; i++)
		if (t->dirs[i]->on_status != NULL)
			t->dirs[i]->on_status(t);
}

void tree_on_election(struct tree *t, const struct ring_election_change *change)
{
	for (unsigned i = 0; i < TREE_N_DIRS; i++)
		if (t->dirs[i]->on_election != NULL)
			t->dirs[i]->on_election(t, change);
}

void tree_on_peers(struct tree *t)
{
	for (unsigned i = 0; i < TREE_N_DIRS; i++)
		if (t->dirs[i]->on_peers != NULL)
			t->dirs[i]->on_peers(t);
}

void tree_on_upgrade(struct tree *t, const char *said)
{
	free(t->upgrade);
	t->upgrade = xstrdup(said);
}

static uint64_t n_events(const struct tree *t)
{
	struct herald_stats herald = {0};

	if (t->herald != NULL)
		herald_stats(t->herald, &herald);
	return t->n_changes + herald.announced;
}

uint32_t tree_flush(struct tree *t, uint64_t now_ms)
{
	t->turn++;
	caller_sweep(t);
	inspector_tick(t->inspector, now_ms);
	held_tick(now_ms);
	uint64_t due_ms = tree_lock_tick(t, now_ms);

	late_size_tick(t);
	due_ms = least(due_ms, sharing_tick(t, now_ms));
	due_ms = least(due_ms, turns_tick(t, now_ms));
	due_ms = least(due_ms, entries_tick(t, now_ms));
	due_ms = least(due_ms, errand_tick(t, now_ms));
	due_ms = least(due_ms, trim_tick(&t->trim, n_events(t),
					 ring_log_dropped(t->ring), now_ms));
	for (unsigned i = 0; i < TREE_N_DIRS; i++)
		if (t->dirs[i]->on_flush != NULL)
			due_ms = least(due_ms, t->dirs[i]->on_flush(t, now_ms));
	due_ms = least(due_ms, inspector_due_ms(t->inspector));
	due_ms = least(due_ms, held_due_ms());
	return due_ms <= now_ms ? 0
				: (uint32_t)least(due_ms - now_ms, UINT32_MAX);
}

bool tree_has_listener(const struct tree *t)
{
	return t->has_listener;
}

void tree_count_idle_worker(struct tree *t, int n)
{
	bool had_workers = t->n_waiting > 0;

	t->n_waiting += (unsigned)n;
	if (had_workers != (t->n_waiting > 0) && !t->draining)
		ring_set_workers(t->ring, boot_ms(), !had_workers);
}

void tree_hold(struct tree *t, bool on)
{
	if (t->is_held == on)
		return;
	t->is_held = on;
	for (unsigned i = 0; i < TREE_N_DIRS; i++)
		if (t->dirs[i]->on_hold != NULL)
			t->dirs[i]->on_hold(t);
}

void tree_drain(struct tree *t)
{
	t->draining = true;
	t->output = NULL;
	inspector_drain(t->inspector);
	for (unsigned i = 0; i < TREE_N_DIRS; i++)
		if (t->dirs[i]->drain != NULL)
			t->dirs[i]->drain(t);
	held_drain();
	tree_lock_drain(t);
	sharing_drain(t);
}
