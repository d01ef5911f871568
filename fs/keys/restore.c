/* SPDX-License-Identifier: MIT */
#include "fs/keys/restore.h"

#include "fs/keys/attempts.h"
#include "fs/keys/keyfile.h"
#include "fs/keys/worker.h"
#include "fs/vfs/quota.h"

bool restore_worker(struct tree *t, const struct ring_locked_key *locked)
{
	const struct ring_key *key = ring_find_id(t->ring, locked->id);

	if (key == NULL || key->token != locked->token)
		return false;
	struct handle *h =
		handle_add(t, t->dirs[TREE_RECOVER]->files, locked->lock);

	h->uid = key->uid;
	h->locker = family_unpack_head(locked->locker);
	h->opener = family_unpack_head(locked->opener);
	if (h->opener == 0)
		h->opener = h->locker;
	quota_keep(t, h->uid, 1, 0);
	keyfile_adopt(h, key);
	attempts_find_or_add(t, key->id, key->token)->first_token =
		locked->first_token;
	tree_lock_take(t, h);
	worker_attach(t, h);
	worker_set_restored(h->worker);
	return true;
}
