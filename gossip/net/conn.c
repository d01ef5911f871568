/* SPDX-License-Identifier: MIT */
/* One connection, opened by either side.
 *
 *	caller                              called
 *	net_conn_call                       net_conn_take
 *	on_connected: hello ->              head: for which seal? (kind)
 *	head: refused?                  <-  hello, header, proof
 *	proof ->                            on_proof
 *	on_proof, fill: pieces ->           on_message ...
 *	the last piece ->                   on_last, closes
 *	end of file: closed
 *
 * It ends, with rc and reason, for one of these causes:
 *	- nobody there, no route, no descriptors      as connect() says
 *	- timeout: to connect, to prove, to speak     -ETIMEDOUT
 *	- seal: refused by us or by the other side    -EPROTO, reason
 *	- an invalid piece, too long a message        of net_parts_take()
 *	- end of file before the last frame           -ECONNRESET
 *	- a read or write error                       that error
 *	- net_close()                                 -ECANCELED
 * Each calls net_conn_close(), which may be called from everywhere: it closes
 * the handles and cancels a write in progress; on a later turn on_end follows,
 * and c is freed.
 *
 * Only one write is in progress at a time, from a copy. Other output waits in
 * seal's buffer, which accepts more only while it is short.
 *
 * If the called side refuses the caller's hello, it may say why:
 *	0  magic   2  "rf"
 *	2  version 1  SEAL_VERSION of the called side
 *	3  form    1  255
 *	4  reason  1  enum seal_reason
 *	5  zero    3 */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "gossip/base/bytes.h"
#include "gossip/base/mem.h"
#include "gossip/base/timer.h"
#include "gossip/base/util.h"
#include "gossip/net/net_impl.h"

#include <utlist.h>

#define ROOM_BYTES (32u << 10) /* limit of seal's output buffer */
#define PIECE_MIN_BYTES                                                        \
	(4u << 10) /* a full window is not refilled in smaller steps */
#define REFUSED_FORM	255
#define REFUSED_VERSION 1
#define LATE_MS		20
#define CLOSE_MS	10 /* between messages that follow each other closely */

struct write {
	uv_write_t req;
	struct net_conn *c;
	size_t len;
	uint8_t bytes[];
};

/* ---- Connections that go on in the next turn of the loop ---- */

static void remove_more(struct net_conn *c)
{
	c->has_more = false;
	DL_DELETE2(c->n->with_more, c, prev_more, next_more);
	c->n->n_with_more--;
}

/* The socket has accepted a full buffer, and more may be waiting behind it. */
static void add_more(struct net_conn *c)
{
	if (c->has_more)
		return;
	c->has_more = true;
	DL_APPEND2(c->n->with_more, c, prev_more, next_more);
	c->n->n_with_more++;
	uv_idle_start(&c->n->more, net_conn_on_more);
}

void net_conn_on_more(uv_idle_t *more)
{
	struct net *n = more->data;

	/* A connection that is added meanwhile waits for the next turn. */
	for (unsigned i = n->n_with_more; i > 0 && n->with_more != NULL; i--) {
		struct net_conn *c = n->with_more;

		remove_more(c);
		net_conn_pump(c);
	}
	if (n->with_more == NULL)
		uv_idle_stop(more);
}

/* ---- Closing ---- */

static void on_conn_closed(uv_handle_t *handle)
{
	struct net_conn *c = handle->data;
	struct net *n = c->n;

	if (--c->n_open > 0)
		return;
	assert(!c->is_writing);
	*c->prev = c->next;
	if (c->next != NULL)
		c->next->prev = c->prev;
	net_parts_finish(&c->parts);
	seal_stream_destroy(c->seal);
	c->kind->on_end(c);
	free(c);
	net_gone(n);
}

/* Tell the other side. Closing the socket may not be enough: the threads that
 * write to the disk can have a copy of it in a descriptor table of their own. */
static void hang_up(const struct net_conn *c)
{
	uv_os_fd_t fd;

	if (uv_fileno((const uv_handle_t *)&c->tcp, &fd) == 0)
		shutdown(fd, SHUT_RDWR);
}

