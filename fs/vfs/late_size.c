/* SPDX-License-Identifier: MIT */
#include "fs/vfs/late_size.h"

#include <stdlib.h>

#include "fs/vfs/vfs.h"
#include "gossip/base/util.h"

/* Longest delay of an open. The herald may have finished its SETATTR without
 * reporting that, because it is stopped or is blocked in its next system call. */
#define WAIT_MAX_MS 1000

/* The latest reply to a SETATTR of the herald in one directory. The herald has
 * one thread per directory, so the kernel has processed all earlier replies. */
struct late_size {
	uint64_t id; /* of the file */
	off_t size;
	bool is_pending; /* the kernel may not have processed it yet */
	struct held *opens;
};

void late_size_init(struct tree *t)
{
	t->late_sizes = xcalloc(TREE_N_DIRS, sizeof(*t->late_sizes));
}

void late_size_finish(struct tree *t)
{
	free(t->late_sizes);
}

static void resume_opens(struct late_size *late)
{
	late->is_pending = false;
	while (late->opens != NULL)
		held_redispatch(late->opens);
}

void late_size_record(struct tree *t, const struct node *n, off_t size)
{
	struct late_size *late = &t->late_sizes[n->in->which];

	resume_opens(late);
	if (n->files->size_for_writer != NULL &&
	    n->files->size_for_writer(t, n->id, NULL) >= 0)
		size = -1; /* pages.c may send that one instead */
	*late = (struct late_size){
		.id = n->id, .size = size, .is_pending = true};
}

static bool is_setattr_pending(const struct tree *t, enum tree_dir dir)
{
	return t->late_sizes[dir].is_pending && !t->draining &&
	       t->herald != NULL && herald_is_modifying(t->herald, dir);
}

static void on_wait_cancelled(struct held *h, enum held_cause cause)
{
	if (cause == HELD_DEADLINE)
		resume_opens(h->wait.data);
	held_redispatch(h);
}

bool late_size_defers(fuse_req_t req, const struct request *r)
{
	struct tree *t = fuse_req_userdata(req);
	const struct node n = tree_node(t, r->ino);

	if (r->type != REQUEST_OPEN || n.files == NULL)
		return false;
	struct late_size *late = &t->late_sizes[n.in->which];
	struct stat st;

	if ((r->flags & O_ACCMODE) == O_WRONLY || late->id != n.id ||
	    !is_setattr_pending(t, n.in->which) ||
	    tree_attr(t, n.in, n.id, &st) != 0 || st.st_size == late->size ||
	    held_is_overdue())
		return false;
	held_wait(held_create(req),
		  &(struct held_wait){.on_end = on_wait_cancelled,
				      .data = late,
				      .until_ms = boot_ms() + WAIT_MAX_MS,
				      .grace_ms = HELD_GRACE_MS,
				      .queue = &late->opens});
	return true;
}

void late_size_tick(struct tree *t)
{
	for (enum tree_dir dir = 0; dir < TREE_N_DIRS; dir++)
		if (t->late_sizes[dir].opens != NULL &&
		    !is_setattr_pending(t, dir))
			resume_opens(&t->late_sizes[dir]);
}
