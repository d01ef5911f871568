/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/moved.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "gossip/base/hash.h"
#include "gossip/base/util.h"

#define BYTES_MAX (16 << 20) /* beyond this, directories are not remembered */

struct moved_dir {
	uint64_t us;
	UT_hash_handle hh;
	char path[];
};

void moved_finish(struct moved *m)
{
	struct moved_dir *d = m->dirs;

	HASH_CLEAR(hh, m->dirs);
	for (struct moved_dir *next = NULL; d != NULL; d = next) {
		next = d->hh.next;
		free(d);
	}
}

static uint64_t us_of(struct timespec t)
{
	return t.tv_sec < 0 ? 0
			    : (uint64_t)t.tv_sec * 1000000 +
				      (uint64_t)t.tv_nsec / 1000;
}

/* Returns false if dir is no directory. The parent may be stamped a tick of the
 * kernel's clock earlier. */
static bool stat_dir(const char *dir, uint64_t *us)
{
	enum {
		TICK_US = 10000
	};
	char *above = xasprintf("%s/..", dir);
	struct stat st, parent;
	bool is_dir = stat(above, &parent) == 0 && stat(dir, &st) == 0;

	free(above);
	*us = is_dir ? us_of(st.st_ctim) : 0;
	if (is_dir &&
	    (*us <= us_of(st.st_mtim) || *us > us_of(parent.st_mtim) + TICK_US))
		*us = 0;
	return is_dir;
}

/* The directory is the first len bytes of path. Returns false if it is none. */
static bool look_at(struct moved *m, const char *path, size_t len, uint64_t *us)
{
	struct moved_dir *d = NULL;

	HASH_FIND(hh, m->dirs, path, len, d);
	if (d != NULL) {
		*us = d->us;
		return true;
	}
	d = xcalloc(1, sizeof(*d) + len + 1);
	memcpy(d->path, path, len);
	bool is_dir = stat_dir(d->path, &d->us);

	*us = d->us;
	if (!is_dir || m->n_bytes >= BYTES_MAX) {
		free(d);
		return is_dir;
	}
	m->n_bytes += sizeof(*d) + len;
	HASH_ADD_KEYPTR(hh, m->dirs, d->path, len, d);
	return true;
}

uint64_t moved_look(struct moved *m, const char *path)
{
	uint64_t last_us = 0, us = 0;

	if (path[0] != '/')
		look_at(m, ".", 1, &last_us);
	for (const char *end = strchr(path + (path[0] == '/'), '/');
	     end != NULL && look_at(m, path, (size_t)(end - path), &us);
	     end = strchr(end + 1, '/'))
		last_us = us > last_us ? us : last_us;
	return last_us;
}

uint64_t moved_us(struct moved *m, const char *path)
{
	uint64_t us = moved_look(m, path);
	struct stat st;

	return us != 0 && stat(path, &st) == 0 && S_ISREG(st.st_mode) ? us : 0;
}
