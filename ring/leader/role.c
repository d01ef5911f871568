/* SPDX-License-Identifier: MIT */
#include "ring/leader/role.h"

#include <assert.h>
#include <string.h>

#include "gossip/base/util.h"

/* A restarted daemon is back within DEAD_MS, and keeps its vote. Until a dead
 * voter is replaced, the cluster bears one failure less. If the dead voter
 * comes back after that, only time was lost: it becomes a standby, and has the
 * log already. A node that joins and dies at once, again and again, never lives
 * for SETTLE_MS. */
#define CONTACT_MS 500	    /* heard so recently: in contact */
#define CLOSE	   1000	    /* entries behind the last: caught up */
#define SETTLE_MS  5000	    /* a node is alive so long before it votes */
#define HASTE_MS   1000	    /* the same, if fewer than three vote */
#define SOON_MS	   10	    /* between checks while a new standby catches up */
#define DEAD_MS	   10000    /* then a dead voter is replaced */
#define STORED_MS  2000	    /* then a standby must store another entry */
#define FORGET_MS  86400000 /* then a dead voter is removed */
#define PACE_MS	   5000	    /* between changes that are not urgent */
#define RETRY_MS   10000    /* until a failed change is tried again */
#define LEAVE_MS   2000	    /* a leaving voter waits for a replacement */
#define RECHECK_MS 1000	    /* the rules are checked at least so often */

/* The view, and what was counted in it. */
struct count {
	const struct role_view *view;
	uint64_t now_ms, again_ms;
	size_t n_voters;
	size_t n_staying;	      /* voters that were not asked to go */
	size_t n_contact;	      /* voters in contact */
	size_t n_keepers;	      /* voters that may keep their vote */
	size_t n_known;		      /* nodes that could vote */
	size_t n_faulty;	      /* voters that are not known to work */
	size_t n_elastic, n_retiring; /* voters */
	bool is_urgent;		      /* a retiring voter is waiting to stop */
	bool has_superseded;	      /* among the servers */
	struct zones live;   /* nodes that vote, or could replace a voter */
	struct zones useful; /* the servers among them */
	struct zones voting; /* the voters among them */
	unsigned target;
	const struct role_node *self;
};

/* ---- Time: a condition that is not met yet is checked again ---- */

static bool is_ripe(struct count *c, uint64_t at_ms)
{
	if (c->now_ms >= at_ms)
		return true;
	if (at_ms < c->again_ms)
		c->again_ms = at_ms;
	return false;
}

static bool may_try(struct count *c, const struct role_node *n)
{
	return n->failed_ms == 0 || is_ripe(c, n->failed_ms + RETRY_MS);
}

static bool is_paced(struct count *c)
{
	return c->view->changed_ms == 0 ||
	       is_ripe(c, c->view->changed_ms + PACE_MS);
}

/* ---- Counting ---- */

/* Has raft heard the node lately, and does SWIM not know that it died since? A
 * stalled node may answer, but does not help to commit anything. */
static bool in_contact(const struct count *c, const struct role_node *n)
{
	if (n->is_self)
		return true;
	return n->state != ROLE_DEAD && n->state != ROLE_GONE &&
	       !n->is_stalled && n->heard_ms != 0 &&
	       c->now_ms - n->heard_ms <= CONTACT_MS;
}

static size_t count_staying(const struct role_view *view)
{
	size_t n = 0;

	for (const struct role_node *m = view->nodes; m < view->nodes + view->n;
	     m++)
		n += m->role == RING_ROLE_VOTER && !m->is_client &&
		     m->state != ROLE_LEAVING && m->state != ROLE_GONE;
	return n;
}

/* Is the node gone for good, or dead for so long that it counts as gone? One of the
 * last three voters never does, because its vote helps again when it returns. */
static bool is_over(struct count *c, const struct role_node *n)
{
	if (n->is_self)
		return false;
	if (n->state != ROLE_DEAD)
		return n->state == ROLE_GONE;
	return (n->role != RING_ROLE_VOTER || c->n_staying > 3) &&
	       is_ripe(c, n->since_ms + FORGET_MS);
}

static bool can_vote(struct count *c, const struct role_node *n)
{
	return !n->is_client && n->state != ROLE_LEAVING && !is_over(c, n);
}

