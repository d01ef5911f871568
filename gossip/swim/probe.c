/* SPDX-License-Identifier: MIT */
/* The failure detector: SWIM 3.1 and 4.3, with Lifeguard's LHA-Probe.
 *
 * A round probes one member with a ping. If there is no ack in time, k helpers
 * are asked to ping it. If there is no ack by the end of the round, and not
 * before (F5), the member is accused. The result of a round says something
 * about ourselves, too: the health score stretches our own timeouts when we
 * seem to be the slow one. */
#include "gossip/swim/swim_impl.h"

#include <stdio.h>

#define SPARED_MAX 4 /* turns in a row: probes also compare the tables */

/* F10: a member that was heard by other means needs no probe. But if this
 * member doubts itself, it probes everybody, to find out. */
static bool is_spared(const struct swim *s, struct member *m)
{
	bool is_spared = m->is_heard && m->n_spared < SPARED_MAX &&
			 m->status == MEMBER_ALIVE && s->health == 0 &&
			 !s->is_isolated;

	m->is_heard = false;
	m->n_spared = is_spared ? m->n_spared + 1 : 0;
	return is_spared;
}

/* F11: every second turn belongs to our successor. So each member is probed at
 * least every second period, while by random turns alone one in a hundred is
 * left alone for almost five (SWIM 3.1). Nobody watches the same member for
 * long: an accusation changes the table, and that the order. */
static uint32_t next_target(struct swim *s)
{
	uint32_t successor = members_successor(&s->members);

	s->was_successor = !s->was_successor && successor != MEMBER_NONE;
	if (s->was_successor)
		members_take_turn(&s->members, successor);
	return members_next_turn(&s->members, IN_ROUND);
}

static void begin_probe(struct swim *s, struct probe *p)
{
	uint64_t stretch = s->health + 1;
	uint32_t slot = next_target(s);

	p->began_us = s->now_us;
	p->end_us = s->now_us + s->config.period_us * stretch;
	p->n_helpers = p->nacked = 0;
	if (slot == MEMBER_NONE || /* we are alone (F8) */
	    is_spared(s, member_at(&s->members, slot))) {
		p->stage = IDLE;
		p->next_us = p->end_us;
		return;
	}
	p->stage = DIRECT;
	p->next_us = s->now_us + s->config.timeout_us * stretch;
	p->seq = ++s->seq;
	p->target = member_at(&s->members, slot)->facts->id;
	p->n_acks = member_at(&s->members, slot)->n_acks;
	swim_line(s, SWIM_TRACE_PROBE, "turn of %s -> probe",
		  swim_name(s, &p->target));
	swim_say_to(s, slot, WIRE_PING, p->seq);
}

static void ask_helper(struct swim *s, struct probe *p, uint32_t helper,
		       uint32_t target)
{
	struct member *m = member_at(&s->members, helper);
	struct member *t = member_at(&s->members, target);
	struct say say = {
		.to = m->facts->addr,
		.kind = WIRE_HELP,
		.version = (uint8_t)wire_common_version(m->facts->oldest,
							m->facts->newest),
		.seq = p->seq,
		.subject = &p->target,
		.subject_boot = incarnation_boot(t->incarnation),
	};

	p->helpers[p->n_helpers++] = m->facts->id;
	swim_say(s, &say);
}

/* There was no ack in time: ask helpers to try by other routes. */
static void ask_helpers(struct swim *s, struct probe *p)
{
	uint32_t target = members_find(&s->members, &p->target);
	struct member_set_list *live = &s->members.sets[IN_LIVE];
	char names[160] = "";
	int len = 0;

	p->next_us = p->end_us;
	p->stage = ANSWERED;
	if (target == MEMBER_NONE ||
	    member_is_gone(member_at(&s->members, target)))
		return; /* another member has reported its end */
	p->stage = INDIRECT;
	uint32_t n = members_choose(&s->members, IN_LIVE, s->config.n_helpers,
				    target);
	for (uint32_t i = 0; i < n; i++) {
		ask_helper(s, p, live->slots[i], target);
		if (len < (int)sizeof(names))
			len += snprintf(names + len,
					sizeof(names) - (size_t)len, " %s",
					swim_name(s, &p->helpers[i]));
	}
	swim_line(s, SWIM_TRACE_PROBE, "no ack from %s -> %s%s",
		  swim_name(s, &p->target),
		  n > 0 ? "indirect probe by" : "nobody to ask", names);
}

/* Lifeguard: if a helper did not even send a nack, the fault is
 * probably ours. */
static void fail_round(struct swim *s, struct probe *p)
{
	unsigned n_nacks = (unsigned)__builtin_popcount(p->nacked);
	uint32_t slot = members_find(&s->members, &p->target);

	if (slot == MEMBER_NONE || member_is_gone(member_at(&s->members, slot)))
		return; /* another member has found out earlier */
	if (p->n_helpers > 0 && s->config.has_nack)
		swim_health_add(s, (int)(p->n_helpers - n_nacks));
	else
		swim_health_add(s, 1);
	swim_health_round(s, true);
	if (s->is_isolated && n_nacks == 0) {
		member_at(&s->members, slot)->is_silent = true;
		swim_line(s, SWIM_TRACE_PROBE,
			  "no answer from %s, but isolated -> no accusation",
			  swim_name(s, &p->target));
		return;
	}
	swim_accuse(s, slot, &swim_me(s)->facts->id, "no answer from");
	if (s->config.has_buddy)
		swim_say_to(s, slot, WIRE_NEWS, 0);
}

