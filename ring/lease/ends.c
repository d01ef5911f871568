/* SPDX-License-Identifier: MIT */
/* The leader declares nodes down, and decides which may come up.
 *
 * A lease is counted from the latest of three times: when the renewal that was
 * granted last was received, when the node came up, and when this leader began
 * to count. It begins to count at its election, and again after a stall of its
 * own: a leader that did not listen must not conclude anything from silence. */
#include <assert.h>
#include <errno.h>

#include "gossip/base/util.h"
#include "ring/lease/lease_impl.h"

#define SILENT_LEASES 10 /* leases without a grant: down in any case (7) */
#define AGAIN_MS      50 /* until a down that the log did not take is retried */

bool leader_may_act(const struct lease *l)
{
	return l->raft.is_leader && l->raft.is_ready && l->lease_ms > 0 &&
	       !l->is_telling;
}

/* ---- Time ---- */

/* Add a margin: 10 % for the drift of two clocks of 200 ppm, and 1 ms because
 * both times are rounded down. */
uint64_t lease_out_ms(uint64_t received_ms, uint64_t since_ms, uint64_t ttl_ms)
{
	return most(received_ms, since_ms) + ttl_ms + (ttl_ms + 9) / 10 + 1;
}

/* The same for this leader. No right ends before the prolonged leases do (34). */
static uint64_t right_out_ms(const struct lease *l, uint64_t received_ms,
			     uint64_t ttl_ms)
{
	return most(lease_out_ms(received_ms, l->since_ms, ttl_ms),
		    l->prolonged_ms);
}

/* Anything that an earlier leader granted, it granted for a renewal sent before
 * since_ms. */
uint64_t lease_over_ms(const struct lease *l, const struct gossip_id *id,
		       uint64_t boot, uint64_t ttl_ms)
{
	const struct row *row = lease_row(l, id);

	if (!leader_may_act(l))
		return UINT64_MAX;
	if (row == NULL)
		return right_out_ms(l, 0, ttl_ms);
	if (row->life.boot != boot) /* a newer life has replaced it */
		return right_out_ms(l, row->up_ms, ttl_ms);
	return row->is_up ? UINT64_MAX : right_out_ms(l, row->base_ms, ttl_ms);
}

static uint64_t row_out_ms(const struct lease *l, const struct row *row)
{
	return right_out_ms(l, row->base_ms, lease_grant_ms(l));
}

/* Get the time by which the commands of a daemon with an obituary have ended.
 * Without a restart grace, the obituary has waited for them. With one, their
 * watchdog allows them ring_reserve_ms(), even if the grace is shorter. */
static uint64_t commands_end_ms(const struct row *row)
{
	uint32_t grace_ms = row->life.grace_ms;

	return row->proof_ms + (grace_ms > 0 ? ring_reserve_ms(grace_ms) : 0);
}

/* Get the time at which an obituary takes effect. A daemon that may return has promised
 * its workers the rest of its lease. */
static uint64_t proven_ms(const struct lease *l, const struct row *row)
{
	return most(commands_end_ms(row),
		    row->may_return ? row_out_ms(l, row) : 0);
}

/* Get the time at which row is to be declared down as things stand, and the
 * cause. */
static uint64_t due_ms(const struct lease *l, const struct row *row,
		       enum lease_cause *cause)
{
	uint64_t grace = row->life.grace_ms;
	uint64_t at = lease_out_ms(most(row->base_ms, row->heard_ms),
				   l->since_ms, lease_grant_ms(l)) +
		      most(SILENT_LEASES * lease_prompt_ms(l), grace);
	/* A node that SWIM cannot reach may still renew, by way of a relay. */
	uint64_t last = most(most(row->base_ms, l->since_ms), row->dead_ms);
	uint64_t dead = most(row_out_ms(l, row), last + grace);

	at = most(at, l->prolonged_ms);
	*cause = LEASE_SILENT;
	if (row->is_dead && dead <= at) {
		*cause = LEASE_DEAD;
		at = dead;
	}
	if (row->has_proof && proven_ms(l, row) < at) {
		*cause = LEASE_PROOF;
		at = proven_ms(l, row);
	}
	return at;
}

/* After a stall of this process, count anew: the leader has missed the renewals
 * of that time. */
