/* SPDX-License-Identifier: MIT */
#include "fs/rpc/pipe.h"

#include <errno.h>
#include <string.h>

#include "fs/rpc/talk.h"

/* Bytes that are kept, so that they can be read again. */
#define KEPT (64 << 10)

size_t pipe_waiting(const struct pipe *p)
{
	return p->text.len - p->at;
}

bool pipe_has_room(const struct pipe *p, size_t n)
{
	size_t used = p->is_pinned ? p->text.len : pipe_waiting(p);

	return p->is_whole || p->is_deaf || used == 0 || used + n <= TALK_ROOM;
}

void pipe_drop(struct pipe *p)
{
	text_finish(&p->text);
	p->at = 0;
	p->is_cut = true;
}

bool pipe_is_kept(const struct pipe *p)
{
	return p->is_whole && p->is_kept && !p->is_cut && p->text.len <= KEPT;
}

void pipe_make_room(struct pipe *p, size_t n)
{
	if (p->at == 0 || p->is_pinned ||
	    (p->is_kept && !p->is_cut && p->text.len + n <= KEPT))
		return;
	p->text.len -= p->at;
	memmove(p->text.base, p->text.base + p->at, p->text.len);
	p->at = 0;
	p->is_cut = true;
}

void pipe_deafen(struct pipe *p, int rc)
{
	pipe_drop(p);
	p->is_deaf = true;
	p->refusal = rc;
}

void pipe_end(struct pipe *p, int rc)
{
	if (p->is_whole || p->rc != 0)
		return;
	if (rc == 0)
		p->is_whole = true;
	else
		p->rc = rc;
	if (rc == -ECONNRESET)
		pipe_drop(p);
}
