/* SPDX-License-Identifier: MIT */
/* One-word health summaries of the members, for `ringfs status`.
 *
 * The daemon and the command both derive them, so the arguments are the strings of
 * status/json. Pure. */
#ifndef FS_STATUS_WORD_H
#define FS_STATUS_WORD_H

/* Return whether a cluster with at least three voters can tolerate no further
 * failure. After a restart, this is known seconds before gossip suspects a
 * member. */
bool word_lacks_voters(unsigned n_voters, unsigned n_tolerated);

/* Get a member's state, or the more specific no-tcp, no-udp, stalled, draining or
 * retired. */
const char *word_of_member(const char *state, const char *reach,
			   bool is_draining, bool is_stalled, bool is_retired);

/* Has a member with this word left or retired? */
bool word_is_gone(const char *word);

/* Does a member with this word make the cluster degraded? */
bool word_is_missing(const char *word);

/* Return whether a cron job in this state needs attention. */
bool word_is_cron_trouble(const char *state);

#endif