/* Must the node be replaced as a server, even if it answers? */
static bool is_unfit(const struct role_node *n)
{
	return n->is_stalled || n->is_superseded;
}

/* Is the node unfit, or has it been dead for so long that another one should
 * replace it? What raft has heard since then counts, too. A retiring voter cannot
 * wait so long. */
static bool is_missed(struct count *c, const struct role_node *n)
{
	return is_unfit(n) ||
	       (n->state == ROLE_DEAD && !n->is_self &&
		(c->is_urgent ||
		 is_ripe(c, most(n->since_ms, n->heard_ms) + DEAD_MS)));
}

/* Is there a reason to wait for this node, which does not vote? */
static bool is_promising(const struct role_node *n)
{
	return n->state != ROLE_DEAD && !is_unfit(n) && !n->voting.is_retiring;
}

/* Does the node vote, or is it ready to? A dead standby is not waited for. */
static bool is_live(struct count *c, const struct role_node *n)
{
	if (n->voting.is_retiring || !can_vote(c, n))
		return false;
	return n->role == RING_ROLE_VOTER ? !is_missed(c, n) : is_promising(n);
}

static bool is_retiring_voter(const struct role_node *n)
{
	return n->role == RING_ROLE_VOTER && n->voting.is_retiring;
}

static void count_zones(struct count *c)
{
	c->live = c->view->others;
	for (size_t i = 0; i < c->view->n; i++) {
		const struct role_node *n = &c->view->nodes[i];

		if (!is_live(c, n))
			continue;
		zones_add(&c->live, n->voting.zone);
		if (n->role != RING_ROLE_NONE)
			zones_add(&c->useful, n->voting.zone);
		if (n->role == RING_ROLE_VOTER)
			zones_add(&c->voting, n->voting.zone);
	}
}

/* Should only three nodes vote, even if five are known? */
static bool prefers_three(const struct count *c)
{
	return (c->n_retiring > 0 && c->live.n_nodes < 5) ||
	       (c->n_elastic == c->n_voters && c->live.n_nodes <= 3) ||
	       zones_prefer_three(&c->live);
}

static struct count counted(const struct role_view *view, uint64_t now_ms)
{
	struct count c = {.view = view,
			  .now_ms = now_ms,
			  .again_ms = UINT64_MAX,
			  .n_staying = count_staying(view)};

	for (size_t i = 0; i < view->n; i++) {
		const struct role_node *n = &view->nodes[i];
		bool votes = n->role == RING_ROLE_VOTER;

		if (n->is_self)
			c.self = n;
		c.n_voters += votes;
		c.n_contact += votes && in_contact(&c, n);
		c.n_known += can_vote(&c, n);
		c.n_keepers += votes && can_vote(&c, n);
		c.n_elastic += votes && n->voting.is_elastic;
		c.n_retiring += is_retiring_voter(n);
		c.is_urgent |= is_retiring_voter(n) && in_contact(&c, n);
		c.n_faulty += votes && (n->state == ROLE_SUSPECT ||
					n->state == ROLE_DEAD || is_unfit(n));
		c.has_superseded |=
			n->is_superseded && n->role != RING_ROLE_NONE;
	}
	count_zones(&c);
	c.target = role_target(c.n_known);
	if (c.target > 3 && prefers_three(&c))
		c.target = 3;
	return c;
}

static bool is_majority(size_t n, size_t of)
{
	return 2 * n > of;
}

/* Would the other voters have a majority in contact without this one? */
static bool can_spare(const struct count *c, const struct role_node *n)
{
	size_t contact = c->n_contact - (in_contact(c, n) ? 1 : 0);

	return c->n_voters > 1 && is_majority(contact, c->n_voters - 1);
}

/* ---- Choosing ---- */

static struct role_change change(const struct count *c, enum role_step step,
				 const struct role_node *n)
{
	return (struct role_change){.step = step,
				    .node = (size_t)(n - c->view->nodes)};
}

static struct role_change nothing(const struct count *c)
{
	return (struct role_change){ROLE_NOTHING, 0, c->again_ms};
}

/* Is a the better voter? It is if z has fewer nodes in its zone, or else if it has
 * less weight, or else the lower id. */
