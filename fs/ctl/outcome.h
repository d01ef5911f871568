/* SPDX-License-Identifier: MIT */
/* Parses the fields of a record that say how an attempt has ended. */
#ifndef FS_CTL_OUTCOME_H
#define FS_CTL_OUTCOME_H

#include "fs/ctl/record.h"
#include "ring/queues.h"

/* Parse the outcome fields of r into op, which borrows from r. Returns 0 or
 * -EINVAL. */
int outcome_parse(const struct record *r, struct ring_op *op);

#endif
