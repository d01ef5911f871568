/* SPDX-License-Identifier: MIT */
/* The store's folders:
 *
 *   dir/store       the store
 *   dir/store.new   a store that is being created, empty
 *   dir/store.copy  one that is being received; after a swap, the old one
 *   dir/store.old   the old one, where the file system cannot exchange two
 *                   names in one step */
#include "ring/disk/store_impl.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gossip/base/fd.h"

#define ASIDE_MAX 1000

int store_dir_flush(const char *path)
{
	int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0)
		return -errno;
	int rc = fsync(fd) != 0 ? -errno : 0;
	close(fd);
	return rc;
}

void store_dir_remove(const char *path)
{
	static const char *const names[] = {"/" STORE_FILE,
					    "/" STORE_FILE "-wal",
					    "/" STORE_FILE "-shm", ""};
	char name[STORE_PATH_SIZE];

	for (size_t i = 0; i < 4; i++) {
		snprintf(name, sizeof(name), "%s%s", path, names[i]);
		remove(name);
	}
}

static void name_in(char out[STORE_PATH_SIZE], const char *dir,
		    const char *name)
{
	snprintf(out, STORE_PATH_SIZE, "%s/%s", dir, name);
}

unsigned store_files(const char *dir)
{
	static const char *const names[] = {"store/" STORE_FILE,
					    "store/" STORE_FILE "-wal"};
	char path[STORE_PATH_SIZE];
	unsigned files = 0;

	for (size_t i = 0; i < 2; i++) {
		name_in(path, dir, names[i]);
		if (access(path, F_OK) == 0 || errno != ENOENT)
			files |= 1U << i;
	}
	return files;
}

void store_remove(const char *dir)
{
	char store[STORE_PATH_SIZE];

	name_in(store, dir, "store");
	store_dir_remove(store);
}

void store_dir_tidy(const char *dir)
{
	char store[STORE_PATH_SIZE], copy[STORE_PATH_SIZE],
		old[STORE_PATH_SIZE];

	name_in(store, dir, "store");
	name_in(copy, dir, "store.copy");
	name_in(old, dir, "store.old");
	if (access(store, F_OK) != 0 && errno == ENOENT)
		rename(old, store); /* a crash came between the two renames */
	store_dir_remove(copy);
	store_dir_remove(old);
}

struct swap_paths {
	char store[STORE_PATH_SIZE], copy[STORE_PATH_SIZE],
		old[STORE_PATH_SIZE];
};

/* Rename, and on success set *step to next. */
static int take_step(const char *from, const char *to, enum store_step *step,
		     enum store_step next)
{
	if (rename(from, to) != 0)
		return -errno;
	*step = next;
	return 0;
}

static int exchange(const struct swap_paths *p, enum store_step *step,
		    enum store_step next)
{
	if (renameat2(AT_FDCWD, p->copy, AT_FDCWD, p->store, RENAME_EXCHANGE) !=
	    0)
		return -errno;
	*step = next;
	return 0;
}

/* Put the copy in the store's place; in one step, if the file system can. */
static int replace(const struct swap_paths *p, enum store_step *step)
{
	int rc = exchange(p, step, STORE_EXCHANGED);

	if (rc != -EINVAL && rc != -ENOSYS)
		return rc;
	rc = take_step(p->store, p->old, step, STORE_SET_ASIDE);
	return rc == 0 ? take_step(p->copy, p->store, step, STORE_REPLACED)
		       : rc;
}

static int undo(const struct swap_paths *p, enum store_step *step)
{
	int rc = 0;

	if (*step == STORE_EXCHANGED)
		rc = exchange(p, step, STORE_IN_PLACE);
	if (*step == STORE_REPLACED)
		rc = take_step(p->store, p->copy, step, STORE_SET_ASIDE);
	if (*step == STORE_SET_ASIDE)
		rc = take_step(p->old, p->store, step, STORE_IN_PLACE);
	return rc;
}

/* A repeated flush may report success for what it has lost, so each attempt makes its
 * own renames. It first undoes those for which the last attempt had no room. */
int store_dir_swap(const char *dir, enum store_step *step)
{
	struct swap_paths p;

	name_in(p.store, dir, "store");
	name_in(p.copy, dir, "store.copy");
	name_in(p.old, dir, "store.old");
	int rc = undo(&p, step);

	if (rc == 0)
		rc = replace(&p, step);
	if (rc == 0)
		rc = store_dir_flush(dir);
	if (rc == -ENOSPC || rc == -EDQUOT) {
		(void)undo(&p, step);
		return -ENOSPC;
	}
	if (rc != 0)
		return rc;
	*step = STORE_IN_PLACE;
	store_dir_remove(p.copy);
	store_dir_remove(p.old);
	return 0;
}

int store_dir_set_aside(const char *dir)
{
	char store[STORE_PATH_SIZE], aside[STORE_PATH_SIZE - 8],
		to[STORE_PATH_SIZE];
	int n = 0, rc = -EEXIST;

	while (rc == -EEXIST && n < ASIDE_MAX) {
		snprintf(aside, sizeof(aside), "%s/damaged-%d", dir, ++n);
		rc = mkdir(aside, 0700) != 0 ? -errno : store_dir_flush(dir);
	}
	name_in(store, dir, "store");
	name_in(to, aside, "store");
	if (rc == 0)
		rc = rename(store, to) != 0 ? -errno : store_dir_flush(aside);
	if (rc == 0)
		rc = store_dir_flush(dir);
	return rc == 0 ? n : rc;
}

static void close_if_same(int fd, const void *data)
{
	const struct stat *file = data;
	struct stat st;

	if (fstat(fd, &st) == 0 && st.st_dev == file->st_dev &&
	    st.st_ino == file->st_ino)
		close(fd);
}

void store_leave(const struct store *s)
{
	static const char *const names[] = {STORE_FILE, STORE_FILE "-wal"};
	char name[STORE_PATH_SIZE];
	struct stat st;

	for (size_t i = 0; i < 2; i++) {
		name_in(name, s->path, names[i]);
		if (stat(name, &st) == 0)
			fd_each(close_if_same, &st);
	}
}
