/* SPDX-License-Identifier: MIT */
/* Sets and clears the flags that hide a key on this node, and lists the changed
 * keys that view.c processes at the end of ring_run(). */
#include "gossip/base/util.h"
#include "ring/ring_impl.h"

void view_list_change(struct ring *r, struct changed change)
{
	struct views *v = &r->views;

	v->changed = xgrown(v->changed, v->n_changed, &v->cap_changed,
			    sizeof(*v->changed));
	v->changed[v->n_changed++] = change;
}

/* Queue a change report for key. `note` means that its note has changed. */
void view_touch(struct ring *r, struct ring_key *key, bool note)
{
	if (!(key->told & TOLD_CHANGED))
		view_list_change(
			r, (struct changed){.id = key->id, .gone = SIZE_MAX});
	key->told |= TOLD_CHANGED | (note ? TOLD_NOTE : 0);
}

void view_unmark(struct ring *r, struct ring_key *key, uint8_t mark)
{
	if (!(key->hidden & mark))
		return;
	key->hidden &= (uint8_t)~mark;
	view_touch(r, key, false);
}

/* Forget that key was reported to the daemon as listed in view. */
void view_untell(struct ring_key *key, enum ring_view view)
{
	key->told &= (uint8_t) ~(1U << view);
}

void view_mark(struct ring *r, struct ring_key *key, uint8_t mark)
{
	if (key->hidden & mark)
		return;
	key->hidden |= mark;
	view_touch(r, key, false);
}

/* Hide or show a key that failed here, and that other nodes should try
 * first. */
void view_hold_back(struct ring *r, struct ring_key *key, bool on)
{
	if (on == ((key->hidden & HIDDEN_HELD_BACK) != 0))
		return;
	key->hidden ^= HIDDEN_HELD_BACK;
	r->views.n_held_back += on ? 1 : (size_t)-1;
	view_touch(r, key, false);
}
