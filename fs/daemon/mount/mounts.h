/* SPDX-License-Identifier: MIT */
/* What is mounted, as the kernel lists it in /proc/self/mountinfo. Reading the
 * list does not involve any daemon, so it also works while one hangs or is
 * dead. Thread: any. */
#ifndef FS_DAEMON_MOUNT_MOUNTS_H
#define FS_DAEMON_MOUNT_MOUNTS_H

#include <stdbool.h>
#include <sys/types.h>

/* The source of a ring that `map -S` has made for one batch. */
#define MOUNTS_BATCH_SOURCE "ringfs-batch"

struct mounted {
	int id;
	char *device; /* "major:minor": the same wherever it is mounted */
	char *root;   /* which part of the file system is mounted */
	char *dir;    /* mountpoint */
	/* As the kernel lists them: with escapes such as \040 for a space. */
	const char *escaped_dir, *type, *source;
	bool is_ring, is_of_batch;
	bool allows_other; /* users other than its owner may enter it */
	uid_t owner;	   /* the user who mounted it, if it is a ring */
};

/* Call each(data, m) for every mount, in the order in which they cover each
 * other, until it returns true. */
void mounts_each(bool (*each)(void *data, const struct mounted *m), void *data);

/* Return the id of the ring that is mounted at dir itself, and not covered by
 * another mount; or -1. */
int mounts_ring_at(const char *dir);
/* Return the device number of that ring, or 0. Unlike the id, it is not reused
 * while the ring has a daemon or a holder, and is mounted anywhere. */
dev_t mounts_device_at(const char *dir);
/* The ring with this id and device number was mounted at dir. Return its new path if a
 * parent of dir was renamed, and it is not covered; else NULL. free() releases it. */
char *mounts_find_renamed(int id, dev_t number, const char *dir);

/* ---- service.c ---- */

#define SERVICE_MOUNT "/srv/ring"

/* Ask systemd, and return a sentence that says why the package's service has no
 * ring, and what to do. NULL: it is not set up on this machine, or it runs. */
const char *service_why_no_ring(void);
/* Likewise for the mount at dir, which has no daemon. NULL unless that is the
 * service's persistent mount, or a bind mount of it. */
const char *service_why_no_daemon(const char *dir);
/* Return whether the package's service is installed, but does not run. */
bool service_is_inactive(void);

#endif
