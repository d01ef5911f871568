/* SPDX-License-Identifier: MIT */
#include "fs/herald/queue.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/herald/wire.h"
#include "gossip/base/buf.h"
#include "gossip/base/hash.h"
#include "gossip/base/util.h"

#include <utlist.h>

enum record_state {
	WAITING,
	SENT,
	GRANTED
};

struct herald_record {
	struct herald_record *prev, *next; /* in a list of its directory */
	struct herald_record *younger;	   /* next of the same name */
	UT_hash_handle hh;		   /* only in the oldest of a name */
	uint64_t seq;
	uint8_t what;
	uint8_t state;
	uint8_t tries;
	uint16_t len;
	bool is_known; /* watchers take the name to exist before this event */
	bool was_blocked;
	bool is_postponed;
	char name[];
};

/* The records of a removed queue, up to seq, are void. */
struct herald_tombstone {
	UT_hash_handle hh;
	uint64_t seq;
	char queue[];
};

static struct herald_tombstone *tombstone_of(const struct herald_queue_dir *d,
					     const char *queue, size_t len)
{
	struct herald_tombstone *t;

	HASH_FIND(hh, d->tombstones, queue, len, t);
	return t;
}

static bool is_void(const struct herald_queue_dir *d,
		    const struct herald_record *r)
{
	if (d->tombstones == NULL || r->state != WAITING)
		return false;
	size_t len = strcspn(r->name, "/");
	const struct herald_tombstone *t = tombstone_of(d, r->name, len);

	return len < r->len && t != NULL && r->seq <= t->seq;
}

/* uthash chooses the bucket by the low bits of a hash. */
static size_t table_of(unsigned hash)
{
	return (hash >> 24) % HERALD_TABLES;
}

static void add_oldest(struct herald_queue_dir *d, struct herald_record *r)
{
	unsigned hash;

	HASH_VALUE(r->name, r->len, hash);
	HASH_ADD_KEYPTR_BYHASHVALUE(hh, d->names[table_of(hash)], r->name,
				    r->len, hash, r);
}

static struct herald_record *oldest_of(const struct herald_queue_dir *d,
				       const char *name)
{
	struct herald_record *r;
	size_t len = strlen(name);
	unsigned hash;

	HASH_VALUE(name, len, hash);
	HASH_FIND_BYHASHVALUE(hh, d->names[table_of(hash)], name, len, hash, r);
	return r;
}

/* Return whether r is the oldest record of its name: only that is in the hash. */
static bool is_oldest(const struct herald_record *r)
{
	return r->hh.tbl != NULL;
}

static struct herald_record *youngest_of(struct herald_record *r)
{
	while (r != NULL && r->younger != NULL)
		r = r->younger;
	return r;
}

/* Return the record of name that is in flight for what, or NULL. */
static struct herald_record *sent_of(const struct herald_queue *q, unsigned dir,
				     const char *name, enum herald_what what)
{
	assert(dir < HERALD_DIRS);
	const struct herald_queue_dir *d = &q->dirs[dir];
	struct herald_record *r = d->turn;

	if (r == NULL || strcmp(r->name, name) != 0)
		r = oldest_of(d, name);
	if (r == NULL || r->state != SENT || r->what != what)
		return NULL;
	return r;
}

/* Append a record; older is the youngest one of its name, or NULL. */
static void append(struct herald_queue *q, struct herald_queue_dir *d,
		   const char *name, enum herald_what what,
		   struct herald_record *older)
{
	size_t len = strlen(name);
	struct herald_record *r = xcalloc(1, sizeof(*r) + len + 1);

	r->seq = ++q->last_seq;
	r->what = (uint8_t)what;
	r->state = WAITING;
	r->len = (uint16_t)len;
	memcpy(r->name, name, len + 1);
	if (older != NULL)
		older->younger = r;
	else
		add_oldest(d, r);
	DL_APPEND(d->waiting, r);
	d->n_waiting++;
	q->n_waiting++;
}

