/* SPDX-License-Identifier: MIT */
/* Pings the addresses in the bootstrap list, at which empty nodes may create a cluster
 * (I15).
 *
 * An empty node creates no cluster after it has received a packet from an existing
 * one, but it listens for only a few seconds. So in every round, the watchers ping
 * each listed address that no live member advertises. The watchers are the live
 * members with the lowest ids among those that have the same list. Each member
 * works that out from its own table, so every side of a partition has watchers.
 *
 * The same pings find members that answer at a listed address, but advertise
 * another one. A member that is not a watcher pings only to learn that, and
 * rarely. */
#include "gossip/swim/swim_impl.h"

#define N_WATCHERS 3
/* A member that is not a watcher pings once in this many rounds, apart from retries. */
#define SLOW_ROUNDS 10
/* The list counts as silent after more than this many unanswered rounds of pings. */
#define SILENT_PINGS 4

/* Return the member in this slot if it is alive or suspect, or else NULL. While this
 * node is isolated, it suspects nobody (F2), so its table is unreliable, and only the
 * node itself counts as live. */
static const struct member *live_member(const struct swim *s, uint32_t slot)
{
	const struct member *m = member_at(&s->members, slot);

	if (m->facts == NULL || !m->is_verified || m->status > MEMBER_SUSPECT)
		return NULL;
	return slot == MEMBER_SELF || !s->is_isolated ? m : NULL;
}

static bool is_watcher(const struct swim *s, const struct swim_list *list)
{
	const struct gossip_id *self = &swim_me(s)->facts->id;
	unsigned n = 0;

	for (uint32_t i = 0; i < s->members.n_slots && n < N_WATCHERS; i++) {
		const struct member *m = live_member(s, i);

		n += m != NULL && m->status == MEMBER_ALIVE &&
		     memcmp(&m->facts->id, self, sizeof(*self)) < 0 &&
		     list->is_shared_by(list->data, &m->facts->id);
	}
	return n < N_WATCHERS;
}

/* Return whether a live member is known to listen at addr. */
static bool is_occupied(const struct swim *s, const struct swim_list *list,
			const struct gossip_addr *addr)
{
	for (uint32_t i = 0; i < s->members.n_slots; i++) {
		const struct member *m = live_member(s, i);

		if (m != NULL && gossip_addr_equal(&m->facts->addr, addr))
			return true;
	}
	return list->is_self(list->data, addr);
}

static bool is_any_occupied(const struct swim *s, const struct swim_list *list)
{
	for (size_t i = 0; i < list->n; i++)
		if (is_occupied(s, list, &list->addrs[i]))
			return true;
	return false;
}

/* Ping each listed address at which no live member is known. The pings carry no
 * updates, because each copy of an update counts towards its retransmit limit, and most
 * of these pings reach no member. */
static void ping_vacant(struct swim *s, const struct swim_list *list)
{
	for (size_t i = 0; i < list->n; i++)
		if (!is_occupied(s, list, &list->addrs[i]))
			swim_say(s, &(struct say){.to = list->addrs[i],
						  .kind = WIRE_PING,
						  .seq = s->listed.seq,
						  .room = WIRE_HEADER_BYTES});
}

bool swim_listed_is_silent(const struct swim *s)
{
	return s->listed.n_unanswered > SILENT_PINGS;
}

void swim_listed_round(struct swim *s, const struct swim_list *list)
{
	struct listed *l = &s->listed;
	bool may_be_silent = list->is_complete && !is_any_occupied(s, list);
	bool is_retry = l->n_unanswered > 0 && !swim_listed_is_silent(s);
	bool is_due = l->n_rounds++ % SLOW_ROUNDS == 0 || is_retry;

	if (!may_be_silent)
		l->n_unanswered = 0;
	if (!(may_be_silent && is_due) && !is_watcher(s, list))
		return;
	ping_vacant(s, list);
	if (may_be_silent && !swim_listed_is_silent(s))
		l->n_unanswered++;
}

/* An ack is recognized by its sequence number, because a member with several
 * addresses may send it from any of them. */
void swim_listed_ack(struct swim *s, const struct wire_header *h)
{
	if (h->seq == s->listed.seq && (h->flags & WIRE_HAS_LEFT) == 0)
		s->listed.n_unanswered = 0;
}
