/* SPDX-License-Identifier: MIT */
/* Operations on descriptors. Where older kernels lack the system call, they use
 * /proc. Thread: any. */
#ifndef GOSSIP_BASE_FD_H
#define GOSSIP_BASE_FD_H

#include <sys/types.h>

/* Close *fd unless it is negative, and set it to -1. */
void fd_close(int *fd);

/* Call visit() for each open descriptor of this thread. visit() may close the
 * descriptor that it is given. */
void fd_each(void (*visit)(int fd, const void *data), const void *data);

/* Close the descriptors from first to last, both included, like
 * close_range(2). */
void fd_close_range(unsigned first, unsigned last);

/* Give this thread a descriptor table of its own, which has only the
 * descriptors below first. */
void fd_unshare_below(unsigned first);

/* Return the id that /proc/self/mountinfo has for the mount of fd, or -1. This
 * sends no request to the file system. */
int fd_mount_id(int fd);

/* Send a message on a Unix socket, with a copy of fd unless that is -1. 0 or a
 * negative errno. */
int fd_send(int socket, const void *bytes, size_t n, int fd);

/* Receive a message without waiting. Returns its size, or a negative errno. Gives
 * the descriptor that came with it in *fd, or -1. */
ssize_t fd_receive(int socket, void *bytes, size_t n, int *fd);

#endif
