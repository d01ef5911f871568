/* SPDX-License-Identifier: MIT */
/* Outgoing streams. A link is a queue. It has a connection while there is
 * something to send, and for idle_ms after that.
 *
 *	net_send: queued; without a connection, one is opened
 *	on_proof: the address, then fill: messages in pieces, in order
 *	idle_ms of silence: the last frame, and the called side closes
 *	net_reseal(): the same after the current message; the queue waits until
 *	the called side has closed, and goes over a new connection
 *	net_close(): the same when the queue is empty
 *
 *	no answer to the first packet: backup connections race with it
 *	retransmitted data is not acknowledged: a backup races with that, too
 *	no answer, another member than expected, or refused: the queue is lost,
 *	  and so are new messages during a pause of 100 ms, which doubles
 *	the connection breaks: the queue is lost; the next message opens a new
 *	  one, at once if the former one had lived for more than a second
 *	not closed after the last frame: cut, with the same effect
 *
 * A queue is lost as a whole, since its messages were meant for a peer that is
 * gone. Callers repeat what still matters. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "gossip/base/mem.h"
#include "gossip/base/util.h"
#include "gossip/net/net_impl.h"

#define LIVED_MS 1000

/* TCP repeats a lost SYN only after a second, which is most of a lease. So while a
 * connection is pending, a new backup is tried this many times within connect_ms.
 * The first one stays open, since the peer may just be distant. */
#define N_BACKUPS 5

#define CHECK_MS 50 /* at least, between two checks for a stalled connection */

struct message {
	struct message *next;
	uint8_t topic;
	size_t len;
	uint8_t bytes[];
};

struct net_link {
	struct net *n;
	struct gossip_addr to;
	struct gossip_id expect; /* zero: any member */
	enum gossip_lane lane;
	struct net_conn *conn; /* NULL: none, and the queue is empty */
	struct message *first, **last;
	size_t at;     /* bytes of the first message that were sent */
	size_t queued; /* bytes, as counted by cost() */
	uint64_t failed_ms;
	unsigned pause_ms;	 /* begins at failed_ms */
	struct net_conn *backup; /* races with a pending or stalled conn */
	unsigned n_backups;	 /* that were tried for conn */
	uint64_t checked_ms;	 /* when conn was last checked for a stall */
	uint64_t stalled_at;	 /* conn->n_written when its race began */
	uint64_t n_queued;	 /* bytes of all messages so far */
	uint64_t lost_ms; /* when messages may last have been lost, or 0 */
};

/* Get how much of the queue's limit a message uses. Even an empty one
 * needs memory. */
static size_t cost(size_t len)
{
	return sizeof(struct message) + len;
}

static void pop(struct net_link *l)
{
	struct message *m = l->first;

	l->first = m->next;
	if (l->first == NULL)
		l->last = &l->first;
	l->at = 0;
	l->queued -= cost(m->len);
	l->n->queued -= cost(m->len);
	free(m);
}

static void drop_all(struct net_link *l)
{
	while (l->first != NULL) {
		pop(l);
		l->n->stats.n_dropped++;
	}
}

static void note_loss(struct net_link *l)
{
	l->lost_ms = boot_ms();
}

static bool is_paused(const struct net_link *l)
{
	return uv_now(l->n->config.loop) < l->failed_ms + l->pause_ms;
}

/* Open the connection or the backup of l, whichever slot points to. */
static void dial(struct net_link *l, struct net_conn **slot)
{
	struct net *n = l->n;
	struct net_conn *c = net_conn_create(n, &net_link_kind);

	c->peer = l->to;
	c->link = l;
	*slot = c;
	if (l->conn->has_proof)
		net_conn_wait(c, n->limits.connect_ms);
	else
		net_conn_wait(l->conn, n->limits.connect_ms / N_BACKUPS);
	net_conn_call(c, n->config.seal,
		      gossip_id_is_zero(&l->expect) ? NULL : &l->expect);
	if (l->lane == GOSSIP_URGENT)
		net_conn_repeat_soon(c);
}

static void call(struct net_link *l)
{
	l->n_backups = 0;
	dial(l, &l->conn);
}

static void abandon_backup(struct net_link *l)
{
	struct net_conn *c = l->backup;

	if (c == NULL)
		return;
	l->backup = NULL;
	c->link = NULL;
	net_conn_close(c, -ECANCELED);
}

static void swap_with_backup(struct net_link *l)
{
	struct net_conn *c = l->backup;

	l->backup = l->conn;
	l->conn = c;
	l->at = 0;
}

