/* SPDX-License-Identifier: MIT */
/* Lines (gossip/line.h): each has a connection that carries messages
 * both ways.
 *
 *	net_dial: called -> proved: our address; on_room -> messages
 *	the other side: an ordinary stream until its first message, a line's:
 *	  on_dialled -> accepted, or closed
 *	hung up: closed at once, without a last frame
 *
 *	nobody there, refused, no proof in time, broken: on_hung_up
 *	net_reseal(): incoming lines are cut after former_ms, so that nobody
 *	  goes on under a key that was removed
 *
 * During a long transfer the loop spends most of its time on sealing. So all
 * lines share a limit of bytes per turn, and nothing else waits longer than
 * that takes. While there is more urgent work (net_lines_yield), lines also
 * rest after each share, because the scheduler wakes a process that never
 * sleeps last.
 *
 * A line may be silent for any time, and a receiver may pause for any time:
 * SWIM detects whether the other end lives, whereas TCP would take a paused
 * reader for a dead host. But a member may be reachable by UDP alone, when
 * a firewall has forgotten a silent connection. So the kernel sends
 * keep-alive probes. */
#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>

#include "gossip/base/timer.h"
#include "gossip/net/net_impl.h"

#include <utlist.h>

_Static_assert(GOSSIP_LINE_MAX <= NET_PIECE_MAX, "a message is one piece");

/* ---- Shares of the loop's time ---- */

enum {
	TURN_BYTES = 64 << 10, /* of all lines, each way: a fraction of a ms */
	LEAST_BYTES = 4 << 10, /* at least this much for each line */
	FRAME_BYTES = 64,      /* at least the overhead of one message */
	YIELD_MS = 20,	       /* after the last net_lines_yield() */
	REST_MS = 2,
};

void net_lines_yield(struct net *n)
{
	n->yield_until_ms = timer_now_ms(n->config.loop) + YIELD_MS;
}

void net_line_on_turn(uv_prepare_t *turn)
{
	struct net *n = turn->data;

	n->n_turns++;
	n->n_were_busy = n->n_busy;
	n->n_busy = 0;
	if (n->n_moved < TURN_BYTES)
		return;
	n->n_moved = 0;
	if (uv_now(n->config.loop) < n->yield_until_ms && !n->is_closing)
		timer_start(&n->rest, net_line_on_rested, REST_MS, 0);
}

static bool is_resting(const struct net *n)
{
	return uv_is_active((const uv_handle_t *)&n->rest);
}

/* Stop the connection until the end of the rest. */
static void put_off(struct net_conn *c)
{
	if (c->is_put_off)
		return;
	c->is_put_off = true;
	DL_APPEND2(c->n->put_off, c, prev_off, next_off);
}

static void take_up(struct net_conn *c)
{
	if (!c->is_put_off)
		return;
	c->is_put_off = false;
	DL_DELETE2(c->n->put_off, c, prev_off, next_off);
	net_conn_pause(c, c->is_paused);
}

void net_line_on_rested(uv_timer_t *rest)
{
	struct net *n = rest->data;
	struct net_conn *c;

	while ((c = n->put_off) != NULL) {
		take_up(c);
		net_conn_pump(c);
	}
}

static void note_moved(struct net_conn *c, size_t n_bytes)
{
	c->n->n_moved += n_bytes;
	if (c->busy_turn == c->n->n_turns)
		return;
	c->busy_turn = c->n->n_turns;
	c->n->n_busy++;
}

static size_t line_room(const struct net_conn *c)
{
	unsigned n = c->n->n_were_busy;
	size_t share = n > 1 ? TURN_BYTES / n : TURN_BYTES;

	return share > LEAST_BYTES ? share : LEAST_BYTES;
}

/* Each line reads once per turn. */
static size_t line_reads(struct net_conn *c)
{
	if (is_resting(c->n))
		put_off(c);
	if (c->is_put_off || c->read_turn == c->n->n_turns)
		return 0;
	c->read_turn = c->n->n_turns;
	return line_room(c) + FRAME_BYTES; /* a long message at once */
}

/* ---- Events of the connection ---- */

/* Detect a lost connection 25 s after the last sign of the peer. */
static void be_patient(struct net_conn *c)
{
	static const struct {
		int level, name, value;
	} options[] = {
		{SOL_SOCKET, SO_KEEPALIVE, 1},
		{IPPROTO_TCP, TCP_KEEPIDLE, 10},
		{IPPROTO_TCP, TCP_KEEPINTVL, 5},
		{IPPROTO_TCP, TCP_KEEPCNT, 3},
	};
	uv_os_fd_t fd;

	net_conn_set_patience(c, 0);
	if (uv_fileno((uv_handle_t *)&c->tcp, &fd) != 0)
		return;
	for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++)
		setsockopt(fd, options[i].level, options[i].name,
			   &options[i].value, sizeof(int));
}

static void line_on_proof(struct net_conn *c)
{
	be_patient(c);
	net_conn_say_address(c);
}

