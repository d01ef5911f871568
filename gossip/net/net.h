/* SPDX-License-Identifier: MIT */
/* The network: one port for UDP and TCP, IPv4 or IPv6, everything sealed.
 *
 * A datagram is one packet. A stream carries messages in one direction; the
 * side that has something to send opens it, and closes it after a long silence.
 * So two members that exchange messages have two connections per lane, and need
 * not agree on who calls whom.
 *
 * A message is a *topic* and bytes; long ones travel in pieces. At its
 * beginning a stream states the address at which its sender listens.
 *
 * We believe nothing of a sender but what its seal proves. All queues are
 * bounded, and so is what a stranger can make us hold: connections in total and
 * per address, the time to prove itself, and the bytes before that. A stranger
 * cannot keep others out by using up these limits (in.c).
 *
 * If a stream is refused, the caller is told why, in 8 bytes that are not
 * sealed. They are a hint for people, and are trusted no more than a
 * closed connection.
 *
 *	net.c       life cycle
 *	udp.c       packets
 *	conn.c      a connection: its seal, its buffers, its end
 *	tcp.c       what it asks of TCP
 *	link.c      outgoing streams and their queues
 *	bulk_window.c  how much a bulk stream may have under way
 *	tcp_path.c  what TCP has measured of a connection's path
 *	in.c        incoming streams: accepting, strangers
 *	hosts.h     members' hosts, whose connections have priority
 *	ask.c       questions in the lobby
 *	line.c      conversations of the layer above
 *	frame.c     messages in pieces
 *	open.c      counts open handles, and frees the instance; the log
 *	address.c   addresses as people write them
 *	sockaddr.c  addresses as the system has them
 *
 * Thread: loop, in a process that ignores SIGPIPE. Private to gossip/. Besides
 * gossip.c the only user of uv.h. */
#ifndef GOSSIP_NET_NET_H
#define GOSSIP_NET_NET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "gossip/gossip.h"
#include "gossip/line.h"
#include "gossip/seal/seal.h"

/* The subject of a packet or message: its first byte. */
enum net_topic {
	NET_SWIM = 1,
	NET_RECORDS, /* scuttlebutt, whose messages name their channel */
	NET_LAYER,   /* gossip_send() */
	NET_KEYS,
	NET_LOBBY,    /* to and from a node that is not a member yet */
	NET_OBITUARY, /* sealed in advance, sent after its author has ended */
	NET_LINE,     /* gossip/line.h */
};

#define NET_PACKET_MAX (SEAL_PACKET_MAX - SEAL_PACKET_EXTRA - 1) /* bytes */
#define NET_ASK_MAX    4096 /* bytes of a lobby question or its answer */

struct net;

struct net_from {
	struct gossip_id id;
	uint32_t boot;
	/* Of a packet: the datagram's source; of a stream: where the
	 * sender listens. */
	struct gossip_addr addr;
	bool is_sealed;
};

struct net_config {
	struct uv_loop_s *loop;
	int udp_fd, tcp_fd; /* taken by net_start */
	struct seal *seal;  /* the cluster's; borrowed. NULL: not known yet */
	struct seal *lobby; /* for no cluster; borrowed */
	unsigned n_asks;    /* net_ask() calls at a time, if more than usual */

	/* A packet or message arrived. bytes are borrowed for the call, which
	 * may call net_send() and net_packet(), but not net_close(). */
	void (*on_packet)(void *data, const struct net_from *from,
			  enum net_topic topic, const uint8_t *bytes,
			  size_t len);
	void (*on_message)(void *data, const struct net_from *from,
			   enum net_topic topic, const uint8_t *bytes,
			   size_t len);
	/* A packet of len bytes came from a life that has ended. It may be an
	 * old packet that somebody has sent again. May be NULL. */
	void (*on_former)(void *data, const struct net_from *from, size_t len);
	/* A question arrived in the lobby. Fill answer, up to cap bytes, and
	 * return its length; the connection ends after it. */
	size_t (*on_ask)(void *data, const struct net_from *from,
			 const uint8_t *bytes, size_t len, uint8_t *answer,
			 size_t cap);
	/* A member dials. Return the line that shall take the connection, or
	 * NULL. May be NULL. */
	struct gossip_line *(*on_dialled)(void *data,
					  const struct net_from *from);
	/* A datagram could not be sent, for a reason other than EAGAIN and
	 * ENOBUFS, or its port is closed (F3). Called later on the loop. */
	void (*on_send_failed)(void *data, const struct gossip_addr *to);
	/* A stream to this address works, or it broke or was refused.
	 * May be NULL. */
	void (*on_stream)(void *data, const struct gossip_addr *to, bool works);
	void (*on_log)(void *data, int level, const char *line);
	void *data;
};

