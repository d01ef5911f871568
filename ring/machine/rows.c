/* SPDX-License-Identifier: MIT */
/* The machine to and from the store, and its hash.
 *
 *   record  id u64 | token u64 | claimed_us u64 | since_us u64 | since_ms u64
 *           | note_us u64 | holder u32 | from u32 | claimer u32 | uid u32
 *           | gid u32 | backoff_ms u32 | attempts u16 | state u8 | reason u8
 *           | submitting u8 | name_len u8 | name | error_len u16 | error
 *           | note_len u32 | note | tagged fields (schema.c, extra.c)
 *
 *   meta    version u8 | hash u64 | n_keys u64 | head | rows | elections | tail
 *   tail    version 1, at feature level 1: memory_mib u32, if it was ever set
 *           version 2, above that: tagged fields, see enum meta_tag
 *   head    index u64 | now_ms u64 | epoch u64 | token u64 | most_up u32
 *           | cluster 16 | vnodes u32 (0: no first entry yet) | claims u8
 *           | lease_ms u32 | calm_ms u32 | max_attempts u32
 *           | handover_timeout_ms u32 | keep_s u32
 *           | n_nodes u32 | nodes | vnodes times: owner u32
 *   node    id 16 | index u32 | life 16 | boot u64 | epoch u64 | up_us u64
 *           | down_ms u64 | weight u32 | grace_ms u32 | host 32 | up u8
 *           | is_client u8 | flags u8 | floor u64 | name_len u8 | name
 *   flags   1: it drains; 2 times enum ring_disk; 8: voting (entry.c) follows the
 *           name; 16: then a streak (flapping.c) follows; 32: then the last job
 *           follows, as ready_us u64 | ended_ms u64; 64: then the version of its
 *           values follows, as life u64 | number u64
 *   rows    per node: n_rows u32 | n_rows times: as row_put() has it
 *   elections  as election_put()
 *
 * The hash covers the head, the number and the sum of all records, the sum of
 * all rows, that of the elections, and the tail. These include
 * everything that decides what the next entry does. A machine that was loaded
 * is compared by its hash with the one that was collected. */
#include "ring/machine/machine_impl.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <xxhash.h>

#include "gossip/base/fields.h"
#include "gossip/base/mem.h"
#include "ring/machine/placement.h"

#define NODE_VOTING  8U	 /* a flag */
#define NODE_STREAK  16U /* a flag */
#define NODE_JOB     32U /* a flag */
#define NODE_VALUES  64U /* a flag */
#define ROW_BYTES    (8 + 4)
#define ANSWER_BYTES (4 + 8 + 8)

#define SLICE_BYTES (4u << 20) /* of a snapshot */

enum meta_version {
	META_FIXED = 1,
	META_TAGGED = 2,
};

enum meta_tag {
	META_LEVEL = 1,
	META_MEMORY = 2,
	META_SETTINGS = 3,
	META_LAST_QUEUE = 4,
	META_QUEUE = 5,	     /* one for each: see queues.c */
	META_FAILURES = 6,   /* see waiters.c */
	META_DISCARDED = 7,  /* keys of the top level */
	META_FORMER = 8,     /* see known.c */
	META_SWEEPS = 11,    /* see sweep.c */
	META_PLAN = 12,	     /* see moves.c */
	META_ROUNDS = 13,    /* see waiters.c */
	META_SUCCEEDED = 14, /* keys that workers of the top level have taken */
	META_SUSPECTS = 15,  /* of the top level */
	META_PROLONGATION = 16,
	META_PROLONG_MS = 17,
	META_PATIENCE = 18,  /* of the top level */
	META_UNTAKEN = 19,   /* the top level's n_succeeded_untaken */
	META_FAILED = 20,    /* attempts at the top level */
	META_LAST_DONE = 21, /* at the top level */
	META_GROUPS = 32,    /* see groups.c; the hash has their sum instead */
	META_POLICY = 64,    /* plus an enum ring_policy; see policy_tag() */
};

/* Return the tag of a field of the top level's policy. */
static uint32_t policy_tag(enum ring_policy p)
{
	return p == RING_POLICY_PATIENCE ? META_PATIENCE : META_POLICY + p;
}

