/* SPDX-License-Identifier: MIT */
/* Reading queues, what keys wait for, and their history. The operations that
 * change them are in ring.h, whose rules hold here, too.
 *
 * A queue is a name space of keys with an order and a policy. A key that waits
 * in it belongs to no node. Each node tells the log how many of its callers
 * wait for a key (RING_NEXT), and the entry in which a key may start also hands
 * it to one of these nodes, in turn. All of this needs RING_QUEUES_LEVEL. */
#ifndef RING_QUEUES_H
#define RING_QUEUES_H

#include "ring/ring.h"
#include "ring/settings/policy.h"
#include "ring/shards.h"

#define RING_QUEUES_LEVEL 3
#define RING_QUEUES_MAX	  4096 /* users other than as_owner can make half */
#define RING_WINDOW	  256 /* keys that RING_VIEW_RECOVER of a queue lists */

enum ring_phase {
	RING_PHASE_WAIT, /* for a worker */
	RING_PHASE_RUN,
	RING_N_PHASES
};

/* A queue. The counts are those of the whole cluster. A key that is still being
 * submitted is in none of them but n_keys. */
struct ring_queue {
	uint32_t id;	   /* never given to another queue */
	uint32_t uid, gid; /* of who made it, unless they were changed */
	uint16_t mode;	   /* if it is private; the daemons enforce it */
	uint64_t made_us;
	uint64_t policy[RING_N_POLICIES];

	uint32_t n_keys;       /* unfinished ones, in whatever state */
	uint32_t n_waiting;    /* for a worker only */
	uint32_t n_once;       /* of those, the ones that only `once` takes */
	uint32_t n_delayed;    /* for a time, or the end of a back-off */
	uint32_t n_retrying;   /* of the delayed ones, those in a back-off */
	uint32_t n_blocked;    /* for other keys */
	uint32_t n_restarting; /* of those, see ring_is_restarting() */
	uint32_t n_running, n_parked, n_done;
	uint32_t n_failing; /* see ring_key_is_failing() */
	uint32_t n_idle;    /* workers that wait; with n_running, all workers */
	/* Since the queue was made: keys that have succeeded, and attempts that
	 * have failed. */
	uint64_t n_succeeded, n_failed;
	/* Keys that were discarded, since feature level 4. While it stays the
	 * same, every key that goes has succeeded. */
	uint64_t n_discarded;
	uint64_t last_done_us; /* 0: none has succeeded yet */

	/* From feature level 4 on, done keys are evicted when memory is short:
	 * they lose note and history, and are then forgotten. */
	uint64_t bytes;			  /* of memory that its keys take */
	uint8_t has_default_keep;	  /* nobody has set `keep` */
	uint8_t is_batch, is_undelivered; /* see enum ring_mark */
	/* While it is undelivered: the queue has had other work, too. */
	uint8_t is_mixed;
	bool evicts; /* `keep`, the batch and its dependents allow that */
	/* When the newest key had ended that lost its details, and that was
	 * forgotten early; 0: there is none. */
	uint64_t stripped_us, evicted_us;
	uint64_t n_evicted;
	/* From feature level 4 on: how many have ended, and their total time. */
	struct {
		uint64_t n, ms;
	} phases[RING_N_PHASES];
	char name[RING_NAME_MAX + 1];
};

/* As the token of RING_MAKE_QUEUE: the queue is private from the start. Ignored
 * below feature level 4. */
#define RING_MAKE_PRIVATE 1

static inline bool ring_queue_is_private(const struct ring_queue *q)
{
	return q != NULL && q->policy[RING_POLICY_PRIVATE] != 0;
}

/* What RING_MARK_QUEUE says. The log has these numbers. */
enum ring_mark {
	RING_MARK_DEFAULT_KEEP, /* as if nobody had set `keep` */
	/* A batch begins. Nothing is evicted until it is delivered, or, in a
	 * queue that is not its own, `keep` is over. */
	RING_MARK_OPEN,
	/* The same, and the queue is its own. That becomes private. It is
	 * removed, with its keys,
	 * when it has had no workers and no changes for `keep`; or, once it is
	 * delivered, when a new queue needs its place. */
	RING_MARK_OWN,
	RING_MARK_DELIVERED,
	/* These two are ignored unless the queue is private. The operation's id
	 * is the mode; or the pair of owner and group, where RING_NONE keeps
	 * one. */
	RING_MARK_MODE,
	RING_MARK_OWNER,
	RING_N_MARKS
};

