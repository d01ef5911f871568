/* SPDX-License-Identifier: MIT */
/* What values cost on the wire, and how soon all members have them: the core of
 * scuttlebutt on many nodes, in virtual time. Each node has set one value long
 * ago, so there are as many sources as nodes.
 *
 *	measure values [N]      for some n or one: at rest; one value; one per
 *	                        node at once, but 100 at most
 *
 * Counts the size of each datagram on the wire: sealed, with UDP and IPv4. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/base/heap.h"
#include "gossip/base/mem.h"
#include "gossip/records/model.h"
#include "gossip/seal/seal.h"
#include "tests/sim/measure.h"

#define EXTRA_BYTES (SEAL_PACKET_EXTRA + 1 + 8 + 20)
#define VALUE_BYTES 100
#define DELAY_US    200
#define JITTER_US   500

struct member {
	struct gossip_id id;
	struct model *model;
	struct sb *sb;
	uint64_t wake_us;
	uint64_t n_bytes;
	uint32_t n_values, n_packets;
};

/* A message, or the time to call a member. */
struct event {
	uint64_t at_us, order;
	uint32_t from, to;
	struct sb_msg msg; /* bytes: NULL, or owned by the event */
};

struct world {
	struct random random;
	uint64_t now_us, order;
	struct member *members;
	uint32_t n;
	struct heap events;
	struct sb_out out;
	uint64_t last_us; /* when the last value arrived */
};

/* ---- Time ---- */

static bool is_before(const void *x, const void *y, const void *data)
{
	const struct event *a = x, *b = y;

	(void)data;
	return a->at_us != b->at_us ? a->at_us < b->at_us : a->order < b->order;
}

static const struct heap_order by_time = {.size = sizeof(struct event),
					  .is_before = is_before};

static void post(struct world *w, struct event e)
{
	e.order = w->order++;
	heap_push(&w->events, &by_time, &e);
}

static struct event pop(struct world *w)
{
	struct event first;

	heap_pop(&w->events, &by_time, &first);
	return first;
}

static void carry(struct world *w, uint32_t from)
{
	struct member *m = &w->members[from];

	for (size_t i = 0; i < w->out.n_sends; i++) {
		const struct sb_send *s = &w->out.sends[i];
		struct event e = {.at_us = w->now_us + DELAY_US +
					   random_below(&w->random, JITTER_US),
				  .from = from,
				  .msg = {.from = m->id, .len = s->len}};

		memcpy(&e.to, s->to.b, sizeof(e.to));
		e.msg.bytes =
			memcpy(xmalloc(s->len), w->out.bytes + s->at, s->len);
		m->n_bytes += s->len + EXTRA_BYTES;
		m->n_packets++;
		post(w, e);
	}
	m->wake_us = w->out.wake_us > w->now_us ? w->out.wake_us : w->now_us;
	post(w, (struct event){.at_us = m->wake_us, .to = from});
	sb_out_clear(&w->out);
}

static void run(struct world *w, uint64_t us)
{
	uint64_t end_us = w->now_us + us;

	while (((struct event *)heap_first(&w->events))->at_us <= end_us) {
		struct event e = pop(w);
		struct member *m = &w->members[e.to];

		w->now_us = e.at_us;
		if (e.msg.bytes != NULL)
			sb_recv(m->sb, w->now_us, &e.msg, &w->out);
		else if (e.at_us == m->wake_us)
			sb_tick(m->sb, w->now_us, &w->out);
		else
			continue;
		carry(w, e.to);
		free((void *)e.msg.bytes);
	}
	w->now_us = end_us;
}

/* ---- A cluster at rest ---- */

static void on_value(void *data, const struct model_view *view)
{
	struct member *m = data;

	(void)view;
	m->n_values++;
}

static void set_value(struct world *w, uint32_t i, const char *key)
{
	char value[VALUE_BYTES];
	struct member *m = &w->members[i];

	memset(value, 'v', sizeof(value));
	int rc = model_set(m->model, key, strlen(key), value, sizeof(value));
	assert(rc == 0);
	(void)rc;
	m->wake_us = w->now_us;
	post(w, (struct event){.at_us = w->now_us, .to = i});
}

/* Load what one member has written into another, as if from disk. */
static void teach(struct world *w, uint32_t to, uint32_t from)
{
	const struct sb_source *own = sb_own(w->members[from].sb);
	struct sb_kept kept = {.id = own->id,
			       .life = own->life,
			       .max = own->max,
			       .heard = own->max};

	sb_load_source(w->members[to].sb, &kept);
	for (const struct sb_record *r = own->first; r != NULL; r = r->next) {
		kept.version = r->version;
		kept.body = r->body;
		kept.len = r->len;
		sb_load_record(w->members[to].sb, &kept);
	}
}

