/* SPDX-License-Identifier: MIT */
/* Distinguishes two causes of ENOENT: the file is missing, or ringfs was
 * unmounted. */
#include "fs/cli/cli.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/daemon/mount/mounts.h"
#include "gossip/base/fd.h"
#include "gossip/base/util.h"

struct ring_query {
	int mount_id;
	bool is_ring; /* result */
};

static bool match_mount(void *data, const struct mounted *m)
{
	struct ring_query *query = data;

	query->is_ring = m->id == query->mount_id && m->is_ring;
	return query->is_ring;
}

static bool is_in_ring(int fd)
{
	struct ring_query query = {.mount_id = fd_mount_id(fd)};

	mounts_each(match_mount, &query);
	return query.is_ring;
}

/* ENOENT is genuine only if the nearest existing ancestor of path is on a
 * ringfs mount. */
int cli_mount_error(const char *path, int rc)
{
	if (rc != -ENOENT)
		return rc;
	char *above = xstrdup(path);
	int fd = -1;

	do
		fd = open(dirname(above), O_PATH | O_DIRECTORY | O_CLOEXEC);
	while (fd < 0 && errno == ENOENT && strrchr(above, '/') > above);
	if (fd < 0)
		rc = errno == ENOENT ? -ENOTCONN : -errno;
	else if (!is_in_ring(fd))
		rc = -ENOTCONN;
	if (fd >= 0)
		close(fd);
	free(above);
	return rc;
}

int cli_open_dir(const char *dir)
{
	int fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0)
		return cli_mount_error(dir, -errno);
	if (is_in_ring(fd))
		return fd;
	close(fd);
	return -ENOTCONN;
}