static void leave_waiting(struct herald_queue *q, struct herald_queue_dir *d,
			  struct herald_record *r)
{
	if (r->is_postponed) {
		DL_DELETE(d->postponed, r);
		return;
	}
	if (d->sweep == r)
		d->sweep = r->next;
	DL_DELETE(d->waiting, r);
	d->n_waiting--;
	q->n_waiting--;
}

static void leave_flight(struct herald_queue *q, struct herald_queue_dir *d,
			 struct herald_record *r)
{
	if (d->turn == r)
		d->turn = r->next;
	DL_DELETE(d->flight, r);
	d->n_flight--;
	q->n_flight--;
}

/* Remove r, which is in no list any more, from the records of its name, and
 * free it. */
static void forget(struct herald_queue_dir *d, struct herald_record *r)
{
	if (is_oldest(r)) {
		struct herald_record *heir = r->younger;
		size_t table = table_of(r->hh.hashv);

		HASH_DEL(d->names[table], r);
		if (heir != NULL)
			add_oldest(d, heir);
	} else {
		struct herald_record *older = oldest_of(d, r->name);

		while (older->younger != r)
			older = older->younger;
		older->younger = r->younger;
	}
	d->n_blocked -= r->was_blocked;
	free(r);
}

/* Return r to its place in the order of seq: near the head, behind older ones
 * that have failed. */
static void wait_again(struct herald_queue *q, struct herald_queue_dir *d,
		       struct herald_record *r)
{
	struct herald_record *at = d->waiting;

	while (at != NULL && at->seq < r->seq)
		at = at->next;
	r->state = WAITING;
	if (at != NULL)
		DL_PREPEND_ELEM(d->waiting, at, r);
	else
		DL_APPEND(d->waiting, r);
	if (is_void(d, r))
		d->sweep = d->waiting;
	d->n_waiting++;
	q->n_waiting++;
}

/* Postpone r, which is in no list. */
static void postpone(struct herald_queue_dir *d, struct herald_record *r)
{
	r->state = WAITING;
	if (is_void(d, r)) {
		forget(d, r);
		return;
	}
	d->n_blocked += !r->was_blocked;
	r->was_blocked = r->is_postponed = true;
	DL_APPEND(d->postponed, r);
}

/* The postponed records go first, because younger ones of their names may wait. */
static void resume(struct herald_queue *q, struct herald_queue_dir *d)
{
	for (struct herald_record *r = d->postponed; r != NULL; r = r->next) {
		r->is_postponed = false;
		d->n_waiting++;
		q->n_waiting++;
	}
	DL_CONCAT(d->postponed, d->waiting);
	d->waiting = d->postponed;
	d->postponed = NULL;
}

void herald_queue_init(struct herald_queue *q, size_t best_effort)
{
	memset(q, 0, sizeof(*q));
	q->best_effort = best_effort;
}

static void free_list(struct herald_record *list)
{
	struct herald_record *r, *next;

	DL_FOREACH_SAFE(list, r, next)
	{
		free(r);
	}
}

void herald_queue_finish(struct herald_queue *q)
{
	for (unsigned i = 0; i < HERALD_DIRS; i++) {
		for (size_t table = 0; table < HERALD_TABLES; table++)
			HASH_CLEAR(hh, q->dirs[i].names[table]);
		free_list(q->dirs[i].waiting);
		free_list(q->dirs[i].flight);
		free_list(q->dirs[i].postponed);
		HASH_FREE_ALL(q->dirs[i].tombstones);
	}
}

void herald_queue_post(struct herald_queue *q, unsigned dir, const char *name,
		       enum herald_what what)
{
	assert(dir < HERALD_DIRS);
	assert(name[0] != '\0' && strlen(name) < HERALD_PATH_SIZE);
	struct herald_queue_dir *d = &q->dirs[dir];
	struct herald_record *last = youngest_of(oldest_of(d, name));

