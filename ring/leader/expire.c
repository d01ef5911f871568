/* SPDX-License-Identifier: MIT */
/* The leader of the log ends the terms of election leaders that are gone.
 *
 * The leader of an election counts its ttl from when it sent the renewal that
 * was granted last, and stops acting when the ttl has passed. The leader of the
 * log counts from when it received that renewal, and adds the drift of the
 * clocks; after that, another candidate may lead. It looks only at lives that
 * are not up. In the log, the entry that brings such a life up again comes
 * after the end of its term, so a node renews only after it has applied that
 * end. Nothing else shortens the time, neither a death nor a proof: work that
 * was begun as a leader may go on without its node. */
#include "gossip/base/mem.h"
#include "gossip/base/util.h"
#include "ring/ring_impl.h"

#define AGAIN_MS 100  /* after a proposal, successful or not */
#define MOST_MS	 5000 /* between two looks, if no event makes one due */

void expire_again(struct ring *r)
{
	r->expire_at_ms = 0;
}

/* When the term of a leader ends whose node has restarted. The lease counts from the
 * latest restart, so a node in a crash loop would keep its term for ever. */
struct term_end {
	uint64_t term, over_ms;
	struct term_end *next;
};

static void free_ends(struct term_end *end)
{
	for (struct term_end *next; end != NULL; end = next) {
		next = end->next;
		free(end);
	}
}

void expire_destroy(struct ring *r)
{
	free_ends(r->term_ends);
}

/* Get the time from which c leads no more, if it is not heard again;
 * UINT64_MAX: its life is up. known are the ends from the previous look. */
static uint64_t over_ms(struct ring *r, const struct term_end *known,
			const struct ring_election *e,
			const struct ring_candidate *c)
{
	const struct ring_node *n = machine_node(r->keys, c->node);
	uint64_t at = lease_over_ms(r->life.lease, &n->id, c->boot,
				    machine_ttl_ms(r->keys, e));

	if (n->boot == c->boot || at == UINT64_MAX)
		return at;
	while (known != NULL && known->term != c->term)
		known = known->next;
	struct term_end *end = xmalloc(sizeof(*end));

	*end = (struct term_end){
		.term = c->term,
		.over_ms = known != NULL ? least(known->over_ms, at) : at,
		.next = r->term_ends};
	r->term_ends = end;
	return end->over_ms;
}

/* Add the terms of e that are over to b. Returns their number. */
static size_t choose(struct ring *r, const struct term_end *known,
		     const struct ring_election *e, struct buf *b)
{
	const struct ring_candidate *c = e->candidates;
	size_t n = 0;

	for (; c != NULL && c->term != 0; c = c->next) {
		uint64_t at = over_ms(r, known, e, c);

		if (at <= r->now_ms) {
			machine_put_expire(b, e->id, c->term);
			n++;
		} else if (at < r->expire_at_ms) {
			r->expire_at_ms = at;
		}
	}
	return n;
}

void expire_run(struct ring *r)
{
	const struct ring_election *e = NULL;
	struct buf b = {0};
	size_t n = 0;

	if (r->now_ms < r->expire_at_ms)
		return;
	r->expire_at_ms = r->now_ms + MOST_MS;
	struct term_end *known = r->term_ends;

	r->term_ends = NULL;
	ring_begin_entry(r, &b);
	while ((e = machine_next_election(r->keys, e)) != NULL)
		n += choose(r, known, e, &b);
	free_ends(known);
	if (n > 0)
		r->expire_at_ms = r->now_ms + AGAIN_MS;
	if (n == 0 || ring_propose(r, &b) != 0)
		free(b.base);
}

uint64_t expire_next_ms(const struct ring *r)
{
	return r->expire_at_ms;
}
