/* SPDX-License-Identifier: MIT */
#include "fs/vfs/vfs.h"

#include <assert.h>
#include <time.h>

void tree_touch_in(struct tree *t, uint32_t queue, enum tree_dir d)
{
	if (queue == 0)
		clock_gettime(CLOCK_REALTIME, &t->changed[d]);
}

void tree_post_in(struct tree *t, uint32_t queue, enum tree_dir d,
		  const char *name, enum herald_what what)
{
	assert(t->dirs[d]->flags & DIR_HERALDED);
	if (t->herald != NULL && queue == 0)
		herald_post(t->herald, d, name, what);
}

void tree_forget_in(struct tree *t, uint32_t queue, enum tree_dir d,
		    const char *name)
{
	if (t->herald != NULL && queue == 0)
		herald_forget(t->herald, d, name);
}
