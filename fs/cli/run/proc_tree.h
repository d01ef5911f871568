/* SPDX-License-Identifier: MIT */
/* The descendants of this process.
 *
 * They are found through /proc/PID/task/TID/children, and not by a search of
 * all of /proc. Reading the file stat of a process blocks while that process
 * hangs in exec(2), which it may do on a mount whose daemon hangs.
 *
 * Thread: any. Nothing here blocks on a file system. */
#ifndef FS_CLI_RUN_PROC_TREE_H
#define FS_CLI_RUN_PROC_TREE_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct proc_entry {
	pid_t pid, group;
	size_t parent;	/* its index in the tree */
	bool is_marked; /* set by the caller to select processes */
	/* Set only for this process, its children and its grandchildren. */
	pid_t session;
	uint32_t tag;
};

/* Entry 0 is this process. A parent comes before its children. */
struct proc_tree {
	struct proc_entry *all;
	size_t n, cap;
	bool has_gaps; /* a child or grandchild may be missing */
};

/* Return whether this kernel lists children. If not, every tree is empty. */
bool proc_tree_is_available(void);

/* Fill t with this process and its descendants. t must be zeroed before its
 * first use. A process whose parent exits during the scan may be missed. */
void proc_tree_read(struct proc_tree *t);
/* Like proc_tree_read(), but only for direct children. */
void proc_tree_read_children(struct proc_tree *t);
void proc_tree_finish(struct proc_tree *t);

/* A tag is a number that all descendants of a process inherit, whatever they
 * close or execute, and that can be read without waiting for them. It is kept
 * as the soft RLIMIT_LOCKS, which Linux has not enforced since 2.4.25.
 *
 * Return the tag for any number n. It is never 0. */
uint32_t proc_tag_for(uint32_t n);
/* Tag this process, unless its hard limit forbids that. */
void proc_set_tag(uint32_t tag);

/* Return whether pid exists and is not a zombie. */
bool proc_is_running(pid_t pid);

/* Return whether a signal has stopped pid. */
bool proc_is_stopped(pid_t pid);

/* Kill all descendants, and wait up to limit_ms for them to exit. Processes in
 * spared, which may be NULL, and their descendants are left running. The caller
 * must be a subreaper. */
void proc_tree_kill(const struct proc_tree *spared, unsigned limit_ms);

#endif
