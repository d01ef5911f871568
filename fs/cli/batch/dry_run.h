/* SPDX-License-Identifier: MIT */
/* `map --dry-run`. */
#ifndef FS_CLI_BATCH_DRY_RUN_H
#define FS_CLI_BATCH_DRY_RUN_H

#include "fs/cli/batch/run/batch.h"

/* Print the command for each item of b. Returns the exit status. */
int dry_run(const char *verb, const struct batch *b);

#endif
