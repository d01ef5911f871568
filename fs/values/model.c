/* SPDX-License-Identifier: MIT */
/* model/: values that all nodes know. A value is what one open file has written
 * until it was closed (copy.h): nobody sees a part of it, and the close returns when
 * it is on disk.
 *
 * All readers of a node id share the size that the kernel has cached. When a temporary
 * file with a dot replaces an open value, the value therefore gets another node id. Its
 * inode number and its locks stay. Other changes must keep the node id, or inotify
 * watches on the file would end. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "fs/values/awaited.h"
#include "fs/values/copy.h"
#include "fs/values/kept.h"
#include "gossip/base/util.h"

/* Return the newest file of v that is open for reading by this node id, or NULL. */
static struct copy *find_reader(const struct value *v, uint64_t id)
{
	struct copy *d = v->copies;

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
	const struct copy *d = id != values_node_id(v) || !values_is_shown(v)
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

static struct copy *begin_copy(struct call *c, struct value *v)
{
	v->copy_len = 0;
	return copy_create(v, c->handle);
}

/* Open a node id for reading that a rename has replaced since the lookup. All its
 * readers get the same value, because they get the same size. ESTALE would not do:
 * the kernel repeats a lookup only once. */
static int open_replaced(struct call *c, struct value *v)
{
	const struct copy *other = find_reader(v, c->id);
	struct handle *h = c->handle;

	begin_copy(c, v)->is_final = true;
	if (other == NULL || !other->is_final)
		return copy_fill(c->tree, h->data);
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
	else if (cuts)
		rc = values_check_room(c->tree, c->uid, v->name, 0);
	if (rc == 0)
		rc = copy_open(c->tree, begin_copy(c, v), cuts);
	call_reply(c, rc);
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
	struct copy *d = h->data;

	if (d == NULL)
		return;
	struct value *v = d->value;

	copy_destroy(t, d);
	unmake(t, v);
	values_tidy(t, v);
}

/* All node ids of a value share one lock. */
static int lock_value(struct tree *t, const struct handle *h, uint64_t *ino,
		      uint64_t *version)
{
	const struct copy *d = h->data;

	(void)t;
	*ino = tree_ino_of(TREE_MODEL, d->value->id);
	*version = 0;
	return 0;
}

/* A program that reads a value under its lock expects what the last holder has left. */
static int on_locked(struct tree *t, struct handle *h)
{
	int rc = copy_renew(t, h->data);

	pages_on_renewal(t, h);
	return rc;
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
		rc = values_check_room(c->tree, c->uid, v->name, (size_t)len);
	if (rc == 0) {
		char *bytes = xcalloc(1, (size_t)len + 1);
		const void *text = values_text(c->tree, v, &was);

		if (was > 0)
			memcpy(bytes, text, was < len ? was : (size_t)len);
		rc = values_set(c->tree, v, bytes, (size_t)len, &ticket);
		free(bytes);
		if (rc == 0)
			copy_on_cut(v, len);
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
	struct copy *d = c->handle != NULL ? c->handle->data : NULL;

	if (!(to_set & FUSE_SET_ATTR_SIZE)) {
		call_reply(c, 0);
	} else if (d == NULL) {
		cut_value(c, (uint64_t)st->st_size);
	} else {
		call_reply(c, copy_truncate(c, (uint64_t)st->st_size));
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
		rc = values_check_room(t, c->uid, c->name, 0);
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
		struct copy *d = begin_copy(c, v);

		d->is_new = !v->is_set;
		d->is_maker = true;
		v->n_makers++;
		/* This copies the value if another node has been faster. */
		rc = copy_open(t, d, c->fi.flags & O_TRUNC);
		d->replaces |= (c->fi.flags & (O_EXCL | O_APPEND)) == O_EXCL;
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

/* Call this before a rename replaces v. */
static void mark_final(struct tree *t, const struct value *v)
{
	size_t len;
	const void *bytes = values_text(t, v, &len);

	for (struct copy *d = v->copies; d != NULL; d = d->next) {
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

/* Replace the value called name, as a temporary file does. *rest_ms: as returned by
 * values_rest_ms(). */
static int replace(const struct call *c, const char *name,
		   const struct text *text, uint64_t *ticket, uint64_t *rest_ms)
{
	struct value *v = values_add(c->tree, name);
	int rc = values_check_room(c->tree, c->uid, name, text->len);

	*rest_ms = values_rest_ms(v);
	mark_final(c->tree, v);
	if (rc == 0)
		rc = values_set(c->tree, v, text->base, text->len, ticket);
	if (rc == 0) {
		renew_node_id(v);
		tree_forget(c->tree, TREE_MODEL, name);
	}
	values_tidy(c->tree, v);
	return rc;
}

/* A scratch file of another directory was renamed to c->name. */
static void receive(struct call *c)
{
	uint64_t ticket = 0, rest_ms = 0;
	int rc = replace(c, c->name, &c->note, &ticket, &rest_ms);

	c->owes_create = rc == 0;
	if (rc != 0)
		tree_received(c, rc);
	else
		kept_wait(c, ticket, rest_ms, tree_received);
}

/* Get what a rename of v moves. That includes the writes of its open files, or the value
 * that it replaces would be empty until they are closed. */
static int get_moved(struct tree *t, struct value *v, struct text *text)
{
	uint64_t ticket = 0; /* that of the rename is later */
	size_t len = 0;
	int rc = 0;

	for (struct copy *d = v->copies; d != NULL && rc == 0; d = d->next)
		rc = d->error != 0 ? d->error : copy_commit(t, d, &ticket);
	const void *bytes = values_text(t, v, &len);

	text_add(text, bytes, len);
	return rc == 0 && !v->is_set ? -ENOENT : rc;
}

/* Return whether a rename moves only the contents of v, so that the target keeps its
 * locks. A file that can still be written must itself become the target. */
static bool is_temporary(const struct value *v)
{
	const struct copy *d = v->copies;

	while (d != NULL && (d->handle->flags & O_ACCMODE) == O_RDONLY)
		d = d->next;
	return v->name[0] == '.' && d == NULL;
}

/* Rename a value within model/. An existing value of the new name is replaced
 * by the same change. */
static void move(struct call *c, const char *new_name)
{
	struct tree *t = c->tree;
	struct value *v = values_find(t, c->name);
	struct text text = {0};
	uint64_t ticket = 0, removed = 0, rest_ms = 0;
	int rc = values_is_shown(v) ? get_moved(t, v, &text) : -ENOENT;

	if (rc == 0 && is_temporary(v)) {
		rc = replace(c, new_name, &text, &ticket, &rest_ms);
		if (rc == 0)
			values_remove(t, v);
	} else if (rc == 0) {
		rc = values_check_room(t, c->uid, new_name, text.len);
		if (rc == 0)
			rc = gossip_value_set(cluster_gossip(t->cluster),
					      new_name,
					      text.len > 0 ? text.base : "",
					      text.len, &ticket);
		if (rc == 0) {
			values_rename(t, v, new_name);
			values_touch(t, v);
			tree_forget(t, TREE_MODEL, new_name);
			rest_ms = values_rest_ms(v);
		}
	}
	text_finish(&text);
	if (rc != 0) {
		call_reply(c, rc);
		return;
	}
	gossip_value_set(cluster_gossip(t->cluster), c->name, NULL, 0,
			 &removed);
	tree_forget(t, TREE_MODEL, c->name);
	memcpy(c->name, new_name, strlen(new_name) + 1);
	c->owes_create = true;
	kept_wait(c, ticket, rest_ms, call_reply);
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
	v->n_changes++;
	values_touch(t, v);
	if (is_set)
		tree_post(t, TREE_MODEL, name,
			  was_shown ? HERALD_MODIFY : HERALD_CREATE);
	else if (was_shown && !values_is_shown(v))
		tree_post(t, TREE_MODEL, name, HERALD_DELETE);
	values_tidy(t, v);
}

/* ---- Takeover by another process ---- */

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

static uint64_t tick(struct tree *t, uint64_t now_ms)
{
	uint64_t due_ms = awaited_tick(t, now_ms);

	return least(due_ms, kept_tick(t, now_ms));
}

static void finish(struct tree *t)
{
	awaited_finish(t);
	values_finish(t);
}

static const struct files value_files = {
	.attr = attr,
	.size_for_writer = copy_size_for_writer,
	.open = open_value,
	.write = copy_write,
	.flush = copy_flush,
	.setattr = set_attr,
	.lock = lock_value,
	.on_locked = on_locked,
	.release = release,
	.save = copy_save,
	.load = copy_load,
	.xattr_names = xattr_names,
	.xattr = xattr,
};

const struct dir dir_model = {
	.which = TREE_MODEL,
	.name = "model",
	.flags = DIR_WRITABLE | DIR_SHARED | DIR_HERALDED | DIR_REWRITTEN |
		 DIR_SHARES_RENAMES,
	.files = &value_files,
	.defers_read = awaited_defers,
	.lookup = lookup,
	.list = list,
	.name_of = name_of,
	.create = create,
	.unlink = unlink_value,
	.move = move,
	.receive = receive,
	.on_flush = tick,
	.init = values_init,
	.finish = finish,
	.save = values_save,
	.load = values_load,
	.on_loaded = catch_up,
};
