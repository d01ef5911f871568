/* SPDX-License-Identifier: MIT */
/* The journal has three forms of JOURNAL_WATCHERS. An upgrade passes on the same records.
 *
 *	id     name    value
 *	0      none    MARK, or MARK_STRAYS; missing if the daemon kept no such records
 *	0      NAME    1: the kernel may cache NAME in the directory
 *	a key  none    1: its offer is seen */
#include "fs/vfs/watchers.h"

#include <stdlib.h>
#include <string.h>

#include "fs/vfs/journal.h"
#include "fs/vfs/prune.h"
#include "fs/vfs/save.h"
#include "fs/vfs/watchers_core.h"
#include "gossip/base/fields.h"
#include "gossip/base/util.h"

enum {
	SLICE = 1024,	 /* keys announced in one turn of the loop */
	HIDDEN_MS = 500, /* until a hidden key is looked at again */
	MARK = 1,
	MARK_STRAYS = 2,
	TAG_CORE = 1,	 /* handover field: see save_core() */
	TAG_RECORDS = 2, /* handover field: the journal's records */
};

struct seen_key {
	uint64_t id;
	UT_hash_handle hh;
};

struct watchers {
	struct watchers_core core;
	struct pruner pruner;
	struct seen_key *seen; /* by id */
	size_t n_seen_max;     /* with more, outdated ones are removed */
	bool has_unseen;       /* false: every offer in the directory is seen */
	bool has_records;      /* the previous daemon has left them */

	/* The offers that are being announced; NULL: none. */
	uint64_t *ids;
	size_t n_ids, n_done;
};

void watchers_init(struct tree *t)
{
	t->watchers = xcalloc(1, sizeof(*t->watchers));
	t->watchers->pruner.tree = t;
	t->watchers->has_unseen = true;
}

void watchers_finish(struct tree *t)
{
	prune_finish(&t->watchers->pruner);
	HASH_FREE_ALL(t->watchers->seen);
	free(t->watchers->ids);
	free(t->watchers);
}

bool watchers_is_dir(const struct node *n)
{
	return n->dir != NULL && n->dir->which == TREE_RECOVER &&
	       n->queue == RING_TOP;
}

static fuse_ino_t dir_ino(const struct tree *t)
{
	return tree_ino_of_dir(t->dirs[TREE_RECOVER], RING_TOP);
}

struct pruner *watchers_pruner(struct tree *t)
{
	return &t->watchers->pruner;
}

static void record_mark(const struct watchers *w, struct journal *j)
{
	journal_add(j, JOURNAL_WATCHERS, 0, NULL,
		    w->core.has_strays ? MARK_STRAYS : MARK);
}

/* ---- Seen offers ---- */

static struct seen_key *find_seen(const struct watchers *w, uint64_t id)
{
	struct seen_key *s = NULL;

	HASH_FIND(hh, w->seen, &id, sizeof(id), s);
	return s;
}

static void add_seen(struct tree *t, uint64_t id)
{
	if (find_seen(t->watchers, id) != NULL)
		return;
	struct seen_key *s = xcalloc(1, sizeof(*s));

	s->id = id;
	HASH_ADD(hh, t->watchers->seen, id, sizeof(s->id), s);
	journal_add(t->journal, JOURNAL_WATCHERS, id, NULL, 1);
}

static void remove_seen(struct tree *t, struct seen_key *s)
{
	journal_add(t->journal, JOURNAL_WATCHERS, s->id, NULL, 0);
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): only the last frees it */
	HASH_DEL(t->watchers->seen, s);
	free(s);
}

/* The offer may be hidden, as during a partition, while a script still works on it. */
static bool is_offered_here(const struct tree *t, const struct ring_key *key)
{
	return key != NULL && key->state == RING_OFFERED &&
	       (key->holder == RING_NONE || key->holder == ring_self(t->ring));
}

/* Mark the offers among the top-level keys in view as seen. */
static void see_all(struct tree *t, enum ring_view view)
{
	size_t n = 0;
	uint64_t *ids = ring_list_in(t->ring, RING_TOP, view, &n);

	journal_cork(t->journal);
	for (size_t i = 0; i < n; i++)
		if (is_offered_here(t, ring_find_id(t->ring, ids[i])))
			add_seen(t, ids[i]);
	journal_uncork(t->journal);
	free(ids);
	t->watchers->has_unseen = false;
}

