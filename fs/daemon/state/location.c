/* SPDX-License-Identifier: MIT */
#include "fs/daemon/state/location.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#define MACHINE_FILE "/etc/machine-id"
#define MACHINE_LEN  32

/* The mask is 0 if the file is missing. The time is 0 if the file system does not
 * record it. */
static struct statx look_file(int dir_fd, const char *name)
{
	struct statx s = {0};

	if (statx(dir_fd, name, AT_SYMLINK_NOFOLLOW, STATX_INO | STATX_BTIME,
		  &s) < 0)
		return (struct statx){0};
	if ((s.stx_mask & STATX_BTIME) == 0)
		s.stx_btime = (struct statx_timestamp){0};
	return s;
}

static int put_file(const struct statx *s, const char *name, char *out,
		    size_t size)
{
	if (s->stx_mask == 0)
		return snprintf(out, size, "%s none\n", name);
	return snprintf(out, size, "%s %" PRIu64 " %" PRId64 ".%09" PRIu32 "\n",
			name, (uint64_t)s->stx_ino,
			(int64_t)s->stx_btime.tv_sec,
			(uint32_t)s->stx_btime.tv_nsec);
}

static uint64_t hash_files(const struct statx *lock, const struct statx *wal)
{
	char text[256];
	int n = put_file(lock, "lock", text, sizeof(text) / 2);

	n += put_file(wal, "wal", text + n, sizeof(text) / 2);
	return XXH3_64bits(text, (size_t)n);
}

/* Return a hash of the machine's id. In a disk image that many machines start
 * from, the file is empty, or has other contents: then the result is 0. */
static uint64_t look_machine(void)
{
	char id[MACHINE_LEN];
	int fd = open(MACHINE_FILE, O_RDONLY | O_CLOEXEC);
	ssize_t n = fd < 0 ? -1 : read(fd, id, sizeof(id));

	if (fd >= 0)
		close(fd);
	if (n != MACHINE_LEN)
		return 0;
	for (size_t i = 0; i < sizeof(id); i++)
		if (memchr("0123456789abcdef", id[i], 16) == NULL)
			return 0;
	return XXH3_64bits(id, sizeof(id));
}

void location_look(int dir_fd, struct location *out)
{
	const struct statx lock = look_file(dir_fd, "lock");
	struct statx wal = look_file(dir_fd, "wal");
	/* An overlay that renumbers its directories shows them on another device than
	 * its files. The time of creation must then identify wal/. */
	const bool is_renumbered = (wal.stx_mask & STATX_BTIME) != 0 &&
				   (wal.stx_dev_major != lock.stx_dev_major ||
				    wal.stx_dev_minor != lock.stx_dev_minor);
	const uint64_t with_number = hash_files(&lock, &wal);

	wal.stx_ino = 0;
	const uint64_t without_number = hash_files(&lock, &wal);

	out->files = is_renumbered ? without_number : with_number;
	out->other_files = is_renumbered ? with_number : without_number;
	out->machine = look_machine();
}

bool location_is_same(const struct location *was, const struct location *is)
{
	return (was->files == is->files || was->files == is->other_files) &&
	       (was->machine == is->machine || was->machine == 0 ||
		is->machine == 0);
}
