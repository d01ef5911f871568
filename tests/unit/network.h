/* SPDX-License-Identifier: MIT */
/* For tests that bind a port again, or count on it staying closed. */
#ifndef TESTS_UNIT_NETWORK_H
#define TESTS_UNIT_NETWORK_H

#include <net/if.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/unit/check.h"

/* If possible, use a network of our own, where no other program takes a port
 * that was just closed. */
static inline void own_network(void)
{
	struct ifreq lo = {.ifr_name = "lo", .ifr_flags = IFF_UP};

	if (unshare(CLONE_NEWNET) != 0)
		return;
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	check(fd >= 0, "a socket");
	check_int(ioctl(fd, SIOCSIFFLAGS, &lo), 0);
	close(fd);
}

#endif
