/* SPDX-License-Identifier: MIT */
/* How the state machine of the old release changed keys (old.h). */
#include "ring/migrate/old.h"

#include <stdlib.h>

#include "gossip/base/name.h"
#include "ring/machine/placement.h"

/* ---- The table ---- */

struct old_key *old_key_find(const struct old_machine *m, struct bytes_in name)
{
	struct old_key *key;

	HASH_FIND(hh, m->keys, name.at, bytes_left(&name), key);
	return key;
}

struct old_key *old_key_add(struct old_machine *m, struct bytes_in name)
{
	struct old_key *key = xcalloc(1, sizeof(*key) + bytes_left(&name));

	key->name_len = (uint8_t)bytes_left(&name);
	bytes_copy(&name, key->name, key->name_len);
	HASH_ADD_KEYPTR(hh, m->keys, key->name, key->name_len, key);
	return key;
}

void old_key_set_note(struct old_key *key, struct bytes_in note)
{
	size_t len = bytes_left(&note);

	free(key->note.base);
	key->note = (struct buf){.len = len, .cap = len};
	if (len > 0)
		key->note.base = memcpy(xmalloc(len), note.at, len);
}

static void free_key(struct old_key *key)
{
	free(key->note.base);
	free(key);
}

void old_keys_finish(struct old_machine *m)
{
	struct old_key *key = m->keys, *next;

	HASH_CLEAR(hh, m->keys);
	for (; key != NULL; key = next) {
		next = key->hh.next;
		free_key(key);
	}
}

/* ---- Changes ---- */

static uint32_t vnode_of(const struct old_machine *m, const struct old_key *key)
{
	return placement_vnode(key->name, key->name_len, m->vnodes);
}

/* Return the node that owns the key's vnode in the hash ring. */
static uint32_t ring_owner_of(const struct old_machine *m,
			      const struct old_key *key)
{
	return m->owners[vnode_of(m, key)];
}

/* Set the state and the holder of key, and give it the state machine's latest token. */
static void set_holder(const struct old_machine *m, struct old_key *key,
		       enum ring_state state, uint32_t holder)
{
	if (key->holder != RING_NONE)
		key->from = key->holder;
	key->holder = holder;
	key->state = (uint8_t)state;
	key->since_us = m->wall_us;
	key->token = m->token;
}

static void park(struct old_machine *m, struct old_key *key)
{
	m->token++;
	set_holder(m, key, RING_PARKED, RING_NONE);
	key->backoff_ms = 0;
}

static void offer_to_ring_owner(struct old_machine *m, struct old_key *key,
				enum ring_reason reason)
{
	m->token++;
	set_holder(m, key, RING_OFFERED, ring_owner_of(m, key));
	key->reason = (uint8_t)reason;
}

/* ---- Operations ---- */

static bool create_key(struct old_machine *m, uint32_t node,
		       const struct old_op *op)
{
	uint32_t owner = m->owners[placement_vnode(
		op->name.at, bytes_left(&op->name), m->vnodes)];
	bool is_claim = op->type == RING_CLAIM;

	if (is_claim && owner != node && m->claims == RING_CLAIMS_OWNER)
		return false;
	struct old_key *key = old_key_add(m, op->name);

	key->id = key->token = ++m->token;
	key->claimed_us = key->since_us = key->note_us = m->wall_us;
	key->holder = is_claim ? node : owner;
	key->from = RING_NONE;
	key->claimer = node;
	key->uid = op->uid;
	key->gid = op->gid;
	key->state = is_claim ? RING_HELD : RING_OFFERED;
	key->reason = is_claim ? RING_CLAIMED : RING_SUBMITTED;
	key->is_submitting = !is_claim;
	old_key_set_note(key, op->note);
	return true;
}

static void take_key(struct old_machine *m, struct old_key *key,
		     const struct old_op *op)
{
	uint32_t heir = ring_owner_of(m, key);
	bool has_moved = m->claims == RING_CLAIMS_OWNER && heir != RING_NONE &&
			 heir != key->holder;

	key->token = ++m->token;
	key->state = has_moved ? RING_RELEASING : RING_HELD;
	key->uid = op->uid;
	key->gid = op->gid;
	key->backoff_ms = 0;
	key->since_us = m->wall_us;
	key->takes += key->takes < UINT16_MAX;
}

static void fail_attempt(struct old_machine *m, struct old_key *key)
{
	unsigned doublings = key->takes > 1 ? key->takes - 1u : 0;

	key->reason = RING_GIVEN_BACK;
	if (key->takes >= m->max_attempts) {
		park(m, key);
		return;
	}
	key->state = RING_OFFERED;
	key->backoff_ms = doublings < 6 ? 1000u << doublings : 60000;
	key->since_us = m->wall_us;
}

