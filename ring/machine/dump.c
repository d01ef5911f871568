/* SPDX-License-Identifier: MIT */
#include "ring/machine/dump.h"

#include <assert.h>
#include <stdlib.h>

#include "ring/disk/store.h"
#include "ring/machine/machine_impl.h"

static void dump_keys(const struct machine *k, const struct ids *list,
		      machine_dump_cb on_record, void *data)
{
	struct buf record = {0};

	for (uint32_t i = 0; i < list->n; i++) {
		machine_encode_key(&record, machine_find_id(k, list->at[i]));
		on_record(data, record.base, record.len);
	}
	free(record.base);
}

void machine_dump(struct machine *k, machine_dump_cb on_meta,
		  machine_dump_cb on_record, void *data)
{
	struct store_batch batch = {0};

	k->events = (struct machine_events){0};
	machine_move_all(k);
	ids_finish(&k->dirty);
	ids_finish(&k->ended);
	machine_collect(k, &batch);
	on_meta(data, batch.meta.base, batch.meta.len);
	store_batch_finish(&batch);
	dump_keys(k, &k->all, on_record, data);
	dump_keys(k, &k->done, on_record, data);
}

uint64_t machine_last_token(const struct machine *k)
{
	return k->token;
}

/* The loss of the cluster is not the key's fault, so no failure is counted. */
static void release_key(struct machine *k, struct ring_key *key)
{
	struct machine_was was;

	key_begin(k, key, &was);
	if (key->state == RING_OFFERED) {
		key_pass_offer(k, key, RING_NONE);
	} else if (key->holder != RING_NONE) {
		key_pass(k, key, RING_OFFERED, RING_NONE);
		key->reason = RING_RESTART;
	}
	key->submitting = false;
	if (key->state == RING_OFFERED)
		key->token = k->token;
	key_end(k, key, &was, false);

	/* A second change, because the first needs the claimer to find the list
	 * of its submissions. New nodes will get the indexes of the old ones. */
	key_begin(k, key, &was);
	key->from = key->claimer = RING_NONE;
	key_end(k, key, &was, false);
}

static void end_candidates(struct machine *k)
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

static void forget_nodes(struct machine *k)
{
	HASH_CLEAR(by_id, k->nodes_by_id);
	for (uint32_t i = 0; i < k->n_nodes; i++) {
		rows_clear(k, k->nodes[i]);
		machine_node_free(k->nodes[i]);
	}
	k->n_nodes = k->most_up = 0;
	free(k->owners);
	machine_place_alloc(k);
}

void machine_refound(struct machine *k, const struct machine_founding *f)
{
	assert(k->started && !k->loading && f->token > k->token);
	k->cluster = f->cluster;
	k->token = f->token;
	k->wall_us = f->wall_us;
	/* No key joins or leaves these two lists, or changes its place. */
	for (uint32_t i = 0; i < k->all.n; i++)
		release_key(k, machine_find_id(k, k->all.at[i]));
	for (uint32_t i = 0; i < k->done.n; i++)
		release_key(k, machine_find_id(k, k->done.at[i]));
	end_candidates(k);
	forget_nodes(k);
}