	if (last != NULL && last->state == WAITING && !is_void(d, last)) {
		if (last->what == what || what == HERALD_MODIFY)
			return; /* covered by the waiting record */
		if (last->what == HERALD_MODIFY ||
		    (last->what == HERALD_CREATE && last->is_known)) {
			last->what = (uint8_t)what;
			return;
		}
		if (last->what == HERALD_CREATE) {
			leave_waiting(q, d, last);
			forget(d, last);
			return; /* no event was raised for this name yet */
		}
	}
	if ((q->best_effort >> dir & 1) != 0 &&
	    d->n_waiting + d->n_blocked >= HERALD_BEST_EFFORT_MAX) {
		q->dropped++;
		return;
	}
	append(q, d, name, what, last);
}

void herald_queue_set_known(struct herald_queue *q, unsigned dir,
			    const char *name)
{
	struct herald_record *last =
		youngest_of(oldest_of(&q->dirs[dir], name));

	if (last != NULL)
		last->is_known = true;
}

void herald_queue_forget_below(struct herald_queue *q, unsigned dir,
			       const char *queue)
{
	assert(dir < HERALD_DIRS);
	struct herald_queue_dir *d = &q->dirs[dir];
	size_t len = strlen(queue);
	struct herald_tombstone *t = tombstone_of(d, queue, len);

	if (t == NULL) {
		t = xcalloc(1, sizeof(*t) + len);
		memcpy(t->queue, queue, len);
		HASH_ADD_KEYPTR(hh, d->tombstones, t->queue, len, t);
	}
	t->seq = q->last_seq;
	resume(q, d);
	d->sweep = d->waiting;
}

bool herald_queue_sweep(struct herald_queue *q)
{
	size_t n = 0;

	for (unsigned i = 0; i < HERALD_DIRS; i++) {
		struct herald_queue_dir *d = &q->dirs[i];

		while (d->sweep != NULL) {
			struct herald_record *r = d->sweep;

			if (n++ == HERALD_SWEEP_MAX)
				return true;
			d->sweep = r->next;
			if (!is_void(d, r))
				continue;
			leave_waiting(q, d, r);
			forget(d, r);
		}
		HASH_FREE_ALL(d->tombstones);
	}
	return false;
}

bool herald_queue_expects(const struct herald_queue *q, unsigned dir,
			  const char *name, enum herald_what what)
{
	return sent_of(q, dir, name, what) != NULL;
}

static bool is_owed_delete(const struct herald_queue_dir *d,
			   const struct herald_record *r)
{
	return r->what == HERALD_DELETE && r->state != GRANTED &&
	       !is_void(d, r);
}

bool herald_queue_owes_delete(const struct herald_queue *q, unsigned dir,
			      const char *name)
{
	const struct herald_queue_dir *d = &q->dirs[dir];
	const struct herald_record *r = oldest_of(d, name);

	while (r != NULL && !is_owed_delete(d, r))
		r = r->younger;
	return r != NULL;
}

void herald_queue_each_delete(const struct herald_queue *q, unsigned dir,
			      herald_name_cb cb, void *data)
{
	const struct herald_queue_dir *d = &q->dirs[dir];
	const struct herald_record *lists[] = {d->flight, d->postponed,
					       d->waiting};

	for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++)
		for (const struct herald_record *r = lists[i]; r; r = r->next)
			if (is_owed_delete(d, r))
				cb(data, dir, r->name);
}

/* The tree has answered the operation of r, which may be NULL. is_known says
 * whether watchers take the name to exist from now on. */
static void answered(struct herald_queue_dir *d, struct herald_record *r,
		     bool is_known)
{
	if (r == NULL)
		return;
	r->state = GRANTED;
	d->turn = r->next;
	if (r->younger != NULL)
		r->younger->is_known = is_known;
}

void herald_queue_granted(struct herald_queue *q, unsigned dir,
			  const char *name, enum herald_what what)
{
	answered(&q->dirs[dir], sent_of(q, dir, name, what),
		 what != HERALD_DELETE);
}

void herald_queue_refused(struct herald_queue *q, unsigned dir,
			  const char *name, enum herald_what what)
{
	struct herald_record *r = sent_of(q, dir, name, what);

	if (r != NULL)
		answered(&q->dirs[dir], r,
			 what != HERALD_CREATE || r->is_known);
}

