/* SPDX-License-Identifier: MIT */
/* The cluster as the daemon sees it: joining, members, values, events, secret
 * keys.
 *
 * This is the only part of fs/ that knows gossip/gossip.h. It owns the gossip
 * instance, converts members to peers, publishes this node's own traits,
 * answers nodes that ask in our lobby (fs/cluster/hello.h), and asks in the
 * lobbies of others. It knows nothing of files: the tree calls it, and
 * on_change tells the tree that peers/ may have changed.
 *
 * There are three kinds of nodes:
 *
 *	founder   its state has a new cluster: it is the first member
 *	member    its state names its cluster
 *	joiner    its state names none: on_joined reports the cluster, or
 *		  on_refused the reason for a refusal
 *
 * Besides name, address and version, which gossip publishes itself, a member
 * publishes:
 *
 *	weight, vnodes, keys   decimal digits
 *	level                  "LEVEL BOOT": the highest feature level that it
 *			       understands, and the start that says so
 *	role                   voter, standby or client
 *	tag-0, tag-1, ...      NAME=VALUE, up to the first that is empty
 *
 * Thread: the loop. */
#ifndef FS_CLUSTER_CLUSTER_H
#define FS_CLUSTER_CLUSTER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/status/peers.h"
#include "gossip/base/line.h"
#include "gossip/base/shown.h"
#include "ring/ring.h"

struct cluster;
struct options;
struct port;
struct ring_message;
struct state;
struct uv_loop_s;

struct cluster_config {
	struct uv_loop_s *loop; /* all borrowed; they outlive it */
	const struct options *options;
	const struct state *state;
	struct port *port; /* cluster_start() takes its sockets */

	/* Callbacks are never called from inside a call of these functions. */

	/* Only for a joiner, once. settings are those in force; borrowed. */
	void (*on_joined)(void *data, const struct gossip_id *cluster,
			  const struct ring_settings *settings,
			  uint32_t generation);
	/* Only for a joiner: the cluster will never accept it. why is a
	 * sentence. */
	void (*on_refused)(void *data, const char *why);
	/* The members have changed, or what they publish. */
	void (*on_change)(void *data);
	/* SWIM reports a new state of another member, or its traits changed.
	 * level is the highest feature level that it understands. */
	void (*on_member)(void *data, const struct gossip_id *id,
			  enum member_state state, unsigned level);
	/* A message from another member's cluster_send(). bytes are
	 * borrowed. */
	void (*on_message)(void *data, const struct gossip_id *from,
			   const void *bytes, size_t len);
	/* Another member dials. Return the line to use for the connection, or
	 * NULL. */
	struct gossip_line *(*on_dialled)(void *data,
					  const struct gossip_id *from);
	/* The bytes claim to be a herald's obituary. Return 0 if they are one.
	 * Borrowed. */
	int (*on_obituary)(void *data, const void *bytes, size_t len);
	/* A newer life of this node was heard: its state was copied. */
	void (*on_copied)(void *data);
	/* The other members know that we leave. */
	void (*on_left)(void *data);
	/* Another node has set or removed this value. */
	void (*on_value)(void *data, const char *name);
	/* The visible contents of a topic of events have changed. */
	void (*on_topic)(void *data, const char *topic, enum gossip_topic news);
	/* Everything up to ticket, from cluster_value_set(), is on disk (rc 0),
	 * or could not be written, but is in force. */
	void (*on_kept)(void *data, uint64_t ticket, int rc);
	void *data;
};

/* Make an idle cluster. For a founder this also makes the key, if there is
 * none. Blocks while reading files.
 *
 * 0; else errmsg says what is wrong and what to do: -ENOKEY, -EACCES, ... */
int cluster_create(const struct cluster_config *config, struct cluster **out,
		   char errmsg[RING_ERRMSG_SIZE]);
/* Check that a member with these options could read the cluster's key. 0; else
 * errmsg says what is wrong. */