static bool is_better(const struct zones *z, const struct role_node *a,
		      const struct role_node *b)
{
	size_t n_a = zones_count(z, a->voting.zone);
	size_t n_b = zones_count(z, b->voting.zone);

	if (n_a != n_b)
		return n_a < n_b;
	if (a->weight != b->weight)
		return a->weight < b->weight;
	return memcmp(&a->id, &b->id, sizeof(a->id)) < 0;
}

/* Count the nodes that may become voters sooner or later. */
static size_t n_hopeful(struct count *c)
{
	size_t n = 0;

	for (size_t i = 0; i < c->view->n; i++) {
		const struct role_node *m = &c->view->nodes[i];

		n += m->role != RING_ROLE_VOTER && can_vote(c, m) &&
		     is_promising(m);
	}
	return n;
}

/* Get the best standby that is ready to vote, or NULL. *n_ready: how many
 * are. */
static const struct role_node *candidate(struct count *c, uint64_t settle_ms,
					 size_t *n_ready)
{
	const struct role_node *best = NULL;

	*n_ready = 0;
	for (size_t i = 0; i < c->view->n; i++) {
		const struct role_node *n = &c->view->nodes[i];

		if (n->role != RING_ROLE_STANDBY || n->state != ROLE_ALIVE ||
		    !is_live(c, n) || !in_contact(c, n) ||
		    n->match + CLOSE < c->view->last ||
		    !is_ripe(c, n->since_ms + settle_ms) || !may_try(c, n))
			continue;
		++*n_ready;
		if (best == NULL || is_better(&c->voting, n, best))
			best = n;
	}
	return best;
}

static struct role_change transfer(struct count *c)
{
	const struct role_node *best = NULL;

	for (size_t i = 0; i < c->view->n; i++) {
		const struct role_node *n = &c->view->nodes[i];

		if (n->role != RING_ROLE_VOTER || n->is_self ||
		    n->state != ROLE_ALIVE || !is_live(c, n) ||
		    !in_contact(c, n) || !may_try(c, n))
			continue;
		if (best == NULL || n->match > best->match)
			best = n;
	}
	return best ? change(c, ROLE_TRANSFER, best) : nothing(c);
}

/* ---- The rules, by urgency; after ROLE_NOTHING the next one is asked ---- */

static struct role_change hand_over(struct count *c)
{
	return can_vote(c, c->self) ? nothing(c) : transfer(c);
}

/* Demote a voter that leaves, or that became a client, once it has been
 * replaced, cannot be replaced, or has waited long enough. */
static struct role_change let_leave(struct count *c)
{
	for (size_t i = 0; i < c->view->n; i++) {
		const struct role_node *n = &c->view->nodes[i];
		bool leaves = n->state == ROLE_LEAVING;
		size_t n_ready;

		if (n->is_self || n->role == RING_ROLE_NONE || !may_try(c, n))
			continue;
		if (leaves && n->role != RING_ROLE_VOTER)
			return change(c, ROLE_REMOVE, n);
		if (n->role != RING_ROLE_VOTER || (!leaves && !n->is_client) ||
		    is_over(c, n) || !can_spare(c, n))
			continue;
		if (c->n_keepers < c->target && c->n_voters <= c->target &&
		    n_hopeful(c) > 0) {
			const struct role_node *heir =
				candidate(c, 0, &n_ready);

			if (heir != NULL)
				return change(c, ROLE_TO_VOTER, heir);
			if (!is_ripe(c, n->since_ms + LEAVE_MS))
				continue;
		}
		return change(c, ROLE_TO_STANDBY, n);
	}
	return nothing(c);
}

static struct role_change forget(struct count *c)
{
	for (size_t i = 0; i < c->view->n; i++) {
		const struct role_node *n = &c->view->nodes[i];

		if (n->role == RING_ROLE_NONE || !is_over(c, n) ||
		    !may_try(c, n))
			continue;
		if (n->role != RING_ROLE_VOTER || can_spare(c, n))
			return change(c, ROLE_REMOVE, n);
	}
	return nothing(c);
}

/* Is a server missing, or would this node spread the servers more evenly? */
static bool is_needed(const struct count *c, const struct role_node *n)
{
	return c->useful.n_nodes < c->target ||
	       (c->useful.n_nodes == c->target &&
		zones_is_underused(&c->useful, n->voting.zone));
}

/* Add servers only while some are missing. All other nodes read the log from
 * each other, and cost the leader nothing. */
