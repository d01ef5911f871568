/* SPDX-License-Identifier: MIT */
#include "fs/vfs/caller.h"

#include <assert.h>
#include <signal.h>
#include <stdlib.h>

#include "fs/vfs/vfs.h"
#include "gossip/base/util.h"

#define SWEEP_MIN 256 /* minimum of new records between two sweeps */
/* A retry can end at its lookup, and then leaves its record. If this is longer, more opens are
 * mistaken for retries. If it is shorter, the retry of a stalled thread fails with ESTALE. */
#define REOPEN_MS 1000

struct caller *caller_find(const struct tree *t, pid_t tid)
{
	struct caller *c = NULL;

	HASH_FIND_INT(t->callers, &tid, c);
	return c;
}

struct caller *caller_of(struct tree *t, pid_t tid)
{
	struct caller *c = caller_find(t, tid);

	if (c == NULL) {
		c = xcalloc(1, sizeof(*c));
		c->tid = tid;
		HASH_ADD_INT(t->callers, tid, c);
	}
	return c;
}

void caller_reply_error(fuse_req_t req, int error)
{
	if (error == ESTALE)
		caller_of(fuse_req_userdata(req), fuse_req_ctx(req)->pid)
			->has_retried = true;
	fuse_reply_err(req, error);
}

void caller_set_reopen(struct tree *t, pid_t tid, enum reopen_kind kind,
		       bool on)
{
	struct caller *c = on ? caller_of(t, tid) : caller_find(t, tid);

	if (on) {
		c->reopen.kind = kind;
		c->reopen.until_ms = kind == REOPEN_DRAFT
					     ? UINT64_MAX
					     : boot_ms() + REOPEN_MS;
	} else if (c != NULL && c->reopen.kind == kind) {
		c->reopen.kind = REOPEN_NONE;
	}
}

bool caller_reopens(const struct tree *t, pid_t tid, enum reopen_kind kind)
{
	const struct caller *c = caller_find(t, tid);

	return c != NULL && c->reopen.kind == kind &&
	       boot_ms() < c->reopen.until_ms;
}

bool caller_has_exited(const struct caller *c)
{
	return kill(c->tid, 0) != 0 && errno == ESRCH;
}

static bool is_in_use(const struct caller *c)
{
	return c->retry != NULL || c->log_retry != NULL ||
	       !caller_has_exited(c);
}

static void free_caller(struct caller *c)
{
	assert(c->retry == NULL && c->log_retry == NULL);
	free(c->reopen.name);
	free(c->tool);
	free(c);
}

static void remove_callers(struct tree *t, bool keeps_used)
{
	struct caller *c = t->callers;

	HASH_CLEAR(hh, t->callers);
	for (struct caller *next = NULL; c != NULL; c = next) {
		next = c->hh.next;
		if (keeps_used && is_in_use(c))
			HASH_ADD_INT(t->callers, tid, c);
		else
			free_caller(c);
	}
	t->n_swept_callers = HASH_COUNT(t->callers);
}

void caller_sweep(struct tree *t)
{
	if (HASH_COUNT(t->callers) >= 2 * t->n_swept_callers + SWEEP_MIN)
		remove_callers(t, true);
}

void caller_finish(struct tree *t)
{
	remove_callers(t, false);
}
