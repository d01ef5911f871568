/* SPDX-License-Identifier: MIT */
/* Declarations shared by orphan_list.c and orphan.c. */
#ifndef RING_NODE_ORPHAN_LIST_H
#define RING_NODE_ORPHAN_LIST_H

#include "ring/ring.h"

/* The keys of one request. */
struct orphan {
	struct ring_request req;
	uint64_t retry_ms;
	bool withdraws; /* otherwise it only gives keys back */
	struct orphan *next;
	size_t n_ops;
	struct ring_op ops[]; /* they own their names */
};

/* Return the key whose submission op withdraws, or NULL. */
struct ring_key *orphan_submission(const struct ring *r,
				   const struct ring_op *op);

#endif
