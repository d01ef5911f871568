/* SPDX-License-Identifier: MIT */
/* Operations on descriptors whose system calls older kernels lack. There they
 * use /proc. Thread: any. */
#ifndef GOSSIP_BASE_FD_H
#define GOSSIP_BASE_FD_H

/* Close the descriptors from first to last, both included, like
 * close_range(2). */
void fd_close_range(unsigned first, unsigned last);

/* Give this thread a descriptor table of its own, which has only the
 * descriptors below first. */
void fd_unshare_below(unsigned first);

/* Return the id that /proc/self/mountinfo has for the mount of fd, or -1. This
 * sends no request to the file system. */
int fd_mount_id(int fd);

#endif
