/* SPDX-License-Identifier: MIT */
/* model/: values that all nodes know. A value is what one open file has written
 * until it was closed: nobody sees a part of it, and the close returns when it
 * is on disk.
 *
 *	OPEN, CREATE   the handle gets a copy of the value, empty with O_TRUNC
 *	WRITE          changes the copy. If this fails, the copy is incomplete:
 *	               it never becomes the value, and every later write fails
 *	FLUSH          at each close: a copy that was changed becomes the value
 *	RELEASE        at the last close: a copy that was only truncated becomes
 *	               the value. Not earlier, because `echo x > K` has a FLUSH
 *	               before its WRITE
 *
 * fstat(2) names no open file, so all readers of a node id get the same size. When a
 * scratch file replaces an open value, the value therefore gets another node id. Its
 * inode number and its locks stay. Other changes must keep the node id, or inotify
 * watches on the file would end. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "fs/values/kept.h"
#include "fs/values/values.h"
#include "gossip/base/util.h"

/* The data of an open file. Its copy is the handle's text. */
struct draft {
	struct value *value;
	bool is_maker, is_written, is_cut;
	int error; /* of the write that failed; 0: none */
	const struct handle *handle;
	bool is_final; /* its copy is the last value of its node id */
	struct draft *prev, *next;
};

/* Return the newest file of v that is open for reading by this node id, or NULL. */
static struct draft *find_reader(const struct value *v, uint64_t id)
{
	struct draft *d = v->drafts;

	while (d != NULL && (d->handle->id != id ||
			     (d->handle->flags & O_ACCMODE) == O_WRONLY))
		d = d->next;
	return d;
}

/* ---- Names ---- */

static int lookup(struct tree *t, const struct node *at, const char *name,
		  uint64_t *id)
{
	const struct value *v = values_find(t, name);

	(void)at;
	if (!values_is_shown(v))
		return -ENOENT;
	*id = values_node_id(v);
	return 0;
}

static uint64_t *list(struct tree *t, const struct node *at, size_t *n)
{
	(void)at;
	return values_list(t, n);
}

static const char *name_of(struct tree *t, const struct node *at, uint64_t id)
{
	const struct value *v = values_find_id(t, id);

	(void)at;
	return values_is_shown(v) ? v->name : NULL;
}

static int attr(struct tree *t, uint64_t id, struct stat *st)
{
	const struct value *v = values_find_id(t, id);
	size_t len;

	if (v == NULL)
		return -ENOENT;
	values_text(t, v, &len);
	if (!values_is_shown(v)) { /* removed, but still open */
		len = v->copy_len;
		st->st_nlink = 0;
	}
	const struct draft *d = id != values_node_id(v) || !values_is_shown(v)
					? find_reader(v, id)
					: NULL;

	if (d != NULL)
		len = d->handle->text.len;
	st->st_ino = tree_ino_of(TREE_MODEL, v->id);
	/* install, cp -p, mv and sed -i set an ACL on the file that they write.
	 * The kernel refuses that to all but the owner, without asking us. */
	if (v->writer != NULL)
		st->st_uid = v->writer->uid;
	st->st_size = (off_t)len;
	st->st_mtim = st->st_ctim = v->mtime;
	return 0;
}

/* ---- Open files ---- */

static void count_open(struct value *v, const struct handle *h)
{
	struct draft *d = h->data;

	d->handle = h;
	DL_PREPEND(v->drafts, d);
	if ((h->flags & O_ACCMODE) != O_RDONLY)
		v->writer = h;
}

static struct draft *begin_draft(struct call *c, struct value *v)
{
	struct draft *d = xcalloc(1, sizeof(*d));

	d->value = v;
	v->copy_len = 0;
	c->handle->data = d;
	count_open(v, c->handle);
	return d;
}

static int take_text(struct call *c, struct value *v)
{
	size_t len;
	const void *bytes = values_text(c->tree, v, &len);
	int rc = handle_charge(c->tree, c->handle, len);

	if (rc == 0)
		text_add(&c->handle->text, bytes, len);
	v->copy_len = c->handle->text.len;
	return rc;
}

