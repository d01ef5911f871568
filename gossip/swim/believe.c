/* SPDX-License-Identifier: MIT */
/* What this member believes of each other member.
 *
 * Statements about a member are ordered by (incarnation, status), and the
 * greatest one wins. So members that have heard the same statements believe
 * the same, in whatever order these arrived. Only the member itself raises
 * its incarnation. A statement is passed on if and only if it changes a
 * belief here (D1). */
#include "gossip/swim/swim_impl.h"

#include <assert.h>
#include <string.h>

#include "gossip/swim/suspicion.h"

static void trace_status(struct swim *s, uint32_t slot, const char *cause)
{
	const struct member *m = member_at(&s->members, slot);
	const char *name = swim_name(s, &m->facts->id);
	const char *what = member_state_name(m->status);

	if (!swim_traces(s, SWIM_TRACE_STATUS))
		return;
	if (cause != NULL)
		swim_line(s, SWIM_TRACE_STATUS, "%s %s -> %s %s", cause, name,
			  name, what);
	else
		swim_line(s, SWIM_TRACE_STATUS, "told by %s -> %s %s",
			  swim_name(s, s->teller), name, what);
}

/* Report a change to the layer above, unless the member is known by
 * hearsay only. */
static void show_member(struct swim *s, uint32_t slot, unsigned was)
{
	const struct member *m = member_at(&s->members, slot);

	if (!m->is_verified)
		return;
	swim_event(s, &(struct swim_event){.kind = SWIM_MEMBER,
					   .id = m->facts->id,
					   .incarnation = m->incarnation,
					   .was = (uint8_t)was,
					   .is = m->status});
}

static void note_change(struct swim *s, uint32_t slot)
{
	s->changed_us = s->now_us;
	members_tell(&s->members, slot);
}

static void set_suspicion_due(struct swim *s, uint32_t slot)
{
	struct member *m = member_at(&s->members, slot);
	struct verdict *v = m->verdict;
	unsigned c = v->n_accusers > 0 ? v->n_accusers - 1u : 0;

	members_set_due(&s->members, slot,
			m->since_us + suspicion_us(v->min_us, v->max_us, c,
						   v->n_wanted));
}

static void begin_suspicion(struct swim *s, uint32_t slot,
			    const struct wire_record *r)
{
	struct verdict *v = members_verdict(&s->members, slot);
	uint32_t n = swim_population(s);

	v->min_us = suspicion_min_us(s->config.period_us,
				     s->config.suspicion_mult, n);
	v->max_us = v->min_us * s->config.suspicion_max;
	v->n_wanted = (uint8_t)suspicion_wanted(s->config.n_confirm, n);
	v->n_accusers = r->n_accusers;
	memcpy(v->accusers, r->accusers, sizeof(v->accusers));
	set_suspicion_due(s, slot);
}

static void begin_tombstone(struct swim *s, uint32_t slot,
			    const struct wire_record *r)
{
	struct verdict *v = members_verdict(&s->members, slot);

	if (v->n_accusers == 0) {
		v->n_accusers = r->n_accusers;
		memcpy(v->accusers, r->accusers, sizeof(v->accusers));
	}
	members_set_due(&s->members, slot,
			member_at(&s->members, slot)->since_us +
				s->config.tombstone_us / 2);
}

