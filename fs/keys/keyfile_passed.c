/* SPDX-License-Identifier: MIT */
/* Open files of keys, for the process that takes over. */
#include "fs/keys/keyfile.h"

#include "fs/posix/maker.h"
#include "gossip/base/util.h"

void keyfile_save(struct tree *t, const struct handle *h, struct buf *out)
{
	const struct keyfile *f = h->data;

	(void)t;
	buf_u8(out, f != NULL);
	if (f == NULL)
		return;
	buf_u64(out, f->token);
	buf_u8(out, f->maker != NULL);
	buf_u8(out, f->is_torn);
	buf_u64(out, (uint64_t)f->next);
}

void keyfile_load(struct tree *t, struct handle *h, struct bytes_in *in)
{
	if (bytes_u8(in) == 0)
		return;
	struct keyfile *f = h->data = xcalloc(1, sizeof(*f));

	f->token = bytes_u64(in);
	f->maker = bytes_u8(in) != 0 ? maker_loaded(t, h->id) : NULL;
	f->is_torn = bytes_u8(in) != 0;
	f->next = (off_t)bytes_u64(in);
}
