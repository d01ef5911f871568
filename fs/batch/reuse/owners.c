/* SPDX-License-Identifier: MIT */
#include "fs/batch/reuse/owners.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "gossip/base/util.h"

struct owner {
	uint64_t path; /* hash of the path */
	bool is_shared;
};

static uint64_t hash_of(const char *text)
{
	return XXH3_64bits(text, strlen(text));
}

static int compare_path_hashes(const void *left, const void *right)
{
	const struct owner *a = left, *b = right;

	return (a->path > b->path) - (a->path < b->path);
}

static struct owner *find_path(const struct owners *o, const char *path)
{
	const struct owner key = {.path = hash_of(path)};
	struct owner **found =
		(struct owner **)tfind(&key, &o->tree, compare_path_hashes);

	return found != NULL ? *found : NULL;
}

static void count_path_use(struct owners *o, const char *path)
{
	struct owner *owner = find_path(o, path);

	if (owner != NULL)
		owner->is_shared = true;
	if (owner != NULL || o->n == OWNERS_MAX)
		return;
	owner = xmalloc(sizeof(*owner));
	*owner = (struct owner){.path = hash_of(path)};
	o->n++;
	if (tsearch(owner, &o->tree, compare_path_hashes) == NULL) {
		free(owner);
		o->n = OWNERS_MAX;
	}
}

void owners_add(struct owners *o, const struct paths *p, const char *item)
{
	struct path_list own = paths_of_item(p, item);

	for (size_t i = 0; i < own.n; i++)
		count_path_use(o, own.at[i].name);
	path_list_finish(&own);
}

bool owners_is_named_once(const struct owners *o, const char *path)
{
	const struct owner *owner = find_path(o, path);

	return owner != NULL && !owner->is_shared;
}

void owners_finish(struct owners *o)
{
	tdestroy(o->tree, free);
}
