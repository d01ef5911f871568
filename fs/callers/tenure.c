/* SPDX-License-Identifier: MIT */
#include "fs/callers/tenure.h"

#include <stdlib.h>
#include <string.h>

#include "fs/vfs/journal.h"
#include "fs/vfs/save.h"
#include "gossip/base/hash.h"
#include "gossip/base/util.h"

#include <utlist.h>

#define N_BUCKETS 1024

struct tenure {
	uint64_t handle;
	struct tenants who;
	uint32_t queue;
	uint64_t id;	/* of the key, while the attempt runs; then 0 */
	uint64_t token; /* of the one attempt that is not hidden, or 0 */
	struct tenure *prev, *next; /* in the bucket of its name */
	UT_hash_handle hh;	    /* by handle */
	char name[];
};

struct tenures {
	struct tenure *by_handle, *by_name[N_BUCKETS];
};

static struct tenure **bucket_of(const struct tree *t, const char *name)
{
	return &t->tenures->by_name[hash_bytes(name, strlen(name)) % N_BUCKETS];
}

static struct tenure *first_of_all(const struct tree *t)
{
	return t->tenures != NULL ? t->tenures->by_handle : NULL;
}

static struct tenure *find(const struct tree *t, uint64_t handle)
{
	struct tenure *all = first_of_all(t), *e = NULL;

	HASH_FIND(hh, all, &handle, sizeof(handle), e);
	return e;
}

/* Return the first tenure of key's name from e on, or NULL. */
static struct tenure *skip_others(struct tenure *e, const struct ring_key *key)
{
	while (e != NULL &&
	       (e->queue != key->queue || strcmp(e->name, key->name) != 0))
		e = e->next;
	return e;
}

static struct tenure *first_of(const struct tree *t, const struct ring_key *key)
{
	return first_of_all(t) != NULL
		       ? skip_others(*bucket_of(t, key->name), key)
		       : NULL;
}

static struct tenure *add(struct tree *t, uint64_t handle, uint32_t queue,
			  const char *name)
{
	size_t size = strlen(name) + 1;
	struct tenure *e = xcalloc(1, sizeof(*e) + size);

	if (t->tenures == NULL)
		t->tenures = xcalloc(1, sizeof(*t->tenures));
	struct tenure **bucket = bucket_of(t, name);

	e->handle = handle;
	e->queue = queue;
	memcpy(e->name, name, size);
	HASH_ADD(hh, t->tenures->by_handle, handle, sizeof(e->handle), e);
	DL_APPEND(*bucket, e);
	return e;
}

static void drop(struct tree *t, struct tenure *e)
{
	struct tenure **bucket = bucket_of(t, e->name);

	journal_add(t->journal, JOURNAL_TENURE, e->handle, e->name, 0);
	HASH_DEL(t->tenures->by_handle, e);
	DL_DELETE(*bucket, e);
	free(e);
}

static void write_records(struct tree *t, const struct tenure *e)
{
	journal_add(t->journal, JOURNAL_OPENER, e->handle, NULL,
		    family_pack(e->who.opener));
	journal_add(t->journal, JOURNAL_LOCKER, e->handle, NULL,
		    family_pack(e->who.taker));
	journal_add(t->journal, JOURNAL_TENURE, e->handle, e->name,
		    e->queue + UINT64_C(1));
}

void tenure_begin(struct tree *t, uint64_t handle, const struct ring_key *key,
		  const struct tenants *who)
{
	tenure_end(t, handle);
	struct tenure *e = add(t, handle, key->queue, key->name);

	e->who = *who;
	if (who->opener.head == 0) /* the journal needs one */
		e->who.opener = who->taker;
	e->id = key->id;
	e->token = key->token;
	write_records(t, e);
}

void tenure_end(struct tree *t, uint64_t handle)
{
	struct tenure *e = find(t, handle);

	if (e != NULL)
		drop(t, e);
}

/* One change can stand for many entries of the log, so the success may be that of another
 * node, or of a user who has closed the key later. A move to done/ raises the token, and a
 * removal does not. */
static bool has_succeeded(const struct tree *t, const struct tenure *e,
			  const struct ring_change *change)
{
	const struct ring_key *key = change->key;

	if (change->has_succeeded)
		return key->from == ring_self(t->ring) &&
		       ring_rare(key->extra)->closer == 0;
	return change->removed && !change->is_skipped && !key->is_aborted &&
	       ring_key_is_running(key) && key->token == e->token;
}

