/* SPDX-License-Identifier: MIT */
#include "fs/keys/schedule.h"

#include "gossip/base/hash.h"
#include "gossip/base/util.h"

struct entry {
	uint64_t id;
	uint64_t due_ms;
	uint32_t n_periods; /* length of the current interval */
	uint32_t at;	    /* index in the heap by_due */
};

static struct entry *entry_of(const void *item)
{
	return *(struct entry *const *)item;
}

static bool is_due_before(const void *a, const void *b, const void *data)
{
	const struct entry *x = entry_of(a);
	const struct entry *y = entry_of(b);

	(void)data;
	return x->due_ms != y->due_ms ? x->due_ms < y->due_ms : x->id < y->id;
}

static void set_heap_index(const void *item, uint32_t at, const void *data)
{
	(void)data;
	entry_of(item)->at = at;
}

static const struct heap_order order = {sizeof(struct entry *), is_due_before,
					set_heap_index, NULL};

static struct entry *entry_at(const struct schedule *s, size_t i)
{
	return entry_of(heap_item(&s->by_due, &order, i));
}

static struct entry *find_entry(const struct schedule *s, uint64_t id)
{
	uint64_t hash = hash_number(id);
	size_t at = index_begin(&s->by_id, hash);
	struct entry *e = index_next(&s->by_id, hash, &at);

	while (e != NULL && e->id != id)
		e = index_next(&s->by_id, hash, &at);
	return e;
}

static void reschedule(struct schedule *s, struct entry *e, uint64_t due_ms)
{
	e->due_ms = due_ms;
	heap_replace(&s->by_due, &order, e->at, (const void *)&e);
}

void schedule_finish(struct schedule *s)
{
	for (size_t i = 0; i < s->by_due.n; i++)
		free(entry_at(s, i));
	heap_finish(&s->by_due);
	index_finish(&s->by_id);
}

void schedule_add(struct schedule *s, uint64_t id, uint64_t due_ms)
{
	struct entry *e = find_entry(s, id);

	if (e != NULL) {
		reschedule(s, e, least(e->due_ms, due_ms));
		return;
	}
	e = xmalloc(sizeof(*e));
	*e = (struct entry){.id = id, .due_ms = due_ms, .n_periods = 1};
	index_put(&s->by_id, hash_number(id), e);
	heap_push(&s->by_due, &order, (const void *)&e);
}

void schedule_remove(struct schedule *s, uint64_t id)
{
	struct entry *e = s->by_due.n > 0 ? find_entry(s, id) : NULL;

	if (e == NULL)
		return;
	index_remove(&s->by_id, hash_number(id), e);
	heap_remove(&s->by_due, &order, e->at);
	free(e);
	if (s->by_due.n == 0) /* Release the tables of a large backlog. */
		schedule_finish(s);
}

uint64_t schedule_due_ms(const struct schedule *s)
{
	if (s->by_due.n == 0)
		return UINT64_MAX;
	uint64_t due_ms = entry_at(s, 0)->due_ms;

	return s->n_sent == SCHEDULE_BURST && due_ms < s->tick_end_ms
		       ? s->tick_end_ms
		       : due_ms;
}

bool schedule_next(struct schedule *s, uint64_t now_ms, uint64_t *id)
{
	if (now_ms < schedule_due_ms(s))
		return false;
	if (now_ms >= s->tick_end_ms) {
		s->tick_end_ms = now_ms + SCHEDULE_TICK_MS;
		s->n_sent = 0;
	}
	struct entry *e = entry_at(s, 0);

	s->n_sent++;
	*id = e->id;
	if (e->n_periods < SCHEDULE_PERIODS_MAX)
		e->n_periods *= 2;
	if (s->period_ms == 0)
		schedule_remove(s, e->id);
	else
		reschedule(s, e,
			   now_ms + (uint64_t)e->n_periods * s->period_ms);
	return true;
}

bool schedule_get(const struct schedule *s, size_t i, uint64_t *id)
{
	if (i >= s->by_due.n)
		return false;
	*id = entry_at(s, i)->id;
	return true;
}
