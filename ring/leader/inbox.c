/* SPDX-License-Identifier: MIT */
/* Requests of other nodes, which the leader is to put into the log. They wait
 * here until there is room in flight, as this node's own requests do. Losing
 * them is harmless, because the nodes ask again. So the inbox is bounded, and
 * cleared when the leadership ends. */
#include <assert.h>
#include <string.h>

#include "gossip/base/mem.h"
#include "ring/ring_impl.h"

#define INBOX_BYTES (32u << 20)

static bool is_same(const struct machine_origin *a,
		    const struct machine_origin *b)
{
	return a->seq == b->seq && a->epoch == b->epoch &&
	       gossip_id_equal(&a->id, &b->id);
}

/* Is the origin's life up? If not, the machine would refuse the request: that
 * needs no entry. */
static bool is_up(const struct ring *r, const struct machine_origin *o)
{
	const struct ring_node *n =
		machine_node(r->keys, machine_find_node(r->keys, &o->id));

	return n != NULL && n->up && n->boot == o->boot && n->epoch == o->epoch;
}

static bool is_among(const struct inbox_item *i, const struct machine_origin *o)
{
	while (i != NULL && !is_same(&i->origin, o))
		i = i->next;
	return i != NULL;
}

/* Forget the requests in this leader's first n entries. */
static void forget_proposed(struct ring *r, uint64_t n)
{
	struct inbox_item **at = &r->inbox.proposed;

	while (*at != NULL && (*at)->entry > n)
		at = &(*at)->next;
	while (*at != NULL) {
		struct inbox_item *i = *at;

		*at = i->next;
		free(i);
	}
}

/* A copy of a request that waits here, or for its commit, would only delay the log. */
void inbox_push(struct ring *r, const struct message_item *item)
{
	forget_proposed(r, r->log.n_proposed - r->log.in_flight);
	if (r->inbox.bytes > INBOX_BYTES || !is_up(r, &item->origin) ||
	    is_among(r->inbox.first, &item->origin) ||
	    is_among(r->inbox.proposed, &item->origin))
		return;
	struct inbox_item *i = xmalloc(sizeof(*i) + item->len);

	*i = (struct inbox_item){
		.origin = item->origin, .n_ops = item->n_ops, .len = item->len};
	memcpy(i->bytes, item->bytes, item->len);
	r->inbox.bytes += i->len;
	*r->inbox.tail = i;
	r->inbox.tail = &i->next;
	group_expect(r->group, r->now_ms, &i->origin.id);
	if (i->len > SEND_WINDOW_SMALL_BYTES)
		laggards_on_large(r, &i->origin.id);
}

size_t inbox_peek(const struct ring *r, struct buf *b, size_t max_bytes,
		  size_t *n_ops)
{
	size_t n = 0, bytes = 0;

	*n_ops = 0;
	for (const struct inbox_item *i = r->inbox.first; i != NULL;
	     i = i->next) {
		if (n > 0 && (bytes + i->len > max_bytes ||
			      *n_ops + i->n_ops > RING_OPS_MAX))
			break;
		buf_put(b, i->bytes, i->len);
		bytes += i->len;
		*n_ops += i->n_ops;
		n++;
	}
	return n;
}

void inbox_drop(struct ring *r, size_t n)
{
	for (; n > 0; n--) {
		struct inbox_item *i = r->inbox.first;

		r->inbox.first = i->next;
		r->inbox.bytes -= i->len;
		i = xrealloc(i, sizeof(*i));
		i->entry = r->log.n_proposed;
		i->next = r->inbox.proposed;
		r->inbox.proposed = i;
	}
	if (r->inbox.first == NULL)
		r->inbox.tail = &r->inbox.first;
}

void inbox_clear(struct ring *r)
{
	while (r->inbox.first != NULL)
		inbox_drop(r, 1);
	forget_proposed(r, UINT64_MAX);
	laggards_clear(r);
	assert(r->inbox.bytes == 0);
}
