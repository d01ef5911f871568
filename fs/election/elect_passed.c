/* SPDX-License-Identifier: MIT */
/* Candidates of open files, for the process that takes over. */
#include "fs/election/elect_impl.h"

#include "fs/vfs/save.h"
#include "gossip/base/util.h"

/* A caller that waits will ask the next process again, which keeps its place
 * until then. */
void elect_save(struct tree *t, const struct handle *h, struct buf *out)
{
	const struct seat *s = h->data;

	(void)t;
	buf_u8(out, s != NULL);
	if (s == NULL)
		return;
	buf_u64(out, s->election);
	buf_u32(out, s->uid);
	buf_u64(out, s->number);
	buf_u64(out, s->term);
	buf_u8(out, s->has_stood);
	buf_u8(out, s->is_told);
	buf_u8(out, s->is_lost);
	buf_u8(out, s->is_shown);
	tree_save_text(&s->value, out);
}

void elect_load(struct tree *t, struct handle *h, struct bytes_in *in)
{
	struct elect *all = elect_of(t);

	if (bytes_u8(in) == 0)
		return;
	struct seat *s = elect_seat_of(t, h);

	s->election = bytes_u64(in);
	s->uid = bytes_u32(in);
	s->number = bytes_u64(in);
	s->term = bytes_u64(in);
	s->has_stood = bytes_u8(in) != 0;
	s->is_told = bytes_u8(in) != 0;
	s->is_lost = bytes_u8(in) != 0;
	s->is_shown = bytes_u8(in) != 0;
	tree_load_text(&s->value, in);
	s->until_ms = boot_ms() + ELECT_GRACE_MS;
	if (s->number != 0)
		HASH_ADD(hh, all->by_number, number, sizeof(s->number), s);
	all->look_ms = 0;
}

void elect_save_all(struct tree *t, struct buf *out)
{
	buf_u64(out, elect_of(t)->last_number);
}

void elect_load_all(struct tree *t, struct bytes_in *in)
{
	elect_of(t)->last_number = bytes_u64(in);
}

/* Return whether a place is kept for an interrupted caller, or a request to
 * stand is under way. */
bool elect_is_busy(const struct tree *t)
{
	const struct seat *s = elect_of(t)->by_number;

	while (s != NULL && !s->is_asked && !s->is_marked &&
	       (s->is_told || s->askers != NULL))
		s = s->hh.next;
	return s != NULL;
}
