/* SPDX-License-Identifier: MIT */
/* The internal state of a SWIM member, private to the files of this room. The
 * files are listed below in calling order: each calls only those above it. */
#ifndef GOSSIP_SWIM_SWIM_IMPL_H
#define GOSSIP_SWIM_SWIM_IMPL_H

#include "gossip/base/random.h"
#include "gossip/swim/members.h"
#include "gossip/swim/swim.h"

#define NEVER		UINT64_MAX
#define RELAYS_MAX	64  /* probes for others at a time; more are refused */
#define CONTACTS_MAX	256 /* addresses without a known member */
#define WINDOW_MIN	4   /* isolated above this many failures of 8 (F2) */
#define VERIFY_PER_TURN 32  /* hearsay members pinged per period */

/* A lane of the failure detector runs one probe round after the other:
 *
 *	  ping            ask helpers             end
 *	   |-- timeout --->|--------------------->|   the next begins
 *	   DIRECT           INDIRECT
 *	          an ack at any time: ANSWERED
 *
 * The health score stretches both times (LHA-Probe). */
enum stage {
	IDLE,
	DIRECT,
	INDIRECT,
	ANSWERED
};

struct probe {
	enum stage stage;
	struct gossip_id target;
	uint32_t seq;
	uint64_t began_us, next_us, end_us;
	struct gossip_id helpers[SWIM_HELPERS_MAX];
	unsigned n_helpers;
	unsigned nacked; /* a bit per helper that has sent a nack */
	uint16_t n_acks; /* the target's count when the round began */
};

/* An indirect probe that we make for another member. */
struct relay {
	struct gossip_id target;
	struct gossip_id asker;
	struct gossip_addr to;	 /* the asker */
	size_t room;		 /* as in struct say */
	uint32_t asked_seq, seq; /* of the asker's request; of our own ping */
	uint64_t nack_us;	 /* send a nack if there was no ack by then */
	uint64_t end_us;
};

/* An address that is tried until somebody answers there (I7). */
struct contact {
	struct gossip_addr addr;
	uint64_t next_us;
	uint32_t wait_us;
};

/* The pings to the listed addresses (I15). */
struct listed {
	uint32_t seq; /* of all of them */
	unsigned n_rounds;
	unsigned n_unanswered; /* rounds of pings since a member was found */
};

struct swim {
	struct swim_config config;
	struct facts_pool *pool; /* borrowed */
	struct random random;
	struct members members; /* slot 0 is this member */
	bool is_started;

	struct probe probes[SWIM_PROBES_MAX];
	bool was_successor; /* the last turn was taken by our successor */
	struct relay relays[RELAYS_MAX];
	unsigned n_relays;
	uint32_t seq;
	unsigned health; /* 0 is healthy; Lifeguard's LHM */
	uint8_t window;	 /* the last 8 rounds: a bit per failure */
	bool is_isolated;

	uint64_t push_us;   /* push no news before this */
	uint64_t verify_us; /* when hearsay members are pinged next */
	uint64_t reconnect_us;
	uint64_t left_us; /* leaving: finish by then in any case */
	struct contact contacts[CONTACTS_MAX];
	unsigned n_contacts;
	struct listed listed;
	struct gossip_id pins[SWIM_PINS_MAX];
	size_t n_pins;

	uint64_t changed_us; /* when our table last changed */
	uint64_t agreed_us;  /* when a received digest last equalled ours */
	uint64_t other;	     /* a differing digest that we watch */
	uint64_t other_since_us, other_seen_us;
	uint64_t repair_us; /* ask for no comparison before this */
	unsigned n_in_vain; /* comparisons in a row without effect */
	uint64_t asked_us;  /* when we last asked for one */
	uint64_t answer_us; /* end of the period of n_answered */
	uint32_t n_answered;

	const struct gossip_id *teller; /* sender of the current packet */
	uint64_t now_us;		/* time of the current call */
	uint64_t wake_us;		/* when the driver was asked to call */
	struct swim_out *out;		/* of the current call */
	uint32_t copied_boot;		/* reported with SWIM_COPIED */
	uint64_t n_bad, n_foreign, n_repairs;

	unsigned topics;
	swim_trace_cb trace;
	void *trace_data;
	char names[4][40]; /* buffers of swim_name() */
	unsigned n_names;
};

/* ---- out.c ---- */
void swim_event(struct swim *s, const struct swim_event *event);
/* Reserve cap bytes of out for a packet; then finish it. */
struct bytes_out swim_packet_begin(struct swim *s, size_t cap);
void swim_packet_end(struct swim *s, const struct bytes_out *packet,
		     const struct swim_send *send);

