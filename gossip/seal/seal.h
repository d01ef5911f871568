/* SPDX-License-Identifier: MIT */
/* Authentication and encryption between members: outgoing data is sealed with
 * the cluster's key; incoming data is opened, or dropped for a reason.
 *
 * A packet is sealed with XChaCha20-Poly1305 under a nonce of 24 bytes, which is
 * a hash of the packet under a random key. A nonce made from boot and counter
 * would repeat when a state directory is copied or restored, and then both
 * packets could be read. A stream uses
 * libsodium's secretstream, with a key for each direction that is derived from
 * the cluster's key, the ids of both members and of the cluster, and a
 * challenge from each side. So a stream can be neither replayed, reflected nor
 * spliced, and a broken connection is told from a proper end.
 *
 * Packets also carry boot and counter, in the clear but authenticated, to
 * reject replays: for each sender the newest boot is known, and a window of
 * SEAL_WINDOW counters. A receiver that has just started knows no counters yet,
 * so it may accept an old packet once more. Such a packet must do no harm, and
 * those of swim and scuttlebutt do none.
 *
 * Until a packet is authenticated, it costs a check of its header, one look-up
 * and one pass over its bytes. It allocates nothing, and changes nothing but a
 * counter. The buffer of a stream stays small until the peer has proved that it
 * has the key.
 *
 * The key ring holds up to SEAL_KEYS_MAX keys: all of them open, one seals.
 * To change the key (K1): add the new one everywhere; use it when every known
 * member, dead or alive, has confirmed it; remove the old one when every
 * known member has confirmed the key in use. A member has the key that it
 * seals with (K2). Keys are named by ids of 8 bytes (K3). One thread owns all
 * of this (K4).
 *
 * Sealing can be switched on in a running cluster (K5), in two steps; the
 * second begins when the first is done everywhere:
 *
 *	SEAL_OFF       send in the clear; accept both, if we have the key
 *	SEAL_BOTH      send sealed; accept both
 *	SEAL_REQUIRED  send sealed; accept only sealed data
 *
 * Data in the clear has a checksum, which only protects against accidents.
 *
 * What sealing does not hide or prevent: an observer sees who talks to
 * whom, how much, and when. A holder of a key can speak as any member.
 * There is no forward secrecy: whoever obtains the key can read everything
 * that was recorded.
 *
 *	seal.c     packets
 *	crypto.c   all uses of libsodium
 *	ring.c     keys, members, replay windows
 *	stream.c   streams
 *	file.c     the text of a key file
 *	keyring.c  the key file on disk
 *
 * Thread: all on the loop. Private to gossip/. */
#ifndef GOSSIP_SEAL_SEAL_H
#define GOSSIP_SEAL_SEAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "gossip/base/id.h"

#define SEAL_KEY_BYTES	  32
#define SEAL_KEYS_MAX	  8
#define SEAL_WINDOW	  1024
#define SEAL_PACKET_EXTRA 84	       /* bytes added to a packet's body */
#define SEAL_PACKET_MAX	  65507	       /* the longest UDP payload */
#define SEAL_FRAME_MAX	  (128u << 10) /* of a frame's body */

struct seal;

struct seal_key {
	uint8_t b[SEAL_KEY_BYTES];
};

enum seal_mode {
	SEAL_OFF,
	SEAL_BOTH,
	SEAL_REQUIRED
};

/* Why a packet or stream was rejected. Each reason is counted. */
enum seal_reason {
	SEAL_OK,
	SEAL_SHORT,    /* cut off, or not a packet at all */
	SEAL_ALIEN,    /* from some other program */
	SEAL_NEWER,    /* of a version that we do not understand */
	SEAL_CLEAR,    /* not sealed, though it must be */
	SEAL_CLUSTER,  /* of another cluster */
	SEAL_NO_KEY,   /* sealed with a key that we do not have */
	SEAL_FORGED,   /* changed, or sealed with another key */
	SEAL_DAMAGED,  /* in the clear, and its checksum is wrong */
	SEAL_REPLAYED, /* received before */
	SEAL_TOO_OLD,  /* before the window, or from an earlier boot */
	SEAL_SELF,     /* our own: reflected, or our state was copied */
	SEAL_TOO_LONG, /* a frame above SEAL_FRAME_MAX */
	SEAL_NOT_THEM, /* a stream: not the member that was called */
	SEAL_TOO_MANY, /* senders; see config.peers_max */
	SEAL_N_REASONS,
};

/* Name a reason for logs and metrics, such as "replayed". */
const char *seal_reason_name(enum seal_reason reason);

struct seal_config {
	struct gossip_id cluster;
	struct gossip_id self;
	uint32_t boot; /* above all earlier ones */
	enum seal_mode mode;
	uint32_t peers_max; /* members, and other authenticated senders */
	/* Return whether keys may change although this member lacks them. May be
	 * NULL. */
	bool (*is_exempt)(void *data, const struct gossip_id *id);
	void *data;
};

/* Make an instance without keys. NULL if libsodium does not start. config
 * is copied. */
struct seal *seal_create(const struct seal_config *config);
/* Wipe all keys and release s. Accepts NULL; all streams must be
 * destroyed before. */
void seal_destroy(struct seal *s);

/* ---- Packets ---- */

/* Make a packet of a body: sealed or in the clear, depending on the mode.
 *
 * Returns the packet's length; -EMSGSIZE: cap is too small; -ENOKEY: it must be
 * sealed, and no key is in use. */
int seal_packet(struct seal *s, const void *body, size_t len, uint8_t *packet,
		size_t cap);

