/* SPDX-License-Identifier: MIT */
/* Makes the kernel forget the top-level recover/, unless a process holds on to it.
 *
 * FUSE_NOTIFY_PRUNE (Linux 6.18) drops the names of an inode that nobody uses. It takes no
 * directory's lock, and harms no mount or working directory, unlike the other ways to drop a
 * name. But each name that the kernel caches in a directory keeps that directory in use,
 * even the name of a missing file. So those names are recorded, and are *swept* first: a
 * helper thread looks each of them up. A missing name is answered so that nothing stays in the
 * cache; see prune_answer_sweep(). An existing one is pruned by its inode.
 *
 * Nothing is pruned before a *check* has shown that a watch pins its inode. The helper looks
 * up two files that only it can see, and watches the first. Both are pruned. FORGETs arrive in
 * order, so the check has passed if that of the second file comes first.
 *
 * Thread: the loop. */
#ifndef FS_VFS_PRUNE_H
#define FS_VFS_PRUNE_H

#include "fs/vfs/dir.h"

struct journal;

enum prune_support {
	PRUNE_UNKNOWN,	 /* the mount is not served yet */
	PRUNE_ABSENT,	 /* an older kernel, or the check has failed */
	PRUNE_UNCHECKED, /* the kernel knows the notification */
	PRUNE_WORKS,
};

/* Starts with all members 0, apart from the tree. */
struct pruner {
	struct tree *tree;
	enum prune_support support;
	struct cached_name *names; /* to be swept; by name, the oldest first */
	struct cached_name *swept; /* not forgotten yet; by inode */
	size_t n_unanswered;	   /* names of the present sweep */
	bool is_sweeping;
	unsigned n_visits; /* of the helper, which have not ended */
	bool has_failed;   /* the last sweep has */
	bool is_checking;  /* the files of the check are pruned */
	uint64_t check_ms; /* no check begins earlier */
	uint64_t rest_ms;  /* no sweep begins earlier */
};

void prune_finish(struct pruner *p);

/* Find out what the kernel supports, and begin the check if is_needed. Call this in each turn
 * while the mount is served. Returns the deadline for the next call. */
uint64_t prune_tick(struct pruner *p, uint64_t now_ms, bool is_needed);

/* ---- Names ---- */

/* Record that the kernel may cache name in the directory. Returns false if there is no room. */
bool prune_add_name(struct pruner *p, const char *name);
size_t prune_n_names(const struct pruner *p);
/* Call this when the kernel has forgotten the directory. */
void prune_clear_names(struct pruner *p);
/* Write the names to j, as records of JOURNAL_WATCHERS with the id 0. */
void prune_record(const struct pruner *p, struct journal *j);

/* ---- Pruning ---- */

bool prune_may_sweep(const struct pruner *p, uint64_t now_ms);
/* Have the helper look up the directory, and the oldest names. */
void prune_sweep(struct pruner *p);
void prune_directory(struct pruner *p);

/* ---- Requests of the kernel ---- */

/* Return whether req comes from the helper. */
bool prune_asks(fuse_req_t req);
/* Answer the helper's lookup of name in the root, and return true, if it is for the check. */
bool prune_answer_check(struct pruner *p, fuse_req_t req, const char *name);
/* Answer the helper's lookup of name in the directory. e is NULL if the name is missing. */
void prune_answer_sweep(struct pruner *p, fuse_req_t req, const char *name,
			const struct fuse_entry_param *e);
/* Call this for the FORGET of any other inode than the directory's. */
void prune_on_forget(struct pruner *p, fuse_ino_t ino);

#endif
