/* SPDX-License-Identifier: MIT */
/* Spreads the log from node to node, in a tree below the servers, so that the
 * leader's work does not grow with the number of nodes.
 *
 * A node that hears no leader asks another node for the log. That one becomes
 * its feeder: it sends committed entries, in batches, and signs that the leader
 * lives. It feeds at most FEED_READERS nodes; when more come, it refers them to
 * one of these. The leader refers them to its followers.
 *
 *   ask       reader to feeder: what it has; repeated, as an acknowledgement
 *   entries   feeder to reader: the next ones, or none with a sign of life
 *   refusal   feeder to reader: not from me; perhaps from that node
 *
 * A sign of life is a number that the leader raises. If its feeder is silent, a
 * reader soon takes another one; if the feeder is there but has no newer sign
 * either, after a while. A node feeds only readers whose sign is older than its
 * own, unless it hears the leader itself. The nodes below a reader never have a
 * newer sign than the reader. So there is no loop, and no node believes for
 * long in a leader that is gone.
 *
 * A wake-up costs a reader more than many entries do. So a reader says whether it
 * is idle: nobody waits for the log there, nor below it. While the log grows by
 * more than FEED_BYTES_PER_MS, it then gets one frame in FEED_BATCH_MS, unless that
 * is full; but FEED_BURST frames go at once in any case.
 *
 * Only committed entries are sent, and the leader of that term has them: it
 * could have sent each of these messages itself. So they are just as safe for a
 * voter that is cut off from the leader alone.
 *
 * A function of state, time and message: no I/O. Private to ring/log/. */
#ifndef RING_LOG_FEED_H
#define RING_LOG_FEED_H

#include <stdbool.h>

#include "gossip/base/id.h"
#include "ring/log/tail.h"

#define FEED_READERS	  8
#define FEED_BATCH_MS	  80
#define FEED_BYTES_PER_MS 16
#define FEED_BURST	  16

/* A sign that the leader lives. The one of the later term is newer; within a
 * term, the one of the later time, by the leader's clock. */
struct feed_sign {
	uint64_t term, ms;
	uint64_t server; /* the leader's raft id */
	struct gossip_id leader;
	bool lacks_room; /* see group_lacks_room() */
};

/* What this node has, at this moment. */
struct feed_log {
	const struct tail *tail;
	uint64_t commit, last, last_term; /* last may not be committed yet */
	bool leads;
	const struct gossip_id *other; /* a follower of this leader; or NULL */
	bool is_receiving; /* another node's store is being received */
	bool is_idle;	   /* nobody waits for the log on this node */
	bool is_stuck;	   /* its disk hangs, so readers would get no entries */
};

struct feed_ask {
	uint64_t term, ms; /* of the newest sign that the reader knows */
	uint64_t commit, last, last_term;
	bool is_anew;	/* send all from there on, whatever was sent */
	bool is_urgent; /* no other node answers it */
	bool is_over;	/* it has another feeder now */
	bool is_idle;	/* nobody on the reader waits for the log */
	/* Set by the feeder: earlier entries are still on their way to the reader. */
	bool has_backlog;
};

struct feed_entries {
	struct feed_sign sign;
	uint64_t commit;
	uint64_t prev, prev_term; /* the entry before the first one; 0: there
				   * are no entries, and no place where they
				   * would begin */
	uint64_t n;
	size_t bytes;
};

struct feed_reader {
	struct gossip_id node;
	uint64_t server;
	uint64_t next;	   /* index of the next entry to send */
	uint64_t acked;	   /* it has all entries up to this one */
	uint64_t moved_ms; /* when acked changed last */
	uint64_t bulk;	   /* the last entry sent on the bulk lane */
	uint64_t heard_ms;
	uint64_t told_ms;   /* when it was sent something last */
	uint64_t urgent_ms; /* when no other node answered it; 0: never */
	uint64_t batch_ms;  /* if it is idle, no entries go before this time */
	bool is_idle;
	bool is_draining; /* earlier frames may still deliver what it asked for */
};

