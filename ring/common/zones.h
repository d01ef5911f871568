/* SPDX-License-Identifier: MIT */
/* Counts nodes by zone, to spread the voters over failure domains (rule 40).
 *
 * Nodes without a zone form one zone with an empty name. A cluster without zones
 * is therefore always evenly spread. No I/O. Private to ring/. */
#ifndef RING_COMMON_ZONES_H
#define RING_COMMON_ZONES_H

#include <stddef.h>

/* Nodes in zones beyond this limit count only in n_nodes. There are far fewer
 * voters than this, so the limit affects no decision. */
#define ZONES_MAX 16

/* Initialize it with zeros. */
struct zones {
	struct {
		const char *name; /* borrowed */
		size_t n_nodes;
	} items[ZONES_MAX];
	size_t n_zones, n_nodes;
};

/* Count one more node. The name is borrowed. */
void zones_add(struct zones *z, const char *name);

/* Get the number of nodes in a zone. */
size_t zones_count(const struct zones *z, const char *name);

/* Would the spread be more even if a node of this zone replaced one of the
 * largest zone? */
bool zones_is_underused(const struct zones *z, const char *name);

/* Return whether three voters chosen from these nodes could keep a quorum after
 * the loss of any one zone, but five voters could not. */
bool zones_prefer_three(const struct zones *z);

#endif
