/* SPDX-License-Identifier: MIT */
/* Cluster membership and what the members say: SWIM failure detection,
 * replicated records, and sealed streams between members, on one port
 * of UDP and TCP.
 *
 * This is the only header of gossip/ that other folders include, besides those
 * of base/. It knows members, not keys or files; the messages of the layers
 * above travel as bytes that it does not interpret. It works in any minority,
 * and merges afterwards.
 *
 * gossip.c   life cycle; runs the protocol cores on the loop
 * make.c     builds and releases an instance
 * show.c     reports members to the layer above
 * join.c     names and addresses where members may be found
 * lobby.c    asks a member for admission, and answers such requests
 * keys.c     distributes the cluster's keys
 * cores.c    carries out what the cores ask for
 * keep.c     what is kept on disk; kept.c: what is kept of the members
 * values.c   values that all members know
 * logs.c     events as logs; log_files.c makes them readable
 * figures.c  statistics
 * turn.c     lets each of them ask for another turn of the loop
 *
 * README.md describes the rooms below this folder, and lists the rules.
 *
 * Joining. A node that has no cluster yet asks a member in the *lobby*: a
 * stream that is sealed with the cluster's key but belongs to no cluster yet.
 * The node sends its request (bytes of the layer above), and receives the
 * cluster's id and an answer, or a sentence that says why it is refused. From
 * then on it starts like every other member.
 *
 * Peers. The addresses of all members are kept on disk and tried at the next
 * start, so that a restarted node finds its cluster without being told.
 *
 * Our own address. If the bound address is a wildcard and none is configured,
 * we advertise the source address of packets to the first member that we try.
 * If there is no such member, or no route to it, we use the source address of
 * the default route, else the address of the first interface, else 127.0.0.1.
 * The choice is made again whenever a name leads to a new address.
 *
 * Thread: call every function on the loop thread. Every callback arrives there,
 * and never from inside a call; the exception is on_log, which may come at any
 * point and must not call back. The other callbacks may call everything,
 * gossip_close() included. Times are in microseconds unless noted otherwise. */
#ifndef GOSSIP_GOSSIP_H
#define GOSSIP_GOSSIP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "gossip/base/id.h"
#include "gossip/base/member.h"
#include "gossip/base/traffic.h"
#include "gossip/base/util.h"
#include "gossip/base/values_version.h"
#include "gossip/line.h"

#define GOSSIP_VALUE_MAX  (64u << 10)
#define GOSSIP_EVENT_MAX  (8u << 10)
#define GOSSIP_RETAIN_MAX 100000
#define GOSSIP_TOPICS_MAX 4096
/* Bytes of removed logs that are kept for their readers. */
#define GOSSIP_HELD_MAX ((size_t)16 << 20)
/* Bytes of all values, and of all events. New ones may fill three quarters of
 * that, and the values of one member a quarter. */
#define GOSSIP_VALUES_MAX ((uint64_t)256 << 20)
#define GOSSIP_KEYS_MAX	  8   /* secret keys of a cluster */
#define GOSSIP_TOPIC_MAX  253 /* bytes in a name that leaves room for ".1" */

struct gossip_value {
	const char *name; /* not terminated; all pointers are borrowed until
			   * the next call */
	size_t name_len;
	const void *bytes;
	size_t len;
	struct gossip_id writer;
	uint64_t version; /* rises with each change */
};

/* A log of events. */
struct gossip_log {
	uint64_t id;	   /* never reused, not even after a restart */
	const char *topic; /* borrowed until the next turn; NULL: the topic is
			 * gone, and the log is only held for a reader */
	bool is_former;
	bool is_dropped;  /* it is only held, and its text was not kept */
	const char *text; /* borrowed until the next turn; only grows */
	size_t len;
	uint64_t changed_us; /* wall clock */
	uint32_t retain;     /* how many lines it may have */
};

enum gossip_topic {
	GOSSIP_TOPIC_MADE,
	GOSSIP_TOPIC_ADDED,   /* lines were added */
	GOSSIP_TOPIC_ROTATED, /* the log became the former one; a
			       * new one began */
	GOSSIP_TOPIC_FORMER,  /* a former log has appeared */
	GOSSIP_TOPIC_GONE
};

