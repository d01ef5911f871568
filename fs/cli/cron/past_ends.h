/* SPDX-License-Identifier: MIT */
/* The part of `history` that lists ended keys. */
#ifndef FS_CLI_CRON_PAST_ENDS_H
#define FS_CLI_CRON_PAST_ENDS_H

#include "fs/cli/verb.h"

/* Print the ends since since_us, or all if that is 0, of the key that c names, or else
 * of all keys of its queue. If the node could not catch up, the list ends with a gap, and
 * catch_up_rc is the reason. Returns the exit status. */
int past_ends_print(const struct cli *c, uint64_t since_us, bool is_json,
		    int catch_up_rc);

#endif
