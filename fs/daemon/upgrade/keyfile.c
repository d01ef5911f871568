/* SPDX-License-Identifier: MIT */
/* Both the old and the new program check the key file, because the other one
 * may be a release without this check. The new program reads the ids of the
 * daemon's keys from status/keyring. */
#include "fs/daemon/upgrade/keyfile.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "fs/daemon/config/options.h"
#include "gossip/base/apart.h"
#include "gossip/base/util.h"

#define LINE_SIZE 128

static bool has_key(const struct keyfile_ids *keys, uint64_t id)
{
	for (size_t i = 0; i < keys->n; i++)
		if (keys->ids[i] == id)
			return true;
	return false;
}

static void add_key(struct keyfile_ids *keys, uint64_t id, bool is_used)
{
	keys->ids[keys->n++] = id;
	if (is_used)
		keys->used = id;
}

/* Read the ids of the running daemon's secret keys. The result is empty if the
 * mount is no longer at its mountpoint. */
static struct keyfile_ids read_daemon_keys(const char *mountpoint)
{
	char *path = xasprintf("%s/status/keyring", mountpoint);
	FILE *file = fopen(path, "re");
	struct keyfile_ids keys = {0};
	char line[LINE_SIZE];

	free(path);
	if (file == NULL)
		return keys;
	while (keys.n < GOSSIP_KEYS_MAX &&
	       fgets(line, sizeof(line), file) != NULL)
		add_key(&keys, strtoull(line, NULL, 16),
			strstr(line, " used ") != NULL);
	fclose(file);
	return keys;
}

char *keyfile_path(const struct options *o, const char *state)
{
	return o->key_file != NULL ? xstrdup(o->key_file)
				   : xasprintf("%s/key", state);
}

static int refuse_mismatch(const char *path, uint64_t used, char *errmsg)
{
	return gossip_refuse(
		errmsg, -EKEYREJECTED,
		"'%.200s' does not match the secret key in use, %016" PRIx64
		"; copy a member's current key file there",
		path, used);
}

struct keyfile_ids keyfile_ids_in_use(const struct gossip *g)
{
	struct keyfile_ids keys = {0};
	struct gossip_key key;
	size_t cursor = 0;

	while (keys.n < GOSSIP_KEYS_MAX && gossip_key_next(g, &cursor, &key))
		add_key(&keys, key.id, key.is_used);
	return keys;
}

bool keyfile_ids_equal(const struct keyfile_ids *a, const struct keyfile_ids *b)
{
	return memcmp(a, b, sizeof(*a)) == 0;
}

int keyfile_compare(const char *path, const struct keyfile_ids *running,
		    char *errmsg)
{
	struct keyfile_ids stored = {0};
	int rc = gossip_keyfile_ids(path, stored.ids, &stored.n, errmsg);

	if (rc != 0 || running->n == 0)
		return rc;
	if (has_key(&stored, running->used) && has_key(running, stored.ids[0]))
		return 0;
	return refuse_mismatch(path, running->used, errmsg);
}

int keyfile_check_current(const char *path, const char *mountpoint,
			  char *errmsg)
{
	const struct keyfile_ids running = read_daemon_keys(mountpoint);

	return keyfile_compare(path, &running, errmsg);
}

struct comparison {
	char path[PATH_MAX];
	struct keyfile_ids running;
	uint64_t asked_ms; /* so that apart_run() never reuses a late result */
};

static int compare_in_thread(const void *arg)
{
	const struct comparison *c = arg;
	char errmsg[GOSSIP_ERRMSG_SIZE];

	return keyfile_compare(c->path, &c->running, errmsg);
}

int keyfile_check_own(const struct options *o, const struct gossip *g,
		      char *errmsg)
{
	if (o->seal == OPTIONS_CLEAR)
		return 0;
	struct comparison c = {.running = keyfile_ids_in_use(g),
			       .asked_ms = boot_ms()};
	char *path = keyfile_path(o, o->state);

	snprintf(c.path, sizeof(c.path), "%s", path);
	free(path);
	int rc = apart_run(compare_in_thread, &c, sizeof(c));

	if (rc == -EKEYREJECTED)
		return refuse_mismatch(c.path, c.running.used, errmsg);
	if (rc != 0)
		return gossip_refuse(errmsg, rc,
				     "cannot read the key file '%.200s': %s",
				     c.path, strerror(-rc));
	return 0;
}
