/* SPDX-License-Identifier: MIT */
/* Decides how long a member that has died or left stays in the table (I6, I14).
 *
 * 	          half of tombstone_us        tombstone_us
 * 	  gone ------------------------> old --------------> removed
 *
 * An old member "fades": this node stops gossiping about it, so that it can disappear
 * from all tables. A pinned member, such as a Raft voter, neither fades nor is removed.
 * It is gossiped as old, and only nodes that have also pinned it accept such an update.
 * So a node with outdated pins cannot bring back a member that the others have removed. */
#include "gossip/swim/swim_impl.h"

bool swim_is_pinned(const struct swim *s, const struct gossip_id *id)
{
	for (size_t i = 0; i < s->n_pins; i++)
		if (gossip_id_equal(&s->pins[i], id))
			return true;
	return false;
}

void swim_make_old(struct swim *s, uint32_t slot)
{
	struct member *m = member_at(&s->members, slot);

	m->verdict->is_old = true;
	members_fade(&s->members, slot);
	if (swim_is_pinned(s, &m->facts->id))
		members_unfade(&s->members, slot);
	members_set_due(&s->members, slot,
			m->since_us + s->config.tombstone_us);
}

void swim_apply_pins(struct swim *s)
{
	for (uint32_t slot = 0; slot < s->members.n_slots; slot++) {
		const struct member *m = member_at(&s->members, slot);

		if (m->facts != NULL && m->verdict != NULL &&
		    m->verdict->is_old)
			swim_make_old(s, slot);
	}
}

void swim_expire(struct swim *s, uint32_t slot)
{
	struct member *m = member_at(&s->members, slot);
	bool is_pinned = swim_is_pinned(s, &m->facts->id);

	swim_event(s, &(struct swim_event){
			      .kind = is_pinned ? SWIM_OVERDUE : SWIM_GONE,
			      .id = m->facts->id,
			      .incarnation = m->incarnation,
			      .was = m->status,
			      .is = is_pinned ? m->status : SWIM_UNKNOWN});
	if (is_pinned) {
		members_set_due(&s->members, slot, NEVER);
		return;
	}
	/* The member leaves the table, but its address is still tried, as it
	 * may come back (I7). */
	if (m->status == MEMBER_DEAD)
		swim_contact(s, &m->facts->addr);
	if (swim_traces(s, SWIM_TRACE_STATUS))
		swim_line(s, SWIM_TRACE_STATUS, "%s long %s -> no memory of it",
			  swim_name(s, &m->facts->id),
			  member_state_name(m->status));
	members_remove(&s->members, slot);
}
