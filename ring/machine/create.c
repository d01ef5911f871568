/* SPDX-License-Identifier: MIT */
/* Applies a claim or a submission. If the name is free, that creates a key. Otherwise the
 * existing key is submitted again or replaced, or the operation is refused. */
#include "ring/machine/act.h"

#include <errno.h>
#include <string.h>

#include "ring/machine/placement.h"

/* May this node claim a key of q whose ring owner is owner? */
static int check_claim(const struct act *a, const struct queue *q,
		       uint32_t owner)
{
	const struct ring_args *args = &a->op->args;

	if (args->at_us != 0 || args->after.len > 0)
		return -EINVAL;
	if (q->pub.id != RING_TOP)
		return queue_may_start(a->k, q) ? 0 : -EBUSY;
	return owner != a->node && a->k->settings.claims == RING_CLAIMS_OWNER
		       ? -EREMOTE
		       : 0;
}

static void begin_life(struct act *a, struct queue *q, uint32_t owner)
{
	struct ring_key *key = a->key;

	if (a->op->type == RING_CLAIM) {
		key->state = RING_HELD;
		key->holder = a->node;
		key->reason = RING_CLAIMED;
		key->place = key->queue != RING_TOP ? key->id : 0;
		queue_count_start(a->k, q);
		schedule_require_heartbeat(a->k, key);
		return;
	}
	key->state = RING_OFFERED;
	key->holder = key->queue == RING_TOP ? owner : RING_NONE;
	key->reason = RING_SUBMITTED;
	key_mark_submitted(a->k, key);
	key->submitting = a->op->args.is_complete == 0;
	act_mark_partial(a);
	if (!key->submitting && schedule_decides(key))
		schedule_admit(a->k, key, key->token);
}

static bool is_again(const struct act *a, const struct queue *q)
{
	const struct ring_args *args = &a->op->args;

	if (a->op->type != RING_SUBMIT || args->is_exclusive ||
	    args->flags & RING_FLAG_ONCE || ring_key_is_once(a->key))
		return false;
	return args->is_again ||
	       (args->is_complete && q->pub.policy[RING_POLICY_AGAIN] != 0);
}

static bool may_submit_again(const struct act *a)
{
	return a->op->as_owner || machine_is_users(a->k, a->key, a->op->uid) ||
	       a->op->uid == ring_key_submitter(a->key);
}

/* One that is not complete is only checked, so that it can be withdrawn. */
static int submit_again(struct act *a, struct queue *q)
{
	const struct entry_op *op = a->op;
	struct after *after;
	struct machine_was was;

	if (!may_submit_again(a))
		return -EPERM;
	if (op->args.group.len > 0 && !key_group_is(a->key, op->args.group) &&
	    (ring_key_is_running(a->key) || key_is_restarting(a->key)))
		return -EBUSY;
	if (!memory_may_revive(a->k, op, a->key))
		return -ENOSPC;
	int rc = act_check_attributes(a, q, &after);

	if (rc == 0)
		rc = depend_add_new_inputs(a->k, a->key, &after);
	if (rc != 0)
		return rc;
	if (!op->args.is_complete) {
		free(after);
		return -EALREADY;
	}
	named_on_job(a->k, q, op, false);
	key_begin(a->k, a->key, &was);
	memory_charge(a->k, op, a->key);
	act_set_attributes(a, after != NULL ? RING_SETS_AFTER : 0, after);
	if (op->args.group.len > 0)
		act_set_group(a);
	again_submit(a->k, a->key, op);
	/* What is kept apart cannot say 0. No run depends on its own priority,
	 * so the key can have this one at once. */
	if (op->args.sets & RING_SETS_PRIORITY && op->args.priority == 0)
		a->key->priority = a->key->extra->rare->again->priority = 0;
	schedule_end(a->k, a->key, &was, false);
	return 0;
}

static bool is_repeated_submission(const struct act *a)
{
	return a->k->level >= RING_REPEATED_SUBMISSION_LEVEL &&
	       a->op->type == RING_SUBMIT && ring_key_is_incomplete(a->key);
}

/* An empty key has nothing that another user could destroy, and must not block its name. */
static bool replaces(const struct act *a)
{
	const struct ring_args *args = &a->op->args;

	if (!ring_key_is_replaceable(a->key))
		return false;
	if (a->k->level >= RING_FAILED_CREATOR_LEVEL)
		return a->key->note_len == 0 || may_submit_again(a);
	return is_repeated_submission(a) && !args->is_exclusive &&
	       !(args->flags & RING_FLAG_ONCE) && may_submit_again(a);
}

