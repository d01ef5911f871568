/* SPDX-License-Identifier: MIT */
/* Keeps a descriptor out of the threads' hands.
 *
 * The threads that write to the disk keep the table of descriptors that the
 * process had when the log was opened, and the loop goes on with a copy of it
 * (ring/log/open.c). If a thread hangs in a dead disk, it survives SIGKILL, and
 * so does everything that is open in its table. A descriptor that was put aside
 * before is not: it waits in the queue of a socket, until the loop takes it. */
#ifndef FS_DAEMON_UPGRADE_ASIDE_H
#define FS_DAEMON_UPGRADE_ASIDE_H

/* Put fd aside, and close it. Return the socket to give to aside_take(), or a
 * negative errno. */
int aside_put(int fd);
/* Return the descriptor that was put aside, or a negative errno. The socket is
 * closed. */
int aside_take(int socket);

#endif