struct seal_opened {
	struct gossip_id from;
	uint32_t boot;
	bool is_sealed;
	/* With SEAL_TOO_OLD: the packet is authentic, but from a life of its
	 * sender that has ended. There is no body then. */
	bool is_former;
	const uint8_t *body; /* within the packet's memory */
	size_t len;
};
/* Open a packet in place. Use its contents only after SEAL_OK. */
enum seal_reason seal_open(struct seal *s, uint8_t *packet, size_t len,
			   struct seal_opened *opened);
/* Return whether the packet's header, which is not authenticated, names another
 * cluster. */
bool seal_is_foreign(const struct seal *s, const uint8_t *packet, size_t len);

/* ---- Keys ---- */

/* Generate a random key. 0 or -EIO: libsodium does not start. */
int seal_key_make(struct seal_key *key);
uint64_t seal_key_id(const struct seal_key *key);
void seal_key_wipe(struct seal_key *key);

/* Add a key. The first one is in use at once. 0; -EEXIST; -ENOSPC. */
int seal_add(struct seal *s, const struct seal_key *key);
/* Seal with this key from now on. 0; -ENOENT; -EBUSY: some members lack it. */
int seal_use(struct seal *s, uint64_t id);
/* Remove a key. 0; -ENOENT; -EBUSY: it is in use, or some members lack the
 * one in use. */
int seal_remove(struct seal *s, uint64_t id);

struct seal_key_view {
	uint64_t id;
	bool is_used;
	uint32_t n_lack; /* known members that have not confirmed it */
};
/* Get the next key: from cursor 0 until false. */
bool seal_key_next(const struct seal *s, size_t *cursor,
		   struct seal_key_view *view);
/* Copy a key, to write it to the key file; wipe the copy. 0 or -ENOENT. */
int seal_key_get(const struct seal *s, uint64_t id, struct seal_key *key);

/* Count id as a member: until it is forgotten, no key that it needs can be
 * removed. Packets of boots before this one are rejected; 0: unknown. */
void seal_member(struct seal *s, const struct gossip_id *id, uint32_t boot);
void seal_forget(struct seal *s, const struct gossip_id *id);
/* A member reports that it has exactly these keys. The key that it seals with
 * needs no report. */
void seal_confirm(struct seal *s, const struct gossip_id *id,
		  const uint64_t *ids, size_t n);
/* Get the next member that lacks a key: from cursor 0 until false. */
bool seal_lacks_next(const struct seal *s, uint64_t id, size_t *cursor,
		     struct gossip_id *member);

struct seal_stats {
	uint64_t n[SEAL_N_REASONS]; /* packets and streams by result */
	uint32_t n_peers;
};
void seal_stats(const struct seal *s, struct seal_stats *stats);

/* ---- The key file: text, with the key in use first ----
 *
 *	# comment
 *	ringfs-key-1 BASE64-OF-32-BYTES CHECK
 *
 * CHECK is 8 hex digits of the key's id. */

#define SEAL_FILE_MAX (SEAL_KEYS_MAX * 80 + 256)

/* Parse a key file; *n is 1 to SEAL_KEYS_MAX. On an error *line is its line:
 * -EINVAL: not a key file; -EBADMSG: CHECK does not match; -EPROTONOSUPPORT: a
 * newer kind of key; -E2BIG. */
int seal_file_parse(const char *text, size_t len,
		    struct seal_key keys[SEAL_KEYS_MAX], size_t *n,
		    unsigned *line);
/* Write the text of a key file. Returns its length; wipe the text after use. */
size_t seal_file_make(const struct seal_key *keys, size_t n,
		      char text[SEAL_FILE_MAX]);
void seal_wipe(void *bytes, size_t n);

/* ---- Streams ---- */

struct seal_stream;

/* Make one end of a connection. NULL only if a caller must seal and has no key.
 *
 * s          borrowed; outlives the stream
 * is_caller  this end opened the connection, and decides whether it is sealed
 * expect     the member that we call; NULL: whoever answers */
struct seal_stream *seal_stream_create(struct seal *s, bool is_caller,
				       const struct gossip_id *expect);
void seal_stream_destroy(struct seal_stream *st);
/* Check whether a connection's first SEAL_PEEK_BYTES are meant for this
 * cluster, for a listener that serves several. */
#define SEAL_PEEK_BYTES 8
bool seal_stream_is_for(const struct seal *s,
			const uint8_t bytes[SEAL_PEEK_BYTES]);

/* Add received bytes, which are copied as far as there is room. Returns how
 * many were taken. Then call seal_stream_next() until it returns no frame, and
 * put the rest. */
size_t seal_stream_put(struct seal_stream *st, const uint8_t *bytes, size_t n);

struct seal_frame {
	const uint8_t *body; /* valid until the next call */
	size_t len;
	bool is_last; /* the peer has finished: not a broken connection */
};
/* Get the next frame. 1; 0: there is none yet; -EPROTO: close the connection,
 * as seal_stream_reason() says. */
int seal_stream_next(struct seal_stream *st, struct seal_frame *frame);
enum seal_reason seal_stream_reason(const struct seal_stream *st);

/* Queue a frame. 0; -EAGAIN: the peer has not proved itself yet; -EMSGSIZE;
 * -EPIPE: after the last frame, or an error. */
int seal_stream_send(struct seal_stream *st, const void *body, size_t len,
		     bool is_last);
/* Get the bytes to be sent; then report how many were sent. */
const uint8_t *seal_stream_out(const struct seal_stream *st, size_t *n);
void seal_stream_sent(struct seal_stream *st, size_t n);

/* True if the peer has proved itself; gives who it is. */
bool seal_stream_peer(const struct seal_stream *st, struct gossip_id *id,
		      uint32_t *boot, bool *is_sealed);

#endif
