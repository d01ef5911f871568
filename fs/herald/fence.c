/* SPDX-License-Identifier: MIT */
#include "fs/herald/fence.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "gossip/base/util.h"

#define FENCE_FILE "/dev/null"

/* The minor number is enough to identify a mount, because all mounts without a
 * block device have the same major number. */
static struct flock lock_range_of(unsigned minor_number, short type)
{
	return (struct flock){.l_type = type,
			      .l_whence = SEEK_SET,
			      .l_start = (off_t)minor_number,
			      .l_len = 1};
}

int fence_hold(dev_t device)
{
	struct flock byte = lock_range_of(minor(device), F_RDLCK);
	int fd = open(FENCE_FILE, O_RDONLY | O_CLOEXEC);

	if (fd >= 0)
		fcntl(fd, F_OFD_SETLK, &byte);
	return fd;
}

uint64_t fence_identity(void)
{
	struct stat st;

	if (stat(FENCE_FILE, &st) != 0 || access(FENCE_FILE, R_OK) != 0)
		return FENCE_MISSING;
	return (uint64_t)st.st_dev << 32 | (uint32_t)st.st_ino;
}

static bool is_held(int file, unsigned minor_number)
{
	struct flock byte = lock_range_of(minor_number, F_WRLCK);

	return fcntl(file, F_OFD_GETLK, &byte) == 0 && byte.l_type != F_UNLCK;
}

dev_t fence_device(int fd, const char *path)
{
	struct statx st;

	if (statx(fd, path, AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &st) < 0)
		return 0;
	return makedev(st.stx_dev_major, st.stx_dev_minor);
}

bool fence_wait(dev_t device, uint64_t end_ms)
{
	int file = device != 0 ? open(FENCE_FILE, O_RDONLY | O_CLOEXEC) : -1;

	if (file < 0)
		return true;
	while (is_held(file, minor(device)) && boot_ms() < end_ms)
		poll(NULL, 0, 1);
	bool is_free = !is_held(file, minor(device));

	close(file);
	return is_free;
}
