/* SPDX-License-Identifier: MIT */
/* call/CMD/K: a request to the node that holds key K, or else to its ring
 * owner.
 *
 * Every CMD and every K exists, and none is listed, so programs that walk
 * through the tree send no requests. The first read ends the request, and
 * returns the answer. A write after the end of the answer begins another
 * request. There are two more modes:
 *
 *   write-only      the last close ends the request; the answer is discarded
 *   with O_APPEND   reads do not end the request, but fsync does: both sides
 *                   can write at the same time
 *
 * call/CMD/.NAME asks the member NAME. In a queue, call/CMD/K asks the node that
 * runs K. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "fs/vfs/quota.h"
#include "fs/status/status.h"
#include "fs/rpc/file.h"
#include "fs/rpc/lines.h"
#include "gossip/base/util.h"

enum {
	COLLECTED = 64 << 10, /* bytes collected before the first read */
};

/* ---- Commands ---- */

/* A directory in call/, which lasts as long as the kernel refers to it. Its id
 * is a hash of its name, so that a process that works in it keeps it when
 * others look it up. It is charged to the user who looked it up first. */
struct command {
	uint64_t id;
	char *name; /* in a queue: Q/CMD */
	uid_t uid;
	uint64_t n_refs;
	UT_hash_handle hh;
};

static struct command **commands_of(struct tree *t)
{
	return (struct command **)tree_data(t, TREE_CALL_CMD);
}

static struct command *find_command(struct tree *t, uint64_t id)
{
	struct command *cmd;

	HASH_FIND(hh, *commands_of(t), &id, sizeof(id), cmd);
	return cmd;
}

static uint64_t id_of(const char *name)
{
	return XXH3_64bits(name, strlen(name)) >> 8;
}

/* name now belongs to the command. */
static struct command *command_add(struct tree *t, char *name, uid_t uid)
{
	struct command *cmd = xcalloc(1, sizeof(*cmd));

	cmd->id = id_of(name);
	cmd->name = name;
	cmd->uid = uid;
	HASH_ADD(hh, *commands_of(t), id, sizeof(cmd->id), cmd);
	return cmd;
}

static void command_free(struct tree *t, struct command *cmd)
{
	quota_give(t, cmd->uid, 0, QUOTA_NAME);
	HASH_DEL(*commands_of(t), cmd);
	free(cmd->name);
	free(cmd);
}

static int call_refer(struct tree *t, const struct node *at, const char *base,
		      uid_t uid, uint64_t *id)
{
	const char *queue = tree_queue_name(t, at->queue);
	char name[TALK_KEY_MAX + 1];

	if (base[0] == '.' || (queue == NULL && at->queue != RING_TOP))
		return -ENOENT;
	snprintf(name, sizeof(name), "%s%s%s", queue != NULL ? queue : "",
		 queue != NULL ? "/" : "", base);
	*id = id_of(name);
	struct command *cmd = find_command(t, *id);

	if (cmd != NULL && strcmp(cmd->name, name) != 0)
		return -ENOENT; /* a collision of two 56-bit hashes */
	if (cmd == NULL) {
		int rc = quota_take(t, uid, 0, QUOTA_NAME);

		if (rc != 0)
			return rc;
		cmd = command_add(t, xstrdup(name), uid);
	}
	cmd->n_refs++;
	return 0;
}

static void call_forget(struct tree *t, uint64_t id, uint64_t n)
{
	struct command *cmd = find_command(t, id);

	if (cmd == NULL)
		return;
	cmd->n_refs -= n < cmd->n_refs ? n : cmd->n_refs;
	if (cmd->n_refs == 0)
		command_free(t, cmd);
}

static void forget_commands(struct tree *t)
{
	while (*commands_of(t) != NULL)
		command_free(t, *commands_of(t));
}

static void save_commands(struct tree *t, struct buf *out)
{
	const struct command *cmd = *commands_of(t);

	buf_u32(out, HASH_COUNT(cmd));
	for (; cmd != NULL; cmd = cmd->hh.next) {
		buf_string(out, cmd->name);
		buf_u32(out, cmd->uid);
		buf_u64(out, cmd->n_refs);
	}
}