void net_conn_close(struct net_conn *c, int rc)
{
	if (c->is_closing)
		return;
	if (c->has_more)
		remove_more(c);
	c->is_closing = true;
	c->rc = rc;
	hang_up(c);
	uv_close((uv_handle_t *)&c->tcp, on_conn_closed);
	uv_close((uv_handle_t *)&c->timer, on_conn_closed);
	uv_close((uv_handle_t *)&c->window_timer, on_conn_closed);
	c->kind->on_closing(c);
}

static void on_conn_time(uv_timer_t *timer);

/* The time is up at until_ms. The timer may expire earlier: most waits begin
 * anew with each message, and that should cost nothing. */
static void wait_until(struct net_conn *c, uint64_t until_ms)
{
	uint64_t now = uv_now(c->n->config.loop);
	uint64_t ms = until_ms > now ? until_ms - now : 0;

	c->until_ms = until_ms;
	if (!uv_is_active((uv_handle_t *)&c->timer) ||
	    uv_timer_get_due_in(&c->timer) > ms)
		timer_start(&c->timer, on_conn_time, ms, 0);
}

/* The timeout has passed. If our loop was late, the answer may have arrived
 * already: let the loop read for LATE_MS, and then decide. */
static void on_conn_time(uv_timer_t *timer)
{
	struct net_conn *c = timer->data;
	uint64_t now = uv_now(c->n->config.loop);

	if (now < c->until_ms) {
		wait_until(c, c->until_ms);
		return;
	}
	c->is_late = !c->is_late;
	if (c->is_late)
		wait_until(c, now + LATE_MS);
	else
		c->kind->on_time(c);
}

void net_conn_wait(struct net_conn *c, unsigned ms)
{
	c->is_late = false;
	if (!c->is_closing)
		wait_until(c, timer_now_ms(c->n->config.loop) + ms);
}

/* ---- Sending ---- */

static void on_stream_written(uv_write_t *req, int status)
{
	struct write *w = (struct write *)req->data;
	struct net_conn *c = w->c;

	c->is_writing = false;
	if (status == 0)
		c->n->stats.stream_bytes_out += w->len;
	free(w);
	if (status < 0)
		net_conn_close(c, status);
	else
		net_conn_pump(c);
}

static size_t room_of(const struct net_conn *c)
{
	return c->kind->room == NULL ? ROOM_BYTES : c->kind->room(c);
}

/* Write what the socket accepts at once, without waiting for a turn of the
 * loop. */
static bool write_now(struct net_conn *c, const uint8_t *bytes, size_t *done,
		      size_t len)
{
	uv_buf_t buf = uv_buf_init((char *)bytes, (unsigned)len);

	*done = 0;
	int n = uv_try_write((uv_stream_t *)&c->tcp, &buf, 1);

	if (n <= 0)
		return false;
	*done = (size_t)n;
	c->n_written += *done;
	c->n->stats.stream_bytes_out += *done;
	return *done == len;
}

static int write_out(struct net_conn *c, const uint8_t *bytes, size_t len)
{
	size_t done;

	if (write_now(c, bytes, &done, len)) {
		if (len >= room_of(c))
			add_more(c);
		return 0;
	}
	bytes += done;
	len -= done;
	struct write *w = xmalloc(sizeof(*w) + len);

	w->req.data = w;
	w->c = c;
	w->len = len;
	memcpy(w->bytes, bytes, len);
	uv_buf_t buf = uv_buf_init((char *)w->bytes, (unsigned)len);
	int rc = uv_write(&w->req, (uv_stream_t *)&c->tcp, &buf, 1,
			  on_stream_written);
	if (rc < 0) {
		free(w);
		return rc;
	}
	c->is_writing = true;
	c->n_written += len;
	return 0;
}

void net_conn_pump(struct net_conn *c)
{
	size_t len;

	if (c->is_closing || !c->is_connected || c->is_writing || c->has_more ||
	    c->seal == NULL)
		return;
	if (c->has_proof)
		c->kind->fill(c);
	if (c->is_closing || c->is_writing || c->has_more)
		return; /* fill() may call us */
	const uint8_t *bytes = seal_stream_out(c->seal, &len);
	if (len == 0) {
		if (c->has_said_last)
			c->kind->on_flushed(c);
		return;
	}
	int rc = write_out(c, bytes, len);
	seal_stream_sent(c->seal, len);
	if (rc < 0)
		net_conn_close(c, rc);
	else if (!c->is_writing && c->has_said_last)
		c->kind->on_flushed(c);
}

