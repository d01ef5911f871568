/* SPDX-License-Identifier: MIT */
/* events/: logs that every node keeps. Each line is an event; the order is that
 * of arrival on this node. T is the current log of a topic, T.1 the former one.
 *
 * Writes are assembled to lines per open file. A write returns when its lines
 * are on disk, and not faster than the other nodes can follow. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "fs/cluster/cluster.h"
#include "fs/log/log.h"
#include "fs/values/events_passed.h"
#include "fs/values/events_retry.h"
#include "fs/values/kept.h"
#include "fs/values/values.h"
#include "fs/vfs/sharing.h"
#include "gossip/base/util.h"

#define US_PER_MS 1000

/* Data of a handle that is open for writing. An incomplete line is in the
 * handle's text. */
struct writer {
	char topic[RING_NAME_MAX + 1];
	bool skips; /* drop the rest of a line that was too long */
	uint64_t not_before_us;
	const struct handle *handle;
	bool has_alias; /* it may use an inode of its own: see events_retry.h */
	struct writer *prev, *next;
};

/* The writers without an alias. A process serves only one mount. */
static struct writer *plain_writers;

/* ---- Names ---- */

/* Find the log called name, which is TOPIC or TOPIC.1. */
static bool find_log(struct tree *t, const char *name, struct gossip_log *out)
{
	char topic[RING_NAME_MAX + 1];
	size_t len = strlen(name);

	if (t->cluster == NULL)
		return false;
	if (len < 3 || strcmp(name + len - 2, ".1") != 0)
		return gossip_log_find(cluster_gossip(t->cluster), name, false,
				       out);
	memcpy(topic, name, len - 2);
	topic[len - 2] = '\0';
	return gossip_log_find(cluster_gossip(t->cluster), topic, true, out);
}

static int lookup(struct tree *t, const struct node *at, const char *name,
		  uint64_t *id)
{
	struct gossip_log log;

	(void)at;
	if (!find_log(t, name, &log))
		return -ENOENT;
	*id = log.id;
	return 0;
}

static uint64_t *list(struct tree *t, const struct node *at, size_t *n)
{
	uint64_t *ids = NULL;
	struct gossip_log log;
	size_t cursor = 0;

	(void)at;
	*n = 0;
	while (t->cluster != NULL &&
	       gossip_log_next(cluster_gossip(t->cluster), &cursor, &log)) {
		if (log.is_former && strlen(log.topic) > GOSSIP_TOPIC_MAX)
			continue; /* T.1 is too long for a file */
		if (*n % 64 == 0)
			ids = xrealloc(ids, (*n + 64) * sizeof(*ids));
		ids[(*n)++] = log.id;
	}
	return ids;
}

static const char *name_of(struct tree *t, const struct node *at, uint64_t id)
{
	static char name[RING_NAME_MAX + 3];
	struct gossip_log log;

	(void)at;
	if (!gossip_log_get(cluster_gossip(t->cluster), id, &log) ||
	    log.topic == NULL)
		return NULL;
	snprintf(name, sizeof(name), "%s%s", log.topic,
		 log.is_former ? ".1" : "");
	return name;
}

static int attr(struct tree *t, uint64_t id, struct stat *st)
{
	struct gossip_log log;

	if (!gossip_log_get(cluster_gossip(t->cluster), id, &log))
		return -ENOENT;
	if (log.topic == NULL) /* removed, but still open */
		st->st_nlink = 0;
	st->st_size = (off_t)log.len;
	st->st_mtim = st->st_ctim = tree_time_of(log.changed_us);
	return 0;
}

/* ---- Reading the current contents ---- */

/* An error ends tail(1), even with -F. So a read at the end of a dropped log succeeds.
 * Valid replies: buf; err ESTALE. */
static void read_log(struct call *c)
{
	struct gossip_log log;

	if (!gossip_log_get(cluster_gossip(c->tree->cluster), c->handle->id,
			    &log) ||
	    (log.is_dropped && (uint64_t)c->offset < log.len))
		call_reply(c, -ESTALE);
	else
		call_reply_slice(
			c, &(struct text){.base = (char *)(uintptr_t)log.text,
					  .len = log.len});
}

static bool reads(const struct handle *h)
{
	return (h->flags & O_ACCMODE) != O_WRONLY;
}

static void hold_log(struct tree *t, struct handle *h, uint64_t id)
{
	gossip_log_hold(cluster_gossip(t->cluster), id, reads(h));
	h->is_held = true;
}

