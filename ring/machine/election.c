/* SPDX-License-Identifier: MIT */
/* Elections: which candidates lead, which ones wait, and in which order.
 *
 * An election is a name with candidates, each an open file on some node. The
 * candidates that came first lead, as many as there are seats. When one of them
 * goes, the next one that waits leads by the same entry. Places and terms come
 * from the machine's token counter, so the terms always rise, even if the
 * election was removed and made again.
 *
 * The end of a life removes those of its candidates that wait. The ones that
 * lead stay, because their work may go on after their node has fallen silent.
 * So only the leader of the log, which counts the time, ends them
 * (ring/leader/expire.c), and never for a life that is up: before such a node
 * can renew its lease again, it has applied everything that was before in the
 * log, including such an end.
 *
 * From feature level 6 on, a new election that finds no room evicts those that
 * have been unused for longest. Only an election without candidates and with the
 * default settings is evicted, so making it again loses at most its count of failures,
 * and its mark as a service.
 *
 * A leader that resigns may report how its command has exited. The election counts
 * consecutive failures, on whichever nodes they happen.
 *
 * An election can be marked as a service, so that the lack of a leader is reported. If the
 * command of its only leader succeeds, the work is done, and the mark is removed. */
#include "ring/machine/machine_impl.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <xxhash.h>

#include <utlist.h>

#include "gossip/base/mem.h"
#include "gossip/base/share.h"

#define HAS_PAYER    0x8000u /* in a number of a record */
#define HAS_FAILURES 0x4000U /* in the number of seats */
#define HAS_TTL	     0x2000U /* likewise */
#define IS_SERVICE   0x1000U /* likewise */

/* The key under which a candidate is found. No process uses a number twice. */
struct stand {
	uint64_t number, boot;
	uint64_t node;
};

struct candidate {
	struct ring_candidate pub;
	struct stand key;
	struct election *of;
	uint32_t payer;
	uint64_t sum; /* what it adds to elections.sum */
	UT_hash_handle hh;
};

struct election {
	struct ring_election pub;
	struct ring_candidate *waits; /* the first one that waits */
	uint32_t payer;
	uint64_t sum;
	struct election *prev, *next; /* in elections.by_use */
	UT_hash_handle by_id, by_name;
};

struct elections {
	struct election *by_id, *by_name;
	struct election *by_use; /* least recently used first */
	struct candidate *candidates;
	struct shares *election_shares, *candidate_shares;
	uint64_t sum;
};

static struct candidate *slot(const struct ring_candidate *c)
{
	return (struct candidate *)c; /* pub is its first member */
}

static struct election *find(const struct machine *k, uint64_t id)
{
	struct election *e;

	HASH_FIND(by_id, k->elections->by_id, &id, sizeof(id), e);
	return e;
}

static struct candidate *find_stand(const struct machine *k, uint32_t node,
				    uint64_t number)
{
	const struct node *n = node_at(k, node);
	struct stand key = {.number = number, .node = node};
	struct candidate *c;

	if (n == NULL)
		return NULL;
	key.boot = n->pub.boot;
	HASH_FIND(hh, k->elections->candidates, &key, sizeof(key), c);
	return c;
}

/* ---- Records, and their sum ----
 *
 *   election   id u64 | ttl_ms u32 | n_seats u32 | payer | name_len u8 | name
 *              | failures
 *   candidate  place u64 | number u64 | boot u64 | node u32 | term u64
 *              | since_us u64 | value_len u16 | payer | value
 *   payer      u32, only if the number before it has the bit HAS_PAYER
 *   failures   n u32 | last_us u64 | status u8, only if n_seats has the bit
 *              HAS_FAILURES (RING_LEADER_EXIT_LEVEL)
 *
 * n_seats has the bit HAS_TTL if a ttl of RING_TTL_MS was set (RING_LEASE_POLICY_LEVEL),
 * and the bit IS_SERVICE for a service (RING_SERVICE_LEVEL). */

_Static_assert(RING_SEATS_MOST < IS_SERVICE && RING_VALUE_MAX < HAS_PAYER,
	       "the bit is free");

