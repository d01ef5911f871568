/* SPDX-License-Identifier: MIT */
#include "fs/keys/late.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/base/util.h"

enum {
	LATE_ID = 0, /* of the file without a key */
	/* The two lookups of one open(2) are microseconds apart. */
	LATE_MS = 1000,
};

/* Record that tid is sent to look up name again, because the key was gone. */
static void set_late(struct tree *t, pid_t tid, const char *name,
		     uint64_t until_ms)
{
	struct caller *caller = caller_of(t, tid);

	free(caller->late_name);
	caller->late_name = xstrdup(name);
	caller->late_until_ms = until_ms;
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
		set_late(c->tree, c->pid, c->name, boot_ms() + LATE_MS);
		call_reply(c, -ESTALE);
	}
}

fuse_ino_t late_lookup(struct tree *t, const struct node *at, const char *name,
		       pid_t tid)
{
	const struct caller *caller = caller_find(t, tid);

	return caller != NULL && boot_ms() < caller->late_until_ms &&
			       strcmp(caller->late_name, name) == 0
		       ? tree_ino_of(at->dir->which, LATE_ID)
		       : 0;
}

void late_open(struct call *c)
{
	caller_of(c->tree, c->pid)->late_until_ms = 0;
	call_reply(c, 0);
}

void late_save(struct tree *t, struct buf *out)
{
	uint64_t now_ms = boot_ms();
	uint32_t n = 0;

	for (const struct caller *c = t->callers; c != NULL; c = c->hh.next)
		n += now_ms < c->late_until_ms;
	buf_u32(out, n);
	for (const struct caller *c = t->callers; c != NULL; c = c->hh.next) {
		if (now_ms >= c->late_until_ms)
			continue;
		buf_u32(out, (uint32_t)c->tid);
		buf_u64(out, c->late_until_ms);
		buf_string(out, c->late_name);
	}
}

void late_load(struct tree *t, struct bytes_in *in)
{
	for (uint32_t n = bytes_u32(in); n > 0 && !in->bad; n--) {
		pid_t tid = (pid_t)bytes_u32(in);
		uint64_t until_ms = bytes_u64(in);
		char *name = buf_string_of(in);

		set_late(t, tid, name, until_ms);
		free(name);
	}
}