size_t net_conn_room(const struct net_conn *c)
{
	size_t len, room = room_of(c);

	seal_stream_out(c->seal, &len);
	return len < room && !c->has_said_last && !c->is_closing ? room - len
								 : 0;
}

static void on_window_time(uv_timer_t *timer)
{
	net_conn_pump(timer->data);
}

static void measure_window(struct net_conn *c, uint64_t now_ms)
{
	uint64_t n_open = least(net_conn_n_unacknowledged(c), c->n_written);
	uv_os_fd_t fd = -1;

	uv_fileno((uv_handle_t *)&c->tcp, &fd);
	bulk_window_measure(&c->window, now_ms, c->n_written - n_open,
			    tcp_path_of(fd));
}

size_t net_conn_window(struct net_conn *c, size_t n_wanted)
{
	uint64_t now_ms = uv_now(c->n->config.loop);
	unsigned n_links = c->n->n_bulk_links;
	size_t n_sealed;

	seal_stream_out(c->seal, &n_sealed);
	uint64_t n_sent = c->n_written + n_sealed;

	if (bulk_window_room(&c->window, now_ms, n_sent, n_links) >= n_wanted)
		return n_wanted;
	measure_window(c, now_ms);
	size_t room = bulk_window_room(&c->window, now_ms, n_sent, n_links);

	if (room >= least(n_wanted, PIECE_MIN_BYTES))
		return least(room, n_wanted);
	timer_start(&c->window_timer, on_window_time,
		    bulk_window_wait_ms(&c->window, now_ms), 0);
	return 0;
}

static void say_frame(struct net_conn *c, const void *body, size_t len,
		      bool is_last)
{
	assert(c->has_proof && !c->has_said_last);
	int rc = seal_stream_send(c->seal, body, len, is_last);
	assert(rc == 0); /* the peer is proved, and the frame is short */
	(void)rc;
	c->has_said_last = is_last;
	if (c->quiet_ms > 0)
		net_conn_wait(c, c->quiet_ms);
}

void net_conn_say(struct net_conn *c, const struct net_message *m,
		  unsigned flags, bool is_last)
{
	uint8_t *body = c->n->body;
	size_t len = net_piece_put(body, m->topic, flags, m->bytes, m->len);

	say_frame(c, body, len, is_last);
}

void net_conn_say_last(struct net_conn *c)
{
	say_frame(c, NULL, 0, true);
}

void net_conn_say_address(struct net_conn *c)
{
	uint8_t bytes[NET_ADDRESS_BYTES];
	struct net_message m = {NET_ADDRESS, bytes, sizeof(bytes)};

	net_address_put(bytes, &c->n->self);
	net_conn_say(c, &m, NET_PIECE_FIRST | NET_PIECE_LAST, false);
}

/* ---- Refusals ---- */

static void say_refused(struct net_conn *c)
{
	uint8_t bytes[SEAL_PEEK_BYTES] = {'r', 'f', REFUSED_VERSION,
					  REFUSED_FORM, (uint8_t)c->reason};
	uv_buf_t buf = uv_buf_init((char *)bytes, sizeof(bytes));

	/* Answer only peers that speak our protocol. */
	if (c->n_written == 0 && memcmp(c->head, "rf", 2) == 0)
		(void)uv_try_write((uv_stream_t *)&c->tcp, &buf, 1);
}

static void refuse_stream(struct net_conn *c, const char *whose)
{
	char addr[GOSSIP_ADDR_SIZE];

	(c->kind->is_caller ? net_addr_text : net_host_text)(&c->peer, addr);
	net_log(c->n, c, 6, "stream %s %s refused by %s: %s", c->kind->name,
		addr, whose, seal_reason_name(c->reason));
	net_conn_close(c, -EPROTO);
}

