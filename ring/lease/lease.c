/* SPDX-License-Identifier: MIT */
/* The functions of lease.h: each notes the time, records what it is told, and
 * then does whatever is due. */
#include "ring/lease/lease.h"

#include <assert.h>
#include <errno.h>

#include "gossip/base/util.h"
#include "ring/lease/lease_impl.h"

/* ---- Output ---- */

void lease_out_clear(struct lease_out *out)
{
	out->obituary.len = 0;
	out->bytes.len = 0;
	out->n_sends = 0;
	out->n_downs = 0;
	out->is_changed = false;
	out->leader_died = false;
}

void lease_out_finish(struct lease_out *out)
{
	free(out->obituary.base);
	free(out->bytes.base);
	free(out->sends);
	free(out->downs);
	*out = (struct lease_out){0};
}

/* ---- Every call ---- */

/* Callers may have read the clock at different moments of one turn: keep the
 * latest time. */
static void set_time(struct lease *l, uint64_t now_ms)
{
	if (now_ms > l->now_ms)
		l->now_ms = now_ms;
}

static void begin(struct lease *l, uint64_t now_ms, struct lease_out *out)
{
	set_time(l, now_ms);
	l->out = out;
}

/* Handle a message from another node, or from this one. */
static void take(struct lease *l, const struct gossip_id *from,
		 const struct lease_packet *p)
{
	switch (p->kind) {
	case LEASE_RENEWAL:
		if (!lease_is_self(l, from))
			gather_on_child(l, from);
		if (l->raft.is_leader)
			leader_on_renewal(l, from, p);
		else
			gather_on_renewal(l, from, p);
		break;
	case LEASE_GRANT:
		gather_on_grant(l, from, p);
		break;
	case LEASE_CONFIRM:
		hold_on_confirm(l, from, p);
		break;
	case LEASE_CONFIRMED:
		leader_on_confirmed(l, from, p);
		break;
	case LEASE_OBITUARY: /* see obits_take() */
	case LEASE_STOPPED:
	case LEASE_N_KINDS:
		break;
	}
}

/* Handle the messages that this node has sent to itself. */
static void take_own(struct lease *l)
{
	struct buf own = l->own;
	struct bytes_in in = bytes_in_of(own.base, own.len);
	struct lease_packet p;

	l->own = (struct buf){0};
	while (bytes_left(&in) > 0) {
		uint32_t len = bytes_u32(&in);

		if (lease_decode(bytes_take(&in, len), len, &p) == 0)
			take(l, &l->config.id, &p);
	}
	free(own.base);
}

/* Do what is due. A sole voter renews without any other node, and does so
 * before the end of its lease would be reported. */
static void run(struct lease *l)
{
	struct lease_out *out = l->out;

	out->wake_ms = UINT64_MAX;
	if (l->lease_ms == 0)
		return;
	gather_run(l);
	do {
		take_own(l);
		leader_run(l);
	} while (l->own.len > 0);
	hold_run(l);
	obits_run(l);
	out->wake_ms = least(least(gather_next_ms(l), hold_next_ms(l)),
			     least(leader_next_ms(l), obits_next_ms(l)));
}

/* ---- Life ---- */

/* Create the state. A node that needs another route to the leader begins to
 * search far from its own id. */
struct lease *lease_create(const struct lease_config *config)
{
	struct lease *l = xcalloc(1, sizeof(*l));

	l->config = *config;
	l->number = config->boot << 32;
	l->relay = config->id;
	l->relay.b[0] ^= 0x80;
	return l;
}

void lease_destroy(struct lease *l)
{
	if (l == NULL)
		return;
	leader_finish(l);
	gather_finish(l);
	for (size_t i = 0; i < l->n_rows; i++)
		free(l->rows[i]);
	free(l->rows);
	free(l->obits);
	free(l->voters);
	free(l->own.base);
	free(l);
}

/* The lease stays valid in the next process, because both read the same clock.
 * The number of the last renewal is needed because numbers must rise within a
 * life. The newest life tells the next process that the others are no younger:
 * see learned_ms(). */
void lease_save(const struct lease *l, struct buf *out)
{
	buf_put(out, &l->config.life, sizeof(l->config.life));
	buf_u64(out, l->config.boot);
	buf_u64(out, l->number);
	buf_u64(out, l->held.epoch);
	buf_u64(out, l->held.until_ms);
	buf_u64(out, l->held.sent_ms);
	buf_u64(out, l->held.index);
	buf_u64(out, l->granted_ms);
	buf_u64(out, l->log_ms);
	buf_u64(out, l->log_at_ms);
	buf_u64(out, l->log_term);
	buf_u64(out, l->newest.epoch);
	buf_u64(out, l->newest.up_ms);
}