/* The ring reports no change for an offer that ends while it is hidden. */
static void remove_outdated(struct tree *t)
{
	struct watchers *w = t->watchers;

	journal_cork(t->journal);
	for (struct seen_key *s = w->seen, *next = NULL; s != NULL; s = next) {
		next = s->hh.next;
		if (!is_offered_here(t, ring_find_id(t->ring, s->id)))
			remove_seen(t, s);
	}
	journal_uncork(t->journal);
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): removal has updated seen */
	w->n_seen_max = 2 * (size_t)HASH_COUNT(w->seen) + SLICE;
}

void watchers_on_change(struct tree *t, const struct ring_change *change)
{
	const struct ring_key *key = change->key;

	if (key->queue != RING_TOP || ring_key_is_once(key))
		return;
	if (change->before & 1U << RING_VIEW_RECOVER &&
	    change->after & 1U << RING_VIEW_OWNED)
		watchers_core_on_work(&t->watchers->core, boot_ms());
	struct seen_key *s = find_seen(t->watchers, key->id);

	if (s != NULL && (change->removed || !is_offered_here(t, key)))
		remove_seen(t, s);
}

bool watchers_may_exist(const struct tree *t)
{
	return t->watchers->core.state >= WATCHERS_UNSURE;
}

bool watchers_can_tell(const struct tree *t)
{
	return t->watchers->pruner.support >= PRUNE_UNCHECKED;
}

bool watchers_is_unseen(const struct tree *t, const struct ring_key *key)
{
	return t->watchers->has_unseen &&
	       (key == NULL || find_seen(t->watchers, key->id) == NULL);
}

bool watchers_is_active(const struct tree *t)
{
	const struct pruner *p = &t->watchers->pruner;
	struct watchers_core core = t->watchers->core;

	core.has_strays |= p->support != PRUNE_WORKS || p->has_failed;
	return watchers_core_is_active(&core, boot_ms());
}

/* ---- Events ---- */

/* A watch on a file does not pin the directory, so a seen key always raises MODIFY. */
bool watchers_admit_event(struct tree *t, const char *name,
			  enum herald_what what)
{
	struct watchers *w = t->watchers;
	bool is_heard = watchers_may_exist(t);

	if (what == HERALD_DELETE)
		return is_heard;
	const struct ring_key *key = ring_find_in(t->ring, RING_TOP, name);

	if (key == NULL)
		return is_heard;
	if (find_seen(w, key->id) != NULL)
		return is_heard || what == HERALD_MODIFY;
	if (what == HERALD_MODIFY)
		return is_heard;
	if (w->core.state != WATCHERS_WATCHED) {
		w->has_unseen = true;
		return false;
	}
	add_seen(t, key->id);
	return true;
}

/* Return false if the key must wait, because a pending request hides it. That request may be
 * forwarding it to another node, and if it fails, the key returns without an event. */
static bool announce_key(struct tree *t, uint64_t id)
{
	const struct ring_key *key = ring_find_id(t->ring, id);

	if (key == NULL || ring_key_is_once(key) ||
	    find_seen(t->watchers, id) != NULL ||
	    !ring_key_is_reported(key, RING_VIEW_RECOVER))
		return true;
	if (!ring_shows(t->ring, key, RING_VIEW_RECOVER))
		return false;
	add_seen(t, id);
	herald_repeat(t->herald, TREE_RECOVER, key->name);
	return true;
}

static void stop_announcing(struct watchers *w)
{
	free(w->ids);
	w->ids = NULL;
}

/* Announce a slice of the unseen keys, if they are due. Returns when to go on. */
static uint64_t announce_unseen(struct tree *t, uint64_t now_ms)
{
	struct watchers *w = t->watchers;
	bool is_hidden = false;

	if (!watchers_core_announces(&w->core, now_ms) || !w->has_unseen ||
	    t->herald == NULL) {
		stop_announcing(w);
		return UINT64_MAX;
	}
	if (w->ids == NULL) {
		w->ids = ring_list_in(t->ring, RING_TOP, RING_VIEW_RECOVER,
				      &w->n_ids);
		w->n_done = 0;
	}
	journal_cork(t->journal);
	for (size_t i = 0; i < SLICE && w->n_done < w->n_ids && !is_hidden;
	     i++) {
		is_hidden = !announce_key(t, w->ids[w->n_done]);
		w->n_done += !is_hidden;
	}
	journal_uncork(t->journal);
	w->has_unseen = w->n_done < w->n_ids;
	return is_hidden ? now_ms + HIDDEN_MS : now_ms;
}