static int line_on_message(struct net_conn *c, const struct net_message *m)
{
	if (m->topic != NET_LINE)
		return -EPROTO;
	note_moved(c, m->len);
	if (c->line != NULL)
		c->line->on_heard(c->line, m->bytes, m->len);
	return 0;
}

static void line_on_last(struct net_conn *c)
{
	net_conn_close(c, -ECONNRESET);
}

static void line_fill(struct net_conn *c)
{
	if (is_resting(c->n))
		put_off(c);
	else if (c->line != NULL && net_conn_room(c) > 0)
		c->line->on_room(c->line);
}

static void line_on_flushed(struct net_conn *c)
{
	(void)c; /* lines have no last frame */
}

static void line_on_time(struct net_conn *c)
{
	if (!c->has_proof || c->is_former)
		net_conn_close(c, -ETIMEDOUT);
}

static void line_on_closing(struct net_conn *c)
{
	take_up(c);
	c->n->n_lines--;
}

static void line_on_end(struct net_conn *c)
{
	struct gossip_line *line = c->line;

	if (line == NULL)
		return; /* we hung up */
	line->conn = NULL;
	line->on_hung_up(line, c->rc == 0 ? -ECONNRESET : c->rc);
}

static const struct net_kind net_line_out_kind = {
	.name = "of a line to",
	.is_caller = true,
	.on_proof = line_on_proof,
	.on_message = line_on_message,
	.on_last = line_on_last,
	.fill = line_fill,
	.room = line_room,
	.reads = line_reads,
	.on_flushed = line_on_flushed,
	.on_time = line_on_time,
	.on_closing = line_on_closing,
	.on_end = line_on_end,
};

static const struct net_kind net_line_in_kind = {
	.name = "of a line from",
	.is_caller = false,
	.on_proof = line_on_proof, /* never: it has proved itself before */
	.on_message = line_on_message,
	.on_last = line_on_last,
	.fill = line_fill,
	.room = line_room,
	.reads = line_reads,
	.on_flushed = line_on_flushed,
	.on_time = line_on_time,
	.on_closing = line_on_closing,
	.on_end = line_on_end,
};

int net_dial(struct net *n, const struct gossip_addr *to,
	     const struct gossip_id *expect, struct gossip_line *line)
{
	assert(line->conn == NULL);
	if (n->is_closing || n->config.seal == NULL)
		return -EHOSTUNREACH;
	if (n->n_lines >= n->limits.n_links)
		return -ENOBUFS;
	struct net_conn *c = net_conn_create(n, &net_line_out_kind);

	n->n_lines++;
	c->peer = *to;
	c->line = line;
	line->conn = c;
	net_conn_wait(c, n->limits.connect_ms);
	net_conn_call(c, n->config.seal, expect);
	return 0;
}

int net_line_take(struct net_conn *c, const struct net_message *m)
{
	struct net *n = c->n;

	if (n->config.on_dialled == NULL || n->n_lines >= n->limits.n_links)
		return -ENOBUFS;
	struct gossip_line *line =
		n->config.on_dialled(n->config.data, &c->from);

	if (line == NULL)
		return -ECONNREFUSED;
	c->kind->on_closing(c); /* it counts as a line from now on */
	c->kind = &net_line_in_kind;
	n->n_lines++;
	c->quiet_ms = 0;
	be_patient(c);
	c->line = line;
	line->conn = c;
	return line_on_message(c, m);
}

/* ---- Interface (gossip/line.h) ---- */

void gossip_line_want(struct gossip_line *line)
{
	if (line->conn != NULL)
		net_conn_pump(line->conn);
}

size_t gossip_line_room(const struct gossip_line *line)
{
	return line->conn != NULL ? net_conn_room(line->conn) : 0;
}

void gossip_line_say(struct gossip_line *line, const void *bytes, size_t len)
{
	struct net_message m = {NET_LINE, bytes, len};

	assert(len <= GOSSIP_LINE_MAX);
	note_moved(line->conn, len);
	net_conn_say(line->conn, &m, NET_PIECE_FIRST | NET_PIECE_LAST, false);
}

bool gossip_line_is_sent(const struct gossip_line *line)
{
	const struct net_conn *c = line->conn;
	size_t len = 0;

	if (c != NULL)
		seal_stream_out(c->seal, &len);
	return c == NULL || (len == 0 && !c->is_writing);
}

bool gossip_line_is_former(const struct gossip_line *line)
{
	const struct net_conn *c = line->conn;

	return c != NULL && c->is_former;
}

void gossip_line_pause(struct gossip_line *line, bool on)
{
	if (line->conn != NULL)
		net_conn_pause(line->conn, on);
}

void gossip_line_hang_up(struct gossip_line *line)
{
	struct net_conn *c = line->conn;

	if (c == NULL)
		return;
	line->conn = NULL;
	c->line = NULL;
	net_conn_close(c, 0);
}
