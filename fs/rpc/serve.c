/* SPDX-License-Identifier: MIT */
/* serve/CMD: an open for reading and writing waits for a request to CMD, and
 * the open file is that request.
 *
 * Every name exists, and none is listed. Only a program that opens a file for
 * reading and writing serves: grep, cp and other readers get an empty file, and
 * no request. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/callers/closer.h"
#include "fs/callers/proc.h"
#include "fs/rpc/file.h"
#include "fs/rpc/lines.h"
#include "gossip/base/util.h"

static int serve_refer(struct tree *t, const struct node *at, const char *name,
		       uid_t uid, uint64_t *id)
{
	(void)at;
	if (name[0] == '.') /* shells and editors look for such names */
		return -ENOENT;
	return talk_file_make(t, name, NULL, uid, id);
}

/* ---- Opening ---- */

static bool can_open(const struct talk_file *f, const struct call *c)
{
	(void)c;
	return talk_has_come(&f->end);
}

static void open_now(struct talk_file *f, struct call *c, const char *bytes)
{
	(void)f;
	(void)bytes;
	call_reply(c, 0);
}

static const struct talk_step open_step = {can_open, open_now, false};

/* Valid replies: open; err ESTALE, EPERM, EINTR, ECONNRESET, EBUSY. */
static void serve_open(struct call *c)
{
	int access = c->fi.flags & O_ACCMODE;
	struct talk_file *f = talk_file_open(c);

	if (f == NULL)
		return;
	if (talk_has_come(&f->end) || access == O_RDONLY) {
		call_reply(c, 0);
	} else if (access == O_WRONLY) {
		call_reply(c, -EPERM);
	} else {
		f->opener = proc_process_of(c->pid);
		if (f->end.desk == NULL)
			talk_sit(talk_file_talks(c->tree), &f->end, f->cmd);
		talk_file_do(f, c, &open_step, NULL);
	}
}

/* ---- Reading and writing ---- */

static void serve_read(struct call *c)
{
	talk_file_do(c->handle->data, c, &talk_file_read, NULL);
}

static bool can_write(const struct talk_file *f, const struct call *c)
{
	return f->end.talk == NULL || talk_may_write(&f->end, c->size);
}

static void write_now(struct talk_file *f, struct call *c, const char *bytes)
{
	int rc = -EPIPE; /* it has declared its answer complete */

	if (f->end.talk != NULL)
		rc = talk_write(&f->end, bytes, c->size);
	call_reply(c, rc);
}

static const struct talk_step write_step = {can_write, write_now, false};

/* Valid replies: write; err EPIPE, ECONNRESET, EINTR, EBUSY. */
static void serve_write(struct call *c, const char *bytes, size_t n, off_t off)
{
	(void)n;
	(void)off;
	talk_file_do(c->handle->data, c, &write_step, bytes);
}

/* ---- Closing ---- */

/* An inspection that was abandoned may have missed a kill. */
static void on_opener_inspected(struct call *c, const struct closer *closer)
{
	struct talk_file *f = c->handle->data;
	bool is_unknown = closer->stage == CLOSER_ABANDONED;

	if (closer->signo != 0 || is_unknown)
		f->status = -ECONNRESET;
	call_reply(c, is_unknown ? -EAGAIN : 0);
}

/* Fail the answer if the opener closes the file because it was killed. Its children do
 * not count: a handler may kill them, and still answer. Valid replies: err 0, EAGAIN. */
static void serve_flush(struct call *c)
{
	const struct talk_file *f = c->handle->data;
	const struct closer closer = {.call = c, .done = on_opener_inspected};

	if (f != NULL && f->end.talk != NULL && f->status == 0 &&
	    f->opener != 0 && proc_process_of(c->pid) == f->opener)
		closer_inspect(&closer, 1);
	else
		call_reply(c, 0);
}

static void serve_release(struct tree *t, struct handle *h)
{
	struct talk_file *f = talk_file_close(h);

	if (f != NULL)
		talk_file_leave(t, f, f->status);
}

/* ---- Facts and result of the request ---- */

static const char x_key[] = "user.ring.key";
static const char x_queue[] = "user.ring.queue";
static const char x_cmd[] = "user.ring.cmd";
static const char x_from[] = "user.ring.from";
static const char x_cancelled[] = "user.ring.cancelled";
static const char x_status[] = "user.ring.status";
static const char x_repeatable[] = "user.ring.repeatable";

