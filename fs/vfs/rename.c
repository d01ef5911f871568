/* SPDX-License-Identifier: MIT */
/* Renames: keys move between directories, and notes within owned/.
 *
 *   recover/K  owned/K      the directory's rename(): take, give back, park ...
 *   .K.tmp     .K.old       another name for a scratch file
 *   .K.tmp     owned/K      its contents become K's note; without a K, it is
 *                           claimed with this note, as in keys/ and submit/
 *   owned/tmp  owned/K      the same; afterwards tmp is finished
 *
 * So programs that write a new file and rename it over the old one, such as sed
 * -i, rsync and patch, change the note of a key and not its life. */
#include <errno.h>
#include <stdio.h> /* RENAME_NOREPLACE */
#include <string.h>

#include "fs/vfs/ops.h"
#include "fs/posix/permit.h"
#include "fs/posix/scratch.h"
#include "gossip/base/util.h"

/* Pass the contents of c->id to the directory c->to, under new_name. */
static void hand_over(struct call *c, const char *new_name, const void *note,
		      size_t len)
{
	if (len > RING_NOTE_MAX) {
		call_reply(c, -EFBIG);
		return;
	}
	memcpy(c->name, new_name, strlen(new_name) + 1);
	text_add(&c->note, note, len); /* copied, because it may change */
	c->to->receive(c);
}

static void rename_scratch(struct call *c, const char *new_name)
{
	const struct text *text;
	int rc = scratch_lookup(c->tree, c->dir, c->name, &c->id);

	if (rc == 0 && scratch_is_name(c->to, new_name)) {
		call_reply(c, scratch_move(c, c->id, new_name));
		return;
	}
	if (rc == 0)
		rc = scratch_text(c, c->id, &text);
	if (rc == 0 && c->to->receive == NULL)
		rc = -EPERM;
	if (rc != 0) {
		call_reply(c, rc);
		return;
	}
	c->dir = &dir_scratch;
	hand_over(c, new_name, text->base, text->len);
}

static void rename_within_owned(struct call *c, const char *new_name)
{
	const struct ring_key *key = ring_find(c->tree->ring, c->name);
	int rc = -ENOENT;

	/* The ring checks this only for the second step, when the note has
	 * moved already. */
	if (key != NULL && ring_shows(c->tree->ring, key, RING_VIEW_OWNED))
		rc = call_may(c, key->uid);
	if (rc != 0) {
		call_reply(c, rc);
		return;
	}
	c->id = key->id;
	hand_over(c, new_name, key->note, key->note_len);
}

static bool is_move(const struct node *from, const struct node *to,
		    const char *new_name)
{
	return from->dir == to->dir && from->dir->move != NULL &&
	       !scratch_is_name(to->dir, new_name);
}

void tree_rename(fuse_req_t req, fuse_ino_t parent, const char *name,
		 fuse_ino_t new_parent, const char *new_name,
		 unsigned int flags)
{
	struct tree *t = fuse_req_userdata(req);
	struct node from = tree_node(t, parent), to = tree_node(t, new_parent);
	bool scratch = scratch_is_name(from.dir, name);
	bool moves = strcmp(name, new_name) == 0;
	bool within = from.dir == &dir_owned && to.dir == &dir_owned &&
		      !scratch_is_name(to.dir, new_name);
	int error = permit(req, &from, PERMIT_WRITE);

	if (error == 0)
		error = permit_name(req, &to, new_name);
	if (error == 0 && flags & ~(unsigned)RENAME_NOREPLACE)
		error = EINVAL;
	if (error == 0 && (from.dir == NULL || announce_asks(t, req)))
		error = EPERM;
	if (error == 0 && !scratch && !within &&
	    !is_move(&from, &to, new_name) &&
	    (!moves || from.dir->rename == NULL))
		error = EPERM;
	if (error != 0) {
		fuse_reply_err(req, error);
		return;
	}
	struct call *c = call_in(req, CALL_PLAIN, from.dir, name);

	c->to = to.dir;
	if (scratch)
		rename_scratch(c, new_name);
	else if (within && !moves)
		rename_within_owned(c, new_name);
	else if (is_move(&from, &to, new_name))
		from.dir->move(c, new_name);
	else
		from.dir->rename(c);
}
