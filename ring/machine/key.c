/* SPDX-License-Identifier: MIT */
/* A key's life. Every change of a key runs between key_begin and key_end, which
 * update the sums, the memory, the lists and the list of changed lives, and
 * report the change once.
 *
 * The machine's hash includes only the sum of all keys, mod 2^64. Each key adds
 * the XXH3 of its record, which has its fields and its name, and that of its
 * note, seeded with the life. The two are separate, so that a key can move
 * without a look at its note. */
#include "ring/machine/machine_impl.h"

#include <assert.h>
#include <string.h>
#include <xxhash.h>

#include "gossip/base/mem.h"

static uint64_t record_sum(struct machine *k, const struct ring_key *key)
{
	k->scratch.len = 0;
	key_put_record(&k->scratch, key);
	key_put_fields(&k->scratch, key);
	return XXH3_64bits(k->scratch.base, k->scratch.len);
}

static uint64_t note_sum(const struct ring_key *key)
{
	if (key->note_len == 0)
		return 0;
	return XXH3_64bits_withSeed(key->note, key->note_len, key->id);
}

uint64_t key_checksum(struct machine *k, const struct ring_key *key)
{
	return record_sum(k, key) + note_sum(key);
}

static void tell(struct machine *k, struct ring_key *key,
		 const struct machine_was *was, bool note, bool removed)
{
	if (k->events.on_key != NULL)
		k->events.on_key(k->events.data, key, was, note, removed);
}

static struct machine_was was_of(const struct ring_key *key)
{
	return (struct machine_was){.existed = true,
				    .is_restarting = key_is_restarting(key),
				    .is_grouped = key->group != NULL,
				    .is_taken = ring_key_is_taken(key),
				    .has_top_worker = key_has_top_worker(key),
				    .has_queue_worker =
					    key_has_queue_worker(key),
				    .is_failing = ring_key_is_failing(key),
				    .has_failed = key->attempts > 0,
				    .state = key->state,
				    .submitting = key->submitting,
				    .stage = slot_of(key)->stage,
				    .holder = key->holder,
				    .from = key->from,
				    .token = key->token,
				    .uid = memory_payer(key),
				    .has_payer = key->payer != 0,
				    .since_ms = key->since_ms,
				    .bytes = memory_of(key),
				    .reserve = memory_reserve_of(key),
				    .account = slot_of(key)->account};
}

/* Add the wait or the attempt that has ended to its queue's totals. */
static void count_phase(struct machine *k, const struct ring_key *key,
			const struct machine_was *was, bool runs)
{
	bool ran = was->stage == STAGE_JOBS;

	if (k->level < RING_LEVEL_1_2 || ran == runs ||
	    (runs && was->stage != STAGE_READY && was->stage != STAGE_ONCE))
		return;
	struct ring_queue *q = &queue_of(k, key)->pub;
	enum ring_phase phase = ran ? RING_PHASE_RUN : RING_PHASE_WAIT;

	q->phases[phase].n++;
	q->phases[phase].ms += k->now_ms - was->since_ms;
}

/* Record who claims or submits key with op, and the note. */
void key_set_creator(struct machine *k, struct ring_key *key, uint32_t node,
		     const struct entry_op *op)
{
	key_stamp(k, key);
	key->holder = key->from = RING_NONE;
	key->claimer = node;
	key->uid = op->uid;
	key->gid = op->gid;
	key->submitter = key->payer = 0;
	memory_charge(k, op, key);
	key_set_note(k, key, op->note, op->note_len);
	key->note_us = k->wall_us;
}

void key_mark_submitted(const struct machine *k, struct ring_key *key)
{
	if (k->level >= RING_IS_SUBMITTED_LEVEL)
		key->origin |= RING_ORIGIN_SUBMITTED;
}

struct ring_key *key_create(struct machine *k, uint32_t node,
			    const struct entry_op *op, struct machine_was *was)
{
	struct ring_key *key = key_alloc(op->name, op->name_len);

	*was = (struct machine_was){.holder = RING_NONE};
	key->id = key->token = ++k->token;
	key->claimed_us = k->wall_us;
	key_set_creator(k, key, node, op);
	key->flags = op->args.flags;
	if (k->level >= RING_QUEUES_LEVEL)
		key->flags &= RING_FLAG_ONCE;
	key->queue = op->args.queue;
	key->origin = op->args.is_batch_item ? RING_ORIGIN_BATCH : 0;
	if (key->queue != RING_TOP)
		queue_of(k, key)->newest = key->id;
	return key;
}

