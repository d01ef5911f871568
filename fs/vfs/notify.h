/* SPDX-License-Identifier: MIT */
/* inotify events and modification times of directories.
 *
 * An inotify watch pins its inode, so a queue's directory can have watchers
 * only while the kernel holds a lookup reference. Changes in other queue
 * directories are skipped. A top-level directory of keys gets events after its
 * first lookup. Thread: the loop. */
#ifndef FS_VFS_NOTIFY_H
#define FS_VFS_NOTIFY_H

#include "fs/herald/herald.h"
#include "fs/vfs/dir.h"

/* Update the mtime of directory d, because its listing has changed. */
void tree_touch_in(struct tree *t, uint32_t queue, enum tree_dir d);
/* Make the herald raise the inotify event `what` for name in d. */
void tree_post_in(struct tree *t, uint32_t queue, enum tree_dir d,
		  const char *name, enum herald_what what);
/* Announce a MODIFY of status/json in queue, to wake the readers of ctl or take that
 * cannot poll. The herald cannot announce those files themselves. */
void tree_post_status(struct tree *t, uint32_t queue);
/* Announce the CREATE of a name that watchers may already know. */
void tree_repeat_in(struct tree *t, uint32_t queue, enum tree_dir d,
		    const char *name);
/* Return whether a CREATE or MODIFY in d is followed by a CLOSE_WRITE. */
bool tree_is_rewritten(const struct dir *d, uint32_t remind_ms);
/* Drop the pending announcements for name in d, because the kernel itself is
 * just raising an event for it. */
void tree_forget_in(struct tree *t, uint32_t queue, enum tree_dir d,
		    const char *name);
/* Drop the pending events for all names in a removed queue. */
void tree_forget_queue(struct tree *t, uint32_t queue, const char *name);

/* Journal whether name exists in d, a directory whose entries vanish when the
 * daemon exits. ringfs-holder then raises their DELETE events. Call this after
 * posting the change, because a name stays in the journal while its DELETE is
 * pending in the herald. */
void tree_journal_entry(struct tree *t, uint32_t queue, enum tree_dir d,
			const char *name, bool exists);

/* Journal the directories of the named queue, or the queue's removal. */
void tree_journal_queue(struct tree *t, const char *name);
/* Journal the directories in the root of queue. */
void tree_journal_root(struct tree *t, uint32_t queue);

/* Add n, which may be negative, to the kernel's lookup count for `at`. */
void tree_known_add(struct tree *t, const struct node *at, int64_t n);
/* Save and restore the lookup counts across an upgrade. */
void tree_known_save(const struct tree *t, struct buf *out);
void tree_known_load(struct tree *t, struct bytes_in *in);
void tree_known_finish(struct tree *t);

/* Write the herald's path for name to out: NAME at the top level, else
 * QUEUE/NAME. Returns false if the queue was removed. */
bool tree_herald_name(const struct tree *t, uint32_t queue, const char *name,
		      char out[HERALD_PATH_SIZE]);

/* Shorthands for the top level. */
#define tree_touch(t, d)	    tree_touch_in(t, 0, d)
#define tree_post(t, d, name, what) tree_post_in(t, 0, d, name, what)
#define tree_forget(t, d, name)	    tree_forget_in(t, 0, d, name)

#endif