/* Return whether node may apply an operation of this type to the existing key. */
static bool is_allowed(const struct old_key *key, uint32_t node,
		       enum ring_op_type type)
{
	bool submits = key->is_submitting && key->claimer == node;
	bool holds = key->holder == node && !key->is_submitting;
	bool works = holds && key->state != RING_OFFERED;

	switch (type) {
	case RING_OFFER:
		return submits;
	case RING_NOTE:
		return works || submits;
	case RING_TAKE:
		return holds && !works;
	case RING_GIVE:
		return works;
	case RING_PARK:
		return holds;
	case RING_RETRY:
		return key->state == RING_PARKED;
	case RING_LET:
		return holds && key->state == RING_RELEASING;
	default: /* RING_FINISH */
		return submits || holds ||
		       (key->holder == RING_NONE && !key->is_submitting);
	}
}

static void apply_to_key(struct old_machine *m, struct old_key *key,
			 const struct old_op *op)
{
	switch (op->type) {
	case RING_OFFER:
		key->is_submitting = false;
		key->since_us = m->wall_us;
		break;
	case RING_NOTE:
		old_key_set_note(key, op->note);
		key->note_us = m->wall_us;
		break;
	case RING_TAKE:
		take_key(m, key, op);
		break;
	case RING_GIVE:
		fail_attempt(m, key);
		break;
	case RING_PARK:
		park(m, key);
		break;
	case RING_RETRY:
		offer_to_ring_owner(m, key, RING_RETRIED);
		key->takes = 0;
		break;
	case RING_LET:
		offer_to_ring_owner(m, key, RING_MOVED);
		break;
	default: /* RING_FINISH */
		HASH_DEL(m->keys, key);
		free_key(key);
	}
}

bool old_apply_op(struct old_machine *m, uint32_t node, const struct old_op *op)
{
	if (!name_is_good(op->name.at, bytes_left(&op->name)) ||
	    bytes_left(&op->note) > RING_NOTE_MAX)
		return false;
	struct old_key *key = old_key_find(m, op->name);

	if (op->type == RING_CLAIM || op->type == RING_SUBMIT)
		return key == NULL && create_key(m, node, op);
	if (key == NULL || (op->id != 0 && op->id != key->id) ||
	    (op->token != 0 && op->token != key->token) ||
	    !is_allowed(key, node, op->type))
		return false;
	apply_to_key(m, key, op);
	return true;
}

/* ---- Moves ---- */

/* Offer key again, because its holder has gone down or restarted. After a restart, the
 * key is offered to the same node, and an existing offer is unchanged. Otherwise it is
 * offered to the node that now owns its vnode. */
static void offer_again(const struct old_machine *m,
			const struct old_move *move, struct old_key *key)
{
	bool is_back = move->reason == RING_RESTART;

	if (is_back && key->state == RING_OFFERED)
		return;
	set_holder(m, key, RING_OFFERED,
		   is_back ? move->node : ring_owner_of(m, key));
	if (!key->is_submitting) {
		key->reason = (uint8_t)move->reason;
		key->backoff_ms = 0;
	}
}

/* Handle a change of the owner of key's vnode. Ask the holder to release key if another
 * node now owns the vnode, and withdraw that request if not. */
static void update_release_request(const struct old_machine *m,
				   struct old_key *key)
{
	uint32_t heir = ring_owner_of(m, key);
	bool is_elsewhere = heir != RING_NONE && heir != key->holder;

	if (key->state != (is_elsewhere ? RING_HELD : RING_RELEASING))
		return;
	key->state = is_elsewhere ? RING_RELEASING : RING_HELD;
	key->since_us = m->wall_us;
}

void old_move_keys(struct old_machine *m, const struct old_move *move)
{
	m->token++; /* all keys that move share one new token */
	for (struct old_key *key = m->keys; key != NULL; key = key->hh.next) {
		uint32_t vnode = vnode_of(m, key), heir = m->owners[vnode];

		if (move->node != RING_NONE && key->holder == move->node)
			offer_again(m, move, key);
		if (m->claims == RING_CLAIMS_OWNER &&
		    heir != move->before[vnode])
			update_release_request(m, key);
		if (key->state == RING_OFFERED && key->holder == RING_NONE &&
		    heir != RING_NONE)
			set_holder(m, key, RING_OFFERED, heir);
		if (key->is_submitting && key->claimer == move->node) {
			key->is_submitting = false;
			key->since_us = m->wall_us;
		}
	}
}
