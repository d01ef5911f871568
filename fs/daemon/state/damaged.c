/* SPDX-License-Identifier: MIT */
/* Creates the directories DIR/damaged-N, into which a repair or a restore moves files
 * instead of deleting them. */
#include "fs/daemon/state/state_impl.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gossip/base/mem.h"
#include "gossip/base/util.h"

#define ASIDE_MAX 1000

int state_make_aside(const struct opening *o, char **path)
{
	char name[32];
	int rc = -EEXIST;

	for (unsigned i = 1; i <= ASIDE_MAX && rc == -EEXIST; i++) {
		snprintf(name, sizeof(name), "damaged-%u", i);
		rc = mkdirat(o->fd, name, 0700) < 0 ? -errno : 0;
	}
	int fd = rc < 0 ? -1
			: openat(o->fd, name,
				 O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0)
		return state_refuse_file(o, rc < 0 ? rc : -errno, name);
	*path = xasprintf("%s/%s", o->dir, name);
	return fd;
}

bool state_has_aside(const struct opening *o)
{
	char name[32];

	for (unsigned i = 1; i <= ASIDE_MAX; i++) {
		snprintf(name, sizeof(name), "damaged-%u", i);
		if (faccessat(o->fd, name, F_OK, AT_EACCESS) == 0)
			return true;
	}
	return false;
}

int state_move_file(const struct opening *o, int to, const char *name)
{
	if (renameat(o->fd, name, to, name) < 0)
		return errno == ENOENT ? 0 : state_refuse_file(o, -errno, name);
	if (fsync(to) < 0 || fsync(o->fd) < 0)
		return state_refuse_file(o, -errno, name);
	return 0;
}

int state_move_aside(const struct opening *o, const char *name, char **aside)
{
	int to = state_make_aside(o, aside);

	if (to < 0)
		return to;
	int rc = state_move_file(o, to, name);

	close(to);
	return rc;
}
