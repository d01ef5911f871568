/* SPDX-License-Identifier: MIT */
/* The verbs of ctl about nodes and the cluster's secret. Each is carried out,
 * or refused, at once. Thread: the loop. */
#ifndef FS_CTL_NODES_H
#define FS_CTL_NODES_H

#include <stddef.h>

struct call;

/* Carry out verb for c. argument has len bytes, followed by a NUL. 0; -EPERM:
 * the caller may not administer the node; -EINVAL, -ENOENT, -EBUSY, -EEXIST,
 * ... */
int dir_ctl_admin(const struct call *c, const char *verb, const char *argument,
		  size_t len);

#endif