/* ---- Writing ---- */

static void begin_writer(struct call *c, const char *topic, bool has_alias)
{
	struct writer *w = xcalloc(1, sizeof(*w));

	memcpy(w->topic, topic, strlen(topic) + 1);
	w->handle = c->handle;
	w->has_alias = has_alias;
	if (!has_alias)
		DL_APPEND(plain_writers, w);
	c->handle->data = w;
}

/* Return whether the writer that c opens should get an alias, because another one uses the
 * log's own inode. */
static bool needs_alias(const struct call *c)
{
	const struct writer *w = plain_writers;

	if ((c->fi.flags & O_ACCMODE) != O_WRONLY || !sharing_is_on(c->tree))
		return false;
	while (w != NULL && w->handle->id != c->id)
		w = w->next;
	return w != NULL && log_retry_is_certain(c->tree, c->pid);
}

/* Return whether the topic got a line in the last second, so that its log may
 * just have become the former one. */
static bool is_busy(const struct tree *t, const char *topic)
{
	struct gossip_log now;

	return gossip_log_find(cluster_gossip(t->cluster), topic, false,
			       &now) &&
	       now.changed_us + 1000000 > wall_us();
}

static int open_writer(struct call *c, const char *topic, bool has_alias)
{
	if (!gossip_value_room(cluster_gossip(c->tree->cluster)))
		return -ENOSPC;
	begin_writer(c, topic, has_alias);
	return 0;
}

/* Open log, which is NULL if it is gone, for writing. The kernel may open the log that had
 * this name a moment ago. After ESTALE it looks the name up again. */
static int open_at_first_try(struct call *c, const struct gossip_log *log)
{
	if (log != NULL && !log->is_former && !needs_alias(c))
		return open_writer(c, log->topic, false);
	/* Without a record, an open of T.1 would get ESTALE twice. */
	if (log != NULL && log->is_former && c->pid == 0 &&
	    !is_busy(c->tree, log->topic))
		return -EPERM;
	log_retry_begin(c->tree, c->pid);
	return -ESTALE;
}

static int open_at_retry(struct call *c, const struct gossip_log *log,
			 const struct log_retry *retry)
{
	if (retry->holds_log && retry->log == c->id)
		return open_writer(c, retry->topic, retry->has_alias);
	if (log == NULL)
		return -ENOENT;
	return log->is_former ? -EPERM : open_writer(c, log->topic, false);
}

static void open_log(struct call *c)
{
	struct log_retry *retry = log_retry_find(c->tree, c->pid);
	struct gossip_log log;
	bool has_name =
		gossip_log_get(cluster_gossip(c->tree->cluster), c->id, &log) &&
		log.topic != NULL;
	const struct gossip_log *named = has_name ? &log : NULL;
	struct caller *caller = caller_find(c->tree, c->pid);
	int rc = has_name ? 0 : -ESTALE;

	if ((c->fi.flags & O_ACCMODE) != O_RDONLY)
		rc = retry != NULL ? open_at_retry(c, named, retry)
				   : open_at_first_try(c, named);
	if (rc == 0)
		hold_log(c->tree, c->handle, c->id);
	log_retry_end(c->tree, retry);
	if (rc != -ESTALE && caller != NULL)
		caller->has_retried = false; /* its system call ends here */
	call_reply(c, rc);
}

/* The same as values_check_room(), for an event. */
static int check_room(const struct tree *t, uid_t uid, const char *topic,
		      size_t len)
{
	const struct gossip *g = values_writer(t, uid);

	return tree_is_owner(t, uid) || gossip_event_is_fair(g, topic, len)
		       ? 0
		       : -ENOSPC;
}

/* Return rc, the result of a change of topic, after logging a limit that it has reached. */
static int log_limit(const struct tree *t, uid_t uid, const char *topic, int rc)
{
	struct gossip_log log;

	_Static_assert(GOSSIP_TOPICS_MAX == 4096, "see the message");
	if (rc != -ENOSPC)
		return rc;
	return values_log_limit(
		t, uid, rc,
		gossip_log_find(cluster_gossip(t->cluster), topic, false, &log)
			? "192 MiB of events, from 24576 runs of a daemon"
			: "4096 topics, with 192 MiB of events");
}

static int add_event(struct tree *t, struct handle *h)
{
	struct writer *w = h->data;
	int rc = check_room(t, h->uid, w->topic, h->text.len);

	if (rc == 0)
		rc = gossip_event_add(cluster_gossip(t->cluster), w->topic,
				      h->text.base, h->text.len,
				      &w->not_before_us);

	h->text.len = 0;
	return log_limit(t, h->uid, w->topic, rc);
}