/* ---- Requests of the kernel ---- */

bool watchers_on_lookup(struct tree *t, bool is_own)
{
	struct watchers *w = t->watchers;

	if (!is_own && !watchers_may_exist(t))
		stop_announcing(w); /* its list is outdated */
	return watchers_core_on_lookup(&w->core, boot_ms(), is_own);
}

void watchers_on_forget(struct tree *t, fuse_ino_t ino, uint64_t n)
{
	struct watchers *w = t->watchers;
	bool had_strays = w->core.has_strays;

	if (ino != dir_ino(t)) {
		prune_on_forget(&w->pruner, ino);
		return;
	}
	if (!watchers_core_on_forget(&w->core, boot_ms(), n,
				     w->pruner.support == PRUNE_WORKS))
		return;
	prune_clear_names(&w->pruner);
	if (had_strays)
		record_mark(w, t->journal);
}

static void add_name(struct tree *t, const char *name)
{
	struct watchers *w = t->watchers;

	if (prune_add_name(&w->pruner, name) || w->core.has_strays)
		return;
	w->core.has_strays = true;
	record_mark(w, t->journal);
}

/* Return whether any offer is still unseen. After a restart, they are announced first. */
static bool on_use(struct tree *t, uint64_t now_ms)
{
	struct watchers *w = t->watchers;
	bool was_unsure = w->core.state == WATCHERS_UNSURE;

	watchers_core_on_use(&w->core, now_ms);
	while (was_unsure && announce_unseen(t, now_ms) == now_ms)
		continue;
	return w->has_unseen;
}

static void on_name(struct tree *t, const char *name, bool is_own)
{
	add_name(t, name);
	if (is_own) {
		watchers_core_on_cached(&t->watchers->core, boot_ms());
		return;
	}
	if (!on_use(t, boot_ms()) || strlen(name) > RING_NAME_MAX)
		return;
	const struct ring_key *key = ring_find_in(t->ring, RING_TOP, name);

	if (is_offered_here(t, key) &&
	    ring_shows(t->ring, key, RING_VIEW_RECOVER))
		add_seen(t, key->id);
}

void watchers_on_request(struct tree *t, const struct request *r, bool is_own)
{
	if (r->name == NULL)
		return;
	fuse_ino_t ino = dir_ino(t);

	if (r->ino == ino)
		on_name(t, r->name, is_own);
	if (r->new_parent == ino)
		on_name(t, r->new_name, is_own);
	if (r->ino == ino && r->type == REQUEST_UNLINK && !is_own)
		watchers_core_on_work(&t->watchers->core, boot_ms());
}

void watchers_on_listing(struct tree *t)
{
	if (on_use(t, boot_ms()))
		see_all(t, RING_VIEW_RECOVER);
}

void watchers_on_close(struct tree *t)
{
	if (watchers_may_exist(t))
		watchers_core_on_cached(&t->watchers->core, boot_ms());
}

/* ---- The run ---- */

/* Return whether a caller may hold the directory's lock, for which the helper would wait. */
static bool has_waiting_call(const struct tree *t)
{
	const struct dir *d = t->dirs[TREE_RECOVER];

	for (size_t i = 0; i < CALL_BUCKETS; i++)
		for (const struct call *c = t->waiting[i]; c; c = c->next)
			if (c->queue == RING_TOP && c->name[0] != '\0' &&
			    (c->dir == d || c->to == d))
				return true;
	return false;
}

static void ask_kernel(struct tree *t, uint64_t now_ms)
{
	struct watchers_core *core = &t->watchers->core;
	struct pruner *p = &t->watchers->pruner;

	if (p->is_sweeping ||
	    !watchers_core_is_due(core, now_ms, prune_n_names(p)))
		return;
	core->needs_visit |= p->has_failed;
	const struct watchers_facts facts = {
		.n_names = prune_n_names(p),
		.is_busy = has_waiting_call(t) ||
			   herald_backlog(t->herald, TREE_RECOVER) > 0,
		.may_sweep = prune_may_sweep(p, now_ms),
	};
	enum watchers_step step = watchers_core_step(core, now_ms, &facts);

	if (step == WATCHERS_SWEEP)
		prune_sweep(p);
	else if (step == WATCHERS_PRUNE)
		prune_directory(p);
}

bool watchers_is_busy(const struct tree *t)
{
	return t->watchers->pruner.n_visits > 0;
}

