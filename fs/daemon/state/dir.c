/* SPDX-License-Identifier: MIT */
/* The state directory: it is made if it is missing, must be ours alone, and is
 * locked. */
#include "fs/daemon/state/state_impl.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/daemon/state/launch.h"
#include "gossip/base/util.h"

#define LOCK_MS	     1000
#define LOCK_STEP_MS 10
#define SIGNAL_MS    300 /* for a daemon to handle a signal that was just sent */
#define STOP_MS	     60000

static int sync_parent(int dir_fd)
{
	int fd = openat(dir_fd, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	/* A parent that we may not read was not made by us, and need not be
	 * synced. */
	if (fd < 0)
		return errno == EACCES ? 0 : -errno;
	int rc = fsync(fd) < 0 && errno != EINVAL ? -errno : 0;
	close(fd);
	return rc;
}

/* Make dir and its parents, like mkdir -p. Each one is on disk before the next
 * is made. */
static int make_dir(const char *dir)
{
	if (mkdir(dir, 0700) == 0 || errno == EEXIST)
		return 0;
	if (errno != ENOENT)
		return -errno;
	char *parent = xstrdup(dir), *slash = strrchr(parent, '/');
	int rc = -ENOENT;
	if (slash != NULL && slash != parent) {
		*slash = '\0';
		rc = make_dir(parent);
	}
	int fd =
		rc == 0 ? open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
	if (fd >= 0) {
		rc = sync_parent(fd);
		close(fd);
	}
	free(parent);
	if (rc == 0 && mkdir(dir, 0700) < 0 && errno != EEXIST)
		rc = -errno;
	return rc;
}

/* Refuse a directory that another user owns or may write to: that user could
 * replace files by links, and read the cluster's key. Root is trusted. */
int state_check_owner(const struct opening *o)
{
	struct stat st;

	if (fstat(o->fd, &st) < 0)
		return state_refuse(o, -errno, "'%.300s': %s", o->dir,
				    strerror(errno));
	if (st.st_uid != geteuid() && st.st_uid != 0)
		return state_refuse(
			o, -EPERM,
			"'%.300s' belongs to another user, %u, who could "
			"read and change the state; run this as that user, or "
			"use --state DIR; use chown only if that user no "
			"longer runs the node",
			o->dir, (unsigned)st.st_uid);
	if ((st.st_mode & S_IWOTH) != 0)
		return state_refuse(
			o, -EPERM,
			"everybody may write to '%.300s', and so change "
			"the state; use --state DIR, or: chmod o-w DIR",
			o->dir);
	return 0;
}

int state_open_dir(struct opening *o)
{
	int rc = make_dir(o->dir);

	if (rc == 0) {
		o->fd = open(o->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		rc = o->fd < 0 ? -errno : sync_parent(o->fd);
	}
	if (rc == -ENOTDIR)
		return state_refuse(o, rc,
				    "'%.300s' is not a directory, or its path "
				    "leads through a file; use --state DIR",
				    o->dir);
	if (rc == -EACCES || rc == -EPERM)
		return state_refuse(
			o, rc,
			"no permission to keep the state in '%.300s'; "
			"use --state DIR",
			o->dir);
	if (rc < 0)
		return state_refuse(o, rc,
				    "cannot keep the state in '%.300s': %s",
				    o->dir, strerror(-rc));
	if (faccessat(o->fd, ".", W_OK | X_OK, AT_EACCESS) < 0)
		return state_refuse(
			o, -errno,
			"'%.300s' cannot be written to: %s; use --state "
			"DIR",
			o->dir, strerror(errno));
	return state_check_owner(o);
}

bool state_has(const struct opening *o, const char *name)
{
	return state_first_of(o->fd, (const char *const[]){name, NULL}) != NULL;
}

int state_open_existing(struct opening *o)
{
	o->fd = open(o->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (o->fd < 0)
		return state_refuse(o, -errno, "'%.300s': %s", o->dir,
				    strerror(errno));
	int rc = state_check_owner(o);
	if (rc == 0 && !state_is_old(o) &&
	    faccessat(o->fd, "identity", F_OK, AT_EACCESS) < 0)
		rc = state_refuse(o, -errno,
				  "'%.300s' is not the state of a node: its "
				  "file 'identity': %s",
				  o->dir, strerror(errno));
	return rc;
}

bool state_is_old(const struct opening *o)
{
	if (!state_has(o, "identity"))
		return state_has(o, STATE_MIGRATING);
	if (state_has(o, "store"))
		return state_has(o, "store/data.mdb") &&
		       !state_has(o, "store/keys.db");
	return state_has(o, "store.old/data.mdb");
}

int state_refuse_old(const struct opening *o)
{
	if (!state_is_old(o))
		return 0;
	return state_refuse(
		o, -EUCLEAN,
		"the state in '%.160s' %s; it was not changed. Stop "
		"all nodes, and run on each: ringfs migrate --state "
		"%.160s",
		o->dir,
		state_has(o, "identity")
			? "was written by a ringfs before 1.0.0"
			: "is only half converted",
		o->dir);
}

static int remove_one(const char *path, const struct stat *st, int type,
		      struct FTW *walk)
{
	(void)st;
	(void)type;
	(void)walk;
	return remove(path);
}

int state_remove_tree(const struct opening *o, const char *name)
{
	char *path = xasprintf("%s/%s", o->dir, name);
	int rc = nftw(path, remove_one, 8, FTW_DEPTH | FTW_PHYS) == 0 ||
				 errno == ENOENT
			 ? 0
			 : -errno;

	free(path);
	return rc;
}

static int refuse_locked(const struct opening *o, int lock_fd)
{
	char text[24] = "";
	ssize_t n = pread(lock_fd, text, sizeof(text) - 1, 0);
	long pid = n > 0 ? strtol(text, NULL, 10) : 0;

	if (pid <= 0)
		return state_refuse(
			o, -EBUSY,
			"the state in '%.300s' is in use by another "
			"ringfs; stop it, or use --state DIR",
			o->dir);
	return state_refuse(
		o, -EBUSY,
		"the state in '%.300s' is in use by another ringfs, "
		"process %ld; stop it, or use --state DIR",
		o->dir, pid);
}

/* Try for a while: a daemon that was killed just now keeps the lock until its
 * last thread has ended. */
static bool get_lock(int fd, int type)
{
	for (int ms = 0; flock(fd, type | LOCK_NB) < 0; ms += LOCK_STEP_MS) {
		if (errno != EWOULDBLOCK || ms >= LOCK_MS)
			return false;
		poll(NULL, 0, LOCK_STEP_MS);
	}
	return true;
}

int state_take_lock(const struct opening *o)
{
	char text[24];

	if (o->wish->lock_fd > 0) /* its text names this process */
		return o->wish->lock_fd;
	int fd = openat(o->fd, "lock",
			O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	int rc;

	if (fd < 0)
		return state_refuse_file(o, -errno, "lock");
	if (!get_lock(fd, LOCK_EX)) {
		rc = errno == EWOULDBLOCK
			     ? refuse_locked(o, fd)
			     : state_refuse_file(o, -errno, "lock");
		goto err_fd;
	}
	int n = snprintf(text, sizeof(text), "%ld\n", (long)getpid());
	if (ftruncate(fd, 0) < 0 || pwrite(fd, text, (size_t)n, 0) != n) {
		rc = state_refuse_file(o, errno != 0 ? -errno : -EIO, "lock");
		goto err_fd;
	}
	return fd;

err_fd:
	close(fd);
	return rc;
}

static const struct flock stop_mark = {.l_type = F_WRLCK,
				       .l_start = 1,
				       .l_len = 1};

/* Without the mark, the next daemon is refused, and can be started again. */
void state_mark_stopping(const struct state *s)
{
	(void)fcntl(s->lock_fd, F_OFD_SETLK, &stop_mark);
}

/* Compare the range, because NFS shows a flock as a lock of the whole file. */
static bool is_stopping(int lock_fd)
{
	struct flock found = stop_mark;

	return fcntl(lock_fd, F_OFD_GETLK, &found) == 0 &&
	       found.l_type != F_UNLCK && found.l_start == stop_mark.l_start;
}

void state_await_stop(const char *dir)
{
	char *path = xasprintf("%s/lock", dir);
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
	int limit_ms = SIGNAL_MS;

	free(path);
	if (fd < 0)
		return;
	for (int ms = 0; ms < limit_ms && flock(fd, LOCK_SH | LOCK_NB) < 0;
	     ms += LOCK_STEP_MS) {
		if (is_stopping(fd))
			limit_ms = STOP_MS;
		poll(NULL, 0, LOCK_STEP_MS);
	}
	close(fd);
}

static void guard_dir(const struct opening *o, const char *name,
		      struct state *s)
{
	int fd = openat(o->fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0)
		return;
	/* A node must also start on a file system that cannot lock directories. */
	get_lock(fd, LOCK_SH);
	s->guard_fds[s->n_guard_fds++] = fd;
}

void state_guard(const struct opening *o, struct state *s)
{
	guard_dir(o, ".", s);
	if (launch_is_by_up(o->dir)) /* which has more files beside the state */
		guard_dir(o, "..", s);
}
