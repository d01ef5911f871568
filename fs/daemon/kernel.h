/* SPDX-License-Identifier: MIT */
/* Checks for the kernel features that the daemon requires. */
#ifndef FS_DAEMON_KERNEL_H
#define FS_DAEMON_KERNEL_H

#include "ring/ring.h" /* RING_ERRMSG_SIZE */

/* Check that the daemon can run here. 0; else the exit status, and errmsg says
 * what is missing. */
int kernel_check(char errmsg[RING_ERRMSG_SIZE]);

/* Log a warning if /proc will hide from the daemon that a caller was killed. */
void kernel_warn_without_ptrace(bool allows_others);

#endif
