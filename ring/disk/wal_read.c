/* SPDX-License-Identifier: MIT */
/* Opens the log, and reads it back. Everything is checked before anything is changed. So a
 * start that fails leaves the files as they were, and fails again in the same
 * way.
 *
 * If all is sound, these things are changed: a segment that had only just been
 * begun is removed (wal.c explains why), a torn tail is overwritten with zeros,
 * so that its bytes cannot confuse a later start, and spare files are
 * removed. */
#include "ring/disk/wal_impl.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gossip/base/util.h"

#define CHECKS_AGAIN 2

/* One segment in memory. */
struct image {
	struct wal_head head;
	uint8_t *at;
	size_t bytes;
	bool closed;
	size_t end;  /* offset behind the last sound batch */
	size_t torn; /* how many bytes from there on have to be cut */
};

/* Write into o->errmsg what is wrong. Returns rc. */
__attribute__((format(printf, 3, 4))) static int
wal_fail(const struct wal_opening *o, int rc, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	vsnprintf(o->errmsg, RING_ERRMSG_SIZE, format, args);
	va_end(args);
	return rc;
}

bool wal_is_damage(int rc)
{
	return rc == -EUCLEAN || rc == -ENOENT || rc == -ENOTDIR ||
	       rc == -ESTALE || rc == -EXDEV || rc == -EPROTONOSUPPORT ||
	       rc == -EIO;
}

/* Report damage in the segment being read. */
static int damaged(const struct wal_opening *o, size_t offset, const char *what)
{
	return wal_fail(o, -EUCLEAN,
			"%s/%016" PRIx64 ".seg: damaged at offset %zu: %s",
			o->path, o->number[o->at], offset, what);
}

static int failed_file(const struct wal_opening *o, const char *what, int rc)
{
	return wal_fail(o, rc, "%s/%016" PRIx64 ".seg: %s: %s", o->path,
			o->number[o->at], what, strerror(-rc));
}

/* ---- The list of segments ---- */

static bool parse_name(const char *name, uint64_t *number)
{
	char again[WAL_NAME_SIZE];

	if (strlen(name) != 16 + 4)
		return false;
	*number = strtoull(name, NULL, 16);
	wal_file_name(again, *number);
	return strcmp(name, again) == 0;
}

