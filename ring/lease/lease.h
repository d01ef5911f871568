/* SPDX-License-Identifier: MIT */
/* Leases: which node may show what it holds, and which may be declared down.
 *
 * Gray, Cheriton, "Leases" (SOSP 1989); the confirmation round is the read
 * index of Ongaro's dissertation, 6.4, with a nonce. A node shows what it holds
 * only while it has a lease. It counts from when it sent the renewal that was
 * granted. The leader counts from when it received that renewal, and adds a
 * margin for the drift of the clocks. So whatever is lost, late, stopped or
 * suspended, a node's own count ends before the leader's.
 *
 * The core is a function of (state, time, message), for one node in all its
 * roles. The numbers are those of the rules in ring/README.md:
 *
 *	hold.c     the holder: what was granted to it; the voter: confirms the
 *	           term that is on its disk (2)
 *	gather.c   renews at intervals, and passes on the renewals of others in
 *	           one message: the leader hears a few nodes, not a thousand (7)
 *	grant.c    the leader: grants after a round that began after the renewal
 *	           came (2), by what its own machine says (1, 3)
 *	ends.c     the leader: declares nodes down; says which may come up (12)
 *	obits.c    keeps obituaries for a leader that has not heard them (13)
 *
 * It knows nothing of keys, of raft's messages, of sockets or of sealing.
 * Report each change of raft's state before you pass the next message: a node
 * that believes in an old term for too long may grant a lease too many.
 *
 * Time is CLOCK_BOOTTIME in milliseconds. Read it for each call, not earlier: a
 * node that was suspended or stopped must find that its lease has expired.
 * Private to ring/. Thread: loop. */
#ifndef RING_LEASE_LEASE_H
#define RING_LEASE_LEASE_H

#include "gossip/base/buf.h"
#include "ring/ring.h"

#define LEASE_MS_MAX	3600000 /* a grant for longer is malformed */
#define LEASE_OBITS_MAX 4096	/* obituaries kept */

struct lease;

/* A node's life, begun by an entry that was applied here. */
struct lease_life {
	struct gossip_id id;
	struct gossip_id life; /* random; tells copies of a state apart (12) */
	uint64_t boot;
	uint64_t epoch;	   /* index of that entry */
	uint32_t grace_ms; /* least time from a sign of death to the down */
	/* Where it runs: the machine's boot_id and the address, or a hash of
	 * both. A newer boot proves the end of the older one only on the same
	 * host (12). All zero: unknown, and equal to no other. */
	uint8_t host[RING_HOST_SIZE];
};

struct lease_config {
	struct gossip_id id, life; /* this node's, and its present life's */
	uint64_t boot;
	/* At most 2^fan_bits nodes renew by way of one; the same on all nodes.
	 * 0: eight nodes. */
	unsigned fan_bits;
};

/* ---- Output ---- */

/* A message to a node: len bytes at out->bytes.base + at. */
struct lease_send {
	struct gossip_id to; /* never this node */
	size_t at, len;
};

enum lease_cause {
	LEASE_PROOF,  /* an obituary */
	LEASE_DEAD,   /* SWIM says dead, and the lease is out */
	LEASE_SILENT, /* the lease has been out for a long time (7) */
};

/* A life that the leader has to declare down, by an entry that does not wait
 * for calm. */
struct lease_down {
	struct gossip_id id;
	uint64_t boot, epoch;
	enum lease_cause cause;
	bool was_stopped; /* on purpose: see lease_mark_stopped() */
};

/* Filled by the functions below, emptied by lease_out_clear(). First hand over
 * the obituary, then send the messages. If the hand-over fails, send nothing
 * (11). */
struct lease_out {
	struct buf obituary; /* if not empty: seal it and give it to the herald,
			      * in place of the previous one */
	struct lease_send *sends;
	size_t n_sends, cap_sends;
	struct buf bytes;
	struct lease_down *downs; /* propose them, or call lease_entry_void() */
	size_t n_downs, cap_downs;
	bool is_changed;  /* lease_is_held() has changed, for now */
	bool leader_died; /* the raft leader is proven dead (19) */
	uint64_t wake_ms; /* call lease_tick() at this time, or earlier */
};

void lease_out_clear(struct lease_out *out);
void lease_out_finish(struct lease_out *out);

/* ---- Lifecycle ---- */

/* Create a node that holds nothing. Never NULL. config is copied. */
struct lease *lease_create(const struct lease_config *config);
void lease_destroy(struct lease *l);

