/* SPDX-License-Identifier: MIT */
/* The internal state of net, shared by its files only.
 *
 * A connection (net_conn) is of one of four kinds, which handles its events:
 * an outgoing stream (link.c), an accepted connection (in.c), a question
 * (ask.c), or a line (line.c). A link is a queue for one address, lane and
 * member. It has a connection while there is something to send, and for a
 * minute after that. */
#ifndef GOSSIP_NET_NET_IMPL_H
#define GOSSIP_NET_NET_IMPL_H

#include <uv.h>

#include "gossip/base/index.h"
#include "gossip/net/bulk_window.h"
#include "gossip/net/frame.h"
#include "gossip/net/hosts.h"
#include "gossip/net/net.h"
#include "gossip/net/sockaddr.h"

#define NET_ADDRESS 0 /* of a stream's first message; not in net_topic */

#define NET_DATAGRAM_ROOM (64u << 10) /* size in which libuv divides a buffer */
#define NET_BATCH	  16	      /* packets per system call */
#define NET_READ_BYTES	  (64u << 10) /* of a stream, per read */
#define NET_FAILED_MAX	  64	      /* addresses waiting for on_send_failed */

/* Places for accepted connections that have not proved themselves. When they
 * are full, the oldest connection is closed for a new one, so nobody can block
 * the port by holding connections. */
struct net_places {
	unsigned all, per_host;
};

/* The defaults are in net.c; tests use others. */
struct net_limits {
	unsigned connect_ms; /* until the peer accepts */
	unsigned proof_ms;   /* then until it has proved itself */
	unsigned idle_ms;    /* a stream ends after this silence */
	unsigned hear_ms;    /* without a word the sender counts as gone */
	unsigned last_ms;    /* for the peer to close after the last frame */
	unsigned former_ms;  /* for streams from before net_reseal() */
	unsigned ask_ms;     /* for a question's proof, and for its answer */
	unsigned linger_ms;  /* for queues to empty in net_close() */
	unsigned pause_min_ms, pause_max_ms; /* after a failed connection */
	unsigned accept_ms; /* until the next accept, if descriptors ran out */
	unsigned user_ms;   /* TCP_USER_TIMEOUT: for unacknowledged data */
	struct net_places strangers, known; /* known: in net.hosts */
	unsigned n_in;			    /* incoming, proved */
	unsigned n_links;		    /* outgoing streams */
	unsigned n_asks;		    /* questions at a time */
	size_t lane_bytes;		    /* queued per link */
	size_t queue_bytes;		    /* queued on all links */
	size_t parts_bytes;		    /* of all incomplete messages */
};

struct net_conn;

/* The functions of a kind of connection. Once the connection is closing, only
 * on_end is called. */
struct net_kind {
	const char *name; /* for logs */
	bool is_caller;
	/* A caller's TCP connection is established. May be NULL. */
	void (*on_connect)(struct net_conn *c);
	void (*on_proof)(struct net_conn *c);
	/* Return 0, or a negative errno to close the connection. */
	int (*on_message)(struct net_conn *c, const struct net_message *m);
	/* The peer has finished sending. */
	void (*on_last)(struct net_conn *c);
	/* Send more, while there is net_conn_room(). */
	void (*fill)(struct net_conn *c);
	/* How many bytes may wait to be written, and how many may be
	 * read now; 0: none in this turn of the loop. NULL: the amount
	 * that is fastest. */
	size_t (*room)(const struct net_conn *c);
	size_t (*reads)(struct net_conn *c);
	/* Everything that was sent is with the kernel. */
	void (*on_flushed)(struct net_conn *c);
	/* The time set by net_conn_wait() is over. */
	void (*on_time)(struct net_conn *c);
	/* The connection no longer counts towards limits. Do not free it:
	 * callers further up still use it. */
	void (*on_closing)(struct net_conn *c);
	/* The last call, later on the loop, when the connection is no
	 * longer in the list. The caller frees it afterwards, and touches
	 * nothing else. */
	void (*on_end)(struct net_conn *c);
};

struct net_link;
struct net_ask;

