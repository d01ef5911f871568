/* SPDX-License-Identifier: MIT */
/* The replicated log: C-Raft's core over our own disk and our own messages, by
 * rules 14 to 21 of ring/README.md. Only ring/log/ uses raft.h.
 *
 * Entries are bytes, whose meaning is the caller's. We trust the library's
 * core, but do not use its libuv backend. Instead, these files give it a struct
 * raft_io, on top of wal.c and store.c and through two workers (disk.c): one
 * for the log, one for the store and for making and removing segments.
 *
 * A server is a log. It has a random raft id, which is made and kept with the
 * log, so a node that has lost its log is another server (rule 21). In the
 * configuration, a server's address is its node's id in hex.
 *
 * Messages leave as (node, lane, bytes), and may be lost. The caller carries
 * them on sealed streams, one per peer and lane, each in order. Large messages
 * go on the bulk lane, so that heartbeats can pass them.
 *
 * A disk error makes the server mute: it drops everything that comes in or goes
 * out, and neither votes nor leads until the process restarts (rule 14). If the
 * disk does not answer for a second, a leader hands over, and is mute until the
 * disk answers (rule 16). A full disk is not an error: nothing is written until
 * there is room.
 *
 * Thread: loop. */
#ifndef RING_LOG_GROUP_H
#define RING_LOG_GROUP_H

#include "gossip/base/buf.h"
#include "ring/disk/store.h"
#include "ring/disk/timeline.h"
#include "ring/ring.h"

/* The term of a seed (seed/seed.h). In every other log only entry 1 has this term,
 * because the first leader begins a new one. So moved.c can tell a seed. */
#define SEED_TERM 1

/* Advice for a node whose memory may hold the only good copy of the keys. */
#define GROUP_BACKUP_ADVICE                                                    \
	"unless other nodes have the keys, save them first with 'ringfs "      \
	"backup --stale FILE'"

struct group;
struct machine; /* the caller's; it is only passed on here */

struct group_config {
	const char *dir; /* copied */
	struct gossip_id cluster, node;
	/* What to do if there is no log yet. create: make one in which this
	 * server is the only voter. join: make an empty one, whatever is in the
	 * store, and wait to be contacted. With neither, it is an error. */
	bool create, join;
	uint32_t generation; /* for a log that is created */
	bool is_moved;	     /* the log may be a copy: see group_status */
	bool is_rebooted;    /* its disk may have been reverted: see moved.c */
	bool has_witness;    /* as in struct wal_config */
	bool is_distant;     /* messages between servers take long */

	/* Apply a committed entry. 0; negative: the machine cannot, because the
	 * entry is malformed, and the group fails. */
	int (*apply)(void *data, uint64_t index, const void *bytes, size_t len);
	/* Collect the machine's changes for the store, as of the last entry
	 * applied. False: there is more, and out is untouched; it is called
	 * again, and goes on as of the same entry. */
	bool (*collect)(void *data, struct store_batch *out);
	/* Load a machine from a store: make an empty one, and give it each
	 * record, then everything else, then the end (0 or -EBADMSG). From use
	 * on, it is the machine, in the place of any other; or it is dropped.
	 *
	 * Another node's store is loaded by the store's worker while the
	 * present machine goes on: so only use may touch anything but the new
	 * machine. */
	struct machine *(*make)(void *data);
	int (*load_key)(struct machine *k, const void *record, size_t len);
	int (*load_meta)(struct machine *k, const void *meta, size_t len);
	int (*load_end)(struct machine *k);
	void (*use)(void *data, struct machine *k);
	void (*drop)(struct machine *k); /* accepts NULL */
	void (*on_log)(void *data, int level, const char *line);
	/* Send bytes (borrowed) to a node. They may be dropped. Bound what
	 * waits in a lane: drop messages beyond 4 MiB, but let an empty lane
	 * take a message of any size (rule 20). NULL: there are no other
	 * nodes. */
	void (*send)(void *data, const struct gossip_id *to, bool bulk,
		     const void *bytes, size_t len);
	/* The same, but at once: the call into the group may go on for
	 * milliseconds. NULL: use send. */
	void (*send_now)(void *data, const struct gossip_id *to, bool bulk,
			 const void *bytes, size_t len);
	/* Return whether large messages to a node are still on their way. May be NULL. */
	bool (*has_backlog)(void *data, const struct gossip_id *to);
	void (*wake)(void *data); /* thread: any */
	void *data;

