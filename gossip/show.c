/* SPDX-License-Identifier: MIT */
/* Reports members to the layer above. SWIM's events arrive at once; here we
 * only note which member may have changed. Later we report the difference
 * between its last reported and its current state. So nothing accumulates,
 * however much happens. */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <xxhash.h>

#include "gossip/gossip_impl.h"

#define TRAIT_OWNERS_MAX 2048 /* then the traits of former members are pruned */

/* ---- Peers ---- */

static uint64_t hash_shown(const struct gossip *g, const struct gossip_id *id)
{
	return XXH3_64bits_withSeed(id->b, sizeof(id->b), g->seed);
}

static struct peer *find_shown(const struct gossip *g,
			       const struct gossip_id *id)
{
	uint64_t hash = hash_shown(g, id);
	struct peer *p;

	for (size_t at = index_begin(g->peers, hash);
	     (p = index_next(g->peers, hash, &at)) != NULL;)
		if (gossip_id_equal(&p->id, id))
			return p;
	return NULL;
}

static struct peer *shown_of(struct gossip *g, const struct gossip_id *id)
{
	struct peer *p = find_shown(g, id);

	if (p != NULL)
		return p;
	p = xcalloc(1, sizeof(*p));
	p->id = *id;
	index_put(g->peers, hash_shown(g, id), p);
	return p;
}

/* Free a string later: a caller may use it until the loop's next turn. */
static void discard(struct gossip *g, char *text)
{
	struct garbage *trash = xmalloc(sizeof(*trash));

	*trash = (struct garbage){.next = g->garbage, .text = text};
	g->garbage = trash;
	gossip_later(g);
}

static void empty_garbage(struct gossip *g)
{
	for (struct garbage *t = g->garbage, *next; t != NULL; t = next) {
		next = t->next;
		free(t->text);
		free(t);
	}
	g->garbage = NULL;
}

static void remove_shown(struct gossip *g, struct peer *p)
{
	assert(!p->is_dirty);
	index_remove(g->peers, hash_shown(g, &p->id), p);
	if (p->name != NULL)
		discard(g, p->name);
	free(p);
}

static const char *shown_name(struct gossip *g, const struct facts *facts)
{
	struct peer *p = shown_of(g, &facts->id);
	size_t len = facts->name_len;

	if (p->name != NULL && strlen(p->name) == len &&
	    memcmp(p->name, facts_name(facts), len) == 0)
		return p->name;
	if (p->name != NULL)
		discard(g, p->name);
	p->name = xcalloc(1, len + 1);
	memcpy(p->name, facts_name(facts), len);
	return p->name;
}

/* ---- Current state ---- */

/* Convert to wall-clock time. That clock may have been set since. */
static uint64_t wall_of(uint64_t boottime_us)
{
	int64_t ago_us = (int64_t)(boot_us() - boottime_us); /* members.h */
	int64_t wall = (int64_t)wall_us() - (ago_us > 0 ? ago_us : 0);

	return wall > 0 ? (uint64_t)wall : 0;
}

static bool is_shown(const struct swim_view *view)
{
	return view->is_verified && view->status <= MEMBER_LEFT;
}

static void fill_member(struct gossip *g, const struct swim_view *view,
			struct gossip_member *m)
{
	*m = (struct gossip_member){
		.id = view->facts->id,
		.name = shown_name(g, view->facts),
		.state = view->status,
		.incarnation = view->incarnation,
		.boot = incarnation_boot(view->incarnation),
		.since_us = wall_of(view->since_us),
		.rtt_us = view->rtt_us,
		.n_acks = view->n_acks,
		.owes_ack = view->owes_ack && view->status == MEMBER_ALIVE,
		.is_silent = view->is_silent,
		.is_self = gossip_id_equal(&view->facts->id, &g->config.self),
		.is_accused = !gossip_id_is_zero(&view->accuser),
		.accuser = view->accuser};
	m->is_streamless =
		m->boot != 0 && shown_of(g, &m->id)->streamless == m->boot;
	m->addr = view->facts->addr;
	net_addr_text(&view->facts->addr, m->address);
}

