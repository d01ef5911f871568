/* SPDX-License-Identifier: MIT */
/* The part of `history` that lists ended keys. */
#ifndef FS_CLI_CRON_PAST_ENDS_H
#define FS_CLI_CRON_PAST_ENDS_H

#include "fs/cli/verb.h"

/* Print the ends since since_us, or all if that is 0, of the key that c names, or else
 * of all keys of its queue. Returns the exit status. */
int past_ends_print(const struct cli *c, uint64_t since_us, bool is_json);

#endif
