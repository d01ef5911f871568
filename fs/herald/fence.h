/* SPDX-License-Identifier: MIT */
/* Holds back a dead daemon's obituary while commands of `ringfs work` or `ringfs
 * once` still run on its mount. Their keys then move when the commands have
 * ended, and no heir works beside them.
 *
 * The fence must outlive the daemon, and be open to every user. So it is a shared
 * lock on one byte of /dev/null, whose offset is the device number of the mount.
 * Whoever holds it for nothing only makes the others wait for the lease, as after
 * a power failure. A container with a /dev of its own has no fence.
 *
 * Thread: any. */
#ifndef FS_HERALD_FENCE_H
#define FS_HERALD_FENCE_H

#include <stdint.h>
#include <sys/types.h>

/* Return how long before the end of a lease, or of a longer restart grace, of
 * keep_ms the verbs stop their commands: a fifth of it, and at most 5 s. */
static inline uint64_t fence_notice_ms(uint64_t keep_ms)
{
	return keep_ms < 25000 ? keep_ms / 5 : 5000;
}

/* Hold the fence of a mount until the result is closed; -1 if that fails. */
int fence_hold(dev_t device);

/* Get the device of the mount whose root is path, or fd if path is ""; or 0. Its
 * daemon is not asked. */
dev_t fence_device(int fd, const char *path);

/* Wait until nobody holds the fence of a mount, or until boot_ms() is end_ms. */
void fence_wait(dev_t device, uint64_t end_ms);

#endif
