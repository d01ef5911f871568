/* SPDX-License-Identifier: MIT */
/* Whether all nodes have the same state, as far as their hashes show (rule 41). */
#ifndef RING_REPLICAS_H
#define RING_REPLICAS_H

#include "ring/settings/settings.h"

struct ring;

struct ring_replicas {
	uint32_t n_diverged;
	bool is_split; /* other nodes follow a fork of the log */
	/* The diverged nodes and the remedy, or "". */
	char reason[RING_ERRMSG_SIZE];
};
void ring_replicas(const struct ring *r, struct ring_replicas *out);

#endif
