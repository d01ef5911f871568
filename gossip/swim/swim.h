/* SPDX-License-Identifier: MIT */
/* Cluster membership and failure detection: SWIM with Lifeguard.
 *
 * Papers: Das, Gupta, Motivala, "SWIM" (DSN 2002); Dadgar, Phillips, Currey,
 * "Lifeguard: local health awareness" (2018).
 *
 * The core is a function of (state, time, message): it opens no socket, reads
 * no clock, and draws its random numbers from a seed. Its driver, the daemon or
 * the simulator, passes in what arrives, and carries out what struct swim_out
 * asks for: packets to send, events to report, and the time of the next call.
 *
 *	swim.c       life cycle: start, tick, join, leave; queries
 *	hear.c       handles incoming packets, and answers them
 *	repair.c     anti-entropy: compares and reconciles differing tables
 *	probe.c      the failure detector: probe rounds and helpers
 *	believe.c    turns statements about members into beliefs
 *	expiry.c     how long members that are gone stay in the table
 *	health.c     the health score of this member itself
 *	contact.c    addresses where nobody has answered yet
 *	listed.c     addresses where empty nodes may create another cluster
 *	say.c        outgoing packets; each carries news
 *	trace.c, out.c    trace lines, packets and events for the driver
 *	members.c    the table of members
 *	suspicion.c  the arithmetic of timeouts and limits
 *	wire.c       the packet format
 *	facts.c      what a member says of itself
 *
 * Where this departs from the papers:
 * - A member is identified by a random id, not by its address. The upper half
 *   of the incarnation is a boot counter, so a restart supersedes the life
 *   before.
 * - A new member is reported to the layer above only when it was heard
 *   directly. What others say of it is passed on, but not believed, unless they
 *   say that the member is gone (I12).
 * - News does not only travel with probes: it is pushed to a few members at
 *   once, and again at each gossip interval while there is some. Without news
 *   nothing is pushed.
 * - Probes and acks carry an 8-byte digest of the sender's table. A member
 *   whose table differs for longer than news may take asks for a comparison
 *   over a stream. So the traffic per member of an idle cluster does not grow
 *   with its size.
 * - Every second probe goes to the successor in an order that all share, so
 *   that no member is left alone for long by chance (F11). A few members probe
 *   a new suspect at once, so that it is soon confirmed or refuted.
 * - A member accuses nobody while most of its own probes fail and no helper
 *   answers either (F2).
 *
 * Thread: all on the loop thread. Private to gossip/. */
#ifndef GOSSIP_SWIM_SWIM_H
#define GOSSIP_SWIM_SWIM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "gossip/base/id.h"
#include "gossip/swim/facts.h"
#include "gossip/swim/wire.h"

#define SWIM_PROBES_MAX	 8
#define SWIM_HELPERS_MAX 8
#define SWIM_PINS_MAX	 16
#define SWIM_TELL_BYTES	 WIRE_HEADER_BYTES /* bytes of a swim_tell() */

struct swim_config {
	uint32_t period_us;    /* length of a probe round on each lane */
	uint32_t timeout_us;   /* wait this long for an ack, then ask helpers */
	uint32_t gossip_us;    /* between two pushes, while there is news */
	uint32_t reconnect_us; /* between attempts to reach the dead */
	uint32_t repair_us;    /* tables may differ this long without news */
	uint64_t tombstone_us; /* remember the dead; tell others half as long */
	uint16_t packet_bytes; /* of a datagram, before it is sealed */
	uint8_t n_probes;      /* probe lanes: probes per period (F7) */
	uint8_t n_helpers;     /* asked for an indirect probe: k in the paper */
	uint8_t n_push;	       /* members that each push of news goes to */
	uint8_t n_confirm;     /* accusers that shorten a suspicion */
	uint8_t suspicion_mult; /* the shortest one, see suspicion.h */
	uint8_t suspicion_max;	/* the longest, as a multiple of that */
	uint8_t health_max;	/* limit of the health score; 0 turns it off */
	bool has_nack;		/* helpers report a failed indirect probe */
	bool has_buddy;		/* the accused is the first to be told */
};

extern const struct swim_config swim_lan, swim_wan, swim_local;

struct swim_self {
	struct gossip_id id;
	uint32_t boot; /* above all earlier ones; on disk before the start */
	struct gossip_addr addr;
	const char *name;    /* copied */
	const uint8_t *meta; /* copied */
	size_t meta_len;
};

