/* SPDX-License-Identifier: MIT */
/* The kernel locks a directory during a CREATE (fuse 5). So that producers can
 * share commits, a new file in the submit/ of a queue is only a draft, and these
 * calls bring the ring up to date, and wait for it:
 *
 *   write, truncation    the key with its note and attributes; or a newer note
 *   change of times      the key, as by touch(1)
 *   close of any copy    the key, if there is none yet; its note is whole
 *   a new attribute      only if the key exists; else it goes with the key
 *
 * The last close, for which nobody can wait, lets the key join its queue. It
 * withdraws the key instead if a part was refused, or a signal has killed a
 * producer with the file open: the process that made it, or one that wrote.
 *
 * If the node dies before that, the key is offered unless it is RING_FLAG_PARTIAL.
 * It is so while more of the note is likely to come: before the first write,
 * since a shell closes a copy of the file then; and from the second write, or a
 * full buffer, to the next close. A single short write cannot wait for the close
 * to confirm it, because bash ignores errors of that; and no close is known to be
 * the last. So the note counts as whole after either, but only for WHOLE_MS: a
 * producer that has finished has closed the file by then. */
#include "fs/keys/draft.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fs/keys/attributes.h"
#include "fs/keys/dirs.h"
#include "fs/keys/keyfile.h"
#include "fs/keys/maker.h"
#include "fs/vfs/errand.h"
#include "fs/vfs/save.h"
#include "gossip/base/util.h"

#include <utlist.h>

#define BUFFER_BYTES  4096 /* programs write in multiples of this */
#define PRODUCERS_MAX 64
#define WHOLE_MS      100

/* A call that waits for the ring. */
struct waiter {
	struct call *call;
	bool brings_data; /* the submission is incomplete without it */
	struct waiter *next;
};

/* All bytes of it are the key of a hash. */
struct draft_name {
	uint32_t queue;
	char name[RING_NAME_MAX + 1];
};

struct draft {
	struct tree *tree;
	uint64_t id;
	struct draft_name is;
	struct handle *handle; /* its text is the note; NULL: closed */
	uid_t uid;
	gid_t gid;
	pid_t tid; /* of its creator */
	pid_t producers[PRODUCERS_MAX];
	uint8_t n_producers;
	bool is_written;
	struct attributes attributes; /* those that were not sent yet */

	uint64_t key_id; /* 0: the ring has no key yet */
	bool is_partial;
	bool is_dirty;	 /* the note or is_partial was not sent yet */
	bool is_torn;	 /* the last call that brought data was interrupted */
	bool lacks_note; /* a process was killed, and nobody has written */
	int error;	 /* why it will be withdrawn; all later calls fail */

	bool is_asked;		/* a request is under way */
	struct waiter *sent;	/* for that one */
	struct waiter *waiting; /* for the next one */
	struct ring_op ops[2];
	struct ring_request request;
	uint64_t whole_until_ms;   /* 0: it is not among drafts.whole */
	struct draft *prev, *next; /* that list */
	UT_hash_handle hh, by_name;
};

struct drafts {
	struct draft *by_id, *by_name;
	struct draft
		*whole; /* open, with a key that is not partial; oldest first */
};

static struct drafts *drafts_of(const struct tree *t)
{
	return t->data[TREE_DRAFT];
}

static struct draft *find(const struct tree *t, uint64_t id)
{
	struct draft *d = NULL;

	HASH_FIND(hh, drafts_of(t)->by_id, &id, sizeof(id), d);
	return d;
}

static struct draft_name name_in(uint32_t queue, const char *name)
{
	struct draft_name is = {.queue = queue};

	memcpy(is.name, name, strnlen(name, RING_NAME_MAX));
	return is;
}

static struct draft *add(struct tree *t, struct handle *h, uint32_t queue,
			 const char *name)
{
	struct draft *d = xcalloc(1, sizeof(*d));

	d->tree = t;
	d->id = h->id;
	d->is = name_in(queue, name);
	d->handle = h;
	d->uid = h->uid;
	h->data = d;
	HASH_ADD(hh, drafts_of(t)->by_id, id, sizeof(d->id), d);
	HASH_ADD(by_name, drafts_of(t)->by_name, is, sizeof(d->is), d);
	return d;
}

static void stop_timer(struct draft *d)
{
	if (d->whole_until_ms != 0)
		DL_DELETE(drafts_of(d->tree)->whole, d);
	d->whole_until_ms = 0;
}

