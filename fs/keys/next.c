/* SPDX-License-Identifier: MIT */
/* next: an open for reading and writing waits for the next key of the queue, and
 * the open file is its worker.
 *
 * Each lookup gives the file another id. So each open has an inode of its own,
 * which shows the attributes of its key. */
#include "fs/keys/next.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "fs/keys/attributes.h"
#include "fs/keys/keyfile.h"
#include "fs/keys/worker.h"
#include "fs/posix/permit.h"
#include "fs/vfs/turns.h"
#include "gossip/base/util.h"

#include <utlist.h>

#define AGAIN_MS 200 /* how often a refused taker asks */

struct taker {
	struct tree *tree;
	struct taker_config config; /* on_taken is NULL once it is cancelled */
	struct ring_op op;
	struct ring_request request;
	bool is_asked;
	struct taker *prev, *next;
};

/* An inode of `next` that is open for writing. */
struct slot {
	uint64_t id;
	uint64_t key_id;     /* 0: its open still waits */
	struct call *open;   /* until then */
	struct taker *taker; /* likewise */
	UT_hash_handle hh;
};

struct nexts {
	struct taker *takers; /* oldest first */
	uint64_t again_ms; /* when those that were refused ask; 0: none was */
	struct slot *slots;
};

static struct nexts *nexts_of(const struct tree *t)
{
	return t->data[TREE_NEXT];
}

/* ---- Takers ---- */

static void on_answer(struct ring_request *request);

static void ask(struct taker *k)
{
	struct tree *t = k->tree;

	if (k->is_asked || t->draining || (t->is_held && !k->config.is_nowait))
		return;
	k->op = (struct ring_op){
		.type = RING_NEXT,
		.name = "next",
		.uid = k->config.uid,
		.gid = k->config.gid,
		.as_owner = tree_is_owner(t, k->config.uid),
		.args = {.queue = k->config.queue,
			 .is_nowait = k->config.is_nowait,
			 .is_unsupervised = k->config.is_unsupervised},
	};
	k->request = (struct ring_request){
		.ops = &k->op, .n_ops = 1, .cb = on_answer, .data = k};
	k->is_asked = true;
	ring_submit(t->ring, boot_ms(), &k->request);
}

static void taker_free(struct taker *k)
{
	DL_DELETE(nexts_of(k->tree)->takers, k);
	free(k);
}

/* Return the key that the ring has taken for k, unless it is lost again. */
static const struct ring_key *taken_by(const struct taker *k)
{
	const struct ring_key *key = ring_find_id(k->tree->ring, k->op.got_id);

	return key != NULL && key->token == k->op.got_token &&
			       ring_key_is_running(key)
		       ? key
		       : NULL;
}

static void on_answer(struct ring_request *request)
{
	struct taker *k = request->data;
	struct tree *t = k->tree;
	struct taker_config config = k->config;
	int rc = request->rc != 0 ? request->rc : k->op.rc;
	const struct ring_key *key = rc == 0 ? taken_by(k) : NULL;

	k->is_asked = false;
	if (rc == 0 && key == NULL)
		rc = -EAGAIN;
	if (config.on_taken != NULL && !config.is_nowait && rc != 0 &&
	    rc != -ENOENT) {
		if (nexts_of(t)->again_ms == 0)
			nexts_of(t)->again_ms = boot_ms() + AGAIN_MS;
		return;
	}
	taker_free(k);
	if ((config.on_taken == NULL ||
	     !config.on_taken(config.data, key, rc)) &&
	    key != NULL)
		worker_end(worker_make(t, key->id, key->token));
}

struct taker *taker_start(struct tree *t, const struct taker_config *config)
{
	struct taker *k = xcalloc(1, sizeof(*k));

	k->tree = t;
	k->config = *config;
	DL_APPEND(nexts_of(t)->takers, k);
	ask(k);
	return k;
}

void taker_cancel(struct taker *k)
{
	k->config.on_taken = NULL;
	if (k->is_asked)
		ring_abandon(k->tree->ring, &k->request);
	else
		taker_free(k);
}

static void ask_all(struct tree *t)
{
	nexts_of(t)->again_ms = 0;
	for (struct taker *k = nexts_of(t)->takers; k != NULL; k = k->next)
		ask(k);
}

static uint64_t tick(struct tree *t, uint64_t now_ms)
{
	uint64_t again_ms = nexts_of(t)->again_ms;

	if (again_ms > now_ms)
		return again_ms;
	if (again_ms != 0)
		ask_all(t);
	return UINT64_MAX;
}

/* A request that is pending in the ring cannot be handed over in an upgrade. */
static void on_hold(struct tree *t)
{
	for (struct taker *k = nexts_of(t)->takers; k != NULL; k = k->next)
		if (t->is_held && k->is_asked && !k->config.is_nowait)
			ring_abandon(t->ring, &k->request);
	ask_all(t);
}

static bool is_busy(const struct tree *t)
{
	const struct taker *k = nexts_of(t)->takers;

	while (k != NULL && !k->is_asked)
		k = k->next;
	return k != NULL;
}

/* ---- The file ---- */

static struct slot *find_slot(const struct tree *t, uint64_t id)
{
	struct slot *s = NULL;

	HASH_FIND(hh, nexts_of(t)->slots, &id, sizeof(id), s);
	return s;
}

static struct slot *add_slot(struct tree *t, uint64_t id)
{
	struct slot *s = xcalloc(1, sizeof(*s));

	s->id = id;
	HASH_ADD(hh, nexts_of(t)->slots, id, sizeof(s->id), s);
	return s;
}

/* Return the id of the key that belongs to the inode id, or 0 if there is
 * none. */
