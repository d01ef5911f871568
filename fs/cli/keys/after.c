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

#define PREFIX	    "queue:"
#define LOOKUPS_MAX 256 /* in one queue; then it is cheaper to list it */

/* A lookup takes several requests, and many keys often wait for the same. */
struct after_name {
	UT_hash_handle hh;
	char *meaning;	       /* NULL: it was not resolved */
	bool is_known, exists; /* if text is Q/ or Q/K, and K a key's name */
	bool is_listed;	    /* Q/: its keys that are not known do not exist */
	unsigned n_lookups; /* Q/: of its keys */
	char text[];
};

static struct after_name *find_name(const struct after_names *n,
				    const char *text)
{
	struct after_name *name = NULL;

	HASH_FIND_STR(n->all, text, name);
	return name;
}

static struct after_name *get_name(struct after_names *n, const char *text)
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

/* ---- The two readings ---- */

static bool has_prefix(const char *name)
{
	return strncmp(name, PREFIX, strlen(PREFIX)) == 0 &&
	       strchr(name, '/') != NULL;
}

static const char *without_prefix(const char *name)
{
	return has_prefix(name) ? name + strlen(PREFIX) : name;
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

/* Return name read as Q/K, /K or Q/; NULL if it cannot be read so. */
static const char *as_path(const char *name)
{
	const char *path = without_prefix(name);

	return strchr(path, '/') != NULL && path_flaw(path) == NULL ? path
								    : NULL;
}

/* Return the key for name read as an item; NULL if it cannot be read so. */
static const char *as_item(const char *name, char room[ITEM_NAME_SIZE])
{
	return has_prefix(name) || item_flaw(name) != NULL
		       ? NULL
		       : item_name(name, room);
}

const char *after_flaw(const char *name)
{
	if (as_path(name) != NULL)
		return NULL;
	return has_prefix(name) ? path_flaw(without_prefix(name))
				: item_flaw(name);
}

/* ---- What exists ---- */

static void look_up(struct after_names *n, struct after_name *name)
{
	const struct cli_mount *m = &n->c->m;
	struct text state = {0};
	/* Another node may have added it a moment ago. */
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

/* prefix is Q/, or / for the top level. free() releases the result. */
static char *path_of(const char *prefix, const char *item)
{
	char room[ITEM_NAME_SIZE];

	return xasprintf("%s%s", prefix, item_name(item, room));
}

static struct after_name *get_key(struct after_names *n, const char *prefix,
				  const char *item)
{
	char *path = path_of(prefix, item);
	struct after_name *key = get_name(n, path);

	free(path);
	return key;
}

/* False: the folder cannot be listed. */
static bool list_keys(struct after_names *n, const char *prefix,
		      const char *folder)
{
	char *dir = xasprintf("%s%s%s", n->c->m.dir,
			      prefix[0] == '/' ? "" : "/queues/", prefix);
	char **names = NULL;
	size_t count = 0;
	int rc = cli_list(dir, folder, &names, &count);

	for (size_t i = 0; i < count; i++) {
		struct after_name *key = get_key(n, prefix, names[i]);

		key->is_known = key->exists = true;
	}
	cli_list_free(names, count);
	free(dir);
	return rc == 0;
}

/* An empty item stands for the queue itself. */
static bool exists_in(struct after_names *n, const char *prefix,
		      const char *item)
{
	struct after_name *queue = get_name(n, prefix);

	if (!queue->is_known)
		look_up(n, queue);
	if (item[0] == '\0') /* our own queue is made if it is missing */
		return queue->exists || strcmp(prefix, n->prefix) == 0;
	struct after_name *key = get_key(n, prefix, item);

	if (key->is_known || !queue->exists || queue->is_listed)
		return key->exists;
	if (++queue->n_lookups == LOOKUPS_MAX)
		queue->is_listed = list_keys(n, prefix, "keys") &&
				   list_keys(n, prefix, "done");
	if (!key->is_known)
		look_up(n, key);
	return key->exists;
}

static bool path_exists(struct after_names *n, const char *path)
{
	const char *item = strchr(path, '/') + 1;
	char *prefix = span_copy((struct span){path, (size_t)(item - path)});
	bool exists = exists_in(n, prefix, item);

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
		get_key(n, n->prefix, key);
	if (path != NULL && strncmp(path, n->prefix, len) == 0 &&
	    path[len] != '\0')
		get_key(n, n->prefix, path + len);
}

void after_expect(struct after_names *n, const char *item)
{
	char *path = path_of(n->prefix, item);
	struct after_name *key = find_name(n, path);

	if (key != NULL)
		key->is_known = key->exists = true;
	free(path);
}

/* ---- Choosing ---- */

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

static char *explain_both(const struct after_names *n, const char *name)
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
	bool has_key = key != NULL && exists_in(n, n->prefix, key);
	bool has_path = path != NULL && path_exists(n, path);
	struct after_name *known = get_name(n, name);

	free(known->meaning);
	known->meaning = xstrdup(has_key || path == NULL ? key : path);
	if (has_key != has_path)
		return 0;
	free(n->why);
	n->why = has_key ? explain_both(n, name) : explain_missing(name, path);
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
