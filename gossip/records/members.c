/* SPDX-License-Identifier: MIT */
/* The known members, and how many of our own records each is known to have. */
#include <stdlib.h>

#include "gossip/base/mem.h"
#include "gossip/records/scuttlebutt_impl.h"

struct sb_member *sb_find_member(struct sb *s, const struct gossip_id *id)
{
	for (size_t i = 0; i < s->n_members; i++)
		if (gossip_id_equal(&s->members[i].id, id))
			return &s->members[i];
	return NULL;
}

void sb_member(struct sb *s, const struct gossip_id *id, bool is_reachable)
{
	struct sb_member *m = sb_find_member(s, id);

	if (gossip_id_equal(id, &s->id))
		return;
	if (m == NULL) {
		s->members = xgrown(s->members, s->n_members, &s->cap_members,
				    sizeof(*m));
		m = &s->members[s->n_members++];
		*m = (struct sb_member){.id = *id};
	}
	m->is_reachable = is_reachable;
}

void sb_forget(struct sb *s, const struct gossip_id *id)
{
	struct sb_member *m = sb_find_member(s, id);

	if (m == NULL)
		return;
	free(m->queued);
	*m = s->members[--s->n_members];
}

void sb_note_acked(struct sb *s, const struct gossip_id *id, uint64_t version)
{
	struct sb_member *m = sb_find_member(s, id);

	if (m != NULL && m->acked < version)
		m->acked = version;
}

bool sb_has_acked(const struct sb *s, const struct sb_member *m)
{
	return s->own->last == NULL || m->acked >= s->own->last->version;
}

bool sb_is_replicated(const struct sb *s)
{
	for (size_t i = 0; i < s->n_members; i++)
		if (sb_has_acked(s, &s->members[i]))
			return true;
	return s->n_members == 0;
}