/* Save this node's lease for the process that takes over; and restore it there,
 * right after lease_create(), together with the life that it belongs to.
 * Malformed bytes set in->bad. */
void lease_save(const struct lease *l, struct buf *out);
void lease_load(struct lease *l, struct bytes_in *in);

/* Set the duration of the cluster's leases: 1 to LEASE_MS_MAX. Nothing happens
 * before this call. Each grant lasts RING_ELECTION_MS longer, and a new leader
 * waits as much longer (33). After a change, the next input must be lease_set_raft(). If
 * the duration has become shorter, that must report a prolongation by the old grant (5). */
void lease_set_duration(struct lease *l, uint32_t lease_ms);

/* ---- Input ---- */

/* Each of these functions that has out adds to it, and sets out->wake_ms
 * anew. */

void lease_tick(struct lease *l, uint64_t now_ms, struct lease_out *out);

/* Report entries that were applied here: a life has come up, or the one that
 * was up has ended. Report the lives that were loaded from a store in the same
 * way. Nothing is granted or renewed until lease_set_raft() has said which
 * index these changes belong to. */
void lease_on_up(struct lease *l, uint64_t now_ms,
		 const struct lease_life *life, struct lease_out *out);
void lease_on_down(struct lease *l, uint64_t now_ms, const struct gossip_id *id,
		   struct lease_out *out);

/* Forget the last life of a node that the log does not know any more: the node
 * may come up again with any boot. is_gone: SWIM does not know it, either. */
void lease_forget(struct lease *l, const struct gossip_id *id, bool is_gone);

/* Report SWIM's state of a node: dead (or left), or not. A node that was never
 * reported is not dead. */
void lease_on_swim(struct lease *l, uint64_t now_ms, const struct gossip_id *id,
		   bool is_dead, struct lease_out *out);

struct lease_voter {
	struct gossip_id id;
	uint64_t server; /* the raft id, made and kept with its log (21) */
};

/* The state of this node's raft server at this moment. */
struct lease_raft {
	uint64_t term;
	uint64_t durable_term; /* on disk; it lags while a new one is written */
	uint64_t server;       /* this node's raft id */
	/* Index of an entry that was applied here. lease_on_up() and
	 * lease_on_down() have reported all changes of lives up to this entry,
	 * and no others. Nodes that have applied equally much report the same
	 * index. */
	uint64_t applied;
	bool is_leader;
	bool is_ready; /* a barrier of this term was applied here (3) */
	bool is_mute;  /* the disk fails: this node neither votes nor renews nor
		        * leads, though it may lead again later */
	bool is_deaf;  /* the log does not reach this node: it lets its lease
		        * expire, even if others could relay its renewals */
	bool keeps_renewing; /* its own lease, even if mute or deaf */
	/* If this node leads: the log's time minus this node's, modulo 2^64. */
	uint64_t log_offset_ms;
	struct gossip_id leader; /* all zero: unknown */
	/* The newest configuration, committed or not. Borrowed for the call. */
	const struct lease_voter *voters;
	size_t n_voters;
	/* The entry that has prolonged all leases, and by how much at most; 0:
	 * none is in force (34). */
	uint64_t prolongation;
	uint32_t prolong_ms;
};

/* Report raft's state when the term, the leader, the configuration or what is
 * on disk has changed. Call this before you pass any message that came after
 * the change, and lease_tick() soon after it: this function only records. */
void lease_set_raft(struct lease *l, uint64_t now_ms,
		    const struct lease_raft *raft);

/* Change an obituary of this process: its daemon does not die, but is stopped.
 * So the keys that it worked on have not failed. */
void lease_mark_stopped(uint8_t *obituary);
/* Set whether it asks the leader to wait for the end of the lease, because a next daemon
 * may keep some of the keys. */
void lease_mark_returning(uint8_t *obituary, bool may_return);

struct lease_msg {
	/* The sender, proven by its stream. NULL: unknown, as for what a herald
	 * sends; then only an obituary is accepted. Borrowed, like the
	 * bytes. */
	const struct gossip_id *from;
	const void *bytes;
	size_t len;
};

/* Handle a message. Open a sealed obituary before you pass it.
 *
 * 0         accepted. Only then may a herald be answered
 * -EBADMSG  malformed, or not from the node that it names; nothing happened
 * -ENOSPC   LEASE_OBITS_MAX obituaries wait for a leader */
int lease_recv(struct lease *l, uint64_t now_ms, const struct lease_msg *msg,
	       struct lease_out *out);