/* ---- To the store ---- */

static void put_node(struct buf *b, const struct node *n)
{
	size_t len = strlen(n->pub.name);
	bool has_voting = entry_has_voting(&n->pub.voting);
	bool has_streak = n->streak.n_crashes > 0;
	bool has_job = n->last_job.ended_ms > 0;
	bool has_values = n->pub.values.number > 0;

	buf_put(b, n->pub.id.b, sizeof(n->pub.id.b));
	buf_u32(b, n->pub.index);
	buf_put(b, n->life.b, sizeof(n->life.b));
	buf_u64(b, n->pub.boot);
	buf_u64(b, n->pub.epoch);
	buf_u64(b, n->pub.up_us);
	buf_u64(b, n->down_ms);
	buf_u32(b, n->pub.weight);
	buf_u32(b, n->grace_ms);
	buf_put(b, n->host, sizeof(n->host));
	buf_u8(b, n->pub.up);
	buf_u8(b, n->pub.is_client);
	buf_u8(b, (uint8_t)(n->pub.is_draining | n->pub.disk << 1 |
			    (has_voting ? NODE_VOTING : 0) |
			    (has_streak ? NODE_STREAK : 0) |
			    (has_job ? NODE_JOB : 0) |
			    (has_values ? NODE_VALUES : 0)));
	buf_u64(b, n->floor);
	buf_u8(b, (uint8_t)len);
	buf_put(b, n->pub.name, len);
	if (has_voting)
		entry_put_voting(b, &n->pub.voting);
	if (has_streak)
		flapping_put(b, n);
	if (has_job) {
		buf_u64(b, n->last_job.ready_us);
		buf_u64(b, n->last_job.ended_ms);
	}
	if (has_values) {
		buf_u64(b, n->pub.values.life);
		buf_u64(b, n->pub.values.number);
	}
}

static void put_head(struct buf *b, const struct machine *k)
{
	struct ring_settings initial = k->settings;

	initial.lease_ms = k->initial_lease_ms;
	buf_u64(b, k->index);
	buf_u64(b, k->now_ms);
	buf_u64(b, k->epoch);
	buf_u64(b, k->token);
	buf_u32(b, k->most_up);
	buf_put(b, k->cluster.b, sizeof(k->cluster.b));
	entry_put_settings(b, &initial);
	buf_u32(b, k->n_nodes);
	for (uint32_t i = 0; i < k->n_nodes; i++)
		put_node(b, k->nodes[i]);
	for (uint32_t v = 0; v < k->settings.vnodes; v++)
		buf_u32(b, k->owners[v]);
}

static void put_rows(struct buf *b, const struct node *n)
{
	uint32_t n_rows = 0;

	for (uint32_t i = 0; i < n->cap_rows; i++)
		n_rows += n->rows[i] != NULL;
	buf_u32(b, n_rows);
	for (uint32_t i = 0; i < n->cap_rows; i++)
		if (n->rows[i] != NULL)
			row_put(b, n->rows[i]);
}

static void put_queues(struct buf *b, const struct machine *k)
{
	struct buf inner = {0};

	if (k->last_queue != 0)
		field_put_number(b, META_LAST_QUEUE, k->last_queue);
	for (size_t i = 0; i < k->n_queues; i++) {
		queue_put(&inner, k->queues[i]);
		field_put_nested(b, META_QUEUE, &inner);
	}
	if (k->n_failures > 0) {
		depend_put(&inner, k);
		field_put_nested(b, META_FAILURES, &inner);
	}
	if (k->top.pub.n_discarded > 0)
		field_put_number(b, META_DISCARDED, k->top.pub.n_discarded);
	if (k->n_former > 0) {
		former_put(&inner, k);
		field_put_nested(b, META_FORMER, &inner);
	}
	if (k->sweeps != NULL) {
		sweep_put(&inner, k);
		field_put_nested(b, META_SWEEPS, &inner);
	}
	if (k->plan != NULL) {
		move_put(&inner, k);
		field_put_nested(b, META_PLAN, &inner);
	}
	if (k->rounds != NULL) {
		depend_put_rounds(&inner, k);
		field_put_nested(b, META_ROUNDS, &inner);
	}
	if (k->top.pub.n_succeeded > 0)
		field_put_number(b, META_SUCCEEDED, k->top.pub.n_succeeded);
	if (k->top.pub.n_succeeded_untaken > 0)
		field_put_number(b, META_UNTAKEN,
				 k->top.pub.n_succeeded_untaken);
	if (k->top.pub.n_failed > 0)
		field_put_number(b, META_FAILED, k->top.pub.n_failed);
	if (k->top.pub.last_done_us > 0)
		field_put_number(b, META_LAST_DONE, k->top.pub.last_done_us);
	if (k->top.suspects.n > 0) {
		suspects_put(&inner, &k->top);
		field_put_nested(b, META_SUSPECTS, &inner);
	}
	free(inner.base);
}