static uint32_t bit_of(uint32_t payer)
{
	return payer != SHARE_NO_PAYER ? HAS_PAYER : 0;
}

static void put_election(struct buf *b, const struct ring_election *e)
{
	uint32_t payer = ((const struct election *)e)->payer;
	size_t len = strlen(e->name);

	buf_u64(b, e->id);
	buf_u32(b, e->ttl_ms);
	buf_u32(b,
		e->n_seats | bit_of(payer) |
			(e->has_ttl && e->ttl_ms == RING_TTL_MS ? HAS_TTL : 0) |
			(e->is_service ? IS_SERVICE : 0) |
			(e->failures.n > 0 ? HAS_FAILURES : 0));
	if (payer != SHARE_NO_PAYER)
		buf_u32(b, payer);
	buf_u8(b, (uint8_t)len);
	buf_put(b, e->name, len);
	if (e->failures.n == 0)
		return;
	buf_u32(b, e->failures.n);
	buf_u64(b, e->failures.last_us);
	buf_u8(b, e->failures.status);
}

static void put_candidate(struct buf *b, const struct ring_candidate *c)
{
	uint32_t payer = slot(c)->payer;

	buf_u64(b, c->place);
	buf_u64(b, c->number);
	buf_u64(b, c->boot);
	buf_u32(b, c->node);
	buf_u64(b, c->term);
	buf_u64(b, c->since_us);
	buf_u16(b, (uint16_t)(c->value_len | bit_of(payer)));
	if (payer != SHARE_NO_PAYER)
		buf_u32(b, payer);
	buf_put(b, c->value, c->value_len);
}

/* Read the payer that follows *number, if any, and clear its bit there. */
static uint32_t get_payer(struct bytes_in *r, uint32_t *number)
{
	bool has_payer = *number & HAS_PAYER;

	*number &= ~HAS_PAYER;
	return has_payer ? bytes_u32(r) : SHARE_NO_PAYER;
}

/* Read the failures, if *n_seats says that there are any, and clear that bit. */
static struct ring_failures get_failures(struct bytes_in *r, uint32_t *n_seats)
{
	struct ring_failures failures = {0};

	if (!(*n_seats & HAS_FAILURES))
		return failures;
	*n_seats &= ~HAS_FAILURES;
	failures.n = bytes_u32(r);
	failures.last_us = bytes_u64(r);
	failures.status = bytes_u8(r);
	r->bad |= failures.n == 0;
	return failures;
}

static void sum_election(struct machine *k, struct election *e)
{
	k->elections->sum -= e->sum;
	k->scratch.len = 0;
	put_election(&k->scratch, &e->pub);
	e->sum = XXH3_64bits(k->scratch.base, k->scratch.len);
	k->elections->sum += e->sum;
}

static void sum_candidate(struct machine *k, struct candidate *c)
{
	k->elections->sum -= c->sum;
	k->scratch.len = 0;
	put_candidate(&k->scratch, &c->pub);
	c->sum = XXH3_64bits_withSeed(k->scratch.base, k->scratch.len,
				      c->of->pub.id);
	k->elections->sum += c->sum;
}

/* ---- Failures ---- */

static bool is_stable(const struct ring_candidate *leader, uint64_t now_us)
{
	return now_us >= leader->since_us + RING_STABLE_TERM_US;
}

uint32_t ring_election_failures(const struct ring_election *e, uint64_t now_us)
{
	uint64_t last_us = e->failures.last_us;
	/* The last failure is in the future if a clock was set back. */
	uint64_t age_us =
		now_us > last_us ? now_us - last_us : last_us - now_us;

	if (e->failures.n == 0 || age_us >= RING_FAILURES_EXPIRE_US)
		return 0;
	for (const struct ring_candidate *c = e->candidates;
	     c != NULL && c->term != 0; c = c->next)
		if (c->since_us >= last_us && is_stable(c, now_us))
			return 0;
	return e->failures.n;
}

