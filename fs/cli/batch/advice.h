/* SPDX-License-Identifier: MIT */
/* What to write instead of an option of xargs or GNU parallel that `map` lacks.
 * Pure. */
#ifndef FS_CLI_BATCH_ADVICE_H
#define FS_CLI_BATCH_ADVICE_H

/* option is -x or --name. Returns a sentence. */
const char *advice_for(const char *option);

#endif