/* A queue was made, has another policy, or was removed. */
struct ring_queue_change {
	enum ring_queue_news {
		RING_QUEUE_MADE,
		RING_QUEUE_CHANGED,
		RING_QUEUE_REMOVED,
	} news;
	uint32_t id;
	char name[RING_NAME_MAX + 1];
};

/* ---- Queues ---- */

/* Find a queue by its name or by its id; NULL if there is none. RING_TOP has an
 * empty name, and of all the rest only n_keys, n_delayed, n_blocked, n_parked,
 * n_done, n_failing and n_discarded. */
const struct ring_queue *ring_queue(const struct ring *r, const char *name);
const struct ring_queue *ring_queue_id(const struct ring *r, uint32_t id);

/* Walk through all queues but RING_TOP, the oldest first: pass NULL to get the
 * first; NULL is the end. */
const struct ring_queue *ring_next_queue(const struct ring *r,
					 const struct ring_queue *q);

/* Get the wall clock time since when the key that has waited longest for a
 * worker has waited; 0: none waits. */
uint64_t ring_oldest_us(const struct ring *r, uint32_t queue);

/* Get the wall clock time since when keys have waited without a worker that does
 * them; 0: they have one, or none waits. */
uint64_t ring_unstaffed_us(const struct ring *r, uint32_t queue,
			   uint64_t now_us);

/* Get the leader's wall clock in the last entry that was applied here. */
uint64_t ring_clock_us(const struct ring *r);

/* Get the wall clock time at which an attempt in queue last ended, in whatever
 * way; 0: none has. It takes time for each unfinished key. */
uint64_t ring_ended_us(const struct ring *r, uint32_t queue);

/* Report changes of RING_VIEW_RECOVER in this queue, or stop that. It costs
 * time with each change of the queue, so it is off at first. The keys that are
 * listed when it is turned on count as reported. */
void ring_watch_queue(struct ring *r, uint32_t queue, bool on);

/* A node on which the keys of a queue fail, while they succeed elsewhere. It
 * gets only probes (machine/suspects.c). */
struct ring_bar {
	uint32_t node;
	const char *error; /* of the last failure there; borrowed like a key */
};

/* Get the first barred nodes of a queue, or of RING_TOP. Returns the number of all. */
size_t ring_bars(const struct ring *r, uint32_t queue, struct ring_bar *out,
		 size_t most);

/* ---- Keys of a queue ---- */

/* These work as ring_find(), ring_list() and ring_count(). In a queue,
 * RING_VIEW_RECOVER lists the first RING_WINDOW keys in the order in which they
 * will start, and is empty while the policy lets none start; ring_shows() is
 * true for the keys behind them, too. Of a group it lists only the next key. */
const struct ring_key *ring_find_in(const struct ring *r, uint32_t queue,
				    const char *name);
uint64_t *ring_list_in(const struct ring *r, uint32_t queue,
		       enum ring_view view, size_t *n);
size_t ring_count_in(const struct ring *r, uint32_t queue, enum ring_view view);

/* Get the lives of all queues but RING_TOP that node works on, in no order.
 * Borrowed until the next turn of the loop. */
const uint64_t *ring_jobs(const struct ring *r, uint32_t node, size_t *n);

/* Get what people and commands know key by: its item, else its name. */
static inline const char *ring_key_item(const struct ring_key *key)
{
	return key->extra != NULL && key->extra->item != NULL ? key->extra->item
							      : key->name;
}

/* Was key, which a change reports as removed, thrown away instead of finished?
 * That is so unless a node worked on it, it was done, or it was offered at the
 * top level, with a complete submission. */