	/* A snapshot is due after so many entries, and so many stay in the log
	 * behind it. 0: the best values that were measured. */
	uint32_t snapshot_entries, trailing_entries;
	uint64_t seed;	  /* of election timeouts, for a simulator; 0: random */
	bool inline_jobs; /* no threads: group_disk_step() does their work */
};

/* Open the log and the store, load them, and start. Before anything is applied,
 * peek gets the first command in the log, if there is one; a non-zero result of
 * peek is returned. Errors as in ring_open. */
int group_open(const struct group_config *config, uint64_t now_ms,
	       int (*peek)(void *data, const void *bytes, size_t len),
	       struct group **out, char errmsg[RING_ERRMSG_SIZE]);

/* Get the generation of the log; see group_recover(). */
uint32_t group_generation(const struct group *g);

/* Append an entry. It is applied here when apply is called with it; if
 * leadership is lost before that, this may never happen. Takes the bytes (b is
 * empty afterwards). 0; -EAGAIN: this server does not lead, or the library
 * refuses just now. */
int group_propose(struct group *g, uint64_t now_ms, struct buf *b);

/* Call this when node asks for an entry: it gets that one at once, even if the
 * commit does not need it. */
void group_expect(struct group *g, uint64_t now_ms,
		  const struct gossip_id *node);

/* Call this from apply, if node has asked for the entry and waits: node is then
 * told of the commit at once, not with the next entry or a moment later. */
void group_hurry(struct group *g, const struct gossip_id *node);

void group_wake(struct group *g, uint64_t now_ms);

/* Handle a message from a node: the bytes (borrowed) that were passed to send
 * there. Malformed messages are dropped. */
void group_recv(struct group *g, uint64_t now_ms, const struct gossip_id *from,
		const void *bytes, size_t len);

/* Say how long the cluster's leases are: a silent leader must be replaced well
 * within that time. */
void group_set_lease(struct group *g, uint32_t lease_ms);

/* Do what is due. */
void group_tick(struct group *g, uint64_t now_ms);

/* Ask a node for the log, because this one hears no leader; the node need not
 * lead. Call this again and again, with different nodes, until there is a
 * leader. It does nothing while the last node may still answer. */
void group_follow(struct group *g, uint64_t now_ms,
		  const struct gossip_id *node);
/* Wait no more for the log from node, which has died. False: it does not come
 * from there. */
bool group_unfollow(struct group *g, const struct gossip_id *node);

/* As the leader, compare timelines with a live node that does not follow this log. */
void group_probe(struct group *g, const struct gossip_id *node);
/* Give up this log because it has forked, and set is_forked. If this is its only
 * server, that also holds after a restart. */
void group_abdicate(struct group *g);

/* Pass committed entries on to the nodes that read from this one. Call this
 * once per turn of the loop, after everything else. is_idle: this node can do with
 * entries that come in batches, and all nodes know that request (feed.h). */
void group_feed(struct group *g, uint64_t now_ms, bool is_idle);
/* Get the i-th node that reads the log from this one; NULL after the last. */
const struct gossip_id *group_reader(const struct group *g, size_t i);
/* Let the next call pass on all entries: idle nodes wait for them, too. */
void group_feed_hurry(struct group *g);

/* While a follower pauses, it stores and acknowledges entries, but applies hardly
 * any. Those are its backlog, for which group_tick() is due at once. The apply
 * callback may call group_pause(). */
void group_pause(struct group *g, bool on);

/* Get the time at which group_tick is due. Each call into the group may make it
 * earlier. */
uint64_t group_due_ms(const struct group *g);
/* Should a node that is awake at this time call group_tick()? This may be true
 * before it is due. */
bool group_is_due(const struct group *g, uint64_t now_ms);