/* Reading fills a cache of names, which callers cannot notice. */
static struct gossip *writable(const struct gossip *g)
{
	return (struct gossip *)(uintptr_t)g;
}

bool gossip_next(const struct gossip *g, uint32_t *cursor,
		 struct gossip_member *out)
{
	struct swim_view view;

	while (swim_next(g->swim, cursor, &view)) {
		if (!is_shown(&view))
			continue;
		fill_member(writable(g), &view, out);
		return true;
	}
	return false;
}

bool gossip_find(const struct gossip *g, const struct gossip_id *id,
		 struct gossip_member *out)
{
	struct swim_view view;

	if (!swim_find(g->swim, id, &view) || !is_shown(&view))
		return false;
	fill_member(writable(g), &view, out);
	return true;
}

void gossip_members_stream(struct gossip *g, const struct gossip_id *id,
			   uint32_t broken_boot)
{
	struct peer *p = find_shown(g, id);

	if (p == NULL || p->streamless == broken_boot)
		return;
	p->streamless = broken_boot;
	g->has_streamless |= broken_boot != 0;
	gossip_members_touch(g, id, true);
}

void gossip_members_heard(struct gossip *g, const struct gossip_id *id)
{
	struct gossip_member m;

	if (g->has_streamless && gossip_find(g, id, &m) && m.is_streamless)
		net_try(g->net, &m.addr, &m.id);
}

static void request_ack(struct gossip *g, const struct gossip_member *m)
{
	if (!m->owes_ack || g->phase != PHASE_MEMBER)
		return;
	g->awaits_acks = true;
	g->to_ping = xgrown(g->to_ping, g->n_to_ping, &g->cap_to_ping,
			    sizeof(*g->to_ping));
	g->to_ping[g->n_to_ping++] = m->id;
	gossip_later(g);
}

/* Open streams to members whose last stream broke. Two members may have nothing
 * to send to each other for days, and one whose streams work again should not
 * be shown as broken until then. Likewise, ping those that owe an ack. */
void gossip_members_retry(struct gossip *g)
{
	struct gossip_member m;
	uint32_t cursor = 0;

	if (!g->has_streamless && !g->awaits_acks)
		return;
	g->has_streamless = g->awaits_acks = false;
	while (gossip_next(g, &cursor, &m)) {
		request_ack(g, &m);
		if (!m.is_streamless)
			continue;
		g->has_streamless = true;
		if (m.state == MEMBER_ALIVE)
			net_try(g->net, &m.addr, &m.id);
	}
}

/* ---- Reports ---- */

void gossip_members_touch(struct gossip *g, const struct gossip_id *id,
			  bool is_certain)
{
	struct peer *p = shown_of(g, id);

	p->is_changed |= is_certain;
	if (p->is_dirty)
		return;
	p->is_dirty = true;
	p->next = NULL;
	*(g->last_dirty != NULL ? &g->last_dirty->next : &g->first_dirty) = p;
	g->last_dirty = p;
	gossip_later(g);
}

static struct peer *pop_dirty(struct gossip *g)
{
	struct peer *p = g->first_dirty;

	if (p == NULL)
		return NULL;
	g->first_dirty = p->next;
	if (g->first_dirty == NULL)
		g->last_dirty = NULL;
	p->is_dirty = false;
	return p;
}

static bool shows_same(const struct gossip_member *a,
		       const struct gossip_member *b)
{
	return a->state == b->state && a->incarnation == b->incarnation &&
	       a->owes_ack == b->owes_ack && strcmp(a->name, b->name) == 0 &&
	       strcmp(a->address, b->address) == 0 &&
	       gossip_id_equal(&a->accuser, &b->accuser);
}

static void tell_change(struct gossip *g, struct peer *p)
{
	struct gossip_member was = p->shown, is;
	bool was_shown = p->is_shown, is_changed = p->is_changed;
	bool is_there = gossip_find(g, &p->id, &is);

	p->is_changed = false;
	p->is_shown = is_there;
	if (is_there)
		p->shown = is;
	else
		remove_shown(g, p);
	if (!was_shown && !is_there)
		return;
	if (was_shown && is_there && !is_changed && shows_same(&was, &is))
		return;
	if (is_there)
		request_ack(g, &is);
	if (g->config.on_member != NULL)
		g->config.on_member(g->config.data, was_shown ? &was : NULL,
				    is_there ? &is : NULL);
}