struct feed {
	struct feed_sign sign;
	uint64_t sign_at_ms;   /* when the sign came; 0: none has come */
	uint64_t direct_at_ms; /* when one last came from the leader itself */

	struct gossip_id feeder; /* the node that feeds us, or was asked to */
	bool has_feeder, is_fed;
	uint64_t asked_ms, heard_ms; /* when the feeder was */
	unsigned n_hops, n_failed;
	struct gossip_id dead; /* a feeder that died; until there is another */
	bool is_anew;	       /* entries are missing */
	uint64_t anew_ms;      /* until they are asked for again */
	bool was_idle;	       /* by the last ask */
	size_t unsaid;	       /* bytes received since the last ask */

	struct feed_reader readers[FEED_READERS];
	size_t n_readers, turn;
};

enum feed_what {
	FEED_ASK,
	FEED_ENTRIES, /* n entries from first on, whose predecessor is known
		       * here; first 0: only the sign */
	FEED_REFUSAL,
	FEED_COPY, /* what the reader lacks is only in the store */
};

struct feed_send {
	enum feed_what what;
	struct gossip_id to;
	uint64_t server; /* its raft id; 0: unknown */
	struct feed_ask ask;
	uint64_t first, n;
	uint64_t since_ms;	/* COPY: since when it lacks that */
	bool is_bulk;		/* send it on the bulk lane */
	struct gossip_id other; /* zeros: none */
};

#define FEED_SENDS (2 * FEED_READERS + 2)

struct feed_out {
	struct feed_send sends[FEED_SENDS];
	size_t n;
};

/* Note a sign of the leader. is_direct: it came from the leader itself, or this
 * node leads. True: it is newer than all signs before. */
bool feed_on_sign(struct feed *f, uint64_t now_ms, const struct feed_sign *sign,
		  bool is_direct);

/* Ask node for the log, unless this node hears the leader, or still waits for
 * another node's answer. */
void feed_follow(struct feed *f, uint64_t now_ms, const struct gossip_id *node,
		 const struct feed_log *log, struct feed_out *out);

/* Give up the feeder if it is node, which has died. Returns whether it was. */
bool feed_on_death(struct feed *f, const struct gossip_id *node);
/* Another node's store is in place here. The entries that came meanwhile were
 * dropped, so ask for them again. */
void feed_on_installed(struct feed *f);

void feed_on_ask(struct feed *f, uint64_t now_ms, const struct gossip_id *from,
		 uint64_t server, const struct feed_ask *ask,
		 const struct feed_log *log, struct feed_out *out);

void feed_on_refusal(struct feed *f, uint64_t now_ms,
		     const struct gossip_id *from,
		     const struct gossip_id *other, const struct feed_log *log,
		     struct feed_out *out);

enum feed_verdict {
	FEED_DROP,  /* not from our feeder, or old */
	FEED_ALIVE, /* a newer sign, but not the next entries */
	FEED_TAKE   /* append them, as if the leader had sent them */
};
enum feed_verdict feed_on_entries(struct feed *f, uint64_t now_ms,
				  const struct gossip_id *from,
				  const struct feed_entries *e,
				  const struct feed_log *log,
				  struct feed_out *out);

/* Note that a reader has received the store as of entry index. */
void feed_on_copied(struct feed *f, uint64_t server, uint64_t index);

/* Send the readers what is new to them. Call this once per turn of the loop.
 * Returns when there is more to send; UINT64_MAX: all is sent. */
uint64_t feed_run(struct feed *f, uint64_t now_ms, const struct feed_log *log,
		  struct feed_out *out);

/* Let the next frames go at once, to idle readers, too. */
void feed_hurry(struct feed *f);

/* Was the leader itself heard lately? */
bool feed_is_direct(const struct feed *f, uint64_t now_ms);

#endif
