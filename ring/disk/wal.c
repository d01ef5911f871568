/* SPDX-License-Identifier: MIT */
/* Appending: batches go into the current segment; when it is full, a new one is
 * begun.
 *
 * A new segment is begun in the following order. A crash between any two steps
 * leaves a log that can be opened.
 *   1  flush what was appended
 *   2  take a file of zeros: the spare, or one that is made now
 *   3  write its header, flush it, rename it to its number, flush the folder
 *   4  write the closing batch into the previous segment, and flush it
 *   5  append batches to the new segment
 * After step 3 the new segment is blank and the previous one is not closed:
 * wal_open removes the new one. From step 4 on the previous segment says that
 * another one follows, so a missing file is noticed even if it was the newest.
 *
 * A restart changes segments in the same way. The new header says that the
 * entries before it no longer count, which takes effect with step 4. Then the
 * old segments are removed.
 *
 * After a failed write or flush it is unknown what is on disk: the kernel may
 * have dropped the pages, and report success the next time. From then on the
 * log refuses everything.
 *
 * The exception is a full disk, because on a copy-on-write file system every
 * step needs space. The repeated call then writes again all that was not flushed,
 * so no flush is trusted for data that was written before a failed one. */
#include "ring/disk/wal_impl.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gossip/base/mem.h"
#include "gossip/base/util.h"

#define BATCH_KEEP (1u << 20) /* a larger buffer is released after use */

/* Make the log refuse everything from now on, unless the disk is only full. */
static int lose(struct wal *w, int rc)
{
	w->failed |= rc != -ENOSPC;
	return rc;
}

static void empty_buffer(struct buf *b)
{
	if (b->cap > BATCH_KEEP) {
		free(b->base);
		*b = (struct buf){0};
	}
	b->len = 0;
}

void wal_moved(struct wal *w)
{
	size_t used = w->offset + WAL_CLOSE;

	atomic_store(&w->left, used < w->now.bytes ? w->now.bytes - used : 0);
}

/* A file that was removed takes writes and flushes, but no start finds them.
 * Asking for its times would make the kernel update them at each write. */
static bool is_removed(int fd)
{
	struct statx st;

	return statx(fd, "", AT_EMPTY_PATH, STATX_NLINK, &st) == 0 &&
	       (st.stx_mask & STATX_NLINK) != 0 && st.stx_nlink == 0;
}

int wal_sync(struct wal *w)
{
	if (w->failed)
		return -EIO;
	if (w->flushed == w->seq - 1)
		return 0;
	int rc = 0;

	if (w->must_rewrite)
		rc = wal_file_write(w->fd, w->unflushed.base, w->unflushed.len,
				    w->offset - w->unflushed.len);
	if (rc == 0)
		rc = wal_file_flush(w->fd);
	if (rc == 0 && is_removed(w->fd))
		rc = -ENOENT;
	w->must_rewrite = rc != 0;
	if (rc != 0)
		return lose(w, rc);
	empty_buffer(&w->unflushed);
	w->flushed = w->seq - 1;
	witness_note(&w->witness, w->flushed);
	return 0;
}

bool wal_has_lost_segment(struct wal *w)
{
	char name[WAL_NAME_SIZE];
	bool has_lost = false;

	/* A flush must not wait for the store's worker. The next one checks. */
	if (pthread_mutex_trylock(&w->lock) != 0)
		return false;
	for (size_t i = 0; i < w->n_old && !has_lost; i++) {
		wal_file_name(name, w->old[i].number);
		has_lost = faccessat(w->dirfd, name, F_OK, 0) != 0 &&
			   errno == ENOENT;
	}
	pthread_mutex_unlock(&w->lock);
	return has_lost;
}

/* Complete the batch in w->batch; write_batch() writes it, with one call. */
static void seal_batch(struct wal *w, uint32_t count)
{
	struct wal_batch b = {
		.seq = w->seq,
		.count = count,
		.lag = (uint32_t)(w->seq - 1 - w->flushed),
	};

	wal_batch_end(&w->batch, &b, w->server);
}

static int write_batch(struct wal *w)
{
	static const uint8_t zeros[WAL_ALIGN];
	size_t n = w->batch.len, padding = -n % WAL_ALIGN;
	int rc = wal_file_write(w->fd, w->batch.base, n, w->offset);

	if (rc == 0) {
		buf_put(&w->unflushed, w->batch.base, n);
		buf_put(&w->unflushed, zeros, padding);
	}
	empty_buffer(&w->batch);
	if (rc != 0)
		return lose(w, rc);
	w->offset += n + padding;
	assert(w->offset <= w->now.bytes);
	wal_moved(w);
	w->seq++;
	return 0;
}