int cluster_check_key(const struct options *o, char errmsg[RING_ERRMSG_SIZE]);
int cluster_start(struct cluster *c, char errmsg[RING_ERRMSG_SIZE]);
/* Stop without notifying the others. cb runs once, later, when c has been
 * released; no other callback runs any more. */
void cluster_close(struct cluster *c, void (*cb)(void *data), void *data);

/* Return the address at which others reach this node; borrowed until the next
 * turn of the loop. */
const char *cluster_address(const struct cluster *c);

/* Set the settings in force, as the log has them. From now on other nodes may
 * be admitted. Copied. */
void cluster_set_settings(struct cluster *c,
			  const struct ring_settings *settings,
			  uint32_t generation);

/* Set the cluster's feature level. Nodes below it are not admitted. */
void cluster_set_level(struct cluster *c, unsigned level);

/* The traits that this node publishes. */
struct cluster_self {
	uint32_t weight, n_vnodes, n_keys;
	const char *role; /* borrowed; a static string */
};
/* Publish self if it has changed, at most once per second. Returns the
 * milliseconds until the next call is due, or UINT32_MAX. */
uint32_t cluster_say(struct cluster *c, uint64_t now_ms,
		     const struct cluster_self *self);

/* ---- The ring's messages ---- */

/* Send one of the ring's messages to another member. It may be lost. Copied. */
void cluster_send(struct cluster *c, const struct ring_message *m,
		  const uint8_t *bytes);
/* Call on_member for every member now, and then for every change. */
void cluster_watch(struct cluster *c);
/* Seal bytes as this node's obituary, for herald_entrust(). The recipients are
 * first (if it is known) and as many other members as fit. packet has
 * HERALD_OBITUARY_MAX bytes, which out borrows. Returns false if it cannot be
 * sealed at the moment. */
struct herald_obituary;
bool cluster_seal_obituary(struct cluster *c, const struct gossip_id *first,
			   const void *bytes, size_t len,
			   struct herald_obituary *out, uint8_t *packet);
/* Send the obituary ourselves: this node's tree is gone, and its process is
 * about to end. */
void cluster_send_obituary(struct cluster *c, const void *bytes, size_t len);

/* Dial another member, like gossip_dial(). */
int cluster_dial(struct cluster *c, const struct gossip_id *to,
		 struct gossip_line *line);
/* Like gossip_lines_yield(). */
void cluster_lines_yield(struct cluster *c);

/* ---- Members ---- */

/* Get the next known member, this node first. Start with cursor 0; false at the
 * end. */
bool cluster_next(const struct cluster *c, uint32_t *cursor, struct peer *out);
bool cluster_find(const struct cluster *c, const struct gossip_id *id,
		  struct peer *out);
/* Return whether another living member has that name. */
bool cluster_has_name(const struct cluster *c, const char *name,
		      const struct gossip_id *self);

/* Contact the node at addr, too. 0; -EINVAL. */
int cluster_join(struct cluster *c, const char *addr);
/* Return why no member has admitted us yet, or "". Borrowed until the next turn
 * of the loop. is_proved: a member says so; otherwise it may come from
 * anybody. */
const char *cluster_waits(const struct cluster *c, bool *is_proved);
/* Return whether this node is alone, and may have been told to join another
 * cluster than its own. Then it must not serve anybody. */
bool cluster_is_unsure(const struct cluster *c);
/* Leave the cluster. on_left follows. */
void cluster_leave(struct cluster *c);
/* Forget a dead or left member on all nodes. 0; -ENOENT; -EBUSY: it is
 * alive. */
int cluster_forget(struct cluster *c, const struct gossip_id *id);

/* ---- Values, shown in model/ ---- */

/* Returns false if there is no such value. */
bool cluster_value_get(const struct cluster *c, const char *name,
		       struct gossip_value *out);