/* Update the election for the end of a term. args: those of the leader's RING_RESIGN, or
 * NULL. A term without an exit status is neither a success nor a failure. */
static void count_term(struct machine *k, const struct candidate *leader,
		       const struct ring_args *args)
{
	struct ring_election *e = &leader->of->pub;
	bool has_exited = args != NULL && args->has_exited;

	if (ring_election_failures(e, k->wall_us) == 0 ||
	    is_stable(&leader->pub, k->wall_us) ||
	    (has_exited && args->status == 0))
		e->failures = (struct ring_failures){0};
	if (has_exited && args->status == 0 && e->n_leaders == 1)
		e->is_service = false;
	if (has_exited && args->status != 0)
		e->failures = (struct ring_failures){
			.last_us = k->wall_us,
			.n = e->failures.n + (e->failures.n < UINT32_MAX),
			.status = (uint8_t)args->status};
	sum_election(k, leader->of);
}

/* ---- Changes ---- */

static void tell(const struct machine *k, const struct election *e,
		 const struct ring_candidate *c, enum ring_election_news news)
{
	if (k->events.on_election != NULL)
		k->events.on_election(k->events.data, &e->pub, c, news);
}

static struct election *add_election(struct machine *k, uint64_t id,
				     const char *name, size_t len,
				     uint32_t payer)
{
	struct elections *all = k->elections;
	struct election *e = xcalloc(1, sizeof(*e));

	assert(len <= RING_NAME_MAX);
	e->pub.id = id;
	e->pub.ttl_ms = RING_TTL_MS;
	e->pub.n_seats = 1;
	e->payer = payer;
	shares_add(&all->election_shares, payer, 1);
	memcpy(e->pub.name, name, len);
	HASH_ADD(by_id, all->by_id, pub.id, sizeof(e->pub.id), e);
	HASH_ADD_KEYPTR(by_name, all->by_name, e->pub.name, len, e);
	DL_APPEND(all->by_use, e);
	return e;
}

static void end_election(struct machine *k, struct election *e,
			 enum ring_election_news news)
{
	struct elections *all = k->elections;

	assert(e->pub.candidates == NULL);
	all->sum -= e->sum;
	shares_add(&all->election_shares, e->payer, -1);
	HASH_DELETE(by_id, all->by_id, e);
	HASH_DELETE(by_name, all->by_name, e);
	DL_DELETE(all->by_use, e);
	tell(k, e, NULL, news);
	free(e);
}

/* Give the free seats to the candidates that have waited longest. */
static void fill_seats(struct machine *k, struct election *e)
{
	while (e->pub.n_leaders < e->pub.n_seats && e->waits != NULL) {
		struct ring_candidate *c = e->waits;

		e->waits = c->next;
		e->pub.n_leaders++;
		c->term = ++k->token;
		c->since_us = k->wall_us;
		sum_candidate(k, slot(c));
		tell(k, e, c, RING_ELECTION_CHANGED);
	}
}

static void set_value(struct ring_candidate *c, const void *value, size_t len)
{
	free(c->value);
	c->value = len > 0 ? memcpy(xmalloc(len), value, len) : NULL;
	c->value_len = (uint16_t)len;
}

/* Add a candidate at the end of the queue. The caller adds it to the sum. */
static struct ring_candidate *candidate_add(struct machine *k,
					    struct election *e, uint64_t number,
					    uint64_t boot, uint32_t node)
{
	struct candidate *c = xcalloc(1, sizeof(*c));

	c->of = e;
	c->pub.number = number;
	c->pub.boot = boot;
	c->pub.node = node;
	c->key = (struct stand){.number = number, .boot = boot, .node = node};
	HASH_ADD(hh, k->elections->candidates, key, sizeof(c->key), c);
	DL_APPEND(e->pub.candidates, &c->pub);
	e->pub.n_candidates++;
	node_at(k, node)->n_candidates++;
	if (e->waits == NULL)
		e->waits = &c->pub;
	return &c->pub;
}

static void candidate_charge(struct machine *k, struct candidate *c,
			     uint32_t payer)
{
	c->payer = payer;
	shares_add(&k->elections->candidate_shares, payer, 1);
}

