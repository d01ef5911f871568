/* SPDX-License-Identifier: MIT */
#include "fs/ended/files.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "gossip/base/duration.h"
#include "gossip/base/mem.h"

#define FILE_BYTES_MAX (32u << 20)
/* ended.c checks the age once an hour, so this leaves an hour to spare. */
#define AGE_MAX_US ((7 * DAY_MS - HOUR_MS) * 1000)
#define READ_BYTES ((size_t)4 * ENDED_BLOCK_BYTES_MAX)
#define OPEN_FLAGS (O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK)

void ended_files_init(struct ended_files *f, const char *dir)
{
	*f = (struct ended_files){.dir = xstrdup(dir),
				  .current = xasprintf("%s/ended", dir),
				  .old = xasprintf("%s/ended.old", dir),
				  .number = 1};
}

void ended_files_finish(struct ended_files *f)
{
	free(f->dir);
	free(f->current);
	free(f->old);
}

static uint64_t size_of(const char *path)
{
	struct stat st;

	return lstat(path, &st) == 0 ? (uint64_t)st.st_size : 0;
}

/* ---- Reading ---- */

/* Like ended_files_read(), for one file. */
static bool read_blocks(const char *path, uint64_t *offset, uint64_t end,
			bool (*visit)(void *data, const struct ended_block *b),
			void *data)
{
	int fd = open(path, O_RDONLY | OPEN_FLAGS);

	if (fd < 0)
		return true;
	uint8_t *bytes = xmalloc(READ_BYTES);
	bool wants_more = true;

	for (bool is_last = false; wants_more && !is_last && *offset < end;) {
		ssize_t n = pread(fd, bytes, least(READ_BYTES, end - *offset),
				  (off_t)*offset);

		if (n <= 0)
			break;
		struct bytes_in in = bytes_in_of(bytes, (size_t)n);
		struct ended_block block;

		is_last = (size_t)n < READ_BYTES;
		while (wants_more && ended_get_block(&in, is_last, &block))
			wants_more = visit(data, &block);
		*offset += (size_t)n - bytes_left(&in);
	}
	free(bytes);
	close(fd);
	return wants_more;
}

struct ended_place ended_files_end(const struct ended_files *f)
{
	return (struct ended_place){f->number, size_of(f->current)};
}

bool ended_files_read(const struct ended_files *f, struct ended_place *at,
		      struct ended_place end,
		      bool (*visit)(void *data, const struct ended_block *b),
		      void *data)
{
	if (at->number < f->number - 1)
		*at = (struct ended_place){f->number - 1, 0};
	for (; at->number <= end.number;
	     *at = (struct ended_place){at->number + 1, 0})
		if (!read_blocks(at->number == f->number ? f->current : f->old,
				 &at->offset,
				 at->number == end.number ? end.offset
							  : FILE_BYTES_MAX,
				 visit, data))
			return false;
	return true;
}

bool ended_files_rewind(const struct ended_files *f, struct ended_place *at,
			uint64_t n_bytes,
			bool (*visit)(void *data, const struct ended_block *b),
			void *data)
{
	if (at->offset == 0 && at->number == f->number)
		*at = (struct ended_place){f->number - 1, size_of(f->old)};
	if (at->offset == 0 || at->number < f->number - 1)
		return false;
	uint64_t end = at->offset + ENDED_BLOCK_BYTES_MAX;

	at->offset -= least(at->offset, n_bytes);
	read_blocks(at->number == f->number ? f->current : f->old,
		    &(uint64_t){at->offset}, end, visit, data);
	return true;
}

static bool keep_last(void *data, const struct ended_block *b)
{
	struct ended_block *out = data;

	*out = *b;
	out->ends = (struct bytes_in){0};
	return true;
}

static bool keep_first(void *data, const struct ended_block *b)
{
	return !keep_last(data, b);
}

/* A start waits for this, so try the tail of the file first. */
static bool find_last(const char *path, struct ended_block *out)
{
	struct ended_block last = {0};
	uint64_t size = least(size_of(path), FILE_BYTES_MAX);
	uint64_t tail = size - least(size, READ_BYTES), start = 0;

	read_blocks(path, &tail, size, keep_last, &last);
	if (last.serial == 0)
		read_blocks(path, &start, size, keep_last, &last);
	if (last.serial != 0)
		*out = last;
	return last.serial != 0;
}

void ended_files_last(const struct ended_files *f, struct ended_block *out)
{
	if (!find_last(f->current, out))
		find_last(f->old, out);
}

/* ---- Writing ---- */

static int rotate(struct ended_files *f)
{
	if (rename(f->current, f->old) != 0)
		return -errno;
	f->number++;
	return 0;
}

static bool begins_before(const char *path, uint64_t time_us)
{
	struct ended_block first = {0};
	uint64_t offset = 0;

	read_blocks(path, &offset, FILE_BYTES_MAX, keep_first, &first);
	return first.serial != 0 && first.written_us < time_us;
}

void ended_files_expire(struct ended_files *f, uint64_t now_us)
{
	if (begins_before(f->current, now_us - least(now_us, AGE_MAX_US / 2)))
		rotate(f);
	if (begins_before(f->old, now_us - least(now_us, AGE_MAX_US)))
		unlink(f->old);
}

static bool is_disk_low(const struct ended_files *f, size_t n_bytes)
{
	struct statvfs st;

	return statvfs(f->dir, &st) == 0 && st.f_blocks != 0 &&
	       (uint64_t)st.f_bavail * st.f_frsize <
		       RING_DISK_LOW_BYTES + n_bytes;
}

int ended_files_append(struct ended_files *f, const struct buf *blocks)
{
	if (is_disk_low(f, blocks->len))
		return -ENOSPC;
	int rc = size_of(f->current) + blocks->len > FILE_BYTES_MAX ? rotate(f)
								    : 0;

	if (rc != 0)
		return rc;
	int fd = open(f->current, O_WRONLY | O_APPEND | O_CREAT | OPEN_FLAGS,
		      0600);

	if (fd < 0)
		return -errno;
	rc = write_all(fd, (const char *)blocks->base, blocks->len);
	close(fd);
	return rc;
}