/* Get the next value. Start with cursor 0; false at the end. */
bool cluster_value_next(const struct cluster *c, size_t *cursor,
			struct gossip_value *out);
/* Set a value, or remove it if bytes is NULL. Other nodes are told when it is
 * on our disk.
 *
 * ticket  result: on_kept reports it when the value, and everything before it,
 *         is on disk; 0: that is so already
 *
 * 0; -EINVAL, -EFBIG, -ENOSPC, -ENOENT */
int cluster_value_set(struct cluster *c, const char *name, const void *bytes,
		      size_t len, uint64_t *ticket);
/* Return whether the disk accepts values and events at the moment. */
bool cluster_value_room(const struct cluster *c);
/* Return whether a value of len bytes would leave half of the room free. */
bool cluster_value_is_fair(const struct cluster *c, size_t len);

/* ---- Events, shown in events/ ----
 *
 * These functions work like those of gossip.h. */

bool cluster_log_find(const struct cluster *c, const char *topic,
		      bool is_former, struct gossip_log *out);
bool cluster_log_get(const struct cluster *c, uint64_t id,
		     struct gossip_log *out);
bool cluster_log_next(const struct cluster *c, size_t *cursor,
		      struct gossip_log *out);
void cluster_log_hold(struct cluster *c, uint64_t id);
void cluster_log_release(struct cluster *c, uint64_t id);
int cluster_topic_make(struct cluster *c, const char *topic, uint32_t retain);
int cluster_topic_forget(struct cluster *c, const char *topic);
int cluster_event_add(struct cluster *c, const char *topic, const void *bytes,
		      size_t len, uint64_t *not_before_us);
bool cluster_event_is_fair(const struct cluster *c, const char *topic,
			   size_t len);
/* Return a ticket, as from cluster_value_set(), for all changes so far. */
uint64_t cluster_keep(struct cluster *c);

/* ---- The cluster's secret keys ---- */

/* Change the key ring.
 *
 * line     a line of a key file; NULL: generate a key
 * by_hand  do not send the key to other members
 *
 * 0; -EEXIST; -ENOSPC; -EINVAL; -ENOENT; -EBUSY: members lack the key, or it is
 * in use; or an error of the file system. */
int cluster_key_add(struct cluster *c, const char *line, bool by_hand);
int cluster_key_use(struct cluster *c, uint64_t id);
int cluster_key_remove(struct cluster *c, uint64_t id);

struct cluster_key {
	uint64_t id;
	bool is_used;
	uint32_t n_lack; /* known members that have not confirmed it */
};

/* Generate a key and write it to path, which must not exist, with mode 0600 and
 * synced; for NULL, to stdout. 0; else errmsg says why. Needs no cluster. */
int cluster_keygen(const char *path, char errmsg[RING_ERRMSG_SIZE]);

/* ---- Statistics ---- */

enum {
	CLUSTER_REFUSALS = 16
};

struct cluster_stats {
	struct gossip_id cluster; /* zeros: not known yet */
	const char *seal;	  /* sealed, both or clear */
	uint32_t n_members, n_alive, n_suspect, n_dead, n_left;
	unsigned health; /* Lifeguard's score; 0 is healthy */
	bool is_isolated;
	uint64_t n_packets_in, n_packets_out, bytes_in, bytes_out;
	uint64_t n_streams_in, n_streams_out, stream_bytes_in, stream_bytes_out;
	uint64_t n_send_errors, n_records, record_bytes;
	/* Refused packets and streams, by reason. The list ends with the reason
	 * NULL. */
	struct {
		const char *reason;
		uint64_t n;
	} refused[CLUSTER_REFUSALS + 1];
	struct cluster_key *keys; /* n_keys; array is ours */
	size_t n_keys;
};

/* Fill out. cluster_stats_finish() releases it. */
void cluster_stats(const struct cluster *c, struct cluster_stats *out);
void cluster_stats_finish(struct cluster_stats *s);

#endif