static void put_tail(struct buf *b, const struct machine *k)
{
	struct buf settings = {0};

	if (k->level == 1) {
		if (k->memory_mib != 0)
			buf_u32(b, k->memory_mib);
		return;
	}
	field_put_number(b, META_LEVEL, k->level);
	if (k->memory_mib != 0)
		field_put_number(b, META_MEMORY, k->memory_mib);
	ring_settings_put(&settings, &k->settings, k->level);
	field_put_nested(b, META_SETTINGS, &settings);
	free(settings.base);
	put_queues(b, k);
	if (k->prolongation != 0) {
		field_put_number(b, META_PROLONGATION, k->prolongation);
		field_put_number(b, META_PROLONG_MS, k->prolong_ms);
	}
	for (enum ring_policy p = 0; p < RING_N_POLICIES; p++)
		if (k->top.pub.policy[p] !=
			    ring_policy_default(p, &k->settings) ||
		    (p == RING_POLICY_KEEP && k->top.has_keep))
			field_put_number(b, policy_tag(p),
					 k->top.pub.policy[p]);
}

static void put_groups(struct buf *b, const struct machine *k)
{
	struct buf groups = {0};

	groups_put(&groups, k);
	if (groups.len > 0)
		field_put_nested(b, META_GROUPS, &groups);
	free(groups.base);
}

static uint64_t n_keys(const struct machine *k)
{
	return k->by_id.n;
}

uint64_t machine_hash(const struct machine *k)
{
	struct buf b = {0};
	uint64_t hash;

	if (machine_is_moving(k))
		return 0;
	put_head(&b, k);
	buf_u64(&b, n_keys(k));
	buf_u64(&b, k->key_sum);
	buf_u64(&b, k->row_sum);
	buf_u64(&b, election_sum(k));
	put_tail(&b, k);
	if (k->group_sum != 0)
		buf_u64(&b, k->group_sum);
	hash = XXH3_64bits(b.base, b.len);
	free(b.base);
	return hash;
}

/* Fix what the batch will have: all but the records of the dirty keys is written
 * at once. */
static void begin_collecting(struct machine *k)
{
	struct store_batch *out = &k->collection.batch;

	machine_move_all(k);
	for (uint32_t i = 0; i < k->ended.n; i++) {
		buf_u64(&out->records, k->ended.at[i]);
		buf_u32(&out->records, 0);
		out->n_records++;
	}
	ids_finish(&k->ended);
	k->collection.keys = k->dirty;
	k->collection.n_seen = 0;
	k->dirty = (struct ids){0};
	k->n_collections++;

	buf_u8(&out->meta, k->level == 1 ? META_FIXED : META_TAGGED);
	buf_u64(&out->meta, machine_hash(k));
	buf_u64(&out->meta, n_keys(k));
	put_head(&out->meta, k);
	for (uint32_t i = 0; i < k->n_nodes; i++)
		put_rows(&out->meta, k->nodes[i]);
	election_put(&out->meta, k);
	put_tail(&out->meta, k);
	put_groups(&out->meta, k);
}

