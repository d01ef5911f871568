/* SPDX-License-Identifier: MIT */
#include "fs/election/names.h"

#include <assert.h>
#include <stdlib.h>

#include "gossip/base/hash.h"
#include "gossip/base/util.h"

struct election_name {
	uint64_t id;
	char *name; /* or NULL */
	size_t n_files;
	UT_hash_handle hh;
};

static struct election_name *find(struct election_name *table, uint64_t id)
{
	struct election_name *entry = NULL;

	HASH_FIND(hh, table, &id, sizeof(id), entry);
	return entry;
}

void election_names_hold(struct election_name **table, uint64_t id,
			 const char *name)
{
	struct election_name *entry = find(*table, id);

	if (entry == NULL) {
		entry = xcalloc(1, sizeof(*entry));
		entry->id = id;
		entry->name = name != NULL ? xstrdup(name) : NULL;
		HASH_ADD(hh, *table, id, sizeof(entry->id), entry);
	}
	entry->n_files++;
}

void election_names_release(struct election_name **table, uint64_t id)
{
	struct election_name *entry = find(*table, id);

	assert(entry != NULL);
	if (--entry->n_files > 0)
		return;
	HASH_DEL(*table, entry);
	free(entry->name);
	free(entry);
}

void election_names_learn(struct election_name *table, uint64_t id,
			  const char *name, size_t len)
{
	struct election_name *entry = find(table, id);

	assert(entry != NULL);
	free(entry->name);
	entry->name = xasprintf("%.*s", (int)len, name);
}

void election_names_forget(struct election_name *table, uint64_t id)
{
	struct election_name *entry = find(table, id);

	if (entry == NULL)
		return;
	free(entry->name);
	entry->name = NULL;
}

bool election_names_is_held(struct election_name *table, uint64_t id)
{
	return find(table, id) != NULL;
}

const char *election_names_find(struct election_name *table, uint64_t id)
{
	const struct election_name *entry = find(table, id);

	return entry != NULL ? entry->name : NULL;
}