static inline bool ring_key_is_discarded(const struct ring_key *key)
{
	return !ring_key_is_running(key) && key->state != RING_DONE &&
	       (key->state != RING_OFFERED || key->queue != RING_TOP ||
		key->submitting);
}

/* Is key reserved for a command that may have survived a restart of the daemon of
 * the node key->from? The log has such a key as delayed, or at the top level as
 * offered, until its worker takes it back or a few seconds have passed. */
bool ring_is_restarting(const struct ring *r, const struct ring_key *key);

/* Count such keys of a node, in all queues except the top level. */
uint32_t ring_n_restarting(const struct ring *r, uint32_t node);

/* May a command be running for key? Reports ask this. ring_key_is_running() tells
 * only whether a node holds the key, and so may change it. */
static inline bool ring_counts_as_running(const struct ring *r,
					  const struct ring_key *key)
{
	return ring_key_is_running(key) || ring_is_restarting(r, key);
}

/* ---- What a key waits for ---- */

/* Get the wall clock time at which a key that is delayed becomes ready. */
uint64_t ring_ready_us(const struct ring *r, const struct ring_key *key);

/* A dependency that has not succeeded yet. */
struct ring_after {
	uint32_t queue;
	bool is_all; /* all keys that the queue had; key is the oldest left */
	const struct ring_key *key;
};

/* Get the dependencies for which key still waits. Returns their number. */
size_t ring_key_after(const struct ring *r, const struct ring_key *key,
		      struct ring_after out[RING_AFTER_MAX]);

/* List the keys of a queue that may be stuck, in no order. The *n ids are borrowed
 * until the next run. */
const uint64_t *ring_list_blocked(const struct ring *r, uint32_t queue,
				  size_t *n);

/* Does the key wait for a parked key, directly or through other blocked keys? One
 * that also waits for keys that can run may count only when those have ended. The
 * answer may be as old as the last list of blocked keys. */
bool ring_is_stuck(const struct ring *r, uint64_t id);

/* Is key parked only because the retry of a dependency has yet to reach it? */
bool ring_is_resuming(const struct ring *r, const struct ring_key *key);

/* ---- Groups ---- */

/* Why the group of a key that is ready does not let it start. */
enum ring_hold {
	RING_HOLD_NONE,
	RING_HOLD_ORDER, /* *ahead is the first key of its group and priority */
	RING_HOLD_LIMIT,
	RING_HOLD_RATE,
};

enum ring_hold ring_key_hold(const struct ring *r, const struct ring_key *key,
			     const struct ring_key **ahead);

#define RING_GROUPS_LISTED 5

struct ring_group {
	const char *name; /* borrowed like a key */
	uint32_t n_keys;  /* unfinished ones */
	uint32_t n_running;
};

/* Get the largest groups of a queue, among those with more than one unfinished
 * key. Returns their number. */
size_t ring_groups(const struct ring *r, uint32_t queue,
		   struct ring_group out[RING_GROUPS_LISTED]);

/* ---- History ---- */

/* Nodes from this index on are from before a restore: ring_node() has nothing but
 * their names. */
#define RING_FORMER 0xffffc000U

/* Get the events of key, the oldest first; the attempt that runs is not among
 * them. Returns their number. The texts are borrowed like the key. */
size_t ring_key_history(const struct ring_key *key,
			struct ring_attempt out[RING_HISTORY_MAX]);

/* Get the wall clock time at which the attempt that runs has begun. */
uint64_t ring_began_us(const struct ring *r, const struct ring_key *key);

/* Get the number of the attempt that runs, or else will run next. With the id
 * of the key, it names the attempt. An attempt that was never begun
 * (RING_RETURN) leaves its number to the next one. */
static inline uint32_t ring_key_attempt(const struct ring_key *key)
{
	if (key->extra != NULL && key->extra->n_history > 0)
		return key->extra->n_attempts + 1;
	return key->state == RING_DONE && key->began_us != 0 ? 2 : 1;
}

/* Name an outcome with the words of ringfs-tree(5). */
const char *ring_outcome_name(enum ring_outcome outcome);

#endif
