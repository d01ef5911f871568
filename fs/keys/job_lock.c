/* SPDX-License-Identifier: MIT */
/* A job consists of the worker's process and its descendants. But a worker may run several
 * jobs, and watch their locks. So a caller does not belong to the job if /proc shows one
 * of these facts about it and its ancestors up to the worker:
 *
 *   - All of them have closed the file through which the key was taken.
 *   - One of them was given the RINGFS_NOTE of another key, and none that of this key. */
#include "fs/keys/job_lock.h"

#include <stdlib.h>
#include <string.h>

#include "fs/keys/keyfile_impl.h"
#include "fs/keys/worker.h"
#include "fs/posix/proc.h"
#include "fs/text/attempt_path.h"
#include "fs/vfs/inspector.h"

struct locker {
	uint64_t handle; /* the number of the file to lock */
	uint64_t key_id;
	dev_t device; /* of the mount */
	uint64_t ino; /* of the worker's file, or 0 if it uses ctl */
	pid_t pids[PROC_ANCESTORS_MAX]; /* from the caller to the worker */
	size_t n_pids;
	bool is_outsider; /* the result */
};

/* ---- On a helper thread ---- */

static bool has_closed_file(const struct locker *l)
{
	bool is_closed = l->ino != 0;

	for (size_t i = 0; i < l->n_pids && is_closed; i++)
		is_closed = !proc_may_have_open(l->pids[i], l->device, l->ino);
	return is_closed;
}

/* Return the id of the key in the RINGFS_NOTE of a process, or 0. */
static uint64_t key_id_of(pid_t pid)
{
	static const char prefix[] = ATTEMPTS_DIR "/";
	char *path = proc_getenv(pid, "RINGFS_NOTE");
	const char *at = path != NULL ? strstr(path, prefix) : NULL;
	uint64_t id = at != NULL ? strtoull(at + strlen(prefix), NULL, 10) : 0;

	free(path);
	return id;
}

static bool is_in_other_job(const struct locker *l)
{
	/* The worker may be a job itself, and pass its own variable on. */
	uint64_t inherited = key_id_of(l->pids[l->n_pids - 1]);
	bool is_other = false;

	for (size_t i = 0; i + 1 < l->n_pids; i++) {
		uint64_t id = key_id_of(l->pids[i]);

		if (id == l->key_id)
			return false;
		is_other |= id != 0 && id != inherited;
	}
	return is_other;
}

static void inspect(void *payload, size_t size)
{
	struct locker *l = payload;

	(void)size;
	l->is_outsider = has_closed_file(l) || is_in_other_job(l);
}

/* ---- On the loop ---- */

static void on_inspected(struct held *held, const void *payload)
{
	const struct locker *l = payload;
	struct handle *h = handle_find(fuse_req_userdata(held->req), l->handle);

	h->locker = l->is_outsider ? LOCKER_OUTSIDER : LOCKER_JOB;
	held_redispatch(held);
	h->locker = LOCKER_UNKNOWN;
}

bool job_lock_defer(fuse_req_t req, const struct handle *h)
{
	struct tree *t = fuse_req_userdata(req);
	const struct ring_key *key = keyfile_key_of(t, h);

	if (key == NULL || h->locker != LOCKER_UNKNOWN)
		return false;
	struct locker l = {
		.handle = h->number, .key_id = key->id, .device = t->device};
	pid_t worker = worker_lock_holder(t, key, &l.ino);

	l.n_pids = proc_list_ancestors(fuse_req_ctx(req)->pid, worker, l.pids);
	if (l.n_pids == 0)
		return false;
	inspector_ask(held_create(req), &l, sizeof(l), inspect, on_inspected);
	return true;
}

static uint64_t lock_of(const struct ring_key *key)
{
	return tree_ino_of(TREE_ATTEMPT, key->id);
}

int job_lock_choose(struct tree *t, const struct handle *h, uint64_t *ino,
		    uint64_t *version)
{
	int rc = keyfile_lock(t, h, ino, version);

	if (rc == 0 && h->locker == LOCKER_JOB)
		*ino = lock_of(keyfile_key_of(t, h));
	return rc;
}

void job_lock_on_change(struct tree *t, const struct ring_change *change)
{
	tree_lock_renew(t, lock_of(change->key),
			change->removed ? 0 : change->key->token);
}