#define GOSSIP_ADDR_SIZE    96 /* "ADDR:PORT" or "[IPv6]:PORT", NUL included */
#define GOSSIP_HELLO_MAX    1024 /* bytes of config.hello and its answer */
#define GOSSIP_MESSAGE_MAX  (64u << 20) /* bytes of one gossip_send() */
#define GOSSIP_KEYFILE_SIZE 1024

struct uv_loop_s;
struct gossip;

struct gossip_member {
	struct gossip_id id;
	const char *name;
	char address[GOSSIP_ADDR_SIZE]; /* as the member advertises it */
	struct gossip_addr addr;	/* the same, in binary */
	enum member_state state;
	uint64_t incarnation;
	uint32_t boot;
	uint64_t since_us; /* wall clock; when this state began */
	uint32_t rtt_us;   /* of the last direct probe; 0: none yet */
	/* Probes that it has answered, directly or through others; wraps around. A
	 * probe counts only if it began after the previous one was counted. So a rise
	 * by two proves that the member was alive after the first reading. */
	uint16_t n_acks;
	bool is_self;
	/* The last stream to this life of the member broke, and no new one has
	 * worked since. Its streams to us prove nothing: a firewall may block
	 * one direction. */
	bool is_streamless;
	/* It has refuted a suspicion, but has not answered a ping since. */
	bool owes_ack;
	/* It has missed a probe, and has not answered since. It is not suspected only
	 * because this node is isolated. */
	bool is_silent;
	bool is_accused; /* not alive; accuser says who reported it */
	struct gossip_id accuser;
};

enum gossip_preset {
	GOSSIP_LAN,
	GOSSIP_WAN,
	GOSSIP_LOCAL
};

enum gossip_seal {
	GOSSIP_SEALED, /* send and accept only sealed packets and streams */
	GOSSIP_BOTH,   /* send sealed, accept both: the step between */
	GOSSIP_CLEAR,  /* send in the clear, accept both */
};

/* Streams to a member have several lanes, so that long messages do not delay urgent
 * ones. Each lane keeps the order of its messages. */
enum gossip_lane {
	GOSSIP_URGENT,
	GOSSIP_BULK,
	/* Only gossip/ uses these, one for each kind of records. */
	GOSSIP_LANE_TRAITS,
	GOSSIP_LANE_VALUES,
	GOSSIP_LANE_EVENTS,
	GOSSIP_N_LANES
};

struct gossip_config {
	struct uv_loop_s *loop; /* borrowed; outlives the instance */
	int udp_fd, tcp_fd;	/* bound, non-blocking; taken by gossip_start */
	const char *bound;	/* as ADDR:PORT, numeric; copied */
	const char *advertise;	/* the numeric address where others reach us;
				 * copied. NULL: bound, or the choice described
				 * above if that is a wildcard */
	const char *dir;	/* files are kept in DIR/gossip; copied */
	const char *key_file;	/* holds the cluster's keys; copied; may be
				 * missing when seal is GOSSIP_CLEAR */
	enum gossip_seal seal;
	enum gossip_preset preset;
	struct gossip_id cluster; /* zero: unknown, learned by joining */
	struct gossip_id self;
	uint32_t boot; /* above all earlier ones; already on disk */
	const char *name;
	const char *version;	  /* of the program; copied; published as the
				   * trait "version" */
	const char *const *joins; /* n_joins strings HOST:PORT; copied */
	size_t n_joins;
	const void *hello; /* the layer above's request for the lobby; copied */
	size_t hello_len;
	size_t hello_tail; /* so many of its last bytes are left out by a lobby
			    * of ringfs 1.0.0, which would refuse them */