/* The called side may say why it refused our hello. */
static bool is_refused(struct net_conn *c)
{
	struct bytes_in in = bytes_in_of(c->head, sizeof(c->head));
	const uint8_t *magic = bytes_take(&in, 2);

	bytes_u8(&in); /* any version: it may say only that it is newer */
	if (memcmp(magic, "rf", 2) != 0 || bytes_u8(&in) != REFUSED_FORM)
		return false;
	uint8_t reason = bytes_u8(&in);
	c->reason = reason > SEAL_OK && reason < SEAL_N_REASONS ? reason
								: SEAL_ALIEN;
	if (c->reason == SEAL_NO_KEY) {
		c->n->stats.other_key = c->peer;
		c->n->stats.other_key_ms = boot_ms();
	}
	refuse_stream(c, "the peer");
	return true;
}

/* ---- Receiving ---- */

/* The first bytes have arrived. On the called side they say for which seal the
 * stream is. */
static bool on_head(struct net_conn *c)
{
	struct net *n = c->n;

	if (c->kind->is_caller)
		return !is_refused(c);
	c->s = n->config.seal;
	if (c->s == NULL || seal_stream_is_for(n->config.lobby, c->head))
		c->s = n->config.lobby;
	c->seal = seal_stream_create(c->s, false, NULL);
	return true;
}

static void note_proof(struct net_conn *c)
{
	struct net_from *from = &c->from;

	if (c->has_proof || !seal_stream_peer(c->seal, &from->id, &from->boot,
					      &from->is_sealed))
		return;
	c->has_proof = true;
	c->kind->on_proof(c);
}

static int take_piece(struct net_conn *c, const struct seal_frame *frame)
{
	struct net_message m;
	size_t max =
		c->s == c->n->config.lobby ? NET_ASK_MAX : GOSSIP_MESSAGE_MAX;
	int rc = net_parts_take(&c->parts, frame->body, frame->len, max, &m);
	if (rc == 1) {
		rc = c->kind->on_message(c, &m);
		net_parts_finish(&c->parts);
	}
	return rc;
}

static void take_frame(struct net_conn *c, const struct seal_frame *frame)
{
	int rc = 0;

	if (frame->len > 0 || !frame->is_last)
		rc = take_piece(c, frame);
	if (rc == 0 && frame->is_last && c->parts.is_open)
		rc = -EPROTO;
	if (rc < 0)
		net_conn_close(c, rc);
	else if (frame->is_last && !c->is_closing)
		c->kind->on_last(c);
}

static void read_frames(struct net_conn *c)
{
	struct seal_frame frame;
	int rc = 1;

	while (rc == 1 && !c->is_closing) {
		rc = seal_stream_next(c->seal, &frame);
		if (rc < 0)
			break;
		note_proof(c);
		if (rc == 1 && !c->is_closing)
			take_frame(c, &frame);
	}
	if (rc >= 0)
		return;
	c->reason = seal_stream_reason(c->seal);
	if (!c->kind->is_caller)
		say_refused(c);
	refuse_stream(c, "us");
}

static void feed(struct net_conn *c, const uint8_t *bytes, size_t n)
{
	while (n > 0 && !c->is_closing) {
		size_t took = seal_stream_put(c->seal, bytes, n);
		bytes += took;
		n -= took;
		if (took > 0)
			read_frames(c);
		else
			net_conn_close(c, -EPROTO); /* after the last frame */
	}
}

static void take_bytes(struct net_conn *c, const uint8_t *bytes, size_t n)
{
	size_t lack = sizeof(c->head) - c->head_len;

	if (lack > 0) {
		lack = lack < n ? lack : n;
		memcpy(c->head + c->head_len, bytes, lack);
		c->head_len += lack;
		if (c->head_len < sizeof(c->head) || !on_head(c))
			return;
		feed(c, c->head, sizeof(c->head));
	}
	feed(c, bytes + lack, n - lack);
	net_conn_pump(c);
}