/* Get the lowest index that is still on disk. The caller holds the lock. */
static uint64_t lowest(const struct wal *w)
{
	uint64_t low = w->now.lowest;

	for (size_t i = 0; i < w->n_old; i++)
		if (w->old[i].lowest < low)
			low = w->old[i].lowest;
	return low <= w->last ? low : w->last + 1;
}

static void drop_spare(struct wal *w)
{
	close(w->spare_fd);
	w->spare_fd = -1;
	atomic_store(&w->spare_bytes, 0);
	atomic_fetch_sub(&w->bytes, w->segment_bytes);
}

/* The folder's flush has found the disk full. Give the file fd its name back, so that the
 * next attempt has a change to flush. If there is no room for that either, the next
 * attempt replaces the file. */
static int undo_rename(struct wal *w, int fd, const char *numbered,
		       const char *name)
{
	if (renameat(w->dirfd, numbered, w->dirfd, name) == 0)
		return -ENOSPC;
	if (wal_file_error() != -ENOSPC)
		return -EIO;
	if (fd == w->spare_fd)
		drop_spare(w);
	return -ENOSPC;
}

int wal_begin_segment(struct wal *w, int fd, const char *name,
		      const struct wal_segment *s, uint64_t seq)
{
	struct wal_head h = {
		.cluster = w->cluster,
		.node = w->node,
		.server = w->server,
		.number = s->number,
		.bytes = s->bytes,
		.first = w->restarting ? w->last + 1 : lowest(w),
		.last = w->last,
		.term = w->term,
		.vote = w->vote,
		.seq = seq,
		.generation = w->generation,
		.restart = w->restarting,
	};
	char numbered[WAL_NAME_SIZE];
	struct buf block = {0};

	wal_head_encode(&h, &block);
	int rc = wal_file_write(fd, block.base, block.len, 0);
	free(block.base);
	if (rc == 0)
		rc = wal_file_flush(fd);
	if (rc != 0)
		return rc;
	wal_file_name(numbered, s->number);
	if (renameat(w->dirfd, name, w->dirfd, numbered) != 0)
		return wal_file_error();
	rc = wal_file_flush_dir(w->dirfd);
	w->may_have_blank = rc != 0;
	return rc == -ENOSPC ? undo_rename(w, fd, numbered, name) : rc;
}

static int make_spare(struct wal *w)
{
	if (w->spare_fd >= 0)
		return 0;
	int rc = wal_file_make(w->dirfd, "spare", w->segment_bytes,
			       &w->spare_fd);
	if (rc != 0)
		return rc;
	atomic_store(&w->spare_bytes, w->segment_bytes);
	atomic_fetch_add(&w->bytes, w->segment_bytes);
	return 0;
}

/* Step 4: close the current segment. */
static int close_segment(struct wal *w)
{
	if (!w->is_closed) {
		wal_batch_begin(&w->batch);
		wal_put_closed(&w->batch, w->next.number);
		seal_batch(w, 1);
		int rc = write_batch(w);
		if (rc != 0)
			return rc;
		w->is_closed = true;
	}
	return wal_sync(w);
}

/* Step 3: make the file called name the next segment. Takes fd on success. */
static int begin_next(struct wal *w, const char *name, int fd, size_t bytes)
{
	struct wal_segment s = {
		.number = w->now.number + 1,
		.bytes = bytes,
		.lowest = UINT64_MAX,
	};
	int rc = wal_begin_segment(w, fd, name, &s, w->seq + 1);

	if (rc != 0)
		return lose(w, rc);
	w->next = s;
	w->next_fd = fd;
	w->next_restarts = w->restarting;
	return 0;
}

static bool has_next(const struct wal *w)
{
	return w->next.number != 0;
}

/* Steps 4 and 5: continue in the next segment. */
static int enter_next(struct wal *w)
{
	int rc = close_segment(w);

	if (rc != 0)
		return rc;
	w->old = xrealloc(w->old, (w->n_old + 1) * sizeof(*w->old));
	w->old[w->n_old++] = w->now;
	close(w->fd);
	w->fd = w->next_fd;
	w->now = w->next;
	w->next = (struct wal_segment){0};
	w->is_closed = false;
	w->offset = WAL_BLOCK;
	wal_moved(w);
	return 0;
}

