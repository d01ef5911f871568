/* SPDX-License-Identifier: MIT */
#include "fs/vfs/watchers_core.h"

#include "gossip/base/util.h"

enum {
	/* From the start of a watch to the events of the unseen keys. If this is shorter,
	 * a script that lists the directory after a slow start runs them twice. */
	ANNOUNCE_MS = 5000,
	/* The same for the mount's first lookup, which usually is the script's. */
	FIRST_MS = 500,
	/* From a lookup to the first prune. A key that arrives in between is announced,
	 * even if the lookup was only that of a stat(2). */
	SOON_MS = 3,
	/* From a use of the directory to the next sweep. If this is shorter, busy scripts
	 * are slowed down. If it is longer, more keys are announced to a dead one. */
	QUIET_MS = 100,
	/* The longest pause between prunes. No request tells that a working directory or
	 * a bind mount has ended, so they go on while the directory is pinned. */
	PAUSE_MAX_MS = 1000,
	/* Between two sweeps of a busy directory. If this is shorter, they cost more than
	 * 2 % of a processor. If it is longer, names overflow at a lower rate of jobs. */
	FORCED_MS = 250,
	/* After a prune, its FORGET is read within this time. */
	FORGET_MS = 100,
	UNSURE_MS = 3000, /* the longest delay of the events after a restart */
	/* A use that ends sooner attracts no keys. The lookups of a polling loop would
	 * otherwise keep the node's published state from settling. */
	LASTING_MS = 250,
	/* For this long, a take shows that a script is alive. */
	WORK_MS = 60000,
};

static void plan_prune(struct watchers_core *c, uint64_t now_ms,
		       uint64_t wait_ms)
{
	if (c->prune_ms != 0 && c->prune_ms <= now_ms + wait_ms) {
		c->pause_ms = least(c->pause_ms, most(wait_ms, SOON_MS));
		return;
	}
	c->prune_ms = now_ms + wait_ms;
	c->pause_ms = most(wait_ms, SOON_MS);
}

static void begin_watch(struct watchers_core *c, uint64_t now_ms)
{
	c->state = WATCHERS_WATCHED;
	c->announce_ms =
		now_ms < c->first_ms ? c->first_ms : now_ms + ANNOUNCE_MS;
	c->lasting_ms = now_ms + LASTING_MS;
}

/* ---- Events ---- */

bool watchers_core_on_lookup(struct watchers_core *c, uint64_t now_ms,
			     bool is_own)
{
	c->n_refs++;
	if (is_own)
		return c->state >= WATCHERS_UNSURE;
	if (c->state == WATCHERS_UNUSED)
		c->first_ms = now_ms + FIRST_MS;
	if (c->state >= WATCHERS_UNSURE) {
		plan_prune(c, now_ms, QUIET_MS);
		return true;
	}
	begin_watch(c, now_ms);
	plan_prune(c, now_ms, SOON_MS);
	return true;
}

/* A LOOKUP can overtake a FORGET, so only the count shows which FORGET is the last. The
 * first one after a restart includes references that were not counted here, and may match
 * the count by chance. The kernel is then asked again. */
bool watchers_core_on_forget(struct watchers_core *c, uint64_t now_ms,
			     uint64_t n, bool is_proof)
{
	bool is_last = is_proof && n == c->n_refs && !c->is_inherited;

	c->n_refs -= least(n, c->n_refs);
	c->is_inherited = false;
	if (c->state == WATCHERS_UNUSED)
		return false;
	if (is_last) {
		c->state = WATCHERS_UNWATCHED;
		c->needs_visit = c->has_strays = false;
		c->prune_ms = 0;
		return true;
	}
	if (c->state == WATCHERS_UNWATCHED)
		return false;
	if (c->state == WATCHERS_UNSURE)
		c->announce_ms = now_ms + UNSURE_MS;
	else if (is_proof)
		begin_watch(c, now_ms);
	c->needs_visit = c->n_refs == 0;
	plan_prune(c, now_ms, 0);
	return false;
}