/* Open a node id for reading that a rename has replaced since the lookup. All its
 * readers get the same value, because they get the same size. ESTALE would not do:
 * the kernel repeats a lookup only once. */
static int open_replaced(struct call *c, struct value *v)
{
	const struct draft *other = find_reader(v, c->id);
	struct handle *h = c->handle;

	begin_draft(c, v)->is_final = true;
	if (other == NULL || !other->is_final)
		return take_text(c, v);
	text_add(&h->text, other->handle->text.base, other->handle->text.len);
	return handle_charge(c->tree, h, h->text.len);
}

/* If another file has just got the name, by rename(2), the kernel may still open
 * this one. After ESTALE it looks the name up again. */
static void open_value(struct call *c)
{
	struct value *v = values_find_id(c->tree, c->id);
	bool writes = (c->fi.flags & O_ACCMODE) != O_RDONLY;
	bool cuts = writes && c->fi.flags & O_TRUNC;
	int rc = 0;

	if (values_is_shown(v) && !writes && c->id != values_node_id(v)) {
		call_reply(c, open_replaced(c, v));
		return;
	}
	if (!values_is_shown(v))
		rc = -ESTALE;
	else if (writes && !gossip_value_room(cluster_gossip(c->tree->cluster)))
		rc = -ENOSPC;
	else
		begin_draft(c, v)->is_cut = cuts;
	if (rc == 0 && !cuts)
		rc = take_text(c, v);
	call_reply(c, rc);
}

/* Truncate the copy, or extend it with zeros. */
static int resize(struct tree *t, struct handle *h, uint64_t len)
{
	static const char zeros[4096];
	struct draft *d = h->data;
	struct text *x = &h->text;

	if (len > GOSSIP_VALUE_MAX)
		return -EFBIG;
	int rc = handle_charge(t, h, (size_t)len);
	while (rc == 0 && x->len < len)
		text_add(x, zeros,
			 len - x->len < sizeof(zeros) ? len - x->len
						      : sizeof(zeros));
	if (rc == 0)
		d->value->copy_len = x->len = (size_t)len;
	return rc;
}

static void write_value(struct call *c, const char *bytes, size_t n, off_t off)
{
	struct handle *h = c->handle;
	struct draft *d = h->data;
	uint64_t at = h->flags & O_APPEND ? h->text.len : (uint64_t)off;

	if (d->error == 0 &&
	    !gossip_value_room(cluster_gossip(c->tree->cluster)))
		d->error = -ENOSPC;
	if (d->error == 0 && at + n > h->text.len)
		d->error = resize(c->tree, h, at + n);
	if (d->error == 0 && n > 0)
		memcpy(h->text.base + at, bytes, n);
	d->is_written |= d->error == 0;
	call_reply(c, d->error);
}

/* Make the copy the value. If the name was removed in the meantime, it stays
 * removed. */
static int commit(struct tree *t, struct handle *h, uint64_t *ticket)
{
	struct draft *d = h->data;

	*ticket = 0;
	d->is_written = d->is_cut = false;
	if (d->value->name == NULL || d->error != 0)
		return 0;
	int rc = values_check_room(t, h->uid, h->text.len);

	return rc != 0 ? rc
		       : values_set(t, d->value, h->text.base, h->text.len,
				    ticket);
}

static void flush_value(struct call *c)
{
	struct draft *d = c->handle->data;
	uint64_t ticket = 0, rest_ms = 0;
	int rc = 0;

	if (d != NULL && d->is_written) {
		rc = commit(c->tree, c->handle, &ticket);
		rest_ms = values_rest_ms(d->value);
	}
	if (rc != 0)
		call_reply(c, rc);
	else
		kept_wait(c, ticket, rest_ms, call_reply);
}

