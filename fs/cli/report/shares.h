/* SPDX-License-Identifier: MIT */
/* Tables of each node's share of the hash ring: as it is (ring.c), and as it would be
 * with other weights (plan.c). */
#ifndef FS_CLI_REPORT_SHARES_H
#define FS_CLI_REPORT_SHARES_H

#include "fs/cli/nodes.h"

struct text;

/* Exit with status 64 unless all n changes have the form NAME:WEIGHT. */
void nodes_check_changes(const char *verb, char **changes, int n);

/* Print how these changes of weights would move the shares, as a table or as JSON.
 * Returns the exit status. */
int nodes_plan(const struct cli_mount *m, char **changes, int n_changes,
	       bool json);

/* Add a table of the shares of all nodes to out. */
void nodes_put_shares(const json_t *document, struct text *out);

#endif
