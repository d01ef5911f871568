/* SPDX-License-Identifier: MIT */
/* Reserves the keys of commands that may have survived their daemon.
 *
 * The rule: a key does not start anywhere while its surviving command may still
 * run.
 *
 *   held --- the daemon restarts ---> reserved --- the deadline ---> offered
 *    ^                                   |
 *    `------ its worker retakes it ------'
 *
 * A take records whether the key is supervised, and the time R that
 * ring_reserve_ms() gives for the node's restart grace. When the node's next
 * daemon comes up, supervised keys are reserved for R. All other keys, such as
 * plain claims, are offered at once. A reserved key is stored as delayed and has
 * no holder, so no drain, rebalancing or further restart moves it, and no
 * recover/ lists it. Only a supervised take by name, on the same node, gets it.
 *
 * Why this is enough. Let A be the time at which the watchdog sent the last
 * request that the old daemon answered. Once that daemon is gone, the watchdog
 * kills each command before A + R, unless its key was retaken
 * (fs/cli/run/lease.h). It needs no sign of the new daemon for that, so the
 * command also ends if the new mount is invisible to it, or never appears. The
 * new daemon can lock the state only after the old one has exited, so its up is
 * proposed after A. The reservation therefore ends after A + R. If no daemon
 * comes up, the leader waits for the lease and the grace instead (lease/ends.c).
 *
 * A retake ends the reservation, but the surviving command does not have the
 * new file descriptor that holds its key. If that descriptor is closed without
 * a result, or the worker never learns of the retake, the command may still be
 * running. The key is then reserved again.
 *
 * Nothing else ends a reservation early. In particular, the command may be
 * running even if the node sees neither its process nor its fence, because both
 * may be in another container.
 *
 * Like a lease, this relies on a watchdog that runs whenever its commands do.
 *
 * Workers of release 1.3.0 take keys in the same way, so they are covered too.
 * Their watchdog kills a command within the grace, or 4 s after it has seen a new
 * mount. The shortest R allows for that.
 *
 * Below feature level 6 no take is recorded. All keys of queues are reserved for
 * the shortest R, and those of the top level are merely offered to the node. */
#include "ring/machine/machine_impl.h"

#include "gossip/base/duration.h"

/* The longest that one second on the watchdog's clock can last on another
 * clock, assuming a drift of at most 0.1%. */
#define SLOW_SECOND_MS 1001

static bool records_supervision(const struct machine *k)
{
	return k->level >= RING_LEVEL_1_4;
}

static uint16_t node_reservation_s(const struct machine *k, uint32_t node)
{
	uint32_t ms = ring_reserve_ms(node_at(k, node)->grace_ms);

	return (uint16_t)((ms + SECOND_MS - 1) / SECOND_MS);
}

/* ---- Taking ---- */

/* Return whether op, sent by node, may take back the reserved key. */
bool reserve_admits(const struct machine *k, const struct ring_key *key,
		    uint32_t node, const struct entry_op *op)
{
	if (!key_is_restarting(key) || key->from != node)
		return false;
	return !records_supervision(k) ||
	       (!op->args.is_unsupervised &&
		(op->uid == key->uid || op->as_owner));
}

void reserve_on_take(const struct machine *k, struct ring_key *key,
		     const struct machine_user *user)
{
	if (!records_supervision(k))
		return;
	key->supervision &= RING_WAS_UNSUPERVISED;
	if (user->is_unsupervised) {
		key->supervision |= RING_UNSUPERVISED;
		return;
	}
	uint16_t reserve_s = node_reservation_s(k, user->node);

	key->supervision |=
		key_is_restarting(key) ? RING_RETAKEN : RING_SUPERVISED;
	/* Never shorten the reservation: the watchdog uses its old deadline
	 * until it is notified that the key was retaken. */
	if (reserve_s > key->reserve_s)
		key->reserve_s = reserve_s;
}

/* ---- Reserving ---- */

/* Return whether a daemon restart reserves key below feature level 6. A
 * cancelled key is reserved rather than parked while its command may be
 * stopping, because a retry would start a second command. */
static bool is_reserved_below_level6(const struct machine *k,
				     const struct ring_key *key)
{
	if (key->flags & RING_FLAG_CANCELLED)
		return k->level >= RING_LEVEL_1_3 &&
		       node_at(k, key->holder)->grace_ms > 0;
	return key->queue != RING_TOP;
}

uint32_t reserve_ms_of(const struct machine *k, const struct ring_key *key)
{
	if (key->flags & RING_FLAG_UNBEGUN)
		return 0;
	if (!records_supervision(k))
		return is_reserved_below_level6(k, key) ? RING_RESERVE_MIN_MS
							: 0;
	if (key->reason == RING_CLAIMED ||
	    ring_key_supervision(key) == RING_UNSUPERVISED)
		return 0;
	/* reserve_s is 0 if the key was taken below feature level 6. */
	uint32_t reserve_s = key->reserve_s != 0
				     ? key->reserve_s
				     : node_reservation_s(k, key->holder);

	return reserve_s * SLOW_SECOND_MS;
}

/* Reserve key again if it was retaken after a daemon restart and op releases it
 * implicitly, because its command may still run. Returns whether it did.
 *
 * An implicit RING_GIVE means that the worker has died. The watchdog then stops
 * its commands at once, so the shortest reservation is enough. */
bool reserve_again(struct machine *k, struct ring_key *key,
		   const struct entry_op *op)
{
	if (!op->args.is_implicit || ring_key_supervision(key) != RING_RETAKEN)
		return false;
	history_add(k, key, &(struct ending){.outcome = RING_OUTCOME_STOPPED});
	key->backoff_ms = op->type == RING_GIVE ? RING_RESERVE_MIN_MS
						: reserve_ms_of(k, key);
	key_pass(k, key, RING_DELAYED, RING_NONE);
	key->token = ++k->token;
	key->reason = RING_RESTART;
	return true;
}

void reserve_on_expiry(const struct machine *k, struct ring_key *key)
{
	const struct node *n = node_at(k, key->from);

	if (records_supervision(k) && key->queue == RING_TOP &&
	    key->state == RING_OFFERED && n != NULL && n->pub.up &&
	    !n->pub.is_draining && !n->pub.is_flapping)
		key->holder = key->from;
}

/* ---- Keys that are reserved ---- */

/* Below feature level 6, an offer at the top level counts as reserved if the node
 * has a restart grace, although any worker of the node can take it. */
bool machine_is_restarting(const struct machine *k, const struct ring_key *key,
			   uint64_t now_ms)
{
	if (records_supervision(k) || key->queue != RING_TOP ||
	    key->state == RING_DELAYED)
		return key_is_restarting(key);
	return key->state == RING_OFFERED && key->reason == RING_RESTART &&
	       key->holder != RING_NONE && key->holder == key->from &&
	       node_at(k, key->holder)->grace_ms > 0 &&
	       now_ms < key->since_ms + RING_RESERVE_MIN_MS;
}

bool reserve_defer_cancel(struct machine *k, struct ring_key *key)
{
	if (k->level < RING_LEVEL_1_3 ||
	    !machine_is_restarting(k, key, k->now_ms))
		return false;
	if (key->state == RING_OFFERED) { /* an offer would never expire */
		key->backoff_ms = (uint32_t)(key->since_ms +
					     RING_RESERVE_MIN_MS - k->now_ms);
		key_pass(k, key, RING_DELAYED, RING_NONE);
	}
	return true;
}