/* A firewall that has forgotten a connection drops its packets silently, and
 * user_ms is longer than a lease. So once the kernel has had to retransmit, a
 * backup is dialled. It replaces the connection only if its whole handshake is
 * faster than the acknowledgement of that retransmission. A slow path or a busy
 * peer delays both alike, and an unreachable peer answers neither.
 *
 * Return whether a backup was dialled. */
static bool race_if_stalled(struct net_link *l)
{
	struct net_conn *c = l->conn;
	uint64_t now = uv_now(l->n->config.loop);

	if (c == NULL || !c->has_proof || c->is_closing || l->backup != NULL ||
	    l->n->is_closing || now < l->checked_ms + CHECK_MS)
		return false;
	l->checked_ms = now;
	if (!net_conn_is_stalled(c))
		return false;
	l->stalled_at = c->n_written;
	dial(l, &l->backup);
	return true;
}

static uint64_t hash_address(const struct gossip_addr *addr)
{
	return XXH3_64bits_withSeed(addr->ip, sizeof(addr->ip), addr->port);
}

static void free_link(struct net *n, struct net_link *l)
{
	assert(l->conn == NULL && l->first == NULL);
	n->n_bulk_links -= l->lane == GOSSIP_BULK;
	index_remove(&n->links, hash_address(&l->to), l);
	free(l);
}

/* ---- Events of the connection ---- */

static void tell(const struct net_link *l, bool works)
{
	const struct net_config *config = &l->n->config;

	if (config->on_stream != NULL && !l->n->is_closing)
		config->on_stream(config->data, &l->to, works);
}

static void link_on_connect(struct net_conn *c)
{
	struct net_link *l = c->link;

	if (l->conn->has_proof)
		return; /* c must first prove itself, too */
	if (c == l->backup)
		swap_with_backup(l);
	abandon_backup(l);
}

/* The backup of a stalled connection has proved itself. Keep one of the two. On
 * a slow path, the connection may have delivered its backlog and stalled again
 * meanwhile. An acknowledgement of only a part proves nothing: it may have been
 * in flight when the connection broke. */
static void end_race(struct net_link *l)
{
	char addr[GOSSIP_ADDR_SIZE];

	if (net_conn_is_stalled(l->conn) &&
	    l->stalled_at + net_conn_n_unacknowledged(l->conn) >
		    l->conn->n_written) {
		net_addr_text(&l->to, addr);
		net_log(l->n, l->conn, 6,
			"stream to %s: replaced, because only new connections "
			"get through",
			addr);
		net_conn_reset(l->conn);
		note_loss(l);
		swap_with_backup(l);
	} else {
		net_conn_pump(l->conn);
	}
	abandon_backup(l);
}

static void link_on_proof(struct net_conn *c)
{
	struct net_link *l = c->link;

	if (c == l->backup)
		end_race(l);
	if (c != l->conn)
		return;
	c->quiet_ms = c->n->limits.idle_ms;
	l->pause_ms = 0;
	net_conn_say_address(c);
	tell(l, true);
}

/* Returns false if the piece has to wait for the window. A net that is closing cannot wait. */
static bool say_piece(struct net_conn *c)
{
	struct net_link *l = c->link;
	const struct message *m = l->first;
	size_t left = m->len - l->at;
	size_t len = left < NET_PIECE_MAX ? left : NET_PIECE_MAX;

	if (l->lane == GOSSIP_BULK && len > 0 && !c->n->is_closing) {
		len = net_conn_window(c, len);
		if (len == 0)
			return false;
	}
	struct net_message piece = {m->topic, m->bytes + l->at, len};
	unsigned flags = (l->at == 0 ? NET_PIECE_FIRST : 0) |
			 (len == left ? NET_PIECE_LAST : 0);

	net_conn_say(c, &piece, flags, false);
	l->at += len;
	if (len == left)
		pop(l);
	return true;
}

static void say_last(struct net_conn *c)
{
	net_conn_say_last(c);
	c->quiet_ms = 0;
	net_conn_wait(c, c->n->limits.last_ms);
}

static void link_fill(struct net_conn *c)
{
	struct net_link *l = c->link;

	while (net_conn_room(c) > 0 && l->first != NULL &&
	       (l->at > 0 || !c->is_former))
		if (!say_piece(c))
			break;
	bool is_done = c->is_former || (c->n->is_closing && l->first == NULL);
	if (is_done && l->at == 0 && !c->has_said_last)
		say_last(c);
}

static void link_on_flushed(struct net_conn *c)
{
	if (c->n->is_closing)
		net_conn_close(c, 0);
}

