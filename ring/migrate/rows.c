/* SPDX-License-Identifier: MIT */
/* Reads the rows of the old store, and writes those of 1.0.0.
 *
 *   record  id u64 | token u64 | claimed_us u64 | since_us u64 | note_us u64
 *           | holder u32 | from u32 | claimer u32 | uid u32 | gid u32
 *           | backoff_ms u32 | takes u16 | state u8 | reason u8
 *           | submitting u8 | name_len u8 | name | note_len u32 | note
 *   meta    1 u8 | hash u64 | n_keys u64 | index u64 | now_ms u64 | epoch u64
 *           | token u64 | most_up u32 | settings, as in replay.c
 *           | n_nodes u32 | nodes | an owner u32 for each vnode
 *           | for each node: n u32 | n answers
 *   node    id 16 | life 16 | boot u64 | epoch u64 | up_us u64 | weight u32
 *           | grace_ms u32 | host 32 | up u8 | is_client u8 | is_draining u8
 *           | floor u64 | name_len u8 | name
 *   answer  seq u64 | n_ops u32 | 20 bytes for each operation
 *
 * ring/machine/rows.c documents the new rows. This file has its own encoder for the
 * format of 1.0.0, because nodes that are converted by different releases must get
 * identical states. */
#include "ring/migrate/old.h"

#include <errno.h>
#include <stdlib.h>
#include <xxhash.h>

#include "gossip/base/name.h"
#include "ring/disk/store.h"

#define ANSWER_BYTES 20
/* The `keep` setting of a converted cluster. The old release had no done/. */
#define KEEP_S (7 * 86400)

/* ---- Reading ---- */

int old_load_key(struct old_machine *m, const void *record, size_t len)
{
	struct bytes_in in = bytes_in_of(record, len);
	struct bytes_in fields = bytes_part(&in, 69);
	struct bytes_in name = bytes_part(&in, bytes_u8(&in));
	struct bytes_in note = bytes_chunk(&in);

	if (in.bad || bytes_left(&in) != 0 ||
	    !name_is_good(name.at, bytes_left(&name)) ||
	    old_key_find(m, name) != NULL)
		return -EBADMSG;
	struct old_key *key = old_key_add(m, name);

	key->id = bytes_u64(&fields);
	key->token = bytes_u64(&fields);
	key->claimed_us = bytes_u64(&fields);
	key->since_us = bytes_u64(&fields);
	key->note_us = bytes_u64(&fields);
	key->holder = bytes_u32(&fields);
	key->from = bytes_u32(&fields);
	key->claimer = bytes_u32(&fields);
	key->uid = bytes_u32(&fields);
	key->gid = bytes_u32(&fields);
	key->backoff_ms = bytes_u32(&fields);
	key->takes = bytes_u16(&fields);
	key->state = bytes_u8(&fields);
	key->reason = bytes_u8(&fields);
	key->is_submitting = bytes_u8(&fields) != 0;
	old_key_set_note(key, note);
	return 0;
}

static void load_node(struct old_node *n, struct bytes_in *in)
{
	bytes_copy(in, &n->id, sizeof(n->id));
	bytes_copy(in, &n->life, sizeof(n->life));
	n->boot = bytes_u64(in);
	n->epoch = bytes_u64(in);
	n->up_us = bytes_u64(in);
	n->weight = bytes_u32(in);
	n->grace_ms = bytes_u32(in);
	bytes_copy(in, n->host, sizeof(n->host));
	n->is_up = bytes_u8(in) != 0;
	n->is_client = bytes_u8(in) != 0;
	n->is_draining = bytes_u8(in) != 0;
	n->floor = bytes_u64(in);
	bytes_copy(in, n->name, bytes_u8(in));
}

static void load_reply_cache(struct old_node *n, struct bytes_in *in)
{
	for (uint32_t left = bytes_u32(in); left > 0 && !in->bad; left--) {
		uint64_t seq = bytes_u64(in);
		uint32_t n_ops = bytes_u32(in);

		bytes_take(in, (size_t)n_ops * ANSWER_BYTES);
		n->answered[seq % OLD_WINDOW] = (uint16_t)n_ops;
		n->n_answers += n_ops;
	}
}

int old_load_meta(struct old_machine *m, const void *meta, size_t len)
{
	struct bytes_in in = bytes_in_of(meta, len);

	if (bytes_u8(&in) != 1)
		return -EBADMSG;
	/* Skip hash and n_keys. The store's checksums already cover the keys. */
	bytes_take(&in, 8 + 8);
	m->index = bytes_u64(&in);
	m->now_ms = bytes_u64(&in);
	m->epoch = bytes_u64(&in);
	m->token = bytes_u64(&in);
	m->most_up = bytes_u32(&in);
	old_read_settings(m, &in);
	uint32_t n_nodes = bytes_u32(&in);

	in.bad |= n_nodes > OLD_NODES_MAX;
	while (m->n_nodes < n_nodes && !in.bad)
		load_node(old_node_add(m), &in);
	for (uint32_t v = 0; v < m->vnodes; v++)
		m->owners[v] = bytes_u32(&in);
	for (uint32_t i = 0; i < m->n_nodes; i++)
		load_reply_cache(&m->nodes[i], &in);
	return in.bad || bytes_left(&in) != 0 ? -EBADMSG : 0;
}

