/* SPDX-License-Identifier: MIT */
/* submit/: adds keys from any node, and lists nothing. When the creating file
 * is closed, the key is offered to its ring owner, or joins its queue. */
#include <errno.h>

#include "fs/vfs/errand.h"
#include "fs/keys/attributes.h"
#include "fs/keys/draft.h"
#include "fs/keys/keyfile.h"
#include "fs/keys/maker.h"

/* End a submission: offer the key, or finish it if its note is incomplete.
 * Nobody waits for the result. */
static void complete(struct tree *t, uint64_t id, enum ring_op_type type)
{
	const struct ring_key *key = ring_find_id(t->ring, id);

	if (key != NULL) /* whoever closes the file */
		errand_run(t,
			   &(struct ring_op){.type = type,
					     .name = key->name,
					     .id = id,
					     .as_owner = true},
			   NULL);
}

/* Without an open file there will be no close: the submission is complete. */
static void on_made(struct call *c, int rc)
{
	if (rc == 0) {
		c->id = c->op.got_id;
		complete(c->tree, c->id, RING_OFFER);
	}
	call_reply(c, rc);
}

static void on_received(struct call *c, int rc)
{
	if (rc == 0)
		complete(c->tree, c->op.got_id, RING_OFFER);
	tree_received(c, rc);
}

static void receive(struct call *c)
{
	keyfile_receive(c, RING_SUBMIT, on_received);
}

/* Nothing is listed. But install(1) sets the mode by path after closing the
 * file, so a name can be looked up for a short time after its submission. */
static int lookup(struct tree *t, const struct node *at, const char *name,
		  uint64_t *id)
{
	const struct ring_key *key = ring_find_in(t->ring, at->queue, name);

	if (key == NULL || key->reason != RING_SUBMITTED ||
	    maker_of(t, key->id) == MAKER_NONE)
		return -ENOENT;
	*id = key->id;
	return 0;
}

/* The submitter may set times and mode through the file, so here it belongs to
 * that user, not to the mount's owner. */
static int attr(struct tree *t, uint64_t id, struct stat *st)
{
	int rc = keyfile_attr(t, id, st);

	if (rc != 0)
		return rc;
	const struct ring_key *key = ring_find_id(t->ring, id);

	if (key != NULL) { /* otherwise the key is gone, but its file is open */
		st->st_uid = key->uid;
		st->st_gid = key->gid;
	}
	return 0;
}

static void create(struct call *c)
{
	if (c->handle == NULL)
		keyfile_receive(c, RING_SUBMIT, on_made);
	else if (c->queue != RING_TOP && (c->fi.flags & O_ACCMODE) != O_RDONLY)
		draft_create(c);
	else
		keyfile_create(c, RING_SUBMIT);
}

static void release(struct tree *t, struct handle *h)
{
	/* When draining, it is too late: the next start offers the remaining
	 * keys. If a part of the note was refused, the writer was told, so the
	 * submission has failed. */
	if (keyfile_created(h) && !t->draining)
		complete(t, h->id,
			 keyfile_is_torn(h) ? RING_FINISH : RING_OFFER);
	keyfile_release(t, h);
}

/* There is nothing to open for reading, and opening an existing key for writing
 * is refused. */
static void open_submitted(struct call *c)
{
	call_reply(c,
		   (c->fi.flags & O_ACCMODE) == O_RDONLY ? -ENOENT : -EEXIST);
}

static const struct files submit_files = {
	.attr = attr,
	.open = open_submitted,
	.read = keyfile_read,
	.write = keyfile_write,
	.setattr = keyfile_setattr,
	.fsync = keyfile_fsync,
	.lock = keyfile_lock,
	.release = release,
	.save = keyfile_save,
	.load = keyfile_load,
	.xattr_names = attributes_names,
	.xattr = attributes_get,
	.set_xattr = attributes_set,
	.remove_xattr = attributes_remove,
};

const struct dir dir_submit = {
	.which = TREE_SUBMIT,
	.name = "submit",
	.flags = DIR_WRITABLE | DIR_IN_QUEUES,
	.files = &submit_files,
	.lookup = lookup,
	.lookup_unlisted = draft_lookup,
	.create = create,
	.receive = receive,
};