static void link_on_time(struct net_conn *c)
{
	struct net_link *l = c->link;

	if (c->has_said_last) {
		net_conn_close(c, 0);
	} else if (c == l->conn && !c->is_connected &&
		   l->n_backups < N_BACKUPS && !l->n->is_closing) {
		abandon_backup(l);
		l->n_backups++;
		dial(l, &l->backup);
	} else if (!c->has_proof || l->first != NULL) {
		net_conn_close(c, -ETIMEDOUT);
	} else {
		say_last(c);
		net_conn_pump(c);
	}
}

/* The called side must not send messages: a stream has one direction. */
static int link_on_message(struct net_conn *c, const struct net_message *m)
{
	(void)c;
	(void)m;
	return -EPROTO;
}

static void link_on_last(struct net_conn *c)
{
	net_conn_close(c, -ECONNRESET);
}

static void link_on_closing(struct net_conn *c)
{
	struct net_link *l = c->link;

	if (l == NULL)
		return;
	abandon_backup(l);
	net_conn_pump(l->conn); /* a message may have waited for the backup */
}

static void pause_after(struct net_link *l, const struct net_conn *c)
{
	const struct net_limits *limits = &l->n->limits;
	uint64_t now = uv_now(l->n->config.loop);
	char addr[GOSSIP_ADDR_SIZE];

	l->failed_ms = now;
	if (c->has_proof && now - c->since_ms >= LIVED_MS)
		l->pause_ms = 0;
	else if (c->has_proof || l->pause_ms == 0)
		l->pause_ms = limits->pause_min_ms;
	else if (l->pause_ms < limits->pause_max_ms)
		l->pause_ms *= 2;
	if (l->pause_ms > limits->pause_max_ms)
		l->pause_ms = limits->pause_max_ms;
	if (c->reason != SEAL_OK)
		return; /* it was logged before */
	net_addr_text(&l->to, addr);
	net_log(l->n, c, 7, "stream to %s: %s", addr, strerror(-c->rc));
}

static void link_on_end(struct net_conn *c)
{
	struct net_link *l = c->link;

	if (l == NULL)
		return;
	l->conn = NULL;
	if (c->rc == 0 && l->first != NULL && !l->n->is_closing) {
		l->at = 0;
		call(l);
		return;
	}
	drop_all(l);
	if (l->n->is_closing) {
		free_link(l->n, l);
		return;
	}
	if (c->rc == 0)
		return;
	note_loss(l);
	pause_after(l, c);
	tell(l, false);
}

const struct net_kind net_link_kind = {
	.name = "to",
	.is_caller = true,
	.on_connect = link_on_connect,
	.on_proof = link_on_proof,
	.on_message = link_on_message,
	.on_last = link_on_last,
	.fill = link_fill,
	.on_flushed = link_on_flushed,
	.on_time = link_on_time,
	.on_closing = link_on_closing,
	.on_end = link_on_end,
};

/* ---- Links ---- */

void net_link_heard(struct net *n, const struct gossip_addr *addr)
{
	uint64_t hash = hash_address(addr);
	struct net_link *l;

	/* Keep the shortest pause: the peer may hear us, and still
	 * refuse streams. */
	for (size_t at = index_begin(&n->links, hash);
	     (l = index_next(&n->links, hash, &at)) != NULL;) {
		if (!gossip_addr_equal(&l->to, addr))
			continue;
		if (l->pause_ms > n->limits.pause_min_ms)
			l->pause_ms = n->limits.pause_min_ms;
		race_if_stalled(l);
	}
}

void net_link_leave(struct net_conn *c)
{
	if (c->link == NULL || (!c->has_proof && c->link->first == NULL))
		net_conn_close(c, 0);
	else
		net_conn_pump(c);
}

/* True if the link has no connection, and no recent failure to remember. */
static bool is_idle(const struct net_link *l)
{
	uint64_t end_ms =
		l->failed_ms + l->pause_ms + l->n->limits.pause_max_ms;

	return l->conn == NULL && (l->failed_ms == 0 || l->n->is_closing ||
				   uv_now(l->n->config.loop) >= end_ms);
}

/* Removing a link may move another one into its slot. */
void net_link_free_idle(struct net *n)
{
	struct net_link *l;

	for (size_t i = 0; i < n->links.cap; i++)
		while ((l = n->links.slots[i].item) != NULL && is_idle(l))
			free_link(n, l);
}

