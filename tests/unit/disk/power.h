/* SPDX-License-Identifier: MIT */
/* Simulates power losses for a directory tree, whichever library writes to it.
 *
 * fsync() and fdatasync() are replaced: they copy a file's contents, or a
 * directory's entries, into memory. Before each sync and each rename, power_cut()
 * builds the trees that a power loss could leave, and passes each to the test.
 * The code under test then continues undisturbed.
 *
 * Include this in one file of a single-threaded program. */
#ifndef TESTS_UNIT_DISK_POWER_H
#define TESTS_UNIT_DISK_POWER_H

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/syscall.h>

#include "gossip/base/util.h"
#include "tests/unit/scratch.h"

enum {
	POWER_INODES = 256,
	POWER_ENTRIES = 8,
	POWER_BLOCK = 4096,
	POWER_PATH_SIZE = 512,
	POWER_DEPTH = 2, /* levels of directories */
};

/* Which unsynced blocks have reached the disk. */
enum power_blocks {
	POWER_NONE,
	POWER_SOME,
	POWER_ALL
};

struct power_contents {
	char *bytes;
	size_t len;
	struct {
		char name[NAME_MAX + 1];
		struct power_inode *inode;
	} entries[POWER_ENTRIES];
	size_t n_entries;
};

struct power_inode {
	int fd; /* keeps the number from being reused */
	ino_t number;
	bool is_dir;
	struct power_contents synced;
};

static struct {
	struct power_inode inodes[POWER_INODES]; /* the first one is the top */
	size_t n_inodes;
	void (*examine)(const char *dir);
	bool is_examining;
	enum power_blocks blocks;
	uint64_t seed;
	unsigned n_cuts;
} power;

static struct power_inode *power_find(int dir_fd, const char *name)
{
	struct stat st;

	check_int(fstatat(dir_fd, name, &st, 0), 0);
	for (size_t i = 0; i < power.n_inodes; i++)
		if (power.inodes[i].number == st.st_ino)
			return &power.inodes[i];
	check(power.n_inodes < POWER_INODES, "too many files");
	power.inodes[power.n_inodes] = (struct power_inode){
		.fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC),
		.number = st.st_ino,
		.is_dir = S_ISDIR(st.st_mode)};
	return &power.inodes[power.n_inodes++];
}

static void power_read_dir(int fd, struct power_contents *out)
{
	DIR *dir = fdopendir(openat(fd, ".", O_RDONLY | O_CLOEXEC));

	check(dir != NULL, "%s", strerror(errno));
	out->n_entries = 0;
	for (const struct dirent *e = NULL; (e = readdir(dir)) != NULL;) {
		if (e->d_name[0] == '.')
			continue;
		size_t i = out->n_entries++;

		check(i < POWER_ENTRIES, "too many entries");
		memcpy(out->entries[i].name, e->d_name, strlen(e->d_name) + 1);
		out->entries[i].inode = power_find(fd, e->d_name);
	}
	closedir(dir);
}

static void power_read_file(int fd, struct power_contents *out)
{
	out->len = (size_t)lseek(fd, 0, SEEK_END);
	assert(out->len != SIZE_MAX);
	out->bytes = xrealloc(out->bytes, out->len + 1);
	check_int(pread(fd, out->bytes, out->len, 0), out->len);
}

/* ---- What a power loss leaves ---- */

static bool power_has_arrived(void)
{
	return power.blocks == POWER_SOME ? check_random(&power.seed) % 2 == 0
					  : power.blocks == POWER_ALL;
}

static void power_leave_file(const struct power_inode *file, const char *path)
{
	struct power_contents now = {0};
	int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

	check_int(write_all(fd, file->synced.bytes, file->synced.len), 0);
	power_read_file(file->fd, &now);
	for (size_t at = 0; at < now.len; at += POWER_BLOCK) {
		size_t n = least(POWER_BLOCK, now.len - at);

		if (power_has_arrived())
			check_int(pwrite(fd, now.bytes + at, n, (off_t)at), n);
	}
	if (power_has_arrived())
		check_int(ftruncate(fd, (off_t)now.len), 0);
	free(now.bytes);
	close(fd);
}

/* If bit n of levels is set, the directories at depth n keep their unsynced entries. */
static void power_leave_dir(const struct power_inode *dir, const char *path,
			    unsigned levels)
{
	struct power_contents left = dir->synced;

	if (levels & 1)
		power_read_dir(dir->fd, &left);
	check_int(mkdir(path, 0700), 0);
	for (size_t i = 0; i < left.n_entries; i++) {
		const struct power_inode *inode = left.entries[i].inode;
		char *below = xasprintf("%s/%s", path, left.entries[i].name);

		if (inode->is_dir)
			power_leave_dir(inode, below, levels >> 1);
		else
			power_leave_file(inode, below);
		free(below);
	}
}

static void power_cut(void)
{
	char path[POWER_PATH_SIZE];

	if (power.is_examining)
		return;
	power.is_examining = true;
	power.n_cuts++;
	snprintf(path, sizeof(path), "%s/left", scratch_dir);
	for (power.blocks = POWER_NONE; power.blocks <= POWER_ALL;
	     power.blocks++)
		for (unsigned levels = 0; levels < 1U << POWER_DEPTH;
		     levels++) {
			power_leave_dir(&power.inodes[0], path, levels);
			power.examine(path);
			scratch_remove(path);
		}
	power.is_examining = false;
}

/* dir must be empty. examine() may change the trees that it is given. */
static void power_init(const char *dir, void (*examine)(const char *dir),
		       uint64_t seed)
{
	power.examine = examine;
	power.seed = seed;
	power_find(AT_FDCWD, dir);
}

/* ---- Replacements for the C library ---- */

int fsync(int fd)
{
	char path[POWER_PATH_SIZE];

	if (power.is_examining)
		return 0;
	power_cut();
	snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
	struct power_inode *inode = power_find(AT_FDCWD, path);

	if (inode->is_dir)
		power_read_dir(inode->fd, &inode->synced);
	else
		power_read_file(inode->fd, &inode->synced);
	return 0;
}

int fdatasync(int fd)
{
	return fsync(fd);
}

int rename(const char *from, const char *to)
{
	power_cut();
	return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

#endif
