/* SPDX-License-Identifier: MIT */
#include "fs/keys/unlink_core.h"

/* Return whether the key is a job that waits for an attempt. At the top level, the ring
 * would take its removal for the success of a script that works in recover/. An application
 * that finishes its claims in keys/ does the same with those that it recovers, so a key that
 * is not known to be a job counts only before its first attempt.
 *
 * A job whose worker has just ended will be waiting when the removal is committed. */
static bool is_waiting_job(const struct unlink_facts *f)
{
	const struct ring_key *key = f->key;

	if (key->origin & RING_ORIGIN_SUBMITTED)
		return key->state == RING_OFFERED || f->has_worker_left;
	return key->state == RING_OFFERED && key->attempts == 0 &&
	       ring_key_attempt(key) == 1;
}

/* Return whether `ringfs work` runs the command of key. Only a supervised take sets
 * reserve_s; a claim does not. */
static bool has_command(const struct ring_key *key)
{
	return ring_key_is_running(key) && key->reserve_s > 0 &&
	       ring_key_supervision(key) != RING_UNSUPERVISED;
}

enum unlink_meaning unlink_core_decide(const struct unlink_facts *f)
{
	bool is_in_keys = f->view == RING_VIEW_KEYS;

	if (f->is_shown && ring_key_is_protected(f->queue, f->key))
		return UNLINK_PROTECTED;
	if (f->has_lost)
		return UNLINK_OUTDATED;
	if (f->is_stranger)
		return UNLINK_FOREIGN;
	if (is_in_keys && !ring_key_is_discarded(f->key) && is_waiting_job(f))
		return UNLINK_ABORT;
	/* The caller may only share the worker's process group. */
	if (is_in_keys && has_command(f->key))
		return UNLINK_INTERRUPT;
	return ring_key_is_discarded(f->key) ? UNLINK_DISCARD : UNLINK_FINISH;
}
