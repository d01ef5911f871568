/* SPDX-License-Identifier: MIT */
#include "fs/values/copy.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "fs/posix/closer.h"
#include "fs/posix/proc.h"
#include "fs/values/awaited.h"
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

/* The bytes that were appended stay at the end. */
int copy_fill(struct tree *t, struct copy *d)
{
	struct text *x = &d->handle->text;
	size_t len = 0, from = x->len - d->n_appended;
	const void *bytes = values_text(t, d->value, &len);
	int rc = resize(t, d, most(x->len, len + d->n_appended));

	if (rc != 0)
		return rc;
	if (d->n_appended > 0)
		memmove(x->base + len, x->base + from, d->n_appended);
	if (len > 0)
		memcpy(x->base, bytes, len);
	return resize(t, d, len + d->n_appended);
}

int copy_renew(struct tree *t, struct copy *d)
{
	if (d->is_written || d->is_cut || d->n_dropped > 0 ||
	    !values_is_shown(d->value))
		return 0;
	d->is_final = false;
	return copy_fill(t, d);
}

static bool appends(const struct copy *d)
{
	return d->handle->flags & O_APPEND;
}

/* If d appends, put the current value before its new bytes. */
static int follow_value(struct tree *t, struct copy *d)
{
	return appends(d) && !d->is_cut && d->value->name != NULL
		       ? copy_fill(t, d)
		       : 0;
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

/* This reports what would make the close fail, because shells ignore that failure. */
static int write_copy(const struct call *c, const char *bytes, size_t n,
		      uint64_t at)
{
	struct tree *t = c->tree;
	struct copy *d = c->handle->data;
	struct text *x = &c->handle->text;
	int rc = gossip_value_room(cluster_gossip(t->cluster))
			 ? follow_value(t, d)
			 : -ENOSPC;

	if (rc != 0)
		return rc;
	if (appends(d))
		at = x->len;
	else
		note_writer(c, d, at);
	rc = resize(t, d, most(x->len, at + n));
	if (rc == 0 && d->value->name != NULL)
		rc = values_check_room(t, c->handle->uid, d->value->name,
				       x->len);
	if (rc != 0)
		return rc;
	if (n > 0)
		memcpy(x->base + at, bytes, n);
	d->n_appended += appends(d) ? n : 0;
	d->is_written = true;
	d->is_dropped = false;
	return 0;
}

void copy_write(struct call *c, const char *bytes, size_t n, off_t off)
{
	struct copy *d = c->handle->data;

	if (appends(d) && awaited_defers_call(c)) /* it reads the value */
		return;
	if (d->error == 0)
		d->error = write_copy(c, bytes, n, (uint64_t)off);
	call_reply(c, d->error);
}

int copy_truncate(const struct call *c, uint64_t len)
{
	struct copy *d = c->handle->data;
	int rc = follow_value(c->tree, d);

	if (rc == 0 && d->is_written && !appends(d))
		note_writer(c, d, len);
	if (rc == 0)
		rc = resize(c->tree, d, len);
	if (rc != 0)
		return rc;
	d->is_cut = true;
	d->is_dropped = false;
	d->n_changes = d->value->n_changes;
	d->n_appended = d->n_dropped = 0;
	return 0;
}

/* ---- Closing ---- */

/* If the name was removed in the meantime, it stays removed. */
static bool has_changes(const struct copy *d)
{
	if (d->is_dropped || d->error != 0 || d->value->name == NULL)
		return false;
	return d->is_written || ((d->is_cut || d->is_new) &&
				 d->n_changes == d->value->n_changes);
}

int copy_commit(struct tree *t, struct copy *d, uint64_t *ticket)
{
	const struct handle *h = d->handle;

	*ticket = 0;
	if (!has_changes(d))
		return 0;
	int rc = follow_value(t, d);
	size_t len = h->text.len - d->n_dropped;

	d->is_written = d->is_cut = d->is_new = false;
	d->writer = d->earlier_writer = 0;
	d->n_appended = 0;
	if (rc == 0)
		rc = values_check_room(t, h->uid, d->value->name, len);
	return rc != 0 ? rc
		       : values_set(t, d->value, h->text.base, len, ticket);
}

static void commit_and_reply(struct call *c)
{
	struct copy *d = c->handle->data;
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
	struct copy *d = c->handle->data;

	if (closer->signo != 0)
		drop_changes(d, closer->pid);
	if (closer->signo == 0 && d->is_written && has_changes(d))
		commit_and_reply(c);
	else
		call_reply(c, 0);
}

/* A process that has only inherited the file must not publish a writer's unfinished
 * value, so its close does nothing. */
void copy_flush(struct call *c)
{
	struct copy *d = c->handle->data;

	if (d == NULL || !has_changes(d)) {
		call_reply(c, 0);
		return;
	}
	const struct closer closer = {
		.call = c, .done = on_closer_inspected, .pid = process_of(c)};

	if (d->is_written && appends(d))
		commit_and_reply(c);
	else if (d->writer == 0 || closer.pid == d->writer ||
		 closer.pid == d->earlier_writer)
		closer_inspect(&closer, 1);
	else
		call_reply(c, 0);
}

void copy_destroy(struct tree *t, struct copy *d)
{
	struct value *v = d->value;
	uint64_t ticket = 0; /* nobody waits for it */

	/* When draining, the file was not closed by its program: ignore an
	 * incomplete value. */
	if (!t->draining)
		copy_commit(t, d, &ticket);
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
	TAG_N_APPENDED = 3,
	TAG_WRITER = 4,
	TAG_EARLIER_WRITER = 5,
	TAG_EARLIER_LEN = 6,
	TAG_N_DROPPED = 7,
};

void copy_save(struct tree *t, const struct handle *h, struct buf *out)
{
	const struct copy *d = h->data;
	struct buf fields = {0};
	bool is_outdated = !d->is_written && (d->is_cut || d->is_new) &&
			   d->n_changes != d->value->n_changes;

	(void)t;
	buf_u64(out, d->value->id);
	buf_u8(out, d->is_maker);
	buf_u8(out, d->is_written);
	buf_u8(out, d->is_cut);
	buf_u8(out, (uint8_t)-d->error);
	field_put_number(&fields, TAG_NEW, d->is_new);
	field_put_number(&fields, TAG_DROPPED, d->is_dropped || is_outdated);
	field_put_number(&fields, TAG_N_APPENDED, d->n_appended);
	field_put_number(&fields, TAG_WRITER, (uint32_t)d->writer);
	field_put_number(&fields, TAG_EARLIER_WRITER,
			 (uint32_t)d->earlier_writer);
	field_put_number(&fields, TAG_EARLIER_LEN,
			 least(d->earlier_len, h->text.len));
	field_put_number(&fields, TAG_N_DROPPED, d->n_dropped);
	tree_save_fields(&fields, out);
}

static void load_fields(struct copy *d, struct bytes_in *in)
{
	struct bytes_in fields = tree_load_fields(in);
	size_t len = d->handle->text.len;
	struct field f;

	/* Without n_appended, the whole copy replaces the value. */
	d->is_cut |= d->is_written && bytes_left(&fields) == 0;
	while (field_next(&fields, &f))
		if (f.tag == TAG_NEW)
			d->is_new = field_number(in, f, 1) != 0;
		else if (f.tag == TAG_DROPPED)
			d->is_dropped = field_number(in, f, 1) != 0;
		else if (f.tag == TAG_N_APPENDED)
			d->n_appended = (size_t)field_number(in, f, len);
		else if (f.tag == TAG_WRITER)
			d->writer = (pid_t)field_number(in, f, INT32_MAX);
		else if (f.tag == TAG_EARLIER_WRITER)
			d->earlier_writer =
				(pid_t)field_number(in, f, INT32_MAX);
		else if (f.tag == TAG_EARLIER_LEN)
			d->earlier_len = (size_t)field_number(in, f, len);
		else if (f.tag == TAG_N_DROPPED)
			d->n_dropped = (size_t)field_number(in, f, len);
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
