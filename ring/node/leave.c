/* SPDX-License-Identifier: MIT */
/* Leaving the cluster, so that the others can decide without this node (holes
 * 28).
 *
 *   leaves   The node claims nothing, owns nothing, and works on what it holds.
 *            It sends LEAVE to the leader, or to a member that passes it on,
 *            again and again. The leader takes its vote away
 *   stops    FAREWELL came: by a committed configuration, the node no longer
 *            votes. If workers have keys here, it gives them time to end
 *   gives    It hides what it holds, and from now on this life must end: LEAVE
 *            says so, and the leader proposes its down
 *   left     FAREWELL says that its life is over, too. The process may end
 *
 * Other cases:
 *   taken back before it gives: nothing has happened, and the leader is told
 *   taken back later: the down may be under way, and heirs would show what this
 *            node shows (holes 4). So this life ends all the same. When that is
 *            applied here, the next life begins, without the keys
 *   the last node that could vote: it leaves alone, since no other node has the
 *            keys. So it stays if there are keys, or other nodes that would
 *            miss the log
 *   forced:  the last node leaves all the same. A node that gets no FAREWELL in
 *            time goes without it, voter or not. The others may still count on
 *            its vote, or no longer: its state must never be used again
 *
 * A lost message is sent again, to the node that leads by then. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "ring/ring_impl.h"

#define FORCE_MS 5000 /* how long a forced leave waits for FAREWELL */
#define N_STAYS	 3    /* how often the leader is told; it also forgets */

/* ---- The last node ---- */

/* Does another node in reach have a server? A joining node has one before the
 * log knows the node. */
static bool has_successor(const struct ring *r)
{
	for (size_t i = 0; i < r->log.n_servers; i++) {
		const struct gossip_id *id = &r->log.servers[i].node;
		const struct member *m = member_find(r, id);

		if (!ring_is_self(r, id) &&
		    (m == NULL || m->state <= MEMBER_SUSPECT))
			return true;
	}
	return false;
}

/* Count the nodes that would miss the log and cannot take over. -1: some node
 * may take over. */
static int n_behind(const struct ring *r)
{
	const struct ring_node *node = NULL;
	int n = 0;

	if (has_successor(r))
		return -1;
	while ((node = machine_next_node(r->keys, node)) != NULL) {
		const struct member *m = member_find(r, &node->id);

		if (m == NULL || ring_is_self(r, &node->id))
			continue;
		if (m->state <= MEMBER_SUSPECT && !node->is_client)
			return -1;
		n += m->state <= MEMBER_DEAD;
	}
	return n;
}

static bool is_last(const struct ring *r)
{
	return r->log.status.is_leader && r->log.is_alone &&
	       !r->log.status.is_changing && n_behind(r) >= 0;
}

/* Check what would be lost if the last node left, and set why. False: it may
 * leave. */
static bool would_lose(struct ring *r)
{
	int n = n_behind(r);
	size_t n_keys = machine_n_unfinished(r->keys);

	if (n_keys > 0)
		snprintf(r->leave.why, sizeof(r->leave.why),
			 "no other node could take over the %zu unfinished "
			 "key%s",
			 n_keys, n_keys == 1 ? "" : "s");
	else if (n > 0)
		snprintf(r->leave.why, sizeof(r->leave.why),
			 "%d node%s would remain in the cluster, but cannot "
			 "take over; forget %s first",
			 n, n == 1 ? "" : "s", n == 1 ? "it" : "them");
	return n_keys > 0 || n > 0;
}

/* ---- Phases ---- */

/* Hide what this node holds, before the leader is told (holes 4). */
static void give(struct ring *r)
{
	if (r->leave.is_given)
		return;
	r->leave.is_given = true;
	r->leave.epoch = r->life.is_up ? r->life.epoch : 0;
	r->leave.at_ms = 0;
	view_show(r, false);
	out_status(r);
}

static void set_left(struct ring *r)
{
	if (r->leave.has_left)
		return;
	r->leave.has_left = true;
	out_status(r);
}

/* Heirs begin to work on the keys as soon as this node gives them. So the
 * workers here must end first; if they do not in time, it gives them all the
 * same. */
static bool must_wait(struct ring *r)
{
	struct leave *l = &r->leave;

	if (l->is_given || r->config.has_workers == NULL ||
	    !r->config.has_workers(r->config.data))
		return false;
	if (l->work_until_ms == 0)
		l->work_until_ms = r->now_ms + RING_WORK_MS;
	r->life.is_stopping = true;
	return r->now_ms < l->work_until_ms;
}

static void on_voteless(struct ring *r, bool is_over)
{
	if (!is_over && must_wait(r))
		return;
	give(r);
	if (is_over && r->leave.is_leaving)
		set_left(r);
}

/* The life that was given up is over. This node may never learn that from the
 * log, which is not sent to a node that has left. When it says that it stays,
 * it is added again. */
static void come_back(struct ring *r)
{
	r->leave.is_over = true;
	r->leave.n_stays = N_STAYS;
	r->leave.at_ms = 0;
}

/* Pass a farewell on to the node that it is meant for. */
static void pass_farewell(struct ring *r, struct message_farewell f)
{
	const struct gossip_id to = f.to;
	struct buf b = {0};

	f.to = (struct gossip_id){{0}};
	message_put_farewell(&b, &f);
	ring_send(r, &to, &b);
	free(b.base);
}

void leave_on_farewell(struct ring *r, struct bytes_in *body)
{
	struct message_farewell f;

	if (message_get_farewell(body, &f) != 0)
		return;
	if (!gossip_id_is_zero(&f.to))
		pass_farewell(r, f);
	else if (f.number != r->leave.number)
		return;
	else if (r->leave.is_leaving)
		on_voteless(r, f.is_over);
	else if (r->leave.is_given && f.is_over && !r->leave.is_over)
		come_back(r);
}

