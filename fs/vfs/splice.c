/* SPDX-License-Identifier: MIT */
#include "fs/vfs/splice.h"

#include <unistd.h>

#include "fs/vfs/handle.h"

void splice_on_read(const struct call *c)
{
	if (c->offset == 0 || c->size > c->handle->pipe_size)
		c->handle->pipe_size = c->size;
}

bool splice_blocks_reader(const struct call *c)
{
	return c->what == CALL_READ && c->offset != 0 &&
	       c->size < c->handle->pipe_size &&
	       c->size % (size_t)getpagesize() == 0;
}
