/* SPDX-License-Identifier: MIT */
/* How far a node has got with its changes of values. gossip/ makes these versions, and
 * ring/ carries them in commits, so that other nodes know which values to wait for. */
#ifndef GOSSIP_BASE_VALUES_VERSION_H
#define GOSSIP_BASE_VALUES_VERSION_H

#include <stdint.h>

/* Zeros: the node has changed no value. */
struct values_version {
	uint64_t life;	 /* higher for each run of the node's daemon */
	uint64_t number; /* counts the changes in that run */
};

static inline bool values_version_is_newer(struct values_version a,
					   struct values_version b)
{
	return a.life != b.life ? a.life > b.life : a.number > b.number;
}

#endif