static void on_stream_read(uv_stream_t *stream, ssize_t nread,
			   const uv_buf_t *buf)
{
	struct net_conn *c = stream->data;
	uint64_t now = uv_now(c->n->config.loop);

	if (nread == UV_ENOBUFS) /* no more in this turn, or the line rests */
		net_conn_pause(c, c->is_paused);
	if (nread == 0 || nread == UV_ENOBUFS)
		return;
	if (nread < 0) {
		bool is_done = nread == UV_EOF && c->has_said_last;
		net_conn_close(c, is_done	    ? 0
				  : nread == UV_EOF ? -ECONNRESET
						    : (int)nread);
		return;
	}
	c->n->stats.stream_bytes_in += (size_t)nread;
	if (now - c->heard_ms < CLOSE_MS)
		net_conn_confirm_later(c);
	c->heard_ms = now;
	if (c->quiet_ms > 0)
		net_conn_wait(c, c->quiet_ms);
	take_bytes(c, (const uint8_t *)buf->base, (size_t)nread);
}

static void on_stream_buffer(uv_handle_t *handle, size_t suggested,
			     uv_buf_t *buf)
{
	struct net_conn *c = handle->data;
	size_t n = c->kind->reads == NULL ? NET_READ_BYTES : c->kind->reads(c);

	(void)suggested;
	*buf = uv_buf_init((char *)c->n->in, (unsigned)n);
}

void net_conn_pause(struct net_conn *c, bool on)
{
	c->is_paused = on;
	if (c->is_closing || !c->is_connected)
		return;
	if (on || c->is_put_off)
		uv_read_stop((uv_stream_t *)&c->tcp);
	else
		uv_read_start((uv_stream_t *)&c->tcp, on_stream_buffer,
			      on_stream_read);
}

/* ---- Opening ---- */

struct net_conn *net_conn_create(struct net *n, const struct net_kind *kind)
{
	struct net_conn *c = xcalloc(1, sizeof(*c));

	c->n = n;
	c->kind = kind;
	c->parts.purse = &n->purse;
	c->since_ms = uv_now(n->config.loop);
	uv_tcp_init(n->config.loop, &c->tcp);
	uv_timer_init(n->config.loop, &c->timer);
	uv_timer_init(n->config.loop, &c->window_timer);
	c->tcp.data = c->timer.data = c->window_timer.data = c;
	c->n_open = 3;
	c->next = n->conns;
	c->prev = &n->conns;
	if (c->next != NULL)
		c->next->prev = &c->next;
	n->conns = c;
	n->n_open++;
	return c;
}

static int begin_reading(struct net_conn *c)
{
	uv_tcp_nodelay(&c->tcp, 1);
	/* A host that is gone does not acknowledge data. The kernel would wait
	 * for a quarter of an hour. */
	net_conn_set_patience(c, c->n->limits.user_ms);
	c->is_connected = true;
	return uv_read_start((uv_stream_t *)&c->tcp, on_stream_buffer,
			     on_stream_read);
}

static void on_connected(uv_connect_t *req, int status)
{
	struct net_conn *c = req->data;

	if (status == 0)
		status = c->is_closing ? -ECANCELED : begin_reading(c);
	if (status < 0) {
		net_conn_close(c, status);
		return;
	}
	c->n->stats.n_streams_out++;
	if (c->kind->on_connect != NULL)
		c->kind->on_connect(c);
	if (!c->is_timed)
		net_conn_wait(c, c->n->limits.proof_ms);
	net_conn_pump(c);
}

void net_conn_call(struct net_conn *c, struct seal *s,
		   const struct gossip_id *expect)
{
	struct sockaddr_storage sa;

	c->s = s;
	c->seal = seal_stream_create(s, true, expect);
	if (c->seal == NULL) {
		net_conn_close(c, -ENOKEY);
		return;
	}
	net_addr_to(&c->peer, AF_UNSPEC, &sa);
	c->connect.data = c;
	int rc = net_conn_open(c, sa.ss_family);
	if (rc == 0)
		rc = uv_tcp_connect(&c->connect, &c->tcp,
				    (struct sockaddr *)&sa, on_connected);
	if (rc < 0)
		net_conn_close(c, rc);
}

void net_conn_take(struct net_conn *c, int fd)
{
	int rc = uv_tcp_open(&c->tcp, fd);

	if (rc < 0)
		close(fd);
	else
		rc = begin_reading(c);
	if (rc < 0)
		net_conn_close(c, rc);
	else
		net_conn_wait(c, c->n->limits.proof_ms);
}