static uint64_t key_id_of(const struct tree *t, uint64_t id)
{
	const struct slot *s = find_slot(t, id);

	return s != NULL ? s->key_id : 0;
}

static bool on_taken(void *data, const struct ring_key *key, int rc)
{
	struct slot *s = data;
	struct call *c = s->open;

	/* The caller may have been killed in this turn of the loop. */
	if (call_is_interrupted(c)) {
		s->taker = NULL; /* held_tick() answers it */
		return false;
	}
	if (rc == 0 &&
	    permit_queue(c->req, key->queue, PERMIT_READ | PERMIT_WRITE) != 0) {
		s->taker = NULL; /* the mode has changed while it waited */
		call_go_on(c);
		call_reply(c, -EACCES);
		return false;
	}
	if (rc == 0) {
		s->key_id = key->id;
		worker_adopt(c, key);
	}
	call_go_on(c);
	call_reply(c, rc);
	return true;
}

static void on_left(void *data)
{
	struct slot *s = data;

	if (s->taker != NULL)
		taker_cancel(s->taker);
	call_go_on(s->open);
	call_reply(s->open, 0);
}

/* Valid replies: open; err EAGAIN, EINTR, ENOENT, EPERM, EROFS; ESTALE, after
 * which the kernel looks up another inode. */
static void open_next(struct call *c)
{
	struct tree *t = c->tree;
	int access = c->fi.flags & O_ACCMODE;

	turns_end(t, c->pid);
	if (access != O_RDWR) {
		call_reply(c, access == O_RDONLY ? handle_render(t, c->handle)
						 : -EPERM);
		return;
	}
	if (find_slot(t, c->id) != NULL) {
		call_reply(c, -ESTALE);
		return;
	}
	struct slot *s = add_slot(t, c->id);
	const struct taker_config config = {
		.queue = c->queue,
		.uid = c->uid,
		.gid = c->gid,
		.is_nowait = (c->fi.flags & O_NONBLOCK) != 0,
		.is_unsupervised = true,
		.on_taken = on_taken,
		.data = s,
	};

	c->handle->node_id = c->id;
	s->open = c;
	s->taker = taker_start(t, &config);
	call_wait_long(c, on_left, s);
}

static int render(struct tree *t, uint64_t id, struct text *out)
{
	const struct ring_key *key = ring_find_id(t->ring, key_id_of(t, id));

	if (key != NULL)
		text_add(out, key->note, key->note_len);
	return 0;
}

static void read_note(struct call *c)
{
	if (c->handle->node_id != 0)
		keyfile_read(c);
	else
		call_reply_slice(c, &c->handle->text);
}

static void write_note(struct call *c, const char *bytes, size_t n, off_t off)
{
	const struct ring_key *key = ring_find_id(c->tree->ring, c->handle->id);

	if (key != NULL && ring_key_is_running(key))
		keyfile_write(c, bytes, n, off);
	else
		call_reply(c, -ESTALE);
}

static void set_attr(struct call *c, const struct stat *st, int to_set)
{
	if (to_set & FUSE_SET_ATTR_SIZE && c->handle != NULL)
		keyfile_resize(c, st->st_size);
	else
		call_reply(c, -EPERM);
}

static int sync_note(struct tree *t, struct handle *h)
{
	return h->node_id != 0 ? keyfile_fsync(t, h) : 0;
}

static int get_xattr(struct tree *t, uint64_t id, const char *name,
		     struct text *out)
{
	uint64_t key_id = key_id_of(t, id);

	return key_id != 0 ? attributes_get(t, key_id, name, out) : -ENODATA;
}

static void set_xattr(struct call *c, const char *value, size_t len)
{
	c->id = key_id_of(c->tree, c->id);
	if (c->id != 0)
		attributes_set(c, value, len);
	else
		call_reply(c, -EOPNOTSUPP);
}

static void release(struct tree *t, struct handle *h)
{
	struct slot *s = find_slot(t, h->node_id);

	if (s != NULL) {
		HASH_DEL(nexts_of(t)->slots, s);
		free(s);
	}
	worker_release(t, h);
}

static void save(struct tree *t, const struct handle *h, struct buf *out)
{
	worker_save(t, h, out);
	buf_u64(out, h->node_id);
}

static void load(struct tree *t, struct handle *h, struct bytes_in *in)
{
	worker_load(t, h, in);
	h->node_id = bytes_u64(in);
	if (h->node_id != 0)
		add_slot(t, h->node_id)->key_id = h->id;
}

static void init(struct tree *t)
{
	*tree_data(t, TREE_NEXT) = xcalloc(1, sizeof(struct nexts));
}

static void finish(struct tree *t)
{
	assert(nexts_of(t)->takers == NULL && nexts_of(t)->slots == NULL);
	free(nexts_of(t));
}

static const struct files next_files = {
	.render = render,
	.open = open_next,
	.read = read_note,
	.write = write_note,
	.setattr = set_attr,
	.fsync = sync_note,
	.flock = worker_flock,
	.lock = keyfile_lock,
	.release = release,
	.save = save,
	.load = load,
	.xattr_names = attributes_names,
	.xattr = get_xattr,
	.set_xattr = set_xattr,
	.remove_xattr = attributes_remove,
};

const struct dir dir_next = {
	.which = TREE_NEXT,
	.name = "next",
	.level = RING_QUEUES_LEVEL,
	.flags = DIR_IS_FILE | DIR_SHARED | DIR_TAKES_TURNS | DIR_NOT_AT_TOP |
		 DIR_IN_QUEUES,
	.files = &next_files,
	.on_flush = tick,
	.on_hold = on_hold,
	.init = init,
	.finish = finish,
	.is_busy = is_busy,
};