static struct role_change let_in(struct count *c)
{
	for (size_t i = 0; i < c->view->n; i++) {
		const struct role_node *n = &c->view->nodes[i];

		if (n->state != ROLE_ALIVE || n->is_client ||
		    !is_promising(n) || !may_try(c, n))
			continue;
		if (n->role == RING_ROLE_NONE && is_needed(c, n))
			return change(c, ROLE_ADD, n);
		if (n->role == RING_ROLE_SPARE)
			return change(c, ROLE_TO_STANDBY, n);
	}
	return nothing(c);
}

/* A retiring standby stays while it runs, so that it learns of its demotion. */
static bool is_useless(struct count *c, const struct role_node *n)
{
	return n->is_client || is_unfit(n) ||
	       (n->state == ROLE_DEAD &&
		(n->voting.is_retiring || is_ripe(c, n->since_ms + DEAD_MS)));
}

/* Remove a standby that is useless, or not needed. */
static struct role_change let_go(struct count *c)
{
	const struct role_node *worst = NULL;

	for (size_t i = 0; i < c->view->n; i++) {
		const struct role_node *n = &c->view->nodes[i];

		if (n->role == RING_ROLE_NONE || n->role == RING_ROLE_VOTER ||
		    n->is_self)
			continue;
		if (is_useless(c, n) && may_try(c, n))
			return change(c, ROLE_REMOVE, n);
		if (is_live(c, n) &&
		    !zones_is_underused(&c->voting, n->voting.zone) &&
		    (worst == NULL || is_better(&c->useful, worst, n)))
			worst = n;
	}
	/* The next worst may have just been added, and would be added again. */
	return worst != NULL && c->useful.n_nodes > c->target &&
			       may_try(c, worst)
		       ? change(c, ROLE_REMOVE, worst)
		       : nothing(c);
}

/* Check again soon after a change, because a new standby catches up without an
 * event. */
static void watch_standbys(struct count *c)
{
	if (c->now_ms < c->view->changed_ms + HASTE_MS)
		(void)is_ripe(c, c->now_ms + SOON_MS);
}

/* Get how long a standby must have been alive. The risk is to be left with two
 * voters, one of which dies; so there is no wait if three can vote at once. */
static uint64_t settle_ms(struct count *c)
{
	size_t n_ready = 0;

	if (!can_vote(c, c->self) || c->is_urgent)
		return 0; /* a voter waits for a node to hand over to */
	if (c->has_superseded) {
		watch_standbys(c);
		return 0;
	}
	if (c->n_keepers >= 3)
		return SETTLE_MS;
	candidate(c, 0, &n_ready);
	if (c->n_keepers + n_ready >= 3)
		return 0;
	if (c->target >= 3)
		watch_standbys(c);
	return HASTE_MS;
}

static bool has_just_stored(const struct count *c, const struct role_node *n)
{
	return n->stored_ms != 0 && c->now_ms - n->stored_ms <= STORED_MS;
}

/* Demote a dead or unfit voter when a standby is ready to replace it. If the
 * number of voters is even, demote it in any case: one voter less bears as many
 * failures. */
static struct role_change replace_missed(struct count *c)
{
	for (size_t i = 0; i < c->view->n; i++) {
		const struct role_node *n = &c->view->nodes[i];
		size_t n_ready;

		if (n->role != RING_ROLE_VOTER || !may_try(c, n) ||
		    !can_spare(c, n) || !is_missed(c, n))
			continue;
		if (c->n_keepers > c->target || c->n_voters % 2 == 0)
			return change(c, ROLE_TO_SPARE, n);
		const struct role_node *heir =
			candidate(c, settle_ms(c), &n_ready);

		if (heir != NULL)
			return has_just_stored(c, heir)
				       ? change(c, ROLE_TO_SPARE, n)
				       : change(c, ROLE_PROBE, heir);
	}
	return nothing(c);
}

/* Demote a retiring voter. The leader goes last, because a new leader has to wait
 * for the standbys to offer themselves again. */
static struct role_change demote_retiring(struct count *c)
{
	for (size_t i = 0; i < c->view->n; i++) {
		const struct role_node *n = &c->view->nodes[i];

		if (is_retiring_voter(n) && !n->is_self && can_spare(c, n) &&
		    may_try(c, n))
			return change(c, ROLE_TO_STANDBY, n);
	}
	return c->self->voting.is_retiring ? transfer(c) : nothing(c);
}

