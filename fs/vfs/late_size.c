/* SPDX-License-Identifier: MIT */
#include "fs/vfs/late_size.h"

#include <assert.h>
#include <stdlib.h>
#include <utlist.h>

#include "fs/vfs/pending.h"
#include "fs/vfs/vfs.h"
#include "gossip/base/util.h"

/* A herald that is stopped, or is blocked in its next call, has finished this one but
 * does not report it. */
#define WAIT_MAX_MS 1000

struct waiting_open {
	fuse_req_t req;
	fuse_ino_t ino;
	struct fuse_file_info fi;
	late_size_open_cb reopen;
	struct waiting_open *next;
};

/* The last reply in a directory. The herald has one thread for each, so the kernel has
 * processed all earlier ones. */
struct late_size {
	uint64_t id; /* of the file */
	off_t size;
	bool is_pending;   /* the kernel may not have processed it yet */
	uint64_t until_ms; /* when the opens stop waiting */
	struct waiting_open *opens;
};

void late_size_init(struct tree *t)
{
	t->late_sizes = xcalloc(TREE_N_DIRS, sizeof(*t->late_sizes));
}

void late_size_finish(struct tree *t)
{
	assert(!late_size_is_busy(t));
	free(t->late_sizes);
}

static void resume_opens(struct late_size *late)
{
	struct waiting_open *next = late->opens;

	late->is_pending = false;
	late->opens = NULL;
	for (struct waiting_open *w = next; w != NULL; w = next) {
		next = w->next;
		w->reopen(w->req, w->ino, &w->fi);
		pending_release(w->req);
		free(w);
	}
}

void late_size_record(struct tree *t, const struct node *n, off_t size)
{
	struct late_size *late = &t->late_sizes[n->in->which];

	resume_opens(late);
	*late = (struct late_size){
		.id = n->id, .size = size, .is_pending = true};
}

static bool is_pending(const struct tree *t, enum tree_dir dir)
{
	return t->late_sizes[dir].is_pending && !t->draining &&
	       t->herald != NULL && herald_is_modifying(t->herald, dir);
}

bool late_size_defers(fuse_req_t req, fuse_ino_t ino,
		      const struct fuse_file_info *fi, late_size_open_cb reopen)
{
	struct tree *t = fuse_req_userdata(req);
	const struct node n = tree_node(t, ino);
	struct late_size *late = &t->late_sizes[n.in->which];
	struct stat st;

	if ((fi->flags & O_ACCMODE) == O_WRONLY || late->id != n.id ||
	    !is_pending(t, n.in->which) || tree_attr(t, n.in, n.id, &st) != 0 ||
	    st.st_size == late->size)
		return false;
	struct waiting_open *w = xmalloc(sizeof(*w));

	*w = (struct waiting_open){req, ino, *fi, reopen, NULL};
	if (late->opens == NULL)
		late->until_ms = boot_ms() + WAIT_MAX_MS;
	LL_PREPEND(late->opens, w);
	pending_hold(req);
	return true;
}

uint64_t late_size_tick(struct tree *t, uint64_t now_ms)
{
	uint64_t due_ms = UINT64_MAX;

	for (enum tree_dir dir = 0; dir < TREE_N_DIRS; dir++) {
		struct late_size *late = &t->late_sizes[dir];

		if (late->opens == NULL)
			continue;
		if (now_ms < late->until_ms && is_pending(t, dir))
			due_ms = least(due_ms, late->until_ms);
		else
			resume_opens(late);
	}
	return due_ms;
}

bool late_size_is_busy(const struct tree *t)
{
	for (enum tree_dir dir = 0; dir < TREE_N_DIRS; dir++)
		if (t->late_sizes[dir].opens != NULL)
			return true;
	return false;
}

void late_size_drain(struct tree *t)
{
	late_size_tick(t, UINT64_MAX);
}