void lease_load(struct lease *l, struct bytes_in *in)
{
	assert(l->n_rows == 0);
	bytes_copy(in, &l->config.life, sizeof(l->config.life));
	l->config.boot = bytes_u64(in);
	l->number = bytes_u64(in);
	l->held.epoch = bytes_u64(in);
	l->held.until_ms = bytes_u64(in);
	l->held.sent_ms = bytes_u64(in);
	l->held.index = bytes_u64(in);
	l->granted_ms = bytes_u64(in);
	l->log_ms = bytes_u64(in);
	l->log_at_ms = bytes_u64(in);
	l->log_term = bytes_u64(in);
	l->newest.epoch = bytes_u64(in);
	l->newest.up_ms = bytes_u64(in);
	l->longer = (struct held){.until_ms = l->held.until_ms,
				  .sent_ms = l->held.sent_ms};
}

void lease_set_duration(struct lease *l, uint32_t lease_ms)
{
	assert(lease_ms > 0 && lease_ms <= LEASE_MS_MAX);
	l->lease_ms = lease_ms;
}

/* ---- Input ---- */

void lease_tick(struct lease *l, uint64_t now_ms, struct lease_out *out)
{
	begin(l, now_ms, out);
	run(l);
}

static void on_own_life(struct lease *l, const struct lease_life *life)
{
	bool is_mine = life->boot == l->config.boot &&
		       lease_same(&life->life, &l->config.life);

	l->epoch = is_mine ? life->epoch : 0;
	l->renew_ms = l->now_ms;
}

/* Return a time by which it was known that a life is up. Lives come up in the
 * order of their epochs. So those that the process before this one knew were up
 * by the time at which it learned of the newest one. */
static uint64_t learned_ms(struct lease *l, uint64_t epoch)
{
	if (epoch > l->newest.epoch) {
		l->newest.epoch = epoch;
		l->newest.up_ms = l->now_ms;
	}
	return l->newest.up_ms;
}

void lease_on_up(struct lease *l, uint64_t now_ms,
		 const struct lease_life *life, struct lease_out *out)
{
	struct row *row;

	assert(life->epoch > 0);
	begin(l, now_ms, out);
	row = lease_row_make(l, &life->id);
	if (!row->is_up || row->life.epoch != life->epoch) {
		assert(life->epoch > row->life.epoch);
		l->is_telling = true;
		l->has_parent = false;
		leader_forget(l, row);
		row->life = *life;
		row->is_up = true;
		row->up_ms = learned_ms(l, life->epoch);
		row->base_ms = row->heard_ms = l->now_ms;
		if (lease_is_self(l, &life->id))
			on_own_life(l, life);
		for (size_t i = 0; i < l->n_obits; i++)
			if (lease_same(&l->obits[i].id, &life->id))
				leader_on_obit(l, &l->obits[i]);
		leader_on_sign(l, row);
	}
	run(l);
}

void lease_on_down(struct lease *l, uint64_t now_ms, const struct gossip_id *id,
		   struct lease_out *out)
{
	struct row *row;

	begin(l, now_ms, out);
	row = lease_row(l, id);
	if (row != NULL && row->is_up) {
		l->is_telling = true;
		l->has_parent = false;
		leader_forget(l, row);
		row->is_up = false;
		if (lease_is_self(l, id))
			l->epoch = 0;
	}
	run(l);
}

void lease_forget(struct lease *l, const struct gossip_id *id, bool is_gone)
{
	struct row *row = lease_row(l, id);

	if (row == NULL)
		return;
	assert(!row->is_up);
	if (is_gone && !row->is_changing && row->n_asked == 0)
		lease_row_drop(l, row);
	else
		row->life = (struct lease_life){.id = *id};
}

void lease_on_swim(struct lease *l, uint64_t now_ms, const struct gossip_id *id,
		   bool is_dead, struct lease_out *out)
{
	struct row *row;

	begin(l, now_ms, out);
	row = lease_row_make(l, id);
	if (row->is_dead != is_dead) {
		row->is_dead = is_dead;
		row->dead_ms = l->now_ms;
		l->has_parent = false;
		leader_on_sign(l, row);
	}
	/* A renewal that was sent before the leader was known is lost. */
	if (!is_dead && l->renewed > l->granted &&
	    lease_same(id, &l->raft.leader))
		l->renew_ms = l->now_ms;
	run(l);
}

static bool has_voters(const struct lease *l, const struct lease_raft *raft)
{
	size_t i = 0;

	while (i < l->n_voters && i < raft->n_voters &&
	       l->voters[i].is.server == raft->voters[i].server &&
	       lease_same(&l->voters[i].is.id, &raft->voters[i].id))
		i++;
	return i == l->n_voters && i == raft->n_voters;
}

