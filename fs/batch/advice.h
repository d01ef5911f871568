/* SPDX-License-Identifier: MIT */
/* Suggests alternatives to the options of xargs and GNU parallel that `map`
 * does not support. Pure. */
#ifndef FS_BATCH_ADVICE_H
#define FS_BATCH_ADVICE_H

/* option is -x or --name. Returns a sentence. */
const char *advice_for(const char *option);

#endif
