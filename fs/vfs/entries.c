/* SPDX-License-Identifier: MIT */
#include "fs/vfs/entries.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/callers/inspector.h"
#include "fs/vfs/vfs.h"
#include "gossip/base/util.h"

#define RETRY_MS 1000 /* after a renewal that found no helper, or hangs */

struct stale_root {
	uint32_t queue;
	UT_hash_handle hh;
};

struct entries {
	struct stale_root *stale; /* by queue; the oldest is first */
	bool is_renewing;
	uint32_t queue;	  /* that is being renewed */
	uint64_t rest_ms; /* no renewal begins earlier */
};

static _Atomic pid_t renewing_tid; /* 0: none */

bool entries_may_cache(const struct tree *t, const struct dir *d,
		       uint32_t queue)
{
	return !t->is_shared ||
	       (!tree_is_for_group(t, d) &&
		!ring_queue_is_private(ring_queue_id(t->ring, queue)));
}

void entries_renew(struct tree *t, uint32_t queue)
{
	struct stale_root *root = NULL;

	if (t->entries == NULL)
		t->entries = xcalloc(1, sizeof(*t->entries));
	HASH_FIND(hh, t->entries->stale, &queue, sizeof(queue), root);
	if (root != NULL)
		return;
	root = xcalloc(1, sizeof(*root));
	root->queue = queue;
	HASH_ADD(hh, t->entries->stale, queue, sizeof(root->queue), root);
}

void entries_renew_all(struct tree *t)
{
	entries_renew(t, RING_TOP);
	for (const struct ring_queue *q = ring_next_queue(t->ring, NULL);
	     q != NULL; q = ring_next_queue(t->ring, q))
		entries_renew(t, q->id);
}

bool entries_is_renewal(fuse_req_t req)
{
	pid_t tid = fuse_req_ctx(req)->pid;

	return tid != 0 && tid == renewing_tid;
}

/* The kernel looks up the new name of a link even if it is cached. The link always
 * fails, also if another filesystem covers the mount. Thread: a helper. */
static void look_up_paths(void *payload, size_t size)
{
	const char *paths = payload;

	renewing_tid = gettid();
	for (size_t at = 0; at < size; at += strlen(paths + at) + 1)
		if (link("/", paths + at) == 0)
			abort(); /* a directory cannot be linked */
	renewing_tid = 0;
}

/* A directory that the kernel does not know must stay so, or it would get events. */
static bool needs_renewal(const struct tree *t, const struct dir *d,
			  uint32_t queue)
{
	return tree_is_shown(d, queue) && !(d->flags & DIR_IS_FILE) &&
	       !entries_may_cache(t, d, queue) &&
	       (!(d->flags & DIR_HERALDED) ||
		tree_is_looked_up(t, queue, d->which));
}

/* Append the paths to renew in the root of queue, each with its NUL. */
static void put_paths(const struct tree *t, uint32_t queue, struct text *out)
{
	const char *name = tree_queue_name(t, queue);

	if (queue != RING_TOP && name == NULL)
		return;
	for (unsigned i = 0; i < TREE_N_DIRS; i++) {
		if (!needs_renewal(t, t->dirs[i], queue))
			continue;
		text_puts(out, t->mountpoint);
		if (name != NULL)
			text_printf(out, "/%s/%s", t->queues->name, name);
		text_printf(out, "/%s", tree_dir_name(t->dirs[i]));
		text_add(out, "", 1);
	}
}

static void on_renewed(void *tree, const void *payload)
{
	struct tree *t = tree;

	t->entries->is_renewing = false;
	if (payload != NULL)
		return;
	t->entries->rest_ms = boot_ms() + RETRY_MS;
	entries_renew(t, t->entries->queue);
}

static void renew_oldest(struct tree *t)
{
	struct entries *e = t->entries;
	struct stale_root *root = e->stale;
	struct text paths = {0};

	e->queue = root->queue;
	HASH_DEL(e->stale, root);
	free(root);
	put_paths(t, e->queue, &paths);
	e->is_renewing = paths.len > 0;
	if (e->is_renewing)
		inspector_start(t->inspector,
				&(struct inspection){.uid = t->uid,
						     .payload = paths.base,
						     .size = paths.len,
						     .run = look_up_paths,
						     .done = on_renewed,
						     .data = t});
	text_finish(&paths);
}

uint64_t entries_tick(struct tree *t, uint64_t now_ms)
{
	const struct entries *e = t->entries;

	/* The successor in an upgrade renews all roots. */
	if (e == NULL || t->device == 0 || t->is_held || t->draining)
		return UINT64_MAX;
	while (e->stale != NULL && !e->is_renewing) {
		if (now_ms < e->rest_ms)
			return e->rest_ms;
		renew_oldest(t);
	}
	return UINT64_MAX;
}

void entries_finish(struct tree *t)
{
	if (t->entries != NULL)
		HASH_FREE_ALL(t->entries->stale);
	free(t->entries);
}
