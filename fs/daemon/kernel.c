/* SPDX-License-Identifier: MIT */
#include "fs/daemon/kernel.h"

#include <errno.h>
#include <linux/capability.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/log/log.h"

/* Return whether valgrind runs this program. Before 3.20 it has no pidfds, and
 * whoever profiles the daemon can do without them. */
static bool is_under_valgrind(void)
{
	const char *preloaded = getenv("LD_PRELOAD");

	return preloaded != NULL && strstr(preloaded, "/vgpreload_") != NULL;
}

/* The herald needs a pidfd to detect that the daemon has exited. Without one, a
 * crash leaves a dead mount, and `ringfs umount` does not wait for the daemon.
 * Try the system call instead of checking the kernel version, because
 * distributions backport calls and containers block them. */
int kernel_check(char errmsg[RING_ERRMSG_SIZE])
{
	if (access("/proc/self/exe", F_OK) != 0) {
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "ringfs needs /proc, which is not mounted");
		return EX_CONFIG;
	}
	int self = (int)syscall(SYS_pidfd_open, getpid(), 0);

	if (self >= 0)
		close(self);
	if (self >= 0 || (errno != ENOSYS && errno != EPERM) ||
	    is_under_valgrind())
		return 0;
	snprintf(errmsg, RING_ERRMSG_SIZE,
		 "ringfs needs Linux 5.14 or later, and a container must allow "
		 "its system calls: pidfd_open: %s",
		 strerror(errno));
	return EX_CONFIG;
}

/* Without CAP_SYS_PTRACE, the daemon sees the exit code only of processes with
 * the same user and no additional capabilities. That is enough for the private
 * mount of an ordinary user. */
void kernel_warn_without_ptrace(bool allows_others)
{
	struct __user_cap_header_struct header = {
		.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct caps[_LINUX_CAPABILITY_U32S_3] = {0};

	if ((!allows_others && geteuid() != 0) ||
	    syscall(SYS_capget, &header, caps) != 0 ||
	    caps[0].effective & 1U << CAP_SYS_PTRACE)
		return;
	log_warning(
		"without CAP_SYS_PTRACE, the daemon cannot see that a producer "
		"was killed if it has another user or more capabilities, so a "
		"half-written job may run; in a container, use --cap-add "
		"SYS_PTRACE");
}