static struct net_link *make_link(struct net *n, const struct gossip_addr *to,
				  const struct gossip_id *expect,
				  enum gossip_lane lane)
{
	struct net_link *l = xcalloc(1, sizeof(*l));

	l->n = n;
	l->to = *to;
	l->expect = *expect;
	l->lane = lane;
	l->last = &l->first;
	n->n_bulk_links += lane == GOSSIP_BULK;
	index_put(&n->links, hash_address(to), l);
	return l;
}

static struct net_link *find_link(const struct net *n,
				  const struct gossip_addr *to,
				  const struct gossip_id *expect,
				  enum gossip_lane lane)
{
	uint64_t hash = hash_address(to);
	struct net_link *l;

	for (size_t at = index_begin(&n->links, hash);
	     (l = index_next(&n->links, hash, &at)) != NULL;)
		if (l->lane == lane && gossip_addr_equal(&l->to, to) &&
		    gossip_id_equal(&l->expect, expect))
			return l;
	return NULL;
}

/* Find or make a link; NULL: there are too many. */
static struct net_link *link_to(struct net *n, const struct gossip_addr *to,
				const struct gossip_id *expect,
				enum gossip_lane lane)
{
	struct net_link *l = find_link(n, to, expect, lane);

	if (l != NULL)
		return l;
	net_link_free_idle(n);
	return n->links.n < n->limits.n_links ? make_link(n, to, expect, lane)
					      : NULL;
}

static void queue_message(struct net_link *l, enum net_topic topic,
			  const void *bytes, size_t len)
{
	struct message *m = xmalloc(sizeof(*m) + len);

	m->next = NULL;
	m->topic = (uint8_t)topic;
	m->len = len;
	if (len > 0)
		memcpy(m->bytes, bytes, len);
	*l->last = m;
	l->last = &m->next;
	l->n_queued += len;
	l->queued += cost(len);
	l->n->queued += cost(len);
}

static int drop_message(struct net *n)
{
	n->stats.n_dropped++;
	return 0;
}

int net_send(struct net *n, const struct gossip_addr *to,
	     const struct gossip_id *expect, enum gossip_lane lane,
	     enum net_topic topic, const void *bytes, size_t len)
{
	static const struct gossip_id whoever;
	const struct net_limits *limits = &n->limits;

	assert(topic != NET_ADDRESS && lane < GOSSIP_N_LANES);
	if (len > GOSSIP_MESSAGE_MAX)
		return -EMSGSIZE;
	if (n->is_closing || n->config.seal == NULL)
		return drop_message(n);
	struct net_link *l =
		link_to(n, to, expect != NULL ? expect : &whoever, lane);
	if (l == NULL)
		return -ENOBUFS;
	if (l->conn == NULL && is_paused(l)) {
		note_loss(l);
		return drop_message(n);
	}
	if ((l->first != NULL && l->queued + cost(len) > limits->lane_bytes) ||
	    (n->queued > 0 && n->queued + cost(len) > limits->queue_bytes)) {
		note_loss(l);
		return -EAGAIN;
	}
	queue_message(l, topic, bytes, len);
	if (l->conn == NULL)
		call(l);
	else if (!race_if_stalled(l)) /* else the winner gets the message */
		net_conn_pump(l->conn);
	return 0;
}

void net_add_traffic(const struct net *n, const struct gossip_addr *to,
		     const struct gossip_id *expect, enum gossip_lane lane,
		     struct traffic *sum)
{
	const struct net_link *l = find_link(n, to, expect, lane);
	size_t n_sealed = 0;

	if (l == NULL)
		return;
	sum->n_queued += l->n_queued;
	if (l->lost_ms != 0)
		sum->lost_ago_ms =
			least(sum->lost_ago_ms, boot_ms() - l->lost_ms);
	const struct net_conn *c = l->conn;

	if (c == NULL || c->is_closing)
		return;
	seal_stream_out(c->seal, &n_sealed);
	uint64_t n_left =
		l->queued - l->at + n_sealed + net_conn_n_unacknowledged(c);

	sum->n_undelivered += n_left;
	sum->is_stalled |=
		n_left > 0 && (!c->has_proof || net_conn_is_stalled(c));
}

void net_try(struct net *n, const struct gossip_addr *to,
	     const struct gossip_id *expect)
{
	if (n->is_closing || n->config.seal == NULL)
		return;
	struct net_link *l = link_to(n, to, expect, GOSSIP_URGENT);
	if (l == NULL || (l->conn == NULL && is_paused(l)))
		return;
	if (l->conn == NULL)
		call(l);
	else if (l->conn->has_proof)
		tell(l, true);
}