void tenure_on_change(struct tree *t, const struct ring_change *change)
{
	const struct ring_key *key = change->key;

	for (struct tenure *e = first_of(t, key), *next; e != NULL; e = next) {
		next = skip_others(e->next, key);
		if (e->id != key->id)
			continue;
		if (has_succeeded(t, e, change))
			drop(t, e);
		else if (change->removed || key->token != e->token ||
			 !ring_key_is_running(key))
			e->id = 0;
	}
}

void tenure_on_op(struct tree *t, const struct ring_op *op, pid_t tid)
{
	if (op->type != RING_CLAIM && op->type != RING_TAKE)
		return;
	const struct ring_key *key = ring_find_id(t->ring, op->got_id);
	struct tenure *first = key != NULL ? first_of(t, key) : NULL;
	struct lineage l = {.tid = tid};

	while (first != NULL && lineage_next(&l))
		for (struct tenure *e = first; e; e = skip_others(e->next, key))
			if (tenants_include(&e->who, l.pid)) {
				e->id = 0;
				e->token = op->got_token;
			}
}

bool tenure_is_lost(const struct tree *t, const struct ring_key *key,
		    const struct tenants *current, pid_t tid)
{
	struct tenure *first = first_of(t, key);
	struct lineage l = {.tid = tid};

	while (first != NULL && first->id == key->id &&
	       first->token == key->token)
		first = skip_others(first->next, key);
	while (first != NULL && lineage_next(&l) &&
	       !tenants_include(current, l.pid))
		for (struct tenure *e = first; e; e = skip_others(e->next, key))
			if (tenants_include(&e->who, l.pid))
				return tenants_exist(current) ||
				       e->token != key->token;
	return false;
}

/* ---- Restarts ---- */

void tenure_record(struct tree *t)
{
	for (const struct tenure *e = first_of_all(t); e; e = e->hh.next)
		write_records(t, e);
}

/* A worker that has kept its key has a new tenure already. */
static void replay_tenure(void *tree, const struct journal_record *r)
{
	if (find(tree, r->id) == NULL)
		add(tree, r->id, (uint32_t)(r->value - 1), r->name);
}

static void replay_tenant(void *tree, const struct journal_record *r)
{
	struct tenure *e = find(tree, r->id);

	if (e == NULL || e->id != 0)
		return;
	if (r->kind == JOURNAL_OPENER)
		e->who.opener = family_unpack(r->value);
	else if (e->who.opener.head != 0) /* else the file was closed */
		e->who.taker = family_unpack(r->value);
}

void tenure_replay(struct tree *t, struct bytes_in records)
{
	journal_replay(records, JOURNAL_TENURE, replay_tenure, t);
	journal_replay(records, JOURNAL_OPENER, replay_tenant, t);
	journal_replay(records, JOURNAL_LOCKER, replay_tenant, t);
	for (struct tenure *e = first_of_all(t), *next; e != NULL; e = next) {
		next = e->hh.next;
		if (e->id == 0 &&
		    !tenants_include(&e->who, e->who.opener.head) &&
		    !tenants_include(&e->who, e->who.taker.head))
			drop(t, e);
	}
}

/* ---- Upgrades ---- */

void tenure_save(struct tree *t, struct buf *out)
{
	struct buf all = {0};

	for (const struct tenure *e = first_of_all(t); e; e = e->hh.next) {
		buf_string(&all, e->name);
		buf_u64(&all, e->handle);
		buf_u32(&all, e->queue);
		buf_u64(&all, family_pack(e->who.opener));
		buf_u64(&all, family_pack(e->who.taker));
		buf_u64(&all, e->id);
		buf_u64(&all, e->token);
	}
	tree_save_fields(&all, out);
}

void tenure_load(struct tree *t, struct bytes_in *in)
{
	struct bytes_in all = tree_load_fields(in);

	while (bytes_left(&all) > 0 && !all.bad) {
		char *name = buf_string_of(&all);
		uint64_t handle = bytes_u64(&all);
		struct tenure *e = add(t, handle, bytes_u32(&all), name);

		free(name);
		e->who.opener = family_unpack(bytes_u64(&all));
		e->who.taker = family_unpack(bytes_u64(&all));
		e->id = bytes_u64(&all);
		e->token = bytes_u64(&all);
	}
	in->bad |= all.bad;
}

void tenure_finish(struct tree *t)
{
	if (t->tenures != NULL)
		HASH_FREE_ALL(t->tenures->by_handle);
	free(t->tenures);
	t->tenures = NULL;
}
