/* SPDX-License-Identifier: MIT */
/* Runs scripts (script.h) on two replicas of the state machine.
 *
 * One replica applies the whole log. The other, its twin, is loaded from a
 * snapshot before every entry, with the records in a random order. Loading
 * rebuilds all lists, heaps and counts, so the twin shows what they should be.
 * Then both apply the entry, and must compute the same hash. Any difference
 * ends the program.
 *
 * sequence.c  turns steps into log entries
 * requests.c  turns a step into the operations of a request
 * replicas.c  applies entries, and reloads the twin
 * derived.c   checks what the state machine derives from its records */
#ifndef TESTS_UNIT_SEQUENCE_SEQUENCE_H
#define TESTS_UNIT_SEQUENCE_SEQUENCE_H

#include "tests/unit/machine/mem_store.h"
#include "tests/unit/sequence/script.h"

struct replicas {
	struct machine *machine, *twin;
	struct mem_store store;
	uint64_t seed;
	bool skips_twin; /* do not create the twin yet */
};

/* Starts as all zero. */
struct sequence {
	struct replicas replicas;
	struct buf entry; /* empty, unless the last step had more=1 */
	struct buf late;  /* the items for `deliver` */
	uint64_t now_ms;
	struct {
		uint64_t boot, seq;
		uint64_t late_seq; /* of its request in `late`, or 0 */
	} nodes[SCRIPT_NODES + 1];
};

/* Run a step. The first one also creates the cluster and its queues. */
void sequence_step(struct sequence *s, const struct step *step);
/* Check that the state machine runs out of work, and release s. */
void sequence_finish(struct sequence *s);

/* These three find what a script calls by a number, or return NULL. */
const struct ring_node *requests_node(const struct machine *k, uint32_t number);
const struct ring_queue *requests_queue(const struct machine *k,
					uint32_t number);
const struct ring_key *requests_key(const struct machine *k, uint32_t queue,
				    uint32_t number);

const struct key_group *
derived_group_of(const struct ring_key *key); /* or NULL */

/* ---- Shared by the files of this folder ---- */

/* Return the number of the first key from `first` on that step can apply to, or 0. */
uint32_t requests_next_key(const struct machine *k, const struct step *step,
			   uint32_t first);
/* Append the request of step to out, unless no daemon could send it now. */
void requests_put(struct sequence *s, const struct step *step, struct buf *out);

void replicas_init(struct replicas *r, uint64_t seed);
void replicas_finish(struct replicas *r);
void replicas_apply(struct replicas *r, const struct buf *entry);
void replicas_restore(struct replicas *r, uint64_t wall_us);

/* twin was just loaded from a snapshot of k. */
void derived_check(struct machine *k, struct machine *twin);

#endif
