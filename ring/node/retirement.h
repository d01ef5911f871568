/* SPDX-License-Identifier: MIT */
/* Decides, without I/O, whether an absent member has retired.
 *
 * A member retires only while it has no vote and no lease, so that retirement
 * cannot hide a loss of redundancy. It then stays retired until it returns: a
 * later failure is reported for the member that failed, and not for this one. */
#ifndef RING_NODE_RETIREMENT_H
#define RING_NODE_RETIREMENT_H

#include <stdint.h>

#include "gossip/base/member.h"
#include "ring/absent.h"

/* Absence after which an elastic member may retire. */
#define RETIREMENT_MS 60000

struct retirement_facts {
	/* The member. */
	/* The last result since the member was alive. */
	enum ring_retirement previous;
	enum member_state state; /* as SWIM reports it */
	uint64_t absent_ms;	 /* for how long it has been gone */
	bool is_up, is_voter, has_keys;
	bool is_elastic;
	bool has_stopped;   /* it has recorded a clean stop in the log */
	bool has_lost_name; /* a newer node has taken its name */
	/* The ring. */
	uint32_t n_voters, n_up, n_expected;
	/* All voters work, and this node is in contact with the cluster. */
	bool are_voters_working;
};

enum ring_retirement retirement_decide(const struct retirement_facts *f);

#endif
