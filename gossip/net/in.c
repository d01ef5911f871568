/* SPDX-License-Identifier: MIT */
/* Incoming streams, and questions in the lobby.
 *
 *	accepted: a stranger, limited in number and to proof_ms
 *	proof, then its address: no longer a stranger
 *	of the cluster: messages -> on_message, until the last frame: closed
 *	of the lobby: one question -> on_ask -> answered, flushed: closed
 *
 * Nobody can block the port by holding connections. Every connection is
 * accepted; if there is no place for it, another one is closed:
 *	too many strangers from one host: the oldest of them
 *	too many strangers in total: the oldest, but none from a host of
 *	  members; those have places of their own
 *	too many that are proved: the one that has been silent for the longest
 *	  time; its caller connects again when it has something to send
 *	no descriptors: the oldest stranger; if there is none, we stop accepting
 *	  for accept_ms. (uv_listen() would call accept() again and again, or
 *	  close waiting connections.)
 *
 * Other ends:
 *	a message before the address, a second address, a second question, or
 *	  another topic in the lobby: closed
 *	the first message of a line: from then on it belongs to line.c
 *	an unknown topic: dropped; it may be a newer program's
 *	nothing heard for hear_ms: closed */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "gossip/base/timer.h"
#include "gossip/net/net_impl.h"

/* A connection needs three turns of the loop to prove itself. This many others
 * may arrive per turn without displacing it. */
#define ACCEPTS_PER_TURN 16
#define BACKLOG		 1024 /* the kernel drops further ones for a second */

static void on_door(uv_poll_t *door, int status, int events);

/* ---- Places for connections ---- */

static bool is_stranger(const struct net_conn *c)
{
	return c->kind == &net_in_kind && !c->has_address && !c->is_closing;
}

/* Close a connection if there is no place for a stranger from this host. The
 * list begins with the newest. */
static void make_place(struct net *n, const struct gossip_addr *from,
		       bool is_known)
{
	const struct net_places *places =
		is_known ? &n->limits.known : &n->limits.strangers;
	struct net_conn *oldest = NULL, *oldest_there = NULL;
	unsigned all = 0, there = 0;

	if (n->n_strangers < places->per_host)
		return;
	for (struct net_conn *c = n->conns; c != NULL; c = c->next) {
		if (!is_stranger(c) || c->is_known != is_known)
			continue;
		all++;
		oldest = c;
		if (memcmp(c->peer.ip, from->ip, sizeof(from->ip)) != 0)
			continue;
		there++;
		oldest_there = c;
	}
	if (there >= places->per_host)
		net_conn_close(oldest_there, -ENOBUFS);
	else if (all >= places->all)
		net_conn_close(oldest, -ENOBUFS);
}

/* Close the oldest stranger to get its descriptor. False: there is none. */
static bool take_from_stranger(struct net *n)
{
	struct net_conn *oldest = NULL;

	for (struct net_conn *c = n->conns; c != NULL; c = c->next)
		if (is_stranger(c))
			oldest = c;
	if (oldest != NULL)
		net_conn_close(oldest, -EMFILE);
	return oldest != NULL;
}

/* Too many connections are proved: close the one that was silent for the
 * longest time. */
static void close_most_silent(struct net *n)
{
	struct net_conn *silent = NULL;

	for (struct net_conn *c = n->conns; c != NULL; c = c->next)
		if (c->kind == &net_in_kind && c->has_address &&
		    !c->is_closing &&
		    (silent == NULL || c->heard_ms <= silent->heard_ms))
			silent = c;
	net_conn_close(silent, -ENOBUFS);
}

uint64_t net_n_arriving(const struct net *n, const struct gossip_id *from,
			enum net_topic topic)
{
	uint64_t sum = 0;

	for (const struct net_conn *c = n->conns; c != NULL; c = c->next)
		if (c->kind == &net_in_kind && c->parts.is_open &&
		    c->parts.topic == topic &&
		    gossip_id_equal(&c->from.id, from))
			sum += c->parts.len;
	return sum;
}

/* ---- Accepting ---- */

static void open_door(struct net *n)
{
	n->is_door_open = !n->is_closing &&
			  uv_poll_start(&n->door, UV_READABLE, on_door) == 0;
}

static void on_again(uv_timer_t *timer)
{
	open_door(timer->data);
}

static void wait_outside(struct net *n, int rc)
{
	net_log(n, NULL, 4, "cannot accept streams: %s", strerror(-rc));
	n->is_door_open = false;
	uv_poll_stop(&n->door);
	timer_start(&n->again, on_again, n->limits.accept_ms, 0);
}

static void let_stranger_in(struct net *n, int fd, const struct sockaddr *sa)
{
	struct gossip_addr from;

	if (!net_addr_from(sa, &from)) { /* untested: we bind no other family */
		close(fd);
		return;
	}
	bool is_known = net_hosts_has(&n->hosts, &from);
	make_place(n, &from, is_known);
	struct net_conn *c = net_conn_create(n, &net_in_kind);
	c->peer = from;
	c->is_known = is_known;
	n->n_strangers++;
	n->stats.n_streams_in++;
	net_conn_take(c, fd);
}

