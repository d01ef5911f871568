/* SPDX-License-Identifier: MIT */
/* Checks that the next start can read what gossip has written to disk. If it could not,
 * the database is written again from memory, which may hold the only good copy.
 *
 * Thread: the loop. */
#ifndef GOSSIP_CHECK_H
#define GOSSIP_CHECK_H

#include <stdint.h>

struct gossip;

/* Begin the check in the background. gossip_close() waits for it. */
void gossip_check_disk(struct gossip *g);

/* Returns 0 if the disk has everything, -EINPROGRESS, or the error of a failed write. */
int gossip_check_result(const struct gossip *g);

/* Return the boot_ms() until which a slow disk may be busy with the check. */
uint64_t gossip_check_until_ms(const struct gossip *g);

#endif