void leader_note_time(struct lease *l, uint64_t now_ms)
{
	l->now_ms = most(l->now_ms, now_ms);
	if (l->now_ms - l->seen_ms > l->lease_ms / 2)
		l->since_ms = l->now_ms;
	l->seen_ms = l->now_ms;
}

/* ---- Declaring down ---- */

static void decide(struct lease *l, struct row *row, enum lease_cause cause)
{
	struct lease_out *out = l->out;

	row->is_changing = row->is_ending = true;
	l->ending_ms = l->now_ms;
	out->downs = xgrown(out->downs, out->n_downs, &out->cap_downs,
			    sizeof(*out->downs));
	out->downs[out->n_downs++] =
		(struct lease_down){.id = row->life.id,
				    .boot = row->life.boot,
				    .epoch = row->life.epoch,
				    .cause = cause,
				    .was_stopped = row->was_stopped};
}

static bool can_be_down(const struct lease *l, const struct row *row)
{
	return row->is_up && !row->is_changing &&
	       !lease_is_self(l, &row->life.id);
}

/* The nodes that are due to be declared down. */
struct ends {
	size_t n;
	bool is_proven;			 /* one of them is proven dead */
	uint64_t first_ms;		 /* when the first of them was due */
	uint64_t silent_from, silent_to; /* when the first and the last of their
					  * leases ran out */
};

static void note_end(struct ends *e, uint64_t at, uint64_t out_ms,
		     enum lease_cause cause)
{
	if (e->n++ == 0)
		*e = (struct ends){1, false, at, out_ms, out_ms};
	e->is_proven |= cause == LEASE_PROOF;
	e->first_ms = at < e->first_ms ? at : e->first_ms;
	e->silent_from = out_ms < e->silent_from ? out_ms : e->silent_from;
	e->silent_to = most(out_ms, e->silent_to);
}

/* Is a down under way? Then nodes that become due meanwhile wait, and go down
 * together in the next entry. */
static bool is_busy(struct lease *l)
{
	uint64_t until = l->ending_ms + lease_prompt_ms(l) / 2;

	for (size_t i = 0; i < l->n_rows && l->now_ms < until; i++)
		if (l->rows[i]->is_ending) {
			l->check_ms = until;
			return true;
		}
	return false;
}

/* Collect the nodes that are due, and note when the next one will be. */
static void look(struct lease *l, struct ends *ends)
{
	l->check_ms = UINT64_MAX;
	for (size_t i = 0; i < l->n_rows; i++) {
		const struct row *row = l->rows[i];
		enum lease_cause cause;

		if (!can_be_down(l, row))
			continue;
		uint64_t at = due_ms(l, row, &cause);

		if (l->now_ms >= at)
			note_end(ends, at, row_out_ms(l, row), cause);
		else if (at < l->check_ms)
			l->check_ms = at;
	}
}

/* Machines that lose their power together should go down in one entry. So if
 * another node fell silent at about the same time as those that are due, but is
 * not reported dead yet, wait for it, for at most half a lease. */
static bool must_wait(struct lease *l, const struct ends *e)
{
	uint64_t until = e->first_ms + lease_prompt_ms(l) / 2;
	uint64_t period = l->lease_ms / 4;

	if (e->is_proven || l->now_ms >= until)
		return false;
	for (size_t i = 0; i < l->n_rows; i++) {
		const struct row *row = l->rows[i];
		uint64_t out = row_out_ms(l, row);
		enum lease_cause cause;

		if (!can_be_down(l, row) || out > l->now_ms ||
		    out + period < e->silent_from ||
		    out > e->silent_to + period ||
		    l->now_ms >= due_ms(l, row, &cause))
			continue;
		l->check_ms = until < l->check_ms ? until : l->check_ms;
		return true;
	}
	return false;
}

void ends_run(struct lease *l)
{
	struct ends ends = {0};
	enum lease_cause cause;

	if (l->now_ms < l->check_ms || is_busy(l))
		return;
	look(l, &ends);
	if (ends.n == 0 || must_wait(l, &ends))
		return;
	for (size_t i = 0; i < l->n_rows; i++)
		if (can_be_down(l, l->rows[i]) &&
		    l->now_ms >= due_ms(l, l->rows[i], &cause))
			decide(l, l->rows[i], cause);
}

