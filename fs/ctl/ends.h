/* SPDX-License-Identifier: MIT */
/* The request `ends` of the form `list` (ringfs-ctl.5), which reads the record of ended
 * keys for the stream's queue. Thread: the loop. */
#ifndef FS_CTL_ENDS_H
#define FS_CTL_ENDS_H

#include "fs/ctl/stream.h"
#include "fs/ended/ended.h"

/* Begin to answer the request r. The queue must exist. Returns 0, -EINVAL, -ENOSPC, or
 * -EOPNOTSUPP if the tree has no record. */
int ends_begin(struct stream *s, const struct record *r,
	       struct ended_lookup **out);

#endif