void swim_believe(struct swim *s, uint32_t slot, const struct wire_record *r,
		  const char *cause)
{
	struct member *m = member_at(&s->members, slot);
	uint64_t was_incarnation = m->incarnation;
	unsigned was = m->status;
	uint64_t age_us = (uint64_t)r->age_s * 1000000;
	uint64_t half_us = s->config.tombstone_us / 2; /* nobody tells more */

	assert(slot != MEMBER_SELF);
	if (r->incarnation < was_incarnation ||
	    (r->incarnation == was_incarnation && r->status <= was))
		return;
	members_set_status(&s->members, slot, r->incarnation, r->status);
	if (was != r->status || incarnation_boot(was_incarnation) !=
					incarnation_boot(r->incarnation))
		m->since_us = s->now_us - (age_us < half_us ? age_us : half_us);
	if (r->status != MEMBER_ALIVE)
		m->owes_ack = true;
	else if (incarnation_boot(was_incarnation) !=
		 incarnation_boot(r->incarnation))
		m->owes_ack = false;
	if (r->status == MEMBER_SUSPECT)
		begin_suspicion(s, slot, r);
	else if (member_is_gone(m))
		begin_tombstone(s, slot, r);
	/* A member that is gone will not be heard directly. Show it
	 * nevertheless: a node that started after its death must know it, or
	 * nobody there could forget it, and others wait for that. */
	if (r->status == MEMBER_DEAD || r->status == MEMBER_LEFT)
		members_set_verified(&s->members, slot);
	note_change(s, slot);
	trace_status(s, slot, cause);
	show_member(s, slot, was);
}

static bool has_accuser(const struct verdict *v, const struct gossip_id *id)
{
	for (unsigned i = 0; i < v->n_accusers; i++)
		if (gossip_id_equal(&v->accusers[i], id))
			return true;
	return false;
}

/* Lifeguard: each of the first k independent accusers shortens the suspicion,
 * and is passed on. */
static void confirm_suspicion(struct swim *s, uint32_t slot,
			      const struct gossip_id *by)
{
	struct member *m = member_at(&s->members, slot);
	struct verdict *v = m->verdict;

	if (v->n_accusers > v->n_wanted || v->n_accusers == WIRE_ACCUSERS_MAX ||
	    has_accuser(v, by))
		return;
	v->accusers[v->n_accusers++] = *by;
	set_suspicion_due(s, slot);
	members_tell(&s->members, slot);
	if (swim_traces(s, SWIM_TRACE_STATUS))
		swim_line(
			s, SWIM_TRACE_STATUS,
			"%s accuses %s -> suspicion until %llu ms",
			swim_name(s, by), swim_name(s, &m->facts->id),
			(unsigned long long)((v->due_us - m->since_us) / 1000));
}

void swim_accuse(struct swim *s, uint32_t slot, const struct gossip_id *by,
		 const char *cause)
{
	struct member *m = member_at(&s->members, slot);
	struct wire_record r = {.id = m->facts->id,
				.incarnation = m->incarnation,
				.status = MEMBER_SUSPECT,
				.n_accusers = 1,
				.accusers = {*by}};

	if (m->status == MEMBER_ALIVE)
		swim_believe(s, slot, &r, cause);
	else if (m->status == MEMBER_SUSPECT)
		confirm_suspicion(s, slot, by);
}

void swim_verdict_due(struct swim *s, struct verdict *v)
{
	uint32_t slot = v->slot;
	struct member *m = member_at(&s->members, slot);
	struct wire_record r = {.incarnation = m->incarnation,
				.status = MEMBER_DEAD};

	if (m->status == MEMBER_SUSPECT)
		swim_believe(s, slot, &r, "time is up for");
	else if (!v->is_old)
		swim_make_old(s, slot);
	else
		swim_expire(s, slot);
}

void swim_renew(struct swim *s, uint64_t above, unsigned status)
{
	struct member *me = swim_me(s);
	uint64_t incarnation =
		me->incarnation > above ? me->incarnation : above;

	if (me->status != status)
		me->since_us = s->now_us;
	members_set_status(&s->members, MEMBER_SELF, incarnation + 1, status);
	note_change(s, MEMBER_SELF);
}

/* No honest member ever changes so often within one life. If we refuted such a
 * statement, we would soon have no higher incarnation left, and the others
 * could not read what we say then. */
#define CHANGES_MAX (UINT32_MAX / 2)

/* True if these facts belong to this boot of ours but were not published by
 * this process. Only we change our facts, so the state directory was set back
 * and the same boot number used twice; the members keep the facts of the
 * first process. */
