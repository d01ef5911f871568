/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/tombstone.h"

#include <dirent.h>
#include <errno.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/ssh/place.h"
#include "gossip/base/util.h"

#define DIRECTORY  "ringfs-map"
#define LIFETIME_S (30L * 24 * 3600)
#define NAME_SIZE  (FLEET_NAME_SIZE + ID_SIZE)

static const char *const targets[] = {[TOMBSTONE_DISCARDED] = "discarded",
				      [TOMBSTONE_DELIVERED] = "delivered"};

/* ring comes from another host, so it must not lead out of the directory. */
static void make_name(const struct fleet *f, const char *ring,
		      char name[NAME_SIZE])
{
	snprintf(name, NAME_SIZE, "%s.%.*s", f->place, (int)strcspn(ring, "/"),
		 ring);
}

static void remove_if_expired(const char *dir, const char *name)
{
	const char *path = place_path(dir, name);
	struct stat st;

	if (lstat(path, &st) == 0 && S_ISLNK(st.st_mode) &&
	    st.st_mtime < time(NULL) - LIFETIME_S)
		unlink(path);
}

/* Remove the expired tombstones, and make the others durable. */
static int sweep_and_sync(const char *dir)
{
	DIR *entries = opendir(dir);

	if (entries == NULL)
		return -errno;
	for (const struct dirent *e = NULL; (e = readdir(entries)) != NULL;)
		remove_if_expired(dir, e->d_name);
	int rc = fsync(dirfd(entries)) < 0 ? -errno : 0;

	closedir(entries);
	return rc;
}

static int store(const char *dir, const char *name, enum tombstone tombstone)
{
	place_make_dirs(dir);
	int rc = place_set(dir, name, targets[tombstone]);

	return rc == 0 ? sweep_and_sync(dir) : rc;
}

void tombstone_write(const struct fleet *f, const char *ring)
{
	/* A queue that -Q names in the ring of `up` outlives every batch. */
	bool is_users_queue = f->plan.is_guest && f->job.keeps_queue;
	char *dir = place_in_home(DIRECTORY), name[NAME_SIZE];
	const char *why = NULL;

	make_name(f, ring, name);
	if (is_users_queue) {
		why = "its queue belongs to the ring of 'ringfs up'";
	} else if (dir == NULL) {
		why = "there is no writable HOME or XDG_STATE_HOME";
	} else {
		int rc = store(dir, name, f->plan.tombstone);

		why = rc < 0 ? strerror(-rc) : NULL;
	}
	free(dir);
	if (why == NULL)
		return;
	f->batch->before_message();
	cli_say(f->verb,
		"warning: cannot record that the run on the absent hosts is "
		"obsolete (%s); "
		"when you use them again, add --fresh, or its results may be "
		"reused",
		why);
}

enum tombstone tombstone_read(const struct fleet *f, const char *ring)
{
	char *dir = place_in_home(DIRECTORY), name[NAME_SIZE];
	char target[PLACE_VALUE_SIZE];

	if (dir == NULL)
		return TOMBSTONE_NONE;
	make_name(f, ring, name);
	remove_if_expired(dir, name);
	place_get(dir, name, target);
	free(dir);
	if (strcmp(target, targets[TOMBSTONE_DISCARDED]) == 0)
		return TOMBSTONE_DISCARDED;
	return strcmp(target, targets[TOMBSTONE_DELIVERED]) == 0
		       ? TOMBSTONE_DELIVERED
		       : TOMBSTONE_NONE;
}
