/* SPDX-License-Identifier: MIT */
/* Prevents a delayed operation from affecting a newer job with the same name.
 *
 * A key keeps its id when it is retried, resubmitted or replaced, and a waiting key also
 * keeps its token when it is resubmitted. So an operation may name a submission
 * as well: see is_producer, first_token and n_submissions in struct ring_args. */
#ifndef RING_MACHINE_FENCE_H
#define RING_MACHINE_FENCE_H

#include "ring/ring.h"

/* Return whether an operation with these arguments may be applied to key. */
static inline bool fence_admits(const struct ring_args *args,
				const struct ring_key *key)
{
	if (args->is_producer &&
	    (!ring_key_is_incomplete(key) ||
	     args->first_token < ring_rare(key->extra)->replaced_token))
		return false;
	if (args->is_forced)
		return ring_key_submission(key) <= args->n_submissions;
	/* While the key runs or is being submitted, a resubmission is stored
	 * separately as pending, so the operation cannot affect it. */
	if (ring_key_is_running(key) || key->submitting)
		return true;
	return args->n_submissions == 0 ||
	       args->n_submissions == ring_key_n_submissions(key);
}

#endif