struct net_conn {
	struct net *n;
	const struct net_kind *kind;
	struct net_conn *next, **prev; /* in net.conns */
	uv_tcp_t tcp;
	uv_timer_t timer;
	uv_timer_t window_timer; /* active while the window is full */
	struct bulk_window window;
	uv_connect_t connect;
	unsigned n_open;
	struct seal *s;		  /* the seal that it uses */
	struct seal_stream *seal; /* NULL: its head has not arrived */
	uint8_t head[SEAL_PEEK_BYTES];
	size_t head_len;
	struct net_parts parts;
	struct gossip_addr peer; /* the other end of the socket */
	unsigned quiet_ms;  /* timeout that each message restarts; 0: none */
	uint64_t until_ms;  /* the timer must not act before */
	uint64_t since_ms;  /* when it was created */
	uint64_t heard_ms;  /* when data last arrived */
	uint64_t n_written; /* bytes that were passed to libuv */
	uint64_t busy_turn, read_turn; /* of a line: its last turns */
	bool is_paused, is_put_off;
	struct net_conn *prev_off, *next_off;
	bool has_more; /* is in net.with_more */
	struct net_conn *prev_more, *next_more;
	bool is_connected, is_writing, is_closing;
	bool has_proof;
	bool is_known; /* incoming, from a host that was known at that time */
	bool has_said_last;
	bool is_timed;	  /* its creator has set one timeout for everything */
	bool is_late;	  /* its time is up, and LATE_MS are running */
	bool is_former;	  /* opened before net_reseal() */
	bool has_address; /* incoming: the peer has said where it listens */
	bool has_asked;	  /* a question has arrived in the lobby */
	int rc;		  /* why it ends; 0: everything was sent */
	enum seal_reason reason;
	struct net_from from; /* valid once it has proved itself */
	union {
		struct net_link *link; /* NULL: abandoned */
		struct net_ask *ask;
		struct gossip_line *line; /* NULL: hung up */
	};
};

struct net {
	struct net_config config;
	struct net_limits limits;
	struct net_stats stats;
	struct gossip_addr self;
	uv_udp_t udp;
	uv_poll_t door;	  /* polls the listening socket */
	uv_timer_t late;  /* calls on_send_failed later, from the loop */
	uv_timer_t again; /* next accept; while closing: linger_ms */
	int family, tcp_fd;
	unsigned n_open; /* handles and connections */
	bool has_udp, has_door, is_door_open, is_closing;
	struct net_conn *conns;
	unsigned n_in, n_strangers, n_asks, n_lines, n_bulk_links;
	/* Connections that have more to send in the next turn of the loop. */
	uv_idle_t more; /* active: there are some */
	struct net_conn *with_more;
	unsigned n_with_more;
	uv_prepare_t turn; /* runs once per turn of the loop */
	uint64_t n_turns;
	/* State of lines. */
	unsigned n_busy, n_were_busy; /* in this turn, and the last */
	size_t n_moved;		      /* bytes since the last rest */
	uint64_t yield_until_ms;
	uv_timer_t rest;	  /* active: all lines rest */
	struct net_conn *put_off; /* lines that go on afterwards */
	struct net_hosts hosts;
	struct index links; /* struct net_link by address */
	size_t queued;	    /* bytes on all links */
	struct net_purse purse;
	struct gossip_addr failed[NET_FAILED_MAX];
	size_t n_failed;
	/* Start of the current ten seconds, in which the number of lines about
	 * unproved peers, and about everything else, is limited. */
	uint64_t log_from_ms;
	unsigned n_logged[2];
	void (*close_cb)(void *data);
	void *close_data;
	/* Scratch buffers, valid only within a call. */
	uint8_t in[NET_BATCH * NET_DATAGRAM_ROOM];
	uint8_t body[NET_PIECE_HEADER + NET_PIECE_MAX];
	uint8_t packet[SEAL_PACKET_MAX];
};

/* ---- open.c ---- */

/* Write a line to the log about a connection, or (NULL) about ourselves. The
 * number of lines is limited, and strangers have a limit of their own, so
 * nobody can flood the log or use up the lines of others. */
__attribute__((format(printf, 4, 5))) void net_log(struct net *n,
						   const struct net_conn *about,
						   int level,
						   const char *format, ...);
