/* SPDX-License-Identifier: MIT */
#include "fs/ctl/stream.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/posix/permit.h"
#include "fs/vfs/bounds.h"
#include "fs/vfs/save.h"
#include "fs/vfs/splice.h"
#include "gossip/base/util.h"

#include <utlist.h>

struct streams {
	struct stream *all;
	struct stream *due; /* streams with new output to flush */
};

static struct stream *first_stream(const struct tree *t)
{
	return t->streams != NULL ? t->streams->all : NULL;
}

static struct stream *create_stream(struct tree *t, struct handle *h,
				    const struct stream_form *form)
{
	struct stream *s = xcalloc(1, sizeof(*s));

	*s = (struct stream){
		.form = form, .tree = t, .handle = h, .uid = h->uid};
	if (t->streams == NULL)
		t->streams = xcalloc(1, sizeof(*t->streams));
	DL_APPEND(t->streams->all, s);
	return s;
}

static void destroy_stream(struct stream *s)
{
	struct streams *streams = s->tree->streams;

	if (s->is_due)
		DL_DELETE2(streams->due, s, prev_due, next_due);
	DL_DELETE(streams->all, s);
	text_finish(&s->input);
	free(s);
}

struct text *stream_output(struct stream *s)
{
	if (!s->is_due)
		DL_APPEND2(s->tree->streams->due, s, prev_due, next_due);
	s->is_due = true;
	return &s->handle->text;
}

size_t stream_unread(const struct stream *s)
{
	return s->handle->text.len - s->at;
}

int stream_charge(struct stream *s, size_t n)
{
	int rc = handle_charge(s->tree, s->handle,
			       s->handle->text.len + s->input.len + s->n_bytes +
				       n);

	if (rc == 0)
		s->n_bytes += n;
	return rc;
}

int stream_begin(const struct call *c, const struct stream_form *form,
		 struct stream **out)
{
	if (permit_queue(c->req, c->queue, PERMIT_READ) != 0)
		return -EACCES;
	struct stream *s = create_stream(c->tree, c->handle, form);
	struct text before = c->handle->text;

	s->queue = c->queue;
	s->gid = c->gid;
	c->handle->text = (struct text){0};
	int rc = form->begin(s);

	if (rc != 0) {
		text_finish(&c->handle->text);
		c->handle->text = before;
		destroy_stream(s);
		return rc;
	}
	text_finish(&before);
	*out = s;
	return 0;
}

static int handle_records(struct stream *s, struct span *input)
{
	struct record r;
	int rc = 0;

	while (record_take(input, &r) == 1)
		if (rc == 0)
			rc = s->form->take(s, &r);
	return rc;
}

int stream_write(struct stream *s, const struct call *c, struct span bytes)
{
	struct record r;

	if (stream_unread(s) > BATCH_BYTES_MAX || stream_charge(s, 0) != 0)
		return -ENOSPC;
	if (bytes.len == 0)
		return 0;
	text_add(&s->input, bytes.at, bytes.len);
	s->writer = c;
	struct span rest = {s->input.base, s->input.len};
	int rc = s->form->write != NULL ? s->form->write(s, c, &rest)
					: handle_records(s, &rest);
	struct span ahead = rest;

	if (record_take(&ahead, &r) != 0) {
		rc = rc != 0 ? rc : -EINVAL;
		rest.len = 0;
	}
	memmove(s->input.base, rest.at, rest.len);
	s->input.len = rest.len;
	return rc;
}

static void reply_with_output(struct stream *s, struct call *c)
{
	struct text *output = &s->handle->text;
	size_t n = least(c->size, output->len - s->at);

	/* Check the permission on every read, because it may have been revoked. */
	if (c->req != NULL &&
	    permit_queue(c->req, s->queue, PERMIT_READ) != 0) {
		call_reply(c, -EACCES);
		return;
	}
	call_reply_bytes(c, output->base + s->at, n);
	s->at += n;
	if (s->form->on_read != NULL)
		s->form->on_read(s);
	if (s->at < output->len - s->at)
		return;
	memmove(output->base, output->base + s->at, output->len - s->at);
	output->len -= s->at;
	s->at = 0;
	if (output->len == 0)
		text_finish(output);
}

static struct call *unblock_reader(struct stream *s)
{
	struct call *c = s->reader;

	s->reader = NULL;
	call_go_on(c);
	return c;
}

static void cancel_read(void *stream)
{
	call_reply(unblock_reader(stream), 0);
}

void stream_read(struct stream *s, struct call *c)
{
	if (s->reader != NULL) {
		call_reply(c, -EBUSY);
	} else if (s->at < s->handle->text.len) {
		reply_with_output(s, c);
	} else if (c->fi.flags & O_NONBLOCK) {
		call_reply(c, -EAGAIN);
	} else if (splice_blocks_reader(c)) {
		call_reply(c, -EINVAL);
	} else {
		s->reader = c;
		call_wait_long(c, cancel_read, s);
	}
}

void stream_end(struct stream *s)
{
	if (s == NULL)
		return;
	s->form->end(s);
	destroy_stream(s);
}

void stream_save(const struct stream *s, struct buf *out)
{
	buf_u32(out, s->queue);
	buf_u32(out, s->gid);
	buf_u64(out, s->at);
	tree_save_text(&s->input, out);
	if (s->form->save != NULL)
		s->form->save(s, out);
}

struct stream *stream_load(struct tree *t, struct handle *h,
			   const struct stream_form *form, struct bytes_in *in)
{
	struct stream *s = create_stream(t, h, form);

	s->queue = bytes_u32(in);
	s->gid = bytes_u32(in);
	s->at = least(bytes_u64(in), h->text.len);
	tree_load_text(&s->input, in);
	form->load(s, in);
	return s;
}

void streams_on_status(struct tree *t)
{
	for (struct stream *s = first_stream(t); s != NULL; s = s->next)
		if (s->form->on_state_change != NULL)
			s->form->on_state_change(s, NULL);
}

void streams_on_queue(struct tree *t, const struct ring_queue_change *change)
{
	for (struct stream *s = first_stream(t); s != NULL; s = s->next)
		if (s->queue == change->id && s->form->on_state_change != NULL)
			s->form->on_state_change(s, change);
}

void streams_flush(struct tree *t)
{
	while (t->streams != NULL && t->streams->due != NULL) {
		struct stream *s = t->streams->due;

		DL_DELETE2(t->streams->due, s, prev_due, next_due);
		s->is_due = false;
		if (s->reader != NULL && s->at < s->handle->text.len)
			reply_with_output(s, unblock_reader(s));
		else if (s->handle->flags & O_NONBLOCK && stream_unread(s) > 0)
			tree_post_status(t, s->queue);
		if (stream_unread(s) > 0)
			handle_wake(t, s->handle);
	}
}

bool streams_are_busy(const struct tree *t)
{
	for (const struct stream *s = first_stream(t); s != NULL; s = s->next)
		if (s->form->is_busy != NULL && s->form->is_busy(s))
			return true;
	return false;
}

void streams_finish(struct tree *t)
{
	free(t->streams);
}
