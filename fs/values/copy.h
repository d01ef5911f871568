/* SPDX-License-Identifier: MIT */
/* An open file in model/. It has a private copy of its value, which is the handle's text.
 *
 *	WRITE     changes the copy. If this fails, the copy is incomplete: it never
 *	          becomes the value, and every later write fails
 *	FLUSH     at each close by a writer: the copy becomes the value
 *	RELEASE   at the last close: a copy that was only truncated becomes the value,
 *	          unless the value has changed since. Not earlier, because `echo x > K`
 *	          has a FLUSH before its WRITE
 *
 * A file that truncates the value to zero begins a copy of its own, so that concurrent
 * replacements do not mix. Any other file *joins* the copy that its user is changing on this
 * node, as the second one in `step >K 2>>K` does, and inherits it when that file is closed.
 * Among concurrent replacements, it joins the one that the same thread has opened.
 *
 * An append is accepted only as a part of such a replacement, or if the name begins with a dot,
 * as that of a temporary file does. Otherwise it fails with EPERM: if two nodes added to the old
 * value, one of the results would be lost.
 *
 * The close of a killed process drops its writes, and a truncation without writes. They
 * stay in the copy, because the file offset is behind them: if another process goes on
 * writing, they count again. Thread: the loop. */
#ifndef FS_VALUES_COPY_H
#define FS_VALUES_COPY_H

#include "fs/values/values.h"

/* The data of an open file. */
struct copy {
	struct value *value;
	struct handle *handle;
	bool is_maker;
	bool is_final; /* its copy is the last value of its node id */
	int error;     /* of the write that failed; 0: none */

	/* Changes that are not yet in the value. */
	bool is_written, is_cut;
	bool is_new;	 /* it has made a name that has no value yet */
	bool is_dropped; /* none of them counts without another write */
	uint64_t
		n_changes; /* of the value, when the copy was begun or committed */

	bool has_truncated; /* this file itself has emptied the value */
	bool replaces;	    /* the copy began empty, so it accepts appends */
	bool is_behind; /* another file has changed the value since it was copied */
	uint64_t
		joined; /* the number of the handle whose copy it changes, or 0 */

	/* The process that wrote last, and the one before it; 0: none, or unknown. */
	pid_t writer, earlier_writer;
	size_t earlier_len; /* of the copy, when the earlier one had finished */
	size_t n_dropped;   /* bytes behind that, if the last one was killed */

	struct copy *prev, *next;
};

/* Make the data of h, a new open file of v, with an empty copy. */
struct copy *copy_create(struct value *v, struct handle *h);
/* Commit what is left at the last close, and free d. */
void copy_destroy(struct tree *t, struct copy *d);

/* Begin the copy of a file that has just been opened or created. 0 or -ENOSPC. */
int copy_open(struct tree *t, struct copy *d, bool truncates);
/* Copy the current value. 0 or -ENOSPC. */
int copy_fill(struct tree *t, struct copy *d);
/* The same, unless the copy has changes of its own, or the value is gone. */
int copy_renew(struct tree *t, struct copy *d);

/* Call this when v was truncated to len bytes by its path. */
void copy_on_cut(struct value *v, uint64_t len);

/* The size_for_writer(), write() and flush() of struct files. */
off_t copy_size_for_writer(struct tree *t, uint64_t id, const struct handle *h);
void copy_write(struct call *c, const char *bytes, size_t n, off_t off);
void copy_flush(struct call *c);
/* Handle ftruncate(2). 0, -EFBIG or -ENOSPC. */
int copy_truncate(const struct call *c, uint64_t len);

/* Make the changes of d the value now, if it has any that count. 0 or a negative errno.
 * ticket as in gossip. */
int copy_commit(struct tree *t, struct copy *d, uint64_t *ticket);

/* The save() and load() of struct files. */
void copy_save(struct tree *t, const struct handle *h, struct buf *out);
void copy_load(struct tree *t, struct handle *h, struct bytes_in *in);

#endif
