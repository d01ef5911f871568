/* SPDX-License-Identifier: MIT */
/* Decides whether a key or its node is at fault for a failure. ring/blame.h explains
 * the rule and its terms. Each file calls only those below it.
 *
 * evidence.c  collects the rule's input from the history of keys
 * level4.c    the older rule of feature level 4, for old logs and mixed clusters
 * suspects.c  each queue's failure records of nodes, their timers, and their encoding
 * rule.c      the rule itself, which `work --slots` also uses */
#ifndef RING_MACHINE_BLAME_BLAME_IMPL_H
#define RING_MACHINE_BLAME_BLAME_IMPL_H

#include "ring/machine/machine_impl.h"

/* A worker that has ended one key and not yet asked for the next does not appear in the
 * replicated state. Allow this long for that gap. */
#define WORKER_GAP_MS 2000
/* Do not scan the top-level keys of a node that holds more than this many. */
#define SEARCH_MAX 4096

/* Which top-level keys have been taken on nodes other than the suspect. These numbers
 * are stored in snapshots. */
enum others {
	OTHERS_UNKNOWN,
	/* A key that was offered after the suspect's first failure. */
	OTHERS_TOOK_NEWER,
	/* A key whose previous attempt ran on the suspect. */
	OTHERS_TOOK_FAILED,
	N_OTHERS
};

/* A node on which keys have failed since its last success. */
struct suspect {
	uint32_t node;
	struct blame_record record;
	/* Machine time of the first failure, or of the end of a shared outage. */
	uint64_t since_ms;
	/* The id and start time of a key that started on the node after a
	 * failure, or 0. If this trial key runs for blame_trial_ms(), the node
	 * counts as healthy and the record is erased. */
	uint64_t trial_id, trial_start_ms;
	char *error;	 /* the message of the last failure, or NULL */
	uint8_t others;	 /* enum others; only for level4.c */
	bool is_counted; /* included in the queue's suspects.n_barred */
};

/* suspects.c */
struct suspect *suspect_find(const struct queue *q, uint32_t node);
/* Returns NULL if the node has no record. */
const struct blame_record *suspect_record(const struct queue *q, uint32_t node);
/* Add a record for node, which must have none. Returns NULL if all queues together
 * already have the maximum number of records. */
struct suspect *suspect_add(struct machine *k, struct queue *q, uint32_t node);
/* Update q's count of barred nodes. Call this whenever s->record.standing may have
 * changed. */
void suspect_update_barred_count(struct queue *q, struct suspect *s);
void suspect_set_standing(struct queue *q, struct suspect *s,
			  enum blame_standing to);

/* level4.c */
/* Record a failure of key. Returns true if the node that ran it is at fault.
 * That node is then barred from receiving keys. */
bool level4_record_failure(struct machine *k, const struct ring_key *key,
			   const struct ending *e);
void level4_on_take(struct machine *k, const struct ring_key *key,
		    const struct machine_was *was);

#endif