/* One of n_open has closed. The last one frees n. */
void net_gone(struct net *n);
void net_handle_closed(uv_handle_t *handle); /* for our own */

/* ---- udp.c ---- */

/* Take fd and receive packets. 0 or a negative errno. */
int net_udp_start(struct net *n, int fd);
void net_udp_on_late(uv_timer_t *timer);

/* ---- conn.c ---- */

struct net_conn *net_conn_create(struct net *n, const struct net_kind *kind);
/* Connect to c->peer, with seal s. expect is the member that must answer, or
 * NULL. Errors are reported as the connection's end. */
void net_conn_call(struct net_conn *c, struct seal *s,
		   const struct gossip_id *expect);
/* Use fd, an accepted connection. */
void net_conn_take(struct net_conn *c, int fd);
/* Call on_time after this time. */
void net_conn_wait(struct net_conn *c, unsigned ms);
/* Get how many bytes should be sent now. One message may exceed that. */
size_t net_conn_room(const struct net_conn *c);
/* Get how many of n_wanted bytes the bulk window allows now. After 0, fill() is called again
 * later. */
size_t net_conn_window(struct net_conn *c, size_t n_wanted);
/* Send a piece of a message; is_last: nothing follows it. */
void net_conn_say(struct net_conn *c, const struct net_message *m,
		  unsigned flags, bool is_last);
/* Stop reading (on), or go on. */
void net_conn_pause(struct net_conn *c, bool on);
/* Send an empty last frame. */
void net_conn_say_last(struct net_conn *c);
/* Send the address where we listen, before anything else. */
void net_conn_say_address(struct net_conn *c);
/* Write what there is to write. */
void net_conn_pump(struct net_conn *c);
void net_conn_on_more(uv_idle_t *more);
/* Close the connection, unless it is closing already. */
void net_conn_close(struct net_conn *c, int rc);

/* ---- tcp.c ---- */

/* Make the socket of a caller. 0 or a negative errno. */
int net_conn_open(struct net_conn *c, int family);
/* Set how long the peer may acknowledge nothing; 0: the kernel's default. */
void net_conn_set_patience(struct net_conn *c, unsigned ms);
/* Let the kernel repeat lost data six times every 200 ms. Otherwise it waits
 * twice as long each time, and the cluster often has no leader when a fifth of
 * all packets is lost. */
void net_conn_repeat_soon(struct net_conn *c);
/* Let the kernel acknowledge several short messages together. Otherwise it does
 * so at once for each, which costs both ends as much as the message itself. It
 * forgets this after a while, so call it while messages follow each other
 * closely. */
void net_conn_confirm_later(struct net_conn *c);
/* Has the kernel sent data again after a timeout, and got no answer since? */
bool net_conn_is_stalled(const struct net_conn *c);
/* Get how many bytes of c->n_written the peer's kernel has yet to acknowledge. */
uint64_t net_conn_n_unacknowledged(const struct net_conn *c);
/* Discard unacknowledged data, so that it cannot arrive after newer messages. */
void net_conn_reset(struct net_conn *c);

/* ---- link.c ---- */

/* The node at addr is reachable again: shorten the pauses of links to it, and
 * replace their connections if these are stalled. */
void net_link_heard(struct net *n, const struct gossip_addr *addr);
/* The net is closing: end the connection when its queue is empty. */
void net_link_leave(struct net_conn *c);
/* Free the links without a connection, except those in a pause after a failure;
 * when the net closes, free these, too. */
void net_link_free_idle(struct net *n);
extern const struct net_kind net_link_kind;

/* ---- in.c ---- */

/* Take fd and listen. 0 or a negative errno. */
int net_in_start(struct net *n, int fd);
/* The connection was opened under former keys: give it some time to end. */
void net_in_leave(struct net_conn *c);
extern const struct net_kind net_in_kind;

/* ---- ask.c ---- */

extern const struct net_kind net_ask_kind;

/* ---- line.c ---- */

void net_line_on_turn(uv_prepare_t *turn);
void net_line_on_rested(uv_timer_t *rest);

/* Handle the first message of a line. 0; a negative errno: the line is
 * refused. */
int net_line_take(struct net_conn *c, const struct net_message *m);

#endif