/* Something happened after which row may be due earlier. */
void leader_on_sign(struct lease *l, const struct row *row)
{
	enum lease_cause cause;
	uint64_t at;

	if (!l->raft.is_leader || !can_be_down(l, row))
		return;
	at = due_ms(l, row, &cause);
	if (at < l->check_ms)
		l->check_ms = at;
}

/* An obituary proves the end of exactly the life that it names (11). But if the
 * node has been heard since it was written, it comes from an old herald, which
 * has seen another process end (10). */
void leader_on_obit(struct lease *l, const struct obit *obit)
{
	struct row *row = lease_row(l, &obit->id);

	if (!l->raft.is_leader || row == NULL || !row->is_up ||
	    row->life.boot != obit->boot || row->life.epoch != obit->epoch ||
	    obit->round < row->round || row->has_proof)
		return;
	row->has_proof = true;
	row->was_stopped = obit->kind == LEASE_STOPPED;
	row->may_return = obit->may_return;
	row->proof_ms = l->now_ms;
	row->proof_round = obit->round;
	leader_on_sign(l, row);
}

bool lease_was_stopped(const struct lease *l, const struct gossip_id *id)
{
	const struct row *row = lease_row(l, id);

	return row != NULL && row->was_stopped;
}

/* ---- Lives ---- */

void leader_forget(struct lease *l, struct row *row)
{
	if (row->is_ending)
		l->check_ms = l->now_ms; /* other downs may wait for this one */
	row->is_changing = row->is_ending = false;
	row->has_proof = row->was_stopped = false;
	row->round = 0;
	row->word = false;
}

/* ---- Checks before a proposal ---- */

static bool same_host(const struct lease_life *a, const struct lease_life *b)
{
	static const uint8_t unknown[RING_HOST_SIZE];

	return memcmp(a->host, b->host, RING_HOST_SIZE) == 0 &&
	       memcmp(a->host, unknown, RING_HOST_SIZE) != 0;
}

/* Is this node the only voter, and row its own former life? Then no other node
 * can have granted that life anything, and it cannot be running, because this
 * process has locked its log. */
static bool is_own_of_sole_voter(const struct lease *l, const struct row *row)
{
	return lease_is_self(l, &row->life.id) && l->n_voters == 1 &&
	       l->voters[0].is.server == l->raft.server;
}

/* May next replace the life that is up in row? */
static bool may_supersede(const struct lease *l, const struct row *row,
			  const struct lease_life *next)
{
	return !row->is_up || same_host(&row->life, next) || row->has_proof ||
	       is_own_of_sole_voter(l, row) || l->now_ms >= row_out_ms(l, row);
}

/* Only one entry about a node may be under way. A second one would end a life
 * that the first one began, and that was never checked here. */
int lease_may_come_up(struct lease *l, uint64_t now_ms,
		      const struct lease_life *next)
{
	struct row *row;
	bool is_same;

	leader_note_time(l, now_ms);
	if (!leader_may_act(l))
		return -EAGAIN;
	row = lease_row_make(l, &next->id);
	if (row->is_changing)
		return -EAGAIN;
	is_same = row->life.boot == next->boot &&
		  memcmp(&row->life.life, &next->life, sizeof(next->life)) == 0;
	if (is_same && row->is_up)
		return -EALREADY;
	if (!is_same && row->life.epoch > 0 && next->boot <= row->life.boot)
		return -ESTALE;
	if (!may_supersede(l, row, next))
		return -EAGAIN;
	row->is_changing = true;
	return 0;
}

int lease_may_leave(struct lease *l, uint64_t now_ms,
		    const struct gossip_id *id, uint64_t boot, uint64_t epoch)
{
	struct row *row = lease_row(l, id);

	leader_note_time(l, now_ms);
	if (!leader_may_act(l))
		return -EAGAIN;
	if (row == NULL || !row->is_up || row->life.boot != boot ||
	    row->life.epoch != epoch)
		return -ESTALE;
	if (row->is_changing)
		return -EAGAIN;
	row->is_changing = true;
	return 0;
}

void lease_entry_void(struct lease *l, uint64_t now_ms,
		      const struct gossip_id *id)
{
	struct row *row = lease_row(l, id);

	leader_note_time(l, now_ms);
	if (row == NULL || !row->is_changing)
		return;
	row->is_changing = row->is_ending = false;
	if (l->now_ms + AGAIN_MS < l->check_ms)
		l->check_ms = l->now_ms + AGAIN_MS;
}