	/* Every callback may be NULL. Without on_asked, every node that asks is
	 * admitted, with an empty answer.
	 *
	 * A node asks for admission in our lobby. Fill answer and return
	 * its length; or fill why with a sentence and return a negative
	 * errno. -EAGAIN lets the node ask again; why may then say what it
	 * has to wait for. */
	int (*on_asked)(void *data, const void *hello, size_t len,
			uint8_t answer[GOSSIP_HELLO_MAX],
			char why[GOSSIP_ERRMSG_SIZE]);
	/* The cluster that we asked has admitted us. Its id is known from now
	 * on, and membership has begun. */
	void (*on_joined)(void *data, const struct gossip_id *cluster,
			  const void *answer, size_t len);
	/* A member refuses to admit us; why is a sentence that says the reason
	 * and the way out. Nothing more is tried until gossip_join(). */
	void (*on_refused)(void *data, const char *why);
	/* A member appeared, changed or disappeared. was is NULL for a new
	 * member, is is NULL for a forgotten one. Changed traits are
	 * reported, too, and then was and is may be equal. The first report
	 * is about ourselves. Several changes within one turn of the loop may
	 * arrive as one. */
	void (*on_member)(void *data, const struct gossip_member *was,
			  const struct gossip_member *is);
	/* True: most of our probes fail and no helper reaches their targets
	 * either, so it is this node that is cut off. False: no longer. */
	void (*on_isolated)(void *data, bool is_isolated);
	/* Another process runs as a newer life of our id: the state
	 * directory was copied. */
	void (*on_copied)(void *data);
	/* The other members have been told that we leave. */
	void (*on_left)(void *data);
	/* A member sent this with gossip_send(). bytes are borrowed
	 * for the call. */
	void (*on_message)(void *data, const struct gossip_id *from,
			   const void *bytes, size_t len);
	/* A member dials. Return the line that shall take the connection, or
	 * NULL. Unlike the others, this callback is called while the loop
	 * reads, as a line's own callbacks are. */
	struct gossip_line *(*on_dialled)(void *data,
					  const struct gossip_id *from);
	/* An obituary arrived: it says that the process of a member's life is
	 * gone (see gossip_seal_obituary). Return whether it is genuine, which
	 * only the layer above can tell; if so, the sender gets its receipt. */
	bool (*on_obituary)(void *data, const struct gossip_id *id,
			    uint32_t boot, const void *bytes, size_t len);
	/* Another member has set or removed this value. */
	void (*on_value)(void *data, const char *name);
	/* A topic's logs have changed. */
	void (*on_topic)(void *data, const char *topic, enum gossip_topic news);
	/* Everything up to this ticket is on disk (rc is 0), or could not be
	 * written. In the latter case the changes are valid nevertheless, and
	 * writing is tried again. */
	void (*on_kept)(void *data, uint64_t ticket, int rc);
	/* Return whether the secret keys may change although that locks this
	 * member out. Unlike the others, it is called from inside calls. May be
	 * NULL. */
	bool (*is_keyring_exempt)(void *data, const struct gossip_id *id);
	/* One line for the log. level: 3 (error) to 7 (debug). */
	void (*on_log)(void *data, int level, const char *line);
	void *data;
};

/* Check that a node that is bound to a valid ADDR:PORT can join this address. 0, or
 * -EINVAL with the reason in errmsg. */
int gossip_check_join(const char *bound, const char *join,
		      char errmsg[GOSSIP_ERRMSG_SIZE]);

/* Make an idle instance. Reads the key file and DIR/gossip, and blocks
 * meanwhile; a damaged store is set aside, and the log says so. config is
 * copied or borrowed as its fields say.
 *
 * 0; else errmsg says in one sentence what is wrong and the way out, and the
 * descriptors still belong to the caller: -ENOKEY, -EACCES (others can read the
 * key file), -EINVAL, -ENOSPC, ... */
int gossip_create(const struct gossip_config *config, struct gossip **out,
		  char errmsg[GOSSIP_ERRMSG_SIZE]);
/* Listen and begin. Takes the descriptors, even on an error. The names in joins
 * are resolved and tried for as long as it takes. 0, or a negative errno: then
 * close the instance. */
int gossip_start(struct gossip *g);
/* Declare this node the first member of a cluster that its own state
 * directory has created. Only for a config without a cluster, and
 * before gossip_start(). */
void gossip_found(struct gossip *g, const struct gossip_id *cluster);
/* Make gossip_close(), which must be the next call, send our latest values and events
 * to the reachable members. That delays it by at most half a second. */
void gossip_flush_on_close(struct gossip *g);
/* Stop without telling the others, write what is to be kept, and release g; no
 * other function may be called afterwards. cb runs once, on a later turn of the
 * loop, when g is gone. No other callback comes any more, except on_log. */
void gossip_close(struct gossip *g, void (*cb)(void *data), void *data);

/* Also contact the member at addr (HOST:PORT). After gossip_leave() this is the
 * way back. 0; -EINVAL; -ENOSPC: too many different addresses. */
int gossip_join(struct gossip *g, const char *addr);
/* Say in a sentence why nobody has admitted us yet; "" if nothing is known.
 * Borrowed until the loop's next turn.
 * is_proved  gives: true if a member said so; false if it may be anybody who
 *            answers at that address */