/* Remove the name of a new file that never got a value. */
static void unmake(struct tree *t, const struct value *v)
{
	if (t->draining || v->name == NULL || values_is_shown(v))
		return;
	tree_touch(t, TREE_MODEL);
	tree_post(t, TREE_MODEL, v->name, HERALD_DELETE);
}

static void release(struct tree *t, struct handle *h)
{
	struct draft *d = h->data;
	uint64_t ticket;

	if (d == NULL)
		return;
	/* When draining, the file was not closed by its program: ignore an
	 * incomplete value. */
	if ((d->is_written || d->is_cut) && !t->draining)
		commit(t, h, &ticket); /* nobody waits for the ticket */
	if (d->value->writer == h)
		d->value->writer = NULL;
	DL_DELETE(d->value->drafts, d);
	d->value->n_makers -= d->is_maker;
	unmake(t, d->value);
	values_tidy(t, d->value);
	free(d);
}

/* All node ids of a value share one lock. */
static int lock_value(struct tree *t, const struct handle *h, uint64_t *ino,
		      uint64_t *version)
{
	const struct draft *d = h->data;

	(void)t;
	*ino = tree_ino_of(TREE_MODEL, d->value->id);
	*version = 0;
	return 0;
}

/* Handle truncate(2), which uses a path. */
static void cut_value(struct call *c, uint64_t len)
{
	struct value *v = values_find_id(c->tree, c->id);
	uint64_t ticket = 0;
	size_t was;
	int rc = values_is_shown(v) ? 0 : -ENOENT;

	if (rc == 0 && len > GOSSIP_VALUE_MAX)
		rc = -EFBIG;
	if (rc == 0)
		rc = values_check_room(c->tree, c->uid, (size_t)len);
	if (rc == 0) {
		char *bytes = xcalloc(1, (size_t)len + 1);
		const void *text = values_text(c->tree, v, &was);

		if (was > 0)
			memcpy(bytes, text, was < len ? was : (size_t)len);
		rc = values_set(c->tree, v, bytes, (size_t)len, &ticket);
		free(bytes);
	}
	if (rc != 0)
		call_reply(c, rc);
	else
		kept_wait(c, ticket, 0, call_reply);
}

/* Accept changes of mode, owner and times without effect, because cp -p,
 * install and rsync make them. */
static void set_attr(struct call *c, const struct stat *st, int to_set)
{
	struct draft *d = c->handle != NULL ? c->handle->data : NULL;

	if (!(to_set & FUSE_SET_ATTR_SIZE)) {
		call_reply(c, 0);
	} else if (d == NULL) {
		cut_value(c, (uint64_t)st->st_size);
	} else {
		d->is_cut = true;
		call_reply(c,
			   resize(c->tree, c->handle, (uint64_t)st->st_size));
	}
}

/* ---- Making, removing, renaming ---- */

static void create(struct call *c)
{
	struct tree *t = c->tree;
	struct value *v = values_find(t, c->name);
	uint64_t ticket = 0;
	int rc = 0;

	if (t->cluster == NULL)
		rc = -EROFS;
	else if (!gossip_value_room(cluster_gossip(t->cluster)))
		rc = -ENOSPC;
	else if (values_is_shown(v) && c->fi.flags & O_EXCL)
		rc = -EEXIST;
	else
		rc = values_check_room(t, c->uid, 0);
	if (rc != 0) {
		call_reply(c, rc);
		return;
	}
	v = values_add(t, c->name);
	c->id = values_node_id(v);
	if (c->handle == NULL) {
		rc = v->is_set ? -EEXIST : values_set(t, v, "", 0, &ticket);
		values_tidy(t, v);
	} else {
		struct draft *d = begin_draft(c, v);

		d->is_cut = !v->is_set || c->fi.flags & O_TRUNC;
		d->is_maker = true;
		v->n_makers++;
		if (!d->is_cut) /* another node was faster */
			rc = take_text(c, v);
		values_touch(t, v);
	}
	if (rc == 0)
		tree_forget(t, TREE_MODEL, c->name);
	call_reply(c, rc);
}

