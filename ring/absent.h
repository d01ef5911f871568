/* SPDX-License-Identifier: MIT */
/* Which absent members the ring still needs, and which have retired (rule 43). */
#ifndef RING_ABSENT_H
#define RING_ABSENT_H

#include <stddef.h>

#include "gossip/base/id.h"

struct ring;

/* Why a dead member is no longer reported as missing. */
enum ring_retirement {
	RING_NOT_RETIRED,
	/* It is elastic, and the cluster is healthy without it. */
	RING_RETIRED_TIMEOUT,
	RING_RETIRED_STOPPED,  /* it is elastic, and has stopped cleanly */
	RING_RETIRED_REPLACED, /* a later node has taken its name */
};
enum ring_retirement ring_retirement(const struct ring *r,
				     const struct gossip_id *id);

/* Return whether the cluster's secret key may be rotated without this member.
 * Rotation locks the member out, so RING_RETIRED_TIMEOUT is not enough: the
 * member may only be partitioned. */
bool ring_is_keyring_exempt(const struct ring *r, const struct gossip_id *id);

/* Get the ids of up to max voters, and return their number. They must stay
 * members for as long as they vote, even if they are dead. */
size_t ring_voters(const struct ring *r, struct gossip_id *ids, size_t max);

#endif