static void candidate_free(struct machine *k, struct candidate *c)
{
	shares_add(&k->elections->candidate_shares, c->payer, -1);
	HASH_DEL(k->elections->candidates, c);
	free(c->pub.value);
	free(c);
}

static void mark_used(struct machine *k, struct election *e)
{
	if (k->level < RING_LEVEL_1_4)
		return;
	DL_DELETE(k->elections->by_use, e);
	DL_APPEND(k->elections->by_use, e);
}

static void candidate_remove(struct machine *k, struct candidate *c)
{
	struct election *e = c->of;

	if (e->waits == &c->pub)
		e->waits = c->pub.next;
	DL_DELETE(e->pub.candidates, &c->pub);
	e->pub.n_candidates--;
	node_at(k, c->pub.node)->n_candidates--;
	e->pub.n_leaders -= c->pub.term != 0;
	k->elections->sum -= c->sum;
	tell(k, e, &c->pub, RING_ELECTION_LEFT);
	candidate_free(k, c);
	mark_used(k, e);
	fill_seats(k, e);
}

/* ---- Operations ---- */

static bool is_value(const struct entry_op *op)
{
	return op->note_len == 0 ||
	       memchr(op->note, '\n', op->note_len) == NULL;
}

static uint32_t payer_of(const struct machine *k, const struct entry_op *op)
{
	return op->as_owner || k->level < RING_LEVEL_1_2 ? SHARE_NO_PAYER
							 : share_payer(op->uid);
}

/* Get how many of the most things there may be after op. */
static uint64_t limit_for(const struct entry_op *op, uint64_t most)
{
	return op->as_owner ? most : most / 2;
}

/* Return whether op may add one to the n things that there are, of most. */
static bool has_room(const struct machine *k, const struct entry_op *op,
		     const struct shares *shares, uint64_t n, uint64_t most)
{
	return n < limit_for(op, most) &&
	       shares_admit(shares, payer_of(k, op), 1, most);
}

/* Get the first election from e on that may be evicted, or NULL. */
static struct election *first_unused(struct election *e)
{
	while (e != NULL && (e->pub.candidates != NULL || e->pub.has_ttl ||
			     e->pub.n_seats != 1))
		e = e->next;
	return e;
}

static struct election *first_unused_of(const struct elections *all,
					uint32_t payer)
{
	struct election *e = first_unused(all->by_use);

	while (e != NULL && e->payer != payer)
		e = first_unused(e->next);
	return e;
}

/* Return whether evictions can bring the number of elections below limit. */
static bool can_shrink(const struct elections *all, uint64_t limit)
{
	uint64_t n = HASH_CNT(by_id, all->by_id);

	for (struct election *e = first_unused(all->by_use);
	     e != NULL && n >= limit; e = first_unused(e->next))
		n--;
	return n < limit;
}

/* Evict elections until op has room for one; or none, if that cannot succeed. */
static void make_room(struct machine *k, const struct entry_op *op)
{
	struct elections *all = k->elections;
	uint64_t limit = limit_for(op, RING_ELECTIONS_MAX);
	uint32_t payer = payer_of(k, op);

	if (!can_shrink(all, limit))
		return;
	if (!shares_admit(all->election_shares, payer, 1, RING_ELECTIONS_MAX)) {
		struct election *own = first_unused_of(all, payer);

		if (own == NULL)
			return;
		end_election(k, own, RING_ELECTION_EVICTED);
	}
	for (struct election *e = all->by_use;
	     HASH_CNT(by_id, all->by_id) >= limit;) {
		struct election *victim = first_unused(e);

		assert(victim != NULL);
		e = victim->next;
		end_election(k, victim, RING_ELECTION_EVICTED);
	}
}

static int op_elect(struct machine *k, const struct entry_op *op,
		    struct machine_answer *answer)
{
	int rc = name_check(op->name, op->name_len);
	struct election *e;