/* If the note counts as whole, let it do so for WHOLE_MS from now. */
static void restart_timer(struct draft *d)
{
	stop_timer(d);
	if (d->is_partial || d->key_id == 0 || d->handle == NULL)
		return;
	d->whole_until_ms = boot_ms() + WHOLE_MS;
	DL_APPEND(drafts_of(d->tree)->whole, d);
}

/* Offer or withdraw the key, and release d. */
static void end(struct draft *d)
{
	struct tree *t = d->tree;
	bool is_whole = d->error == 0 && !d->is_torn && !d->lacks_note;
	const struct ring_op op = {
		.type = is_whole ? RING_OFFER : RING_FINISH,
		.name = d->is.name,
		.id = d->key_id,
		.as_owner = true,
	};

	if (d->key_id != 0 && !t->draining) {
		errand_run(t, &op, NULL);
		if (is_whole)
			maker_close(t, maker_add(t, d->key_id, d->tid));
	}
	HASH_DELETE(hh, drafts_of(t)->by_id, d);
	attributes_finish(&d->attributes);
	free(d);
}

/* ---- Committing ---- */

static void answer(struct draft *d, struct waiter *w, int rc)
{
	for (struct waiter *next = NULL; w != NULL; w = next) {
		next = w->next;
		if (w->brings_data)
			d->is_torn = w->call->req == NULL;
		call_go_on(w->call);
		call_reply(w->call, rc);
		free(w);
	}
}

static void on_answer(struct ring_request *request);

static bool has_news(const struct draft *d)
{
	return d->is_dirty || d->attributes.sets != 0;
}

static void send_news(struct draft *d)
{
	const struct ring_op about = {
		.name = d->is.name,
		.id = d->key_id,
		.uid = d->uid,
		.gid = d->gid,
		.as_owner = tree_is_owner(d->tree, d->uid),
	};
	struct ring_op *op = d->ops;

	*op = about;
	if (d->is_dirty) {
		op->type = d->key_id == 0 ? RING_SUBMIT : RING_NOTE;
		op->note = d->handle->text.base;
		op->note_len = (uint32_t)d->handle->text.len;
		op->args.flags = d->is_partial ? RING_FLAG_PARTIAL : 0;
	}
	if (d->key_id == 0) {
		op->args.queue = d->is.queue;
		attributes_lend(&d->attributes, &op->args);
	} else if (d->attributes.sets != 0) {
		op += d->is_dirty;
		*op = about;
		op->type = RING_SET;
		op->args.sets = d->attributes.sets;
		attributes_lend(&d->attributes, &op->args);
	}
	d->request = (struct ring_request){.ops = d->ops,
					   .n_ops = (size_t)(op - d->ops) + 1,
					   .cb = on_answer,
					   .data = d};
	ring_submit(d->tree->ring, boot_ms(), &d->request);
	attributes_finish(&d->attributes);
	d->is_dirty = false;
	d->is_asked = true;
	d->sent = d->waiting;
	d->waiting = NULL;
}

static void on_answer(struct ring_request *request)
{
	struct draft *d = request->data;
	struct waiter *sent = d->sent;
	bool is_needed = d->key_id == 0;
	int rc = request->rc;

	for (size_t i = 0; rc == 0 && i < request->n_ops; i++)
		rc = d->ops[i].rc;
	if (d->key_id == 0 && rc == 0)
		d->key_id = d->ops[0].got_id;
	else if (d->key_id != 0 && rc == -ENOENT)
		rc = -ESTALE;
	/* A close that only confirms the note must not withdraw the key if it
	 * fails: bash has reported success by then. */
	for (const struct waiter *w = sent; w != NULL; w = w->next)
		is_needed |= w->brings_data;
	if (is_needed && d->error == 0)
		d->error = rc;
	d->is_asked = false;
	d->sent = NULL;
	restart_timer(d);
	answer(d, sent, rc);
	if (d->waiting != NULL && d->error == 0 && has_news(d) &&
	    d->handle != NULL && !d->tree->draining) {
		send_news(d);
		return;
	}
	answer(d, d->waiting, d->error != 0 ? d->error : rc);
	d->waiting = NULL;
	if (d->handle == NULL)
		end(d);
}

/* The caller was interrupted. The request goes on. */
static void on_left(void *data)
{
	(void)data;
}