/* Does what was applied here show that the life given up is over? */
static void check_life(struct ring *r)
{
	struct leave *l = &r->leave;

	if (l->is_leaving || !l->is_given ||
	    (r->life.is_up && r->life.epoch == l->epoch))
		return;
	l->is_given = false;
	come_back(r);
}

static void stay(struct ring *r)
{
	r->leave.is_leaving = r->leave.is_forced = false;
	r->life.is_stopping = false;
	r->leave.work_until_ms = 0;
	r->leave.n_stays = r->leave.is_given ? 0 : N_STAYS;
	r->leave.at_ms = 0;
	out_status(r);
}

static void leave_last(struct ring *r)
{
	if (r->leave.is_forced || r->leave.is_given || !would_lose(r)) {
		on_voteless(r, !r->life.is_up);
		return;
	}
	ring_say(r, 4, "this node does not leave: %s", r->leave.why);
	stay(r);
}

static void go_unconfirmed(struct ring *r)
{
	ring_say(r, 4,
		 "this node leaves, although no majority of the voters has "
		 "confirmed it; its state must not be used again");
	r->leave.is_unconfirmed = true;
	give(r);
	set_left(r);
}

/* ---- Telling the leader ---- */

static bool must_end(const struct ring *r)
{
	return r->leave.is_given && !r->leave.is_over;
}

static bool must_say(const struct ring *r)
{
	return (r->leave.is_leaving || must_end(r) || r->leave.n_stays > 0) &&
	       !r->leave.has_left;
}

static void pass(struct ring *r, const struct gossip_id *to,
		 const struct message_leave *l)
{
	struct buf b = {0};

	message_put_leave(&b, l);
	ring_send(r, to, &b);
	free(b.base);
}

/* As the leader, take the wish of a node to leave, which by has sent; both may
 * be this node. */
static void take(struct ring *r, const struct message_leave *l,
		 const struct gossip_id *by)
{
	struct machine_origin o = {
		.id = l->node, .boot = l->boot, .epoch = l->epoch};

	voters_on_leaving(r, l, by);
	if (l->wish == MESSAGE_GIVES)
		lives_on_leaving(r, &o);
}

/* Tell the leader directly and through another member in turn, because this
 * node may be cut off from the leader alone. */
static void say(struct ring *r)
{
	const struct group_status *s = &r->log.status;
	struct message_leave l = {.node = r->config.id,
				  .number = r->leave.number,
				  .boot = r->config.boot,
				  .epoch = r->life.epoch,
				  .wish = must_end(r) ? MESSAGE_GIVES
					  : r->leave.is_leaving
						  ? MESSAGE_LEAVES
						  : MESSAGE_STAYS};
	const struct member *m;

	r->leave.at_ms = r->now_ms + REPEAT_MS;
	r->leave.is_passed = !r->leave.is_passed;
	if (s->is_leader)
		take(r, &l, &l.node);
	else if (!r->leave.is_passed && ring_other_leader(r) != NULL)
		pass(r, &s->leader, &l);
	else if ((m = member_next_alive(r)) != NULL)
		pass(r, &m->id, &l);
	else
		return;
	r->leave.n_stays -= r->leave.n_stays > 0;
}

/* Handle a LEAVE. A member that does not lead passes it on, once. */
void leave_on_leave(struct ring *r, struct bytes_in *body,
		    const struct gossip_id *from)
{
	const struct group_status *s = &r->log.status;
	struct message_leave l;

	if (message_get_leave(body, &l) != 0 || ring_is_self(r, &l.node) ||
	    (l.hops == 0 && !gossip_id_equal(&l.node, from)))
		return;
	if (s->is_leader) {
		take(r, &l, from);
	} else if (l.hops == 0 && s->has_leader &&
		   !ring_is_self(r, &s->leader)) {
		l.hops = 1;
		pass(r, &s->leader, &l);
	}
}

/* ---- Running ---- */

void leave_run(struct ring *r)
{
	check_life(r);
	if (r->leave.is_leaving && !r->leave.has_left && is_last(r))
		leave_last(r);
	if (r->leave.is_leaving && r->leave.is_forced && !r->leave.has_left &&
	    r->now_ms >= r->leave.since_ms + FORCE_MS &&
	    r->now_ms >= r->leave.work_until_ms + FORCE_MS)
		go_unconfirmed(r);
	if (must_say(r) && r->now_ms >= r->leave.at_ms)
		say(r);
}

uint64_t leave_next_ms(const struct ring *r)
{
	return must_say(r) ? r->leave.at_ms : UINT64_MAX;
}

/* ---- Starting and stopping ---- */

int leave_begin(struct ring *r, bool force)
{
	struct leave *l = &r->leave;

	if (l->has_left)
		return 0;
	if (!force && !l->is_given && is_last(r) && would_lose(r))
		return -EBUSY;
	if (force && !l->is_forced)
		l->since_ms = r->now_ms;
	l->is_forced |= force;
	if (l->is_leaving)
		return 0;
	l->is_leaving = true;
	l->is_over = false;
	l->why[0] = '\0';
	l->number = r->now_ms;
	l->is_passed = true; /* so that the first message is not */
	l->at_ms = 0;
	out_status(r);
	return 0;
}

int leave_end(struct ring *r)
{
	if (r->leave.has_left)
		return -EBUSY;
	r->leave.why[0] = '\0';
	if (r->leave.is_leaving)
		stay(r);
	return 0;
}
