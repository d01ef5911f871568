/* SPDX-License-Identifier: MIT */
#include "fs/keys/claimant.h"

#include <stdlib.h>
#include <unistd.h>

#include "fs/callers/fate.h"
#include "fs/callers/inspector.h"
#include "fs/callers/proc.h"
#include "fs/keys/dirs.h"
#include "fs/keys/holding.h"
#include "fs/keys/keyfile.h"
#include "fs/keys/maker.h"
#include "fs/keys/worker.h"
#include "fs/vfs/errand.h"
#include "gossip/base/hash.h"
#include "gossip/base/util.h"

enum {
	/* A longer gap between two turns of the loop is a stall. With less, a busy machine
	 * would strand keys. With more, a claimant would lose its key more often if it is
	 * killed after the close. */
	STALL_MS = 1000,
	TICK_MS = STALL_MS / 10,
	/* Watches may use one of this many descriptors. Further claims are not watched. */
	DESCRIPTOR_SHARE = 8,
};

/* The first byte that claimant_save() writes. */
enum {
	SAVED_DEAD = 1,
	SAVED_WATCH = 2, /* followed by the u32 pid and the u64 serial */
};

struct claimant {
	uint64_t handle;
	struct tree *tree;
	uint64_t id, token;	 /* of the key */
	bool is_dead;		 /* it has died before the close */
	struct fate_watch watch; /* unless is_dead */
	UT_hash_handle hh;	 /* by handle, while the file is open */
};

static struct claimant *find(struct tree *t, const struct handle *h)
{
	struct claimant *p = NULL;

	HASH_FIND(hh, maker_claimants(t)->by_handle, &h->number,
		  sizeof(h->number), p);
	return p;
}

static struct claimant *add(struct tree *t, const struct handle *h)
{
	struct claimant *p = xmalloc(sizeof(*p));

	*p = (struct claimant){.handle = h->number,
			       .tree = t,
			       .id = h->id,
			       .token = keyfile_token(h)};
	HASH_ADD(hh, maker_claimants(t)->by_handle, handle, sizeof(p->handle),
		 p);
	return p;
}

/* Returns NULL if the process pid cannot be watched. */
static struct claimant *add_watched(struct tree *t, const struct handle *h,
				    pid_t pid)
{
	struct claimants *all = maker_claimants(t);
	struct fate_watch watch;

	if (all->n_watched_max == 0)
		all->n_watched_max =
			(unsigned)sysconf(_SC_OPEN_MAX) / DESCRIPTOR_SHARE;
	if (all->n_watched >= all->n_watched_max ||
	    !fate_watch_init(&watch, pid))
		return NULL;
	if (all->n_watched++ == 0)
		all->tick_ms = boot_ms();
	struct claimant *p = add(t, h);

	p->watch = watch;
	return p;
}

/* p must have left the table. */
static void destroy(struct claimant *p)
{
	maker_claimants(p->tree)->n_watched -= !p->is_dead;
	fate_watch_finish(&p->watch);
	free(p);
}

static void forget(struct claimant *p)
{
	HASH_DEL(maker_claimants(p->tree)->by_handle, p);
	destroy(p);
}

/* Return whether the open(2) of c will never return. That includes a thread that ends
 * because another one has called exit(3). */
static bool has_lost_caller(const struct call *c)
{
	int (*has_fatal_signal)(pid_t) = c->tree->has_fatal_signal;

	return c->req == NULL ||
	       (call_is_interrupted(c) && has_fatal_signal != NULL &&
		has_fatal_signal(c->pid) > 0);
}

void claimant_add(struct call *c)
{
	c->handle->id =
		c->id; /* the reply would set it, but there may be none */
	if (has_lost_caller(c))
		add(c->tree, c->handle)->is_dead = true;
	else if (c->pid != 0)
		add_watched(c->tree, c->handle, proc_process_of(c->pid));
}

void claimant_forget(struct tree *t, const struct handle *h)
{
	struct claimant *p = find(t, h);

	if (p != NULL)
		forget(p);
}