static int begin_spare(struct wal *w)
{
	int rc = make_spare(w);

	if (rc != 0)
		return lose(w, rc);
	rc = begin_next(w, "spare", w->spare_fd, w->segment_bytes);
	if (rc != 0)
		return rc;
	w->spare_fd = -1;
	atomic_store(&w->spare_bytes, 0);
	return 0;
}

/* Begin a segment for one batch that does not fit into a segment of the usual
 * size. */
static int begin_large(struct wal *w, size_t batch)
{
	size_t bytes = WAL_BLOCK + batch + WAL_CLOSE + WAL_BLOCK - 1;
	int fd;

	bytes -= bytes % WAL_BLOCK;
	int rc = wal_file_make(w->dirfd, "large", bytes, &fd);
	if (rc != 0)
		return lose(w, rc);
	rc = begin_next(w, "large", fd, bytes);
	if (rc != 0) {
		close(fd);
		/* It may have been renamed to its number. */
		unlinkat(w->dirfd, "large", 0);
		return rc;
	}
	atomic_fetch_add(&w->bytes, bytes);
	return 0;
}

/* Steps 2 to 5, for a batch of this size. If a full disk has interrupted step 4,
 * continue there. The caller holds the lock. */
static int change_segment(struct wal *w, size_t batch)
{
	int rc = 0;

	if (!has_next(w))
		rc = batch <= w->segment_bytes - WAL_BLOCK - WAL_CLOSE
			     ? begin_spare(w)
			     : begin_large(w, batch);
	return rc == 0 ? enter_next(w) : rc;
}

/* The header of the next segment says where this one ends. */
static bool fits(const struct wal *w, size_t batch)
{
	return !has_next(w) && !w->may_have_blank &&
	       batch <= w->now.bytes - w->offset - WAL_CLOSE;
}

/* Make room for a batch of this size. */
static int reserve(struct wal *w, size_t batch)
{
	if (fits(w, batch))
		return 0;
	int rc = wal_sync(w);
	if (rc != 0)
		return rc;
	pthread_mutex_lock(&w->lock);
	/* The first segment may have been begun for a smaller batch. */
	while (rc == 0 && !fits(w, batch))
		rc = change_segment(w, batch);
	pthread_mutex_unlock(&w->lock);
	return rc;
}

static int remove_oldest(struct wal *w)
{
	char name[WAL_NAME_SIZE];

	wal_file_name(name, w->old[0].number);
	/* Flush the folder each time: after a crash there must be no gap in the
	 * sequence of numbers. */
	if (unlinkat(w->dirfd, name, 0) != 0 && errno != ENOENT)
		return -EIO;
	if (wal_file_flush_dir(w->dirfd) != 0)
		return -EIO;
	atomic_fetch_sub(&w->bytes, w->old[0].bytes);
	w->n_old--;
	memmove(w->old, w->old + 1, w->n_old * sizeof(*w->old));
	return 0;
}

/* The caller holds the lock. */
static int restart(struct wal *w, uint64_t first)
{
	uint64_t last = w->last, low = w->now.lowest;

	w->last = first - 1;
	w->now.lowest = UINT64_MAX; /* no entry counts any more */
	w->restarting = true;
	int rc = change_segment(w, 0);

	w->restarting = false;
	if (rc != 0) {
		w->last = last;
		w->now.lowest = low;
	}
	/* wal_trim() removes what cannot be removed now. */
	for (size_t i = 0; rc == 0 && i < w->n_old; i++) {
		w->old[i].lowest = UINT64_MAX;
		w->old[i].highest = 0;
	}
	while (rc == 0 && w->n_old > 0 && remove_oldest(w) == 0)
		;
	return rc;
}

int wal_restart(struct wal *w, uint64_t first)
{
	assert(first > 0);
	int rc = wal_sync(w);

	if (rc != 0)
		return rc;
	pthread_mutex_lock(&w->lock);
	if (has_next(w) && !w->next_restarts)
		rc = enter_next(w);
	if (rc == 0)
		rc = restart(w, first);
	pthread_mutex_unlock(&w->lock);
	return rc;
}

static void note_indexes(struct wal *w, const struct wal_entry *e, size_t n)
{
	if (e[0].index < w->now.lowest)
		w->now.lowest = e[0].index;
	w->last = e[n - 1].index;
	if (w->last > w->now.highest)
		w->now.highest = w->last;
}