static void load_commands(struct tree *t, struct bytes_in *in)
{
	for (uint32_t n = bytes_u32(in); n > 0 && !in->bad; n--) {
		char *name = buf_string_of(in);
		struct command *cmd = command_add(t, name, bytes_u32(in));

		cmd->n_refs = bytes_u64(in);
		quota_keep(t, cmd->uid, 0, QUOTA_NAME);
	}
}

static int key_refer(struct tree *t, const struct node *at, const char *name,
		     uid_t uid, uint64_t *id)
{
	const struct command *cmd = find_command(t, at->id);
	char key[TALK_KEY_MAX + 1];
	struct gossip_id member;

	if (cmd == NULL ||
	    (name[0] == '.' && !dir_peers_find(t, name + 1, &member)))
		return -ENOENT;
	const char *base = talk_base(cmd->name);

	snprintf(key, sizeof(key), "%.*s%s",
		 name[0] == '.' ? 0 : (int)(base - cmd->name), cmd->name, name);
	return talk_file_make(t, base, key, uid, id);
}

/* ---- Sending requests ---- */

/* Begin a new conversation. The former one is over. */
static int begin(struct talk_file *f, struct tree *t, struct handle *h)
{
	const struct talk_topic topic = {
		.cmd = f->cmd,
		.key = f->key,
		.from = tree_node_name(t, ring_self(t->ring)),
		.uid = h->uid,
	};

	talk_leave(&f->end, -ECONNRESET, boot_ms());
	int rc = quota_take(t, h->uid, 0, TALK_ROOM);

	if (rc != 0)
		return rc;
	talk_begin(talk_file_talks(t), &f->end, &topic);
	f->has_asked = f->is_over = false;
	f->n_asked = 0;
	f->rc = 0;
	return 0;
}

static int ask(struct talk_file *f, struct tree *t)
{
	struct gossip_id id;

	if (f->has_asked)
		return f->rc;
	f->has_asked = true;
	f->rc = t->draining ? -EROFS : talk_route(t, f->key, &id);
	if (f->rc == 0)
		f->rc = talk_ask(&f->end, boot_ms());
	else if (f->rc == 1)
		talk_far_ask(t, &f->end, &id);
	if (f->rc > 0)
		f->rc = 0;
	f->is_over = f->rc != 0;
	return f->rc;
}

/* ---- The file ---- */

/* Valid replies: open; err ESTALE. Sends no request yet. */
static void call_open(struct call *c)
{
	struct talk_file *f = talk_file_open(c);

	if (f == NULL)
		return;
	if (f->can_read && f->end.talk != NULL)
		talk_end_stall(&f->end);
	call_reply(c, 0);
}

static bool is_duplex(const struct handle *h)
{
	return h->flags & O_APPEND;
}

/* Valid replies: buf; err EOPNOTSUPP, EBUSY, EHOSTUNREACH, EROFS, EAGAIN, EIO,
 * ECONNRESET, ENOSPC, EINTR, EINVAL (vfs/splice.h). */
static void call_read(struct call *c)
{
	struct talk_file *f = c->handle->data;
	int rc = 0;

	if (f->end.talk == NULL)
		rc = begin(f, c->tree, c->handle);
	if (rc == 0 && !is_duplex(c->handle))
		talk_finish(&f->end); /* first: it is sent at once if short */
	if (rc == 0)
		rc = ask(f, c->tree);
	if (rc != 0) {
		call_reply(c, rc);
		return;
	}
	talk_file_do(f, c, &talk_file_read, NULL);
}

/* Return whether the next write begins a new conversation. */
static bool is_new(const struct talk_file *f, const struct call *c)
{
	return f->end.talk == NULL || (f->is_over && !is_duplex(c->handle));
}

/* Return whether a write can proceed. Before the request was sent, nobody makes
 * room for it; then a long write is what sends it. */
static bool can_write(const struct talk_file *f, const struct call *c)
{
	return is_new(f, c) || !f->has_asked || f->is_over ||
	       talk_may_write(&f->end, c->size);
}

/* A caller that only writes would never learn of an error later, so its write
 * waits until it is known whether the command is served. */
static bool is_placed(const struct talk_file *f, const struct call *c)
{
	(void)c;
	return f->end.talk == NULL || talk_is_placed(&f->end) != -EAGAIN;
}