/* A packet to send; its bytes begin at out->bytes + at. */
struct swim_send {
	struct gossip_addr to;
	uint32_t at, len;
	uint8_t kind;	/* enum wire_kind, for statistics */
	bool on_stream; /* in order and reliably; lost if its stream breaks */
};

enum swim_event_kind {
	SWIM_MEMBER,   /* a member appeared, or its state changed */
	SWIM_FACTS,    /* its name, address or meta changed */
	SWIM_GONE,     /* it was forgotten; only id is set */
	SWIM_OVERDUE,  /* it would have been forgotten now, but is pinned */
	SWIM_REFUTED,  /* this member was accused, and has refuted it */
	SWIM_ISOLATED, /* value: whether most of our probes fail */
	SWIM_COPIED,   /* another process runs as a newer life of our id */
	SWIM_LEFT,     /* the others know that we leave: the process may end */
	SWIM_ACKED,    /* a member no longer owes an ack; only id is set */
};

#define SWIM_UNKNOWN 255 /* for swim_event.was: the member was not known */

struct swim_event {
	enum swim_event_kind kind;
	struct gossip_id id;
	uint64_t incarnation;
	uint8_t was, is; /* enum member_state */
	bool value;
};

/* Filled by the core; the driver empties it with swim_out_clear(). */
struct swim_out {
	struct swim_send *sends;
	size_t n_sends, cap_sends;
	uint8_t *bytes;
	size_t n_bytes, cap_bytes;
	struct swim_event *events;
	size_t n_events, cap_events;
	uint64_t wake_us; /* call swim_tick() no later than this */
};

void swim_out_clear(struct swim_out *out);
void swim_out_finish(struct swim_out *out);

/* Trace lines read "cause -> effect", one per event. Tests compare them, so
 * they must stay stable. */
enum swim_trace_topic {
	SWIM_TRACE_STATUS = 1, /* beliefs about members, including ourselves */
	SWIM_TRACE_PROBE = 2,  /* rounds of the failure detector */
	SWIM_TRACE_REPAIR = 4, /* table comparisons and reconnection */
};
typedef void (*swim_trace_cb)(void *data, const char *line);

struct swim;

/* Make an idle member. Never NULL. Asserts that the name is a valid file name.
 *
 * config  copied
 * self    copied
 * pool    borrowed; outlives the member; members of one thread may share it
 * seed    of all random numbers */
struct swim *swim_create(const struct swim_config *config,
			 const struct swim_self *self, struct facts_pool *pool,
			 uint64_t seed);
void swim_destroy(struct swim *s);
/* Select the trace topics, or 0 for none. cb must not call back. */
void swim_trace(struct swim *s, unsigned topics, swim_trace_cb cb, void *data);

/* Drive the member. now_us comes from a clock that never goes back. Each
 * call adds to out. */
void swim_start(struct swim *s, uint64_t now_us, struct swim_out *out);
void swim_tick(struct swim *s, uint64_t now_us, struct swim_out *out);

struct swim_msg {
	struct gossip_addr from; /* where a reply reaches the sender; of a
				  * stream, its listener */
	const uint8_t *bytes;
	size_t len;
	bool on_stream;
};
/* Handle a packet; its bytes are borrowed for the call. An invalid one is
 * counted and changes nothing. */
void swim_recv(struct swim *s, uint64_t now_us, const struct swim_msg *msg,
	       struct swim_out *out);
/* Report that a datagram to this address was refused, or could not be sent for
 * a reason other than EAGAIN and ENOBUFS (F3). The probe then turns to its
 * helpers at once. */
void swim_send_failed(struct swim *s, uint64_t now_us,
		      const struct gossip_addr *to, struct swim_out *out);

/* Contact the member at addr: it is tried until somebody answers there, at
 * growing intervals, without a limit. After swim_leave() this rejoins with a
 * new incarnation. */
void swim_join(struct swim *s, uint64_t now_us, const struct gossip_addr *addr,
	       struct swim_out *out);

/* The addresses at which empty nodes may create a cluster. */
struct swim_list {
	const struct gossip_addr *addrs;
	size_t n;
	bool is_complete; /* every name has been resolved */
	/* Return whether another member watches the same list. */
	bool (*is_shared_by)(void *data, const struct gossip_id *id);
	/* Return whether this member listens at addr. */
	bool (*is_self)(void *data, const struct gossip_addr *addr);
	void *data;
};
/* Run one round of pings to these addresses (I15). Call it about once a second.
 * list is borrowed for the call. */
void swim_watch(struct swim *s, uint64_t now_us, const struct swim_list *list,
		struct swim_out *out);

