/* SPDX-License-Identifier: MIT */
#include "fs/cli/keys/after.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/cli/ctl.h"
#include "fs/cli/keys/adder.h"
#include "fs/cli/verb.h"
#include "fs/text/item.h"
#include "gossip/base/hash.h"
#include "gossip/base/util.h"

#define PREFIX "queue:"
/* After this many lookups in one queue, it is cheaper to list the queue. */
#define LOOKUPS_MAX 256

/* A cache entry for a name. A lookup takes several requests, and many keys
 * often share a dependency. */
struct after_name {
	UT_hash_handle hh;
	char *meaning; /* the result of after_resolve(), or NULL */
	/* If text names a queue (Q/) or a key (Q/K): whether it has been looked
	 * up, and whether it was found. */
	bool is_known, exists;
	/* For Q/: all keys of the queue are cached, so any other key does not
	 * exist. */
	bool is_listed;
	unsigned n_lookups; /* for Q/: keys looked up so far */
	char text[];
};

static struct after_name *find_name(const struct after_names *n,
				    const char *text)
{
	struct after_name *name = NULL;

	HASH_FIND_STR(n->all, text, name);
	return name;
}

static struct after_name *find_or_add_name(struct after_names *n,
					   const char *text)
{
	struct after_name *name = find_name(n, text);
	size_t len = strlen(text);

	if (name != NULL)
		return name;
	name = xcalloc(1, sizeof(*name) + len + 1);
	memcpy(name->text, text, len + 1);
	HASH_ADD_KEYPTR(hh, n->all, name->text, len, name);
	return name;
}

/* ---- Parsing a name as a path or as an item ---- */

static bool has_queue_prefix(const char *name)
{
	return strncmp(name, PREFIX, strlen(PREFIX)) == 0 &&
	       strchr(name, '/') != NULL;
}

static const char *skip_queue_prefix(const char *name)
{
	return has_queue_prefix(name) ? name + strlen(PREFIX) : name;
}

/* Return why path, which has a slash, is not Q/K, /K or Q/; or NULL. */
static const char *path_flaw(const char *path)
{
	const char *key = strchr(path, '/') + 1;

	if (path[0] == '/')
		return item_flaw(key);
	char *queue = span_copy((struct span){path, (size_t)(key - 1 - path)});
	const char *flaw = cli_key_flaw(queue);

	free(queue);
	return flaw != NULL || key[0] == '\0' ? flaw : item_flaw(key);
}

/* Interpret name as Q/K, /K or Q/, and return it without "queue:". Returns NULL
 * if it has none of these forms. */
static const char *as_path(const char *name)
{
	const char *path = skip_queue_prefix(name);

	return strchr(path, '/') != NULL && path_flaw(path) == NULL ? path
								    : NULL;
}

/* Interpret name as an item, and return its key name. Returns NULL if it is
 * invalid or has the prefix "queue:". */
static const char *as_item(const char *name, char room[ITEM_NAME_SIZE])
{
	return has_queue_prefix(name) || item_flaw(name) != NULL
		       ? NULL
		       : item_name(name, room);
}

const char *after_flaw(const char *name)
{
	if (as_path(name) != NULL)
		return NULL;
	return has_queue_prefix(name) ? path_flaw(skip_queue_prefix(name))
				      : item_flaw(name);
}

/* ---- Checking existence ---- */

static void query_existence(struct after_names *n, struct after_name *name)
{
	const struct cli_mount *m = &n->c->m;
	struct text state = {0};
	/* Another node may just have added the key, so wait once until this
	 * node has applied all committed log entries. */
	int rc = n->has_caught_up ? 0 : cli_catch_up(m->dir);

	n->has_caught_up = true;
	if (rc == 0)
		rc = adder_read_after(m, name->text, "state", &state);
	if (rc == -ENOENT) /* it may just have moved to done/ */
		rc = adder_read_after(m, name->text, "state", &state);
	text_finish(&state);
	if (rc < 0 && rc != -ENOENT && rc != -EACCES)
		exit(ctl_refused(m, n->c->verb, name->text, rc));
	name->is_known = true;
	name->exists = rc != -ENOENT;
}

/* Return prefix followed by the key name of item. prefix is Q/, or / for the
 * top level. free() releases the result. */
static char *qualified_name(const char *prefix, const char *item)
{
	char room[ITEM_NAME_SIZE];

	return xasprintf("%s%s", prefix, item_name(item, room));
}

static struct after_name *find_or_add_key(struct after_names *n,
					  const char *prefix, const char *item)
{
	char *path = qualified_name(prefix, item);
	struct after_name *key = find_or_add_name(n, path);

	free(path);
	return key;
}

/* Cache all keys in a folder of the queue. Returns false if it cannot be
 * listed. */
