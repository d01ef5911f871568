/* SPDX-License-Identifier: MIT */
#include "fs/output/bulk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gossip/base/util.h"

static char *path_of(const char *dir, uint64_t id, uint32_t attempt)
{
	return xasprintf("%s/%" PRIu64 ".%" PRIu32, dir, id, attempt);
}

/* Returns the descriptor or a negative errno. */
static int open_bulk(const char *dir, struct output_name name, int flags)
{
	char *path = path_of(dir, name.id, name.attempt);
	int fd = open(path, flags | O_CLOEXEC, 0600);

	if (fd < 0)
		fd = -errno;
	free(path);
	return fd;
}

int bulk_write(const char *dir, const struct output_append *a, uint64_t offset)
{
	if (offset == 0) {
		mkdir(dir, 0700);
		/* O_TRUNC would make ext4 flush the file when it is closed. */
		bulk_remove(dir, a->name);
	}
	int fd = open_bulk(dir, a->name, O_WRONLY | O_CREAT);

	if (fd < 0)
		return fd;
	/* Do not extend a file that has lost bytes. Readers would take the hole
	 * for output, whereas they recognize a short file. */
	int rc = lseek(fd, 0, SEEK_END) == (off_t)offset
			 ? write_all(fd, a->bytes, a->len)
			 : 0;

	close(fd);
	return rc;
}

int bulk_read(const char *dir, struct output_name name, uint64_t offset,
	      size_t n, struct buf *out)
{
	int fd = open_bulk(dir, name, O_RDONLY);

	if (fd < 0)
		return fd == -ENOENT ? 0 : fd;
	if (out->cap - out->len < n)
		buf_grow(out, n);
	ssize_t got = pread(fd, out->base + out->len, n, (off_t)offset);
	int rc = got < 0 ? -errno : 0;

	if (got > 0)
		out->len += (size_t)got;
	close(fd);
	return rc;
}

static uint64_t modified_ns(const struct stat *st)
{
	return (uint64_t)st->st_mtim.tv_sec * 1000000000 +
	       (uint64_t)st->st_mtim.tv_nsec;
}

/* Layout of a location, with sizes in bytes: id 8, attempt 4, offset 8, size 8, inode
 * 8, modified_ns 8, and dir with a length prefix. */
bool bulk_locate(const char *dir, struct output_name name, uint64_t offset,
		 uint64_t size, struct buf *out)
{
	char *path = path_of(dir, name.id, name.attempt);
	struct stat st;
	int rc = stat(path, &st);

	free(path);
	if (rc < 0 || (uint64_t)st.st_size != size)
		return false;
	buf_u64(out, name.id);
	buf_u32(out, name.attempt);
	buf_u64(out, offset);
	buf_u64(out, size);
	buf_u64(out, st.st_ino);
	buf_u64(out, modified_ns(&st));
	buf_string(out, dir);
	return true;
}

int bulk_open(struct bytes_in location, uint64_t *offset, uint64_t *size)
{
	struct output_name name = {.id = bytes_u64(&location)};
	struct stat st;

	name.attempt = bytes_u32(&location);
	*offset = bytes_u64(&location);
	*size = bytes_u64(&location);
	uint64_t inode = bytes_u64(&location);
	uint64_t time_ns = bytes_u64(&location);
	char *dir = buf_string_of(&location);
	int fd = location.bad || *offset >= *size
			 ? -EINVAL
			 : open_bulk(dir, name,
				     O_RDONLY | O_NOFOLLOW | O_NONBLOCK);

	free(dir);
	if (fd < 0)
		return fd;
	if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) &&
	    st.st_uid == geteuid() && st.st_ino == inode &&
	    modified_ns(&st) == time_ns && (uint64_t)st.st_size == *size)
		return fd;
	close(fd);
	return -ESTALE;
}

void bulk_rename(const char *dir, struct output_name name, uint32_t former)
{
	char *from = path_of(dir, name.id, former);
	char *to = path_of(dir, name.id, name.attempt);

	(void)rename(from, to); /* on failure, readers see a gap */
	free(to);
	free(from);
}

void bulk_remove(const char *dir, struct output_name name)
{
	char *path = path_of(dir, name.id, name.attempt);

	unlink(path);
	free(path);
}

void bulk_prune(const char *dir,
		bool (*is_known)(void *data, struct output_name name),
		void *data)
{
	DIR *d = opendir(dir);

	if (d == NULL)
		return;
	for (const struct dirent *e; (e = readdir(d)) != NULL;) {
		char *dot = NULL;
		struct output_name name = {.id = strtoull(e->d_name, &dot, 10)};

		if (dot == e->d_name || *dot != '.')
			continue;
		name.attempt = (uint32_t)strtoul(dot + 1, NULL, 10);
		if (!is_known(data, name))
			bulk_remove(dir, name);
	}
	closedir(d);
}
