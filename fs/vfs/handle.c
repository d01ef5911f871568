/* SPDX-License-Identifier: MIT */
#include "fs/vfs/vfs.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>

#include "fs/vfs/quota.h"
#include "gossip/base/util.h"

struct handle *handle_add(struct tree *t, const struct files *files,
			  uint64_t number)
{
	struct handle *h = xcalloc(1, sizeof(*h));

	h->files = files;
	h->number = number;
	HASH_ADD(hh, t->handles, number, sizeof(h->number), h);
	return h;
}

struct handle *handle_make(fuse_req_t req, const struct files *files,
			   uint64_t id, int flags)
{
	struct tree *t = fuse_req_userdata(req);
	uid_t uid = fuse_req_ctx(req)->uid;

	if (quota_take(t, uid, 1, 0) != 0)
		return NULL;
	struct handle *h = handle_add(t, files, ++t->last_handle);

	h->uid = uid;
	h->opener = fuse_req_ctx(req)->pid;
	h->opened_ms = boot_ms();
	h->id = id;
	h->flags = flags;
	return h;
}

struct handle *handle_find(const struct tree *t, uint64_t number)
{
	struct handle *h;

	HASH_FIND(hh, t->handles, &number, sizeof(number), h);
	return h;
}

int handle_charge(struct tree *t, struct handle *h, size_t n_bytes)
{
	size_t more = n_bytes > h->n_bytes ? n_bytes - h->n_bytes : 0;

	if (more > 0 && quota_take(t, h->uid, 0, more) != 0)
		return -ENOSPC;
	if (n_bytes < h->n_bytes)
		quota_give(t, h->uid, 0, h->n_bytes - n_bytes);
	h->n_bytes = n_bytes;
	return 0;
}

int handle_resize_note(struct tree *t, struct handle *h, uint64_t len)
{
	static const char zeros[RING_NOTE_MAX];
	int rc = len > RING_NOTE_MAX ? -EFBIG : handle_charge(t, h, len);

	if (rc != 0)
		return rc;
	if (len > h->text.len)
		text_add(&h->text, zeros, len - h->text.len);
	h->text.len = len;
	return 0;
}

int handle_render(struct tree *t, struct handle *h)
{
	h->text.len = 0;
	int rc = h->files->render(t, h->id, &h->text);

	if (rc == 0)
		rc = handle_charge(t, h, h->text.len);
	if (rc != 0)
		text_finish(&h->text);
	return rc;
}

static void set_poller(struct handle *h, struct fuse_pollhandle *poller)
{
	if (h->poller != NULL)
		fuse_pollhandle_destroy(h->poller);
	h->poller = poller;
}

unsigned handle_poll(struct handle *h, struct fuse_pollhandle *poller)
{
	unsigned events = POLLOUT | POLLWRNORM;

	if (poller != NULL) /* one notification wakes all who wait for h */
		set_poller(h, poller);
	if (h->files->is_readable == NULL || h->files->is_readable(h))
		events |= POLLIN | POLLRDNORM;
	return events;
}

void handle_wake(const struct tree *t, struct handle *h)
{
	/* While the tree drains, the FUSE session may be gone. The kernel then
	 * reports POLLERR by itself. */
	if (h->poller != NULL && !t->draining)
		fuse_lowlevel_notify_poll(h->poller);
	set_poller(h, NULL);
}

void handle_free(struct tree *t, struct handle *h)
{
	if (h->files->release != NULL)
		h->files->release(t, h);
	tree_lock_close(t, h);
	pages_close(t, h);
	set_poller(h, NULL);
	HASH_DEL(t->handles, h);
	quota_give(t, h->uid, 1, h->n_bytes);
	text_finish(&h->text);
	free(h);
}
