/* SPDX-License-Identifier: MIT */
/* An open ctl as a stream of records in both directions (record.h).
 *
 * A write is carried out, or begun, at once. A read waits until there is
 * something, while writes go on. What was added in one turn of the loop comes in
 * one read. An event loop waits in poll(2) instead, or for the inotify event that
 * is raised if the file was opened with O_NONBLOCK.
 * Each form of stream has its own records. Thread: the loop. */
#ifndef FS_CTL_STREAM_H
#define FS_CTL_STREAM_H

#include "fs/ctl/record.h"
#include "fs/vfs/vfs.h"

struct stream;

struct stream_form {
	const char *line; /* selects this form; includes the newline */
	/* Make s->data. 0, or a negative errno: then end() is not called. */
	int (*begin)(struct stream *s);
	/* Carry out the complete records of a write, up to the first that is
	 * malformed; record_take() removes them from input. Returns the result
	 * of the write. */
	int (*write)(struct stream *s, const struct call *c,
		     struct span *input);
	/* Alternative to write(): handle one record. On error, the write fails
	 * and its remaining records are dropped. */
	int (*take)(struct stream *s, const struct record *r);
	/* The last close. s is gone afterwards. */
	void (*end)(struct stream *s);

	/* Called once for each change of a key, while any stream exists. May
	 * be NULL. */
	void (*on_change)(struct tree *t, const struct ring_change *change);
	/* Called for each stream when the node's state has changed (change is
	 * NULL), or its queue has. May be NULL. */
	void (*on_news)(struct stream *s,
			const struct ring_queue_change *change);

	/* As in struct files, for s->data. save may be NULL. Without load, an
	 * upgrade ends the stream with ECANCELED. */
	void (*save)(const struct stream *s, struct buf *out);
	void (*load)(struct stream *s, struct bytes_in *in);
	bool (*is_busy)(const struct stream *s); /* NULL: never */
};

struct stream {
	const struct stream_form *form;
	struct tree *tree;
	uint32_t queue;
	uid_t uid;
	gid_t gid;
	void *data;
	size_t n_bytes; /* memory charged to the user's quota */

	/* Private to stream.c. */
	struct handle *handle; /* its text is the output */
	size_t at;	       /* of the next read */
	struct text input;     /* an incomplete record */
	struct call *reader;
	bool is_due;
	struct stream *prev, *next, *prev_due, *next_due;
};

/* Return the text to which the form adds records for the reader. */
struct text *stream_output(struct stream *s);
/* Return the number of unread output bytes. */
size_t stream_unread(const struct stream *s);
/* Add n to s->n_bytes, if the user's quota allows it. 0 or -ENOSPC. */
int stream_charge(struct stream *s, size_t n);

/* ---- For ctl.c ---- */

int stream_begin(const struct call *c, const struct stream_form *form,
		 struct stream **out);
/* 0; -EINVAL: a record is malformed, and the rest is dropped; -ENOSPC: too much
 * is unread, and nothing was done; or the form's error. */
int stream_write(struct stream *s, const struct call *c, struct span bytes);
/* Valid replies: buf; err EAGAIN, EINTR, EROFS; EBUSY: another read waits. */
void stream_read(struct stream *s, struct call *c);
/* Takes s; accepts NULL. */
void stream_end(struct stream *s);
void stream_save(const struct stream *s, struct buf *out);
struct stream *stream_load(struct tree *t, struct handle *h,
			   const struct stream_form *form, struct bytes_in *in);

void streams_on_status(struct tree *t);
void streams_on_queue(struct tree *t, const struct ring_queue_change *change);
/* Reply to blocked reads that now have output. */
void streams_flush(struct tree *t);
bool streams_are_busy(const struct tree *t);
void streams_finish(struct tree *t);

#endif
