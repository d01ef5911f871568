/* SPDX-License-Identifier: MIT */
/* Suggests alternatives to the options of xargs and GNU parallel that `map`
 * does not support. No I/O. */
#ifndef FS_CLI_BATCH_ADVICE_H
#define FS_CLI_BATCH_ADVICE_H

/* Return advice for an unsupported option, which is given as -x or --name. */
const char *advice_for(const char *option);

#endif