/* Take bytes up to the end of the line, or all of them if there is none.
 * Returns the number of bytes taken, or a negative errno. */
static ssize_t take_line(struct tree *t, struct handle *h, const char *bytes,
			 size_t n)
{
	struct writer *w = h->data;
	const char *end = memchr(bytes, '\n', n);
	size_t len = end != NULL ? (size_t)(end - bytes) : n;

	if (!w->skips && h->text.len + len > GOSSIP_EVENT_MAX) {
		h->text.len = 0;
		w->skips = end == NULL;
		return -EFBIG;
	}
	if (!w->skips)
		text_add(&h->text, bytes, len);
	int rc = end != NULL && !w->skips ? add_event(t, h) : 0;
	w->skips &= end == NULL;
	return rc != 0 ? rc : (ssize_t)(end != NULL ? len + 1 : len);
}

/* After a write to an alias, the kernel would keep the old size for readers. */
static void on_written(struct call *c, int rc)
{
	const struct writer *w = c->handle->data;

	if (w->has_alias && c->tree->session != NULL)
		fuse_lowlevel_notify_inval_inode(
			c->tree->session, tree_ino_of(TREE_EVENTS, c->id), -1,
			0);
	call_reply(c, rc);
}

/* Write lines. An invalid line is only reported if it is the first one of a
 * write, so that the valid lines before it count. If a writer is faster than
 * the other nodes can follow, the write is partial, and the writer goes on
 * later. */
static void write_lines(struct call *c, const char *bytes, size_t n, off_t off)
{
	struct writer *w = c->handle->data;
	size_t done = 0;
	ssize_t rc = 0;

	(void)off;
	while (done < n) {
		bool is_whole = memchr(bytes + done, '\n', n - done) != NULL;

		if (done > 0 && !is_whole && n - done > GOSSIP_EVENT_MAX)
			break;
		rc = take_line(c->tree, c->handle, bytes + done, n - done);
		if (rc < 0)
			break;
		done += (size_t)rc;
		if (w->not_before_us > boot_us())
			break;
	}
	if (done == 0 && rc < 0) {
		call_reply(c, (int)rc);
		return;
	}
	c->size = done;
	kept_wait(c, gossip_keep(cluster_gossip(c->tree->cluster)),
		  w->not_before_us / US_PER_MS, on_written);
}

/* A last line without newline is an event, too, unless the daemon is ending:
 * then the line may be cut off, and the cluster may be gone. */
static void release(struct tree *t, struct handle *h)
{
	struct writer *w = h->data;

	if (w != NULL && h->text.len > 0 && !t->draining) {
		add_event(t, h);
		gossip_keep(cluster_gossip(t->cluster));
	}
	if (h->is_held && !t->draining)
		gossip_log_release(cluster_gossip(t->cluster), h->id, reads(h));
	if (w != NULL && !w->has_alias)
		DL_DELETE(plain_writers, w);
	free(w);
}

/* ---- Making and removing ---- */

static void on_made(struct call *c, int rc)
{
	if (rc == 0)
		rc = lookup(c->tree, NULL, c->name, &c->id);
	if (rc == 0 && c->handle != NULL) {
		c->handle->id = c->id;
		hold_log(c->tree, c->handle, c->id);
	}
	if (rc == 0)
		tree_forget(c->tree, TREE_EVENTS, c->name);
	call_reply(c, rc);
}

static int make_topic(const struct call *c)
{
	int rc = check_room(c->tree, c->uid, c->name, 0);

	if (rc == 0)
		rc = gossip_topic_make(cluster_gossip(c->tree->cluster),
				       c->name, 0);
	return log_limit(c->tree, c->uid, c->name, rc);
}

static void create(struct call *c)
{
	struct gossip_log log;
	int rc = 0;

	log_retry_end(c->tree, log_retry_find(c->tree, c->pid));
	if (c->tree->cluster == NULL)
		rc = -EROFS;
	else if (find_log(c->tree, c->name, &log))
		rc = c->fi.flags & O_EXCL ? -EEXIST : 0;
	else
		rc = make_topic(c);
	if (rc != 0) {
		call_reply(c, rc);
		return;
	}
	if (c->handle != NULL && (c->fi.flags & O_ACCMODE) != O_RDONLY)
		begin_writer(c, c->name, false);
	kept_wait(c, gossip_keep(cluster_gossip(c->tree->cluster)), 0, on_made);
}

