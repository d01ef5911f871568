/* SPDX-License-Identifier: MIT */
#include "fs/values/copy.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "fs/log/log.h"
#include "fs/callers/closer.h"
#include "fs/callers/proc.h"
#include "fs/values/kept.h"
#include "fs/vfs/save.h"
#include "gossip/base/fields.h"
#include "gossip/base/util.h"

struct copy *copy_create(struct value *v, struct handle *h)
{
	struct copy *d = h->data = xcalloc(1, sizeof(*d));

	d->value = v;
	d->handle = h;
	d->n_changes = v->n_changes;
	DL_PREPEND(v->copies, d);
	if ((h->flags & O_ACCMODE) != O_RDONLY)
		v->writer = h;
	return d;
}

/* ---- The copy ---- */

/* Truncate the copy, or extend it with zeros. */
static int resize(struct tree *t, struct copy *d, uint64_t len)
{
	static const char zeros[4096];
	struct text *x = &d->handle->text;

	if (len > GOSSIP_VALUE_MAX)
		return -EFBIG;
	int rc = handle_charge(t, d->handle, (size_t)len);

	while (rc == 0 && x->len < len)
		text_add(x, zeros, least(len - x->len, sizeof(zeros)));
	if (rc == 0)
		d->value->copy_len = x->len = (size_t)len;
	return rc;
}

static int set_text(struct tree *t, struct copy *d, const void *bytes,
		    size_t len)
{
	int rc = resize(t, d, len);

	if (rc == 0 && len > 0)
		memcpy(d->handle->text.base, bytes, len);
	return rc;
}

static bool is_current(const struct copy *d)
{
	return d->n_changes == d->value->n_changes;
}

int copy_fill(struct tree *t, struct copy *d)
{
	size_t len = 0;
	const void *bytes = values_text(t, d->value, &len);
	int rc = set_text(t, d, bytes, len);

	if (rc != 0)
		return rc;
	if (!is_current(d))
		d->is_new = d->has_truncated = d->replaces = false;
	d->n_changes = d->value->n_changes;
	d->is_behind = false;
	return 0;
}

int copy_renew(struct tree *t, struct copy *d)
{
	if (d->is_written || d->is_cut || d->n_dropped > 0 ||
	    !values_is_shown(d->value))
		return 0;
	d->is_final = false;
	return copy_fill(t, d);
}

/* ---- Several files ---- */

/* Return whether the next change must continue this copy. */
static bool is_in_use(const struct copy *d)
{
	return d->replaces || d->is_written || d->is_cut || d->error != 0;
}

/* Return the copy that the file of d has joined, or d. */
static struct copy *joined_copy(struct copy *d)
{
	struct copy *other = d->joined != 0 ? d->value->copies : NULL;

	while (other != NULL && other->handle->number != d->joined)
		other = other->next;
	return other != NULL ? other : d;
}

static bool has_same_opener(const struct copy *a, const struct copy *b)
{
	return a->handle->opener != 0 &&
	       a->handle->opener == b->handle->opener &&
	       a->handle->uid == b->handle->uid;
}

/* Return the latest replacement that the opener of d has begun, or NULL. */
static struct copy *find_sibling(const struct copy *d)
{
	struct copy *other = d->value->copies;

	while (other != NULL && !(other->has_truncated && other->error == 0 &&
				  has_same_opener(d, other)))
		other = other->next;
	return other;
}

/* Return the copy to which the next change through the file of d goes. A copy is charged to
 * its user, so users do not share one. */
static struct copy *target_of(struct copy *d)
{
	struct copy *own = joined_copy(d), *edited = d->value->edited;

	if (is_in_use(own))
		return own;
	struct copy *sibling = find_sibling(d);

	if (edited == NULL || !is_in_use(edited) || edited->error != 0 ||
	    !is_current(edited) || edited->handle->uid != d->handle->uid)
		edited = NULL;
	if (sibling != NULL && (edited == NULL || !has_same_opener(d, edited)))
		return sibling;
	return edited != NULL ? edited : own;
}