struct group_status {
	bool is_leader; /* and has committed in this term */
	bool failed;	/* mute; errmsg says why */
	bool stalled;	/* mute until the log's disk answers */
	bool is_slow;	/* a write to the log is overdue */
	bool is_stuck;	/* for 10 s, and the others have committed without it */
	bool is_lagging; /* it must give up its keys (lag.h); implies is_stuck */
	uint64_t stalled_ms; /* since when, if stalled */
	bool full;	     /* no room for the log; errmsg says where */
	bool store_full;     /* no room for the store: the log cannot be cut */
	bool in_contact;     /* as the leader: a majority was heard within the
			    * election timeout; else: a leader was */
	bool has_leader;  /* leader is set: this node, or the one it follows */
	bool is_changing; /* a group_change() is under way */
	bool copy_full; /* no room for the last snapshot that was sent to it */
	bool is_store_damaged; /* or the log: the node could not restart */
	bool is_receiving;     /* a snapshot is being received */
	bool is_moved;	  /* the log may be a copy: mute, until all agree */
	bool is_rebooted; /* is_moved is set only because of a reboot */
	bool is_refuted;  /* the others go on without it: give it up */
	/* How often is_moved was set because another server remembers a longer log. */
	uint32_t n_rollbacks;
	bool is_unusable; /* it may have reused an index after a rollback */
	bool is_forked; /* the others go on without what this log has committed */
	struct gossip_id
		forked;	   /* a server whose log conflicts with it, or zeros */
	bool has_met_fork; /* a conflicting log was seen since the start */
	/* The leader of such a log, if it was heard lately; or zeros. */
	struct gossip_id rival;
	struct gossip_id leader;
	/* The term of that leader. A candidate may have begun a later one. */
	uint64_t leader_term;
	bool is_leader_ready; /* it is known to have committed in that term */
	bool is_fed; /* by feeder, since the leader itself is not heard */
	struct gossip_id feeder;
	enum ring_role role; /* this server's */
	size_t room;	     /* bytes that can be appended before it is full */
	uint64_t free_bytes; /* on the disk, for new keys and notes */
	bool lacks_room;     /* too few voters have any for these */
	uint64_t term, applied, committed;
	uint64_t last; /* the index of the last entry, committed or not */
	uint64_t
		durable_term; /* term, if it and its vote are on disk; else 0 */
	bool has_voted;	      /* in this term */
	uint32_t n_voters;
	uint64_t log_bytes, n_entries, n_syncs;
	uint64_t flush_ms;	/* of the log, at present; at most a second */
	uint64_t dropped_bytes; /* see ring_log_dropped() */
	const char *errmsg;
};
void group_status(const struct group *g, struct group_status *out);

/* ---- Servers ---- */

struct group_server {
	uint64_t server; /* raft id */
	struct gossip_id node;
	enum ring_role role;
	uint64_t match;	     /* its last known index; 0 unless we lead */
	uint64_t heard_ms;   /* when last heard; UINT64_MAX: never, or us */
	uint64_t n_chunks;   /* parts of our snapshots that it has stored */
	bool awaits_entries; /* it has not acknowledged large ones from us */
};

/* Get this server's raft id. */
uint64_t group_server_id(const struct group *g);

/* List the servers, at most max of them. Returns how many there are. */
size_t group_servers(const struct group *g, struct group_server *out,
		     size_t max);

/* Count the bytes of the committed entries behind the index after, up to last. UINT64_MAX: a
 * snapshot has replaced some of them. */
uint64_t group_committed_bytes(const struct group *g, uint64_t after,
			       uint64_t last);

/* Get a hash of the voters at a log index. Returns false if that entry is not applied
 * yet, or if a later snapshot has replaced those voters. */
bool group_hash_voters(const struct group *g, uint64_t index, uint64_t *out);

enum group_change_kind {
	GROUP_ADD, /* as a spare */
	GROUP_TO_STANDBY,
	GROUP_TO_VOTER, /* once it has caught up; given up after a while */
	GROUP_TO_SPARE,
	GROUP_REMOVE
};

