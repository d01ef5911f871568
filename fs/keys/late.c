/* SPDX-License-Identifier: MIT */
#include "fs/keys/late.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/base/util.h"

#define LATE_ID 0 /* of the file without a key */

/* Record that tid is sent to look up name again, because the key was gone. */
static struct reopen *set_late(struct tree *t, pid_t tid, const char *name)
{
	struct reopen *r = &caller_of(t, tid)->reopen;

	caller_set_reopen(t, tid, REOPEN_LATE, true);
	free(r->name);
	r->name = xstrdup(name);
	return r;
}

void late_create(struct call *c)
{
	if (c->handle == NULL || (c->fi.flags & O_ACCMODE) != O_RDONLY ||
	    c->fi.flags & (O_EXCL | O_TRUNC)) {
		call_reply(c, -EPERM);
	} else if (c->pid == 0) {
		/* From outside our pid namespace: the thread could not be
		 * recognized at the second lookup. So let the kernel create the
		 * file, with an event. */
		c->id = LATE_ID;
		call_reply(c, 0);
	} else {
		set_late(c->tree, c->pid, c->name);
		call_reply(c, -ESTALE);
	}
}

fuse_ino_t late_lookup(struct tree *t, const struct node *at, const char *name,
		       pid_t tid)
{
	if (!caller_reopens(t, tid, REOPEN_LATE) ||
	    strcmp(caller_find(t, tid)->reopen.name, name) != 0)
		return 0;
	return tree_ino_of(at->dir->which, LATE_ID);
}

void late_open(struct call *c)
{
	caller_set_reopen(c->tree, c->pid, REOPEN_LATE, false);
	call_reply(c, 0);
}

void late_save(struct tree *t, struct buf *out)
{
	uint32_t n = 0;

	for (const struct caller *c = t->callers; c != NULL; c = c->hh.next)
		n += c->reopen.kind == REOPEN_LATE;
	buf_u32(out, n);
	for (const struct caller *c = t->callers; c != NULL; c = c->hh.next) {
		if (c->reopen.kind != REOPEN_LATE)
			continue;
		buf_u32(out, (uint32_t)c->tid);
		buf_u64(out, c->reopen.until_ms);
		buf_string(out, c->reopen.name);
	}
}

void late_load(struct tree *t, struct bytes_in *in)
{
	for (uint32_t n = bytes_u32(in); n > 0 && !in->bad; n--) {
		pid_t tid = (pid_t)bytes_u32(in);
		uint64_t until_ms = bytes_u64(in);
		char *name = buf_string_of(in);

		set_late(t, tid, name)->until_ms = until_ms;
		free(name);
	}
}
