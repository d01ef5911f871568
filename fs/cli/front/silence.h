/* SPDX-License-Identifier: MIT */
/* Detects a hung daemon, and decides when a subcommand gives up.
 *
 * A thread in the user's process polls the daemon, and warns once on stderr
 * after several seconds without a reply. The subcommand keeps waiting, because
 * the daemon may recover. It gives up only after its timeout or a termination
 * signal. The front (front.h) or the supervisor then gets SIGCHLD, and calls
 * silence_has_ended().
 *
 * Thread: any, in the watching process or in a child that it has forked. */
#ifndef FS_CLI_FRONT_SILENCE_H
#define FS_CLI_FRONT_SILENCE_H

#include <stdint.h>

/* Start watching the daemon of the mount at dir, unless this process already does. name
 * is the printable prefix of messages, or NULL to suppress them. Both strings are
 * copied. */
void silence_watch(const char *name, const char *dir);

/* Record that this process has no front. The warning then says that signals may
 * have no effect while the daemon hangs. */
void silence_lacks_front(void);

/* Give up if the daemon is unresponsive after the boot_ms() time end_ms;
 * UINT64_MAX means never. signo is the signal that caused this, or 0 for a
 * timeout. Replaces the previous setting. */
void silence_ends_at(uint64_t end_ms, int signo);

/* Return whether the subcommand has given up. If so, *signo is the value from
 * silence_ends_at(), and the user has been informed. */
bool silence_has_ended(int *signo);

/* Start a thread that closes the standard streams if the subcommand gives up.
 * Call this in a child that uses the caller's streams directly. A process
 * blocked on a hung daemon keeps its pipes open even after SIGKILL, which would
 * block their readers. */
void silence_guard_streams(void);

/* Replace the standard streams and all inherited pipes of this process with /dev/null. */
void silence_drop_streams(void);

#endif
