/* SPDX-License-Identifier: MIT */
/* Replaces a damaged log with the intact entries after the damage, which wal_read.c has
 * found:
 *
 *   1  write the intact entries into one new segment, under a temporary name
 *   2  write its header, which restarts the log; flush it, and rename it
 *   3  move all earlier segments into WAL_DAMAGED_DIR, the oldest first
 *
 * The last old segment is deliberately not marked as closed. So until step 3 is
 * complete, the log still counts as damaged, and the next start salvages it again. */
#include "ring/disk/wal_impl.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define TEMPORARY "large" /* wal_open() deletes a leftover of this name */

static size_t segment_size(const struct wal *w, const struct wal_found *f)
{
	size_t bytes = WAL_BLOCK + WAL_CLOSE;

	for (size_t i = 0; i < f->n_entries; i++)
		bytes += wal_batch_bytes(wal_entry_bytes(&f->entry[i]));
	bytes += -bytes % WAL_BLOCK;
	return bytes > w->segment_bytes ? bytes : w->segment_bytes;
}

static int write_segment(struct wal *w, const struct wal_found *f,
			 uint64_t number)
{
	const uint64_t before_first = w->last - f->n_entries;
	const uint64_t first_seq = w->seq;

	w->now = (struct wal_segment){.number = number,
				      .bytes = segment_size(w, f)};
	w->offset = WAL_BLOCK;
	int rc = wal_file_make(w->dirfd, TEMPORARY, w->now.bytes, &w->fd);

	for (size_t i = 0; rc == 0 && i < f->n_entries; i++) {
		/* Mark the earlier batches as synced. The whole file is synced before
		 * it is renamed, so none of them can be torn. */
		w->flushed = w->seq - 1;
		rc = wal_append(w, &f->entry[i], 1);
	}
	if (rc != 0)
		return rc;
	w->last = before_first;
	w->restarting = true;
	return wal_begin_segment(w, w->fd, TEMPORARY, &w->now, first_seq);
}

static int move_segment(int from, int to, uint64_t number)
{
	char name[WAL_NAME_SIZE];

	wal_file_name(name, number);
	if (renameat(from, name, to, name) != 0)
		return -errno;
	return wal_file_flush_dir(from);
}

int wal_rewrite(const struct wal_opening *o)
{
	static const char aside[] = "../" WAL_DAMAGED_DIR;
	struct wal *w = o->w;

	if (mkdirat(w->dirfd, aside, 0700) != 0 && errno != EEXIST)
		return -errno;
	int to = openat(w->dirfd, aside, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (to < 0)
		return -errno;
	unlinkat(w->dirfd, "spare", 0); /* makes room on a full disk */
	int rc = write_segment(w, o->found, o->number[o->n - 1] + 1);

	for (size_t i = 0; rc == 0 && i < o->n; i++)
		rc = move_segment(w->dirfd, to, o->number[i]);
	close(to);
	return rc;
}

int wal_write_correction(int dirfd, const struct wal_correction *c)
{
	char name[WAL_NAME_SIZE];

	wal_file_name(name, c->segment);
	int fd = openat(dirfd, name, O_WRONLY | O_CLOEXEC);

	if (fd < 0)
		return -errno;
	int rc = wal_file_write(fd, &c->byte, 1, c->offset);

	if (rc == 0)
		rc = wal_file_flush(fd);
	close(fd);
	return rc;
}
