/* SPDX-License-Identifier: MIT */
/* An open ctl as a bidirectional stream of records (record.h).
 *
 * Writes never block. A read blocks until there is output, and writes can continue
 * meanwhile. Readers are woken once per loop iteration, so records arrive in batches.
 * A client with an event loop can wait in poll(2), or for the inotify event that is
 * raised if the file was opened with O_NONBLOCK.
 *
 * A form (worker, watch or list) defines the records. Thread: the loop. */
#ifndef FS_CTL_STREAM_H
#define FS_CTL_STREAM_H

#include "fs/ctl/record.h"
#include "fs/vfs/vfs.h"

struct stream;

struct stream_form {
	const char *line; /* selects this form; includes the newline */
	/* Allocate s->data. Returns 0 or a negative errno. After an error, end() is
	 * not called. */
	int (*begin)(struct stream *s);
	/* Carry out the complete records of a write, up to the first that is
	 * malformed; record_take() removes them from input. Returns the result
	 * of the write. */
	int (*write)(struct stream *s, const struct call *c,
		     struct span *input);
	/* Alternative to write(): handle one record. On error, the write fails
	 * and its remaining records are dropped. */
	int (*take)(struct stream *s, const struct record *r);
	/* Called at the last close, just before s is freed. */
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
	size_t at;	       /* offset of the next read */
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
/* Returns 0 or the form's error; -EINVAL if a record is malformed, which drops the
 * rest of the input; or -ENOSPC, without handling any record, if too much output is
 * unread or the quota is exceeded. */
int stream_write(struct stream *s, const struct call *c, struct span bytes);
/* Valid replies: buf; err EAGAIN, EINTR, EROFS; EBUSY: another read waits. */
void stream_read(struct stream *s, struct call *c);
/* End and free s, which may be NULL. */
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
