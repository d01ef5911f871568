/* SPDX-License-Identifier: MIT */
/* What SWIM says of the other nodes. SWIM only suspects; the log decides. */
#include "gossip/base/mem.h"
#include "ring/ring_impl.h"

static struct member *find(const struct ring *r, const struct gossip_id *id)
{
	struct member *m;

	HASH_FIND(hh, r->members.by_id, id, sizeof(*id), m);
	return m;
}

const struct member *member_find(const struct ring *r,
				 const struct gossip_id *id)
{
	return find(r, id);
}

static struct member *add(struct members *all, const struct gossip_id *id)
{
	struct member *m = xcalloc(1, sizeof(*m));

	all->items = xgrown(all->items, all->n, &all->cap, sizeof(*all->items));
	all->items[all->n++] = m;
	m->id = *id;
	m->level = 1;
	HASH_ADD(hh, all->by_id, id, sizeof(m->id), m);
	return m;
}

bool member_set(struct ring *r, const struct gossip_id *id,
		enum member_state state)
{
	struct member *m = find(r, id);

	if (m != NULL && m->state == state)
		return false;
	if (m == NULL)
		m = add(&r->members, id);
	m->state = state;
	m->since_ms = r->now_ms;
	if (state == MEMBER_ALIVE) {
		m->was_alive = true;
		m->retirement = RING_NOT_RETIRED;
	}
	r->members.n_changes++;
	return true;
}

bool member_supports_floor(const struct ring *r, const struct gossip_id *id)
{
	const struct member *m = member_find(r, id);

	return ring_is_self(r, id) || (m != NULL && m->level >= ring_floor(r));
}

void member_set_level(struct ring *r, const struct gossip_id *id,
		      unsigned level)
{
	struct member *m = find(r, id);

	if (m != NULL)
		m->level = level;
}

bool member_forget(struct ring *r, const struct gossip_id *id)
{
	struct members *all = &r->members;
	struct member *m = find(r, id);
	size_t i = 0;

	if (m == NULL)
		return true;
	/* The leader removes a server only if it knows that it is forgotten. */
	if (m->state != MEMBER_FORGOTTEN || log_server_of(r, id) != NULL)
		return false;
	while (all->items[i] != m)
		i++;
	all->items[i] = all->items[--all->n];
	HASH_DELETE(hh, all->by_id, m);
	free(m);
	return true;
}

const struct member *member_next_alive(struct ring *r)
{
	struct members *all = &r->members;

	for (size_t i = 0; i < all->n; i++) {
		const struct member *m = all->items[all->next++ % all->n];

		if (m->state == MEMBER_ALIVE && !ring_is_self(r, &m->id))
			return m;
	}
	return NULL;
}

void member_destroy(struct ring *r)
{
	struct members *all = &r->members;

	HASH_CLEAR(hh, all->by_id);
	for (size_t i = 0; i < all->n; i++)
		free(all->items[i]);
	free(all->items);
}
