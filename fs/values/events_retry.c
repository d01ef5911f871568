/* SPDX-License-Identifier: MIT */
#include "fs/values/events_retry.h"

#include <stdio.h>
#include <stdlib.h>

#include "fs/cluster/cluster.h"
#include "fs/vfs/alias.h"
#include "fs/vfs/sharing.h"
#include "fs/vfs/vfs.h"
#include "gossip/base/util.h"

/* A retry can fail before its OPEN, so the thread gets aliases only for this long. A retry
 * that comes later succeeds too, but shares no flush. */
#define RETRY_MS 10000
#define SWEEP_MS 1000

struct log_retries {
	unsigned n_aliases; /* given out so far */
	uint64_t sweep_ms;
};

static struct log_retries *retries_of(struct tree *t)
{
	void **data = tree_data(t, TREE_EVENTS);

	if (*data == NULL)
		*data = xcalloc(1, sizeof(struct log_retries));
	return *data;
}

static struct log_retry *add_retry(struct tree *t, pid_t tid)
{
	struct log_retry *r = xcalloc(1, sizeof(*r));

	r->tid = tid;
	r->alias = retries_of(t)->n_aliases++;
	r->alias_until_ms = boot_ms() + RETRY_MS;
	caller_of(t, tid)->log_retry = r;
	return r;
}

/* Let r refer to the log id, or to none if id is 0. */
static void set_log(struct tree *t, struct log_retry *r, uint64_t id)
{
	/* While the daemon ends, the cluster may be gone. */
	struct gossip *g = t->draining ? NULL : cluster_gossip(t->cluster);
	struct gossip_log log;
	bool exists = g != NULL && id != 0 && gossip_log_get(g, id, &log);

	if (exists)
		gossip_log_hold(g, id, false);
	if (g != NULL && r->holds_log)
		gossip_log_release(g, r->log, false);
	r->log = id;
	r->holds_log = exists;
}

bool log_retry_is_certain(struct tree *t, pid_t tid)
{
	const struct caller *caller = caller_find(t, tid);

	return tid != 0 && (caller == NULL || !caller->has_retried) &&
	       sharing_kernel_retries(t, tid);
}

void log_retry_begin(struct tree *t, pid_t tid)
{
	if (tid != 0) /* all threads of other pid namespaces have this id */
		add_retry(t, tid);
}

struct log_retry *log_retry_find(struct tree *t, pid_t tid)
{
	const struct caller *caller = caller_find(t, tid);

	return caller != NULL ? caller->log_retry : NULL;
}

void log_retry_end(struct tree *t, struct log_retry *r)
{
	if (r == NULL)
		return;
	set_log(t, r, 0);
	caller_find(t, r->tid)->log_retry = NULL;
	free(r);
}

bool log_retry_on_lookup(fuse_req_t req, const struct node *at,
			 const char *name, uint64_t id)
{
	struct tree *t = fuse_req_userdata(req);
	struct log_retry *r = log_retry_find(t, fuse_req_ctx(req)->pid);
	struct fuse_entry_param e;
	struct gossip_log log;

	if (r == NULL)
		return false;
	bool is_current =
		gossip_log_get(cluster_gossip(t->cluster), id, &log) &&
		!log.is_former;

	set_log(t, r, is_current ? id : 0);
	snprintf(r->topic, sizeof(r->topic), "%s", name);
	r->has_alias = is_current && boot_ms() < r->alias_until_ms;
	if (!r->has_alias)
		return false;
	tree_entry(t, at->dir, id, &e);
	e.ino = tree_alias_of(id, r->alias);
	fuse_reply_entry(req, &e);
	return true;
}

uint64_t log_retry_sweep(struct tree *t, uint64_t now_ms)
{
	struct log_retries *all = retries_of(t);

	if (now_ms < all->sweep_ms)
		return UINT64_MAX;
	all->sweep_ms = now_ms + SWEEP_MS;
	for (const struct caller *c = t->callers; c != NULL; c = c->hh.next)
		if (c->log_retry != NULL && caller_has_exited(c))
			log_retry_end(t, c->log_retry);
	return UINT64_MAX;
}

/* The logs have gone with the cluster. */
void log_retry_finish(struct tree *t)
{
	for (struct caller *c = t->callers; c != NULL; c = c->hh.next) {
		free(c->log_retry);
		c->log_retry = NULL;
	}
	free(retries_of(t));
}

/* Each record is: tid u32 | log u64 | topic. */
void log_retry_save(struct tree *t, struct buf *out)
{
	for (const struct caller *c = t->callers; c != NULL; c = c->hh.next) {
		const struct log_retry *r = c->log_retry;

		if (r == NULL)
			continue;
		buf_u32(out, (uint32_t)r->tid);
		buf_u64(out, r->log);
		buf_string(out, r->topic);
	}
}

void log_retry_load(struct tree *t, struct bytes_in *in)
{
	while (bytes_left(in) > 0 && !in->bad) {
		struct log_retry *r = add_retry(t, (pid_t)bytes_u32(in));

		set_log(t, r, bytes_u64(in));
		char *topic = buf_string_of(in);

		snprintf(r->topic, sizeof(r->topic), "%s", topic);
		free(topic);
		r->has_alias = true; /* it may have one */
	}
}
