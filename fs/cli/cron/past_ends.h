/* SPDX-License-Identifier: MIT */
/* The part of `history` that lists ended and failed keys. */
#ifndef FS_CLI_CRON_PAST_ENDS_H
#define FS_CLI_CRON_PAST_ENDS_H

#include "fs/cli/verb.h"

struct past_ends_request {
	uint64_t since_us; /* 0: all */
	bool is_json, is_for_all_queues;
	/* If the node could not catch up, the reason. The list then ends with a gap. */
	int catch_up_rc;
};

/* Print the rows of the key or periodic job that c names, or else of all keys. Returns the
 * exit status. */
int past_ends_print(const struct cli *c, struct past_ends_request request);

#endif
