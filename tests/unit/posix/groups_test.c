/* SPDX-License-Identifier: MIT */
/* For how long a caller counts as a member of a group, with a fake /proc and clock. */
#include <sys/mman.h>
#include <unistd.h>

#include "fs/callers/proc.h"
#include "fs/posix/groups.h"
#include "tests/unit/check.h"

enum {
	GROUP = 23456,
	PROMISED_MS = 100, /* see groups.h */
};

static const struct groups_caller caller = {.tid = 7, .uid = 1000, .gid = 1000};
static uint64_t now_ms = 1000000;
static bool is_member;

int clock_gettime(clockid_t, struct timespec *out)
{
	*out = (struct timespec){.tv_sec = (time_t)(now_ms / 1000),
				 .tv_nsec = (long)(now_ms % 1000) * 1000000};
	return 0;
}

int proc_open(pid_t, const char *)
{
	int fd = memfd_create("status", MFD_CLOEXEC);

	check(fd >= 0, "cannot create a file");
	dprintf(fd, "Name:\tsh\nUid:\t%u\nGroups:\t%d \n", caller.uid,
		is_member ? GROUP : GROUP + 1);
	check_int(lseek(fd, 0, SEEK_SET), 0);
	return fd;
}

int main()
{
	struct groups *groups = nullptr;

	check(!groups_include(&groups, caller, GROUP), "it has not joined");
	is_member = true;
	check(groups_include(&groups, caller, GROUP), "it has joined");
	ok("a thread that joins a group counts at once");

	is_member = false;
	now_ms += PROMISED_MS - 1;
	check(groups_include(&groups, caller, GROUP), "it is remembered");
	now_ms++;
	check(!groups_include(&groups, caller, GROUP), "it has left");
	ok("a thread that leaves a group counts for 100 ms, even if it keeps "
	   "calling");
	free(groups);
	return 0;
}
