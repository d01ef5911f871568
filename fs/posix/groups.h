/* SPDX-License-Identifier: MIT */
/* The groups of a caller. The kernel sends only the primary one with a request.
 * The others are read from /proc, which does not show callers in unrelated pid
 * namespaces. Thread: the loop. */
#ifndef FS_POSIX_GROUPS_H
#define FS_POSIX_GROUPS_H

#include <sys/types.h>

/* Recent answers. Start with a NULL pointer, and release it with free(). */
struct groups;

/* A caller, as its request identifies it. tid is 0 outside our pid namespace. */
struct groups_caller {
	pid_t tid;
	uid_t uid;
	gid_t gid;
};

/* Return whether who is a member of gid. A thread that leaves a supplementary
 * group, and keeps its user and primary group, counts for another 100 ms. */
bool groups_include(struct groups **groups, struct groups_caller who,
		    gid_t gid);

#endif
