/* SPDX-License-Identifier: MIT */
#include "ring/machine/dump.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "ring/disk/store.h"
#include "ring/machine/machine_impl.h"

/* Pass each key's record to on_record. Returns the sum of the keys'
 * checksums. */
static uint64_t dump_keys(struct machine *k, machine_dump_cb on_record,
			  void *data)
{
	struct buf record = {0};
	uint64_t sum = 0;
	size_t n;
	uint64_t *ids = machine_list_all(k, &n);

	for (size_t i = 0; i < n; i++) {
		const struct ring_key *key = machine_find_id(k, ids[i]);

		sum += key_checksum(k, key);
		machine_encode_key(&record, key);
		on_record(data, record.base, record.len);
	}
	free(record.base);
	free(ids);
	return sum;
}

/* Return whether meta can be loaded, and then has the same checksums as k. */
static bool metadata_round_trips(const struct machine *k,
				 const struct buf *meta)
{
	struct machine *copy = machine_create(&(struct machine_events){0});
	bool is_intact = machine_load_meta(copy, meta->base, meta->len) == 0 &&
			 copy->row_sum == k->row_sum &&
			 copy->group_sum == k->group_sum &&
			 election_sum(copy) == election_sum(k);

	machine_destroy(copy);
	return is_intact;
}

int machine_dump(struct machine *k, machine_dump_cb on_meta,
		 machine_dump_cb on_record, void *data)
{
	struct store_batch batch = {0};

	k->events = (struct machine_events){0};
	machine_move_all(k);
	ids_finish(&k->dirty);
	ids_finish(&k->ended);
	machine_collect(k, &batch);
	on_meta(data, batch.meta.base, batch.meta.len);
	bool is_intact = metadata_round_trips(k, &batch.meta) &&
			 dump_keys(k, on_record, data) == k->key_sum;

	store_batch_finish(&batch);
	return is_intact ? 0 : -EBADMSG;
}

uint64_t machine_last_token(const struct machine *k)
{
	return k->token;
}

void machine_skip_tokens(struct machine *k, uint64_t token)
{
	assert(token > k->token);
	k->token = token;
}

/* Detach key from the nodes of the old cluster. The loss of the cluster is not
 * the key's fault, so no failure is counted. */
static void detach_key_from_nodes(struct machine *k, struct ring_key *key)
{
	struct machine_was was;

	key_begin(k, key, &was);
	if (ring_key_is_running(key) && key->flags & RING_FLAG_CANCELLED) {
		schedule_cancel(k, key, k->token, &(struct ending){0});
	} else if (ring_key_is_running(key) && schedule_decides(key)) {
		schedule_admit(k, key, k->token);
	} else if (key->submitting) {
		schedule_adopt(k, key, k->token);
	}
	key->submitting = false;
	schedule_settle(k, key); /* This may offer the key to a node. */
	if (key->state == RING_OFFERED && key->queue == RING_TOP) {
		key_pass_offer(k, key, RING_NONE);
	} else if (key->holder != RING_NONE) {
		key_pass(k, key, RING_OFFERED, RING_NONE);
		key->reason = RING_RESTART;
	}
	if (key->state == RING_OFFERED)
		key->token = k->token;
	key_end(k, key, &was, false);

	/* New nodes will reuse the old node indexes, so move the key's node
	 * references to the range from RING_FORMER up. This needs a second
	 * key_begin(), because the key_end() above looks up a node by the old
	 * key->claimer. */
	key_begin(k, key, &was);
	key->from = former_add(k, key->from);
	key->claimer = former_add(k, key->claimer);
	for (uint32_t i = 0; key->extra != NULL && i < key->extra->n_history;
	     i++)
		key->extra->history[i].node =
			former_add(k, key->extra->history[i].node);
	key_end(k, key, &was, false);
}

static void remove_election_candidates(struct machine *k)
{
	const struct ring_election *e = NULL;

	for (uint32_t i = 0; i < k->n_nodes; i++) {
		machine_node_unname(k, k->nodes[i]);
		k->nodes[i]->pub.up = false;
		election_on_life(k, k->nodes[i]->pub.index);
	}
	while ((e = machine_next_election(k, e)) != NULL)
		while (e->candidates != NULL)
			election_expire(
				k, &(struct item){.election = e->id,
						  .term = e->candidates->term});
}

static void remove_all_nodes(struct machine *k)
{
	HASH_CLEAR(by_id, k->nodes_by_id);
	for (uint32_t i = 0; i < k->n_nodes; i++) {
		rows_clear(k, k->nodes[i]);
		machine_node_free(k->nodes[i]);
	}
	k->n_nodes = k->most_up = 0;
	k->prolongation = k->prolong_ms = 0;
	free(k->owners);
	machine_place_alloc(k);
}

void machine_reset_for_new_cluster(struct machine *k,
				   const struct machine_new_cluster *f)
{
	assert(k->started && !k->loading && f->token > k->token);
	k->cluster = f->cluster;
	k->token = f->token;
	k->wall_us = f->wall_us;
	move_destroy(k); /* all keys lose their nodes anyway */
	size_t n;
	uint64_t *ids = machine_list_all(k, &n);

	for (size_t i = 0; i < n; i++)
		detach_key_from_nodes(k, machine_find_id(k, ids[i]));
	free(ids);
	queues_on_life(k, RING_NONE);
	remove_election_candidates(k);
	remove_all_nodes(k);
	k->level = RING_LEVEL; /* as in any new cluster */
	done_review_all(k);
}