static void lane_tick(struct swim *s, struct probe *p)
{
	while (s->now_us >= p->next_us) {
		if (p->stage == DIRECT) {
			ask_helpers(s, p);
			continue;
		}
		if (p->stage == INDIRECT)
			fail_round(s, p);
		begin_probe(s, p);
	}
}

/* The round succeeded: the target answered, or a helper reached it. */
static void succeed(struct swim *s, struct probe *p,
		    const struct wire_header *h)
{
	uint32_t slot = members_find(&s->members, &p->target);

	if (slot != MEMBER_NONE && gossip_id_equal(&h->from, &p->target))
		member_at(&s->members, slot)->rtt_us =
			(uint32_t)(s->now_us - p->began_us);
	if (slot != MEMBER_NONE &&
	    member_at(&s->members, slot)->n_acks == p->n_acks)
		member_at(&s->members, slot)->n_acks++;
	if (p->stage == INDIRECT)
		swim_line(s, SWIM_TRACE_PROBE,
			  "late ack from %s by %s -> alive",
			  swim_name(s, &p->target), swim_name(s, &h->from));
	p->stage = ANSWERED;
	p->next_us = p->end_us;
	swim_health_add(s, -1);
	swim_health_round(s, false);
}

static struct probe *round_of(struct swim *s, const struct wire_header *h)
{
	for (unsigned i = 0; i < s->config.n_probes; i++) {
		struct probe *p = &s->probes[i];

		if ((p->stage == DIRECT || p->stage == INDIRECT) &&
		    p->seq == h->seq &&
		    gossip_id_equal(&p->target, &h->subject))
			return p;
	}
	return NULL;
}

/* ---- Probes for others ---- */

static void tell_asker(struct swim *s, const struct relay *r,
		       enum wire_kind kind)
{
	swim_say(s, &(struct say){.to = r->to,
				  .room = r->room,
				  .kind = (uint8_t)kind,
				  .seq = r->asked_seq,
				  .subject = &r->target});
}

static void drop_relay(struct swim *s, unsigned i)
{
	s->relays[i] = s->relays[--s->n_relays];
}

static struct relay *relay_of(struct swim *s, const struct wire_header *h)
{
	for (unsigned i = 0; i < s->n_relays; i++)
		if (s->relays[i].seq == h->seq &&
		    gossip_id_equal(&s->relays[i].target, &h->subject))
			return &s->relays[i];
	return NULL;
}

void swim_probe_help(struct swim *s, const struct wire_header *h,
		     const struct gossip_addr *from, size_t room)
{
	uint32_t slot = members_find(&s->members, &h->subject);
	struct relay r = {.target = h->subject,
			  .to = *from,
			  .room = room,
			  .asked_seq = h->seq,
			  .seq = ++s->seq,
			  .nack_us = s->now_us + s->config.timeout_us / 5 * 4,
			  .end_us = s->now_us + 2 * s->config.timeout_us};

	if (slot == MEMBER_NONE || slot == MEMBER_SELF ||
	    s->n_relays == RELAYS_MAX) {
		tell_asker(s, &r, WIRE_NACK);
		return;
	}
	s->relays[s->n_relays++] = r;
	swim_line(s, SWIM_TRACE_PROBE, "asked by %s -> probe %s for it",
		  swim_name(s, &h->from), swim_name(s, &h->subject));
	swim_say_to(s, slot, WIRE_PING, r.seq);
}

static void relays_tick(struct swim *s)
{
	for (unsigned i = 0; i < s->n_relays;) {
		struct relay *r = &s->relays[i];

		if (s->now_us >= r->nack_us) {
			r->nack_us = NEVER;
			if (s->config.has_nack)
				tell_asker(s, r, WIRE_NACK);
		}
		if (s->now_us >= r->end_us)
			drop_relay(s, i);
		else
			i++;
	}
}

/* F12: any ack proves that datagrams reach the member, however late it is. */
static void record_ack(struct swim *s, const struct gossip_id *id)
{
	uint32_t slot = members_find(&s->members, id);

	if (slot == MEMBER_NONE)
		return;
	member_at(&s->members, slot)->is_silent = false;
	if (!member_at(&s->members, slot)->owes_ack)
		return;
	member_at(&s->members, slot)->owes_ack = false;
	swim_event(s, &(struct swim_event){.kind = SWIM_ACKED, .id = *id});
}

void swim_probe_ack(struct swim *s, const struct wire_header *h)
{
	struct probe *p = round_of(s, h);
	struct relay *r = relay_of(s, h);

	record_ack(s, &h->subject);
	if (p != NULL)
		succeed(s, p, h);
	if (r == NULL)
		return;
	tell_asker(s, r, WIRE_ACK);
	drop_relay(s, (unsigned)(r - s->relays));
}