void key_begin(struct machine *k, struct ring_key *key, struct machine_was *was)
{
	key_collect(k, key);
	*was = was_of(key);
	extra_unshare(key);
	key_group_leave(key);
	index_pin_after(k, key, -1);
	k->key_sum -= slot_of(key)->sum;
	k->n_once_failed -= ring_key_is_once_failed(key);
	age_before_change(k, key);
}

/* Tell the keys that wait for key what has become of it. */
static void tell_dependents(struct machine *k, const struct ring_key *key,
			    const struct machine_was *was,
			    struct frontiers before)
{
	bool is_cancelled = slot_of(key)->stage == STAGE_CANCELLED;

	if ((was->state == RING_DONE) != (key->state == RING_DONE))
		depend_on_change(k, key, WAIT_SUCCESS, before);
	if (is_cancelled == (was->stage == STAGE_CANCELLED))
		return;
	depend_on_change(k, key, WAIT_RETRY, before);
	if (is_cancelled)
		depend_fail(k, key, LOSS_CANCELLED);
}

void key_end(struct machine *k, struct ring_key *key,
	     const struct machine_was *was, bool note)
{
	assert(!ring_key_runs_again(key) || key_is_busy(key));
	assert(key->holder != RING_NONE || key->state == RING_OFFERED ||
	       key->state >= RING_PARKED);
	assert(!key->submitting || key->state == RING_OFFERED);
	if (!ring_key_is_running(key))
		key->flags &= (uint8_t)~RING_FLAG_UNBEGUN;
	if (!ring_key_is_running(key) && !key_is_restarting(key)) {
		key->reserve_s = 0;
		key->supervision &= RING_WAS_UNSUPERVISED;
	}
	/* The keys of a move come in no order, so memory must not decide. */
	if (was->existed && !note && k->move == NULL)
		memory_fit_history(k, key, was);
	if (was->state != RING_DONE || key->state != RING_DONE)
		queue_note_activity(k, queue_of(k, key));
	age_on_change(k, key, was);
	extra_trim(key);
	extra_share(key);
	depend_link(k, key);
	key_group_join(k, key);
	if (was->existed) {
		struct frontiers before = depend_frontiers(queue_of(k, key));

		index_move(k, key, was);
		index_pin_after(k, key, 1);
		count_phase(k, key, was, ring_key_is_running(key));
		tell_dependents(k, key, was, before);
	} else {
		index_name(k, key);
		index_list(k, key);
	}
	slot_of(key)->sum = record_sum(k, key);
	k->key_sum += slot_of(key)->sum;
	k->n_once_failed += ring_key_is_once_failed(key);
	memory_count(k, was, key);
	key_dirty(k, key);
	tell(k, key, was, note, false);
}

void key_destroy(struct machine *k, struct ring_key *key)
{
	struct machine_was was = was_of(key);

	key_collect(k, key);
	k->key_sum -= slot_of(key)->sum + note_sum(key);
	k->n_once_failed -= ring_key_is_once_failed(key);
	memory_count(k, &was, NULL);
	count_phase(k, key, &was, false);
	struct frontiers before = depend_frontiers(queue_of(k, key));

	depend_unlink(k, key);
	key_group_leave(key);
	index_remove(k, key);
	depend_on_change(k, key, WAIT_SUCCESS, before);
	if (was.stage == STAGE_CANCELLED)
		depend_on_change(k, key, WAIT_RETRY, before);
	if (slot_of(key)->stored)
		ids_push(&k->ended, key->id);
	tell(k, key, &was, false, true);
	key_group_drop(k, key);
	key_free(key);
}

void key_report_end(struct machine *k, const struct ring_key *key,
		    uint32_t closer)
{
	if (k->events.on_end != NULL)
		k->events.on_end(k->events.data, key, closer);
}

void key_count_discard(struct machine *k, const struct ring_key *key)
{
	if (k->level >= RING_LEVEL_1_2)
		queue_of(k, key)->pub.n_discarded++;
	depend_fail(k, key, LOSS_DISCARDED);
}