bool herald_queue_is_modifying(const struct herald_queue *q, unsigned dir)
{
	bool is_modifying = false;

	for (const struct herald_record *r = q->dirs[dir].flight; r != NULL;
	     r = r->next)
		if (r->state == GRANTED)
			is_modifying = r->what == HERALD_MODIFY;
	return is_modifying;
}

void herald_queue_forget(struct herald_queue *q, unsigned dir, const char *name)
{
	struct herald_queue_dir *d = &q->dirs[dir];
	struct herald_record *r = oldest_of(d, name);

	while (r != NULL) {
		struct herald_record *younger = r->younger;

		if (r->state == WAITING) {
			leave_waiting(q, d, r);
			forget(d, r);
		}
		r = younger;
	}
}

bool herald_queue_next(struct herald_queue *q, unsigned dir,
		       struct herald_item *item)
{
	struct herald_queue_dir *d = &q->dirs[dir];
	struct herald_record *r = d->waiting;

	while (r != NULL && !is_oldest(r) &&
	       oldest_of(d, r->name)->is_postponed) {
		leave_waiting(q, d, r);
		postpone(d, r);
		r = d->waiting;
	}
	if (r == NULL || d->n_flight >= HERALD_WINDOW || !is_oldest(r) ||
	    is_void(d, r) || ((q->delayed >> dir & 1) != 0 && r->seq > q->ripe))
		return false;
	leave_waiting(q, d, r);
	r->state = SENT;
	DL_APPEND(d->flight, r);
	if (d->turn == NULL)
		d->turn = r;
	d->n_flight++;
	q->n_flight++;
	*item = (struct herald_item){
		.seq = r->seq,
		.name = r->name,
		.len = r->len,
		.what = (enum herald_what)r->what,
	};
	return true;
}

bool herald_queue_ripen(struct herald_queue *q)
{
	q->ripe = q->ripening;
	q->ripening = q->last_seq;
	return q->ripe != q->ripening;
}

static void put_record(struct herald_packet *p, unsigned dir,
		       const struct herald_item *item)
{
	size_t len = strcspn(item->name, "/");
	bool is_in_queue = len < item->len;

	herald_put_uint(p, dir, 1);
	herald_put_uint(p, item->what | (is_in_queue ? HERALD_IN_QUEUE : 0), 1);
	herald_put_uint(p, item->seq, 8);
	herald_put_uint(p, len, 1);
	herald_put(p, item->name, len);
	if (is_in_queue) {
		herald_put_uint(p, item->len - len - 1, 1);
		herald_put(p, item->name + len + 1, item->len - len - 1);
	}
}

/* Append records of the directories in the bit set dirs. Returns false if one
 * of them has as many in flight as it may. */
static bool fill_from(struct herald_queue *q, size_t dirs,
		      struct herald_packet *out)
{
	struct herald_item item;
	bool has_window = true;

	for (unsigned i = 0; i < HERALD_DIRS; i++) {
		if ((dirs >> i & 1) == 0)
			continue;
		while (herald_room(out) >= HERALD_RECORD_SIZE &&
		       herald_queue_next(q, i, &item))
			put_record(out, i, &item);
		has_window &= q->dirs[i].n_flight < HERALD_WINDOW;
	}
	return has_window;
}

bool herald_queue_fill(struct herald_queue *q, struct herald_packet *out)
{
	herald_put_uint(out, HERALD_RECORDS, 1);
	if (fill_from(q, ~q->best_effort, out))
		fill_from(q, q->best_effort, out);
	if (out->len == 1)
		out->len = 0;
	return out->len > 0;
}

/* Return whether the error has a cause outside the tree, which may go away. */
static bool is_blocking(int error)
{
	return error == EROFS || error == EXDEV || error == EACCES ||
	       error == EMFILE || error == ENFILE;
}