static void reply_placed(struct talk_file *f, struct call *c, const char *bytes)
{
	(void)bytes;
	call_reply(c, f->end.talk == NULL ? 0 : talk_is_placed(&f->end));
}

static const struct talk_step placed_step = {is_placed, reply_placed, true};

static void write_now(struct talk_file *f, struct call *c, const char *bytes)
{
	bool only_writes = (c->handle->flags & O_ACCMODE) == O_WRONLY;
	int rc = is_new(f, c) ? begin(f, c->tree, c->handle) : 0;

	f->n_asked += c->size;
	if (rc == 0 &&
	    (is_duplex(c->handle) || f->n_asked > COLLECTED || only_writes))
		rc = ask(f, c->tree);
	if (rc == 0)
		rc = talk_write(&f->end, bytes, c->size);
	if (rc != 0 || !only_writes) {
		call_reply(c, rc);
		return;
	}
	talk_want_placed(&f->end);
	talk_file_do(f, c, &placed_step, NULL);
}

static const struct talk_step write_step = {can_write, write_now, false};

/* Valid replies: write; err EPIPE, while an answer is read; and those of
 * call_read(). */
static void call_write(struct call *c, const char *bytes, size_t n, off_t off)
{
	struct talk_file *f = c->handle->data;

	(void)n;
	(void)off;
	/* The answer is not discarded sooner, because the caller may still reopen
	 * the file to read it. */
	if (!f->can_read && !can_write(f, c))
		talk_stall(&f->end, boot_ms());
	talk_file_do(f, c, &write_step, bytes);
}

static int call_fsync(struct tree *t, struct handle *h)
{
	struct talk_file *f = h->data;
	int rc = 0;

	if (!is_duplex(h))
		return 0;
	if (f->end.talk == NULL)
		rc = begin(f, t, h);
	if (rc == 0)
		rc = ask(f, t);
	if (rc == 0)
		talk_finish(&f->end);
	return rc;
}

/* Handle the last close. If the caller could have read the answer and did not,
 * it has given up: an incomplete request does not count as one. */
static void call_release(struct tree *t, struct handle *h)
{
	struct talk_file *f = talk_file_close(h);

	if (f != NULL)
		talk_file_leave(t, f, f->can_read ? -ECONNRESET : 0);
}

static const struct files call_files = {
	.attr = talk_file_attr,
	.open = call_open,
	.read = call_read,
	.write = call_write,
	.fsync = call_fsync,
	.setattr = xattr_accept,
	.release = call_release,
	.save = talk_file_save,
	.load = talk_file_load,
};

const struct dir dir_call_cmd = {
	.which = TREE_CALL_CMD,
	.name = "call/CMD",
	.flags = DIR_SHARED | DIR_CONSTANT | DIR_NOT_AT_TOP | DIR_TAKES_TURNS,
	.files = &call_files,
	.refer = key_refer,
	.forget = talk_file_forget,
	.finish = forget_commands,
	.save = save_commands,
	.load = load_commands,
};

static void on_peers(struct tree *t)
{
	talk_far_on_peers(t);
	talk_near_on_peers(t);
}

bool tree_is_talking(const struct tree *t)
{
	return talk_far_is_busy(t) || talk_near_is_busy(t);
}

static uint64_t on_flush(struct tree *t, uint64_t now_ms)
{
	uint64_t due_ms = talk_near_tick(t, now_ms);

	return least(due_ms, talk_file_tick(t, now_ms));
}

static void on_hold(struct tree *t)
{
	talk_file_on_status(t);
	if (!t->is_held)
		talk_far_go_on(t);
}

static void drain(struct tree *t)
{
	talk_file_on_status(t); /* hand out no more requests for keys */
	talk_far_drain(t);
	talk_near_drain(t);
}

const struct dir dir_call = {
	.which = TREE_CALL,
	.name = "call",
	.flags = DIR_IN_QUEUES,
	.below = &dir_call_cmd,
	.refer = call_refer,
	.forget = call_forget,
	.on_status = talk_file_on_status,
	.on_peers = on_peers,
	.on_flush = on_flush,
	.on_hold = on_hold,
	.drain = drain,
	.finish = talk_file_finish,
	.save = talk_file_save_all,
	.load = talk_file_load_all,
	.is_busy = tree_is_talking,
};
