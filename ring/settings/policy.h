/* SPDX-License-Identifier: MIT */
/* The policy of a queue: the names of its values, their limits, and how users
 * write them. Pure. */
#ifndef RING_SETTINGS_POLICY_H
#define RING_SETTINGS_POLICY_H

#include "ring/settings/settings.h"

/* The numbers are stored, so a new one goes to the end. Each value is one
 * uint64_t; a pair is made by ring_pair(). */
enum ring_policy {
	RING_POLICY_LIMIT,    /* keys that run in the cluster; 0: no limit */
	RING_POLICY_RATE,     /* a pair: takes, in so many ms; 0: no limit */
	RING_POLICY_PAUSED,   /* 0 or 1 */
	RING_POLICY_ATTEMPTS, /* failures before a key is parked; 0: never */
	RING_POLICY_BACKOFF,  /* a pair: the first and the longest, in ms */
	RING_POLICY_TIMEOUT,  /* in ms, for `work`; 0: none */
	RING_POLICY_KEEP,     /* in seconds */
	RING_POLICY_SPREAD,   /* enum ring_spread */
	RING_POLICY_PATIENCE, /* see ring_patience_s() */
	RING_POLICY_CLOSED,   /* 1: no key is added, and none starts */
	RING_POLICY_PRIVATE,  /* 1: its owner, group and mode count */
	RING_N_POLICIES
};

enum ring_spread {
	RING_SPREAD_NONE,
	RING_SPREAD_EVEN,
};

#define RING_POLICY_SIZE 56 /* bytes in the text of a value, NUL included */

static inline uint64_t ring_pair(uint32_t first, uint32_t second)
{
	return (uint64_t)first << 32 | second;
}

static inline uint32_t ring_pair_first(uint64_t pair)
{
	return (uint32_t)(pair >> 32);
}

static inline uint32_t ring_pair_second(uint64_t pair)
{
	return (uint32_t)pair;
}

#define RING_PATIENCE_NONE UINT64_MAX

/* Get how long keys may wait without a worker before that is a warning. A queue
 * of an earlier release has the value 0, so that stands for the default. */
static inline uint64_t ring_patience_s(uint64_t value)
{
	return value != 0 ? value : 60;
}

/* Get the feature level that it takes to set p. */
static inline unsigned ring_policy_level(enum ring_policy p)
{
	return p >= RING_POLICY_PATIENCE ? RING_LEVEL_1_2 : 3;
}

/* "limit", "rate" ...: the attribute is user.ring.NAME. */
extern const char *const ring_policy_names[RING_N_POLICIES];

/* Find a name. RING_N_POLICIES: there is none like it. */
enum ring_policy ring_policy_find(const char *name);

/* Get the value that a new queue has in a ring with these settings. */
uint64_t ring_policy_default(enum ring_policy p,
			     const struct ring_settings *settings);

bool ring_policy_is_valid(enum ring_policy p, uint64_t value);

/* Parse what a user wrote. 0; -EINVAL: why is "must be ...". */
int ring_policy_parse(enum ring_policy p, const char *text, uint64_t *value,
		      char why[RING_ERRMSG_SIZE]);

/* Format a value so that ring_policy_parse() reads it back. */
void ring_policy_text(enum ring_policy p, uint64_t value,
		      char out[RING_POLICY_SIZE]);

#endif
