/* SPDX-License-Identifier: MIT */
/* The elections of fake_ring.h: those of the real machine, with three nodes
 * that are up, and nothing around it. The test sets how long this node
 * certainly leads. */
#ifndef TESTS_UNIT_VFS_FAKE_ELECTIONS_H
#define TESTS_UNIT_VFS_FAKE_ELECTIONS_H

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/base/buf.h"
#include "ring/machine/machine.h"

enum {
	FAKE_VOTERS = 3
};

struct fake_elections {
	struct machine *k;
	struct buf entry;
	uint64_t index;
	struct machine_origin me[FAKE_VOTERS];
	struct machine_answer answer; /* of the last operation */
	uint32_t leads_ms;
	void (*on_election)(void *data, const struct ring_election *e,
			    const struct ring_candidate *c,
			    enum ring_election_news news);
	void *data;
};

static inline void fake_on_answer(void *data,
				  const struct machine_origin *origin, int rc,
				  const struct machine_answer *answers,
				  size_t n)
{
	struct fake_elections *f = data;

	(void)origin;
	assert(rc == 0);
	if (n > 0)
		f->answer = answers[n - 1];
}

static inline void fake_on_election(void *data, const struct ring_election *e,
				    const struct ring_candidate *c,
				    enum ring_election_news news)
{
	struct fake_elections *f = data;

	if (f->on_election != NULL)
		f->on_election(f->data, e, c, news);
}

static inline void fake_entry(struct fake_elections *f)
{
	f->entry.len = 0;
	machine_entry_begin(&f->entry, f->index, 1000000 * f->index);
}

static inline void fake_apply(struct fake_elections *f)
{
	int rc = machine_apply(f->k, ++f->index, f->entry.base, f->entry.len);

	assert(rc == 0);
	(void)rc;
}

/* Start a new life of node. */
static inline void fake_up(struct fake_elections *f, int node)
{
	static char name[] = "n0";
	struct machine_origin *o = &f->me[node];
	struct machine_up up = {.id = {{(uint8_t)(node + 1)}},
				.life = {{(uint8_t)++o->boot}},
				.boot = o->boot,
				.weight = 100,
				.name = name};

	name[1] = (char)('0' + node);
	o->id = up.id;
	o->seq = o->floor = 1;
	fake_entry(f);
	machine_put_up(&f->entry, &up);
	fake_apply(f);
	o->epoch = f->index;
}

static inline int fake_election_op(struct fake_elections *f, int node,
				   const struct ring_op *op)
{
	fake_entry(f);
	machine_put_request(&f->entry, &f->me[node], op, 1);
	fake_apply(f);
	f->me[node].floor = ++f->me[node].seq;
	return f->answer.rc;
}

/* Let another node do type with number, in the election with that name. */
static inline int fake_election_by(struct fake_elections *f, int node,
				   enum ring_op_type type, const char *name,
				   uint64_t number)
{
	const struct ring_election *e =
		machine_election(f->k, name, strlen(name));

	return fake_election_op(f, node,
				&(struct ring_op){.type = type,
						  .name = "",
						  .id = e->id,
						  .token = number});
}

/* End the leadership of the leader, whose life must have ended. */
static inline void fake_expire(struct fake_elections *f, const char *name)
{
	const struct ring_election *e =
		machine_election(f->k, name, strlen(name));

	fake_entry(f);
	machine_put_expire(&f->entry, e->id, e->candidates->term);
	fake_apply(f);
}

static inline void fake_elections_init(struct fake_elections *f)
{
	static const struct gossip_id cluster = {{7}};
	const struct ring_settings s = {.vnodes = 16, .max_attempts = 1};
	const struct machine_events events = {.on_answer = fake_on_answer,
					      .on_election = fake_on_election,
					      .data = f};

	f->k = machine_create(&events);
	f->leads_ms = 6000;
	fake_entry(f);
	machine_put_settings(&f->entry, &cluster, &s);
	fake_apply(f);
	for (int i = 0; i < FAKE_VOTERS; i++)
		fake_up(f, i);
}

static inline void fake_elections_finish(struct fake_elections *f)
{
	machine_destroy(f->k);
	free(f->entry.base);
}

#endif