static void join(struct copy *d, const struct copy *target)
{
	d->joined = 0;
	if (target == d)
		return;
	d->joined = target->handle->number;
	d->is_behind = true;
	d->is_new =
		false; /* target gives the name its value, if anything does */
}

/* Make the idle files of v fetch the value before their next change. */
static void mark_behind(struct value *v)
{
	for (struct copy *d = v->copies; d != NULL; d = d->next)
		d->is_behind |= !is_in_use(d);
}

/* Return whether d is part of a replacement that goes on when by begins another. */
static bool stays_apart(struct copy *d, const struct copy *by)
{
	const struct copy *target = joined_copy(d);

	return d->has_truncated || target == by ||
	       (target->has_truncated && has_same_opener(d, target) &&
		(by == NULL || !has_same_opener(d, by)));
}

/* The value is emptied through the file of by, or with NULL by its path. What was written
 * before is void, except in other replacements. */
static void drop_earlier_changes(struct value *v, const struct copy *by)
{
	for (struct copy *d = v->copies; d != NULL; d = d->next) {
		if (stays_apart(d, by))
			continue;
		d->joined = 0;
		d->replaces = d->is_written = d->is_cut = false;
		d->writer = d->earlier_writer = 0;
		d->n_dropped = 0;
	}
	mark_behind(v);
}

static void begin_replacement(struct copy *d)
{
	d->has_truncated = d->replaces = true;
	d->is_behind = false;
	d->joined = 0;
	d->value->edited = d;
	drop_earlier_changes(d->value, d);
}

int copy_open(struct tree *t, struct copy *d, bool truncates)
{
	if (truncates) {
		d->is_cut = true;
		begin_replacement(d);
		return 0;
	}
	int rc = copy_fill(t, d);

	/* A file that may only want to read keeps its copy until it writes. */
	if ((d->handle->flags & O_ACCMODE) == O_WRONLY &&
	    target_of(d)->replaces)
		join(d, target_of(d));
	return rc;
}

void copy_on_cut(struct value *v, uint64_t len)
{
	if (len == 0)
		drop_earlier_changes(v, NULL);
	else
		mark_behind(v);
}

/* Move the copy of d to heir, which has joined it. */
static void bequeath(struct tree *t, struct copy *d, struct copy *heir)
{
	struct text old = heir->handle->text;

	heir->handle->text = d->handle->text;
	d->handle->text = old;
	handle_charge(t, d->handle, 0); /* so the heir's charge fits */
	handle_charge(t, heir->handle, heir->handle->text.len);
	*heir = (struct copy){.value = heir->value,
			      .handle = heir->handle,
			      .is_maker = heir->is_maker,
			      .error = d->error,
			      .is_written = d->is_written,
			      .is_cut = d->is_cut,
			      .is_new = d->is_new,
			      .is_dropped = d->is_dropped,
			      .n_changes = d->n_changes,
			      .replaces = d->replaces,
			      .writer = d->writer,
			      .earlier_writer = d->earlier_writer,
			      .earlier_len = d->earlier_len,
			      .n_dropped = d->n_dropped,
			      .prev = heir->prev,
			      .next = heir->next};
	pages_on_renewal(t, heir->handle);
}

/* Let the files that have joined d go on without it. Returns the heir of its copy, or NULL. */
static struct copy *leave(struct tree *t, struct copy *d)
{
	struct copy *heir = NULL;

	for (struct copy *other = d->value->copies; other != NULL;
	     other = other->next) {
		if (other->joined != d->handle->number)
			continue;
		other->joined = heir != NULL ? heir->handle->number : 0;
		if (heir == NULL && is_in_use(d) && !is_in_use(other)) {
			heir = other;
			bequeath(t, d, heir);
		}
	}
	return heir;
}

off_t copy_size_for_writer(struct tree *t, uint64_t id, const struct handle *h)
{
	const struct value *v = values_find_id(t, id);
	const struct copy *d = v != NULL ? v->edited : NULL;
	size_t len = 0;

	if (h == NULL)
		return d != NULL && is_in_use(d) ? (off_t)d->handle->text.len
						 : -1;
	d = target_of(h->data);
	if (!d->is_behind || d->value->name == NULL)
		return (off_t)d->handle->text.len;
	values_text(t, d->value, &len);
	return (off_t)len;
}

