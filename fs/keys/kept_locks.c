/* SPDX-License-Identifier: MIT */
#include "fs/keys/kept_locks.h"

#include <stdlib.h>
#include <string.h>

#include "fs/keys/attempts.h"
#include "fs/vfs/journal.h"
#include "gossip/base/util.h"

struct kept_lock {
	uint64_t id, token, first_token; /* of the key */
	uint64_t handle;
	struct family opener, locker;
	bool is_recorded;
	UT_hash_handle hh; /* by id */
	char name[];
};

static struct kept_lock *find(const struct tree *t, uint64_t id)
{
	struct kept_lock *l = NULL;

	HASH_FIND(hh, t->kept_locks, &id, sizeof(id), l);
	return l;
}

static void write_record(struct tree *t, const struct kept_lock *l)
{
	if (l->is_recorded && l->opener.head != 0)
		journal_add(t->journal, JOURNAL_OPENER, l->handle, NULL,
			    family_pack(l->opener));
	if (l->is_recorded && l->locker.head != 0)
		journal_add(t->journal, JOURNAL_LOCKER, l->handle, NULL,
			    family_pack(l->locker));
	journal_add(t->journal, JOURNAL_LOCK, l->handle, l->name,
		    l->is_recorded ? l->first_token : 0);
}

static void set_recorded(struct tree *t, struct kept_lock *l, bool is_recorded)
{
	if (l->is_recorded == is_recorded)
		return;
	l->is_recorded = is_recorded;
	write_record(t, l);
}

static void forget(struct tree *t, struct kept_lock *l)
{
	set_recorded(t, l, false);
	HASH_DEL(t->kept_locks, l);
	free(l);
}

/* A supervised key is reserved after a restart, and its supervisor takes it back. */
static bool may_be_kept(const struct ring_key *key)
{
	return key->queue == RING_TOP && ring_key_is_unsupervised(key);
}

void kept_locks_add(struct tree *t, uint64_t handle, const struct ring_key *key)
{
	struct kept_lock *l = find(t, key->id);

	if (l != NULL)
		forget(t, l);
	if (!may_be_kept(key))
		return;
	l = xcalloc(1, sizeof(*l) + key->name_len + 1);
	l->id = key->id;
	l->token = key->token;
	l->first_token = attempts_first_token_of(t, key);
	l->handle = handle;
	l->opener = reporter_of(t, key)->opener;
	l->locker = reporter_of(t, key)->taker;
	memcpy(l->name, key->name, key->name_len);
	HASH_ADD(hh, t->kept_locks, id, sizeof(l->id), l);
	set_recorded(t, l, ring_shows(t->ring, key, RING_VIEW_OWNED));
}

void kept_locks_remove(struct tree *t, uint64_t id, uint64_t token)
{
	struct kept_lock *l = find(t, id);

	if (l != NULL && l->token == token)
		forget(t, l);
}

void kept_locks_on_change(struct tree *t, const struct ring_change *change)
{
	const struct ring_key *key = change->key;
	struct kept_lock *l = find(t, key->id);

	if (l == NULL)
		return;
	if (change->removed || key->token != l->token ||
	    !ring_key_is_running(key))
		forget(t, l);
	else
		set_recorded(t, l, change->after & 1U << RING_VIEW_OWNED);
}

bool kept_locks_exist(const struct tree *t)
{
	return t->kept_locks != NULL;
}

void kept_locks_write_journal(struct tree *t)
{
	for (const struct kept_lock *l = t->kept_locks; l; l = l->hh.next)
		write_record(t, l);
}