static void add_member(struct world *w, uint32_t i)
{
	struct member *m = &w->members[i];
	char key[16];

	memcpy(m->id.b, &i, sizeof(i));
	m->id.b[15] = 1;
	m->model =
		model_create(&sb_defaults,
			     &(struct sb_self){.id = m->id,
					       .boot = 1,
					       .seed = random_next(&w->random)},
			     on_value, m);
	m->sb = model_sb(m->model);
	snprintf(key, sizeof(key), "old%u", i);
	int rc = model_set(m->model, key, strlen(key), "1", 1);
	assert(rc == 0);
	(void)rc;
}

static void begin(struct world *w, uint64_t seed, uint32_t n)
{
	*w = (struct world){.random = {seed},
			    .n = n,
			    .members = xcalloc(n, sizeof(*w->members))};
	for (uint32_t i = 0; i < n; i++)
		add_member(w, i);
	for (uint32_t i = 0; i < n; i++) {
		struct member *m = &w->members[i];

		for (uint32_t k = 0; k < n; k++) {
			if (k == i)
				continue;
			teach(w, i, k);
			sb_member(m->sb, &w->members[k].id, true);
		}
		sb_load_end(m->sb);
		/* The rounds of a member begin when it starts. */
		sb_tick(m->sb, random_below(&w->random, sb_defaults.period_us),
			&w->out);
		m->wake_us = w->out.wake_us;
		post(w, (struct event){.at_us = m->wake_us, .to = i});
		sb_out_clear(&w->out);
	}
	run(w, 5000 * MS);
}

static void finish(struct world *w)
{
	for (uint32_t i = 0; i < w->n; i++)
		model_destroy(w->members[i].model);
	while (w->events.n > 0)
		free((void *)pop(w).msg.bytes);
	free(w->members);
	heap_finish(&w->events);
	sb_out_finish(&w->out);
}

/* ---- Statistics ---- */

struct cost {
	double bytes, packets; /* per member, since the last reset */
	uint64_t most;	       /* of a single one */
};

static struct cost cost_of(struct world *w)
{
	struct cost c = {0};

	for (uint32_t i = 0; i < w->n; i++) {
		struct member *m = &w->members[i];

		c.bytes += (double)m->n_bytes / w->n;
		c.packets += (double)m->n_packets / w->n;
		c.most = m->n_bytes > c.most ? m->n_bytes : c.most;
		m->n_bytes = m->n_packets = 0;
	}
	return c;
}

static bool have_all(const struct world *w, uint32_t n_values)
{
	for (uint32_t i = 0; i < w->n; i++)
		if (w->members[i].n_values < n_values)
			return false;
	return true;
}

/* Set n_values values, each on another member, within 100 ms. */
static void tell(struct world *w, uint32_t n_values, const char *what,
		 double rest)
{
	uint64_t from_us = w->now_us;
	char key[32];

	cost_of(w);
	for (uint32_t i = 0; i < w->n; i++)
		w->members[i].n_values = 0;
	for (uint32_t i = 0; i < n_values; i++) {
		snprintf(key, sizeof(key), "%s%u", what, i);
		set_value(w, i, key);
		run(w, 100 * MS / n_values * (n_values > 1));
	}
	uint64_t set_us = w->now_us;
	while (!have_all(w, n_values) && w->now_us < from_us + 60000 * MS)
		run(w, MS);
	double ms = (double)(w->now_us - set_us) / MS;
	run(w, 5000 * MS);
	double s = (double)(w->now_us - from_us) / 1e6;
	struct cost c = cost_of(w);
	printf("values n %u: %u set: everywhere after %.0f ms, %.0f bytes per "
	       "value and member, %.1f packets; most at one: %llu bytes\n",
	       w->n, n_values, ms, (c.bytes - rest * s) / n_values, c.packets,
	       (unsigned long long)c.most);
}

static void values(uint64_t seed, uint32_t n)
{
	struct world w;

	begin(&w, seed, n);
	cost_of(&w);
	run(&w, 20000 * MS);
	struct cost c = cost_of(&w);
	printf("values n %u: %.0f B/s, %.1f packets/s per member at rest\n", n,
	       c.bytes / 20, c.packets / 20);
	tell(&w, 1, "one", c.bytes / 20);
	tell(&w, n < 100 ? n : 100, "many", c.bytes / 20);
	finish(&w);
}

bool measure_records(uint64_t seed, int argc, char **argv)
{
	static const uint32_t sizes[] = {3, 10, 30, 100, 300, 1000};

	if (strcmp(argv[0], "values") != 0)
		return false;
	if (argc > 1)
		values(seed, (uint32_t)strtoul(argv[1], NULL, 0));
	for (unsigned k = 0; argc == 1 && k < 6; k++)
		values(seed, sizes[k]);
	return true;
}