/* ---- Changes ---- */

static pid_t process_of(const struct call *c)
{
	return c->pid != 0 ? proc_process_of(c->pid) : 0;
}

/* Record that the caller of c is about to change the copy from this offset on. */
static void note_writer(const struct call *c, struct copy *d, uint64_t at)
{
	pid_t pid = process_of(c);

	if (pid != d->writer) {
		d->earlier_writer = d->writer;
		d->earlier_len = d->handle->text.len;
	}
	if (at < d->earlier_len)
		d->earlier_writer = 0; /* its bytes are overwritten */
	d->writer = pid;
	d->is_dropped = false;
	d->n_dropped = 0;
}

/* Prepare for a change of target through the file of d. 0 or -ENOSPC. */
static int begin_change(struct tree *t, struct copy *d, struct copy *target)
{
	join(d, target);
	d->value->edited = target;
	return target->is_behind && d->value->name != NULL
		       ? copy_fill(t, target)
		       : 0;
}

/* Let the file of d read what was changed in target. 0 or -ENOSPC. */
static int end_change(struct tree *t, struct copy *d, const struct copy *target)
{
	const struct text *x = &target->handle->text;

	return target != d && (d->handle->flags & O_ACCMODE) == O_RDWR
		       ? set_text(t, d, x->base, x->len)
		       : 0;
}

/* This reports what would make the close fail, because shells ignore that failure. */
static int write_copy(const struct call *c, struct copy *d, const char *bytes,
		      size_t n, uint64_t at)
{
	struct tree *t = c->tree;
	struct text *x = &d->handle->text;
	int rc = gossip_value_room(cluster_gossip(t->cluster))
			 ? begin_change(t, c->handle->data, d)
			 : -ENOSPC;

	if (rc != 0)
		return rc;
	if (c->fi.flags & O_APPEND) /* current flags: fcntl() may change them */
		at = x->len;
	note_writer(c, d, at);
	rc = resize(t, d, most(x->len, at + n));
	if (rc == 0 && d->value->name != NULL)
		rc = values_check_room(t, c->handle->uid, d->value->name,
				       x->len);
	if (rc != 0)
		return rc;
	if (n > 0)
		memcpy(x->base + at, bytes, n);
	d->is_written = true;
	return end_change(t, c->handle->data, d);
}

static bool takes_appends(const struct copy *d)
{
	const char *name = d->value->name;

	return d->replaces || (name != NULL && name[0] == '.');
}

/* The error must not spoil a copy that another file has begun. */
static int refuse_append(const struct call *c)
{
	struct copy *d = c->handle->data;

	d->joined = 0;
	d->error = -EPERM;
	log_warning("user %u cannot append to a value, because an append on "
		    "another node could undo that; write the whole value, or "
		    "use events/",
		    (unsigned)c->uid);
	return d->error;
}

void copy_write(struct call *c, const char *bytes, size_t n, off_t off)
{
	struct copy *d = target_of(c->handle->data);

	if (d->error == 0 && c->fi.flags & O_APPEND && !takes_appends(d)) {
		call_reply(c, refuse_append(c));
		return;
	}
	if (d->error == 0)
		d->error = write_copy(c, d, bytes, n, (uint64_t)off);
	call_reply(c, d->error);
}

int copy_truncate(const struct call *c, uint64_t len)
{
	struct copy *own = c->handle->data;

	if (len == 0)
		begin_replacement(own);
	struct copy *d = target_of(own);
	int rc = begin_change(c->tree, own, d);

	if (rc == 0 && d->is_written)
		note_writer(c, d, len);
	if (rc == 0)
		rc = resize(c->tree, d, len);
	if (rc != 0)
		return rc;
	d->is_cut = true;
	d->is_dropped = false;
	d->n_changes = d->value->n_changes;
	d->n_dropped = 0;
	return end_change(c->tree, own, d);
}

