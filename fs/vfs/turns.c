/* SPDX-License-Identifier: MIT */
#include "fs/vfs/turns.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "fs/vfs/pending.h"
#include "gossip/base/util.h"

#include <utlist.h>

enum {
	N_QUEUES = 64, /* names are hashed to them */
	N_PLACES = 4,  /* of each queue */
	TURN_MS = 2,
	WAIT_MS = 20, /* a signal must end the call within 50 ms */
};

struct place {
	pid_t pid;
	uint64_t until_ms;
};

/* A lookup that waits for a place. */
struct waiting {
	fuse_req_t req;
	pid_t pid;
	fuse_ino_t parent;
	char *name;
	void (*look_up)(fuse_req_t req, fuse_ino_t parent, const char *name);
	uint64_t until_ms;
	struct waiting *prev, *next;
};

struct queue {
	struct place places[N_PLACES];
	struct waiting *first;
};

struct turns {
	struct queue queues[N_QUEUES];
	size_t n_waiting;
	uint64_t seed; /* so that no user can choose the queue of another */
};

static struct turns *turns_of(struct tree *t)
{
	if (t->turns == NULL) {
		t->turns = xcalloc(1, sizeof(*t->turns));
		random_fill(&t->turns->seed, sizeof(t->turns->seed));
	}
	return t->turns;
}

static struct queue *queue_of(struct turns *all, uid_t uid, fuse_ino_t parent,
			      const char *name)
{
	uint64_t seed = all->seed ^ parent ^ (uint64_t)uid << 32;
	uint64_t hash = XXH3_64bits_withSeed(name, strlen(name), seed);

	return &all->queues[hash % N_QUEUES];
}

static struct place *find_place(struct queue *q, pid_t pid)
{
	for (int i = 0; i < N_PLACES; i++)
		if (q->places[i].pid == pid)
			return &q->places[i];
	return NULL;
}

/* Return the place that is free, or will be next. */
static struct place *next_place(struct queue *q)
{
	struct place *next = &q->places[0];

	for (int i = 1; i < N_PLACES; i++)
		if (q->places[i].until_ms < next->until_ms)
			next = &q->places[i];
	return next;
}

/* Let pid keep its place, or take a free one if nobody waits. */
static bool take_place(struct queue *q, pid_t pid, uint64_t now_ms)
{
	struct place *place = find_place(q, pid);

	if (place == NULL) {
		place = next_place(q);
		if (q->first != NULL || place->until_ms > now_ms)
			return false;
	}
	*place = (struct place){pid, now_ms + TURN_MS};
	return true;
}

bool turns_begin(fuse_req_t req, fuse_ino_t parent, const char *name,
		 void (*look_up)(fuse_req_t req, fuse_ino_t parent,
				 const char *name))
{
	struct tree *t = fuse_req_userdata(req);
	struct turns *all = turns_of(t);
	const struct fuse_ctx *who = fuse_req_ctx(req);
	struct queue *q = queue_of(all, who->uid, parent, name);
	uint64_t now_ms = boot_ms();

	/* Threads outside our pid namespace all have the id 0. */
	if (who->pid == 0 || t->draining || take_place(q, who->pid, now_ms))
		return true;
	struct waiting *w = xcalloc(1, sizeof(*w));

	*w = (struct waiting){
		.req = req,
		.pid = who->pid,
		.parent = parent,
		.name = xstrdup(name),
		.look_up = look_up,
		.until_ms = now_ms + WAIT_MS,
	};
	DL_APPEND(q->first, w);
	all->n_waiting++;
	pending_hold(req);
	return false;
}

void turns_end(struct tree *t, pid_t pid)
{
	struct turns *all = turns_of(t);

	for (int i = 0; i < N_QUEUES; i++) {
		struct place *place = find_place(&all->queues[i], pid);

		if (place != NULL)
			*place = (struct place){0};
	}
}

static void go_on(struct turns *all, struct queue *q)
{
	struct waiting *w = q->first;

	DL_DELETE(q->first, w);
	all->n_waiting--;
	w->look_up(w->req, w->parent, w->name);
	pending_release(w->req);
	free(w->name);
	free(w);
}

static void queue_tick(struct turns *all, struct queue *q, uint64_t now_ms)
{
	while (q->first != NULL) {
		struct place *place = next_place(q);

		if (place->until_ms > now_ms && q->first->until_ms > now_ms)
			return;
		*place = (struct place){q->first->pid, now_ms + TURN_MS};
		go_on(all, q);
	}
}

uint64_t turns_tick(struct tree *t, uint64_t now_ms)
{
	struct turns *all = t->turns;

	if (all == NULL || all->n_waiting == 0)
		return UINT64_MAX;
	for (int i = 0; i < N_QUEUES; i++)
		queue_tick(all, &all->queues[i], now_ms);
	return all->n_waiting == 0 ? UINT64_MAX : now_ms + 1;
}

void turns_drain(struct tree *t)
{
	for (int i = 0; t->turns != NULL && i < N_QUEUES; i++)
		while (t->turns->queues[i].first != NULL)
			go_on(t->turns, &t->turns->queues[i]);
}

void turns_finish(struct tree *t)
{
	free(t->turns);
	t->turns = NULL;
}
