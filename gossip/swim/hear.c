/* SPDX-License-Identifier: MIT */
/* Incoming packets: who may send them, what they say, and the answer. */
#include "gossip/swim/swim_impl.h"

#include <errno.h>

/* Get the address that a member states itself. A packet's source address may be
 * forged: whoever has recorded a packet can send it again from anywhere. */
static const struct gossip_addr *address_of(const struct swim *s, uint32_t slot)
{
	return &member_at(&s->members, slot)->facts->addr;
}

/* Limit the length of the answer. A member at its own address may be sent a
 * full packet. Any other address gets no more bytes than were received, because
 * the host there may not have asked. */
static size_t room_for(const struct swim *s, uint32_t slot,
		       const struct swim_msg *msg)
{
	bool is_home = slot != MEMBER_NONE &&
		       gossip_addr_equal(address_of(s, slot), &msg->from);

	return is_home ? s->config.packet_bytes : msg->len;
}

/* Answer a probe. It may be meant for us, for whoever lives at this address, or
 * for somebody else (I3). */
static void hear_ping(struct swim *s, const struct wire_header *h,
		      uint32_t slot, const struct swim_msg *msg)
{
	const struct member *me = swim_me(s);
	bool is_me = gossip_id_equal(&h->subject, &me->facts->id);
	bool is_any = gossip_id_is_zero(&h->subject);
	struct say say = {
		.to = msg->from,
		.room = room_for(s, slot, msg),
		.kind = is_me || is_any ? WIRE_ACK : WIRE_NOT_ME,
		.version = h->version, /* the sender speaks it */
		.seq = h->seq,
		.subject = is_me || is_any ? &me->facts->id : &h->subject,
		.tell_me = slot == MEMBER_NONE,
		.with_me = !is_me || swim_has_left(s) ||
			   h->subject_boot != incarnation_boot(me->incarnation),
	};

	if (slot != MEMBER_NONE &&
	    member_at(&s->members, slot)->status != MEMBER_ALIVE &&
	    s->config.has_buddy)
		say.about = slot;
	swim_say(s, &say);
}

/* If we do not believe the sender to be alive, tell it, so that it can refute
 * that (I8). If it does not know us, introduce ourselves. */
static void answer_datagram(struct swim *s, const struct wire_header *h,
			    uint32_t slot, const struct swim_msg *msg)
{
	const struct member *m =
		slot != MEMBER_NONE ? member_at(&s->members, slot) : NULL;
	bool is_doubted = m != NULL && m->status != MEMBER_ALIVE &&
			  m->status <= MEMBER_DEAD && s->config.has_buddy;
	struct say say = {.to = msg->from,
			  .room = room_for(s, slot, msg),
			  .kind = WIRE_NEWS,
			  .version = h->version,
			  .subject = &h->from,
			  .with_me = (h->flags & WIRE_TELL_ME) != 0,
			  .about = is_doubted ? slot : MEMBER_SELF};

	if (is_doubted || say.with_me)
		swim_say(s, &say);
}

static void hear_datagram(struct swim *s, const struct wire_header *h,
			  uint32_t slot, const struct swim_msg *msg)
{
	switch (h->kind) {
	case WIRE_PING:
		hear_ping(s, h, slot, msg);
		break;
	case WIRE_HELP:
		swim_probe_help(s, h, &msg->from, room_for(s, slot, msg));
		break;
	case WIRE_ACK:
		swim_probe_ack(s, h);
		swim_listed_ack(s, h);
		break;
	case WIRE_NACK:
		swim_probe_nack(s, h);
		break;
	case WIRE_NOT_ME:
		swim_probe_not_me(s, h);
		break;
	default:
		break; /* of a later version, or only news */
	}
	if (h->kind != WIRE_PING)
		answer_datagram(s, h, slot, msg);
	if (slot != MEMBER_NONE)
		swim_repair_look(s, h, address_of(s, slot));
}

static bool is_of_former_life(const struct swim *s, const struct wire_header *h,
			      uint32_t slot)
{
	const struct member *m = member_at(&s->members, slot);

	return incarnation_boot(h->incarnation) <
	       incarnation_boot(m->incarnation);
}

void swim_hear(struct swim *s, const struct swim_msg *msg)
{
	struct wire_packet p;
	int rc = wire_decode(&p, msg->bytes, msg->len);

	if (rc != 0) {
		s->n_foreign += rc == -EPROTONOSUPPORT;
		s->n_bad += rc != -EPROTONOSUPPORT;
		return;
	}
	bool was_contact = swim_contact_met(s, &msg->from);
	uint32_t slot = members_find(&s->members, &p.header.from);
	if (slot == MEMBER_SELF)
		return;
	if (slot != MEMBER_NONE && is_of_former_life(s, &p.header, slot))
		return;
	bool was_gone = slot != MEMBER_NONE &&
			member_is_gone(member_at(&s->members, slot));
	s->teller = &p.header.from;
	if (gossip_id_equal(&p.header.subject, &swim_me(s)->facts->id) &&
	    p.header.subject_boot > incarnation_boot(swim_me(s)->incarnation))
		swim_believe_copy(s, incarnation_of(p.header.subject_boot, 0));
	swim_believe_records(s, &p, msg->on_stream);
	slot = swim_believe_sender(s, &p.header);
	if (msg->on_stream)
		swim_repair_recv(s, &p, msg);
	else
		hear_datagram(s, &p.header, slot, msg);
	/* Either of us was away and has missed much: compare the
	 * tables at once. */
	bool is_back = was_gone && slot != MEMBER_NONE &&
		       !member_is_gone(member_at(&s->members, slot));
	if (was_contact)
		swim_repair_ask(s, &msg->from, "met");
	else if (is_back)
		swim_repair_ask(s, address_of(s, slot), "back");
	s->teller = NULL;
}
