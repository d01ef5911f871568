/* SPDX-License-Identifier: MIT */
/* Announcements to watchers of a directory, and its times for stat(2). */
#include "fs/vfs/tree_impl.h"

#include <assert.h>
#include <time.h>

void tree_touch(struct tree *t, enum tree_dir d)
{
	clock_gettime(CLOCK_REALTIME, &t->changed[d]);
}

void tree_post(struct tree *t, enum tree_dir d, const char *name,
	       enum herald_what what)
{
	assert(t->dirs[d]->flags & DIR_HERALDED);
	if (t->herald != NULL)
		herald_post(t->herald, d, name, what);
}

void tree_forget(struct tree *t, enum tree_dir d, const char *name)
{
	if (t->herald != NULL)
		herald_forget(t->herald, d, name);
}