	if (rc != 0)
		return rc;
	HASH_FIND(by_name, k->elections->by_name, op->name, op->name_len, e);
	if (e != NULL) {
		answer->id = e->pub.id;
		return -EEXIST;
	}
	if (k->level >= RING_LEVEL_1_4)
		make_room(k, op);
	if (!has_room(k, op, k->elections->election_shares,
		      HASH_CNT(by_id, k->elections->by_id), RING_ELECTIONS_MAX))
		return -ENOSPC;
	e = add_election(k, ++k->token, op->name, op->name_len,
			 payer_of(k, op));
	sum_election(k, e);
	tell(k, e, NULL, RING_ELECTION_MADE);
	answer->id = e->pub.id;
	return 0;
}

uint32_t machine_ttl_ms(const struct machine *k, const struct ring_election *e)
{
	uint32_t lease_ms = (k->settings.lease_ms + 999) / 1000 * 1000;

	if (e->has_ttl || k->level < RING_LEASE_POLICY_LEVEL)
		return e->ttl_ms;
	return lease_ms > e->ttl_ms ? lease_ms : e->ttl_ms;
}

/* Leaders rely on the rules. But they lose nothing if the ttl only stops following the
 * lease. */
static bool may_set_rule(const struct machine *k, const struct election *e,
			 const struct entry_op *op)
{
	return e->pub.candidates == NULL ||
	       (k->level >= RING_LEASE_POLICY_LEVEL &&
		op->type == RING_SET_TTL &&
		op->token == machine_ttl_ms(k, &e->pub));
}

static int op_rule(struct machine *k, struct election *e,
		   const struct entry_op *op)
{
	bool is_ttl = op->type == RING_SET_TTL;
	uint64_t least = is_ttl ? RING_TTL_LEAST_MS : 1;
	uint64_t most = is_ttl ? RING_TTL_MOST_MS : RING_SEATS_MOST;

	if (op->token < least || op->token > most)
		return -EINVAL;
	if (!may_set_rule(k, e, op))
		return -EBUSY;
	if (is_ttl) {
		e->pub.ttl_ms = (uint32_t)op->token;
		e->pub.has_ttl = op->token != RING_TTL_MS ||
				 k->level >= RING_LEASE_POLICY_LEVEL;
	} else {
		e->pub.n_seats = (uint32_t)op->token;
	}
	sum_election(k, e);
	tell(k, e, NULL, RING_ELECTION_CHANGED);
	return 0;
}

static int op_service(struct machine *k, struct election *e,
		      const struct entry_op *op)
{
	if (op->token > 1)
		return -EINVAL;
	e->pub.is_service = op->token == 1;
	sum_election(k, e);
	return 0;
}

static int standing(const struct candidate *c, struct machine_answer *answer)
{
	answer->token = c->pub.term;
	return c->pub.term != 0 ? 0 : -EINPROGRESS;
}

static int op_stand(struct machine *k, uint32_t node, struct election *e,
		    const struct entry_op *op, struct machine_answer *answer)
{
	struct candidate *there = find_stand(k, node, op->token);

	if (there != NULL)
		return there->of == e ? standing(there, answer) : -EINVAL;
	if (op->note_len > RING_VALUE_MAX)
		return -EFBIG;
	if (!is_value(op))
		return -EINVAL;
	if (node_at(k, node)->pub.is_draining)
		return -EROFS;
	if (op->type == RING_TRY && e->pub.n_leaders >= e->pub.n_seats)
		return -EWOULDBLOCK;
	if (!has_room(k, op, k->elections->candidate_shares,
		      HASH_COUNT(k->elections->candidates),
		      RING_CANDIDATES_MAX))
		return -ENOSPC;
	struct ring_candidate *c = candidate_add(
		k, e, op->token, node_at(k, node)->pub.boot, node);

	candidate_charge(k, slot(c), payer_of(k, op));
	c->place = ++k->token;
	c->since_us = k->wall_us;
	set_value(c, op->note, op->note_len);
	sum_candidate(k, slot(c));
	if (e->pub.n_leaders < e->pub.n_seats)
		fill_seats(k, e);
	else
		tell(k, e, c, RING_ELECTION_CHANGED);
	return standing(slot(c), answer);
}

