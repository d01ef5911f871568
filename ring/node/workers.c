/* SPDX-License-Identifier: MIT */
/* Do workers wait on this node? The leader learns it with the renewals, and
 * sends the node offers that wait elsewhere (leader/balance.c). A user who
 * merely looks into a directory is no worker.
 *
 * Waiting workers may leave an offer alone, because it does not match their
 * pattern, for example. Then the node opens the offer to all nodes, where other
 * workers may want it. An open offer stays as it is until somebody takes it, so
 * no key goes round between nodes.
 *
 * What such workers do want may wait on another node, behind any number of keys
 * of other kinds. The leader cannot tell these apart, and sends the oldest. So
 * the node also opens the offers that wait elsewhere. */
#include "ring/ring_impl.h"

#define OPEN_MS 100  /* a shorter wait does not count */
#define TOOK_MS 1500 /* after a take, or its end, there are workers */
#define LOOK_MS 500  /* for waiting workers to take what is offered */

/* Get for how long workers have waited since the last look. */
static uint64_t waited_ms(const struct ring *r)
{
	const struct workers *w = &r->workers;
	uint64_t from = w->open_ms > w->count_ms ? w->open_ms : w->count_ms;

	return w->waited_ms + (w->is_open ? r->now_ms - from : 0);
}

static void count_anew(struct ring *r)
{
	r->workers.count_ms = r->now_ms;
	r->workers.waited_ms = 0;
}

static bool is_waiting(const struct ring *r)
{
	return r->workers.is_open && r->now_ms >= r->workers.open_ms + OPEN_MS;
}

void workers_set(struct ring *r, bool wait)
{
	struct workers *w = &r->workers;

	if (wait == w->is_open)
		return;
	/* The short waits between quick keys add up, but not those of a user
	 * who looks now and then. */
	if (wait && r->now_ms > w->count_ms + 2ULL * LOOK_MS)
		count_anew(r);
	/* A client that says when workers wait also says when they are gone. A
	 * loop in a shell is back after a look at the directory. */
	if (is_waiting(r)) {
		w->until_ms = r->now_ms + 2 * OPEN_MS;
		w->active_ms = r->now_ms;
	}
	w->waited_ms = waited_ms(r);
	if (wait)
		w->open_ms = r->now_ms;
	w->is_open = wait;
}

/* Is op about a key that a worker has taken here? It is no sign of a worker to
 * finish a key that is merely offered, as rm in recover/ does, or one that was
 * claimed here. */
static bool is_taken(const struct ring *r, const struct ring_op *op)
{
	const struct ring_key *key = ring_find_id(r, op->id);

	return key != NULL && key->state == RING_HELD &&
	       key->reason != RING_CLAIMED;
}

/* Does op take a key, or end the work on one that was taken? */
static bool is_workers(const struct ring *r, const struct ring_op *op)
{
	return op->type == RING_TAKE ||
	       ((op->type == RING_FINISH || op->type == RING_KEEP ||
		 op->type == RING_GIVE) &&
		is_taken(r, op));
}

void workers_on_request(struct ring *r, const struct ring_request *req)
{
	for (size_t i = 0; i < req->n_ops; i++) {
		const struct ring_op *op = &req->ops[i];
		const struct ring_key *key = ring_find_id(r, op->id);

		if (key != NULL && ring_key_is_once(key))
			continue; /* `once` takes no other key */
		if ((key != NULL ? key->queue : op->args.queue) != RING_TOP)
			continue; /* nor do the workers of a queue */
		if (is_workers(r, op))
			r->workers.until_ms = r->now_ms + TOOK_MS;
		else if (op->type == RING_RETURN && is_taken(r, op))
			r->workers.until_ms = r->now_ms; /* all are busy */
		if (op->type == RING_TAKE)
			r->workers.active_ms = r->now_ms;
	}
}

/* ---- Offers that they do not take ---- */

/* When is the next look due? UINT64_MAX: there is nothing to look at. */
static uint64_t look_due_ms(const struct ring *r)
{
	const struct workers *w = &r->workers;

	if (!w->is_open || w->is_busy ||
	    ring_settings(r)->claims != RING_CLAIMS_ANY ||
	    ring_count(r, RING_VIEW_RECOVER) == 0)
		return UINT64_MAX;
	uint64_t waited = waited_ms(r), due = w->look_ms + LOOK_MS;
	uint64_t back = balance_back_ms(r, machine_node(r->keys, r->life.self));

	if (waited < OPEN_MS && r->now_ms + OPEN_MS - waited > due)
		due = r->now_ms + OPEN_MS - waited;
	return due > back ? due : back;
}

static bool is_full(const struct workers *w)
{
	return w->req.n_ops == WORKERS_OPS;
}

static void add_to_open(struct workers *w, const struct ring_key *key)
{
	w->ops[w->req.n_ops++] = (struct ring_op){.type = RING_LET,
						  .name = key->name,
						  .id = key->id,
						  .token = key->token,
						  .as_owner = true};
}