/* Up to 1.11.0, a failed producer removes its key, unless is_promised records that another
 * producer has got EEXIST for it. */
static int refuse_duplicate(struct act *a)
{
	struct machine_was was;

	if (a->k->level < RING_FAILED_CREATOR_LEVEL &&
	    is_repeated_submission(a) &&
	    !ring_rare(a->key->extra)->is_promised) {
		key_begin(a->k, a->key, &was);
		extra_rare_of(a->key)->is_promised = true;
		key_end(a->k, a->key, &was, false);
	}
	return -EEXIST;
}

/* Like key_create(), but reuse the incomplete key. The new token locks out its former
 * producer. */
static void begin_replacement(struct act *a, struct machine_was *was)
{
	struct ring_key *key = a->key;

	key_begin(a->k, key, was);
	struct ring_rare *rare = extra_rare_of(key);

	rare->replaced_token = key->token = ++a->k->token;
	rare->is_promised = a->k->level < RING_FAILED_CREATOR_LEVEL;
	rare->retain_s = 0;
	extra_set_error(a->k, key, RING_CAUSE_NONE, NULL, 0);
	key_set_creator(a->k, key, a->node, a->op);
	if (a->k->level < RING_FAILED_CREATOR_LEVEL)
		return;
	key->flags |= a->op->args.flags & RING_FLAG_ONCE;
	key->origin = a->op->args.is_batch_item ? RING_ORIGIN_BATCH : 0;
}

/* Claim or submit a key. These are the two operations that make a life. */
int create_op(struct act *a)
{
	struct machine *k = a->k;
	const struct entry_op *op = a->op;
	struct queue *q = queue_live(k, op->args.queue);
	struct after *after;
	struct machine_was was;

	if (q == NULL)
		return -ENOENT;
	if (q->pub.policy[RING_POLICY_CLOSED] != 0)
		return -EROFS;
	/* The items of `map` are exclusive. */
	if (q->pub.is_undelivered && !op->args.is_exclusive) {
		q->pub.is_mixed = true;
		queue_touch(k, q);
	}
	if (a->key != NULL && done_is_over(k, a->key)) {
		key_destroy(k, a->key);
		a->key = NULL;
	}
	if (a->key != NULL && is_again(a, q))
		return submit_again(a, q);
	if (a->key != NULL && !replaces(a))
		return refuse_duplicate(a);
	uint32_t vnode =
		placement_vnode(op->name, op->name_len, k->settings.vnodes);
	int rc = op->type == RING_CLAIM ? check_claim(a, q, k->owners[vnode])
					: 0;

	if (rc == 0)
		rc = act_check_attributes(a, q, &after);
	if (rc == 0 && a->key != NULL)
		rc = depend_add_new_inputs(k, a->key, &after);
	if (rc != 0)
		return rc;
	named_on_job(k, q, op, a->key == NULL);
	if (a->key != NULL)
		begin_replacement(a, &was);
	else
		a->key = key_create(k, a->node, op, &was);
	a->key->vnode = (uint16_t)vnode;
	act_set_attributes(a, ~0U, after);
	if (op->args.retain_s != 0)
		extra_rare_of(a->key)->retain_s = op->args.retain_s;
	begin_life(a, q, k->owners[vnode]);
	act_set_fingerprint(a);
	schedule_end(k, a->key, &was, op->note_len > 0 || was.existed);
	return 0;
}

int machine_check_submission(struct machine *k, const struct ring_op *op)
{
	const struct entry_op entry = {.type = RING_SUBMIT,
				       .name = op->name,
				       .name_len = strlen(op->name),
				       .uid = op->uid,
				       .as_owner = op->as_owner,
				       .args = op->args};
	const struct queue *q = queue_live(k, op->args.queue);
	int rc = name_check(entry.name, entry.name_len);

	if (rc != 0 || q == NULL)
		return rc != 0 ? rc : -ENOENT;
	const struct act a = {.k = k,
			      .op = &entry,
			      .key = machine_find_in(k, q->pub.id, entry.name,
						     entry.name_len)};

	if (a.key != NULL && !done_is_over(k, a.key)) {
		if (!is_again(&a, q) && !replaces(&a))
			return -EEXIST;
		if (is_again(&a, q) && !may_submit_again(&a))
			return -EPERM;
	}
	if (q->pub.policy[RING_POLICY_CLOSED] != 0)
		return -EROFS;
	return memory_fits_new_key(k, &entry) ? 0 : -ENOSPC;
}