const char *gossip_join_waits(const struct gossip *g, bool *is_proved);
/* True if we know no other member, and what answers at the configured addresses
 * has not proved to be one: another cluster may run there. */
bool gossip_join_is_unsure(const struct gossip *g);
/* True while a new or restarted member fetches records, for at most about 5 seconds. */
bool gossip_is_catching_up(const struct gossip *g);
/* Tell all members that we leave. on_left follows. */
void gossip_leave(struct gossip *g);
/* Forget a dead or departed member, on all nodes. 0; -ENOENT; -EBUSY: it is
 * neither dead nor has it left. */
int gossip_forget(struct gossip *g, const struct gossip_id *id);
/* Keep these members from expiring, instead of those of the last call. While they
 * are dead they stay listed and contacted, also after a restart, until
 * gossip_forget(). ids are copied; n is at most GOSSIP_PINS_MAX. Cheap if nothing
 * has changed. */
#define GOSSIP_PINS_MAX 16
void gossip_pin(struct gossip *g, const struct gossip_id *ids, size_t n);
/* Report that there is proof that life `boot` of member id has ended. */
void gossip_obituary(struct gossip *g, const struct gossip_id *id,
		     uint32_t boot);

/* Make the datagram that announces the end of this process. It is sent by a
 * process that outlives this one and holds no key; a member that receives it
 * replies with the receipt, unsealed. bytes belong to the layer above.
 *
 * The length; -EMSGSIZE; -ENOKEY; -ENOTCONN: no cluster is known. */
#define GOSSIP_RECEIPT_SIZE 16
int gossip_seal_obituary(struct gossip *g,
			 const uint8_t receipt[GOSSIP_RECEIPT_SIZE],
			 const void *bytes, size_t len, uint8_t *packet,
			 size_t cap);

/* Send such a datagram ourselves, twice, to every member that is not dead. If
 * it is lost, the others find out through SWIM, only later. */
void gossip_send_obituary(struct gossip *g, const void *bytes, size_t len);

/* Get the next member, ourselves first: from cursor 0 until false. Lists only
 * members that we have heard directly. */
bool gossip_next(const struct gossip *g, uint32_t *cursor,
		 struct gossip_member *out);
bool gossip_find(const struct gossip *g, const struct gossip_id *id,
		 struct gossip_member *out);
/* Our own address, as advertised. */
const char *gossip_address(const struct gossip *g);

/* Publish a trait of ourselves to all members: a word that is valid as a file
 * name, and a value of at most 1024 bytes. Does nothing if the value is the
 * same as before.
 *
 * 0; -EINVAL: the word is invalid, or reserved ("version", "key-ids");
 * -EFBIG; -ENOSPC */
int gossip_say(struct gossip *g, const char *word, const void *value,
	       size_t len);
/* Look up a trait that a member has published; NULL if there is none. Borrowed
 * until gossip_say() or the loop's next turn. "key-ids" has the ids of its
 * keys, 8 bytes each, little-endian, beginning with the key that it seals
 * with. */
const void *gossip_said(const struct gossip *g, const struct gossip_id *id,
			const char *word, size_t *len);

/* ---- Values: shared by all members ----
 *
 * A value has a name and at most 64 KiB. The newest one wins, by a counter and
 * never by a clock, also after a partition. Reads are answered from memory, in
 * any minority. */

/* Look up a value. False: there is none. */
bool gossip_value_get(const struct gossip *g, const char *name,
		      struct gossip_value *out);
/* Get the next value, in no particular order: from cursor 0 until false. */
bool gossip_value_next(const struct gossip *g, size_t *cursor,
		       struct gossip_value *out);
/* Set a value, or remove it if bytes is NULL. The other members are told
 * when it is on disk here and a few milliseconds have passed; a value that
 * was replaced by then is never sent. Does nothing if the value is the
 * same as before.
 *
 * ticket  gives: on_kept reports this ticket when the value is on disk; 0: it
 *         already is
 *
 * 0; -EINVAL: the name is invalid; -EFBIG; -ENOSPC; -ENOENT */
int gossip_value_set(struct gossip *g, const char *name, const void *bytes,
		     size_t len, uint64_t *ticket);
