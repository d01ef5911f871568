/* SPDX-License-Identifier: MIT */
#include "fs/ctl/ends_peers.h"

#include <errno.h>
#include <stdlib.h>

#include "fs/ended/ended.h"
#include "gossip/base/util.h"

#define COMMAND	   ".ends" /* no user can serve or call this name */
#define N_HANDLERS 16

struct ends_handler {
	struct talk_end end; /* must be first */
	struct tree *tree;
	struct buf request;
	struct ended_lookup *lookup; /* or NULL */
};

/* Global: a daemon has only one mount. */
static struct ends_handler handlers[N_HANDLERS];

/* ---- The member that answers ---- */

static void release_handler(struct ends_handler *h, int rc)
{
	talk_leave(&h->end, rc, boot_ms());
	ended_lookup_cancel(h->lookup);
	h->lookup = NULL;
	free(h->request.base);
	h->request = (struct buf){0};
}

static void serve_next(struct ends_handler *h, int rc)
{
	release_handler(h, rc);
	talk_sit(h->tree->builtin_talks, &h->end, COMMAND);
}

static void send_page(void *data, struct bytes_in page)
{
	struct ends_handler *h = data;

	h->lookup = NULL;
	talk_write(&h->end, (const char *)page.at, bytes_left(&page));
	serve_next(h, 0);
}

static void on_request(struct talk_end *e)
{
	struct ends_handler *h = (struct ends_handler *)(void *)e;

	if (!talk_has_come(e))
		return;
	talk_look(e);
	int rc = builtin_receive(e, &h->request, ENDED_MESSAGE_BYTES_MAX);

	if (rc == 0 && h->lookup == NULL)
		h->lookup = ended_lookup_begin(h->tree->ended, &h->request,
					       send_page, h);
	if (rc != -EAGAIN && (rc != 0 || h->lookup == NULL))
		serve_next(h, -EIO);
}

void ends_peers_init(struct tree *t)
{
	for (size_t i = 0; i < N_HANDLERS; i++) {
		handlers[i] = (struct ends_handler){.end.on_news = on_request,
						    .tree = t};
		talk_sit(t->builtin_talks, &handlers[i].end, COMMAND);
	}
}

void ends_peers_finish(void)
{
	if (handlers[0].tree != NULL)
		talks_hold(handlers[0].tree->builtin_talks, true, true);
	for (size_t i = 0; i < N_HANDLERS; i++) {
		release_handler(&handlers[i], -ECONNRESET);
		handlers[i].tree = NULL;
	}
}

/* ---- The member that asks ---- */

static int compare_uptime(const void *index_a, const void *index_b, void *ring)
{
	uint64_t a = ring_node(ring, *(const uint32_t *)index_a)->epoch;
	uint64_t b = ring_node(ring, *(const uint32_t *)index_b)->epoch;

	return (a > b) - (a < b);
}

uint32_t *ends_peers_list(const struct ring *ring, size_t *n)
{
	size_t cap = 0;
	uint32_t *nodes = xgrown(NULL, 0, &cap, sizeof(*nodes));

	nodes[0] = ring_self(ring);
	*n = 1;
	for (const struct ring_node *node = ring_next_node(ring, NULL);
	     node != NULL; node = ring_next_node(ring, node)) {
		nodes = xgrown(nodes, *n, &cap, sizeof(*nodes));
		if (node->index != nodes[0])
			nodes[(*n)++] = node->index;
	}
	qsort_r(nodes + 1, *n - 1, sizeof(*nodes), compare_uptime,
		(void *)ring);
	return nodes;
}

static void on_answer(struct talk_end *e)
{
	struct ends_question *q = (struct ends_question *)(void *)e;
	int rc = builtin_receive(e, &q->page, ENDED_MESSAGE_BYTES_MAX);

	if (rc == -EAGAIN)
		return;
	if (rc != 0)
		q->page.len = 0;
	talk_leave(e, 0, boot_ms());
}

void ends_peers_ask(struct tree *t, struct ends_question *q, uint32_t node,
		    uid_t uid, const struct buf *request)
{
	const struct ring_node *to = ring_node(t->ring, node);

	if (to == NULL || t->cluster == NULL || !talk_is_alive(t, &to->id))
		return;
	q->end.on_news = on_answer;
	builtin_ask(t, &q->end, (struct talk_topic){.cmd = COMMAND, .uid = uid},
		    to, request);
}

void ends_peers_close(struct ends_question *q)
{
	talk_leave(&q->end, -ECONNRESET, boot_ms());
	free(q->page.base);
	*q = (struct ends_question){0};
}