/* ---- trace.c ---- */
void swim_line(struct swim *s, unsigned topic, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
/* Get a member's name for a trace line, or a part of its id if it is unknown.
 * Valid for the next three calls. */
const char *swim_name(struct swim *s, const struct gossip_id *id);

static inline bool swim_traces(const struct swim *s, unsigned topic)
{
	return (s->topics & topic) != 0;
}

static inline struct member *swim_me(const struct swim *s)
{
	return member_at(&s->members, MEMBER_SELF);
}

static inline uint32_t swim_population(const struct swim *s)
{
	return s->members.sets[IN_ROUND].n + 1;
}

/* Make this member the next one to be probed. */
static inline void swim_probe_next(struct swim *s, uint32_t slot)
{
	members_take_turn(&s->members, slot);
	s->was_successor = true; /* so it does not take the next turn */
}

static inline bool swim_has_left(const struct swim *s)
{
	return swim_me(s)->status != MEMBER_ALIVE;
}

/* ---- say.c ---- */
struct say {
	struct gossip_addr to;
	uint8_t kind;
	uint8_t version; /* 0: unknown, so use the oldest */
	bool with_me;	 /* include our record: the receiver may not know us */
	bool tell_me;	 /* ask for the receiver's record */
	uint32_t seq;
	const struct gossip_id *subject; /* NULL: whoever receives it */
	uint32_t subject_boot;
	uint32_t about; /* its record goes first; 0: none */
	size_t room;	/* limit, >= WIRE_HEADER_BYTES; 0: packet_bytes */
};
/* Send a datagram, filled up with as much news as fits. */
void swim_say(struct swim *s, const struct say *say);
/* Likewise, addressed to a member. One that we do not believe to be alive gets
 * that statement first, so that it can refute it (buddy). */
void swim_say_to(struct swim *s, uint32_t slot, enum wire_kind kind,
		 uint32_t seq);
void swim_push(struct swim *s); /* if there is news and it is time */
uint64_t swim_push_wake(const struct swim *s);
struct wire_header swim_header(const struct swim *s, enum wire_kind kind);
void swim_record_of(const struct swim *s, uint32_t slot, bool with_facts,
		    struct wire_record *r);
/* ---- contact.c ---- */
void swim_contact(struct swim *s, const struct gossip_addr *addr);
/* Somebody answers at addr: stop trying it. True if it was a contact. */
bool swim_contact_met(struct swim *s, const struct gossip_addr *addr);
void swim_contact_tick(struct swim *s);
uint64_t swim_contact_wake(const struct swim *s);

/* ---- listed.c ---- */
void swim_listed_round(struct swim *s, const struct swim_list *list);
void swim_listed_ack(struct swim *s, const struct wire_header *h);
/* Return whether no live member answers at any listed address. */
bool swim_listed_is_silent(const struct swim *s);

/* ---- health.c ---- */
/* Change the health score. The higher it is, the longer our timeouts. */
void swim_health_add(struct swim *s, int change);
/* Record a round's result. A member most of whose rounds fail counts as
 * isolated (F2). */
void swim_health_round(struct swim *s, bool has_failed);

/* ---- expiry.c ---- */
/* Begin the second half of the time for which a gone member is remembered. */
void swim_make_old(struct swim *s, uint32_t slot);
/* That time is over: remove the member, unless it is pinned. */
void swim_expire(struct swim *s, uint32_t slot);
/* Call this when the pins have changed. */
void swim_apply_pins(struct swim *s);

/* ---- believe.c ---- */
/* Believe a statement about a member unless it is outdated. Only this
 * function changes a member's status. cause is for the trace; NULL: another
 * member told us. */
void swim_believe(struct swim *s, uint32_t slot, const struct wire_record *r,
		  const char *cause);
/* Record that `by` accuses the member in this slot. */
void swim_accuse(struct swim *s, uint32_t slot, const struct gossip_id *by,
		 const char *cause);
/* Raise our own incarnation above its current value and `above`, to announce a
 * change or to refute a statement. */
void swim_renew(struct swim *s, uint64_t above, unsigned status);
void swim_verdict_due(struct swim *s, struct verdict *v);
/* Handle the records of a packet. */
void swim_believe_records(struct swim *s, const struct wire_packet *p,
			  bool on_stream);
/* Note that the sender of a packet is alive, in the incarnation that it states.
 * Returns its slot, or MEMBER_NONE. */
uint32_t swim_believe_sender(struct swim *s, const struct wire_header *h);
/* Report another process with our id: a newer life, or a copy of our state. */
void swim_believe_copy(struct swim *s, uint64_t incarnation);

/* ---- probe.c ---- */
void swim_probe_start(struct swim *s);
void swim_probe_tick(struct swim *s);
uint64_t swim_probe_wake(const struct swim *s);
void swim_probe_shift(struct swim *s, uint64_t by_us);
void swim_probe_ack(struct swim *s, const struct wire_header *h);
void swim_probe_nack(struct swim *s, const struct wire_header *h);
void swim_probe_not_me(struct swim *s, const struct wire_header *h);
void swim_probe_help(struct swim *s, const struct wire_header *h,
		     const struct gossip_addr *from, size_t room);
void swim_probe_failed(struct swim *s, const struct gossip_addr *to);

/* ---- repair.c ---- */
/* Compare our digest with the one in this packet. */
void swim_repair_look(struct swim *s, const struct wire_header *h,
		      const struct gossip_addr *from);
void swim_repair_ask(struct swim *s, const struct gossip_addr *to,
		     const char *why);
void swim_repair_recv(struct swim *s, const struct wire_packet *p,
		      const struct swim_msg *msg);

/* ---- hear.c ---- */
void swim_hear(struct swim *s, const struct swim_msg *msg);

#endif
