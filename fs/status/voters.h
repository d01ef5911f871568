/* SPDX-License-Identifier: MIT */
/* The sentence that says which voters do not count, and what to do about it. */
#ifndef FS_STATUS_VOTERS_H
#define FS_STATUS_VOTERS_H

#include "fs/status/facts.h"

/* Add a sentence that names the stalled voters, and the dead ones if forgetting
 * them would help; nothing if there are none. Needs FACTS_PEERS. */
void voters_put_reason(const struct facts *f, struct text *out);

#endif
