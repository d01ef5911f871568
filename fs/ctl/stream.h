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

/* The callbacks of one protocol on ctl: `worker`, `watch` or `list`. */
struct stream_form {
	const char *line; /* selects this form; includes the newline */
	/* Allocate s->data. Returns 0 or a negative errno. After an error, end() is
	 * not called. */
	int (*begin)(struct stream *s);
	/* Consume and handle the complete records in input, stopping at a malformed
	 * one. Returns 0 or a negative errno for the write(2). */
	int (*write)(struct stream *s, const struct call *c,
		     struct span *input);
	/* Alternative to write(): handle one record. On error, the write fails
	 * and its remaining records are dropped. */
	int (*take)(struct stream *s, const struct record *r);
	/* Called after output was read. May be NULL. */
	void (*on_read)(struct stream *s);
	/* Called at the last close, just before s is freed. */
	void (*end)(struct stream *s);

	/* Called once for each change of a key, while any stream exists. May
	 * be NULL. */
	void (*on_change)(struct tree *t, const struct ring_change *change);
	/* Called when the stream's queue has changed, or with change == NULL when
	 * the node's status has changed. May be NULL. */
	void (*on_state_change)(struct stream *s,
				const struct ring_queue_change *change);

	/* Save and restore s->data across an upgrade. save may be NULL. If load is
	 * NULL, an upgrade ends the stream with ECANCELED. */
	void (*save)(const struct stream *s, struct buf *out);
	void (*load)(struct stream *s, struct bytes_in *in);
	bool (*is_busy)(const struct stream *s); /* NULL: never */
};

struct stream {
	const struct stream_form *form;
	struct tree *tree;
	struct handle *handle; /* its text is the output */
	uint32_t queue;
	uid_t uid;
	gid_t gid;
	const struct call *writer; /* valid only during take() */
	void *data;
	size_t n_bytes; /* memory charged to the user's quota */

	/* Private to stream.c. */
	size_t at;	   /* offset of the next read */
	struct text input; /* an incomplete record */
	struct call *reader;
	bool is_due;
	struct stream *prev, *next, *prev_due, *next_due;
};

/* Return the output buffer of s for appending records, and schedule a wakeup of its
 * reader. */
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
/* Reply to the read c with buffered output, waiting for some unless O_NONBLOCK is
 * set. The read may fail with EAGAIN, EINTR, EROFS, EACCES or EINVAL (vfs/splice.h),
 * or with EBUSY if another read is blocked. */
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
