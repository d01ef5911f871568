/* SPDX-License-Identifier: MIT */
/* One direction of a conversation (talk.h): data that one side has written, and the
 * other has not read yet. */
#ifndef FS_RPC_PIPE_H
#define FS_RPC_PIPE_H

#include <stddef.h>

#include "gossip/base/text.h"

struct pipe {
	struct text text;
	size_t at;     /* beginning of the unread part */
	bool is_kept;  /* keep short texts, to be read again */
	bool is_cut;   /* some of the read part was dropped */
	bool is_whole; /* the writer has declared it complete */
	int rc;	       /* how it ended, after the text; 0: it has not */
	bool is_deaf;  /* it is not read any more ... */
	int refusal;   /* ... and writing fails with this; 0: it succeeds */

	bool is_pinned; /* see talk_pin() */
	size_t peak;	/* greatest length after a stall; see talk_stall() */
};

/* Return the number of unread bytes. */
size_t pipe_waiting(const struct pipe *p);

/* Return whether n more bytes fit, or would not be stored. */
bool pipe_has_room(const struct pipe *p, size_t n);

/* Drop the whole text. */
void pipe_drop(struct pipe *p);

/* Return whether the whole text is there, and will be kept. */
bool pipe_is_kept(const struct pipe *p);

/* Drop the part that was read, if it need not be kept, because n more bytes are
 * coming. */
void pipe_make_room(struct pipe *p, size_t n);

/* Stop reading. Later writes fail with rc; if it is 0, they succeed. */
void pipe_deafen(struct pipe *p, int rc);

/* End the text because of rc. */
void pipe_end(struct pipe *p, int rc);

#endif
