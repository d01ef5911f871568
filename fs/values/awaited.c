/* SPDX-License-Identifier: MIT */
#include "fs/values/awaited.h"

#include <stdlib.h>
#include <utlist.h>

#include "fs/log/log.h"
#include "fs/values/values.h"
#include "gossip/base/hash.h"
#include "gossip/base/mem.h"
#include "gossip/base/util.h"

/* A reader goes on with the values that are here this long before its call would fail. */
#define LIMIT_MARGIN_MS 500

/* The pause between two requests for the missing values doubles in this range. */
#define FETCH_MIN_MS 10
#define FETCH_MAX_MS 320

/* The version of one node's values. */
struct wanted {
	uint32_t node; /* its index in the ring */
	struct gossip_id id;
	struct values_version version;
};

/* The newest version of a node for which a wait has timed out. */
struct abandoned_version {
	uint32_t node;
	struct values_version version;
	UT_hash_handle hh;
};

struct reader {
	struct call *call;
	char *name; /* NULL: a listing */
	uint64_t until_ms;
	uint64_t arrived_us; /* when it had all its versions; 0: not yet */
	struct wanted *missing;
	size_t n_missing, cap_missing;
	struct reader *prev, *next;
};

struct awaited {
	struct reader *readers; /* oldest first */
	struct abandoned_version *abandoned;
	uint64_t fetch_ms; /* when to ask next */
	uint32_t pause_ms; /* after that; 0: nobody has been asked yet */
	bool is_resuming;  /* the request being dispatched has waited already */
};

static struct awaited *awaited_of(struct tree *t)
{
	struct awaited **all = values_awaited(t);

	if (*all == NULL)
		*all = xcalloc(1, sizeof(**all));
	return *all;
}

/* ---- Missing versions ---- */

static struct abandoned_version *find_abandoned(struct tree *t, uint32_t node)
{
	struct abandoned_version *a = NULL;

	HASH_FIND(hh, awaited_of(t)->abandoned, &node, sizeof(node), a);
	return a;
}

static bool is_missing(struct tree *t, const struct wanted *w)
{
	const struct abandoned_version *a = find_abandoned(t, w->node);

	return (a == NULL || values_version_is_newer(w->version, a->version)) &&
	       !gossip_values_want(cluster_gossip(t->cluster), &w->id,
				   w->version);
}

static void abandon(struct tree *t, const struct wanted *w)
{
	struct awaited *all = awaited_of(t);
	struct abandoned_version *a = find_abandoned(t, w->node);

	if (a == NULL) {
		a = xcalloc(1, sizeof(*a));
		a->node = w->node;
		HASH_ADD(hh, all->abandoned, node, sizeof(a->node), a);
	}
	a->version = w->version;
	log_warning("the latest values of %s have not arrived within "
		    "--op-timeout; readers of model/ get older ones",
		    tree_node_name(t, w->node));
}

/* The log remembers a node for longer than gossip does. The last version of a forgotten
 * member has arrived long ago, or never will. */
static bool may_have_news(const struct tree *t, const struct ring_node *n)
{
	struct gossip_member member;

	return n->values.number > 0 && n->index != ring_self(t->ring) &&
	       (n->up ||
		gossip_find(cluster_gossip(t->cluster), &n->id, &member));
}

static void find_missing(struct tree *t, struct reader *r)
{
	for (const struct ring_node *n = ring_next_node(t->ring, NULL);
	     n != NULL; n = ring_next_node(t->ring, n)) {
		const struct wanted w = {n->index, n->id, n->values};

		if (!may_have_news(t, n) || !is_missing(t, &w))
			continue;
		r->missing = xgrown(r->missing, r->n_missing, &r->cap_missing,
				    sizeof(w));
		r->missing[r->n_missing++] = w;
	}
}

static void drop_arrived(struct tree *t, struct reader *r)
{
	size_t n = 0;

	for (size_t i = 0; i < r->n_missing; i++)
		if (is_missing(t, &r->missing[i]))
			r->missing[n++] = r->missing[i];
	r->n_missing = n;
}

/* ---- Readers ---- */

static struct call *free_reader(struct reader *r)
{
	struct call *c = r->call;
	struct awaited *all = awaited_of(c->tree);