int wal_append(struct wal *w, const struct wal_entry *entries, size_t n)
{
	size_t records = 0;

	assert(n > 0 && n <= UINT32_MAX && entries[0].index > 0);
	if (w->failed) /* so there may be a gap */
		return -EIO;
	/* The entries before these did not fit, and were given up because the
	 * log is being closed. */
	if (entries[0].index > w->last + 1)
		return -ENOSPC;
	for (size_t i = 0; i < n; i++) {
		assert(entries[i].index == entries[0].index + i);
		if (entries[i].len > WAL_BATCH_MAX - records)
			return -EMSGSIZE;
		records += wal_entry_bytes(&entries[i]);
	}
	int rc = reserve(w, wal_batch_bytes(records));
	if (rc != 0)
		return rc;
	wal_batch_begin(&w->batch);
	for (size_t i = 0; i < n; i++)
		wal_put_entry(&w->batch, &entries[i]);
	seal_batch(w, (uint32_t)n);
	rc = write_batch(w);
	if (rc == 0)
		note_indexes(w, entries, n);
	return rc;
}

int wal_set_vote(struct wal *w, uint64_t term, uint64_t vote)
{
	if (w->failed)
		return -EIO;
	int rc = reserve(w, wal_batch_bytes(1 + 8 + 8));
	if (rc != 0)
		return rc;
	wal_batch_begin(&w->batch);
	wal_put_vote(&w->batch, term, vote);
	seal_batch(w, 1);
	rc = write_batch(w);
	if (rc != 0)
		return rc;
	w->term = term;
	w->vote = vote;
	return 0;
}

uint32_t wal_next_generation(uint32_t generation)
{
	uint32_t count = (generation >> WAL_GENERATION_BITS) + 1, random;

	random_fill(&random, sizeof(random));
	return count << WAL_GENERATION_BITS |
	       random >> (32 - WAL_GENERATION_BITS);
}

int wal_recover(struct wal *w, const struct wal_entry *entry,
		uint32_t generation)
{
	assert(entry->index == w->last + 1 && generation > w->generation);
	if (w->failed)
		return -EIO;
	int rc = reserve(w, wal_batch_bytes(1 + 4 + wal_entry_bytes(entry)));
	if (rc != 0)
		return rc;
	wal_batch_begin(&w->batch);
	wal_put_generation(&w->batch, generation);
	wal_put_entry(&w->batch, entry);
	seal_batch(w, 2);
	rc = write_batch(w);
	if (rc != 0)
		return rc;
	w->generation = generation;
	note_indexes(w, entry, 1);
	return 0;
}

size_t wal_room(const struct wal *w)
{
	size_t spare = atomic_load(&w->spare_bytes);
	size_t room = atomic_load(&w->left);

	return spare == 0 ? room : room + spare - WAL_BLOCK - WAL_CLOSE;
}

bool wal_has_spare(const struct wal *w)
{
	return atomic_load(&w->spare_bytes) > 0;
}

int wal_prepare(struct wal *w)
{
	pthread_mutex_lock(&w->lock);
	int rc = make_spare(w);
	pthread_mutex_unlock(&w->lock);
	return rc;
}

int wal_trim(struct wal *w, uint64_t index)
{
	int rc = 0;

	pthread_mutex_lock(&w->lock);
	while (rc == 0 && w->n_old > 0 && w->old[0].highest < index)
		rc = remove_oldest(w);
	pthread_mutex_unlock(&w->lock);
	return rc;
}

uint64_t wal_bytes(const struct wal *w)
{
	return atomic_load(&w->bytes);
}

const struct witness *wal_witness(const struct wal *w)
{
	return &w->witness;
}

void wal_close(struct wal *w)
{
	if (w == NULL)
		return;
	if (!w->failed && w->fd >= 0)
		wal_sync(w);
	if (w->failed)
		witness_leave(&w->witness);
	else
		witness_close(&w->witness, w->flushed);
	if (w->spare_fd >= 0)
		close(w->spare_fd);
	if (has_next(w))
		close(w->next_fd);
	if (w->fd >= 0)
		close(w->fd);
	if (w->dirfd >= 0)
		close(w->dirfd);
	pthread_mutex_destroy(&w->lock);
	free(w->batch.base);
	free(w->unflushed.base);
	free(w->old);
	free(w);
}

void wal_leave(const struct wal *w)
{
	if (w->spare_fd >= 0)
		close(w->spare_fd);
	close(w->fd);
	close(w->dirfd);
	witness_leave(&w->witness);
}