/* This does not wait for the disk: a program that replaces a file by removing
 * and creating it (mv, install) should be done before other nodes hear of the
 * removal. */
static void unlink_value(struct call *c)
{
	struct value *v = values_find(c->tree, c->name);
	uint64_t ticket;
	int rc = values_is_shown(v) ? 0 : -ENOENT;

	if (rc == 0 && v->is_set)
		rc = gossip_value_set(values_writer(c->tree, c->uid), c->name,
				      NULL, 0, &ticket);
	if (rc == 0) {
		values_remove(c->tree, v);
		tree_touch(c->tree, TREE_MODEL);
		tree_forget(c->tree, TREE_MODEL, c->name);
	}
	call_reply(c, rc);
}

/* Rename a value within model/. An existing value of the new name is replaced
 * by the same change. */
static void move(struct call *c, const char *new_name)
{
	struct tree *t = c->tree;
	struct value *v = values_find(t, c->name);
	uint64_t ticket = 0, removed;
	size_t len;
	int rc = values_is_shown(v) ? 0 : -ENOENT;

	if (rc == 0 && v->is_set) {
		const void *text = values_text(t, v, &len);
		void *bytes =
			memcpy(xmalloc(len + 1), len > 0 ? text : "", len);

		rc = values_check_room(t, c->uid, len);
		if (rc == 0)
			rc = gossip_value_set(cluster_gossip(t->cluster),
					      new_name, bytes, len, &ticket);
		if (rc == 0)
			gossip_value_set(cluster_gossip(t->cluster), c->name,
					 NULL, 0, &removed);
		free(bytes);
	}
	if (rc != 0) {
		call_reply(c, rc);
		return;
	}
	values_rename(t, v, new_name);
	values_touch(t, v);
	tree_forget(t, TREE_MODEL, c->name);
	tree_forget(t, TREE_MODEL, new_name);
	kept_wait(c, ticket, values_rest_ms(v), call_reply);
}

/* Call this before a rename replaces v. */
static void mark_final(struct tree *t, const struct value *v)
{
	size_t len;
	const void *bytes = values_text(t, v, &len);

	for (struct draft *d = v->drafts; d != NULL; d = d->next) {
		const struct handle *h = d->handle;

		if (h->id != values_node_id(v) ||
		    (h->flags & O_ACCMODE) != O_RDONLY)
			continue;
		d->is_final =
			h->text.len == len &&
			(len == 0 || memcmp(h->text.base, bytes, len) == 0);
	}
}

/* Give v a node id that has no reader, unless all of them have one. */
static void renew_node_id(struct value *v)
{
	for (unsigned i = 0;
	     i < UINT8_MAX && find_reader(v, values_node_id(v)) != NULL; i++)
		v->revision++;
}

/* A scratch file was renamed to c->name: its contents become the value. */
static void receive(struct call *c)
{
	struct value *v = values_add(c->tree, c->name);
	uint64_t ticket = 0, rest_ms = values_rest_ms(v);
	int rc = values_check_room(c->tree, c->uid, c->note.len);

	mark_final(c->tree, v);
	if (rc == 0)
		rc = values_set(c->tree, v, c->note.base, c->note.len, &ticket);
	if (rc == 0)
		renew_node_id(v);
	values_tidy(c->tree, v);
	if (rc != 0) {
		tree_received(c, rc);
		return;
	}
	tree_forget(c->tree, TREE_MODEL, c->name);
	kept_wait(c, ticket, rest_ms, tree_received);
}

/* ---- Events of the cluster ---- */

