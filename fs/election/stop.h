/* SPDX-License-Identifier: MIT */
/* Handing elections over before the daemon stops, or when the node drains.
 *
 * The daemon cannot resign for a leader, whose command may still run. So a candidate asks
 * for notice, by polling its file for POLLPRI alone, and the daemon then waits for it to
 * close the file. Other leaders keep their term until the ttl is over.
 *
 * On a node that drains, only the leader of a service gets notice, and only while a candidate
 * of another node waits for its seat. That notice ends with its reason, so the leader polls
 * again before it closes the file.
 *
 * Thread: the loop. */
#ifndef FS_ELECTION_STOP_H
#define FS_ELECTION_STOP_H

struct tree;

/* Give that notice, and refuse all candidates that do not lead yet. */
void elect_stop(struct tree *t);

/* Return whether a candidate that was given notice still stands, or a resignation is not
 * committed yet. */
bool elect_is_handing_over(const struct tree *t);

#endif