/* Make an idle instance. Never NULL. config is copied. */
struct net *net_create(const struct net_config *config);
/* Take the descriptors, even on an error, and listen. 0 or a negative errno. */
int net_start(struct net *n);
/* Set the cluster's seal, when the cluster has become known. */
void net_set_seal(struct net *n, struct seal *seal);
/* Set the address that each stream from now on states at its beginning. */
void net_set_self(struct net *n, const struct gossip_addr *addr);
/* The seal's keys or its mode have changed, and with them who may connect.
 * Replace the streams that were opened before. Ours end after the current
 * message, and queued messages go over new ones. Incoming streams are cut if
 * their callers have not done the same within 5 s. */
void net_reseal(struct net *n);
/* Close everything and release n. Queued messages get at most 100 ms to leave.
 * cb runs on a later turn; before it only the questions that are still open are
 * answered (-ECANCELED). */
void net_close(struct net *n, void (*cb)(void *data), void *data);

/* Send a datagram, which may be lost. len is at most NET_PACKET_MAX. */
void net_packet(struct net *n, const struct gossip_addr *to,
		enum net_topic topic, const void *bytes, size_t len);
/* Seal a datagram like net_packet(), for somebody else to send later. Returns
 * its length; -EMSGSIZE; -ENOKEY; -ENOTCONN: no cluster is known. */
int net_seal(struct net *n, enum net_topic topic, const void *bytes, size_t len,
	     uint8_t *packet, size_t cap);
/* Send a datagram unsealed, to a receiver that has no key. It may be lost. */
void net_plain(struct net *n, const struct gossip_addr *to, const void *bytes,
	       size_t len);
/* Queue a message on the stream to addr, which is opened if there is none.
 * bytes are copied. The message is lost, and counted, if the stream breaks, if
 * the cluster is not known yet, or if addr did not answer a moment ago (a pause
 * of 100 ms that doubles up to 2 s, and is cut short when addr is heard).
 * expect  the member that must live there, or the message is dropped;
 *         NULL: any
 *
 * 0; -EAGAIN: this lane is not empty and would exceed 4 MiB, or all lanes 256
 * MiB; -ENOBUFS: too many streams; -EMSGSIZE: more than GOSSIP_MESSAGE_MAX */
int net_send(struct net *n, const struct gossip_addr *to,
	     const struct gossip_id *expect, enum gossip_lane lane,
	     enum net_topic topic, const void *bytes, size_t len);

/* Add the state of one lane to sum, except for n_arriving. */
void net_add_traffic(const struct net *n, const struct gossip_addr *to,
		     const struct gossip_id *expect, enum gossip_lane lane,
		     struct traffic *sum);
/* Get how many bytes have arrived of a member's incomplete messages on a topic. */
uint64_t net_n_arriving(const struct net *n, const struct gossip_id *from,
			enum net_topic topic);

/* Open a stream without a message, so that on_stream reports whether it
 * works. */
void net_try(struct net *n, const struct gossip_addr *to,
	     const struct gossip_id *expect);

/* Dial the member `expect` at this address. line is borrowed until it is hung
 * up. 0; -EHOSTUNREACH: the cluster is not known; -ENOBUFS: too many lines. */
int net_dial(struct net *n, const struct gossip_addr *to,
	     const struct gossip_id *expect, struct gossip_line *line);
/* Make lines leave more of the loop's time to others for some ms. */
void net_lines_yield(struct net *n);

/* Ask a question in the lobby of the node at addr. bytes are copied, at most
 * NET_ASK_MAX. cb runs once, within 2 s, and may call anything. rc is 0 with an
 * answer (borrowed for the call); -ETIMEDOUT; -ECONNREFUSED; -ECONNRESET;
 * -EPROTO: the stream was refused, by us or by the other side, and reason says
 * why; -ENOKEY; -ENOBUFS, ...; -ECANCELED: the net was closed. */
typedef void (*net_answer_cb)(void *data, int rc, enum seal_reason reason,
			      const uint8_t *answer, size_t len);
void net_ask(struct net *n, const struct gossip_addr *to, const void *bytes,
	     size_t len, net_answer_cb cb, void *data);

struct net_stats {
	/* Received, or passed to the kernel, including what was refused. */
	uint64_t n_packets_in, n_packets_out, bytes_in, bytes_out;
	uint64_t n_streams_in, n_streams_out, stream_bytes_in, stream_bytes_out;
	uint64_t n_send_errors; /* reported by on_send_failed */
	/* Messages and packets without room, receiver, or known topic. */
	uint64_t n_dropped;
	/* The last packet of another cluster: its source, which anybody can
	 * forge, and when it came, by boot_ms(). 0: there was none. */
	struct gossip_addr foreign;
	uint64_t foreign_ms;
	/* The same for the last peer that could not decrypt a stream from here. */
	struct gossip_addr other_key;
	uint64_t other_key_ms;
};
void net_stats(const struct net *n, struct net_stats *out);

#endif
