/* SPDX-License-Identifier: MIT */
/* The conversion has four steps. Each is synced to disk before the next begins.
 *
 *   1. Create an empty DIR/migrating, and write the new files there. Its subdirectory
 *      `original` gets copies of the small files that both releases need.
 *   2. Move DIR/identity into `original`. From now on no release opens DIR, and an
 *      interrupted conversion resumes here.
 *   3. Move the old data into `original`, and rename that to DIR/before-migration.
 *   4. Move the new files into DIR, with `identity` last.
 *
 * DIR itself is not renamed, since it may be a mountpoint. */
#include "fs/daemon/state/migrate.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/daemon/state/state_impl.h"
#include "fs/migrate/convert.h"
#include "gossip/base/util.h"

#define NEW	 STATE_MIGRATING
#define ORIGINAL NEW "/original"
#define SCRATCH	 NEW "/scratch"

/* ---- Files, named relative to DIR. All return 0 or a negative errno ---- */

static int sync_path(const struct opening *o, const char *name)
{
	int fd = openat(o->fd, name, O_RDONLY | O_CLOEXEC);
	int rc = fd < 0 || fsync(fd) < 0 ? -errno : 0;

	if (fd >= 0)
		close(fd);
	return rc;
}

static int copy_bytes(int from, int to)
{
	char bytes[64 << 10];
	ssize_t n;
	int rc = 0;

	while (rc == 0 && (n = read(from, bytes, sizeof(bytes))) != 0)
		rc = n < 0 ? -errno : write_all(to, bytes, (size_t)n);
	return rc == 0 && fsync(to) < 0 ? -errno : rc;
}

/* Copy the file name into folder, under the same name, if it exists. */
static int copy_file(const struct opening *o, const char *name,
		     const char *folder)
{
	int from = openat(o->fd, name, O_RDONLY | O_CLOEXEC);

	if (from < 0)
		return errno == ENOENT ? 0 : -errno;
	char *path = xasprintf("%s/%s", folder, name);
	int to = openat(o->fd, path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
			0600);
	int rc = to < 0 ? -errno : copy_bytes(from, to);

	if (to >= 0)
		close(to);
	close(from);
	free(path);
	return rc;
}

/* Move each of names that exists from one folder to the other, durably. */
static int move_all(const struct opening *o, const char *const names[],
		    const char *from, const char *to)
{
	int rc = 0;

	for (; rc == 0 && *names != NULL; names++) {
		char *old = xasprintf("%s/%s", from, *names);
		char *new = xasprintf("%s/%s", to, *names);

		if (renameat(o->fd, old, o->fd, new) < 0 && errno != ENOENT)
			rc = -errno;
		free(old);
		free(new);
	}
	if (rc == 0)
		rc = sync_path(o, to);
	return rc == 0 ? sync_path(o, from) : rc;
}

/* ---- Step 1 ---- */

static int copy_log(const struct opening *o)
{
	char *path = xasprintf("%s/wal", o->dir);
	DIR *wal = opendir(path);
	int rc = wal == NULL ? -errno : 0;

	free(path);
	if (wal == NULL)
		return rc;
	for (struct dirent *e; rc == 0 && (e = readdir(wal)) != NULL;) {
		if (strstr(e->d_name, ".seg") == NULL)
			continue;
		path = xasprintf("wal/%s", e->d_name);
		rc = copy_file(o, path, SCRATCH);
		free(path);
	}
	closedir(wal);
	return rc;
}

static int make_work_dirs(const struct opening *o)
{
	static const char *const folders[] = {NEW, ORIGINAL, SCRATCH,
					      SCRATCH "/wal", NULL};
	static const char *const shared[] = {"boot", "key",    "started",
					     "left", "copied", NULL};
	int rc = state_remove_tree(o, NEW);

	for (size_t i = 0; rc == 0 && folders[i] != NULL; i++)
		rc = mkdirat(o->fd, folders[i], 0700) < 0 ? -errno : 0;
	for (size_t i = 0; rc == 0 && shared[i] != NULL; i++)
		rc = copy_file(o, shared[i], ORIGINAL);
	/* The file `place` records where the log is stored, to detect a copied state.
	 * The new log never matches it, so keep the file only if the old log did not
	 * match either. */
	if (rc == 0 && state_was_moved(o))
		rc = copy_file(o, "place", NEW);
	return rc == 0 ? copy_log(o) : rc;
}

