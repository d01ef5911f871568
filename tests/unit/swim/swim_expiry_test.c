/* SPDX-License-Identifier: MIT */
/* Pinned members do not expire (I14). A few SWIM members run in virtual time, on a
 * network without delay or loss. */
#include "gossip/swim/swim.h"
#include "tests/unit/check.h"

#define N	  4
#define DEAD	  0 /* the member that dies */
#define SECOND_US UINT64_C(1000000)
#define HOUR_US	  (3600 * SECOND_US)

static struct facts_pool pool;
static struct swim *members[N];
static struct swim_out outs[N];
static unsigned n_overdue[N];
static uint32_t n_boots;
static uint64_t now_us = SECOND_US;

static struct gossip_id id_of(int i)
{
	return (struct gossip_id){{(uint8_t)(i + 1), [15] = (uint8_t)i}};
}

static struct gossip_addr addr_of(int i)
{
	return (struct gossip_addr){.port = (uint16_t)(i + 1)};
}

static void deliver(int from)
{
	struct swim_out *out = &outs[from];

	for (size_t k = 0; k < out->n_events; k++)
		n_overdue[from] += out->events[k].kind == SWIM_OVERDUE;
	for (size_t k = 0; k < out->n_sends; k++) {
		const struct swim_send *s = &out->sends[k];
		struct swim_msg msg = {addr_of(from), out->bytes + s->at,
				       s->len, s->on_stream};
		int to = s->to.port - 1;

		if (members[to] != NULL)
			swim_recv(members[to], now_us, &msg, &outs[to]);
	}
	swim_out_clear(out);
}

static void run_for(unsigned seconds)
{
	for (unsigned step = 0; step < seconds * 100; step++) {
		now_us += SECOND_US / 100;
		for (int i = 0; i < N; i++) {
			if (members[i] == NULL)
				continue;
			swim_tick(members[i], now_us, &outs[i]);
			deliver(i);
			swim_check(members[i]);
		}
	}
}

static void skip_hours(unsigned hours)
{
	now_us += hours * HOUR_US;
	run_for(20);
}

static void start(int i)
{
	char name[] = {(char)('a' + i), '\0'};
	struct swim_self self = {.id = id_of(i),
				 .boot = ++n_boots,
				 .addr = addr_of(i),
				 .name = name};

	members[i] = swim_create(&swim_lan, &self, &pool, n_boots);
	swim_start(members[i], now_us, &outs[i]);
}

static void join(int i)
{
	struct gossip_addr first = addr_of(1);

	swim_join(members[i], now_us, &first, &outs[i]);
	run_for(20);
}

static void stop(int i)
{
	swim_destroy(members[i]);
	members[i] = NULL;
	swim_out_finish(&outs[i]);
	outs[i] = (struct swim_out){0};
	n_overdue[i] = 0;
}

static void pin(int i, bool is_pinned)
{
	struct gossip_id id = id_of(DEAD);

	swim_pin(members[i], now_us, &id, is_pinned, &outs[i]);
}

/* Get the status of the dead member, as i knows it. */
static unsigned seen_by(int i)
{
	struct gossip_id id = id_of(DEAD);
	struct swim_view view;

	return swim_find(members[i], &id, &view) ? view.status : SWIM_UNKNOWN;
}

/* Members 1 and 2 remain, and have pinned the dead one. */
static void begin(void)
{
	for (int i = 0; i < N; i++)
		stop(i);
	for (int i = 0; i < 3; i++)
		start(i);
	join(DEAD);
	join(2);
	pin(1, true);
	pin(2, true);
	stop(DEAD);
	run_for(10);
}

static void test_stays(void)
{
	begin();
	skip_hours(23);
	check_int(n_overdue[1], 0);
	skip_hours(2);
	check_int(seen_by(1), MEMBER_DEAD);
	check_int(n_overdue[1], 1);
	start(DEAD); /* it knows nobody */
	run_for(30);
	check_int(seen_by(1), MEMBER_ALIVE);
	ok("I14: after 25 hours a pinned member is listed, and is contacted");
}

static void test_spreads(void)
{
	begin();
	skip_hours(25);
	start(3);
	join(3);
	check_int(seen_by(3), SWIM_UNKNOWN);
	pin(3, true);
	run_for(10);
	check_int(seen_by(3), MEMBER_DEAD);
	ok("a new member learns of a long-dead member only after pinning it "
	   "too");

	struct gossip_id id = id_of(DEAD);

	check_int(swim_forget(members[3], now_us, &id, &outs[3]), 0);
	run_for(10);
	check_int(seen_by(1), MEMBER_FORGOTTEN);
	ok("the new member can forget the pinned member");
}

static void test_unpinned(void)
{
	struct gossip_id id = id_of(DEAD);
	struct swim_view view;

	begin();
	check(swim_find(members[1], &id, &view), "it is known");
	const struct facts *kept = facts_keep(view.facts);

	skip_hours(25);
	pin(1, false);
	pin(2, false);
	run_for(1);
	check_int(seen_by(1), SWIM_UNKNOWN);
	ok("a long-dead member expires when it is no longer pinned");

	start(3);
	pin(3, true);
	swim_miss(members[3], now_us, kept, &outs[3]);
	facts_drop(&pool, kept);
	join(3);
	check_int(seen_by(1), SWIM_UNKNOWN);
	ok("an outdated pin does not bring an expired member back");

	pin(1, true);
	run_for(10);
	check_int(seen_by(1), MEMBER_DEAD);
	ok("a dead member that was loaded from disk is announced to those who "
	   "pin it");
}

int main(void)
{
	facts_pool_init(&pool);
	test_stays();
	test_spreads();
	test_unpinned();
	for (int i = 0; i < N; i++)
		stop(i);
	facts_pool_finish(&pool);
	return 0;
}
