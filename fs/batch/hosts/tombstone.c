/* SPDX-License-Identifier: MIT */
#include "fs/batch/hosts/tombstone.h"

#include <dirent.h>
#include <errno.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/batch/hosts/workdir.h"
#include "gossip/base/util.h"

#define DIRECTORY  "ringfs-map"
#define LIFETIME_S (30L * 24 * 3600)
#define NAME_SIZE  (FLEET_NAME_SIZE + NODE_NAME_SIZE)

static const char *const targets[] = {[TOMBSTONE_DISCARDED] = "discarded",
				      [TOMBSTONE_DELIVERED] = "delivered"};

enum kind {
	OF_RING = '.',
	OF_HOST = '@'
};

/* Build the file name of a record. id comes from another host, so cut it at the
 * first '/' to prevent path traversal. */
static void make_name(const struct fleet *f, enum kind kind, const char *id,
		      char name[NAME_SIZE])
{
	snprintf(name, NAME_SIZE, "%s%c%.*s", f->dir_id, (char)kind,
		 (int)strcspn(id, "/"), id);
}

static void remove_if_expired(const char *dir, const char *name)
{
	const char *path = workdir_path(dir, name);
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

static void warn_once(const struct fleet *f, const char *why)
{
	static bool has_warned;

	if (has_warned)
		return;
	has_warned = true;
	f->batch->before_message();
	cli_say(f->verb,
		"warning: cannot record that an earlier run on other hosts is "
		"obsolete (%s); its results may be reused until you run the "
		"batch there with --fresh",
		why);
}

static void store_record(const struct fleet *f, enum kind kind, const char *id,
			 const char *target)
{
	char *dir = workdir_in_home(DIRECTORY), name[NAME_SIZE];

	if (dir == NULL) {
		warn_once(f, "there is no writable HOME or XDG_STATE_HOME");
		return;
	}
	make_name(f, kind, id, name);
	workdir_make_dirs(dir);
	int rc = workdir_set(dir, name, target);

	if (rc == 0)
		rc = sweep_and_sync(dir);
	if (rc < 0)
		warn_once(f, strerror(-rc));
	free(dir);
}

/* Mark the batch's run in ring as obsolete. For a -Q queue in the ring of `up`,
 * only warn, because that queue outlives every batch. */
static void store_ring(const struct fleet *f, const char *ring, bool is_guest,
		       enum tombstone tombstone)
{
	if (is_guest && f->job.keeps_queue)
		warn_once(f, "its queue belongs to the ring of 'ringfs up'");
	else
		store_record(f, OF_RING, ring, targets[tombstone]);
}

void tombstone_write(const struct fleet *f)
{
	const struct plan_record *r = &f->plan.record;

	if (r->absent != NULL)
		store_record(f, OF_HOST, r->absent, r->ring);
	else
		store_ring(f, r->ring, f->plan.is_guest, r->tombstone);
}

static enum tombstone read_ring_record(const struct fleet *f, const char *dir,
				       const char *ring)
{
	char name[NAME_SIZE], target[WORKDIR_VALUE_SIZE];

	make_name(f, OF_RING, ring, name);
	remove_if_expired(dir, name);
	workdir_get(dir, name, target);
	if (strcmp(target, targets[TOMBSTONE_DISCARDED]) == 0)
		return TOMBSTONE_DISCARDED;
	return strcmp(target, targets[TOMBSTONE_DELIVERED]) == 0
		       ? TOMBSTONE_DELIVERED
		       : TOMBSTONE_NONE;
}

/* If there is a record BATCH@HOST, remove it. If the host has reported a ring
 * other than the one in that record, mark the reported ring as discarded. */
static void resolve_host_record(const struct fleet *f, const char *dir,
				const char *host, const struct report *r)
{
	const char *ring = r->was_guest ? r->standing.ring : r->own.ring;
	char name[NAME_SIZE], successor[WORKDIR_VALUE_SIZE];

	make_name(f, OF_HOST, host, name);
	remove_if_expired(dir, name);
	workdir_get(dir, name, successor);
	if (successor[0] == '\0')
		return;
	if (ring[0] != '\0' && strcmp(ring, successor) != 0)
		store_ring(f, ring, r->was_guest, TOMBSTONE_DISCARDED);
	unlink(workdir_path(dir, name));
}

void tombstone_read(const struct fleet *f, const char *host, struct report *r)
{
	char *dir = workdir_in_home(DIRECTORY);

	if (dir == NULL)
		return;
	resolve_host_record(f, dir, host, r);
	/* Also try the node's name, because an earlier -S may have named the
	 * host differently. */
	resolve_host_record(f, dir, r->own.name, r);
	r->own.tombstone = read_ring_record(f, dir, r->own.ring);
	r->standing.tombstone = read_ring_record(f, dir, r->standing.ring);
	free(dir);
}