/* True if the disk accepts writes. */
bool gossip_value_room(const struct gossip *g);
/* Name the payer (base/share.h) of the values, topics, events and removals that
 * follow. */
void gossip_set_payer(struct gossip *g, uint32_t payer);
/* Return whether the limits for all values leave room for this one. */
bool gossip_value_fits(const struct gossip *g, const char *name, size_t len);
/* Return whether a value of len bytes would leave half of the room free, and be
 * within the share of that payer. */
bool gossip_value_is_fair(const struct gossip *g, size_t len);

/* Get a version that includes this member's changes so far, and send them as soon as they
 * are on disk. A new name with a leading dot is included only after its own delay. */
struct values_version gossip_values_name(struct gossip *g);
/* Return whether that version of another member has arrived. If not, the next
 * gossip_values_fetch() asks for it. */
bool gossip_values_want(struct gossip *g, const struct gossip_id *writer,
			struct values_version version);
/* Return since when, in terms of boot_us(), name is in its grace period: its removal has
 * arrived, but it keeps its value for a moment, in case a new one follows. With NULL, return
 * the earliest such time of all names. UINT64_MAX: there is none. */
uint64_t gossip_value_grace_us(const struct gossip *g, const char *name);
/* Return whether a member has sent only a part of its values so far. */
bool gossip_values_are_arriving(const struct gossip *g);
/* Call on_value now for the changes that have arrived, not in the next turn of the loop.
 * Returns false if g is closing. */
bool gossip_values_tell(struct gossip *g);
/* Ask a member for the values that are missing here. NULL: any member. */
void gossip_values_fetch(struct gossip *g, const struct gossip_id *from);

/* ---- Events: delivered to each member at most once ----
 *
 * A topic has lines, in the order in which they arrived at this node. A full
 * log is rotated: it becomes the former log. Events from before this node
 * joined are in its former log from the beginning. */

/* Look up a log by topic or by id. False: there is none. */
bool gossip_log_find(const struct gossip *g, const char *topic, bool is_former,
		     struct gossip_log *out);
bool gossip_log_get(const struct gossip *g, uint64_t id,
		    struct gossip_log *out);
/* Get the next log: from cursor 0 until false. */
bool gossip_log_next(const struct gossip *g, size_t *cursor,
		     struct gossip_log *out);
/* Keep an existing log in memory while somebody has it open. A reader of a former log
 * also delays the next rotation. Pass the same `reads` to both functions. */
void gossip_log_hold(struct gossip *g, uint64_t id, bool reads);
void gossip_log_release(struct gossip *g, uint64_t id, bool reads);
/* Add a copy of saved as a removed log, unless its id exists. The caller must then
 * hold it. This is for logs that were open before an upgrade. */
void gossip_log_restore(struct gossip *g, const struct gossip_log *saved);

/* The changes that these functions make are shown when they are on disk: here
 * after gossip_keep(), and likewise on every other node. 0; -EINVAL: the name
 * is invalid (it may not end in ".1"); -EFBIG; -ENOSPC.
 *
 * Make a topic, or change how many lines it retains; 0: 1000. */
int gossip_topic_make(struct gossip *g, const char *topic, uint32_t retain);
int gossip_topic_forget(struct gossip *g, const char *topic); /* also -ENOENT */
/* Add one line, without its newline. Call again no earlier than *not_before_us
 * (boot_us()), or some nodes may miss lines. */
int gossip_event_add(struct gossip *g, const char *topic, const void *bytes,
		     size_t len, uint64_t *not_before_us);
/* The same as gossip_value_is_fair(), for an event and for the topic that it may
 * create. */
bool gossip_event_is_fair(const struct gossip *g, const char *topic,
			  size_t len);
/* Get a ticket for all changes so far; 0: they are on disk. */
uint64_t gossip_keep(struct gossip *g);

/* Send a message to a member. Messages arrive in order within a lane, and
 * reliably until the connection is lost. bytes are copied. A lane that holds 4
 * MiB accepts no more; an empty lane accepts a message of any size.
 *
 * 0; -EAGAIN: the lane is full; -EHOSTUNREACH: there is no such member, or it
 * is ourselves; -EMSGSIZE */
int gossip_send(struct gossip *g, const struct gossip_id *to,
		enum gossip_lane lane, const void *bytes, size_t len);
/* Get the state of the messages of gossip_send() to and from a member. */
struct traffic gossip_traffic(const struct gossip *g,
			      const struct gossip_id *id);