/* ---- Closing ---- */

/* If the name was removed in the meantime, it stays removed. */
static bool has_changes(const struct copy *d)
{
	if (d->is_dropped || d->error != 0 || d->value->name == NULL)
		return false;
	return d->is_written || ((d->is_cut || d->is_new) && is_current(d));
}

int copy_commit(struct tree *t, struct copy *d, uint64_t *ticket)
{
	const struct handle *h = d->handle;

	*ticket = 0;
	if (!has_changes(d))
		return 0;
	size_t len = h->text.len - d->n_dropped;
	int rc = values_check_room(t, h->uid, d->value->name, len);

	d->is_written = d->is_cut = d->is_new = false;
	d->writer = d->earlier_writer = 0;
	if (rc == 0)
		rc = values_set(t, d->value, h->text.base, len, ticket);
	if (rc != 0)
		return rc;
	mark_behind(d->value);
	d->is_behind = false;
	d->n_changes = d->value->n_changes;
	return 0;
}

static void commit_and_reply(struct call *c, struct copy *d)
{
	uint64_t ticket = 0;
	int rc = copy_commit(c->tree, d, &ticket);

	if (rc != 0)
		call_reply(c, rc);
	else
		kept_wait(c, ticket, values_rest_ms(d->value), call_reply);
}

/* The writes of another process are left for its own close, since it may be dying too. */
static void drop_changes(struct copy *d, pid_t killed)
{
	if (!d->is_written) {
		d->is_dropped = true;
	} else if (killed == d->writer) {
		d->is_dropped = d->earlier_writer == 0;
		if (!d->is_dropped)
			d->n_dropped = d->handle->text.len - d->earlier_len;
		d->writer = d->earlier_writer;
		d->earlier_writer = 0;
	} else if (killed == d->earlier_writer) {
		d->earlier_writer = 0;
	}
}

static void on_closer_inspected(struct call *c, const struct closer *closer)
{
	struct copy *d = joined_copy(c->handle->data);

	if (closer->signo != 0)
		drop_changes(d, closer->pid);
	if (closer->signo == 0 && d->is_written && has_changes(d))
		commit_and_reply(c, d);
	else
		call_reply(c, 0);
}

/* Show the copy of d to the files that may inherit it, while close(2) still waits. RELEASE
 * comes later, and a renewal at that time would make the kernel discard the size that
 * an lseek(2) of the heir is fetching. */
static void prepare_heirs(struct tree *t, const struct copy *d)
{
	if (!is_in_use(d))
		return;
	for (struct copy *heir = d->value->copies; heir; heir = heir->next)
		if (heir->joined == d->handle->number &&
		    end_change(t, heir, d) == 0)
			pages_on_renewal(t, heir->handle);
}

/* A process that has only inherited the file must not publish a writer's unfinished
 * value, so its close does nothing. */
void copy_flush(struct call *c)
{
	const struct copy *d =
		c->handle->data != NULL ? joined_copy(c->handle->data) : NULL;

	if (d != NULL)
		prepare_heirs(c->tree, c->handle->data);
	if (d == NULL || !has_changes(d)) {
		call_reply(c, 0);
		return;
	}
	const struct closer closer = {
		.call = c, .done = on_closer_inspected, .pid = process_of(c)};

	if (d->writer == 0 || closer.pid == d->writer ||
	    closer.pid == d->earlier_writer)
		closer_inspect(&closer, 1);
	else
		call_reply(c, 0);
}

void copy_destroy(struct tree *t, struct copy *d)
{
	struct value *v = d->value;
	uint64_t ticket = 0; /* nobody waits for it */
	struct copy *heir = leave(t, d);

	/* When draining, the file was not closed by its program: ignore an
	 * incomplete value. */
	if (heir == NULL && !t->draining)
		copy_commit(t, d, &ticket);
	if (v->edited == d)
		v->edited = heir;
	if (v->writer == d->handle)
		v->writer = NULL;
	DL_DELETE(v->copies, d);
	v->n_makers -= d->is_maker;
	free(d);
}