static int op_value(struct machine *k, struct candidate *c,
		    const struct entry_op *op)
{
	if (op->note_len > RING_VALUE_MAX)
		return -EFBIG;
	if (!is_value(op))
		return -EINVAL;
	set_value(&c->pub, op->note, op->note_len);
	sum_candidate(k, c);
	tell(k, c->of, &c->pub, RING_ELECTION_CHANGED);
	return 0;
}

static int op_remove(struct machine *k, struct election *e)
{
	if (e->pub.candidates != NULL)
		return -EBUSY;
	end_election(k, e, RING_ELECTION_REMOVED);
	return 0;
}

static int run(struct machine *k, uint32_t node, const struct entry_op *op,
	       struct machine_answer *answer)
{
	struct election *e = find(k, op->id);
	struct candidate *c;

	if (op->type == RING_ELECT)
		return op_elect(k, op, answer);
	if (e == NULL)
		return -ENOENT;
	switch (op->type) {
	case RING_SET_TTL:
	case RING_SET_SEATS:
		return op_rule(k, e, op);
	case RING_SET_SERVICE:
		return op_service(k, e, op);
	case RING_STAND:
	case RING_TRY:
		return op_stand(k, node, e, op, answer);
	case RING_REMOVE:
		return op_remove(k, e);
	default:
		c = find_stand(k, node, op->token);
	}
	if (c == NULL || c->of != e)
		return -ENOENT;
	if (op->type == RING_VALUE)
		return op_value(k, c, op);
	if (c->pub.term != 0)
		count_term(k, c, &op->args);
	candidate_remove(k, c);
	return 0;
}

void election_op(struct machine *k, uint32_t node, const struct entry_op *op,
		 struct machine_answer *answer)
{
	*answer = (struct machine_answer){0};
	answer->rc = run(k, node, op, answer);
}

void election_on_life(struct machine *k, uint32_t node)
{
	struct candidate *c, *next;

	HASH_ITER (hh, k->elections->candidates, c, next)
		if (c->pub.node == node && c->pub.term == 0)
			candidate_remove(k, c);
}

void election_expire(struct machine *k, const struct item *item)
{
	struct election *e = find(k, item->election);
	struct ring_candidate *c = e != NULL ? e->pub.candidates : NULL;

	while (c != NULL && c->term != 0 && c->term != item->term)
		c = c->next;
	if (c == NULL || c->term == 0)
		return;
	const struct ring_node *n = &node_at(k, c->node)->pub;

	if (n->up && n->boot == c->boot)
		return;
	count_term(k, slot(c), NULL);
	candidate_remove(k, slot(c));
}

/* ---- Reading ---- */

const struct ring_election *machine_election(const struct machine *k,
					     const char *name, size_t len)
{
	struct election *e;

	HASH_FIND(by_name, k->elections->by_name, name, len, e);
	return e != NULL ? &e->pub : NULL;
}

const struct ring_election *machine_election_id(const struct machine *k,
						uint64_t id)
{
	const struct election *e = find(k, id);

	return e != NULL ? &e->pub : NULL;
}

const struct ring_election *machine_next_election(const struct machine *k,
						  const struct ring_election *e)
{
	const struct election *next =
		e == NULL ? k->elections->by_id
			  : ((const struct election *)e)->by_id.next;

	return next != NULL ? &next->pub : NULL;
}

const struct ring_candidate *machine_candidate(const struct machine *k,
					       uint32_t node, uint64_t number,
					       const struct ring_election **of)
{
	const struct candidate *c = find_stand(k, node, number);

	if (c == NULL)
		return NULL;
	*of = &c->of->pub;
	return &c->pub;
}

bool machine_has_candidates(const struct machine *k, uint32_t node)
{
	const struct node *n = node_at(k, node);

	return n != NULL && n->n_candidates > 0;
}

uint64_t election_sum(const struct machine *k)
{
	return k->elections->sum;
}

