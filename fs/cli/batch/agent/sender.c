/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/agent/sender.h"

#include <unistd.h>

#include "fs/output/bulk.h"
#include "gossip/base/util.h"

#define PIECE_BYTES (256 << 10)

static void end_transfer(struct sender *s)
{
	if (s->is_active && s->fd >= 0)
		close(s->fd);
	s->is_active = false;
}

void sender_start(struct sender *s, struct bytes_in request)
{
	end_transfer(s);
	s->is_active = true;
	s->serial = bytes_u32(&request);
	s->fd = bulk_open(request, &s->offset, &s->size);
}

void sender_put(struct sender *s, struct frames *wire)
{
	uint8_t *body = frames_reserve(wire, 4 + PIECE_BYTES);
	struct bytes_out serial = bytes_out_of(body, 4);
	ssize_t got = s->fd < 0 ? 0
				: pread(s->fd, body + 4,
					least(s->size - s->offset, PIECE_BYTES),
					(off_t)s->offset);
	size_t n = got > 0 ? (size_t)got : 0;

	bytes_put_u32(&serial, s->serial);
	frames_commit(wire, FRAME_PULLED, 4 + n);
	s->offset += n;
	if (n == 0)
		end_transfer(s);
}