/* Open a line to a member; gossip/line.h has the rest of the interface.
 * 0; -EHOSTUNREACH: there is no such member, or it is ourselves; -EAGAIN:
 * too many lines. */
int gossip_dial(struct gossip *g, const struct gossip_id *to,
		struct gossip_line *line);

/* Make lines leave more of the loop's time to others for some milliseconds.
 * Call it while there is work that must not wait for a long stream. */
void gossip_lines_yield(struct gossip *g);

struct gossip_stats {
	uint32_t n_members, n_alive, n_suspect, n_dead, n_left;
	unsigned health; /* Lifeguard's health score; 0 is healthy */
	bool is_isolated;
	uint64_t n_packets_in, n_packets_out, bytes_in, bytes_out;
	uint64_t n_streams_in, n_streams_out, stream_bytes_in, stream_bytes_out;
	uint64_t n_refused;   /* packets and streams that were rejected */
	uint64_t refused[16]; /* the same, by enum seal_reason */
	uint64_t n_send_errors;
	uint64_t n_records, record_bytes;
	/* Where a member of another cluster has called from lately, or "". */
	char foreign[GOSSIP_ADDR_SIZE];
	/* A peer that has lately said that it lacks this node's key, or "". */
	char other_key[GOSSIP_ADDR_SIZE];
};
void gossip_stats(const struct gossip *g, struct gossip_stats *out);
/* Name the reason of refused[i]; NULL past the last. */
const char *gossip_refused_name(unsigned i);

/* ---- Keys (K1 to K5), named by ids of 16 hex digits ----
 *
 * To change from one key to another: add the new key, wait until no member
 * lacks it, use it, wait until every member does, remove the old one. Each step
 * waits for absent members until they return, are forgotten or are exempt. Keys
 * travel over sealed streams only; with GOSSIP_CLEAR they stay on this node. */

struct gossip_key {
	uint64_t id;
	bool is_used;
	uint32_t n_lack; /* known members that have not confirmed it */
	/* This process has added it, not by hand. If gossip_key_use() fails with
	 * -EBUSY, the key is sent to the members that lack it. */
	bool is_sent_from_here;
};
/* Get the next key: from cursor 0 until false. */
bool gossip_key_next(const struct gossip *g, size_t *cursor,
		     struct gossip_key *out);
/* Get the ids of our unused keys that member has not confirmed, and return their
 * number. */
size_t gossip_keys_lacked(const struct gossip *g,
			  const struct gossip_id *member,
			  uint64_t ids[GOSSIP_KEYS_MAX]);
/* Add, use or remove a key. The change is carried out here and written to the
 * key file (the loop waits for that, but not for ever), and then passed on to
 * all present and future members until each has done the same, or until this
 * process ends or replaces the change. Repeating one is harmless.
 *
 * text     a key file's line, or NULL to generate a key; id gives its id
 * by_hand  do not pass the key on: it must be given to each member in the same
 *          way. What is sent can be read by everyone who has today's keys
 *
 * 0; -EEXIST: it is here already, and is passed on anyway (0 if that undoes a removal);
 * -ENOSPC: there are eight keys already; -EINVAL: not a key; -ENOENT: no member has it;
 * -EBUSY: the key cannot be used yet because members lack it, or not be removed
 * because it is in use here, or was last reported in use elsewhere; -ETIMEDOUT:
 * the disk does not answer; else an error of the file system, and nothing has
 * changed */
int gossip_key_add(struct gossip *g, const char *text, bool by_hand,
		   uint64_t *id);
int gossip_key_use(struct gossip *g, uint64_t id);
int gossip_key_remove(struct gossip *g, uint64_t id);

/* Generate a key and format it as a key file. 0 or -EIO. */
int gossip_keygen(char text[GOSSIP_KEYFILE_SIZE]);
/* Make the key file, with mode 0600 and synced, if there is none. 0; else
 * errmsg is filled: -EEXIST, -EACCES, -ENOSPC, ... */
int gossip_keygen_file(const char *path, char errmsg[GOSSIP_ERRMSG_SIZE]);
/* Check that gossip_create() could use the key file. 0; else errmsg is
 * filled. */
int gossip_keyfile_check(const char *path, char errmsg[GOSSIP_ERRMSG_SIZE]);

#endif