static void on_removed(struct call *c, int rc)
{
	if (rc == 0)
		tree_forget(c->tree, TREE_EVENTS, c->name);
	call_reply(c, rc);
}

static void remove_topic(struct call *c)
{
	struct gossip_log log;
	int rc = find_log(c->tree, c->name, &log) ? 0 : -ENOENT;

	if (rc == 0)
		rc = log.is_former
			     ? -EPERM
			     : gossip_topic_forget(
				       values_writer(c->tree, c->uid), c->name);
	if (rc != 0)
		call_reply(c, rc);
	else
		kept_wait(c, gossip_keep(cluster_gossip(c->tree->cluster)), 0,
			  on_removed);
}

/* ---- Extended attributes ---- */

static const char retain[] = "user.ring.retain";
static const char *const xattr_names[] = {retain, NULL};

static int xattr(fuse_req_t req, uint64_t id, const char *name,
		 struct text *out)
{
	struct tree *t = fuse_req_userdata(req);
	struct gossip_log log;

	if (!gossip_log_get(cluster_gossip(t->cluster), id, &log) ||
	    log.topic == NULL)
		return -ENOENT;
	if (strcmp(name, retain) != 0)
		return -ENODATA;
	text_printf(out, "%" PRIu32, log.retain);
	return 0;
}

static void set_xattr(struct call *c, const char *value, size_t len)
{
	struct gossip_log log;
	uint64_t n = xattr_number(value, len);
	int rc = 0;

	if (strcmp(c->name, retain) == 0 && n > GOSSIP_RETAIN_MAX)
		log_warning("%s was not set, because its limit is %d lines",
			    retain, GOSSIP_RETAIN_MAX);
	if (strcmp(c->name, retain) != 0)
		rc = -EOPNOTSUPP;
	else if (n == 0 || n > GOSSIP_RETAIN_MAX)
		rc = -EINVAL;
	else if (!gossip_log_get(cluster_gossip(c->tree->cluster), c->id,
				 &log) ||
		 log.topic == NULL)
		rc = -ENOENT;
	if (rc == 0)
		rc = gossip_topic_make(values_writer(c->tree, c->uid),
				       log.topic, (uint32_t)n);
	if (rc != 0)
		call_reply(c, rc);
	else
		kept_wait(c, gossip_keep(cluster_gossip(c->tree->cluster)), 0,
			  call_reply);
}

/* ---- Takeover by another process ---- */

static void save(struct tree *t, const struct handle *h, struct buf *out)
{
	const struct writer *w = h->data;

	(void)t;
	buf_u8(out, w != NULL);
	if (w == NULL)
		return;
	buf_string(out, w->topic);
	buf_u8(out, w->skips);
	buf_u64(out, w->not_before_us);
}

static void load(struct tree *t, struct handle *h, struct bytes_in *in)
{
	struct gossip_log log;

	h->is_held = h->is_held &&
		     gossip_log_get(cluster_gossip(t->cluster), h->id, &log);
	if (h->is_held)
		hold_log(t, h, h->id);
	if (bytes_u8(in) == 0)
		return;
	struct writer *w = h->data = xcalloc(1, sizeof(*w));
	char *topic = buf_string_of(in);

	snprintf(w->topic, sizeof(w->topic), "%s", topic);
	free(topic);
	w->has_alias = true; /* that is not saved */
	w->skips = bytes_u8(in) != 0;
	w->not_before_us = bytes_u64(in);
}

static const struct files log_files = {
	.attr = attr,
	.open = open_log,
	.read = read_log,
	.write = write_lines,
	.setattr = xattr_accept, /* `>` appends as well */
	.release = release,
	.save = save,
	.load = load,
	.xattr_names = xattr_names,
	.xattr = xattr,
	.set_xattr = set_xattr,
};

const struct dir dir_events = {
	.which = TREE_EVENTS,
	.name = "events",
	.flags = DIR_WRITABLE | DIR_SHARED | DIR_HERALDED | DIR_REWRITTEN,
	.files = &log_files,
	.lookup = lookup,
	.defers_entry = log_retry_on_lookup,
	.list = list,
	.name_of = name_of,
	.create = create,
	.unlink = remove_topic,
	.on_flush = log_retry_sweep,
	.finish = log_retry_finish,
	.save = event_logs_save,
	.load = event_logs_load,
};
