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

/* A lookup takes several requests, and many keys often wait for the same. */
struct after_name {
	UT_hash_handle hh;
	char *meaning; /* NULL: it was not resolved */
	bool is_looked_up, exists;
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

static const char *own_queue(const struct after_names *n)
{
	return n->c->m.queue != NULL ? n->c->m.queue : "";
}

static bool look_up(struct after_names *n, const char *reading)
{
	const struct cli_mount *m = &n->c->m;
	struct text state = {0};
	/* Another node may have added it a moment ago. */
	int rc = n->has_caught_up ? 0 : cli_catch_up(m->dir);

	n->has_caught_up = true;
	if (rc == 0)
		rc = adder_read_after(m, reading, "state", &state);
	if (rc == -ENOENT) /* it may just have moved to done/ */
		rc = adder_read_after(m, reading, "state", &state);
	text_finish(&state);
	if (rc < 0 && rc != -ENOENT && rc != -EACCES)
		exit(ctl_refused(m, n->c->verb, reading, rc));
	return rc != -ENOENT;
}

static bool exists(struct after_names *n, const char *reading)
{
	struct span rest = {reading, strlen(reading)};
	char room[ITEM_NAME_SIZE];

	if (span_take(&rest, own_queue(n)) && span_take(&rest, "/")) {
		if (rest.len == 0)
			return true; /* it is made if it is missing */
		reading = item_name(rest.at, room);
	}
	struct after_name *name = get_name(n, reading);

	if (!name->is_looked_up)
		name->exists = look_up(n, reading);
	name->is_looked_up = true;
	return name->exists;
}

void after_expect(struct after_names *n, const char *item)
{
	char room[ITEM_NAME_SIZE];
	struct after_name *name = get_name(n, item_name(item, room));

	name->is_looked_up = name->exists = true;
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
	return xasprintf("'%s' has two meanings; write '" PREFIX
			 "%s/%s' for this item, or '" PREFIX
			 "%s' if the first slash ends the name of a queue",
			 name, own_queue(n), name, name);
}

int after_resolve(struct after_names *n, const char *name)
{
	char room[ITEM_NAME_SIZE];
	const char *key = as_item(name, room), *path = as_path(name);
	bool has_key = key != NULL && exists(n, key);
	bool has_path = path != NULL && exists(n, path);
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
	free(n->why);
}
