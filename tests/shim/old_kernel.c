/* SPDX-License-Identifier: MIT */
/* Loaded into a daemon of root: it and its children get the system calls of
 * Linux 5.3, or with RINGFS_NO_PIDFD those of 5.2. */
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Since Linux 5.1, calls are numbered in the order in which they were added. */
static void __attribute__((constructor)) forbid_newer_calls(void)
{
	unsigned first = getenv("RINGFS_NO_PIDFD") != NULL ? SYS_pidfd_open
							   : SYS_close_range;
	struct sock_filter rules[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS,
			 offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, first, 0, 1),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
	};
	struct sock_fprog filter = {sizeof(rules) / sizeof(rules[0]), rules};

	if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) != 0)
		abort();
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's */
int statx(int dir, const char *path, int flags, unsigned mask, struct statx *st)
{
	int rc = (int)syscall(SYS_statx, dir, path, flags, mask, st);

	if (rc == 0) {
		st->stx_mask &= STATX_ALL;
		st->stx_mnt_id = 0;
	}
	return rc;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's */
int ioctl(int fd, unsigned long request, ...)
{
	const unsigned pidfd_type = 0xFF;
	va_list args;

	va_start(args, request);
	void *arg = va_arg(args, void *);

	va_end(args);
	if (_IOC_TYPE(request) != pidfd_type)
		return (int)syscall(SYS_ioctl, fd, request, arg);
	errno = ENOTTY;
	return -1;
}