	DL_DELETE(all->readers, r);
	free(r->missing);
	free(r->name);
	free(r);
	call_go_on(c);
	return c;
}

/* The caller was killed, or the mount ends. */
static void on_left(void *data)
{
	call_reply(free_reader(data), 0);
}

static void resume(struct tree *t, struct reader *r)
{
	struct call *c = free_reader(r);
	struct held *h = call_detach(c);

	call_reply(c, 0);
	awaited_of(t)->is_resuming = true;
	held_redispatch(h);
	awaited_of(t)->is_resuming = false;
}

static uint64_t grace_us(const struct tree *t, const char *name)
{
	return gossip_value_grace_us(cluster_gossip(t->cluster), name);
}

/* Return a reader that has no call yet, or NULL if nothing is missing. */
static struct reader *make_reader(struct tree *t, const char *name)
{
	struct reader r = {0};

	if (t->cluster == NULL || t->draining ||
	    !gossip_values_tell(cluster_gossip(t->cluster)) ||
	    awaited_of(t)->is_resuming)
		return NULL;
	find_missing(t, &r);
	if (r.n_missing == 0 && grace_us(t, name) == UINT64_MAX)
		return NULL;
	struct reader *made = xmalloc(sizeof(r));

	*made = r;
	made->name = name != NULL ? xstrdup(name) : NULL;
	made->until_ms = boot_ms() + ring_op_timeout_ms(t->ring);
	return made;
}

/* Programs do not expect EINTR from stat(2). */
static void begin_wait(struct reader *r, struct call *c)
{
	struct awaited *all = awaited_of(c->tree);

	r->call = c;
	r->until_ms = least(r->until_ms, c->held->limit_ms - LIMIT_MARGIN_MS);
	DL_APPEND(all->readers, r);
	c->may_repeat = c->outlasts_signals = true;
	c->drained = ENOTCONN;
	call_wait(c, on_left, r);
}

bool awaited_defers(fuse_req_t req, const char *name)
{
	struct reader *r = make_reader(fuse_req_userdata(req), name);

	if (r != NULL)
		begin_wait(r, call_make(req, CALL_PLAIN));
	return r != NULL;
}

/* Ask the writer first. Then ask others, because the link to the writer may be down. */
static void fetch(struct tree *t, const struct wanted *w, uint64_t now_ms)
{
	struct awaited *all = awaited_of(t);

	if (now_ms < all->fetch_ms)
		return;
	gossip_values_fetch(cluster_gossip(t->cluster),
			    all->pause_ms == 0 ? &w->id : NULL);
	all->pause_ms = all->pause_ms == 0
				? FETCH_MIN_MS
				: least(2 * all->pause_ms, FETCH_MAX_MS);
	all->fetch_ms = now_ms + all->pause_ms;
}

static bool has_versions(struct tree *t, struct reader *r, uint64_t now_ms)
{
	drop_arrived(t, r);
	if (now_ms < r->until_ms)
		return r->n_missing == 0 &&
		       !gossip_values_are_arriving(cluster_gossip(t->cluster));
	for (size_t i = 0; i < r->n_missing; i++)
		abandon(t, &r->missing[i]);
	return true;
}

/* Versions only grow, so no reader has them before an older one. Gossip causes a turn of the
 * loop at the end of a grace period. */
uint64_t awaited_tick(struct tree *t, uint64_t now_ms)
{
	struct awaited *all = *values_awaited(t);
	struct reader *r = all != NULL ? all->readers : NULL, *next = NULL;

	for (; r != NULL; r = next) {
		next = r->next;
		if (r->arrived_us == 0) {
			if (!has_versions(t, r, now_ms))
				break;
			all->fetch_ms = all->pause_ms = 0;
			r->arrived_us = boot_us();
		}
		if (grace_us(t, r->name) > r->arrived_us)
			resume(t, r);
	}
	if (r == NULL)
		return UINT64_MAX;
	if (r->n_missing == 0)
		return r->until_ms;
	fetch(t, r->missing, now_ms);
	return least(r->until_ms, all->fetch_ms);
}

void awaited_finish(struct tree *t)
{
	struct awaited *all = *values_awaited(t);

	if (all != NULL)
		HASH_FREE_ALL(all->abandoned);
	free(all);
}