static void tell_copied(struct gossip *g)
{
	if (!g->is_copied)
		return;
	g->is_copied = false;
	if (g->config.on_copied != NULL)
		g->config.on_copied(g->config.data);
}

static void tell_isolated(struct gossip *g)
{
	if (g->is_isolated == g->was_isolated)
		return;
	g->was_isolated = g->is_isolated;
	if (g->config.on_isolated != NULL)
		g->config.on_isolated(g->config.data, g->is_isolated);
}

static void tell_left(struct gossip *g)
{
	if (!g->has_told_left)
		return;
	g->has_told_left = false;
	if (g->config.on_left != NULL)
		g->config.on_left(g->config.data);
}

/* ---- Events ---- */

/* A member publishes which keys it has. */
static void hear_keys(struct gossip *g, const struct trait *trait)
{
	struct bytes_in in = bytes_in_of(trait->value, trait->value_len);
	uint64_t ids[SEAL_KEYS_MAX];
	size_t n = 0;

	while (n < SEAL_KEYS_MAX && bytes_left(&in) >= 8)
		ids[n++] = bytes_u64(&in);
	if (!gossip_id_equal(trait->id, &g->config.self))
		seal_confirm(g->seal, trait->id, ids, n);
}

void gossip_members_keys(struct gossip *g, const struct gossip_id *id)
{
	struct trait trait;

	if (traits_get(g->traits, id, WORD_KEYS, &trait))
		hear_keys(g, &trait);
}

static void forget_everywhere(struct gossip *g, const struct gossip_id *id)
{
	for (unsigned i = 0; i < N_CHANNELS; i++) {
		struct channel *c = &g->channels[i];

		sb_forget(c->sb, id);
		if (c->forget != NULL)
			c->forget(g, id);
	}
	seal_forget(g->seal, id);
	gossip_kept_forget(g, id);
}

/* Tell all parts that keep lists of members about this one. */
static void introduce(struct gossip *g, const struct swim_view *view)
{
	const struct gossip_id *id = &view->facts->id;
	bool is_reachable = view->is_verified && view->status <= MEMBER_SUSPECT;

	if (gossip_id_equal(id, &g->config.self))
		return;
	if (view->status == MEMBER_FORGOTTEN) {
		forget_everywhere(g, id);
		return;
	}
	for (unsigned i = 0; i < N_CHANNELS; i++)
		sb_member(g->channels[i].sb, id, is_reachable);
	if (is_reachable) {
		gossip_catch_up_meet(g, id);
		gossip_refresh_meet(g);
	}
	seal_member(g->seal, id, incarnation_boot(view->incarnation));
	gossip_members_keys(g, id);
	if (view->status == MEMBER_LEFT)
		gossip_kept_forget(g, id);
	else if (is_reachable)
		gossip_kept_meet(g, view->facts);
}

void gossip_members_warn(struct gossip *g, const struct gossip_id *id,
			 const struct gossip_addr *addr)
{
	struct former *place = NULL;
	uint64_t now_us = boot_us();

	for (unsigned i = 0; i < FORMER_MAX; i++) {
		struct former *f = &g->former[i];
		bool is_free = f->told_us == 0 || now_us - f->told_us >= SECOND;

		if (!is_free && gossip_id_equal(&f->id, id))
			return;
		if (is_free)
			place = f;
	}
	if (place == NULL)
		return; /* its next packet causes another warning */
	*place = (struct former){
		.id = *id, .addr = *addr, .told_us = now_us, .is_due = true};
	gossip_later(g);
}

/* A newer life of a member runs at another address. If a process is still at
 * the former one, its state directory was copied. We must warn it, as all
 * others ignore what it seals. */
static void warn_former(struct gossip *g, const struct swim_event *e)
{
	const struct peer *p = find_shown(g, &e->id);
	struct swim_view view;

	if (p == NULL || !p->is_shown || p->shown.is_self ||
	    incarnation_boot(e->incarnation) <= p->shown.boot ||
	    !swim_find(g->swim, &e->id, &view) ||
	    gossip_addr_equal(&p->shown.addr, &view.facts->addr))
		return;
	gossip_members_warn(g, &e->id, &p->shown.addr);
}