/* Answer c when the ring has all of d. */
static void commit(struct draft *d, struct call *c, bool brings_data)
{
	if (d->error != 0 || (!d->is_asked && !has_news(d))) {
		call_reply(c, d->error);
		return;
	}
	if (c->tree->draining) {
		call_reply(c, -EROFS);
		return;
	}
	struct waiter *w = xcalloc(1, sizeof(*w));

	*w = (struct waiter){.call = c, .brings_data = brings_data};
	LL_APPEND(d->waiting, w);
	if (!d->is_asked)
		send_news(d);
	call_wait(c, on_left, d);
}

static void set_partial(struct draft *d, bool is_partial)
{
	d->is_dirty |= d->is_partial != is_partial;
	d->is_partial = is_partial;
}

/* Mark the notes as partial whose files have stayed open. If a request is under
 * way, its answer restarts the timer. */
static uint64_t tick(struct tree *t, uint64_t now_ms)
{
	struct draft *d = NULL;

	while ((d = drafts_of(t)->whole) != NULL &&
	       d->whole_until_ms <= now_ms) {
		stop_timer(d);
		if (d->is_asked || t->draining)
			continue;
		set_partial(d, true);
		if (has_news(d))
			send_news(d);
	}
	return d != NULL ? d->whole_until_ms : UINT64_MAX;
}

static bool is_busy(const struct tree *t)
{
	const struct draft *d = drafts_of(t)->by_id;

	while (d != NULL && !d->is_asked)
		d = d->hh.next;
	return d != NULL;
}

/* ---- Producers ---- */