/* Returns whether keys are left. */
static bool collect_slice(struct machine *k)
{
	struct collection *c = &k->collection;
	size_t end = c->batch.records.len + SLICE_BYTES;

	for (uint32_t i = 0; i < k->slice && c->n_seen < c->keys.n &&
			     c->batch.records.len < end;
	     i++) {
		struct ring_key *key =
			machine_find_id(k, c->keys.at[c->n_seen++]);

		if (key != NULL)
			key_collect(k, key);
	}
	if (c->n_seen < c->keys.n)
		return true;
	ids_finish(&c->keys);
	return false;
}

bool machine_collect_slice(struct machine *k, struct store_batch *out)
{
	struct store_batch *batch = &k->collection.batch;

	assert(out->records.base == NULL && out->meta.base == NULL);
	if (batch->meta.len == 0)
		begin_collecting(k);
	if (collect_slice(k))
		return false;
	batch->snapshot = out->snapshot;
	*out = *batch;
	*batch = (struct store_batch){0};
	return true;
}

void machine_collect(struct machine *k, struct store_batch *out)
{
	while (collect_slice(k))
		;
	k->collection.batch.meta.len = 0; /* it is of an earlier entry */
	while (!machine_collect_slice(k, out))
		;
}

/* ---- From the store ---- */

static int bad_unless(bool cond)
{
	return cond ? 0 : -EBADMSG;
}

/* False: a value is out of range, and may not fit its bit field. */
static bool get_fields(struct bytes_in *r, struct ring_key *key)
{
	key->id = bytes_u64(r);
	key->token = bytes_u64(r);
	key->claimed_us = bytes_u64(r);
	key->since_us = bytes_u64(r);
	key->since_ms = bytes_u64(r);
	key->note_us = bytes_u64(r);
	key->holder = bytes_u32(r);
	key->from = bytes_u32(r);
	key->claimer = bytes_u32(r);
	key->uid = bytes_u32(r);
	key->gid = bytes_u32(r);
	key->backoff_ms = bytes_u32(r);
	key->attempts = bytes_u16(r);
	uint8_t state = bytes_u8(r);
	uint8_t reason = bytes_u8(r);
	uint8_t submitting = bytes_u8(r);

	key->state = state;
	key->reason = reason;
	key->submitting = submitting;
	return state <= RING_BLOCKED && reason <= RING_RETRIED &&
	       submitting <= 1;
}

static bool fields_valid(const struct ring_key *key)
{
	bool held = key->state == RING_HELD || key->state == RING_RELEASING;

	return key->id > 0 && key->id <= key->token &&
	       key->cause < RING_N_CAUSES &&
	       (!held || key->holder != RING_NONE) &&
	       (key->state < RING_PARKED || key->holder == RING_NONE) &&
	       (held || key->queue == RING_TOP || key->holder == RING_NONE) &&
	       key->submitting <= (key->state == RING_OFFERED);
}

static struct ring_key *get_key(struct machine *k,
				const struct ring_key *fields, const char *name,
				size_t len)
{
	struct ring_key *key = key_alloc(name, len);

	memcpy(key, fields, offsetof(struct ring_key, name_len));
	k->loaded = xgrown((void *)k->loaded, k->n_loaded, &k->cap_loaded,
			   sizeof(struct ring_key *));
	k->loaded[k->n_loaded++] = key;
	return key;
}

int machine_load_key(struct machine *k, const void *record, size_t len)
{
	struct bytes_in r = bytes_in_of(record, len);
	struct ring_key fields = {0}, *key;
	const char *name;
	const void *note, *error;
	size_t name_len, error_len;
	uint32_t note_len;

	k->loading = true;
	if (!get_fields(&r, &fields))
		return -EBADMSG;
	name_len = bytes_u8(&r);
	name = (const char *)bytes_take(&r, name_len);
	error_len = bytes_u16(&r);
	error = bytes_take(&r, error_len);
	note_len = bytes_u32(&r);
	note = bytes_take(&r, note_len);
	if (!schema_get(&schema_key, &r, &fields) || note_len > RING_NOTE_MAX ||
	    !text_fits(error, error_len, RING_ERROR_MAX) ||
	    name_check(name, name_len) != 0 || !fields_valid(&fields))
		return -EBADMSG;

	key = get_key(k, &fields, name, name_len);
	if (error_len > 0)
		text_replace(&extra_of(key)->error, error, error_len);
	key->note_len = note_len;
	if (note_len > 0) {
		key->note = xmalloc(note_len);
		memcpy(key->note, note, note_len);
	}
	if (!extra_get(r, key))
		return -EBADMSG;
	key_loaded(k, key);
	return 0;
}

