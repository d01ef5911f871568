/* SPDX-License-Identifier: MIT */
/* Decides which items of other users are too risky for a worker to run
 * (ringfs-security.7). */
#ifndef FS_CLI_WORK_TRUST_H
#define FS_CLI_WORK_TRUST_H

#include "fs/cli/work/work_impl.h"

/* Return why the key FOLDER/NAME must not run, or NULL. item may be NULL. */
const char *trust_objection(const struct loop *l, const char *folder,
			    const char *name, const char *item);

/* Tell the user that item is left to other workers, once for each item. */
void trust_report_left(const struct loop *l, const char *item, const char *why);

#endif