static bool is_another_me(const struct facts *mine, const struct wire_record *r)
{
	if (incarnation_boot(r->facts_version) !=
	    incarnation_boot(mine->version))
		return false;
	return r->facts_version > mine->version ||
	       (r->facts_version == mine->version &&
		(r->attrs_len != mine->len ||
		 memcmp(r->attrs, mine->attrs, mine->len) != 0));
}

void swim_believe_copy(struct swim *s, uint64_t incarnation)
{
	uint32_t boot = incarnation_boot(incarnation);

	if (boot != s->copied_boot)
		swim_event(s, &(struct swim_event){.kind = SWIM_COPIED,
						   .id = swim_me(s)->facts->id,
						   .incarnation = incarnation});
	s->copied_boot = boot;
}

/* A statement about this member arrived. If it is worse than the truth, or
 * claims to be newer, we refute it with a higher incarnation. If no incarnation
 * of this life can do that, our next life will. */
static void hear_of_me(struct swim *s, const struct wire_record *r)
{
	struct member *me = swim_me(s);
	uint32_t boot = incarnation_boot(r->incarnation);
	uint32_t my_boot = incarnation_boot(me->incarnation);

	if (boot > my_boot || is_another_me(me->facts, r) ||
	    (boot == my_boot &&
	     incarnation_change(r->incarnation) > CHANGES_MAX)) {
		swim_believe_copy(s, r->incarnation);
		return;
	}
	if (r->incarnation < me->incarnation ||
	    (r->incarnation == me->incarnation && r->status <= me->status))
		return;
	swim_renew(s, r->incarnation, me->status);
	if (r->status != MEMBER_ALIVE)
		swim_health_add(s, 1);
	if (swim_traces(s, SWIM_TRACE_STATUS))
		swim_line(s, SWIM_TRACE_STATUS,
			  "%s says I am %s -> refute with %lu",
			  swim_name(s, s->teller), member_state_name(r->status),
			  (unsigned long)incarnation_change(me->incarnation));
	swim_event(s, &(struct swim_event){.kind = SWIM_REFUTED,
					   .id = r->id,
					   .incarnation = me->incarnation,
					   .is = r->status});
}

/* Get the facts of a record. NULL if it has none, or if we have no protocol
 * version in common. */
static const struct facts *facts_from(struct swim *s,
				      const struct wire_record *r)
{
	if (r->facts_version == 0)
		return NULL;
	const struct facts *f = facts_of(s->pool, &r->id, r->facts_version,
					 r->attrs, r->attrs_len);
	if (f != NULL && wire_common_version(f->oldest, f->newest) != 0)
		return f;
	s->n_foreign++;
	if (f != NULL)
		facts_drop(s->pool, f);
	return NULL;
}

static void hear_of_new(struct swim *s, const struct wire_record *r)
{
	uint64_t half_s = s->config.tombstone_us / 2000000;
	bool is_old = r->status >= MEMBER_DEAD && r->age_s >= half_s;

	/* Ignore reports of members that are long gone (I6), unless we have
	 * pinned them (I14). */
	if (s->members.n >= MEMBERS_MAX ||
	    (is_old && !swim_is_pinned(s, &r->id)))
		return;
	const struct facts *facts = facts_from(s, r);
	if (facts == NULL)
		return;
	uint32_t slot = members_add(&s->members, facts, r->incarnation);
	member_at(&s->members, slot)->since_us = s->now_us;
	if (is_old) {
		struct wire_record undated = *r;

		undated.age_s = 0; /* it is not the true age */
		swim_believe(s, slot, &undated, NULL);
		swim_make_old(s, slot);
		return;
	}
	if (r->status != MEMBER_ALIVE) {
		swim_believe(s, slot, r, NULL);
		return;
	}
	note_change(s, slot);
	if (swim_traces(s, SWIM_TRACE_STATUS))
		swim_line(s, SWIM_TRACE_STATUS, "told by %s -> %s may be alive",
			  swim_name(s, s->teller), swim_name(s, &r->id));
}