void tree_on_value(struct tree *t, const char *name)
{
	struct gossip_value value;
	bool is_set =
		gossip_value_get(cluster_gossip(t->cluster), name, &value);
	struct value *v = values_find(t, name);
	bool was_shown = values_is_shown(v);

	if (v == NULL && !is_set)
		return;
	if (v == NULL)
		v = values_add(t, name);
	v->is_set = is_set;
	values_touch(t, v);
	if (is_set)
		tree_post(t, TREE_MODEL, name,
			  was_shown ? HERALD_MODIFY : HERALD_CREATE);
	else if (was_shown && !values_is_shown(v))
		tree_post(t, TREE_MODEL, name, HERALD_DELETE);
	values_tidy(t, v);
}

/* ---- Takeover by another process ---- */

static void save(struct tree *t, const struct handle *h, struct buf *out)
{
	const struct draft *d = h->data;

	(void)t;
	buf_u64(out, d->value->id);
	buf_u8(out, d->is_maker);
	buf_u8(out, d->is_written);
	buf_u8(out, d->is_cut);
	buf_u8(out, (uint8_t)-d->error);
}

static void load(struct tree *t, struct handle *h, struct bytes_in *in)
{
	struct value *v = values_find_id(t, bytes_u64(in));

	in->bad |= v == NULL;
	if (v == NULL)
		return;
	struct draft *d = h->data = xcalloc(1, sizeof(*d));

	d->value = v;
	d->is_maker = bytes_u8(in) != 0;
	d->is_written = bytes_u8(in) != 0;
	d->is_cut = bytes_u8(in) != 0;
	d->error = -(int)bytes_u8(in);
	count_open(v, h);
	v->n_makers += d->is_maker;
}

/* Apply and announce what other nodes changed during the upgrade. */
static void catch_up(struct tree *t)
{
	struct gossip_value value;
	size_t n, cursor = 0;
	uint64_t *ids = values_list(t, &n);

	for (size_t i = 0; i < n; i++) {
		const struct value *v = values_find_id(t, ids[i]);

		if (v->saved_version != values_version(t, v->name))
			tree_on_value(t, v->name);
	}
	free(ids);
	while (t->cluster != NULL &&
	       gossip_value_next(cluster_gossip(t->cluster), &cursor, &value)) {
		char name[RING_NAME_MAX + 1];

		memcpy(name, value.name, value.name_len);
		name[value.name_len] = '\0';
		if (!values_is_shown(values_find(t, name)))
			tree_on_value(t, name);
	}
}

/* ---- Extended attributes ---- */

static const char source[] = "user.ring.source",
		  version[] = "user.ring.version";
static const char *const xattr_names[] = {source, version, NULL};

static int xattr(fuse_req_t req, uint64_t id, const char *name,
		 struct text *out)
{
	struct tree *t = fuse_req_userdata(req);
	const struct value *v = values_find_id(t, id);
	struct gossip_value value;
	struct peer peer;

	if (v == NULL || v->name == NULL || !v->is_set ||
	    !gossip_value_get(cluster_gossip(t->cluster), v->name, &value))
		return v == NULL ? -ENOENT : -ENODATA;
	if (strcmp(name, version) == 0)
		text_printf(out, "%" PRIu64, value.version);
	else if (strcmp(name, source) != 0)
		return -ENODATA;
	else if (cluster_find(t->cluster, &value.writer, &peer))
		text_puts(out, peer.name);
	return 0;
}

static const struct files value_files = {
	.attr = attr,
	.open = open_value,
	.write = write_value,
	.flush = flush_value,
	.setattr = set_attr,
	.lock = lock_value,
	.release = release,
	.save = save,
	.load = load,
	.xattr_names = xattr_names,
	.xattr = xattr,
};

const struct dir dir_model = {
	.which = TREE_MODEL,
	.name = "model",
	.flags = DIR_WRITABLE | DIR_SHARED | DIR_HERALDED | DIR_REWRITTEN,
	.files = &value_files,
	.lookup = lookup,
	.list = list,
	.name_of = name_of,
	.create = create,
	.unlink = unlink_value,
	.move = move,
	.receive = receive,
	.on_flush = kept_tick,
	.init = values_init,
	.finish = values_finish,
	.save = values_save,
	.load = values_load,
	.on_loaded = catch_up,
};
