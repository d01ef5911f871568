/* SPDX-License-Identifier: MIT */
#include "fs/daemon/holder/locks.h"

#include <string.h>

#include "gossip/base/hash.h"
#include "gossip/base/util.h"

struct held_lock {
	uint64_t handle, token;
	bool is_released;
	UT_hash_handle hh, by_name;
	char name[];
};

static void add_lock(void *data, const struct journal_record *r)
{
	struct held_locks *all = data;
	size_t len = strlen(r->name);
	struct held_lock *l = xcalloc(1, sizeof(*l) + len + 1);

	l->handle = r->id;
	l->token = r->value;
	all->n_open++;
	memcpy(l->name, r->name, len);
	HASH_ADD(hh, all->by_handle, handle, sizeof(l->handle), l);
	HASH_ADD_KEYPTR(by_name, all->by_name, l->name, len, l);
}

void held_locks_init(struct held_locks *all, struct bytes_in records)
{
	*all = (struct held_locks){0};
	journal_replay(records, JOURNAL_LOCK, add_lock, all);
}

void held_locks_finish(struct held_locks *all)
{
	HASH_CLEAR(by_name, all->by_name);
	HASH_FREE_ALL(all->by_handle);
}

static const struct held_lock *find_name(const struct held_locks *all,
					 const char *name)
{
	const struct held_lock *l = NULL;

	HASH_FIND(by_name, all->by_name, name, strlen(name), l);
	return l;
}

bool held_locks_has(const struct held_locks *all, const char *name)
{
	return find_name(all, name) != NULL;
}

bool held_locks_keeps(const struct held_locks *all, const char *name)
{
	const struct held_lock *l = find_name(all, name);

	return l != NULL && !l->is_released;
}

bool held_locks_keeps_attempt(const struct held_locks *all, uint64_t token)
{
	for (const struct held_lock *l = all->by_handle; l; l = l->hh.next)
		if (l->token == token)
			return !l->is_released;
	return false;
}

bool held_locks_keeps_any(const struct held_locks *all)
{
	return all->n_open > 0;
}

void held_locks_release(struct held_locks *all, uint64_t handle,
			struct journal *j)
{
	struct held_lock *l = NULL;

	HASH_FIND(hh, all->by_handle, &handle, sizeof(handle), l);
	if (l == NULL || l->is_released)
		return;
	l->is_released = true;
	all->n_open--;
	journal_add(j, JOURNAL_LOCK, handle, l->name, 0);
}
