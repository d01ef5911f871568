/* SPDX-License-Identifier: MIT */
/* Delays the report of a daemon's death while commands of `ringfs work` or
 * `ringfs once` are still running on its mount. Their keys move after the
 * commands exit, so no other node works on them at the same time.
 *
 * The fence must outlive the daemon and be available to every user. It is
 * therefore a shared lock on one byte of /dev/null, at the offset given by the
 * mount's device number. Holding the lock needlessly only makes other nodes
 * wait for the lease, as after a power failure. A worker with its own /dev, as in
 * a container, locks another file, so the daemon itself asks the other nodes to
 * wait (fs/vfs/unfenced.h).
 *
 * Thread: any. */
#ifndef FS_HERALD_FENCE_H
#define FS_HERALD_FENCE_H

#include <stdint.h>
#include <sys/types.h>

/* Return how long before expiry commands are stopped: a fifth of keep_ms, at
 * most 5 s. keep_ms is the lease, or the restart grace period if longer. */
static inline uint64_t stop_notice_ms(uint64_t keep_ms)
{
	return keep_ms < 25000 ? keep_ms / 5 : 5000;
}

/* Take the fence of a mount. Returns a descriptor that holds it until closed, or
 * -1. A failure to lock the byte is not reported. */
int fence_hold(dev_t device);

#define FENCE_MISSING 1

/* Return a number that is equal for processes that see each other's fences, or
 * FENCE_MISSING if this process can hold none. It is never 0. */
uint64_t fence_identity(void);

/* Return the device number of path, relative to fd, or of fd itself if path is
 * "". Returns 0 on error. For the root of a mount, this sends no request to the
 * daemon. */
dev_t fence_device(int fd, const char *path);

/* Wait until nobody holds the fence of a mount, or until boot_ms() is end_ms.
 * Returns false if it is still held. */
bool fence_wait(dev_t device, uint64_t end_ms);

#endif
