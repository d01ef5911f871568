/* SPDX-License-Identifier: MIT */
/* The verbs of ctl about nodes and the cluster's secret. Each is carried out,
 * or refused, at once; only `leave wait` is answered later. Thread: the loop. */
#ifndef FS_CTL_NODES_H
#define FS_CTL_NODES_H

#include <stddef.h>

struct call;
struct tree;

/* Carry out verb for c. argument has len bytes, followed by a NUL. 0; -EPERM:
 * the caller may not administer the node; -EINVAL, -ENOENT, -EBUSY, -EEXIST,
 * ...; -EINPROGRESS, only for a write-only ctl: pass c to dir_ctl_await_leave(). */
int dir_ctl_admin(const struct call *c, const char *verb, const char *argument,
		  size_t len);

/* Answer c when this node has left, which no look at a daemon that has ended can
 * tell. Valid replies: write; err EBUSY: it stays; EINTR, EAGAIN, EROFS. */
void dir_ctl_await_leave(struct call *c);
/* Call this in each turn of the loop. */
void dir_ctl_answer_leave(struct tree *t);

#endif