int herald_queue_done(struct herald_queue *q, unsigned dir, uint64_t seq,
		      int error)
{
	if (dir >= HERALD_DIRS)
		return -EPROTO;
	struct herald_queue_dir *d = &q->dirs[dir];
	struct herald_record *r = d->flight;

	if (r == NULL || r->seq != seq)
		return -EPROTO;
	leave_flight(q, d, r);
	if (error == 0) {
		q->announced++;
		forget(d, r);
	} else if (r->state == GRANTED ||
		   ((error == ENOENT || error == ENOMEM) &&
		    strchr(r->name, '/') != NULL)) {
		forget(d, r); /* it is out of date, or its queue is gone */
	} else if (is_blocking(error)) {
		postpone(d, r);
	} else if (error == ENOTCONN || error == ECONNABORTED ||
		   ++r->tries < HERALD_TRIES) {
		wait_again(q, d, r);
	} else {
		q->failed++;
		forget(d, r);
	}
	return 0;
}

bool herald_queue_is_blocked(const struct herald_queue *q)
{
	for (unsigned i = 0; i < HERALD_DIRS; i++)
		if (q->dirs[i].n_blocked > 0)
			return true;
	return false;
}

void herald_queue_resume(struct herald_queue *q)
{
	for (unsigned i = 0; i < HERALD_DIRS; i++)
		resume(q, &q->dirs[i]);
}

void herald_queue_settle(struct herald_queue *q)
{
	for (unsigned i = 0; i < HERALD_DIRS; i++) {
		struct herald_queue_dir *d = &q->dirs[i];

		while (d->flight != NULL) {
			/* Youngest first, because each goes to the head. */
			struct herald_record *r = d->flight->prev;

			leave_flight(q, d, r);
			if (r->state == GRANTED) {
				q->announced++;
				forget(d, r);
			} else {
				wait_again(q, d, r);
			}
		}
	}
}

/* ---- Takeover by another process ---- */

static void save_list(const struct herald_queue *q,
		      const struct herald_record *r, unsigned dir,
		      struct buf *out)
{
	for (; r != NULL; r = r->next) {
		if (is_void(&q->dirs[dir], r))
			continue;
		buf_u8(out, (uint8_t)(dir + 1));
		buf_u64(out, r->seq);
		buf_u8(out, r->what);
		buf_u8(out, r->state);
		buf_u8(out, r->tries);
		buf_string(out, r->name);
	}
}

void herald_queue_save(const struct herald_queue *q, struct buf *out)
{
	buf_u64(out, q->last_seq);
	for (unsigned i = 0; i < HERALD_DIRS; i++) {
		save_list(q, q->dirs[i].flight, i, out);
		save_list(q, q->dirs[i].postponed, i, out);
		save_list(q, q->dirs[i].waiting, i, out);
	}
	buf_u8(out, 0);
}

static void load_record(struct herald_queue *q, struct herald_queue_dir *d,
			struct bytes_in *in)
{
	uint64_t seq = bytes_u64(in);
	unsigned what = bytes_u8(in), state = bytes_u8(in);
	uint8_t tries = bytes_u8(in);
	char *name = buf_string_of(in);

	in->bad |= seq == 0 || what > HERALD_MODIFY || state > GRANTED ||
		   name[0] == '\0' || strlen(name) >= HERALD_PATH_SIZE;
	if (!in->bad) {
		q->last_seq = seq - 1;
		append(q, d, name, (enum herald_what)what,
		       youngest_of(oldest_of(d, name)));
		struct herald_record *r = d->waiting->prev; /* the new one */

		r->state = (uint8_t)state;
		r->tries = tries;
		r->is_known = true; /* not saved; at worst a needless DELETE */
		if (state != WAITING) {
			leave_waiting(q, d, r);
			DL_APPEND(d->flight, r);
			d->n_flight++;
			q->n_flight++;
		}
	}
	free(name);
}

void herald_queue_load(struct herald_queue *q, struct bytes_in *in)
{
	uint64_t last_seq = bytes_u64(in);
	unsigned dir;

	while ((dir = bytes_u8(in)) != 0 && dir <= HERALD_DIRS && !in->bad)
		load_record(q, &q->dirs[dir - 1], in);
	q->last_seq = q->ripe = q->ripening = last_seq;
}