/* Read the beginning of /proc/TID/name into text. */
static bool read_proc(pid_t tid, const char *name, char *text, size_t size)
{
	snprintf(text, size, "/proc/%d/%s", (int)tid, name);
	int fd = open(text, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? -1 : read(fd, text, size - 1);

	if (fd >= 0)
		close(fd);
	text[n > 0 ? n : 0] = '\0';
	return n > 0;
}

/* Return whether the thread tid closes its files because a signal has killed it.
 * Reading `stat` waits for an execve(2) of the process, which may wait for us
 * (fuse 1). So `statm` comes first: a process that ends has no memory left. */
static bool is_dying(pid_t tid)
{
	enum {
		EXIT_CODE_FIELD = 52,
		SIGNAL_MASK = 0x7f
	};
	char text[2048];

	if (tid == 0 || !read_proc(tid, "statm", text, sizeof(text)) ||
	    text[0] != '0' || !read_proc(tid, "stat", text, sizeof(text)))
		return false;
	const char *field = strrchr(text, ')'); /* the end of the second one */

	for (int i = 2; field != NULL && i < EXIT_CODE_FIELD; i++)
		field = strchr(field + 1, ' ');
	return field != NULL && (strtol(field, NULL, 10) & SIGNAL_MASK) != 0;
}

/* Signal 0 sends nothing. False also if we may not signal that process. */
static bool is_thread_of(pid_t tid, pid_t pid)
{
	return syscall(SYS_tgkill, pid, tid, 0) == 0;
}

/* Return the process of the thread tid; 0 if it is not known. /proc is slow, and
 * other producers wait meanwhile, so the two likely answers are tried first. */
static pid_t process_of(pid_t tid)
{
	static const char label[] = "\nTgid:";
	static pid_t last;
	char text[256];

	if (is_thread_of(tid, tid))
		return tid;
	if (is_thread_of(tid, last))
		return last;
	const char *line = read_proc(tid, "status", text, sizeof(text))
				   ? strstr(text, label)
				   : NULL;

	last = line != NULL ? (pid_t)strtol(line + strlen(label), NULL, 10) : 0;
	return last;
}

/* If there are too many to remember, any process may be one. */
static bool is_producer(const struct draft *d, pid_t pid)
{
	for (size_t i = 0; i < d->n_producers; i++)
		if (d->producers[i] == pid)
			return true;
	return d->n_producers == PRODUCERS_MAX;
}

static void add_producer(struct draft *d, pid_t tid)
{
	if (is_producer(d, tid))
		return;
	pid_t pid = process_of(tid);

	if (!is_producer(d, pid))
		d->producers[d->n_producers++] = pid;
}

/* ---- Names ---- */

/* Return why the ring would refuse a new key, as far as this node knows. */
static int refusal(const struct call *c)
{
	struct ring_status status;

	if (tree_queue_name(c->tree, c->queue) == NULL)
		return -ENOENT;
	if (ring_find_in(c->tree->ring, c->queue, c->name) != NULL)
		return -EEXIST;
	ring_status(c->tree->ring, &status);
	if (status.health == RING_READY)
		return 0;
	if (status.health == RING_JOINING)
		return -EAGAIN;
	return status.health == RING_FULL ? -ENOSPC : -EROFS;
}

void draft_create(struct call *c)
{
	int rc = refusal(c);

	if (rc == 0) {
		c->dir = &dir_draft;
		c->files = c->handle->files = dir_draft.files;
		c->id = c->handle->id = ++c->tree->last_serial;
		struct draft *d = add(c->tree, c->handle, c->queue, c->name);

		d->gid = c->gid;
		d->tid = c->pid;
		add_producer(d, c->pid);
		d->is_dirty = d->is_partial = true;
	}
	call_reply(c, rc);
}

fuse_ino_t draft_lookup(struct tree *t, const struct node *at, const char *name,
			pid_t tid)
{
	struct draft_name is = name_in(at->queue, name);
	const struct draft *d = NULL;

	(void)tid;
	HASH_FIND(by_name, drafts_of(t)->by_name, &is, sizeof(is), d);
	return d != NULL ? tree_ino_of(TREE_DRAFT, d->id) : 0;
}

/* ---- The file ---- */

static int attr(struct tree *t, uint64_t id, struct stat *st)
{
	const struct draft *d = find(t, id);

	if (d == NULL || d->handle == NULL)
		return -ENOENT;
	st->st_uid = d->uid;
	st->st_gid = d->gid;
	st->st_size = (off_t)d->handle->text.len;
	return 0;
}

static void open_again(struct call *c)
{
	call_reply(c,
		   (c->fi.flags & O_ACCMODE) == O_RDONLY ? -ENOENT : -EEXIST);
}

/* Truncate the note, or extend it with zeros. A refusal is kept in d. */
static void resize(struct draft *d, uint64_t len)
{
	static const char zeros[RING_NOTE_MAX];
	struct text *note = &d->handle->text;

	if (d->error == 0)
		d->error = len > RING_NOTE_MAX
				   ? -EFBIG
				   : handle_charge(d->tree, d->handle, len);
	if (d->error != 0 || len == note->len)
		return;
	if (len > note->len)
		text_add(note, zeros, len - note->len);
	note->len = len;
	d->is_dirty = true;
}

static void write_note(struct call *c, const char *bytes, size_t n, off_t off)
{
	struct draft *d = c->handle->data;
	struct text *note = &c->handle->text;

	if ((uint64_t)off + n > note->len)
		resize(d, (uint64_t)off + n);
	if (d->error == 0 && n > 0) {
		memcpy(note->base + off, bytes, n);
		d->is_partial = d->is_written || n % BUFFER_BYTES == 0;
		d->is_dirty = d->is_written = true;
		d->lacks_note = false;
		add_producer(d, c->pid);
	}
	commit(d, c, true);
}

static void set_attr(struct call *c, const struct stat *st, int to_set)
{
	struct draft *d = find(c->tree, c->id);

	if (d == NULL || d->handle == NULL) {
		call_reply(c, -ESTALE);
	} else if (to_set & FUSE_SET_ATTR_SIZE && c->handle != NULL) {
		resize(d, (uint64_t)st->st_size);
		commit(d, c, true);
	} else if (!(to_set & (FUSE_SET_ATTR_SIZE | KEYFILE_TIMES))) {
		call_reply(c, 0);
	} else if (to_set & FUSE_SET_ATTR_SIZE || c->pid != d->tid) {
		call_reply(c,
			   -EEXIST); /* a second touch has not submitted it */
	} else {
		set_partial(d, false);
		commit(d, c, false);
	}
}

static void flush(struct call *c)
{
	struct draft *d = c->handle->data;

	/* The death of a child that has merely inherited the file is harmless,
	 * unless no note ever comes: it may have had one in its buffer. */
	if (is_dying(c->pid)) {
		if (d->error == 0 && is_producer(d, process_of(c->pid)))
			d->error = -ESTALE;
		d->lacks_note = !d->is_written;
		call_reply(c, 0);
		return;
	}
	if (d->lacks_note && d->error == 0) {
		call_reply(c, c->pid == d->tid ? -ESTALE : 0);
		return;
	}
	if (d->is_written)
		set_partial(d, false);
	restart_timer(d);
	commit(d, c, false);
}

static int sync_note(struct tree *t, struct handle *h)
{
	const struct draft *d = h->data;

	(void)t;
	return d->error;
}

static int get_xattr(struct tree *t, uint64_t id, const char *name,
		     struct text *out)
{
	const struct draft *d = find(t, id);

	return d != NULL && d->key_id != 0
		       ? attributes_get(t, d->key_id, name, out)
		       : -ENODATA;
}

static void set_xattr(struct call *c, const char *value, size_t len)
{
	struct draft *d = find(c->tree, c->id);

	if (d == NULL || d->handle == NULL) {
		call_reply(c, -ESTALE);
		return;
	}
	const char *word = attributes_word(c->name);

	if (strcmp(word, "after") == 0) /* it is replaced, not added to */
		d->attributes.after.len = d->attributes.n_after = 0;
	int rc =
		attributes_parse(&d->attributes, d->is.queue, word, value, len);

	/* The key must not start without an attribute that was meant for it. But
	 * cp -a also tries those of other programs, and read-only ones. */
	if (d->error == 0 && (rc != -EOPNOTSUPP || attributes_is_typo(word)))
		d->error = rc;
	if (rc == 0 && (d->key_id != 0 || d->is_asked))
		commit(d, c, true);
	else
		call_reply(c, rc != 0 ? rc : d->error);
}

static void release(struct tree *t, struct handle *h)
{
	struct draft *d = h->data;

	if (d == NULL) /* a second open, which was refused */
		return;
	d->handle = NULL;
	HASH_DELETE(by_name, drafts_of(t)->by_name, d);
	stop_timer(d);
	if (!d->is_asked)
		end(d);
}

/* No request is under way now: see is_busy(). */
static void save(struct tree *t, const struct handle *h, struct buf *out)
{
	const struct draft *d = h->data;

	(void)t;
	buf_u32(out, d->is.queue);
	buf_string(out, d->is.name);
	buf_u32(out, d->gid);
	buf_u32(out, (uint32_t)d->tid);
	buf_u8(out, d->n_producers);
	for (size_t i = 0; i < d->n_producers; i++)
		buf_u32(out, (uint32_t)d->producers[i]);
	buf_u8(out, d->is_written);
	buf_u64(out, d->key_id);
	buf_u8(out, d->is_partial);
	buf_u8(out, d->is_dirty);
	buf_u8(out, d->is_torn);
	buf_u8(out, d->lacks_note);
	buf_u32(out, (uint32_t)-d->error);
	buf_u8(out, d->attributes.sets);
	buf_u16(out, (uint16_t)d->attributes.priority);
	buf_u64(out, d->attributes.at_us);
	tree_save_text(&d->attributes.after, out);
	tree_save_text(&d->attributes.item, out);
}

static void load(struct tree *t, struct handle *h, struct bytes_in *in)
{
	uint32_t queue = bytes_u32(in);
	char *name = buf_string_of(in);
	struct draft *d = add(t, h, queue, name);

	free(name);
	d->gid = bytes_u32(in);
	d->tid = (pid_t)bytes_u32(in);
	d->n_producers = (uint8_t)least(bytes_u8(in), PRODUCERS_MAX);
	for (size_t i = 0; i < d->n_producers; i++)
		d->producers[i] = (pid_t)bytes_u32(in);
	d->is_written = bytes_u8(in) != 0;
	d->key_id = bytes_u64(in);
	d->is_partial = bytes_u8(in) != 0;
	d->is_dirty = bytes_u8(in) != 0;
	d->is_torn = bytes_u8(in) != 0;
	d->lacks_note = bytes_u8(in) != 0;
	d->error = -(int)bytes_u32(in);
	d->attributes.sets = bytes_u8(in);
	d->attributes.priority = (int16_t)bytes_u16(in);
	d->attributes.at_us = bytes_u64(in);
	tree_load_text(&d->attributes.after, in);
	tree_load_text(&d->attributes.item, in);
	restart_timer(d);
}

static void init(struct tree *t)
{
	*tree_data(t, TREE_DRAFT) = xcalloc(1, sizeof(struct drafts));
}

static void finish(struct tree *t)
{
	free(drafts_of(t));
}

static const struct files draft_files = {
	.attr = attr,
	.open = open_again,
	.write = write_note,
	.setattr = set_attr,
	.fsync = sync_note,
	.flush = flush,
	.release = release,
	.save = save,
	.load = load,
	.xattr = get_xattr,
	.set_xattr = set_xattr,
	.remove_xattr = attributes_remove,
};

/* In the table only for the node ids of drafts; not shown. */
const struct dir dir_draft = {
	.which = TREE_DRAFT,
	.name = "Q/draft",
	.level = RING_QUEUES_LEVEL,
	.flags = DIR_NOT_AT_TOP,
	.files = &draft_files,
	.on_flush = tick,
	.init = init,
	.finish = finish,
	.is_busy = is_busy,
};
