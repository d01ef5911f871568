/* SPDX-License-Identifier: MIT */
#include "fs/callers/mapping.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "fs/callers/proc.h"
#include "fs/callers/inspector.h"
#include "fs/vfs/vfs.h"
#include "gossip/base/fd.h"
#include "gossip/base/util.h"

/* The file that the probe splices. It is never empty, and the rules of vfs/pages.h do
 * not apply to it. */
#define PROBED_FILE "status/version"

enum splice_path {
	SPLICE_UNKNOWN,
	SPLICE_DIRECT,
	SPLICE_CACHED,
};

/* The result of the probe of how this kernel splices. It is global, because a daemon
 * has only one mount. */
static struct {
	unsigned n_running;
	enum splice_path path;
	dev_t device; /* st_dev of the mount; 0: unknown */
} probe;

struct query {
	struct call *call; /* not for use by the helper thread */
	void (*serve)(struct call *c);
	pid_t tid;
	dev_t device;
	uint64_t ino; /* the file's st_ino */
	enum pages_use use;
	char probed_path[PATH_MAX]; /* "": no probe is needed */
};

/* Splice one byte from the file at path. Returns the file's st_dev, or 0 on failure.
 * Thread: a helper, which may wait for the mount because it has no descriptor of
 * /dev/fuse (fuse 1, 8). */
static dev_t probe_splice(const char *path)
{
	int fd = open(path, O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC);
	int ends[2] = {-1, -1};
	dev_t device = 0;
	struct stat st;

	if (fd >= 0 && pipe2(ends, O_CLOEXEC) == 0 &&
	    splice(fd, NULL, ends[1], NULL, 1, 0) == 1 && fstat(fd, &st) == 0)
		device = st.st_dev;
	fd_close(&ends[0]);
	fd_close(&ends[1]);
	fd_close(&fd);
	return device;
}

/* Return whether a line of /proc/TID/maps describes the file of q. Its fields are
 * "START-END PERMS OFFSET MAJOR:MINOR INODE PATH". */
static bool is_mapping_of(const char *line, const struct query *q)
{
	const char *colon = strchr(line, ':');
	const char *field = colon != NULL
				    ? memrchr(line, ' ', (size_t)(colon - line))
				    : NULL;
	char *number = NULL;

	if (field == NULL)
		return false;
	dev_t device = makedev(strtoul(field, NULL, 16),
			       strtoul(colon + 1, &number, 16));

	return (q->device == 0 || device == q->device) &&
	       proc_is_inode(number, q->ino);
}

/* Return PAGES_MAPPED if the caller has mapped the file, PAGES_SPLICED if not, and
 * PAGES_USE_UNKNOWN if its mappings cannot be read. Thread: a helper. */
static enum pages_use classify_by_mappings(const struct query *q)
{
	int fd = proc_open(q->tid, "maps");
	FILE *maps = fd < 0 ? NULL : fdopen(fd, "r");
	enum pages_use use = PAGES_USE_UNKNOWN;
	char *line = NULL;
	size_t capacity = 0;

	if (maps == NULL) {
		fd_close(&fd);
		return use;
	}
	while (use == PAGES_USE_UNKNOWN && getline(&line, &capacity, maps) > 0)
		if (is_mapping_of(line, q))
			use = PAGES_MAPPED;
	if (feof(maps))
		use = PAGES_SPLICED;
	free(line);
	(void)fclose(maps);
	return use;
}

/* Read the caller's mappings, and run the probe if it is needed. Thread: a helper. */
static void inspect_reader(void *payload, size_t size)
{
	struct query *q = payload;

	(void)size;
	q->use = classify_by_mappings(q);
	if (q->probed_path[0] != '\0')
		q->device = probe_splice(q->probed_path);
}

static void serve_or_refuse(struct call *c, enum pages_use use,
			    void (*serve)(struct call *c))
{
	if (pages_admit(c, probe.path == SPLICE_DIRECT ? PAGES_MAPPED : use))
		serve(c);
	else
		call_reply(c, -EINVAL);
}

static void on_inspected(void *data, const void *payload)
{
	const struct query *q = payload != NULL ? payload : data;

	probe.n_running -= q->probed_path[0] != '\0';
	/* Trust the device number only if the probe's READ reached this daemon.
	 * Otherwise another filesystem may cover the mount point. */
	if (probe.path != SPLICE_UNKNOWN && probe.device == 0)
		probe.device = q->device;
	serve_or_refuse(q->call, q->use, q->serve);
	free(data);
}

static void start_inspection(struct call *c, void (*serve)(struct call *c))
{
	struct query *q = xmalloc(sizeof(*q));
	struct stat st;
	bool exists = tree_attr(c->tree, c->dir, c->id, &st) == 0;

	*q = (struct query){
		.call = c,
		.serve = serve,
		.tid = c->pid,
		.device = probe.device,
		.ino = exists ? st.st_ino : tree_number_of(c->dir, c->id),
	};
	if (probe.path == SPLICE_UNKNOWN) {
		(void)snprintf(q->probed_path, sizeof(q->probed_path),
			       "%s/" PROBED_FILE, c->tree->mountpoint);
		probe.n_running++;
	}
	inspector_start(c->tree->inspector,
			&(struct inspection){.uid = c->uid,
					     .payload = q,
					     .size = sizeof(*q),
					     .run = inspect_reader,
					     .done = on_inspected,
					     .data = q});
}

void mapping_admit(struct call *c, void (*serve)(struct call *c))
{
	bool wants_pages = pages_is_cache_fill(&c->fi);

	if (probe.n_running > 0 && proc_process_of(c->pid) == getpid())
		probe.path = wants_pages ? SPLICE_CACHED : SPLICE_DIRECT;
	if (!wants_pages || !pages_need_admission(c->handle))
		serve(c);
	else if (probe.path == SPLICE_DIRECT || pages_is_stream(c->handle))
		serve_or_refuse(c, PAGES_USE_UNKNOWN, serve);
	else
		start_inspection(c, serve);
}