/* Voters that stay in the configuration keep the rounds that they have
 * confirmed. */
static void set_voters(struct lease *l, const struct lease_raft *raft)
{
	if (has_voters(l, raft))
		return;
	struct voter *voters = xcalloc(raft->n_voters + 1, sizeof(*voters));

	for (size_t i = 0; i < raft->n_voters; i++) {
		voters[i].is = raft->voters[i];
		for (size_t j = 0; j < l->n_voters; j++)
			if (l->voters[j].is.server == voters[i].is.server &&
			    lease_same(&l->voters[j].is.id, &voters[i].is.id))
				voters[i].round = l->voters[j].round;
	}
	free(l->voters);
	l->voters = voters;
	l->n_voters = raft->n_voters;
}

/* All changes of lives up to raft->applied have been reported: they can be
 * acted upon now. */
static void end_telling(struct lease *l)
{
	if (!l->is_telling)
		return;
	l->is_telling = false;
	l->changed = l->raft.applied;
}

static void take_role(struct lease *l, const struct lease_raft *was)
{
	bool is_same_term = l->raft.term == was->term;

	if (!is_same_term)
		leader_end_term(l);
	else if (!l->raft.is_leader)
		leader_pause(l);
	if (l->raft.is_leader && (!was->is_leader || !is_same_term))
		leader_begin(l);
	if (l->raft.is_ready && !was->is_ready)
		l->check_ms = l->now_ms;
	if (lease_same(&l->raft.leader, &was->leader) && is_same_term)
		return;
	l->renew_ms = l->now_ms;
	l->has_parent = false;
	obits_hurry(l);
}

/* Every node counts a prolongation from when it learns of it. Only the leader that
 * has committed it promises anything, because no node can have learned of it
 * earlier. */
static void take_prolongation(struct lease *l, const struct lease_raft *was)
{
	const struct lease_raft *is = &l->raft;

	if (is->term != was->term)
		l->promised_ms = 0;
	if (is->prolongation == was->prolongation)
		return;
	l->promised_ms = l->prolonged_ms = 0;
	l->check_ms = l->now_ms;
	if (is->prolongation == 0)
		return;
	l->prolonged_ms = lease_out_ms(l->now_ms, 0, is->prolong_ms);
	if (was->is_ready && is->is_ready && is->term == was->term)
		l->promised_ms = l->now_ms + is->prolong_ms;
}

void lease_set_raft(struct lease *l, uint64_t now_ms,
		    const struct lease_raft *raft)
{
	const struct lease_raft was = l->raft;

	assert(raft->term >= was.term);
	assert(raft->durable_term <= raft->term);
	assert(!raft->is_ready || raft->is_leader);
	assert(raft->applied >= l->epoch);
	set_time(l, now_ms);
	set_voters(l, raft);
	l->raft = *raft;
	l->raft.voters = NULL;
	l->raft.is_leader = raft->is_leader && !raft->is_mute;
	l->raft.is_ready = raft->is_ready && !raft->is_mute;
	end_telling(l);
	take_role(l, &was);
	take_prolongation(l, &was);
}

/* A renewal that comes directly from its node must name that node alone. */
static bool is_honest(const struct lease_packet *p,
		      const struct gossip_id *from)
{
	struct bytes_in lives = bytes_in_of(p->lives, p->lives_len);
	struct lease_lives one;

	return p->kind != LEASE_RENEWAL || p->hops > 0 ||
	       (lease_next_lives(&lives, &one) && bytes_left(&lives) == 0 &&
		lease_same(&one.first, from) && lease_same(&one.last, from));
}

int lease_recv(struct lease *l, uint64_t now_ms, const struct lease_msg *msg,
	       struct lease_out *out)
{
	struct lease_packet p;
	int rc = lease_decode(msg->bytes, msg->len, &p);
	bool is_obituary = rc == 0 && (p.kind == LEASE_OBITUARY ||
				       p.kind == LEASE_STOPPED);

	begin(l, now_ms, out);
	if (rc == 0 && !is_obituary &&
	    (msg->from == NULL || lease_is_self(l, msg->from) ||
	     !is_honest(&p, msg->from)))
		rc = -EBADMSG;
	if (is_obituary)
		rc = obits_take(l, &p, msg->from == NULL);
	else if (rc == 0)
		take(l, msg->from, &p);
	run(l);
	return rc;
}

/* ---- Queries ---- */

uint64_t lease_up_ms(const struct lease *l, const struct gossip_id *id)
{
	const struct row *row = lease_row(l, id);

	return row != NULL && row->is_up ? row->up_ms : 0;
}

uint64_t lease_prolongation(const struct lease *l)
{
	return l->raft.prolongation;
}

uint64_t lease_prolonged_ms(const struct lease *l)
{
	return l->prolonged_ms;
}
