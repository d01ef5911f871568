/* SPDX-License-Identifier: MIT */
#include "fs/posix/mapping.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/posix/proc.h"
#include "fs/vfs/inspector.h"
#include "fs/vfs/vfs.h"
#include "gossip/base/fd.h"
#include "gossip/base/util.h"

struct question {
	struct call *call; /* only for the loop */
	void (*done)(struct call *c, enum pages_use use);
	pid_t tid;
	fuse_ino_t ino;
	enum pages_use use;
};

/* The fields are "START-END RIGHTS OFFSET MAJOR:MINOR INODE PATH". */
static bool is_mapping_of(const char *line, fuse_ino_t ino)
{
	const char *minor = strchr(line, ':');
	const char *number = minor != NULL ? strchr(minor, ' ') : NULL;

	return number != NULL && proc_is_inode(number, ino);
}

/* Thread: a helper. */
static void inspect(void *facts, size_t size)
{
	struct question *q = facts;
	int fd = proc_open(q->tid, "maps");
	FILE *maps = fd < 0 ? NULL : fdopen(fd, "r");
	char *line = NULL;
	size_t room = 0;

	(void)size;
	if (maps == NULL) {
		fd_close(&fd);
		return;
	}
	while (q->use == PAGES_USE_UNKNOWN && getline(&line, &room, maps) > 0)
		if (is_mapping_of(line, q->ino))
			q->use = PAGES_MAPPED;
	if (feof(maps))
		q->use = PAGES_SPLICED;
	free(line);
	(void)fclose(maps);
}

static void on_inspected(void *data, const void *facts)
{
	const struct question *q = facts != NULL ? facts : data;

	q->done(q->call, q->use);
	free(data);
}

void mapping_inspect(struct call *c, fuse_ino_t ino,
		     void (*done)(struct call *c, enum pages_use use))
{
	struct question *q = xmalloc(sizeof(*q));

	*q = (struct question){c, done, c->pid, ino, PAGES_USE_UNKNOWN};
	inspector_start(c->tree->inspector,
			&(struct inspection){.uid = c->uid,
					     .facts = q,
					     .size = sizeof(*q),
					     .run = inspect,
					     .done = on_inspected,
					     .data = q});
}