static int get_settings(struct bytes_in *r, struct machine *k)
{
	const uint8_t *cluster = bytes_take(r, sizeof(k->cluster.b));
	struct ring_settings s = entry_get_settings(r);

	if (r->bad)
		return -EBADMSG;
	if (s.vnodes == 0)
		return 0;
	if (!entry_settings_valid(&s))
		return -EBADMSG;
	memcpy(k->cluster.b, cluster, sizeof(k->cluster.b));
	k->settings = s;
	k->initial_lease_ms = s.lease_ms;
	queue_init_policy(k, &k->top);
	k->started = true;
	machine_place_alloc(k);
	return 0;
}

static bool get_last_job(struct bytes_in *r, struct last_job *job)
{
	job->ready_us = bytes_u64(r);
	job->ended_ms = bytes_u64(r);
	return !r->bad && job->ended_ms > 0;
}

static bool get_values(struct bytes_in *r, struct values_version *values)
{
	values->life = bytes_u64(r);
	values->number = bytes_u64(r);
	return !r->bad && values->number > 0;
}

static int get_node(struct bytes_in *r, struct machine *k)
{
	const uint8_t *id = bytes_take(r, sizeof(struct gossip_id));
	struct ring_node pub = {.index = bytes_u32(r)};
	const uint8_t *life = bytes_take(r, sizeof(struct gossip_id));
	struct node *n;
	const uint8_t *host;
	const char *name;
	size_t len;
	uint64_t down_ms, floor;
	uint32_t grace_ms;
	uint8_t up, is_client, flags;

	pub.boot = bytes_u64(r);
	pub.epoch = bytes_u64(r);
	pub.up_us = bytes_u64(r);
	down_ms = bytes_u64(r);
	pub.weight = bytes_u32(r);
	grace_ms = bytes_u32(r);
	host = bytes_take(r, RING_HOST_SIZE);
	up = bytes_u8(r);
	is_client = bytes_u8(r);
	flags = bytes_u8(r);
	floor = bytes_u64(r);
	len = bytes_u8(r);
	name = (const char *)bytes_take(r, len);
	if ((flags & NODE_VOTING) != 0)
		pub.voting = entry_get_voting(r);
	bool has_streak = flags & NODE_STREAK, has_job = flags & NODE_JOB;
	bool has_values = flags & NODE_VALUES;

	flags &=
		(uint8_t) ~(NODE_VOTING | NODE_STREAK | NODE_JOB | NODE_VALUES);
	if (r->bad || name_check(name, len) != 0 || floor == 0 || up > 1 ||
	    is_client > 1 || flags >> 1 > RING_DISK_FULL ||
	    down_ms > k->now_ms || pub.index % MACHINE_NODES_MAX != k->n_nodes)
		return -EBADMSG;
	pub.up = up;
	pub.is_client = is_client;
	pub.is_draining = flags & 1;
	pub.disk = flags >> 1;
	memcpy(pub.id.b, id, sizeof(pub.id.b));
	memcpy(pub.name, name, len);
	if (machine_find_node(k, &pub.id) != RING_NONE)
		return -EBADMSG;
	n = machine_node_add(k, &pub.id, pub.index);
	n->pub = pub;
	machine_node_name(k, n);
	memcpy(n->life.b, life, sizeof(n->life.b));
	n->down_ms = down_ms;
	n->grace_ms = grace_ms;
	memcpy(n->host, host, sizeof(n->host));
	n->floor = floor;
	return bad_unless((!has_streak || flapping_get(r, n)) &&
			  (!has_job || get_last_job(r, &n->last_job)) &&
			  (!has_values || get_values(r, &n->pub.values)));
}