static void on_door(uv_poll_t *door, int status, int events)
{
	struct net *n = door->data;

	(void)events;
	if (status < 0) { /* untested: libuv has stopped polling by itself */
		wait_outside(n, status);
		return;
	}
	for (int i = 0; i < ACCEPTS_PER_TURN && n->is_door_open; i++) {
		struct sockaddr_storage sa;
		socklen_t len = sizeof(sa);
		int fd = accept4(n->tcp_fd, (struct sockaddr *)&sa, &len,
				 SOCK_NONBLOCK | SOCK_CLOEXEC);
		int rc = fd >= 0 ? 0 : -errno;
		if (rc == 0)
			let_stranger_in(n, fd, (struct sockaddr *)&sa);
		else if (rc == -EAGAIN)
			return;
		else if (rc != -ECONNABORTED && rc != -EINTR &&
			 !(rc == -EMFILE && take_from_stranger(n)))
			wait_outside(n, rc);
	}
}

int net_in_start(struct net *n, int fd)
{
	int rc = 0;

	if (listen(fd, BACKLOG) < 0)
		rc = -errno;
	if (rc == 0)
		rc = uv_poll_init(n->config.loop, &n->door, fd);
	if (rc < 0) {
		close(fd);
		return rc;
	}
	n->tcp_fd = fd;
	n->door.data = n;
	n->n_open++;
	n->has_door = true;
	open_door(n);
	return 0;
}

void net_in_leave(struct net_conn *c)
{
	c->quiet_ms = 0;
	net_conn_wait(c, c->n->limits.former_ms);
}

/* ---- Events of a connection ---- */

static void in_on_proof(struct net_conn *c)
{
	(void)c; /* its address follows */
}

static int take_address(struct net_conn *c, const struct net_message *m)
{
	struct net *n = c->n;
	struct gossip_addr *addr = &c->from.addr;

	if (m->topic != NET_ADDRESS ||
	    net_address_get(m->bytes, m->len, addr) < 0)
		return -EPROTO;
	if (net_addr_is_wildcard(addr))
		memcpy(addr->ip, c->peer.ip, sizeof(addr->ip));
	c->has_address = true;
	n->n_strangers--;
	if (++n->n_in > n->limits.n_in)
		close_most_silent(n);
	if (c->s == n->config.lobby) {
		net_conn_wait(c, n->limits.ask_ms);
	} else if (c->is_former) {
		net_in_leave(c);
	} else {
		c->quiet_ms = n->limits.hear_ms;
		net_conn_wait(c, c->quiet_ms);
	}
	net_hosts_hear(&n->hosts, &c->peer, uv_now(n->config.loop));
	net_link_heard(n, addr);
	return 0;
}

static int answer_ask(struct net_conn *c, const struct net_message *m)
{
	const struct net_config *config = &c->n->config;
	uint8_t bytes[NET_ASK_MAX];

	if (m->topic != NET_LOBBY || c->has_asked)
		return -EPROTO;
	c->has_asked = true;
	size_t len = config->on_ask(config->data, &c->from, m->bytes, m->len,
				    bytes, sizeof(bytes));
	assert(len <= sizeof(bytes));
	struct net_message said = {NET_LOBBY, bytes, len};
	net_conn_say(c, &said, NET_PIECE_FIRST | NET_PIECE_LAST, true);
	return 0;
}

static int in_on_message(struct net_conn *c, const struct net_message *m)
{
	const struct net_config *config = &c->n->config;

	if (!c->has_address)
		return take_address(c, m);
	if (m->topic == NET_ADDRESS)
		return -EPROTO;
	if (c->s == config->lobby)
		return answer_ask(c, m);
	if (m->topic == NET_LINE)
		return net_line_take(c, m);
	if (m->topic <= NET_KEYS)
		config->on_message(config->data, &c->from, m->topic, m->bytes,
				   m->len);
	else
		c->n->stats.n_dropped++;
	return 0;
}

static void in_on_last(struct net_conn *c)
{
	if (c->s != c->n->config.lobby)
		net_conn_close(c, 0);
	else if (!c->has_asked)
		net_conn_close(c, -EPROTO);
}

static void in_fill(struct net_conn *c)
{
	(void)c; /* an answer is sent at once */
}

static void in_on_flushed(struct net_conn *c)
{
	net_conn_close(c, 0);
}

static void in_on_time(struct net_conn *c)
{
	net_conn_close(c, -ETIMEDOUT);
}

static void in_on_closing(struct net_conn *c)
{
	if (c->has_address)
		c->n->n_in--;
	else
		c->n->n_strangers--;
}

static void in_on_end(struct net_conn *c)
{
	char addr[GOSSIP_ADDR_SIZE];

	if (c->rc == 0 || c->reason != SEAL_OK)
		return; /* finished properly, or logged before */
	net_addr_text(&c->peer, addr);
	net_log(c->n, c, 7, "stream from %s: %s", addr, strerror(-c->rc));
}

const struct net_kind net_in_kind = {
	.name = "from",
	.is_caller = false,
	.on_proof = in_on_proof,
	.on_message = in_on_message,
	.on_last = in_on_last,
	.fill = in_fill,
	.on_flushed = in_on_flushed,
	.on_time = in_on_time,
	.on_closing = in_on_closing,
	.on_end = in_on_end,
};
