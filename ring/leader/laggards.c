/* SPDX-License-Identifier: MIT */
/* Keeps bursts from leaving a slow voter behind.
 *
 * A commit needs only a majority, so a send window grows to the speed of the fastest voters.
 * A slower one would fall further and further behind, and its own calls would time out. So
 * while a voter lags, the leader pauses the windows of the nodes that send large requests
 * (node/send_window.h). Small requests are not affected. The requests wait on their own nodes,
 * not in the inbox, because only there can their expiry be postponed.
 *
 * Other nodes do not count, because any client could then slow the whole cluster.
 * A voter counts only while it answers and stores what it gets. So one that hangs or dies
 * prolongs a pause by at most STORE_MS, and causes no other. */
#include "gossip/base/util.h"
#include "ring/ring_impl.h"

/* The committed bytes that a server may lack. More would delay the calls on a slow node, and
 * fewer would leave its link idle between two windows. */
#define LAG_BYTES (256u << 10)
#define HEARD_MS  600 /* three heartbeats */
/* A server must store something within this time, and more while a large entry is on its way. */
#define STORE_MS	  1000
#define SLOW_BYTES_PER_MS 125 /* 5 Mbit/s, shared by five followers */
#define TELL_MS		  (SEND_WINDOW_PAUSE_MS / 3)
#define FORGET_MS	  1000 /* after a node's last large request */

static bool is_storing(const struct ring *r, const struct group_server *s,
		       uint64_t idle_ms)
{
	if (idle_ms < STORE_MS)
		return true;
	uint64_t n_next =
		group_committed_bytes(r->group, s->match, s->match + 1);

	if (n_next == UINT64_MAX ||
	    idle_ms >= STORE_MS + n_next / SLOW_BYTES_PER_MS)
		return false;
	struct traffic traffic = ring_traffic(r, &s->node);

	return traffic_has_backlog(&traffic);
}

static bool check_server(const struct ring *r, const struct group_server *s,
			 struct server_progress *p)
{
	bool lags = s->role == RING_ROLE_VOTER &&
		    group_committed_bytes(r->group, s->match, UINT64_MAX) >
			    LAG_BYTES;
	uint64_t steps = s->match + s->n_chunks;

	if (!lags || p->server != s->server || p->steps != steps)
		*p = (struct server_progress){s->server, steps, r->now_ms};
	return lags && s->heard_ms != UINT64_MAX &&
	       r->now_ms - s->heard_ms <= HEARD_MS &&
	       is_storing(r, s, r->now_ms - p->at_ms);
}

/* Record the progress of all servers. Returns whether one of them is worth a pause. */
static bool check_servers(struct ring *r)
{
	struct laggards *l = &r->laggards;
	bool has_laggard = false;

	if (l->n_progress != r->log.n_servers) {
		free(l->progress);
		l->n_progress = r->log.n_servers;
		l->progress = xcalloc(l->n_progress, sizeof(*l->progress));
	}
	for (size_t i = 0; i < l->n_progress; i++)
		has_laggard |=
			check_server(r, &r->log.servers[i], &l->progress[i]);
	return has_laggard;
}

static void tell(struct ring *r, struct large_sender *s)
{
	struct buf b = {0};

	s->is_paused = r->laggards.is_pausing;
	s->told_ms = r->now_ms;
	message_put_kind(&b, s->is_paused ? MESSAGE_PAUSE : MESSAGE_RESUME);
	ring_send(r, &s->node, &b);
	free(b.base);
}

void laggards_on_large(struct ring *r, const struct gossip_id *node)
{
	struct laggards *l = &r->laggards;
	size_t i = 0;

	while (i < l->n_senders && !gossip_id_equal(&l->senders[i].node, node))
		i++;
	if (i == l->n_senders) {
		l->senders = xgrown(l->senders, l->n_senders, &l->cap_senders,
				    sizeof(*l->senders));
		l->senders[l->n_senders++] =
			(struct large_sender){.node = *node};
	}
	l->senders[i].seen_ms = r->now_ms;
}

void laggards_run(struct ring *r)
{
	struct laggards *l = &r->laggards;

	l->is_pausing = check_servers(r);
	for (size_t i = l->n_senders; i-- > 0;) {
		struct large_sender *s = &l->senders[i];
		uint64_t quiet_ms = r->now_ms - s->seen_ms;

		if (quiet_ms >
		    FORGET_MS + (s->is_paused ? SEND_WINDOW_WAIT_MAX_MS : 0))
			*s = l->senders[--l->n_senders];
		else if (s->is_paused != l->is_pausing ||
			 (s->is_paused && r->now_ms - s->told_ms >= TELL_MS))
			tell(r, s);
	}
}

uint64_t laggards_next_ms(const struct ring *r)
{
	return r->laggards.is_pausing ? r->now_ms + TELL_MS / 2 : UINT64_MAX;
}

void laggards_clear(struct ring *r)
{
	free(r->laggards.progress);
	free(r->laggards.senders);
	r->laggards = (struct laggards){0};
}