/* Has key been offered for ms? One that was given back waits only since the end
 * of its back-off. */
static bool has_waited(const struct ring *r, const struct ring_key *key,
		       uint64_t ms)
{
	return key->since_ms + key->backoff_ms + ms <= ring_log_ms(r);
}

/* Could the workers of this node take key now? */
static bool is_available(const struct ring *r, const struct ring_key *key)
{
	return key != NULL && ring_shows(r, key, RING_VIEW_RECOVER) &&
	       !ring_key_is_once(key);
}

/* Open what was offered here at the last look, and still is. Returns the
 * highest token that is offered here. */
static uint64_t open_own(struct ring *r)
{
	struct workers *w = &r->workers;
	uint64_t newest = 0;
	size_t n;
	const uint64_t *ids =
		machine_list(r->keys, RING_VIEW_RECOVER, r->life.self, &n);

	for (size_t i = 0; i < n && !is_full(w); i++) {
		const struct ring_key *key = machine_find_id(r->keys, ids[i]);

		if (!is_available(r, key))
			continue;
		if (key->token > newest)
			newest = key->token;
		if (key->token <= w->seen && has_waited(r, key, LOOK_MS)) {
			add_to_open(w, key);
			w->sample = (struct sample){key->id, key->token};
		}
	}
	return newest;
}

/* Open what waits at node. Begin with the newest, since the leader sends the
 * oldest. */
static void open_at(struct ring *r, uint32_t node)
{
	size_t n;
	const uint64_t *ids =
		machine_list(r->keys, RING_VIEW_RECOVER, node, &n);

	while (n-- > 0 && !is_full(&r->workers)) {
		const struct ring_key *key = machine_find_id(r->keys, ids[n]);

		if (!key->submitting && !ring_key_is_once(key) &&
		    has_waited(r, key,
			       key->reason == RING_RESTART ? BACK_MS
							   : LOOK_MS / 2))
			add_to_open(&r->workers, key);
	}
}

/* Have the workers left a key alone since the last look? */
static bool are_selective(const struct ring *r)
{
	const struct sample *s = &r->workers.sample;
	const struct ring_key *key = machine_find_id(r->keys, s->id);

	return is_available(r, key) && key->token == s->token;
}

/* Choose an open offer, by which the next look can tell that. */
static void choose_sample(struct ring *r)
{
	size_t n;
	const uint64_t *ids =
		machine_list(r->keys, RING_VIEW_RECOVER, RING_NONE, &n);

	while (n-- > 0) {
		const struct ring_key *key = machine_find_id(r->keys, ids[n]);

		if (is_available(r, key)) {
			r->workers.sample =
				(struct sample){key->id, key->token};
			return;
		}
	}
}

/* Put the offers to open into the request. If that is full, the next look is
 * due at once. */
static void look(struct ring *r)
{
	struct workers *w = &r->workers;
	const struct ring_node *n = NULL;
	uint64_t newest = open_own(r);
	bool opens_all = are_selective(r);

	while (opens_all && (n = machine_next_node(r->keys, n)) != NULL)
		if (n->index != r->life.self)
			open_at(r, n->index);
	if (is_full(w))
		return;
	w->look_ms = r->now_ms;
	w->seen = newest;
	count_anew(r);
	choose_sample(r);
}

static void open_offers(struct ring *r)
{
	struct workers *w = &r->workers;
	const struct ring_key *key;

	if (w->is_busy && !w->req.is_answered)
		return;
	/* If another node was faster, leave the rest to it for a while. */
	if (w->is_busy && (w->req.rc != 0 || w->ops[0].rc != 0))
		w->look_ms = r->now_ms;
	w->is_busy = false;
	w->req = (struct ring_request){.ops = w->ops};
	while (!is_full(w) && (key = retries_next_to_open(r)) != NULL)
		add_to_open(w, key);
	if (r->now_ms >= look_due_ms(r))
		look(r);
	w->is_busy = w->req.n_ops > 0;
	if (w->is_busy)
		request_submit(r, &w->req);
}

void workers_run(struct ring *r)
{
	if (is_waiting(r))
		r->workers.active_ms = r->now_ms;
	lease_set_word(r->life.lease,
		       r->now_ms < r->workers.until_ms || is_waiting(r));
	retries_run(r);
	open_offers(r);
}

uint64_t workers_next_ms(const struct ring *r)
{
	const struct workers *w = &r->workers;
	uint64_t next = look_due_ms(r);

	if (retries_next_ms(r) < next)
		next = retries_next_ms(r);
	if (r->now_ms < w->until_ms && w->until_ms < next)
		next = w->until_ms;
	if (w->is_open && r->now_ms < w->open_ms + OPEN_MS &&
	    w->open_ms + OPEN_MS < next)
		next = w->open_ms + OPEN_MS;
	return next;
}