void key_set_note(struct machine *k, struct ring_key *key, const void *note,
		  uint32_t len)
{
	k->key_sum -= note_sum(key);
	free(key->note);
	key->note = NULL;
	key->note_len = len;
	if (len > 0) {
		key->note = xmalloc(len);
		memcpy(key->note, note, len);
	}
	k->key_sum += note_sum(key);
}

void key_stamp(const struct machine *k, struct ring_key *key)
{
	key->since_us = k->wall_us;
	key->since_ms = k->now_ms;
}

void key_pass(struct machine *k, struct ring_key *key, enum ring_state state,
	      uint32_t holder)
{
	/* If a restarted node gets its key back, it counts as a new holder. */
	if (key->holder != RING_NONE)
		key->from = key->holder;
	key->holder = holder;
	key->since_us = k->wall_us;
	if (key->state != state)
		key->since_ms = k->now_ms;
	key->state = state;
}

void key_pass_offer(struct machine *k, struct ring_key *key, uint32_t holder)
{
	uint32_t from = key->from;

	key_pass(k, key, RING_OFFERED, holder);
	key->from = from;
	if (key->since_ms + key->backoff_ms <= k->now_ms) {
		key->since_ms += key->backoff_ms;
		key->backoff_ms = 0;
	}
}

/* Get the mark of the keys in k->dirty. Those of the collection that is under way
 * have the other one. */
static uint8_t dirty_mark(const struct machine *k)
{
	return 1 + k->n_collections % 2;
}

void key_dirty(struct machine *k, struct ring_key *key)
{
	if (slot_of(key)->dirty)
		return;
	slot_of(key)->dirty = dirty_mark(k);
	ids_push(&k->dirty, key->id);
}

void machine_encode_key(struct buf *record, const struct ring_key *key)
{
	record->len = 0;
	key_put_record(record, key);
	assert(record->base[STORE_NAME_AT] == key->name_len);
	buf_put(record, key->note, key->note_len);
	key_put_fields(record, key);
}

void key_collect(struct machine *k, struct ring_key *key)
{
	struct store_batch *out = &k->collection.batch;

	if (k->collection.keys.n == 0 || !slot_of(key)->dirty ||
	    slot_of(key)->dirty == dirty_mark(k))
		return;
	machine_encode_key(&k->scratch, key);
	buf_u64(&out->records, key->id);
	buf_chunk(&out->records, k->scratch.base, k->scratch.len);
	out->n_records++;
	slot_of(key)->dirty = 0;
	slot_of(key)->stored = true;
}

void key_loaded(struct machine *k, struct ring_key *key)
{
	extra_share(key);
	slot_of(key)->stored = true;
	slot_of(key)->sum = record_sum(k, key);
	k->key_sum += slot_of(key)->sum + note_sum(key);
	k->n_once_failed += ring_key_is_once_failed(key);
	memory_count(k, &(struct machine_was){0}, key);
}

void key_put_fields(struct buf *b, const struct ring_key *key)
{
	schema_put(&schema_key, b, key);
	extra_put(b, key);
	key_group_put_name(b, key);
}

/* Write the fields as rows.c draws them, up to the note. */
void key_put_record(struct buf *b, const struct ring_key *key)
{
	buf_u64(b, key->id);
	buf_u64(b, key->token);
	buf_u64(b, key->claimed_us);
	buf_u64(b, key->since_us);
	buf_u64(b, key->since_ms);
	buf_u64(b, key->note_us);
	buf_u32(b, key->holder);
	buf_u32(b, key->from);
	buf_u32(b, key->claimer);
	buf_u32(b, key->uid);
	buf_u32(b, key->gid);
	buf_u32(b, key->backoff_ms);
	buf_u16(b, key->attempts);
	buf_u8(b, key->state);
	buf_u8(b, key->reason);
	buf_u8(b, key->submitting);
	buf_u8(b, key->name_len);
	buf_put(b, key->name, key->name_len);
	const char *error = ring_key_error(key);
	size_t error_len = error != NULL ? strlen(error) : 0;

	buf_u16(b, (uint16_t)error_len);
	buf_put(b, error, error_len);
	buf_u32(b, key->note_len);
}
