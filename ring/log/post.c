/* SPDX-License-Identifier: MIT */
/* Messages on their way out. A message that is sent while a term or a vote is
 * being written waits until that is on disk (rule 15). */
#include "ring/log/group_impl.h"

#include "gossip/base/mem.h"

#define HELD_MAX (4u << 20)

struct raft_entry *group_tail_entries(const struct group *g, uint64_t first,
				      uint64_t n)
{
	struct raft_entry *entries = xcalloc(n + 1, sizeof(*entries));

	for (uint64_t i = 0; i < n; i++) {
		const struct tail_entry *e = tail_at(&g->tail, first + i);

		entries[i] = (struct raft_entry){
			.term = e->term,
			.type = e->type,
			.buf = {.base = e->data, .len = e->len}};
	}
	return entries;
}

static void send_now(struct group *g, const struct gossip_id *to, bool bulk,
		     const struct buf *b)
{
	const struct group_config *c = &g->config;

	if (g->failed || g->stalled || g->closing || c->send == NULL)
		return;
	if (g->is_urgent && c->send_now != NULL)
		c->send_now(c->data, to, bulk, b->base, b->len);
	else
		c->send(c->data, to, bulk, b->base, b->len);
}

/* Keep a message until the votes before it are on disk. Takes b. */
static void hold(struct group *g, const struct gossip_id *to, bool bulk,
		 struct buf *b)
{
	struct held *h;

	if (g->held_bytes > 0 && g->held_bytes + b->len > HELD_MAX) {
		free(b->base);
		return;
	}
	h = xcalloc(1, sizeof(*h));
	*h = (struct held){
		.vote = g->n_votes, .to = *to, .bulk = bulk, .bytes = *b};
	*g->held_tail = h;
	g->held_tail = &h->next;
	g->held_bytes += b->len;
}

void group_net_release(struct group *g)
{
	while (g->held != NULL && g->held->vote <= g->n_votes_done) {
		struct held *h = g->held;

		g->held = h->next;
		if (g->held == NULL)
			g->held_tail = &g->held;
		g->held_bytes -= h->bytes.len;
		send_now(g, &h->to, h->bulk, &h->bytes);
		free(h->bytes.base);
		free(h);
	}
}

/* Send b once all earlier votes are on disk. Takes b. */
static void send_after_votes(struct group *g, const struct gossip_id *to,
			     bool bulk, struct buf *b)
{
	if (g->n_votes_done < g->n_votes) {
		hold(g, to, bulk, b);
		return;
	}
	send_now(g, to, bulk, b);
	free(b->base);
}

static struct buf encode_timeline(const struct group *g, uint64_t server,
				  struct wire_timeline timeline)
{
	struct wire_message m = {.from = group_server_id(g),
				 .to = server,
				 .kind = WIRE_TIMELINE,
				 .timeline = timeline};
	struct buf terms = {0}, b = {0};

	timeline_put_terms(&terms, &g->timeline.now.terms);
	m.timeline.terms = terms.base;
	m.timeline.len = terms.len;
	group_wire_encode(&m, &b);
	free(terms.base);
	return b;
}

void group_net_timeline(struct group *g, const struct gossip_id *to,
			uint64_t server, struct wire_timeline timeline)
{
	struct buf b = encode_timeline(g, server, timeline);

	send_now(g, to, false, &b);
	free(b.base);
}

/* p must learn of a rollback before it votes. It may be rolled back while the request is
 * held, so the timeline is held with it. */
static void remind_voter(struct group *g, const struct peer *p)
{
	const struct wire_timeline timeline = {
		.yours = group_moved_remembered(g, p->server)};

	if (timeline.yours == 0)
		return;
	struct buf b = encode_timeline(g, p->server, timeline);

	send_after_votes(g, &p->node, false, &b);
}

static void post(struct group *g, const struct peer *p, bool bulk,
		 const struct raft_message *m, bool is_notice)
{
	struct wire_message w = {
		.from = group_server_id(g),
		.to = p->server,
		.kind = m->type,
		.by_all =
			m->type == RAFT_REQUEST_VOTE && group_moved_has_all(g),
		.is_notice = is_notice,
		.sign = {.ms = g->now_ms,
			 .lacks_room = g->feed.sign.lacks_room},
		.raft = *m};
	struct buf b = {0};

	if (m->type == RAFT_REQUEST_VOTE && !m->request_vote.pre_vote)
		remind_voter(g, p);
	group_wire_encode(&w, &b);
	send_after_votes(g, &p->node, bulk, &b);
}

void group_net_message(struct group *g, const struct peer *p, bool bulk,
		       const struct raft_message *m)
{
	post(g, p, bulk, m, false);
}

void group_net_notice(struct group *g, const struct peer *p,
		      const struct raft_message *m)
{
	post(g, p, false, m, true);
}

void group_net_post(struct group *g, const struct gossip_id *to, bool bulk,
		    const struct wire_message *m)
{
	struct buf b = {0};

	group_wire_encode(m, &b);
	send_now(g, to, bulk, &b);
	free(b.base);
}

void group_net_drop_held(struct group *g)
{
	while (g->held != NULL) {
		struct held *h = g->held;

		g->held = h->next;
		free(h->bytes.base);
		free(h);
	}
}
