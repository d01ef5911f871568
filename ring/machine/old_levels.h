/* SPDX-License-Identifier: MIT */
/* The feature levels up to RING_LEVEL_MIN. The state machine needs them to replay a stored
 * log by the rules that wrote it. No other folder may use these names; tests/layers.bash
 * checks that. */
#ifndef RING_MACHINE_OLD_LEVELS_H
#define RING_MACHINE_OLD_LEVELS_H

/* There are queues. */
#define RING_QUEUES_LEVEL 3
/* The level of ringfs 1.2.0: what that release adds to the log needs it. */
#define RING_LEVEL_1_2 4
/* Likewise for ringfs 1.3.0. */
#define RING_LEVEL_1_3 5
/* Likewise for ringfs 1.4.0. */
#define RING_LEVEL_1_4 6
/* Likewise for ringfs 1.5.0. */
#define RING_LEVEL_1_5 7
/* With claims=any, an offer does not follow its vnode to another node. */
#define RING_OFFERS_STAY_LEVEL 9
/* The top level has a policy of its own. */
#define RING_TOP_POLICY_LEVEL 9
/* Keys and queues record when the age of a key begins. */
#define RING_KEY_AGE_LEVEL 9
/* A key of a queue records whether its last attempt was unsupervised. */
#define RING_WAS_UNSUPERVISED_LEVEL 9
/* The top level counts all its successes and failures, as a queue does. */
#define RING_TOP_TOTALS_LEVEL 9
/* An incomplete key that a second submission has met is never withdrawn, and a
 * submission replaces a key that is parked as incomplete. */
#define RING_REPEATED_SUBMISSION_LEVEL 10
/* A key records whether `map` has submitted it. */
#define RING_BATCH_ITEM_LEVEL 11
/* A key that a restart has offered accepts an edit from a node that may take it. */
#define RING_OFFER_NOTE_LEVEL 12
/* A node can forward an offer to one other node. */
#define RING_FORWARD_LEVEL 12
/* An abandoned claim is parked as incomplete, and every claim or submission replaces an
 * incomplete key. */
#define RING_FAILED_CREATOR_LEVEL 12
/* RING_NOTE can keep the start of the present note. */
#define RING_KEPT_NOTE_LEVEL 12
/* An election counts the failures of its leaders' commands. */
#define RING_LEADER_EXIT_LEVEL 12
/* A commit names the version of its node's values. */
#define RING_VALUES_LEVEL 12

#endif
