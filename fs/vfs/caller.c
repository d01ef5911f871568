/* SPDX-License-Identifier: MIT */
#include "fs/vfs/caller.h"

#include <assert.h>
#include <signal.h>
#include <stdlib.h>

#include "fs/vfs/vfs.h"

#define SWEEP_MIN 256 /* minimum of new records between two sweeps */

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
	free(c->late_name);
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