static int wal_list(struct wal_opening *o)
{
	int fd = openat(o->w->dirfd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	DIR *dir = fd < 0 ? NULL : fdopendir(fd);
	struct dirent *e;
	uint64_t number;

	if (dir == NULL)
		return wal_fail(o, -errno, "%s: cannot be listed: %s", o->path,
				strerror(errno));
	while (errno = 0, (e = readdir(dir)) != NULL) {
		if (!parse_name(e->d_name, &number))
			continue;
		o->number =
			xrealloc(o->number, (o->n + 1) * sizeof(*o->number));
		o->number[o->n++] = number;
	}
	int rc = -errno;
	closedir(dir);
	if (rc != 0)
		return wal_fail(o, rc, "%s: cannot be listed: %s", o->path,
				strerror(-rc));
	if (o->n > 0)
		qsort(o->number, o->n, sizeof(*o->number), compare_u64);
	return 0;
}

static int check_sequence(const struct wal_opening *o)
{
	for (size_t i = 1; i < o->n; i++)
		if (o->number[i] != o->number[0] + i)
			return wal_fail(o, -ENOENT,
					"%s/%016" PRIx64 ".seg is missing",
					o->path, o->number[0] + i);
	return 0;
}

/* ---- One segment ---- */

static bool may_correct(const struct wal_opening *o)
{
	return o->correction != NULL && o->correction->segment == 0;
}

/* Record the byte of the segment at start that was corrected. False if it is NULL. */
static bool note_correction(struct wal_opening *o, const uint8_t *start,
			    const uint8_t *byte)
{
	if (byte != NULL)
		*o->correction = (struct wal_correction){
			o->number[o->at], (size_t)(byte - start), *byte};
	return byte != NULL;
}

static int check_head(struct wal_opening *o, const struct image *m)
{
	const struct wal *w = o->w;
	const struct wal_head *h = &m->head;

	if (memcmp(&h->cluster, &w->cluster, sizeof(h->cluster)) != 0)
		return wal_fail(o, -EXDEV,
				"%s/%016" PRIx64
				".seg belongs to another cluster",
				o->path, o->number[o->at]);
	if (memcmp(&h->node, &w->node, sizeof(h->node)) != 0 ||
	    (w->server != 0 && h->server != w->server))
		return wal_fail(o, -EXDEV,
				"%s/%016" PRIx64
				".seg belongs to another node, or to an "
				"earlier incarnation of this one",
				o->path, o->number[o->at]);
	if (h->number != o->number[o->at])
		return damaged(o, 56, "the file holds another segment");
	if (h->bytes != m->bytes)
		return damaged(o, m->bytes < h->bytes ? m->bytes : h->bytes,
			       "the file is not as long as its header says");
	return 0;
}

/* Read the header of the segment o->at, and check it on its own. */
static int read_head(struct wal_opening *o, int fd, struct image *m)
{
	uint8_t block[WAL_BLOCK];
	struct stat st;

	if (fstat(fd, &st) != 0)
		return failed_file(o, "cannot be read", -errno);
	if (st.st_size < WAL_BLOCK)
		return damaged(o, (size_t)st.st_size, "the file is too short");
	m->bytes = (size_t)st.st_size;
	int rc = wal_file_read(fd, block, sizeof(block), 0);
	if (rc != 0)
		return failed_file(o, "cannot be read", rc);
	rc = wal_head_decode(&m->head, block);
	if (rc != 0 && may_correct(o) &&
	    note_correction(o, block, wal_correct_head(block)))
		rc = wal_head_decode(&m->head, block);
	if (rc == -EPROTONOSUPPORT)
		return wal_fail(o, rc,
				"%s/%016" PRIx64
				".seg was written by another version of "
				"ringfs",
				o->path, o->number[o->at]);
	if (rc != 0)
		return damaged(o, 0, "the header is damaged");
	return check_head(o, m);
}

/* Open and read the segment o->at. The caller frees m->at. */
static int read_segment(struct wal_opening *o, struct image *m)
{
	char name[WAL_NAME_SIZE];

	wal_file_name(name, o->number[o->at]);
	int fd = openat(o->w->dirfd, name, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return failed_file(o, "cannot be opened", -errno);
	if (o->at + 2 >= o->n) {
		/* A killed process may have appended to the last segment, or
		 * closed the one before. Flush both before they are read.
		 * Then drop the kernel's cached pages:
		 * an earlier flush may have failed to write them, and the
		 * kernel takes them for written ever since. */
		int rc = o->is_check ? 0 : wal_file_flush(fd);
		if (rc != 0) {
			close(fd);
			return failed_file(o, "cannot be flushed", rc);
		}
		posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
	}
	int rc = read_head(o, fd, m);
	if (rc == 0) {
		/* The size comes from the header, which was checked. */
		m->at = xmalloc(m->bytes);
		rc = wal_file_read(fd, m->at, m->bytes, 0);
		if (rc != 0)
			failed_file(o, "cannot be read", rc);
	}
	close(fd);
	return rc;
}

/* ---- Records ---- */

static void drop_entries(struct wal_found *f, size_t keep)
{
	while (f->n_entries > keep)
		free((void *)(uintptr_t)f->entry[--f->n_entries].data);
}

/* Add a copy of e to the entries found; it replaces all from its index on. */
static void take_entry(struct wal_opening *o, struct wal_entry e)
{
	struct wal_found *f = o->found;

	if (f->n_entries == 0 || e.index <= f->first) {
		drop_entries(f, 0);
		f->first = e.index;
	}
	drop_entries(f, (size_t)(e.index - f->first));
	if (f->n_entries == o->cap) {
		o->cap = o->cap ? 2 * o->cap : 64;
		f->entry = xrealloc(f->entry, o->cap * sizeof(*f->entry));
	}
	if (e.len > 0)
		e.data = memcpy(xmalloc(e.len), e.data, e.len);
	else
		e.data = NULL;
	f->entry[f->n_entries++] = e;
	o->w->last = e.index;
	if (e.index < o->w->now.lowest)
		o->w->now.lowest = e.index;
	if (e.index > o->w->now.highest)
		o->w->now.highest = e.index;
}

static bool read_record(struct wal_opening *o, struct image *m,
			struct bytes_in *r)
{
	struct wal_entry e = {0};

	switch (bytes_u8(r)) {
	case WAL_ENTRY:
		e.type = bytes_u8(r);
		e.len = bytes_u32(r);
		e.index = bytes_u64(r);
		e.term = bytes_u64(r);
		e.data = bytes_take(r, e.len);
		if (r->bad || e.index < m->head.first ||
		    (e.index > o->w->last + 1 && !o->is_last_unknown))
			return false;
		o->is_last_unknown = false;
		take_entry(o, e);
		return true;
	case WAL_VOTE:
		o->w->term = bytes_u64(r);
		o->w->vote = bytes_u64(r);
		return !r->bad;
	case WAL_CLOSED:
		m->closed = true;
		return bytes_u64(r) == m->head.number + 1 && !r->bad;
	case WAL_GENERATION:
		o->w->generation = bytes_u32(r);
		return !r->bad;
	default:
		return false;
	}
}

static int read_batch(struct wal_opening *o, struct image *m,
		      const struct wal_batch *b)
{
	struct bytes_in r = wal_records(m->at, m->end, b, o->w->server);

	if (b->seq != o->w->seq)
		return damaged(o, m->end, "a batch is missing before this one");
	for (uint32_t i = 0; i < b->count; i++)
		if (!read_record(o, m, &r))
			return damaged(o, m->end, "a record is invalid");
	if (bytes_left(&r) != 0)
		return damaged(o, m->end, "a record is invalid");
	o->w->seq++;
	m->end += b->length;
	m->end += -m->end % WAL_ALIGN;
	return 0;
}

/* ---- The tail ---- */

/* Is the segment o->at + 1 blank: begun, but without a batch? */
static int next_is_blank(struct wal_opening *o, bool *blank)
{
	struct image next = {0};

	o->at++;
	int rc = read_segment(o, &next);
	if (rc == 0)
		*blank = next.head.seq == o->w->seq + 1 &&
			 wal_is_zero(next.at + WAL_BLOCK,
				     next.bytes - WAL_BLOCK);
	free(next.at);
	o->at--;
	return rc;
}

/* The segment ends at m->end without being closed. That is allowed only in the
 * last segment, or if the next one is blank. */
static int end_unclosed(struct wal_opening *o, struct image *m,
			enum wal_look look)
{
	bool last = o->at + 1 == o->n;

	if (o->at + 2 == o->n) {
		int rc = next_is_blank(o, &last);
		if (rc != 0)
			return rc;
	}
	if (!last)
		return damaged(o, m->end, "the end of the segment is missing");
	if (look == WAL_LOOK_END)
		return 0;
	if (wal_was_flushed(m->at, m->bytes, m->end + WAL_ALIGN, o->w->seq))
		return damaged(o, m->end,
			       "a batch is incomplete, but not the last");
	m->torn = m->bytes - m->end;
	while (m->at[m->end + m->torn - 1] == 0)
		m->torn--;
	return 0;
}

static int end_closed(struct wal_opening *o, const struct image *m)
{
	if (!wal_is_zero(m->at + m->end, m->bytes - m->end))
		return damaged(o, m->end,
			       "there is data after the segment's end");
	if (o->at + 1 < o->n)
		return 0;
	return wal_fail(o, -ENOENT, "%s/%016" PRIx64 ".seg is missing", o->path,
			o->number[o->at] + 1);
}

/* Read all batches of m. */
static int scan_segment(struct wal_opening *o, struct image *m)
{
	struct wal_batch b;

	while (!m->closed && m->end < m->bytes) {
		enum wal_look look = wal_look_at(m->at, m->bytes, m->end, &b);

		if (look != WAL_LOOK_BATCH && may_correct(o) &&
		    note_correction(o, m->at,
				    wal_correct_batch(m->at, m->bytes, m->end)))
			continue;
		if (look == WAL_LOOK_DAMAGED)
			return damaged(o, m->end, "a batch fails its checksum");
		if (look != WAL_LOOK_BATCH)
			return end_unclosed(o, m, look);
		int rc = read_batch(o, m, &b);
		if (rc != 0)
			return rc;
	}
	if (!m->closed)
		return damaged(o, m->end, "the end of the segment is missing");
	return end_closed(o, m);
}

/* Handle a restart of the log: forget the entries read so far. */
static void begin_anew(struct wal_opening *o, uint64_t last)
{
	struct wal *w = o->w;

	drop_entries(o->found, 0);
	w->last = last;
	for (size_t i = 0; i < w->n_old; i++) {
		w->old[i].lowest = UINT64_MAX;
		w->old[i].highest = 0;
	}
}

/* ---- Reading past damage ---- */

/* Continue at the next sound batch of m, without the entries before it.
 *
 * The lost batches may have held a vote or a recovery. That cannot matter if this
 * server was the only voter all the time: a recovery changes the configuration,
 * and each of its entries has its current term. */
static bool skip_batches(struct wal_opening *o, struct image *m)
{
	const struct wal_cover *c = o->cover;
	struct wal *w = o->w;
	struct wal_batch b;

	if (m->closed || !wal_find_batch(m->at, m->bytes, &m->end, &b) ||
	    b.seq < w->seq)
		return false;
	if (c->only_voter != w->server ||
	    (c->only_voter_since > 1 && c->only_voter_since > w->last))
		o->is_vote_unknown = true;
	o->has_skipped = o->is_last_unknown = true;
	drop_entries(o->found, 0);
	w->seq = b.seq;
	return true;
}

/* Return whether to continue with the next segment after the error rc. */
static bool skip_segment(struct wal_opening *o, int rc)
{
	if (o->cover == NULL || o->at + 1 == o->n ||
	    (rc != -EUCLEAN && rc != -EIO))
		return false;
	o->has_skipped = true;
	return true;
}

/* Trust the header h more than what was read before it. Those entries stay only if
 * no batch is missing but the closing one. */
static void resume_at_head(struct wal_opening *o, const struct wal_head *h)
{
	const struct wal *w = o->w;
	const bool has_gap = h->seq - w->seq > 1;

	if (has_gap || h->restart || h->last != w->last)
		drop_entries(o->found, 0);
	o->has_skipped |= has_gap && o->first_seen;
	o->first_seen = o->is_last_unknown = o->is_vote_unknown = false;
}

/* ---- From one segment to the next ---- */

/* Check that m continues what was read so far. */
static int join_segment(struct wal_opening *o, const struct image *m)
{
	struct wal *w = o->w;
	const struct wal_head *h = &m->head;

	if (o->cover != NULL)
		resume_at_head(o, h);
	if (!o->first_seen) {
		o->first_seen = true;
		w->server = h->server;
		w->last = h->last;
		w->term = h->term;
		w->vote = h->vote;
		w->seq = h->seq;
		w->generation = h->generation;
		return 0;
	}
	if (h->restart)
		begin_anew(o, h->last);
	if (h->last != w->last || h->term != w->term || h->vote != w->vote ||
	    h->seq != w->seq || h->generation != w->generation)
		return damaged(o, 80,
			       "it does not continue the previous segment");
	return 0;
}

/* ---- Changes, after all was checked ---- */

static int remove_file(const struct wal_opening *o, const char *name)
{
	if (unlinkat(o->w->dirfd, name, 0) != 0 && errno != ENOENT)
		return wal_fail(o, -errno, "%s/%s cannot be removed: %s",
				o->path, name, strerror(errno));
	return 0;
}

static int remove_leftovers(const struct wal_opening *o)
{
	char name[WAL_NAME_SIZE];
	int rc = remove_file(o, "spare");

	if (rc == 0)
		rc = remove_file(o, "large");
	if (rc == 0 && o->at + 1 < o->n) {
		wal_file_name(name, o->number[o->at + 1]);
		rc = remove_file(o, name);
	}
	if (rc != 0)
		return rc;
	rc = wal_file_flush_dir(o->w->dirfd);
	if (rc != 0)
		return wal_fail(o, rc, "%s cannot be flushed: %s", o->path,
				strerror(-rc));
	return 0;
}

/* Open the last segment for appends, and cut its torn tail. */
static int enter_last(struct wal_opening *o, const struct image *m)
{
	struct wal *w = o->w;
	char name[WAL_NAME_SIZE];
	int rc = remove_leftovers(o);

	if (rc != 0)
		return rc;
	wal_file_name(name, o->number[o->at]);
	w->fd = openat(w->dirfd, name, O_RDWR | O_CLOEXEC);
	if (w->fd < 0)
		return failed_file(o, "cannot be opened", -errno);
	if (m->torn > 0)
		rc = wal_file_zero(w->fd, m->torn, m->end);
	if (rc == 0)
		rc = wal_file_flush(w->fd);
	if (rc != 0)
		return failed_file(o, "cannot be written", rc);
	o->found->torn_bytes = m->torn;
	w->offset = m->end;
	w->flushed = w->seq - 1;
	return 0;
}

static int read_next(struct wal_opening *o, struct image *m)
{
	struct wal *w = o->w;

	*m = (struct image){.end = WAL_BLOCK};
	int rc = read_segment(o, m);
	if (rc != 0)
		return rc;
	rc = join_segment(o, m);
	if (rc != 0)
		return rc;
	w->now = (struct wal_segment){.number = o->number[o->at],
				      .bytes = m->bytes,
				      .lowest = UINT64_MAX};
	w->bytes += m->bytes;
	do
		rc = scan_segment(o, m);
	while (rc == -EUCLEAN && o->cover != NULL && skip_batches(o, m));
	return rc;
}

/* Read all segments, and prepare the last one for appends. */
static int wal_read(struct wal_opening *o)
{
	struct wal *w = o->w;
	struct image m;
	int rc = o->cover == NULL ? check_sequence(o) : 0;

	if (rc != 0)
		return rc;
	for (;; o->at++) {
		rc = read_next(o, &m);
		if (rc != 0 ? !skip_segment(o, rc) : !m.closed)
			break;
		w->old = xrealloc(w->old, (w->n_old + 1) * sizeof(*w->old));
		w->old[w->n_old++] = w->now;
		free(m.at);
	}
	if (rc == 0 && o->config->has_witness &&
	    witness_contradicts(o->config->dir, w->server, w->seq - 1))
		rc = wal_fail(o, -ESTALE,
			      "%s: the log is older than the rest of the "
			      "state: it was restored from a copy, or the disk "
			      "has lost writes",
			      o->path);
	if (rc == 0 && !o->is_check)
		rc = enter_last(o, &m);
	free(m.at);
	return rc;
}

void wal_found_finish(struct wal_found *f)
{
	drop_entries(f, 0);
	free(f->entry);
	*f = (struct wal_found){0};
}

/* ---- Opening: the folder, and the first segment of a new log ---- */

static int make_first(struct wal_opening *o, size_t bytes)
{
	struct wal *w = o->w;
	struct wal_segment s = {
		.number = 1, .bytes = bytes, .lowest = UINT64_MAX};

	while (w->server == 0)
		random_fill(&w->server, sizeof(w->server));
	w->now.lowest = UINT64_MAX;
	w->seq = 1;
	w->flushed = 0;
	/* A witness is of the log that was here before. */
	int rc = witness_remove(o->config->dir);
	if (rc == 0)
		rc = wal_file_make(w->dirfd, "spare", bytes, &w->fd);
	if (rc == 0)
		rc = wal_begin_segment(w, w->fd, "spare", &s, w->seq);
	if (rc != 0)
		return wal_fail(o, rc, "%s: cannot create the Raft log: %s",
				o->path, strerror(-rc));
	w->now = s;
	w->offset = WAL_BLOCK;
	w->bytes = bytes;
	return 0;
}

/* Open the folder, or create it. A new folder's name must be on disk before its
 * files are. */
static int open_folder(struct wal_opening *o, const char *dir, bool create)
{
	int parent = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int rc = 0;

	if (parent < 0)
		return wal_fail(o, -errno, "%s cannot be opened: %s", dir,
				strerror(errno));
	if (create && mkdirat(parent, "wal", 0700) != 0 && errno != EEXIST)
		rc = -errno;
	if (create && rc == 0)
		rc = wal_file_flush_dir(parent);
	if (rc == 0)
		o->w->dirfd = openat(parent, "wal",
				     O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (rc == 0 && o->w->dirfd < 0)
		rc = -errno;
	close(parent);
	if (rc != 0)
		return wal_fail(o, rc, "%s: %s", o->path,
				rc == -ENOENT ? "the log is missing"
					      : strerror(-rc));
	return 0;
}

static int open_log(struct wal_opening *o, const struct wal_config *config,
		    bool create)
{
	int rc = open_folder(o, config->dir, create);

	if (rc == 0)
		rc = wal_list(o);
	if (rc != 0)
		return rc;
	if (o->n == 0 && create)
		return make_first(o, config->segment_bytes);
	if (o->n == 0)
		return wal_fail(o, -ENOENT, "%s: the log is missing", o->path);
	return wal_read(o);
}

static struct wal *make_wal(const struct wal_config *config)
{
	struct wal *w = xcalloc(1, sizeof(*w));

	w->cluster = config->cluster;
	w->node = config->node;
	w->server = config->server;
	w->generation = config->generation;
	w->segment_bytes = config->segment_bytes;
	w->dirfd = w->fd = w->spare_fd = -1;
	w->witness = WITNESS_NONE;
	pthread_mutex_init(&w->lock, NULL);
	return w;
}

static void finish_check(struct wal_opening *o)
{
	free(o->number);
	wal_close(o->w);
	wal_found_finish(o->found);
}

/* seq gives the batch at which the reading has ended. */
static int check_once(const struct wal_config *config, uint64_t *seq,
		      char *errmsg)
{
	struct wal_found found = {0};
	struct wal_opening o = {.w = make_wal(config),
				.config = config,
				.errmsg = errmsg,
				.found = &found,
				.is_check = true};

	snprintf(o.path, sizeof(o.path), "%s/wal", config->dir);
	int rc = open_log(&o, config, false);

	*seq = o.w->seq;
	finish_check(&o);
	return rc;
}

/* A batch that is being written looks damaged, too; but only once. */
int wal_check(const struct wal_config *config, char *errmsg)
{
	uint64_t first = 0, again = 0;
	int rc = check_once(config, &first, errmsg);

	for (int i = 0; rc != 0 && i < CHECKS_AGAIN; i++) {
		rc = check_once(config, &again, errmsg);
		if (again > first)
			return 0;
	}
	return rc;
}

/* Return whether the store and the entries that were found are the whole log. */
static bool is_covered(const struct wal_opening *o)
{
	const uint64_t last = o->w->last;

	return !o->is_last_unknown && !o->is_vote_unknown &&
	       last - o->found->n_entries <= o->cover->index &&
	       o->cover->index <= last;
}

/* An only voter may have lost its vote for itself: see skip_batches(). */
static void restore_vote(struct wal *w, const struct wal_found *f)
{
	if (f->n_entries > 0 && f->entry[f->n_entries - 1].term > w->term) {
		w->term = f->entry[f->n_entries - 1].term;
		w->vote = w->server;
	}
}

int wal_salvage(const struct wal_config *config, const struct wal_cover *cover,
		bool is_dry_run)
{
	char errmsg[RING_ERRMSG_SIZE];
	struct wal_found found = {0};
	struct wal_opening o = {.w = make_wal(config),
				.config = config,
				.errmsg = errmsg,
				.found = &found,
				.is_check = true,
				.cover = cover};
	int rc = open_log(&o, config, false);

	if (rc != 0 || !o.has_skipped || !is_covered(&o)) {
		rc = -EUCLEAN;
	} else if (!is_dry_run) {
		restore_vote(o.w, &found);
		rc = wal_rewrite(&o);
	}
	finish_check(&o);
	return rc;
}

int wal_correct(const struct wal_config *config, bool is_dry_run)
{
	char errmsg[RING_ERRMSG_SIZE];
	struct wal_correction correction = {0};
	struct wal_found found = {0};
	struct wal_opening o = {.w = make_wal(config),
				.config = config,
				.errmsg = errmsg,
				.found = &found,
				.is_check = true,
				.correction = &correction};
	int rc = open_log(&o, config, false);

	if (rc != 0 || correction.segment == 0)
		rc = -EUCLEAN;
	else if (!is_dry_run)
		rc = wal_write_correction(o.w->dirfd, &correction);
	finish_check(&o);
	return rc;
}

int wal_open(const struct wal_config *config, bool create, struct wal **out,
	     struct wal_found *found, char *errmsg)
{
	struct wal *w = make_wal(config);
	struct wal_opening o = {
		.w = w, .config = config, .errmsg = errmsg, .found = found};

	assert(config->segment_bytes >= 2 * WAL_BLOCK &&
	       config->segment_bytes % WAL_BLOCK == 0);
	memset(found, 0, sizeof(*found));
	snprintf(o.path, sizeof(o.path), "%s/wal", config->dir);
	int rc = open_log(&o, config, create);
	free(o.number);
	if (rc != 0) {
		w->failed = true;
		wal_close(w);
		wal_found_finish(found);
		return rc;
	}
	if (config->has_witness)
		witness_open(&w->witness, config->dir, w->server, w->flushed);
	found->term = w->term;
	found->vote = w->vote;
	found->server = w->server;
	found->generation = w->generation;
	if (found->n_entries == 0)
		found->first = w->last + 1;
	wal_moved(w);
	*out = w;
	return 0;
}

bool wal_owner(const char *dir, struct gossip_id *cluster,
	       struct gossip_id *node)
{
	char *path = xasprintf("%s/wal", dir);
	DIR *d = opendir(path);
	uint8_t block[WAL_BLOCK];
	const struct dirent *e;
	struct wal_head head;
	bool is_found = false;
	uint64_t number;

	while (d != NULL && !is_found && (e = readdir(d)) != NULL) {
		if (!parse_name(e->d_name, &number))
			continue;
		int fd = openat(dirfd(d), e->d_name, O_RDONLY | O_CLOEXEC);

		if (fd < 0)
			continue;
		is_found = wal_file_read(fd, block, sizeof(block), 0) == 0 &&
			   wal_head_decode(&head, block) == 0;
		close(fd);
	}
	if (d != NULL)
		closedir(d);
	free(path);
	if (is_found) {
		*cluster = head.cluster;
		*node = head.node;
	}
	return is_found;
}