/* ---- Takeover by another process ---- */

enum {
	TAG_NEW = 1,
	TAG_DROPPED = 2,
	/* 3 was used until 2.0.0. */
	TAG_WRITER = 4,
	TAG_EARLIER_WRITER = 5,
	TAG_EARLIER_LEN = 6,
	TAG_N_DROPPED = 7,
	TAG_TRUNCATED = 8,
	TAG_REPLACES = 9,
	TAG_BEHIND = 10,
	TAG_JOINED = 11,
	TAG_EDITED = 12,
};

void copy_save(struct tree *t, const struct handle *h, struct buf *out)
{
	const struct copy *d = h->data;
	struct buf fields = {0};
	bool is_outdated =
		!d->is_written && (d->is_cut || d->is_new) && !is_current(d);

	(void)t;
	buf_u64(out, d->value->id);
	buf_u8(out, d->is_maker);
	buf_u8(out, d->is_written);
	buf_u8(out, d->is_cut);
	buf_u8(out, (uint8_t)-d->error);
	field_put_number(&fields, TAG_NEW, d->is_new);
	field_put_number(&fields, TAG_DROPPED, d->is_dropped || is_outdated);
	field_put_number(&fields, TAG_WRITER, (uint32_t)d->writer);
	field_put_number(&fields, TAG_EARLIER_WRITER,
			 (uint32_t)d->earlier_writer);
	field_put_number(&fields, TAG_EARLIER_LEN,
			 least(d->earlier_len, h->text.len));
	field_put_number(&fields, TAG_N_DROPPED, d->n_dropped);
	field_put_number(&fields, TAG_TRUNCATED, d->has_truncated);
	field_put_number(&fields, TAG_REPLACES, d->replaces);
	field_put_number(&fields, TAG_BEHIND, d->is_behind);
	field_put_number(&fields, TAG_JOINED, d->joined);
	field_put_number(&fields, TAG_EDITED,
			 d->value->edited == d && is_current(d));
	tree_save_fields(&fields, out);
}

static void load_fields(struct copy *d, struct bytes_in *in)
{
	struct bytes_in fields = tree_load_fields(in);
	size_t len = d->handle->text.len;
	struct field f;

	while (field_next(&fields, &f))
		if (f.tag == TAG_NEW)
			d->is_new = field_number(in, f, 1) != 0;
		else if (f.tag == TAG_DROPPED)
			d->is_dropped = field_number(in, f, 1) != 0;
		else if (f.tag == TAG_WRITER)
			d->writer = (pid_t)field_number(in, f, INT32_MAX);
		else if (f.tag == TAG_EARLIER_WRITER)
			d->earlier_writer =
				(pid_t)field_number(in, f, INT32_MAX);
		else if (f.tag == TAG_EARLIER_LEN)
			d->earlier_len = (size_t)field_number(in, f, len);
		else if (f.tag == TAG_N_DROPPED)
			d->n_dropped = (size_t)field_number(in, f, len);
		else if (f.tag == TAG_TRUNCATED)
			d->has_truncated = field_number(in, f, 1) != 0;
		else if (f.tag == TAG_REPLACES)
			d->replaces = field_number(in, f, 1) != 0;
		else if (f.tag == TAG_BEHIND)
			d->is_behind = field_number(in, f, 1) != 0;
		else if (f.tag == TAG_JOINED)
			d->joined = field_number(in, f, UINT64_MAX);
		else if (f.tag == TAG_EDITED && field_number(in, f, 1) != 0)
			d->value->edited = d;
}

void copy_load(struct tree *t, struct handle *h, struct bytes_in *in)
{
	struct value *v = values_find_id(t, bytes_u64(in));

	in->bad |= v == NULL;
	if (v == NULL)
		return;
	struct copy *d = copy_create(v, h);

	d->is_maker = bytes_u8(in) != 0;
	d->is_written = bytes_u8(in) != 0;
	d->is_cut = bytes_u8(in) != 0;
	d->error = -(int)bytes_u8(in);
	v->n_makers += d->is_maker;
	load_fields(d, in);
}
