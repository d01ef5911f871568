/* SPDX-License-Identifier: MIT */
/* Decides whether an absent member has retired. Pure.
 *
 * A member retires only while it has no vote and no lease, so that retirement
 * cannot hide a loss of redundancy. It then stays retired until it returns: a
 * later failure is reported for the member that failed, and not for this one. */
#ifndef RING_NODE_RETIREMENT_H
#define RING_NODE_RETIREMENT_H

#include <stdbool.h>
#include <stdint.h>

#include "gossip/base/member.h"
#include "ring/absent.h"

#define RETIREMENT_MS 60000 /* then a dead elastic member may retire */

struct retirement_facts {
	/* The member. */
	enum ring_retirement previous; /* since it was last alive */
	enum member_state state;       /* as SWIM reports it */
	uint64_t absent_ms;	       /* for how long it has been gone */
	bool is_up, is_voter, has_keys;
	bool is_elastic;
	bool has_stopped;   /* it has recorded a clean stop in the log */
	bool has_lost_name; /* a node came up with its name after it did */
	/* The ring. */
	uint32_t n_voters, n_up, n_expected;
	bool are_voters_working; /* all of them, and this node is in contact */
};

enum ring_retirement retirement_judge(const struct retirement_facts *f);

#endif
