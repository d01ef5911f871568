/* SPDX-License-Identifier: MIT */
/* inotify events and modification times of directories.
 *
 * An inotify watch pins its inode, so a queue's directory can have watchers
 * only while the kernel holds a lookup reference. Changes in other queue
 * directories are skipped. A top-level directory of keys gets events after its
 * first lookup, and recover/ only while it may be watched (watchers.h).
 * Thread: the loop. */
#ifndef FS_VFS_NOTIFY_H
#define FS_VFS_NOTIFY_H

#include "fs/herald/herald.h"
#include "fs/vfs/dir.h"

/* Return the bit set of views whose directories may list key and raise events for it.
 * The ring offers a key of `once` like any other, but recover/ omits it, because a
 * recovery script would run it as a job of its own. */
unsigned tree_views_for(const struct ring_key *key);
/* Return whether the directory of view has key. */
bool tree_shows(const struct tree *t, const struct ring_key *key,
		enum ring_view view);

/* Update the mtime of directory d, because its listing has changed. */
void tree_touch_in(struct tree *t, uint32_t queue, enum tree_dir d);
/* Queue the inotify event `what` for name in the directory d of queue. The herald
 * process raises it asynchronously. */
void tree_post_in(struct tree *t, uint32_t queue, enum tree_dir d,
		  const char *name, enum herald_what what);
/* Raise an inotify MODIFY event for status/json in queue. Readers of ctl or `take`
 * that cannot use poll(2) wait for it, because no event can be raised for those two
 * files. */
void tree_post_status(struct tree *t, uint32_t queue);
/* Raise an inotify CREATE event for name in d, even if one was raised before. */
void tree_repeat_in(struct tree *t, uint32_t queue, enum tree_dir d,
		    const char *name);
/* Return whether the kernel may know the directory d of queue. */
bool tree_is_looked_up(const struct tree *t, uint32_t queue, enum tree_dir d);

/* Cancel the queued inotify events for name in d. Call this when the kernel raises
 * an event for name itself. */
void tree_forget_in(struct tree *t, uint32_t queue, enum tree_dir d,
		    const char *name);
/* Drop the pending events for all names in a removed queue. */
void tree_forget_queue(struct tree *t, uint32_t queue, const char *name);

/* Record in the journal whether name exists in d, so that ringfs-holder can raise
 * its DELETE event if the daemon exits. Call this after tree_post_in(), because a
 * removed name must stay in the journal while its DELETE event is still queued. */
void tree_journal_entry(struct tree *t, uint32_t queue, enum tree_dir d,
			const char *name, bool exists);

/* Journal the directories of the named queue, or the queue's removal. */
void tree_journal_queue(struct tree *t, const char *name);
/* Journal the directories in the root of queue. */
void tree_journal_root(struct tree *t, uint32_t queue);

/* Record that a process other than the herald has used the directory `at`. */
void tree_note_use(struct tree *t, const struct node *at);

/* Add n, which may be negative, to the kernel's lookup count for `at`. */
void tree_known_add(struct tree *t, const struct node *at, int64_t n);
/* Save and restore the lookup counts across an upgrade. */
void tree_known_save(const struct tree *t, struct buf *out);
void tree_known_load(struct tree *t, struct bytes_in *in);
void tree_known_finish(struct tree *t);

/* Write the path that identifies name in a queued inotify event to out: NAME at the
 * top level, otherwise QUEUE/NAME. Returns false if the queue was removed. */
bool tree_herald_name(const struct tree *t, uint32_t queue, const char *name,
		      char out[HERALD_PATH_SIZE]);

/* Shorthands for the top level. */
#define tree_touch(t, d)	    tree_touch_in(t, 0, d)
#define tree_post(t, d, name, what) tree_post_in(t, 0, d, name, what)
#define tree_forget(t, d, name)	    tree_forget_in(t, 0, d, name)

#endif
