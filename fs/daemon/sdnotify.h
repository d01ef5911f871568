/* SPDX-License-Identifier: MIT */
/* Reports the state of this service to the service manager, like sd_notify(3).
 *
 * A report is one datagram to the socket in NOTIFY_SOCKET: a path, or an
 * abstract name that begins with '@'. Other kinds (vsock:) are not used for
 * local services. Never blocks. Thread: any, as long as no thread changes the
 * environment. */
#ifndef FS_DAEMON_SDNOTIFY_H
#define FS_DAEMON_SDNOTIFY_H

/* Send state, which has one assignment per line ("READY=1\nSTATUS=3 alive",
 * "STOPPING=1"). If the receiver's queue is full and state begins with READY=1, a
 * thread sends that line when there is room.
 *
 * 0, also if NOTIFY_SOCKET is unset or empty; -EINVAL (neither a path nor '@'),
 * -ENAMETOOLONG, -ENOENT, -ECONNREFUSED (nobody listens), -EAGAIN (the
 * receiver's queue is full), ... */
int sdnotify(const char *state);

#endif