void swim_probe_nack(struct swim *s, const struct wire_header *h)
{
	struct probe *p = round_of(s, h);

	for (unsigned i = 0; p != NULL && i < p->n_helpers; i++)
		if (gossip_id_equal(&p->helpers[i], &h->from))
			p->nacked |= 1u << i;
}

/* The direct probe is known to have failed: do not wait for its timeout. */
static void hasten(struct swim *s, struct probe *p, const char *why)
{
	swim_line(s, SWIM_TRACE_PROBE, "%s %s -> no ack expected", why,
		  swim_name(s, &p->target));
	p->next_us = s->now_us;
}

void swim_probe_not_me(struct swim *s, const struct wire_header *h)
{
	struct probe *p = round_of(s, h);
	struct relay *r = relay_of(s, h);

	if (p != NULL && p->stage == DIRECT)
		hasten(s, p, "another lives at the address of");
	if (r != NULL)
		r->nack_us = s->now_us;
}

static bool lives_at(const struct swim *s, const struct gossip_id *id,
		     const struct gossip_addr *addr)
{
	uint32_t slot = members_find(&s->members, id);

	return slot != MEMBER_NONE &&
	       gossip_addr_equal(&member_at(&s->members, slot)->facts->addr,
				 addr);
}

void swim_probe_failed(struct swim *s, const struct gossip_addr *to)
{
	for (unsigned i = 0; i < s->config.n_probes; i++)
		if (s->probes[i].stage == DIRECT &&
		    lives_at(s, &s->probes[i].target, to))
			hasten(s, &s->probes[i], "cannot send to");
	for (unsigned i = 0; i < s->n_relays; i++)
		if (s->relays[i].nack_us != NEVER &&
		    lives_at(s, &s->relays[i].target, to))
			s->relays[i].nack_us = s->now_us;
}

/* ---- Timers ---- */

/* Members known by hearsay are probed soon, but not all at once (I12). */
static void verify_tick(struct swim *s)
{
	uint32_t n = s->members.sets[IN_HEARSAY].n;

	if (n == 0 || s->now_us < s->verify_us)
		return;
	s->verify_us = s->now_us + s->config.period_us;
	for (uint32_t i = 0; i < n && i < VERIFY_PER_TURN; i++) {
		uint32_t slot = members_next_turn(&s->members, IN_HEARSAY);
		swim_say_to(s, slot, WIRE_PING, ++s->seq);
	}
}

/* The dead are tried for as long as they are remembered (I7). All members
 * together try each of them about once per interval. */
static void reconnect_tick(struct swim *s)
{
	struct members *m = &s->members;
	uint32_t n = m->sets[IN_GONE].n, n_live = m->sets[IN_LIVE].n;

	if (s->now_us < s->reconnect_us)
		return;
	s->reconnect_us = s->now_us + s->config.reconnect_us;
	if (n == 0 || random_below(&s->random, n_live + 1) >= n)
		return;
	uint32_t slot = members_next_turn(m, IN_GONE);
	swim_line(s, SWIM_TRACE_REPAIR, "still no word of %s -> try it",
		  swim_name(s, &member_at(m, slot)->facts->id));
	swim_say_to(s, slot, WIRE_PING, ++s->seq);
}

void swim_probe_start(struct swim *s)
{
	for (unsigned i = 0; i < s->config.n_probes; i++)
		s->probes[i] = (struct probe){
			.next_us = s->now_us + s->config.period_us * i /
						       s->config.n_probes};
	s->verify_us = s->now_us;
	s->reconnect_us = s->now_us + s->config.reconnect_us;
}

void swim_probe_tick(struct swim *s)
{
	relays_tick(s);
	if (swim_has_left(s))
		return;
	for (unsigned i = 0; i < s->config.n_probes; i++)
		lane_tick(s, &s->probes[i]);
	verify_tick(s);
	reconnect_tick(s);
}

static uint64_t earliest(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

uint64_t swim_probe_wake(const struct swim *s)
{
	uint64_t at = NEVER;

	for (unsigned i = 0; i < s->n_relays; i++)
		at = earliest(at, earliest(s->relays[i].nack_us,
					   s->relays[i].end_us));
	if (swim_has_left(s))
		return at;
	for (unsigned i = 0; i < s->config.n_probes; i++)
		at = earliest(at, s->probes[i].next_us);
	if (s->members.sets[IN_HEARSAY].n > 0)
		at = earliest(at, s->verify_us);
	if (s->members.sets[IN_GONE].n > 0)
		at = earliest(at, s->reconnect_us);
	return at;
}

void swim_probe_shift(struct swim *s, uint64_t by_us)
{
	for (unsigned i = 0; i < s->config.n_probes; i++) {
		s->probes[i].next_us += by_us;
		s->probes[i].end_us += by_us;
	}
	for (unsigned i = 0; i < s->n_relays; i++) {
		if (s->relays[i].nack_us != NEVER)
			s->relays[i].nack_us += by_us;
		s->relays[i].end_us += by_us;
	}
}
