/* SPDX-License-Identifier: MIT */
/* Life cycle. n_open counts seven handles of our own and all connections.
 *
 * Start: the descriptors are taken, UDP first. Errors:
 *	- the UDP descriptor is invalid or not bound: both are closed
 *	- nobody can listen (EADDRINUSE): the instance stays idle; close it
 *
 * Close: UDP and the listening socket close at once, as do incoming connections
 * and questions. Outgoing connections close when their queues are empty.
 *	- when all are closed, the callback of the last handle frees n
 *	- after linger_ms the remaining ones are cut, and then the same */
#include "gossip/net/net.h"

#include <assert.h>
#include <errno.h>
#include <sys/resource.h>
#include <unistd.h>

#include "gossip/base/mem.h"
#include "gossip/base/timer.h"
#include "gossip/net/net_impl.h"

#define MIB	      ((size_t)1 << 20)
#define STREAMS_LEAST 64
#define STREAMS_MOST  4096

static const struct net_limits limits = {
	.connect_ms = 1000,
	.proof_ms = 1000,
	.idle_ms = 60000,
	.hear_ms = 120000,
	.last_ms = 1000,
	.former_ms = 5000,
	.ask_ms = 2000,
	.linger_ms = 100,
	.pause_min_ms = 100,
	.pause_max_ms = 2000,
	.accept_ms = 100,
	.user_ms = 5000,
	.strangers = {.all = 64, .per_host = 16},
	.known = {.all = 128, .per_host = 64},
	.n_asks = 32,
	.lane_bytes = 4 * MIB,
	.queue_bytes = 256 * MIB,
	.parts_bytes = 256 * MIB,
};

/* Use a quarter of our descriptors for incoming streams, and a quarter for
 * outgoing ones. This limits how many members can exchange messages with us
 * at a time. */
static unsigned streams_max(void)
{
	struct rlimit files = {0};

	getrlimit(RLIMIT_NOFILE, &files);
	return files.rlim_cur / 4 < STREAMS_LEAST ? STREAMS_LEAST
	       : files.rlim_cur / 4 > STREAMS_MOST
		       ? STREAMS_MOST
		       : (unsigned)files.rlim_cur / 4;
}

struct net *net_create(const struct net_config *config)
{
	struct net *n = xcalloc(1, sizeof(*n));

	assert(config->on_packet != NULL && config->on_message != NULL &&
	       config->on_ask != NULL && config->on_send_failed != NULL &&
	       config->on_log != NULL && config->lobby != NULL);
	n->config = *config;
	n->limits = limits;
	n->limits.n_asks = (unsigned)most(limits.n_asks, config->n_asks);
	n->limits.n_in = n->limits.n_links = streams_max();
	n->tcp_fd = -1;
	uv_timer_init(config->loop, &n->late);
	uv_timer_init(config->loop, &n->again);
	uv_prepare_init(config->loop, &n->turn);
	uv_timer_init(config->loop, &n->rest);
	uv_idle_init(config->loop, &n->more);
	n->late.data = n->again.data = n->turn.data = n->rest.data = n;
	n->more.data = n;
	n->n_open = 5;
	n->n_turns = 1;
	uv_prepare_start(&n->turn, net_line_on_turn);
	uv_unref((uv_handle_t *)&n->turn);
	return n;
}

int net_start(struct net *n)
{
	assert(!n->has_udp && !n->has_door && !n->is_closing);
	n->purse.max = n->limits.parts_bytes;
	int rc = net_udp_start(n, n->config.udp_fd);
	if (rc < 0) {
		close(n->config.tcp_fd);
		return rc;
	}
	rc = net_in_start(n, n->config.tcp_fd);
	if (rc < 0)
		uv_udp_recv_stop(&n->udp);
	return rc;
}

void net_set_seal(struct net *n, struct seal *seal)
{
	assert(n->config.seal == NULL || n->config.seal == seal);
	n->config.seal = seal;
	n->stats.foreign_ms = 0; /* the sender may be of this cluster */
}

void net_set_self(struct net *n, const struct gossip_addr *addr)
{
	n->self = *addr;
}

void net_reseal(struct net *n)
{
	for (struct net_conn *c = n->conns; c != NULL; c = c->next) {
		if (c->s == n->config.lobby)
			continue; /* lobby connections are short */
		c->is_former = true;
		if (c->kind == &net_link_kind)
			net_conn_pump(c);
		else if (c->has_address) /* else when it arrives */
			net_in_leave(c);
	}
}

/* ---- Closing ---- */

static void on_door_closed(uv_handle_t *handle)
{
	struct net *n = handle->data;

	close(n->tcp_fd);
	net_gone(n);
}

static void on_patience(uv_timer_t *timer)
{
	struct net *n = timer->data;

	for (struct net_conn *c = n->conns; c != NULL; c = c->next)
		net_conn_close(c, -ECANCELED);
}

void net_close(struct net *n, void (*cb)(void *data), void *data)
{
	assert(!n->is_closing);
	n->is_closing = true;
	n->close_cb = cb;
	n->close_data = data;
	for (struct net_conn *c = n->conns; c != NULL; c = c->next) {
		if (c->kind == &net_link_kind)
			net_link_leave(c);
		else
			net_conn_close(c, -ECANCELED);
	}
	if (n->has_udp)
		uv_close((uv_handle_t *)&n->udp, net_handle_closed);
	if (n->has_door)
		uv_close((uv_handle_t *)&n->door, on_door_closed);
	uv_close((uv_handle_t *)&n->late, net_handle_closed);
	uv_close((uv_handle_t *)&n->turn, net_handle_closed);
	uv_close((uv_handle_t *)&n->rest, net_handle_closed);
	timer_start(&n->again, on_patience, n->limits.linger_ms, 0);
	net_link_free_idle(n);
}

void net_stats(const struct net *n, struct net_stats *out)
{
	*out = n->stats;
}