uint64_t watchers_tick(struct tree *t, uint64_t now_ms)
{
	struct watchers *w = t->watchers;
	uint64_t due_ms = UINT64_MAX;

	if (t->herald == NULL || t->draining)
		return UINT64_MAX;
	if (HASH_COUNT(w->seen) > w->n_seen_max)
		remove_outdated(t);
	if (t->session != NULL && t->device != 0 && !t->is_held) {
		due_ms = prune_tick(&w->pruner, now_ms,
				    w->core.state != WATCHERS_UNUSED);
		if (w->pruner.support == PRUNE_WORKS)
			ask_kernel(t, now_ms);
	}
	if (w->pruner.support == PRUNE_ABSENT &&
	    w->core.state == WATCHERS_UNSURE)
		watchers_core_on_use(&w->core, now_ms);
	due_ms = least(due_ms, announce_unseen(t, now_ms));
	return least(due_ms, watchers_core_due_ms(&w->core, now_ms));
}

/* ---- Restarts and upgrades ---- */

static void record_all(const struct watchers *w, struct journal *j)
{
	record_mark(w, j);
	prune_record(&w->pruner, j);
	for (const struct seen_key *s = w->seen; s != NULL; s = s->hh.next)
		journal_add(j, JOURNAL_WATCHERS, s->id, NULL, 1);
}

void watchers_record(struct tree *t)
{
	record_all(t->watchers, t->journal);
}

static void replay_record(void *tree, const struct journal_record *r)
{
	struct tree *t = tree;

	if (r->id != 0) {
		add_seen(t, r->id);
	} else if (r->name[0] != '\0') {
		add_name(t, r->name);
	} else {
		t->watchers->has_records = true;
		t->watchers->core.has_strays |= r->value == MARK_STRAYS;
	}
}

void watchers_replay(struct tree *t, struct bytes_in records)
{
	struct watchers *w = t->watchers;

	journal_replay(records, JOURNAL_WATCHERS, replay_record, t);
	if (!(t->looked_up & (size_t)1 << TREE_RECOVER))
		return;
	watchers_core_inherit(&w->core, boot_ms());
	if (w->has_records)
		return;
	/* Any offer may be in progress, and any name may be cached. */
	see_all(t, RING_VIEW_KEYS);
	w->core.has_strays = true;
	record_mark(w, t->journal);
}

/* state:1  is_inherited:1  n_refs:8  first_ms:8  announce_ms:8  lasting_ms:8  work_ms:8 */
static void save_core(const struct watchers_core *c, struct buf *out)
{
	buf_u8(out, (uint8_t)c->state);
	buf_u8(out, c->is_inherited);
	buf_u64(out, c->n_refs);
	buf_u64(out, c->first_ms);
	buf_u64(out, c->announce_ms);
	buf_u64(out, c->lasting_ms);
	buf_u64(out, c->work_ms);
}

static void load_core(struct watchers_core *c, struct bytes_in *in)
{
	c->state = (enum watchers_state)least(bytes_u8(in), WATCHERS_WATCHED);
	c->is_inherited = bytes_u8(in) != 0;
	c->n_refs = bytes_u64(in);
	c->first_ms = bytes_u64(in);
	c->announce_ms = bytes_u64(in);
	c->lasting_ms = bytes_u64(in);
	c->work_ms = bytes_u64(in);
	c->needs_visit = c->n_refs == 0 && c->state >= WATCHERS_UNSURE;
	watchers_core_on_cached(c, boot_ms());
}

void watchers_save(struct tree *t, struct buf *out)
{
	struct journal records = {.fd = -1};
	struct buf fields = {0};
	struct buf core = {0};

	save_core(&t->watchers->core, &core);
	field_put(&fields, TAG_CORE, core.base, core.len);
	record_all(t->watchers, &records);
	field_put(&fields, TAG_RECORDS, records.bytes.base, records.bytes.len);
	tree_save_fields(&fields, out);
	journal_finish(&records);
	free(core.base);
}

void watchers_load(struct tree *t, struct bytes_in *in)
{
	struct bytes_in fields = tree_load_fields(in);
	struct field f;

	while (field_next(&fields, &f)) {
		if (f.tag == TAG_CORE)
			load_core(&t->watchers->core, &f.value);
		else if (f.tag == TAG_RECORDS)
			journal_replay(f.value, JOURNAL_WATCHERS, replay_record,
				       t);
		in->bad |= f.value.bad;
	}
}
