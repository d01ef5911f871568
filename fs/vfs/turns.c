/* SPDX-License-Identifier: MIT */
#include "fs/vfs/turns.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "gossip/base/util.h"

enum {
	N_QUEUES = 64, /* names are hashed to them */
	N_PLACES = 4,  /* of each queue */
	TURN_MS = 2,
	WAIT_MS = 20,
};

struct place {
	pid_t pid;
	uint64_t until_ms;
};

struct queue {
	struct place places[N_PLACES];
	struct held *first; /* of the lookups that wait for a place */
};

struct turns {
	struct queue queues[N_QUEUES];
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

/* Give h the next place, even if that is not free yet. */
static void go_on(struct held *h, uint64_t now_ms)
{
	*next_place(h->wait.data) =
		(struct place){fuse_req_ctx(h->req)->pid, now_ms + TURN_MS};
	held_redispatch(h);
}

static void on_wait_end(struct held *h, enum held_cause cause)
{
	(void)cause;
	go_on(h, boot_ms());
}

bool turns_defer(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct tree *t = fuse_req_userdata(req);
	const struct fuse_ctx *who = fuse_req_ctx(req);
	struct queue *q = queue_of(turns_of(t), who->uid, parent, name);
	uint64_t now_ms = boot_ms();

	/* Threads outside our pid namespace all have the id 0. */
	if (who->pid == 0 || take_place(q, who->pid, now_ms))
		return false;
	held_wait(held_create(req),
		  &(struct held_wait){.on_end = on_wait_end,
				      .data = q,
				      .until_ms = now_ms + WAIT_MS,
				      .grace_ms = HELD_GRACE_MS,
				      .may_repeat = true,
				      .queue = &q->first});
	return true;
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

uint64_t turns_tick(struct tree *t, uint64_t now_ms)
{
	uint64_t due_ms = UINT64_MAX;

	for (int i = 0; t->turns != NULL && i < N_QUEUES; i++) {
		struct queue *q = &t->turns->queues[i];

		while (q->first != NULL && next_place(q)->until_ms <= now_ms)
			go_on(q->first, now_ms);
		if (q->first != NULL)
			due_ms = now_ms + 1;
	}
	return due_ms;
}

void turns_finish(struct tree *t)
{
	free(t->turns);
	t->turns = NULL;
}
