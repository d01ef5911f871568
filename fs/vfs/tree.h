/* SPDX-License-Identifier: MIT */
/* The file tree: maps FUSE requests to directories, and directories to the
 * ring.
 *
 * A node id tells what it stands for: the top byte is the class, the rest is
 * the class's own id (the life of a key, the index of a node, the position of a
 * file). Nothing is stored per looked-up name, so there is nothing to forget.
 * An id is never reused for something else, because the ids of lives only grow.
 * A key has a different node id in each directory that shows it.
 *
 * Lookups, listings and attributes are answered from memory at once. A change
 * becomes a struct call that waits for the ring. It is answered exactly once:
 * with the ring's result, or with an error if its wait is cancelled. */
#ifndef FS_VFS_TREE_H
#define FS_VFS_TREE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

#include "ring/queues.h"

struct tree;
struct cluster;
struct herald;
struct output_spool;
struct dir;
struct fuse_session;
struct text;
struct uv_loop_s;

struct tree_config {
	const struct dir *const *dirs; /* by enum tree_dir; borrowed */
	struct uv_loop_s *loop;	       /* see inspector_create() */
	struct ring *ring;
	struct herald *herald;
	const char *mountpoint; /* copied */
	uid_t uid;		/* the mount's owner */
	gid_t gid;
	mode_t write_mode;     /* 0755, or 0775 with a group */
	bool keeps_others_out; /* only its owner can enter the mount */
	const char *version;
	const char *address;	     /* ADDR:PORT of this node */
	struct cluster *cluster;     /* borrowed; NULL: there is no cluster */
	struct output_spool *output; /* borrowed until tree_drain(); or NULL */
	uint32_t expect;	     /* expected number of nodes, for status/ */
	uint32_t restart_grace_ms;   /* for status/limits */
	uint64_t last_repair_s;	     /* Unix time, for status/; 0: never */
	/* Counters of ids and handles start here (fs/fuse/adopt.h). */
	uint64_t first_id;
	uint32_t recover_after_ms; /* see keys/abandoned.h; 0: never */
	uint32_t remind_ms;	   /* see keys/remind.h; 0: never */
	/* For sharing.h. The functions are those of fs/callers/proc.h. */
	bool shares_commits;
	bool inherits_mount; /* others have answered its requests before */
	bool (*is_user_thread)(pid_t tid);
	char (*thread_state)(pid_t tid);
	bool (*renames_into)(pid_t tid, const char *dir);
	/* proc_has_fatal_signal(), for interrupt.h. If NULL, every signal is fatal. */
	int (*has_fatal_signal)(pid_t tid);
	/* Begin an upgrade, and report its progress by tree_on_upgrade().
	 * Return 0 or -EBUSY. May be NULL. */
	int (*on_upgrade)(void *data, bool promotes);
	/* Write a backup to fd, in a forked child. Return 0 or a negative errno.
	 * May be NULL. */
	int (*write_backup)(void *data, int fd);
	/* Return whether the mount has left its mountpoint. May be NULL. */
	bool (*is_displaced)(void *data);
	/* Append why the node could not start again, if that is so. May be NULL. */
	void (*put_restart_reason)(struct text *out);
	void *data;
	struct tree *reserved; /* from tree_reserve(), and taken; or NULL */
};

/* Allocate a tree that is created later, for a FUSE session that needs its address
 * now. If it is never created, free() releases it. */
struct tree *tree_reserve(void);
struct tree *tree_create(const struct tree_config *config);
void tree_destroy(struct tree *t);

/* Set the session of the mount, and its st_dev, or 0 if that is unknown. The session is
 * borrowed while requests arrive. */
void tree_set_mount(struct tree *t, struct fuse_session *session, dev_t device);

/* Fill in which directories the herald announces, and how, by index in the
 * table. */
struct herald_config;
void tree_herald_dirs(const struct dir *const *dirs,
		      struct herald_config *config);

/* Called for events of the ring. */
void tree_on_changes(struct tree *t, const struct ring_change *changes,
		     size_t n);
void tree_on_queue(struct tree *t, const struct ring_queue_change *change);
void tree_on_status(struct tree *t);
void tree_on_election(struct tree *t,
		      const struct ring_election_change *change);
/* Called when members have arrived, changed or gone. */
void tree_on_peers(struct tree *t);

/* Answer callers that have waited too long. Call this once per turn, before the
 * loop sleeps. Returns the milliseconds until the next call is due. */
uint32_t tree_flush(struct tree *t, uint64_t now_ms);

/* A worker of the top level begins (n = 1) or ends (n = -1) its wait for a key. */
void tree_count_idle_worker(struct tree *t, int n);

/* Return whether a process is known to have used the top-level recover/, or to have
 * asked for a top-level key. */
bool tree_has_listener(const struct tree *t);

/* Return whether a command may be running whose end the herald cannot see (unfenced.h). */
bool tree_has_unfenced(const struct tree *t);

/* While this is on, begin nothing that an upgrade could not save. */
void tree_hold(struct tree *t, bool on);

/* Refuse new calls, and abandon those that wait. Call this before
 * unmounting. */
void tree_drain(struct tree *t);

/* Set the content of status/upgrade: a word and a sentence, copied. */
void tree_on_upgrade(struct tree *t, const char *said);

#endif
