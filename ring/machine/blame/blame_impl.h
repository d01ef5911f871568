/* SPDX-License-Identifier: MIT */
/* Applies the rule of ring/blame.h to nodes. Each file calls only those below it.
 *
 * evidence.c  finds the facts for the rule in the history of keys
 * level4.c    the rule of feature level 4, for old logs and mixed clusters
 * suspects.c  each queue's records of nodes, their timers, and their encoding
 * rule.c      the rule */
#ifndef RING_MACHINE_BLAME_BLAME_IMPL_H
#define RING_MACHINE_BLAME_BLAME_IMPL_H

#include "ring/machine/machine_impl.h"

#define UNSEEN_MS  2000 /* the log does not show a worker between two keys */
#define SEARCH_MAX 4096 /* a node with more claims is not searched */

/* What the workers of other nodes have taken at the top level. Stored. */
enum others {
	OTHERS_UNKNOWN,
	OTHERS_PASS,	/* a key that was offered after the first strike */
	OTHERS_RELIEVE, /* a key that comes from the suspect */
	N_OTHERS
};

/* A node on which keys have failed since its last success. */
struct suspect {
	uint32_t node;
	struct blame_record record;
	uint64_t since_ms; /* of the first failure */
	/* A key that has started there since, and when; or 0. */
	uint64_t trial, trial_ms;
	char *error;	 /* of the last failure, or NULL */
	uint8_t others;	 /* only for level4.c */
	bool is_counted; /* in n_barred */
};

/* suspects.c */
struct suspect *suspect_find(const struct queue *q, uint32_t node);
/* Returns NULL if the node has no record. */
const struct blame_record *suspect_record(const struct queue *q, uint32_t node);
/* Returns NULL if there are too many. */
struct suspect *suspect_add(struct machine *k, struct queue *q, uint32_t node);
/* Call this after the standing of s may have changed. */
void suspect_recount(struct queue *q, struct suspect *s);
void suspect_set_standing(struct queue *q, struct suspect *s,
			  enum blame_standing to);

/* level4.c */
/* Returns whether the node alone is at fault. */
bool level4_blame(struct machine *k, const struct ring_key *key,
		  const struct ending *e);
void level4_on_take(struct machine *k, const struct ring_key *key,
		    const struct machine_was *was);

#endif