void watchers_core_on_cached(struct watchers_core *c, uint64_t now_ms)
{
	if (c->state != WATCHERS_UNUSED)
		plan_prune(c, now_ms, QUIET_MS);
}

/* After a restart, this process must not take the events away from a watcher. */
void watchers_core_on_use(struct watchers_core *c, uint64_t now_ms)
{
	c->quiet_ms = now_ms + QUIET_MS;
	watchers_core_on_cached(c, now_ms);
	if (c->state == WATCHERS_UNSURE)
		c->announce_ms = now_ms;
}

void watchers_core_on_work(struct watchers_core *c, uint64_t now_ms)
{
	c->work_ms = now_ms + WORK_MS;
	c->quiet_ms = now_ms + QUIET_MS;
}

void watchers_core_inherit(struct watchers_core *c, uint64_t now_ms)
{
	c->state = WATCHERS_UNSURE;
	c->is_inherited = c->needs_visit = true;
	c->announce_ms = now_ms + UNSURE_MS;
	plan_prune(c, now_ms, 0);
}

/* ---- Decisions ---- */

static bool is_forced(const struct watchers_core *c, uint64_t now_ms,
		      size_t n_names)
{
	return n_names >= WATCHERS_NAMES_MAX && now_ms >= c->forced_ms;
}

bool watchers_core_is_due(const struct watchers_core *c, uint64_t now_ms,
			  size_t n_names)
{
	return is_forced(c, now_ms, n_names) ||
	       (c->prune_ms != 0 && now_ms >= most(c->prune_ms, c->quiet_ms));
}

static void plan_next_prune(struct watchers_core *c, uint64_t now_ms)
{
	c->prune_ms = c->state >= WATCHERS_UNSURE ? now_ms + c->pause_ms : 0;
	c->pause_ms = least(2 * c->pause_ms, PAUSE_MAX_MS);
	if (c->state == WATCHERS_UNSURE)
		c->announce_ms = least(c->announce_ms, now_ms + FORGET_MS);
}

enum watchers_step watchers_core_step(struct watchers_core *c, uint64_t now_ms,
				      const struct watchers_facts *facts)
{
	if (!watchers_core_is_due(c, now_ms, facts->n_names))
		return WATCHERS_WAIT;
	bool must_sweep = facts->n_names > 0 || c->needs_visit;

	if (facts->is_busy && !is_forced(c, now_ms, facts->n_names)) {
		c->prune_ms = now_ms + QUIET_MS;
		return WATCHERS_WAIT;
	}
	if (!must_sweep) {
		plan_next_prune(c, now_ms);
		return WATCHERS_PRUNE;
	}
	if (!facts->may_sweep)
		return WATCHERS_WAIT;
	c->needs_visit = false;
	c->forced_ms = now_ms + FORCED_MS;
	return WATCHERS_SWEEP;
}

bool watchers_core_announces(struct watchers_core *c, uint64_t now_ms)
{
	if (c->state < WATCHERS_UNSURE || now_ms < c->announce_ms)
		return false;
	c->state = WATCHERS_WATCHED;
	return true;
}

/* A stray name pins the directory like a watch. */
bool watchers_core_is_active(const struct watchers_core *c, uint64_t now_ms)
{
	return now_ms < c->work_ms ||
	       (c->state == WATCHERS_WATCHED && !c->has_strays &&
		now_ms >= c->lasting_ms);
}

uint64_t watchers_core_due_ms(const struct watchers_core *c, uint64_t now_ms)
{
	const uint64_t times[] = {
		c->prune_ms != 0 ? most(c->prune_ms, c->quiet_ms) : 0,
		c->state >= WATCHERS_UNSURE ? c->announce_ms : 0,
		c->state == WATCHERS_WATCHED ? c->lasting_ms : 0,
		c->work_ms,
	};
	uint64_t due_ms = UINT64_MAX;

	for (size_t i = 0; i < sizeof(times) / sizeof(*times); i++)
		if (times[i] > now_ms)
			due_ms = least(due_ms, times[i]);
	return due_ms;
}
