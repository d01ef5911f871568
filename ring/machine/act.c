/* SPDX-License-Identifier: MIT */
/* Checks the attributes that an operation carries, and copies them to its key. */
#include "ring/machine/act.h"

#include <errno.h>
#include <stdio.h>

#include "gossip/base/duration.h"

static bool may_have_group(const struct act *a, const struct queue *q)
{
	const struct ring_args *args = &a->op->args;
	uint8_t flags = a->key != NULL ? a->key->flags : 0;

	/* A submission also gives its flags to a key that it replaces. */
	if (a->op->type == RING_SUBMIT)
		flags |= args->flags;
	return q->pub.id != RING_TOP && a->op->type != RING_CLAIM &&
	       !(flags & RING_FLAG_ONCE) &&
	       key_group_name_fits(args->group.base, args->group.len);
}

/* Check the attributes of the operation for its key, or for a new key of q.
 * Gives *after. */
int act_check_attributes(const struct act *a, const struct queue *q,
			 struct after **after)
{
	const struct ring_args *args = &a->op->args;

	if (args->priority < -RING_PRIORITY_MAX ||
	    args->priority > RING_PRIORITY_MAX ||
	    (args->priority != 0 && q->pub.id == RING_TOP) ||
	    (args->group.len > 0 && !may_have_group(a, q)) ||
	    args->retain_s > RING_RETAIN_MAX_S ||
	    !text_fits(args->item.base, args->item.len, RING_ITEM_MAX))
		return -EINVAL;
	/* To be submitted again, a key needs as much room as a new one. */
	if (!memory_has_room(a->k, a->op,
			     a->op->type == RING_SET ? a->key : NULL))
		return -ENOSPC;
	return depend_parse(a->k, q, a->key, args->after, after);
}

/* With group_by_user, no user can evade his group_limit by naming other groups. */
void act_set_group(struct act *a)
{
	const struct queue *q = queue_of(a->k, a->key);
	struct ring_bytes group = a->op->args.group;
	char name[sizeof("user-4294967295")];

	if (q->pub.policy[RING_POLICY_GROUP_BY_USER] != 0 &&
	    may_have_group(a, q)) {
		group.base = name;
		group.len = (uint32_t)snprintf(name, sizeof(name), "user-%u",
					       ring_key_submitter(a->key));
	}
	key_group_set(a->k, a->key, group);
}

/* Set those that are named by sets. Takes after. */
void act_set_attributes(struct act *a, unsigned sets, struct after *after)
{
	const struct ring_args *args = &a->op->args;
	struct ring_key *key = a->key;
	uint64_t at_us = args->at_us;

	if (at_us & INSTANT_RELATIVE)
		at_us = a->k->wall_us + (at_us - INSTANT_RELATIVE);
	if (sets & RING_SETS_PRIORITY)
		key->priority = args->priority;
	if (sets & RING_SETS_AT && at_us != key_at_us(key))
		extra_of(key)->at_us = at_us;
	if (sets & RING_SETS_ITEM && (args->item.len > 0 || key->extra != NULL))
		text_replace(&extra_of(key)->item, args->item.base,
			     args->item.len);
	if (sets & RING_SETS_GROUP)
		act_set_group(a);
	if (sets & RING_SETS_AFTER)
		depend_set(a->k, key, after);
	else
		free(after);
}

/* Replace the key's fingerprint. Like output, it must leave room for keys. */
void act_set_fingerprint(struct act *a)
{
	const struct ring_args *args = &a->op->args;

	if (a->key->queue == RING_TOP)
		return;
	if (works_on(a))
		queue_of(a->k, a->key)->pub.changed_files |=
			args->changed_files;
	if (args->fingerprint.len > 0 && memory_is_ample(a->k, a->op, a->key))
		extra_set_fingerprint(a->key, args->fingerprint.base,
				      args->fingerprint.len);
	else
		extra_set_fingerprint(a->key, NULL, 0);
}

/* The submission is complete, or goes on with this note. */
void act_mark_partial(struct act *a)
{
	if (!a->key->submitting ||
	    (a->key->queue == RING_TOP && a->k->level < RING_LEVEL_1_2))
		return;
	a->key->flags &= (uint8_t)~RING_FLAG_PARTIAL;
	a->key->flags |= a->op->args.flags & RING_FLAG_PARTIAL;
}