/* ---- Checks before the leader proposes ----
 *
 * When one of these functions gives 0, or a down appears in out->downs, the
 * node is granted nothing, and nothing else is proposed for it, until the fate
 * of the entry is known: it is applied (lease_on_up, lease_on_down), it has no
 * effect (lease_entry_void), or another term begins. */

/* May an entry be proposed by which a node comes up in next? next->epoch is
 * ignored. The entry also ends the life that is up now, if there is one. So
 * this needs what a down needs: proof, such as a newer boot on the same host
 * (12), or an expired lease.
 *
 * 0; -EAGAIN: not yet, or this node does not lead; ask again. -EALREADY: the
 * node is up in just that life. -ESTALE: the boot is not above the known one,
 * so the state was copied or restored. */
int lease_may_come_up(struct lease *l, uint64_t now_ms,
		      const struct lease_life *next);

/* May an entry be proposed by which a node ends its own life? 0; -EAGAIN as
 * above; -ESTALE: that life is not up. */
int lease_may_leave(struct lease *l, uint64_t now_ms,
		    const struct gossip_id *id, uint64_t boot, uint64_t epoch);

/* Report that the entry that was allowed for id was not appended to the log, or
 * was answered with a refusal. A down is then soon asked for again. Do not call
 * this for an entry that may still be committed. */
void lease_entry_void(struct lease *l, uint64_t now_ms,
		      const struct gossip_id *id);

/* ---- Queries ---- */

/* Get the time at which the lease of this node's present life ends, or has
 * ended; 0: it had none. */
uint64_t lease_until_ms(const struct lease *l);

/* May this node show and change what it holds, at this instant? The answer is
 * exact at any time, even without a tick. */
bool lease_is_held(const struct lease *l, uint64_t now_ms);

/* Get the time at which this process sent the last renewal that a leader has
 * granted; 0: none was. Rights that last longer than a lease are counted from
 * here. */
uint64_t lease_granted_ms(const struct lease *l);

/* Get the duration of the grant that lease_until_ms() comes from; 0: there is none. */
uint64_t lease_held_length_ms(const struct lease *l);

/* Get until when this node's lease is known to be a prolonged one; 0: it is not. */
uint64_t lease_long_until_ms(const struct lease *l);

/* Get lease_raft.prolongation as last reported, and the time from which no lease
 * that it has prolonged is left anywhere. 0: there is none. */
uint64_t lease_prolongation(const struct lease *l);
uint64_t lease_prolonged_ms(const struct lease *l);

/* Set this node's word: a yes or no that each renewal carries to the leader. If
 * it has changed, the next renewal is sent soon. The leases themselves do not
 * use it. */
void lease_set_word(struct lease *l, bool word);
/* Get a node's last word to this leader; false for a life that is over. */
bool lease_word(const struct lease *l, const struct gossip_id *id);

/* Get a time by which this process, or the one that it took over from, knew that
 * the present life of a node is up. 0: it knows of none. */
uint64_t lease_up_ms(const struct lease *l, const struct gossip_id *id);

/* Return whether this leader knows that a node's daemon has stopped cleanly, although
 * the node is still up in the log. */
bool lease_was_stopped(const struct lease *l, const struct gossip_id *id);

/* Estimate the log's time. The estimate is never ahead of the leader's time,
 * and behind it only by the time that a message takes. 0: unknown. */
uint64_t lease_log_ms(const struct lease *l, uint64_t now_ms);

/* An entry with the time log_ms was applied in this term. A leader that has just
 * started goes on from the last entry, which may be old. So drop an estimate from
 * an earlier term, or the log's time would jump ahead if this node led next. */
void lease_on_entry_time(struct lease *l, uint64_t now_ms, uint64_t log_ms,
			 uint64_t term);

/* As the leader, get the time from which that life of a node can no longer use
 * a right that lasts ttl_ms. UINT64_MAX: the life is up, or this node does not
 * lead and cannot know. */
uint64_t lease_over_ms(const struct lease *l, const struct gossip_id *id,
		       uint64_t boot, uint64_t ttl_ms);

/* Get the time from which a right of ttl_ms (at most 2^32) has expired by both
 * clocks, the holder's and the leader's (holes 2). received_ms is when the
 * holder's last renewal was received, since_ms when this leader began to count
 * (for elections, its own barrier). Nothing shortens that time, neither a death
 * nor a proof (26). */
uint64_t lease_out_ms(uint64_t received_ms, uint64_t since_ms, uint64_t ttl_ms);

#endif