static struct role_change replace_retiring(struct count *c)
{
	size_t n_ready;

	if (c->n_retiring == 0 || c->live.n_nodes == 0)
		return nothing(c);
	if (c->is_urgent)
		(void)is_ripe(c, c->now_ms + SOON_MS);
	if (c->n_keepers > c->target)
		return demote_retiring(c);
	const struct role_node *heir = candidate(c, settle_ms(c), &n_ready);

	return heir != NULL ? change(c, ROLE_TO_VOTER, heir) : nothing(c);
}

static struct role_change promote(struct count *c)
{
	const struct role_node *best;
	size_t n_ready;

	if (c->n_keepers >= c->target || c->n_voters > c->target)
		return nothing(c);
	best = candidate(c, settle_ms(c), &n_ready);
	if (best == NULL || !is_majority(c->n_contact + 1, c->n_voters + 1))
		return nothing(c);
	if (c->n_keepers == 3 && n_ready < 2)
		return nothing(c);
	if (c->n_keepers == 3 && !is_paced(c))
		return nothing(c);
	return change(c, ROLE_TO_VOTER, best);
}

/* Finish the replacement of a superseded voter before another dead one is demoted.
 * Otherwise five voters would become three. */
static struct role_change fill_vacancy(struct count *c)
{
	return c->has_superseded && c->n_voters % 2 == 0 ? promote(c)
							 : nothing(c);
}

/* Promote a standby whose zone has too few voters. demote() then takes a vote from
 * the zone that has the most. */
static struct role_change spread(struct count *c)
{
	size_t n_ready;

	if (c->n_voters != c->target || c->n_faulty > 0)
		return nothing(c);
	const struct role_node *best = candidate(c, SETTLE_MS, &n_ready);

	return best != NULL && zones_is_underused(&c->voting, best->voting.zone)
		       ? change(c, ROLE_TO_VOTER, best)
		       : nothing(c);
}

/* Demote a voter if there are more than wanted; or if there are four, and no
 * node can become the fifth. */
static struct role_change demote(struct count *c)
{
	const struct role_node *worst = NULL;
	bool is_stuck = c->n_keepers == 4 && n_hopeful(c) == 0;

	if ((c->n_keepers <= c->target && !is_stuck) || c->n_faulty > 0 ||
	    c->n_retiring > 0)
		return nothing(c);
	for (size_t i = 0; i < c->view->n; i++) {
		const struct role_node *n = &c->view->nodes[i];

		if (n->role != RING_ROLE_VOTER || n->is_self ||
		    !can_spare(c, n) || !may_try(c, n))
			continue;
		if (worst == NULL || is_better(&c->voting, worst, n))
			worst = n;
	}
	if (worst == NULL || !is_paced(c))
		return nothing(c);
	return change(c, ROLE_TO_STANDBY, worst);
}

/* ---- Asking ---- */

struct role_change role_next(const struct role_view *view, uint64_t now_ms)
{
	static struct role_change (*const rules[])(struct count * c) = {
		hand_over,	let_leave,	  forget,  let_in, fill_vacancy,
		replace_missed, replace_retiring, promote, spread, demote,
		let_go};
	struct count c = counted(view, now_ms);

	assert(c.self != NULL && c.self->role == RING_ROLE_VOTER);
	if (view->is_changing)
		return (struct role_change){ROLE_NOTHING, 0, UINT64_MAX};
	/* Contact is lost without any event: check again after a while. */
	(void)is_ripe(&c, now_ms + RECHECK_MS);
	if (!is_majority(c.n_contact, c.n_voters))
		return nothing(&c);
	for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++) {
		struct role_change next = rules[i](&c);

		if (next.step != ROLE_NOTHING)
			return next;
	}
	return nothing(&c);
}

bool role_lacks(const struct zones *servers, const struct zones *able,
		const char *zone)
{
	size_t target =
		zones_prefer_three(able) ? 3 : role_target(able->n_nodes);

	return servers->n_nodes < target || zones_is_underused(servers, zone);
}

unsigned role_target(size_t n)
{
	static const unsigned targets[] = {0, 1, 2, 3, 3};

	return n < 5 ? targets[n] : 5;
}
