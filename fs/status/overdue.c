/* SPDX-License-Identifier: MIT */
#include "fs/status/overdue.h"

#include <stdio.h>
#include <string.h>

#include "gossip/base/util.h"

enum {
	SLICE = 2048,		 /* keys examined in one step */
	PAUSE_MIN_MS = 1000,	 /* the shortest pause between two scans */
	KEYS_PER_PAUSE_MS = 100, /* so a million keys give a pause of 10 s */
};

static bool is_watched(const struct ring_queue *q)
{
	return q->policy[RING_POLICY_MAX_AGE] != 0 &&
	       !ring_queue_is_halted(q) &&
	       q->policy[RING_POLICY_SPREAD] == RING_SPREAD_NONE;
}

/* Return the first watched queue whose id is at least id, or NULL. */
static const struct ring_queue *find_watched(const struct ring *r, uint32_t id)
{
	const struct ring_queue *q = ring_queue_id(r, id);

	/* The previous queue, if it still exists, shortens the search. */
	if (q == NULL)
		q = ring_next_queue(r, ring_queue_id(r, id - 1));
	while (q != NULL && (q->id < id || !is_watched(q)))
		q = ring_next_queue(r, q);
	return q;
}

static void update_oldest(struct overdue_scan *s, const struct ring_queue *q,
			  const struct ring_key *key)
{
	if (key == NULL || key->queue != q->id)
		return;
	uint64_t us = ring_key_aging_since_us(q, key);

	if (us == 0 || (s->oldest_us != 0 && us > s->oldest_us))
		return;
	s->oldest_us = us;
	s->oldest.id = key->id;
	snprintf(s->oldest.item, sizeof(s->oldest.item), "%s",
		 ring_key_item(key));
}

static void move_to_queue(struct overdue_scan *s, uint32_t id)
{
	s->queue = id;
	s->n_left = s->oldest_us = 0;
}

static void record_if_overdue(struct overdue_scan *s,
			      const struct ring_queue *q, uint64_t now_us)
{
	uint64_t age_ms = (now_us - least(s->oldest_us, now_us)) / 1000;

	if (s->oldest_us == 0 || age_ms <= q->policy[RING_POLICY_MAX_AGE])
		return;
	s->oldest.age_s = age_ms / 1000;
	s->oldest.is_private = ring_queue_is_private(q);
	memcpy(s->oldest.queue, q->name, sizeof(q->name));
	if (s->found.n < OVERDUE_NAMED)
		s->found.at[s->found.n] = s->oldest;
	s->found.n++;
}

/* The list changes between slices. A removal moves keys towards its front, so it is read
 * from the back. In rare cases a key moves the other way and is missed. That must not
 * interrupt an alarm, so the keys of the last result are always examined. */
static void scan_slice(struct overdue *o, const struct ring *r,
		       const struct ring_queue *q, uint64_t now_us)
{
	struct overdue_scan *s = &o->scan;
	size_t n = 0;
	const uint64_t *ids =
		ring_lives(r, q->id, RING_VIEW_KEYS, RING_NONE, &n);

	if (s->queue != q->id)
		move_to_queue(s, q->id);
	if (s->n_left == 0 || s->n_left > n)
		s->n_left = n;
	for (size_t i = 0; i < SLICE && s->n_left > 0; i++, s->n_examined++)
		update_oldest(s, q, ring_find_id(r, ids[--s->n_left]));
	if (s->n_left > 0)
		return;
	for (size_t i = 0; i < least(o->result.n, OVERDUE_NAMED); i++)
		update_oldest(s, q, ring_find_id(r, o->result.at[i].id));
	record_if_overdue(s, q, now_us);
	move_to_queue(s, q->id + 1);
}

static void end_scan(struct overdue *o, const struct ring *r, uint64_t now_ms)
{
	o->result = o->scan.found;
	o->due_ms = now_ms +
		    most(PAUSE_MIN_MS, o->scan.n_examined / KEYS_PER_PAUSE_MS);
	o->is_unused = o->result.n == 0 && find_watched(r, RING_TOP) == NULL;
	o->scan = (struct overdue_scan){.queue = RING_TOP};
}

uint64_t overdue_step(struct overdue *o, const struct ring *r, uint64_t now_ms,
		      uint64_t now_us)
{
	size_t limit = o->scan.n_examined + SLICE;

	while (!o->is_unused && now_ms >= o->due_ms &&
	       o->scan.n_examined < limit) {
		const struct ring_queue *q = find_watched(r, o->scan.queue);

		if (q != NULL)
			scan_slice(o, r, q, now_us);
		else
			end_scan(o, r, now_ms);
	}
	return o->is_unused ? UINT64_MAX : most(o->due_ms, now_ms);
}