/* ---- To and from the store ---- */

/* n u32 | elections, each followed by n_candidates u32 | candidates
 *
 * The elections are in the order of their last use. */
void election_put(struct buf *b, const struct machine *k)
{
	const struct ring_candidate *c;

	buf_u32(b, HASH_CNT(by_id, k->elections->by_id));
	for (const struct election *e = k->elections->by_use; e != NULL;
	     e = e->next) {
		put_election(b, &e->pub);
		buf_u32(b, e->pub.n_candidates);
		DL_FOREACH(e->pub.candidates, c)
		put_candidate(b, c);
	}
}

static bool get_candidate(struct bytes_in *r, struct machine *k,
			  struct election *e)
{
	uint64_t place = bytes_u64(r), number = bytes_u64(r);
	uint64_t boot = bytes_u64(r);
	uint32_t node = bytes_u32(r);
	uint64_t term = bytes_u64(r), since_us = bytes_u64(r);
	uint32_t len = bytes_u16(r);
	uint32_t payer = get_payer(r, &len);
	const void *value = bytes_take(r, len);

	if (r->bad || node_at(k, node) == NULL || place == 0 ||
	    place > k->token || term > k->token || len > RING_VALUE_MAX ||
	    (term != 0 &&
	     (e->waits != NULL || e->pub.n_leaders == e->pub.n_seats)))
		return false;
	struct ring_candidate *c = candidate_add(k, e, number, boot, node);

	candidate_charge(k, slot(c), payer);
	c->place = place;
	c->term = term;
	c->since_us = since_us;
	set_value(c, value, len);
	if (term != 0) {
		e->waits = NULL;
		e->pub.n_leaders++;
	}
	sum_candidate(k, slot(c));
	return true;
}

static bool get_election(struct bytes_in *r, struct machine *k)
{
	uint64_t id = bytes_u64(r);
	uint32_t ttl_ms = bytes_u32(r), n_seats = bytes_u32(r);
	uint32_t payer = get_payer(r, &n_seats);
	size_t len = bytes_u8(r);
	const char *name = (const char *)bytes_take(r, len);
	struct ring_failures failures = get_failures(r, &n_seats);
	uint32_t n = bytes_u32(r);
	bool has_ttl = (n_seats & HAS_TTL) != 0 || ttl_ms != RING_TTL_MS;
	bool is_service = (n_seats & IS_SERVICE) != 0;

	n_seats &= ~(HAS_TTL | IS_SERVICE);
	if (r->bad || name_check(name, len) != 0 || id == 0 || id > k->token ||
	    find(k, id) != NULL || machine_election(k, name, len) != NULL ||
	    n_seats == 0)
		return false;
	struct election *e = add_election(k, id, name, len, payer);

	e->pub.ttl_ms = ttl_ms;
	e->pub.has_ttl = has_ttl;
	e->pub.is_service = is_service;
	e->pub.n_seats = n_seats;
	e->pub.failures = failures;
	sum_election(k, e);
	for (uint32_t i = 0; i < n; i++)
		if (!get_candidate(r, k, e))
			return false;
	return true;
}

int election_get(struct bytes_in *r, struct machine *k)
{
	uint32_t n = bytes_u32(r);

	for (uint32_t i = 0; i < n; i++)
		if (!get_election(r, k))
			return -EBADMSG;
	return r->bad ? -EBADMSG : 0;
}

/* ---- Life ---- */

void election_init(struct machine *k)
{
	k->elections = xcalloc(1, sizeof(*k->elections));
}

void election_finish(struct machine *k)
{
	struct candidate *c, *next_c;
	struct election *e, *next_e;

	HASH_ITER (hh, k->elections->candidates, c, next_c)
		candidate_free(k, c);
	HASH_ITER (by_id, k->elections->by_id, e, next_e) {
		HASH_DELETE(by_id, k->elections->by_id, e);
		HASH_DELETE(by_name, k->elections->by_name, e);
		free(e);
	}
	HASH_FREE_ALL(k->elections->election_shares);
	free(k->elections);
}