static void hear_facts(struct swim *s, uint32_t slot,
		       const struct wire_record *r)
{
	struct member *m = member_at(&s->members, slot);

	if (r->facts_version <= m->facts->version)
		return;
	const struct facts *facts = facts_from(s, r);
	if (facts == NULL)
		return;
	members_set_facts(&s->members, slot, facts);
	note_change(s, slot);
	if (m->is_verified)
		swim_event(s,
			   &(struct swim_event){.kind = SWIM_FACTS,
						.id = r->id,
						.incarnation = r->incarnation,
						.was = m->status,
						.is = m->status});
}

/* Another member accuses this one. Some members probe it at once, to confirm or
 * refute that: about three times as many as are wanted, whatever the size of
 * the cluster. */
static void check_suspicion(struct swim *s, uint32_t slot)
{
	unsigned n_wanted = member_at(&s->members, slot)->verdict->n_wanted;

	if (random_below(&s->random, swim_population(s)) < 3 * n_wanted)
		swim_probe_next(s, slot);
}

/* In a comparison of tables a death counts only as an accusation: after a
 * partition has healed, the other side knows members as dead that we have
 * just heard (I8). */
static void hear_of(struct swim *s, const struct wire_record *given,
		    bool on_stream)
{
	uint32_t slot = members_find(&s->members, &given->id);
	struct wire_record r = *given;

	if (slot == MEMBER_SELF) {
		hear_of_me(s, given);
		return;
	}
	if (slot == MEMBER_NONE) {
		hear_of_new(s, given);
		return;
	}
	const struct member *m = member_at(&s->members, slot);
	if (on_stream && r.status == MEMBER_DEAD && !member_is_gone(m)) {
		r.status = MEMBER_SUSPECT;
		r.age_s = 0;
		r.n_accusers = 1;
		r.accusers[0] = *s->teller;
	}
	bool was_alive = m->status == MEMBER_ALIVE;
	/* Handle the incarnation first: it bounds the version of the facts. */
	swim_believe(s, slot, &r, NULL);
	if (was_alive && m->status == MEMBER_SUSPECT)
		check_suspicion(s, slot);
	hear_facts(s, slot, &r);
	if (r.status == MEMBER_SUSPECT && m->status == MEMBER_SUSPECT &&
	    r.incarnation == m->incarnation)
		for (unsigned i = 0; i < r.n_accusers; i++)
			confirm_suspicion(s, slot, &r.accusers[i]);
}

/* Handle good news first (D5): a refutation must take effect before an
 * accusation in the same packet. */
void swim_believe_records(struct swim *s, const struct wire_packet *p,
			  bool on_stream)
{
	struct wire_record r;

	for (unsigned bad = 0; bad < 2; bad++) {
		struct bytes_in records = p->records;

		while (wire_next(&records, &r))
			if ((r.status != MEMBER_ALIVE) == bad)
				hear_of(s, &r, on_stream);
	}
}

uint32_t swim_believe_sender(struct swim *s, const struct wire_header *h)
{
	uint32_t slot = members_find(&s->members, &h->from);
	struct wire_record r = {.id = h->from, .incarnation = h->incarnation};

	if (slot == MEMBER_NONE)
		return slot;
	if ((h->flags & WIRE_HAS_LEFT) != 0)
		r.status = MEMBER_LEFT;
	swim_believe(s, slot, &r, "heard");
	struct member *m = member_at(&s->members, slot);
	if (m->is_verified || member_is_gone(m))
		return slot;
	members_set_verified(&s->members, slot);
	if (m->status == MEMBER_ALIVE)
		trace_status(s, slot, "heard");
	show_member(s, slot, SWIM_UNKNOWN);
	return slot;
}