/* Tell all members that we leave. SWIM_LEFT follows when they should know. */
void swim_leave(struct swim *s, uint64_t now_us, struct swim_out *out);
/* Forget a dead or departed member, on all nodes.
 *
 * 0; -ENOENT; -EBUSY: it is neither dead nor has it left. */
int swim_forget(struct swim *s, uint64_t now_us, const struct gossip_id *id,
		struct swim_out *out);
/* Keep these members in the table however long they are gone, instead of those of
 * the last call (I14). ids are copied; n is at most SWIM_PINS_MAX. Returns false,
 * and leaves out as it is, if nothing has changed. */
bool swim_pin(struct swim *s, uint64_t now_us, const struct gossip_id *ids,
	      size_t n, struct swim_out *out);
bool swim_is_pinned(const struct swim *s, const struct gossip_id *id);
/* Report proof that the process that was this life of a member is gone. The
 * member is dead at once, without a suspicion, here and for everybody who is
 * told. A newer life is not affected. If the proof is wrong, the member refutes
 * it like any other report of its death.
 *
 * A refutation may have been on its way when the process ended, and nobody can
 * tell that it is outdated. If the member comes back to life in this way, the
 * holder of the proof must call this function again.
 *
 * 0, even if it was known already; -ENOENT: no such member; -ESTALE: it has a
 * newer life; -EBUSY: it is this member; -EINVAL: not a valid boot */
int swim_obituary(struct swim *s, uint64_t now_us, const struct gossip_id *id,
		  uint32_t boot, struct swim_out *out);
/* Report a member of our previous run that has not been heard since, although
 * there was time. It is taken for dead unless it is known. The others may have
 * forgotten it, so only those who have pinned it are told. */
void swim_miss(struct swim *s, uint64_t now_us, const struct facts *facts,
	       struct swim_out *out);
/* Tell the process at addr, once, which life of this member is the newest. A
 * process of an older life may still run there, and the others ignore it. Sends
 * SWIM_TELL_BYTES; does nothing if the member is unknown. */
void swim_tell(struct swim *s, uint64_t now_us, const struct gossip_addr *addr,
	       const struct gossip_id *id, struct swim_out *out);
/* Ask another member for an ack (F12). Unlike a probe, this never accuses it. */
void swim_ping(struct swim *s, uint64_t now_us, const struct gossip_id *id,
	       struct swim_out *out);
/* Report that a message of this member came by other means (F10). */
void swim_heard(struct swim *s, const struct gossip_id *id);
/* Probe this member next, as there is a hint that it has failed. */
void swim_hint(struct swim *s, const struct gossip_id *id);
/* Change the address and meta that this member publishes (I11). 0; -EINVAL:
 * meta is too long. */
int swim_set_self(struct swim *s, uint64_t now_us,
		  const struct gossip_addr *addr, const uint8_t *meta,
		  size_t meta_len, struct swim_out *out);

/* ---- Queries ---- */
struct swim_view {
	const struct facts *facts; /* borrowed until the next call */
	uint64_t incarnation;
	uint64_t since_us;
	uint32_t rtt_us;
	uint16_t n_acks; /* see struct gossip_member */
	uint8_t status;
	bool is_verified; /* others are not shown to users */
	bool owes_ack;	  /* it was suspected after its last ack (F12) */
	bool is_silent;	  /* see struct gossip_member */
	struct gossip_id accuser; /* of a member that is not alive (F6) */
};
/* Get the next member, ourselves first: from cursor 0 until false. */
bool swim_next(const struct swim *s, uint32_t *cursor, struct swim_view *view);
bool swim_find(const struct swim *s, const struct gossip_id *id,
	       struct swim_view *view);

struct swim_stats {
	uint32_t n_members; /* all that are known, including ourselves */
	uint32_t n_news;
	unsigned health;
	bool is_isolated;
	bool is_list_silent; /* no live member answers at a watched address */
	uint64_t digest;
	uint64_t n_bad, n_foreign; /* packets dropped: broken, other versions */
	uint64_t n_repairs;
};
void swim_stats(const struct swim *s, struct swim_stats *stats);

/* For tests: assert all invariants, in O(n). */
void swim_check(const struct swim *s);
/* For tests: add a member as if it had been heard and verified long ago. */
void swim_know(struct swim *s, uint64_t now_us, const struct facts *facts);
/* Get this member's own facts; borrowed until they change. */
const struct facts *swim_facts(const struct swim *s);

#endif
