/* SPDX-License-Identifier: MIT */
/* Opening the log: its folder, and the first segment of a new log. */
#include "ring/disk/wal_impl.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gossip/base/util.h"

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
	int rc = wal_file_make(w->dirfd, "spare", bytes, &w->fd);
	if (rc == 0)
		rc = wal_begin_segment(w, w->fd, "spare", &s, w->seq);
	if (rc != 0)
		return wal_fail(o, rc, "%s: a log cannot be made: %s", o->path,
				strerror(-rc));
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
		return wal_fail(o, rc, "%s: %s; " WAL_WAY_OUT, o->path,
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
		return wal_fail(o, -ENOENT,
				"%s: the log is missing; " WAL_WAY_OUT,
				o->path);
	return wal_read(o);
}

int wal_open(const struct wal_config *config, bool create, struct wal **out,
	     struct wal_found *found, char *errmsg)
{
	struct wal *w = xcalloc(1, sizeof(*w));
	struct wal_opening o = {.w = w, .errmsg = errmsg, .found = found};

	assert(config->segment_bytes >= 2 * WAL_BLOCK &&
	       config->segment_bytes % WAL_BLOCK == 0);
	memset(found, 0, sizeof(*found));
	snprintf(o.path, sizeof(o.path), "%s/wal", config->dir);
	w->cluster = config->cluster;
	w->node = config->node;
	w->server = config->server;
	w->generation = config->generation;
	w->segment_bytes = config->segment_bytes;
	w->dirfd = w->fd = w->spare_fd = -1;
	pthread_mutex_init(&w->lock, NULL);
	int rc = open_log(&o, config, create);
	free(o.number);
	if (rc != 0) {
		w->failed = true;
		wal_close(w);
		wal_found_finish(found);
		return rc;
	}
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