/* ---- Writing ---- */

/* Return the number of failed attempts of key. The old release counted an attempt when
 * it began, but 1.0.0 counts it only when it fails. */
static uint16_t failures_of(const struct old_key *key)
{
	bool is_worked_on =
		key->state == RING_HELD || key->state == RING_RELEASING;

	return (uint16_t)(key->takes - (is_worked_on && key->takes > 0));
}

/* Encode the record of key, except for the bytes of its note. */
static void encode_key_fields(struct buf *b, const struct old_key *key,
			      uint64_t now_ms)
{
	const uint64_t wide[] = {key->id,	key->token, key->claimed_us,
				 key->since_us, now_ms,	    key->note_us};
	const uint32_t narrow[] = {key->holder, key->from, key->claimer,
				   key->uid,	key->gid,  key->backoff_ms};

	for (size_t i = 0; i < sizeof(wide) / sizeof(wide[0]); i++)
		buf_u64(b, wide[i]);
	for (size_t i = 0; i < sizeof(narrow) / sizeof(narrow[0]); i++)
		buf_u32(b, narrow[i]);
	buf_u16(b, failures_of(key));
	buf_u8(b, key->state);
	buf_u8(b, key->reason);
	buf_u8(b, key->is_submitting);
	buf_u8(b, key->name_len);
	buf_put(b, key->name, key->name_len);
	buf_u16(b, 0); /* the length of the error message */
	buf_u32(b, (uint32_t)key->note.len);
}

/* Append the records of all keys to out. Returns the sum of their hashes, which is part
 * of the state hash. */
static uint64_t put_keys(const struct old_machine *m, struct store_batch *out)
{
	struct buf fields = {0};
	uint64_t sum = 0;

	for (struct old_key *key = m->keys; key != NULL; key = key->hh.next) {
		fields.len = 0;
		encode_key_fields(&fields, key, m->now_ms);
		sum += XXH3_64bits(fields.base, fields.len);
		if (key->note.len > 0)
			sum += XXH3_64bits_withSeed(key->note.base,
						    key->note.len, key->id);
		buf_u64(&out->records, key->id);
		buf_u32(&out->records, (uint32_t)(fields.len + key->note.len));
		buf_put(&out->records, fields.base, fields.len);
		buf_put(&out->records, key->note.base, key->note.len);
		out->n_records++;
	}
	free(fields.base);
	return sum;
}

static void put_node(struct buf *b, const struct old_machine *m, uint32_t index)
{
	const struct old_node *n = &m->nodes[index];

	buf_put(b, &n->id, sizeof(n->id));
	buf_u32(b, index);
	buf_put(b, &n->life, sizeof(n->life));
	buf_u64(b, n->boot);
	buf_u64(b, n->epoch);
	buf_u64(b, n->up_us);
	buf_u64(b, n->is_up ? 0 : m->now_ms); /* when it went down */
	buf_u32(b, n->weight);
	buf_u32(b, n->grace_ms);
	buf_put(b, n->host, sizeof(n->host));
	buf_u8(b, n->is_up);
	buf_u8(b, n->is_client);
	buf_u8(b, n->is_draining);
	buf_u64(b, n->floor);
	buf_u8(b, (uint8_t)strlen(n->name));
	buf_put(b, n->name, strlen(n->name));
}

static void encode_meta_header(struct buf *b, const struct old_machine *m)
{
	buf_u64(b, m->index);
	buf_u64(b, m->now_ms);
	buf_u64(b, m->epoch);
	buf_u64(b, m->token);
	buf_u32(b, m->most_up);
	buf_put(b, &m->cluster, sizeof(m->cluster));
	buf_u32(b, m->vnodes);
	buf_u8(b, (uint8_t)m->claims);
	buf_u32(b, m->lease_ms);
	buf_u32(b, m->calm_ms);
	buf_u32(b, m->max_attempts);
	buf_u32(b, m->handover_timeout_ms);
	buf_u32(b, KEEP_S);
	buf_u32(b, m->n_nodes);
	for (uint32_t i = 0; i < m->n_nodes; i++)
		put_node(b, m, i);
	for (uint32_t v = 0; v < m->vnodes; v++)
		buf_u32(b, m->owners[v]);
}

/* The reply cache is omitted, because the daemons that could resend a request have
 * exited. */
void old_convert(const struct old_machine *m, struct store_batch *out)
{
	uint64_t key_sum = put_keys(m, out);
	struct buf hashed = {0};

	encode_meta_header(&hashed, m);
	size_t head_len = hashed.len;

	buf_u64(&hashed, out->n_records);
	buf_u64(&hashed, key_sum);
	buf_u64(&hashed, 0); /* the hash sum of the reply cache */
	buf_u64(&hashed, 0); /* the hash sum of the elections */

	buf_u8(&out->meta, 1);
	buf_u64(&out->meta, XXH3_64bits(hashed.base, hashed.len));
	buf_u64(&out->meta, out->n_records);
	buf_put(&out->meta, hashed.base, head_len);
	for (uint32_t i = 0; i < m->n_nodes; i++)
		buf_u32(&out->meta, 0); /* an empty reply cache */
	buf_u32(&out->meta, 0);		/* no elections */
	free(hashed.base);
}