static bool cache_listing(struct after_names *n, const char *prefix,
			  const char *folder)
{
	char *dir = xasprintf("%s%s%s", n->c->m.dir,
			      prefix[0] == '/' ? "" : "/queues/", prefix);
	char **names = NULL;
	size_t count = 0;
	int rc = cli_list(dir, folder, &names, &count);

	for (size_t i = 0; i < count; i++) {
		struct after_name *key = find_or_add_key(n, prefix, names[i]);

		key->is_known = key->exists = true;
	}
	cli_list_free(names, count);
	free(dir);
	return rc == 0;
}

/* An empty item stands for the queue itself. */
static bool exists_in_queue(struct after_names *n, const char *prefix,
			    const char *item)
{
	struct after_name *queue = find_or_add_name(n, prefix);

	if (!queue->is_known)
		query_existence(n, queue);
	if (item[0] == '\0') /* the target queue is created if it is missing */
		return queue->exists || strcmp(prefix, n->prefix) == 0;
	struct after_name *key = find_or_add_key(n, prefix, item);

	if (key->is_known || !queue->exists || queue->is_listed)
		return key->exists;
	if (++queue->n_lookups == LOOKUPS_MAX)
		queue->is_listed = cache_listing(n, prefix, "keys") &&
				   cache_listing(n, prefix, "parked") &&
				   cache_listing(n, prefix, "done");
	if (!key->is_known)
		query_existence(n, key);
	return key->exists;
}

static bool path_exists(struct after_names *n, const char *path)
{
	const char *item = strchr(path, '/') + 1;
	char *prefix = span_copy((struct span){path, (size_t)(item - path)});
	bool exists = exists_in_queue(n, prefix, item);

	free(prefix);
	return exists;
}

void after_init(struct after_names *n, const struct cli *c)
{
	*n = (struct after_names){
		.c = c,
		.prefix =
			xasprintf("%s/", c->m.queue != NULL ? c->m.queue : "")};
}

void after_mention(struct after_names *n, const char *name)
{
	char room[ITEM_NAME_SIZE];
	const char *key = as_item(name, room), *path = as_path(name);
	size_t len = strlen(n->prefix);

	if (key != NULL)
		find_or_add_key(n, n->prefix, key);
	if (path != NULL && strncmp(path, n->prefix, len) == 0 &&
	    path[len] != '\0')
		find_or_add_key(n, n->prefix, path + len);
}

void after_expect(struct after_names *n, const char *item)
{
	char *path = qualified_name(n->prefix, item);
	struct after_name *key = find_name(n, path);

	if (key != NULL)
		key->is_known = key->exists = true;
	free(path);
}

/* ---- Resolving ---- */

static char *explain_missing(const char *name, const char *path)
{
	static const char no_key[] = "there is no such key, unfinished or done";
	const char *slash = path != NULL ? strchr(path, '/') : NULL;

	if (slash != NULL && slash[1] == '\0')
		return xasprintf("'%s': there is no such queue%s", name,
				 path == name ? " or item" : "");
	if (path != name)
		return xasprintf("'%s': %s", name, no_key);
	if (slash == path)
		return xasprintf("'%s': %s, nor '%s' at the top level", name,
				 no_key, slash + 1);
	return xasprintf("'%s': %s, nor '%s' in the queue '%.*s'", name, no_key,
			 slash + 1, (int)(slash - path), path);
}

static char *explain_ambiguous(const struct after_names *n, const char *name)
{
	return xasprintf("'%s' is ambiguous; write '" PREFIX
			 "%s%s' for this item, or '" PREFIX
			 "%s' if the first slash ends the name of a queue",
			 name, n->prefix, name, name);
}

int after_resolve(struct after_names *n, const char *name)
{
	char room[ITEM_NAME_SIZE];
	const char *key = as_item(name, room), *path = as_path(name);
	bool has_key = key != NULL && exists_in_queue(n, n->prefix, key);
	bool has_path = path != NULL && path_exists(n, path);
	struct after_name *known = find_or_add_name(n, name);

	free(known->meaning);
	known->meaning = xstrdup(has_key || path == NULL ? key : path);
	if (has_key != has_path)
		return 0;
	free(n->why);
	n->why = has_key ? explain_ambiguous(n, name)
			 : explain_missing(name, path);
	return has_key ? -ENOTUNIQ : -ESRCH;
}

const char *after_meaning(const struct after_names *n, const char *name)
{
	const struct after_name *known = find_name(n, name);

	assert(known != NULL && known->meaning != NULL);
	return known->meaning;
}

void after_finish(struct after_names *n)
{
	struct after_name *name = n->all;

	HASH_CLEAR(hh, n->all);
	for (struct after_name *next = NULL; name != NULL; name = next) {
		next = name->hh.next;
		free(name->meaning);
		free(name);
	}
	free(n->prefix);
	free(n->why);
}