static const char *const xattr_names[] = {x_key,  x_queue,     x_cmd,
					  x_from, x_cancelled, NULL};

/* Return whether the asker has given up. One that only writes has not. */
static bool is_cancelled(const struct talk_end *e)
{
	int rc;

	return talk_is_alone(e, &rc) && rc != 0;
}

/* A handler that knows the key can carry out the request: so it has begun. */
static int serve_xattr(fuse_req_t req, uint64_t id, const char *name,
		       struct text *out)
{
	struct tree *t = fuse_req_userdata(req);
	struct talk_file *f = talk_file_find(t, id);

	if (f == NULL && strcmp(name, x_cancelled) == 0) {
		text_puts(out, "1"); /* it was a request of a previous daemon */
		return 0;
	}
	if (f == NULL || f->end.talk == NULL)
		return -ENODATA;
	const char *path = talk_topic(&f->end)->key, *key = talk_base(path);

	if (strcmp(name, x_key) == 0)
		text_puts(out, key);
	else if (strcmp(name, x_queue) == 0 && key != path)
		text_printf(out, "%.*s", (int)(key - path - 1), path);
	else if (strcmp(name, x_cmd) == 0)
		text_puts(out, talk_topic(&f->end)->cmd);
	else if (strcmp(name, x_from) == 0)
		text_puts(out, talk_topic(&f->end)->from);
	else if (strcmp(name, x_cancelled) == 0)
		text_puts(out, is_cancelled(&f->end) ? "1" : "0");
	else
		return -ENODATA;
	talk_look(&f->end);
	return 0;
}

/* End the answer while the file is open. This discards the unread part of the
 * request, which a reader must not mistake for its end. */
static void end_answer(struct talk_file *f, int rc)
{
	const char *bytes;
	size_t n;
	bool is_at_end = talk_read(&f->end, &bytes, &n) == 0 && n == 0;

	f->rc = is_at_end ? 0 : -ECONNRESET;
	talk_look(&f->end);
	talk_leave(&f->end, rc, boot_ms());
	f->end.on_news(&f->end);
}

/* Set user.ring.status or user.ring.repeatable.
 *
 * A number as status ends the answer at once, even if the file is still open:
 * "0" means that it is complete, any other number that the handler has failed.
 * "-" announces that a number will follow: if the file is closed before that,
 * the handler was killed. With user.ring.repeatable, whatever its value,
 * another handler may get the request in that case. Valid replies: err 0,
 * EOPNOTSUPP, EINVAL, ENODATA. */
static void serve_set_xattr(struct call *c, const char *value, size_t len)
{
	struct talk_file *f = talk_file_find(c->tree, c->id);
	char text[8] = "", *end;

	bool is_repeatable = strcmp(c->name, x_repeatable) == 0;
	int rc = 0;

	if (!is_repeatable && strcmp(c->name, x_status) != 0)
		rc = -EOPNOTSUPP;
	else if (f == NULL || f->end.talk == NULL)
		rc = -ENODATA;
	else if (is_repeatable)
		talk_repeat(&f->end);
	if (rc != 0 || is_repeatable) {
		call_reply(c, rc);
		return;
	}
	if (len < sizeof(text))
		memcpy(text, value, len);
	long number = strtol(text, &end, 10);
	bool is_number = end != text && *end == '\0';

	if (strcmp(text, "-") == 0) {
		f->status = -ECONNRESET;
	} else if (is_number) {
		end_answer(f, number == 0 ? 0 : -EIO);
	}
	call_reply(c, is_number || text[0] == '-' ? 0 : -EINVAL);
}

static const struct files serve_files = {
	.attr = talk_file_attr,
	.open = serve_open,
	.read = serve_read,
	.write = serve_write,
	.setattr = xattr_accept,
	.flush = serve_flush,
	.release = serve_release,
	.save = talk_file_save,
	.load = talk_file_load,
	.xattr_names = xattr_names,
	.xattr = serve_xattr,
	.set_xattr = serve_set_xattr,
};

const struct dir dir_serve = {
	.which = TREE_SERVE,
	.name = "serve",
	.flags = DIR_SHARED | DIR_CONSTANT | DIR_TAKES_TURNS,
	.files = &serve_files,
	.refer = serve_refer,
	.forget = talk_file_forget,
};