/* Return the key of p if it is still as it was claimed, and otherwise NULL. */
static const struct ring_key *plain_claim_of(const struct claimant *p)
{
	struct tree *t = p->tree;
	const struct ring_key *key = ring_find_id(t->ring, p->id);

	if (!holding_is_assigned(t, key) || key->token != p->token)
		return NULL;
	return worker_has_key(t, key) ? NULL : key;
}

/* End the attempt as a worker's end does, unless the claimant has left its job to a
 * process that has locked the key. */
static void give_back(const struct claimant *p)
{
	struct tree *t = p->tree;
	const struct ring_key *key = plain_claim_of(p);

	if (key == NULL || errand_releases(t, key) || tree_has_worker(t, key))
		return;
	struct worker *w = worker_make(t, p->id, p->token);

	worker_begin(w, 0);
	worker_end(w);
}

struct status_query {
	pid_t pid;
	int status;
};

static void inspect(void *payload, size_t)
{
	struct status_query *q = payload;

	q->status = fate_read_status(q->pid);
}

static void on_inspected(void *claimant, const void *payload)
{
	struct claimant *p = claimant;
	const struct status_query *q = payload;

	if (q != NULL && fate_is_killed(&p->watch, q->status))
		give_back(p);
	destroy(p);
}

static void start_inspection(struct claimant *p, uid_t uid)
{
	const struct status_query q = {.pid = p->watch.pid};

	inspector_start(p->tree->inspector,
			&(struct inspection){uid, &q, sizeof(q), inspect,
					     on_inspected, p});
}

void claimant_on_close(struct tree *t, const struct handle *h)
{
	if (!keyfile_created(h))
		return;
	claimant_tick(t, boot_ms()); /* this close may follow a stall */
	struct claimant *p = find(t, h);

	if (p == NULL)
		return;
	if (t->draining || plain_claim_of(p) == NULL) {
		forget(p);
		return;
	}
	HASH_DEL(maker_claimants(t)->by_handle, p);
	enum fate fate = p->is_dead ? FATE_KILLED : fate_of(&p->watch);

	if (fate == FATE_KILLED)
		give_back(p);
	if (fate == FATE_DYING)
		start_inspection(p, h->uid);
	else
		destroy(p);
}

static void forget_ended(struct claimants *all)
{
	for (struct claimant *p = all->by_handle, *next = NULL; p; p = next) {
		next = p->hh.next;
		if (!p->is_dead && fate_of(&p->watch) != FATE_ALIVE)
			forget(p);
	}
}

uint64_t claimant_tick(struct tree *t, uint64_t now_ms)
{
	struct claimants *all = maker_claimants(t);

	if (all->n_watched == 0)
		return UINT64_MAX;
	if (now_ms > all->tick_ms + STALL_MS)
		forget_ended(all);
	all->tick_ms = now_ms;
	return now_ms + TICK_MS;
}

void claimant_save(struct tree *t, const struct handle *h, struct buf *out)
{
	const struct claimant *p = find(t, h);

	if (p == NULL)
		return;
	enum fate fate = p->is_dead ? FATE_KILLED : fate_of(&p->watch);

	if (fate == FATE_KILLED) {
		buf_u8(out, SAVED_DEAD);
	} else if (fate == FATE_ALIVE) {
		buf_u8(out, SAVED_WATCH);
		buf_u32(out, (uint32_t)p->watch.pid);
		buf_u64(out, fate_serial(&p->watch));
	}
}

/* An upgrade counts as a stall, so only a process that has outlived it is watched again. */
void claimant_load(struct tree *t, const struct handle *h, struct bytes_in *in)
{
	uint8_t saved =
		keyfile_created(h) && bytes_left(in) > 0 ? bytes_u8(in) : 0;

	if (saved == SAVED_DEAD)
		add(t, h)->is_dead = true;
	if (saved != SAVED_WATCH)
		return;
	struct claimant *p = add_watched(t, h, (pid_t)bytes_u32(in));
	uint64_t serial = bytes_u64(in);

	if (p != NULL && (fate_serial(&p->watch) != serial ||
			  fate_of(&p->watch) != FATE_ALIVE))
		forget(p);
}