static void member_event(struct gossip *g, const struct swim_event *e)
{
	struct swim_view view;

	if (swim_find(g->swim, &e->id, &view))
		introduce(g, &view);
	warn_former(g, e);
	gossip_members_touch(g, &e->id, false);
}

void gossip_members_event(struct gossip *g, const struct swim_event *e)
{
	switch (e->kind) {
	case SWIM_MEMBER:
	case SWIM_FACTS:
		member_event(g, e);
		break;
	case SWIM_GONE:
		forget_everywhere(g, &e->id);
		gossip_members_touch(g, &e->id, false);
		break;
	case SWIM_OVERDUE: /* or tombstones would pile up without limit */
		for (unsigned i = 0; i < N_CHANNELS; i++)
			sb_forget(g->channels[i].sb, &e->id);
		break;
	case SWIM_REFUTED:
	case SWIM_ACKED:
		gossip_members_touch(g, &e->id, false);
		break;
	case SWIM_ISOLATED:
		g->is_isolated = e->value;
		gossip_later(g);
		break;
	case SWIM_COPIED:
		g->is_copied = true;
		gossip_later(g);
		break;
	case SWIM_LEFT:
		g->has_told_left = true;
		gossip_members_touch(g, &e->id, false);
		break;
	}
}

/* Members that were never heard cause no events, so look for them here. */
void gossip_members_sweep(struct gossip *g)
{
	struct swim_stats stats;
	struct swim_view view;
	uint32_t at = 0;

	swim_stats(g->swim, &stats);
	if (g->has_swept && stats.digest == g->swept_digest)
		return;
	g->has_swept = true;
	g->swept_digest = stats.digest;
	while (swim_next(g->swim, &at, &view))
		if (!view.is_verified)
			introduce(g, &view);
}

static bool is_member(void *data, const struct gossip_id *id)
{
	const struct gossip *g = data;
	struct swim_view view;

	return swim_find(g->swim, id, &view) && view.status != MEMBER_FORGOTTEN;
}

void gossip_members_prune(struct gossip *g)
{
	traits_prune(g->traits, TRAIT_OWNERS_MAX, is_member);
}

/* Called from within scuttlebutt: do not write here. */
void gossip_members_trait(void *data, const struct trait *trait)
{
	struct gossip *g = data;

	if (g->phase != PHASE_MEMBER)
		return; /* loaded from disk, or our own first traits */
	if (trait->key_len == strlen(WORD_KEYS) &&
	    memcmp(trait->key, WORD_KEYS, trait->key_len) == 0 &&
	    is_member(g, trait->id))
		hear_keys(g, trait);
	gossip_members_touch(g, trait->id, true);
}

bool gossip_members_tell(struct gossip *g)
{
	void (*const tells[])(struct gossip *) = {tell_copied, tell_isolated,
						  tell_left};
	struct peer *last = g->last_dirty, *p;

	/* Changes that the callbacks cause wait for the next turn. */
	for (bool more = last != NULL; more && !g->is_closing;) {
		p = pop_dirty(g);
		more = p != last;
		tell_change(g, p);
	}
	for (size_t i = 0; i < 3 && !g->is_closing; i++)
		tells[i](g);
	if (!g->is_closing && g->first_dirty == NULL)
		empty_garbage(g); /* else a reported string may be in it */
	return !g->is_closing;
}

/* ---- Life cycle ---- */

void gossip_members_init(struct gossip *g)
{
	g->peers = xcalloc(1, sizeof(*g->peers));
	g->seed = (uint64_t)(uintptr_t)g * 0x9e3779b97f4a7c15;
}

void gossip_members_finish(struct gossip *g)
{
	free(g->to_ping);
	for (size_t i = 0; i < g->peers->cap; i++) {
		struct peer *p = g->peers->slots[i].item;

		if (p == NULL)
			continue;
		free(p->name);
		free(p);
	}
	index_finish(g->peers);
	free(g->peers);
	empty_garbage(g);
}