static int get_row(struct bytes_in *r, struct machine *k, uint32_t node)
{
	struct node *n = node_at(k, node);
	uint64_t seq = bytes_u64(r);
	uint32_t n_answers = bytes_u32(r);
	struct row *row;

	if (r->bad || seq < n->floor || seq - n->floor >= MACHINE_WINDOW ||
	    n_answers > bytes_left(r) / ANSWER_BYTES ||
	    n->n_answers + n_answers > MACHINE_ANSWERS_MAX ||
	    row_find(n, seq) != NULL)
		return -EBADMSG;
	row = xmalloc(sizeof(*row) + n_answers * sizeof(*row->answers));
	row->seq = seq;
	row->n = n_answers;
	for (uint32_t i = 0; i < n_answers; i++) {
		row->answers[i].rc = (int32_t)bytes_u32(r);
		row->answers[i].id = bytes_u64(r);
		row->answers[i].token = bytes_u64(r);
	}
	row_insert(k, node, row);
	return 0;
}

static bool is_node(const struct machine *k, uint32_t node)
{
	return node == RING_NONE || node_at(k, node) != NULL;
}

static int get_nodes(struct bytes_in *r, struct machine *k)
{
	uint32_t n_nodes = bytes_u32(r);
	int rc = bad_unless(n_nodes <= MACHINE_NODES_MAX);

	for (uint32_t i = 0; rc == 0 && i < n_nodes; i++)
		rc = get_node(r, k);
	for (uint32_t v = 0; rc == 0 && v < k->settings.vnodes; v++) {
		uint32_t owner = bytes_u32(r);

		k->owners[v] = owner;
		rc = bad_unless(is_node(k, owner));
	}
	if (rc == 0 && k->started)
		machine_place_count(k);
	return rc;
}

static int get_memory(struct bytes_in *r, struct machine *k)
{
	if (bytes_left(r) == 0)
		return 0;
	k->memory_mib = bytes_u32(r);
	return bad_unless(!r->bad && k->memory_mib != 0 &&
			  k->memory_mib <= RING_MEMORY_MIB_MAX);
}

static bool get_policy(struct bytes_in *r, struct field f, struct machine *k)
{
	for (enum ring_policy p = 0; p < RING_N_POLICIES; p++) {
		if (f.tag != policy_tag(p) || !ring_policy_is_at_top(p))
			continue;
		k->top.pub.policy[p] = field_number(r, f, UINT64_MAX);
		k->top.has_keep |= p == RING_POLICY_KEEP;
		return ring_policy_is_valid(p, k->top.pub.policy[p]);
	}
	return false;
}

static bool get_queues(struct bytes_in *r, struct field f, struct machine *k)
{
	if (f.tag == META_LAST_QUEUE)
		k->last_queue = (uint32_t)field_number(r, f, RING_NONE - 1);
	else if (f.tag == META_DISCARDED)
		k->top.pub.n_discarded = field_number(r, f, UINT64_MAX);
	else if (f.tag == META_SUCCEEDED)
		k->top.pub.n_succeeded = field_number(r, f, UINT64_MAX);
	else if (f.tag == META_UNTAKEN)
		k->top.pub.n_succeeded_untaken = field_number(r, f, UINT64_MAX);
	else if (f.tag == META_FAILED)
		k->top.pub.n_failed = field_number(r, f, UINT64_MAX);
	else if (f.tag == META_LAST_DONE)
		k->top.pub.last_done_us = field_number(r, f, UINT64_MAX);
	else if (f.tag == META_PATIENCE || f.tag >= META_POLICY)
		return get_policy(r, f, k);
	else if (f.tag == META_SUSPECTS)
		return suspects_get(f.value, k, &k->top);
	else if (f.tag == META_FORMER)
		return former_get(f.value, k);
	else if (f.tag == META_GROUPS)
		return groups_get(f.value, k);
	else if (f.tag == META_PLAN)
		return move_get(f.value, k);
	else if (f.tag == META_SWEEPS)
		return sweep_get(f.value, k);
	else if (f.tag == META_ROUNDS)
		buf_put(&k->loaded_rounds, f.value.at, bytes_left(&f.value));
	else if (f.tag == META_FAILURES)
		buf_put(&k->loaded_failures, f.value.at, bytes_left(&f.value));
	else
		return f.tag == META_QUEUE && queue_get(f.value, k);
	return true;
}