/* Change the configuration, one step at a time. The change is done when
 * is_changing is false and group_servers shows it; if it does not, the change
 * has failed. node is for GROUP_ADD only. A node that has lost its log is a new
 * server: remove the old one, then add the new one.
 * 0; -EBUSY: a change or a transfer of leadership is under way; -EAGAIN: this
 * server does not lead; -EEXIST: server or node is in the group already;
 * -ENOENT: it is not; -EINVAL: it has that role already, or it is this server,
 * which must hand over leadership first. */
int group_change(struct group *g, uint64_t now_ms, enum group_change_kind kind,
		 uint64_t server, const struct gossip_id *node);

/* Hand leadership to a voter; 0: to one that answers. Until this is done, or
 * given up after an election timeout, group_propose gives -EAGAIN.
 * 0; -EAGAIN: this server does not lead; -EBUSY; -ENOENT: there is no such
 * voter, or no other one answers. */
int group_transfer(struct group *g, uint64_t now_ms, uint64_t server);

/* Find out whether the log's disk answers: it does when group_is_trying_disk()
 * is false again. */
void group_try_disk(struct group *g);
bool group_is_trying_disk(const struct group *g);

/* As ring_check_store() and ring_store_verdict(). */
void group_check_store(struct group *g);
int group_store_verdict(const struct group *g, const char **errmsg);

/* Stand for election at once, because the leader is proven dead (rule 19). Call
 * this on one voter at a time; one that is asked later stands as well, if none
 * leads by then. 0; -EAGAIN: this server follows no leader, does not vote, or
 * is not ready. */
int group_campaign(struct group *g, uint64_t now_ms);

/* What the process before knew of the leader that it followed. */
struct group_heard {
	uint64_t server, term;
	struct gossip_id node;
	uint64_t committed;
};

/* Act after group_open() as if that leader had just sent a heartbeat. So the
 * entries that were committed are applied at once, as far as the log has
 * them. */
void group_recall(struct group *g, uint64_t now_ms,
		  const struct group_heard *heard);

/* Close the group, as ring_close does. */
bool group_close(struct group *g);

/* ---- Without a running group: for a majority that is lost for good ---- */

struct group_log {
	uint64_t index,
		term;	 /* of the last entry; the log's term may be newer */
	uint64_t server; /* its raft id */
	uint32_t generation;
	bool is_forked; /* as in group_status; needs has_witness */
	/* The newest entry that is known to be committed; zeros: none is. */
	uint64_t committed_index, committed_term;
	/* The terms of the newest entries, committed or not, as far as they are known. */
	struct timeline_terms terms;
	struct group_server *servers; /* of the last configuration */
	size_t n_servers;
};

/* Drop the damaged beginning of the log if the store has its entries, as group_open
 * does. config needs dir, cluster and node. Errors as in wal_salvage. */
int group_salvage(const struct group_config *config, bool is_dry_run);

/* Open and load log and store as group_open does, and apply what the log has
 * behind the store, committed or not. config needs dir, cluster, node and the
 * callbacks for the machine. Changes nothing that a start would not change. The
 * caller frees out->servers. Errors as in group_open. */
int group_look(const struct group_config *config, struct group_log *out,
	       char errmsg[RING_ERRMSG_SIZE]);

/* Do the same, and make this server the only one, by a new configuration in a
 * new term and in the next generation. On disk when this returns 0; after a
 * crash, it was done completely or not at all. out describes the log as it was
 * before. */
int group_recover(const struct group_config *config, struct group_log *out,
		  char errmsg[RING_ERRMSG_SIZE]);

/* Do what group_look() does. Then, if the log ends with the entry of
 * group_recover(), store what config->collect gives as a snapshot that replaces the
 * log. All other servers receive that snapshot, so collect may change the machine.
 * After a crash, it was done completely or not at all. */
int group_store_recovered(const struct group_config *config,
			  struct group_log *out, char errmsg[RING_ERRMSG_SIZE]);

/* ---- With inline_jobs ---- */

/* Do the jobs that were posted to the log's disk, or to the store's. The batch
 * is on disk afterwards, and group_wake reports it. False: there were none. */
bool group_disk_step(struct group *g, bool log);

/* End as if the machine had stopped: no posted job is done, nothing is sent or
 * reported, and g is released. */
void group_abandon(struct group *g);

#endif