static int convert(const struct opening *o, struct state *s,
		   struct state_migration *out)
{
	char *log = xasprintf("%s/" SCRATCH, o->dir);
	char *to = xasprintf("%s/" NEW, o->dir);
	struct conversion c = {
		.from = o->dir,
		.log = log,
		.to = to,
		.ids = {.node = s->node, .old_cluster = s->cluster}};
	struct opening new = {.dir = to, .errmsg = o->errmsg};

	convert_cluster_id(&s->cluster, &c.ids.new_cluster);
	s->cluster = c.ids.new_cluster;
	int rc = convert_run(&c, o->errmsg);

	if (rc == 0) {
		new.fd = openat(o->fd, NEW, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		rc = state_write_identity(&new, s);
		close(new.fd);
	}
	out->n_keys = c.n_keys;
	out->n_members = c.n_members;
	out->has_lost_members = c.has_lost_members;
	free(log);
	free(to);
	return rc;
}

static int write_new_files(struct opening *o, struct state_migration *out)
{
	struct state s = {0};

	if (state_has(o, STATE_ORIGINAL))
		return state_refuse(o, -EEXIST,
				    "'%.300s/" STATE_ORIGINAL
				    "' is in the way; move it elsewhere",
				    o->dir);
	int rc = state_read_identity(o, &s);

	if (rc != 0)
		return rc;
	rc = make_work_dirs(o);
	if (rc != 0)
		state_refuse(o, rc,
			     "cannot make a working copy of the old Raft log "
			     "in '%.300s': %s",
			     o->dir, strerror(-rc));
	if (rc == 0)
		rc = convert(o, &s, out);
	state_remove_tree(o, rc == 0 ? SCRATCH : NEW);
	return rc;
}

/* ---- Steps 2 to 4 ---- */

static const char *const identity[] = {"identity", NULL};

static int move_original_aside(const struct opening *o)
{
	static const char *const old[] = {"wal",	"store",  "store.old",
					  "store.copy", "gossip", NULL};
	int rc = sync_path(o, NEW);

	if (rc == 0)
		rc = move_all(o, identity, ".", ORIGINAL);
	if (rc == 0 && unlinkat(o->fd, "place", 0) < 0 && errno != ENOENT)
		rc = -errno;
	/* If the old log had no entries, there is no new log. Remove `started`, or the
	 * daemon would report the log as lost. */
	if (rc == 0 && !state_has(o, NEW "/wal") &&
	    unlinkat(o->fd, "started", 0) < 0 && errno != ENOENT)
		rc = -errno;
	if (rc == 0)
		rc = move_all(o, old, ".", ORIGINAL);
	if (rc == 0 && renameat(o->fd, ORIGINAL, o->fd, STATE_ORIGINAL) < 0)
		rc = -errno;
	if (rc == 0)
		rc = sync_path(o, NEW);
	return rc == 0 ? sync_path(o, ".") : rc;
}

static int install_new_files(const struct opening *o)
{
	static const char *const new[] = {"wal", "store", "gossip", "place",
					  NULL};
	int rc = sync_path(o, ".");

	if (rc == 0 && state_has(o, ORIGINAL))
		rc = move_original_aside(o);
	if (rc == 0)
		rc = move_all(o, new, NEW, ".");
	if (rc == 0)
		rc = move_all(o, identity, NEW, ".");
	if (rc != 0)
		state_refuse(o, rc,
			     "cannot put the new files in place in '%.300s': "
			     "%s; run this command again",
			     o->dir, strerror(-rc));
	return rc;
}

static int migrate_locked(struct opening *o, struct state_migration *out)
{
	int rc = 0;

	out->was_needed = state_is_old(o);
	out->was_resumed = !state_has(o, "identity");
	if (out->was_needed && !out->was_resumed)
		rc = write_new_files(o, out);
	if (out->was_needed && rc == 0)
		rc = install_new_files(o);
	if (rc == 0)
		state_remove_tree(o, NEW);
	return rc;
}

int state_migrate(const char *dir, struct state_migration *out,
		  char errmsg[RING_ERRMSG_SIZE])
{
	const struct state_wish none = {0};
	struct opening o = {.dir = dir, .wish = &none, .errmsg = errmsg};

	*out = (struct state_migration){0};
	int rc = state_open_existing(&o);
	int lock_fd = rc == 0 ? state_take_lock(&o) : rc;

	rc = lock_fd < 0 ? lock_fd : migrate_locked(&o, out);
	if (lock_fd >= 0)
		close(lock_fd);
	if (o.fd >= 0)
		close(o.fd);
	return rc;
}