static int get_tagged(struct bytes_in *r, struct machine *k)
{
	struct ring_settings settings = ring_settings_unset();
	struct field f;

	while (field_next(r, &f)) {
		if (f.tag == META_LEVEL)
			k->level = (unsigned)field_number(r, f, RING_LEVEL);
		else if (f.tag == META_MEMORY)
			k->memory_mib = (uint32_t)field_number(
				r, f, RING_MEMORY_MIB_MAX);
		else if (f.tag == META_PROLONGATION)
			k->prolongation = field_number(r, f, k->index);
		else if (f.tag == META_PROLONG_MS)
			k->prolong_ms = (uint32_t)field_number(
				r, f, RING_PROLONG_MAX_MS);
		else if (f.tag == META_SETTINGS
				 ? !ring_settings_get(f.value, &settings)
				 : !get_queues(r, f, k))
			return -EBADMSG;
	}
	ring_settings_add(&k->settings, &settings, 1);
	machine_load_lease(k);
	return bad_unless(k->level > 1);
}

int machine_load_meta(struct machine *k, const void *meta, size_t len)
{
	struct bytes_in r = bytes_in_of(meta, len);
	unsigned version = bytes_u8(&r);
	int rc;

	k->loading = true;
	rc = bad_unless((version == META_FIXED || version == META_TAGGED) &&
			!k->started && k->n_nodes == 0);
	if (rc != 0)
		return rc;
	k->loaded_hash = bytes_u64(&r);
	k->loaded_keys = bytes_u64(&r);
	k->index = bytes_u64(&r);
	k->now_ms = bytes_u64(&r);
	k->epoch = bytes_u64(&r);
	k->token = bytes_u64(&r);
	k->most_up = bytes_u32(&r);
	rc = get_settings(&r, k);
	if (rc == 0)
		rc = get_nodes(&r, k);
	for (uint32_t i = 0; rc == 0 && i < k->n_nodes; i++) {
		uint32_t n_rows = bytes_u32(&r);

		rc = bad_unless(n_rows <= bytes_left(&r) / ROW_BYTES);
		for (uint32_t j = 0; rc == 0 && j < n_rows; j++)
			rc = get_row(&r, k, k->nodes[i]->pub.index);
	}
	if (rc == 0)
		rc = election_get(&r, k);
	if (rc == 0)
		rc = version == META_FIXED ? get_memory(&r, k)
					   : get_tagged(&r, k);
	return rc == 0 ? bad_unless(!r.bad && bytes_left(&r) == 0) : rc;
}

/* The nodes that it had before may be forgotten. */
static int list_key(struct machine *k, size_t i)
{
	struct ring_key *key = k->loaded[i];

	if (!is_node(k, key->holder) ||
	    (key->submitting && node_at(k, key->claimer) == NULL) ||
	    key->token > k->token || queue_of(k, key) == NULL ||
	    !table_load(k, i))
		return -EBADMSG;
	key->vnode = (uint16_t)placement_vnode(key->name, key->name_len,
					       k->settings.vnodes);
	key_group_on_load(k, key);
	index_list(k, key);
	return 0;
}

int machine_load_end(struct machine *k)
{
	struct ids dependents = {0};
	int rc = bad_unless(k->n_loaded == k->loaded_keys &&
			    (k->started || k->n_loaded == 0));

	done_review_all(k);
	table_reserve(&k->by_id, k->n_loaded);
	table_reserve(&k->by_name, k->n_loaded);
	for (size_t i = 0; rc == 0 && i < k->n_loaded; i++) {
		if (key_after(k->loaded[i]) != NULL)
			ids_push(&dependents, k->loaded[i]->id);
		rc = list_key(k, i);
	}
	table_drop_loaded(k);
	if (rc == 0)
		rc = bad_unless(depend_load_end(k, &dependents));
	ids_finish(&dependents);
	move_list_plan(k);
	queue_touch(k, &k->top);
	schedule_look(k);
	if (rc == 0)
		rc = bad_unless(machine_hash(k) == k->loaded_hash);
	if (rc == 0)
		k->loading = false;
	return rc;
}
