/* SPDX-License-Identifier: MIT */
#include "gossip/disk/commits.h"

#include <endian.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "gossip/base/util.h"

static int open_count(const char *dir, int flags)
{
	char *path = xasprintf("%s/commits", dir);
	int fd = open(path, flags | O_CLOEXEC | O_NOFOLLOW, 0600);

	free(path);
	return fd;
}

uint64_t commits_read(const char *dir)
{
	uint64_t words[2] = {0};
	int fd = open_count(dir, O_RDONLY);

	if (fd < 0)
		return 0;
	ssize_t len = read(fd, words, sizeof(words));

	close(fd);
	return len == sizeof(words) && words[0] == ~words[1] ? le64toh(words[0])
							     : 0;
}

void commits_write(const char *dir, uint64_t n)
{
	const uint64_t words[2] = {htole64(n), htole64(~n)};
	int fd = open_count(dir, O_WRONLY | O_CREAT);

	if (fd < 0)
		return;
	(void)!write(fd, words, sizeof(words));
	close(fd);
}
