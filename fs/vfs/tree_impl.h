/* SPDX-License-Identifier: MIT */
/* Declarations shared by the files of the tree; the parts of a directory.
 *
 * A directory is one file, fs/ROOM/NAME.c, with one `const struct dir` and, for
 * the files in it, one `const struct files`. Both are tables of functions. A
 * missing function (NULL) refuses the operation (EPERM), or has the default
 * given below. To add a directory, write that file and add it to the table in
 * tree.c.
 *
 * Calls go in one direction: ops.c calls a directory, directories call shared
 * code (keyfile.c, scratch.c ...), and that calls call.c and the functions
 * declared above it.
 *
 * An entry is identified by a number of 56 bits, its id. The directory chooses
 * it, and never uses it for something else while the daemon runs. node.c makes
 * the node id by adding the class, which identifies the directory. So a key has
 * a different node id in each directory. If it had the same in two of them, the
 * kernel would consider a rename from one to the other as done, and not ask us.
 *
 * Before calling a directory, ops.c has handled names over 255 bytes
 * (ENAMETOOLONG), scratch files (scratch.h), the herald's own operations, and
 * interrupts.
 *
 * Thread: the loop. */
#ifndef FS_VFS_TREE_IMPL_H
#define FS_VFS_TREE_IMPL_H

#include <fcntl.h> /* struct flock */
#include <fuse_lowlevel.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/herald/herald.h"
#include "fs/vfs/tree.h"
#include "gossip/base/buf.h"
#include "gossip/base/hash.h"
#include "gossip/base/mem.h"
#include "gossip/base/text.h"
#include "ring/ring.h"

struct call;
struct handle;
struct tree_locks;
struct file_lock;
struct worker;
struct errand;
struct fars;
struct near;
struct turns;

/* The directories. The herald uses the same numbers. */
enum tree_dir {
	TREE_KEYS,
	TREE_OWNED,
	TREE_RECOVER,
	TREE_RELEASE,
	TREE_PARKED,
	TREE_DONE,
	TREE_SUBMIT,
	TREE_PEERS,
	TREE_ROUTE,
	TREE_STATUS,
	TREE_CTL,
	TREE_LEADERS,
	TREE_LEADING,
	TREE_MODEL,
	TREE_EVENTS,
	TREE_CALL,
	TREE_SERVE,

	/* Not in the root: scratch files exist in every writable directory, and
	 * all directories in call/ are of the same kind. */
	TREE_SCRATCH,
	TREE_CALL_CMD,

	/* A new directory goes here. The numbers are part of node ids, which
	 * the kernel keeps across an upgrade. */
	TREE_N_DIRS
};

/* The files in a directory. Each function may be NULL. */
struct files {
	/* Fill in the attributes that differ from the default (regular file,
	 * 0644, nlink 1, the mount's owner, times of the daemon's start, size
	 * of the rendered text). 0; -ENOENT if the entry is gone. NULL: always
	 * there, with the default. */
	int (*attr)(struct tree *t, uint64_t id, struct stat *st);

	/* Add the whole contents. Called when the file is opened, for the text
	 * of the handle, and for the size in every getattr unless attr has set
	 * one: keep it cheap. 0 or -ENOENT. NULL: the file is empty. */
	int (*render)(struct tree *t, uint64_t id, struct text *out);

	/* Add the target of a symbolic link. 0 or -ENOENT. NULL: EINVAL. */
	int (*readlink)(struct tree *t, uint64_t id, struct text *out);

	/* Open the file: c->handle exists with an empty text, and c->fi.flags
	 * are the flags. NULL: allow only reading, of the rendered text;
	 * opening for writing is EPERM. */
	void (*open)(struct call *c);

	/* Reply with call_reply_bytes(). NULL: read the handle's text. */
	void (*read)(struct call *c, size_t size, off_t off);

	/* A reply of 0 tells the caller that all n bytes were written. bytes
	 * are borrowed during the call. NULL: EPERM. */
	void (*write)(struct call *c, const char *bytes, size_t n, off_t off);

	/* Change attributes. c->handle is NULL if the caller used a path.
	 * to_set: FUSE_SET_ATTR_*. A reply of 0 sends the resulting attributes.
	 * NULL: EPERM. */
	void (*setattr)(struct call *c, const struct stat *st, int to_set);

	/* NULL: 0. */
	int (*fsync)(struct tree *t, struct handle *h);

	/* A copy of the open file c->handle, which is open for writing, is
	 * closed; close(2) waits for the reply. NULL: do nothing; the kernel
	 * does not even ask. */
	void (*flush)(struct call *c);

	/* Handle flock(2) of c->handle, if the lock is not local to this
	 * machine. op: LOCK_SH, LOCK_EX or LOCK_UN, possibly with LOCK_NB.
	 * NULL: use a local lock. */
	void (*flock)(struct call *c, int op);

	/* Determine the local lock of an open file: the lock belongs to node id
	 * *ino, and expires when the version changes. 0, -ESTALE; -ENOLCK:
	 * there is none. NULL: the file's own lock. */
	int (*lock)(struct tree *t, const struct handle *h, uint64_t *ino,
		    uint64_t *version);

	/* The last close. The tree frees the handle afterwards. */
	void (*release)(struct tree *t, struct handle *h);

	/* Save h->data for the process that takes over, and restore it there
	 * (passed.c). Malformed bytes set in->bad. NULL: there is no data. */
	void (*save)(struct tree *t, const struct handle *h, struct buf *out);
	void (*load)(struct tree *t, struct handle *h, struct bytes_in *in);

	/* The names of the attributes, terminated by NULL, and a function that
	 * adds the value of one, without newline. 0; -ENODATA (also for unknown
	 * names) or -ENOENT. */
	const char *const *xattr_names;
	int (*xattr)(struct tree *t, uint64_t id, const char *name,
		     struct text *out);
	/* Set the attribute c->name. value is borrowed during the call. NULL:
	 * EPERM. */
	void (*set_xattr)(struct call *c, const char *value, size_t len);
};

enum {
	/* Mode 0775 if there is a group, else 0755. Names with a leading dot
	 * are scratch files. (Other directories always have 0755.) */
	DIR_WRITABLE = 1,
	DIR_HERALDED = 2,    /* changes in it may be announced */
	DIR_BEST_EFFORT = 4, /* ... and dropped when too many wait */
	/* Not a directory, but a file in the root. Each lookup gives it another
	 * id, so that each open has a node of its own, because the kernel locks
	 * the node during a write. */
	DIR_IS_FILE = 8,
	DIR_SERIALS = 16,   /* ids have a serial number above DIR_ID_BITS */
	DIR_REWRITTEN = 32, /* a MODIFY includes a CLOSE_WRITE */
	DIR_DELAYED = 64,   /* announced some ms later, if still true */
	/* Files in it have mode 0664 if there is a group, else 0644. Whoever may
	 * write one may call its setattr, which must store no attributes. */
	DIR_SHARED = 128,
	DIR_CONSTANT = 256, /* the attributes of its files never change */
};

#define CACHED_S 86400.0 /* the kernel may cache for a day what never changes */
/* Attributes that may change are valid for the system call that looked up the
 * name. Otherwise open(2) and stat(2) ask for them once more. The kernel rounds
 * this up to one or two ticks of its clock. */
#define ONE_CALL_S 0.001

/* With DIR_SERIALS, the lowest bits of an id identify the file. The bits above
 * only distinguish nodes, and are not part of the inode number. */
enum {
	DIR_ID_BITS = 8
};

/* A directory. Each function may be NULL. */
struct dir {
	enum tree_dir which;
	const char *name;
	unsigned flags;
	const struct files *files;
	enum ring_view view; /* only for keyfile_lookup() and related ones */

	/* If the entries are directories: their description, which is an entry
	 * of the table that the root does not show. NULL: the entries are
	 * files. */
	const struct dir *below;

	/* Replaces lookup where every name exists, and is remembered only while
	 * the kernel refers to it. Count one more reference to name. parent is
	 * the id of the directory, if that is a subdirectory; uid is the user
	 * who looks the name up, and is charged for it (quota.h). 0; -ENOENT,
	 * -ENOSPC. */
	int (*refer)(struct tree *t, uint64_t parent, const char *name,
		     uid_t uid, uint64_t *id);
	/* The kernel drops n references to id, an entry of this directory. Set
	 * where refer is. */
	void (*forget)(struct tree *t, uint64_t id, uint64_t n);

	/* Find the id of name. 0 or -ENOENT. */
	int (*lookup)(struct tree *t, const struct dir *d, const char *name,
		      uint64_t *id);

	/* Return the ids of all entries, as a new array of *n that free()
	 * releases (or NULL and 0). Called once per opendir. Each entry is
	 * asked for its name later, so the array may contain entries that are
	 * gone by then. NULL: the directory is empty. */
	uint64_t *(*list)(struct tree *t, const struct dir *d, size_t *n);

	/* Return the name of id, borrowed until the next turn of the loop; NULL
	 * if this directory does not show it now. */
	const char *(*name_of)(struct tree *t, const struct dir *d,
			       uint64_t id);

	/* Make c->name: set c->id, then call call_reply(c, 0). c->handle is
	 * NULL for mknod. */
	void (*create)(struct call *c);
	void (*unlink)(struct call *c);
	/* Rename from c->dir to c->to; the name is c->name in both. */
	void (*rename)(struct call *c);
	/* Rename within the directory. */
	void (*move)(struct call *c, const char *new_name);
	/* A file from elsewhere was renamed to c->name in this directory, and
	 * c->note is its contents: make a key of it, or replace the note of
	 * that key. Ends with tree_received(). */
	void (*receive)(struct call *c);

	/* These are called after each change of a key, and after changes of
	 * nodes, placement, health or leader. They announce CREATE, DELETE and
	 * MODIFY. The tree itself announces changes of the directories that
	 * show keys. */
	void (*on_change)(struct tree *t, const struct ring_change *change);
	void (*on_status)(struct tree *t);
	/* Called after each change of an election. */
	void (*on_election)(struct tree *t,
			    const struct ring_election_change *change);
	/* Called when members have arrived, changed or gone. */
	void (*on_peers)(struct tree *t);
	/* Called once per turn of the loop. Returns when the next call is due
	 * at the latest; UINT64_MAX: never. */
	uint64_t (*on_flush)(struct tree *t, uint64_t now_ms);
	/* Make tree_data() when the tree is created, and release it. */
	void (*init)(struct tree *t);
	void (*finish)(struct tree *t);

	/* Save the data of the directory for the process that takes over, and
	 * restore it there, before any open file (passed.c). */
	void (*save)(struct tree *t, struct buf *out);
	void (*load)(struct tree *t, struct bytes_in *in);
	/* Return whether something is under way that cannot be saved. It must
	 * end soon. NULL: never. */
	bool (*is_busy)(const struct tree *t);
};

/* An open file. */
struct handle {
	const struct files *files;
	uint64_t id;
	int flags;		/* flags of open(2) */
	uid_t uid;		/* its user, for quota.h */
	size_t n_bytes;		/* also for quota.h; see handle_charge() */
	struct text text;	/* contents for read; fixed at open */
	void *data;		/* for the functions in files */
	bool is_held;		/* also for them */
	bool is_opening;	/* private to passed.c */
	struct file_lock *lock; /* private to flock.c */
	struct worker *worker;	/* private to worker.c */

	uint64_t number; /* struct fuse_file_info's fh */
	UT_hash_handle hh;
};

enum call_what {
	CALL_CREATE, /* reply: entry of c->id, and c->handle */
	CALL_MKNOD,  /* reply: entry of c->id */
	CALL_OPEN,   /* reply: c->handle */
	CALL_READ,   /* reply: bytes, with call_reply_bytes() */
	CALL_WRITE,  /* reply: c->size */
	CALL_ATTR,   /* reply: attributes of c->id */
	CALL_PLAIN,  /* reply: success */
};

/* A request from the kernel, until it is answered. call_make() makes it and
 * call_reply() releases it. If an interrupted call has no result within 50 ms,
 * it is answered with EINTR, and lives on without req until the result
 * arrives. */
struct call {
	struct tree *tree;
	fuse_req_t req; /* NULL: answered, but the ring is not done yet */
	enum call_what what;
	const struct dir *dir; /* that of the request, or of the file */
	const struct dir *to;  /* target directory of a rename */
	const struct files *files;
	uint64_t id;
	char name[RING_NAME_MAX + 1];
	mode_t mode; /* mode of the new file */
	uid_t uid;
	gid_t gid;
	pid_t pid; /* id of the thread; 0 from outside our pid namespace */
	struct handle *handle;
	struct fuse_file_info fi;
	size_t size;
	bool is_stream;	 /* the file is read and written in parallel */
	bool may_repeat; /* it waits, and may be repeated after a takeover */

	/* The views (bit sets of 1 << enum ring_view) in which the kernel
	 * itself raises an event if this call succeeds. Set them before
	 * call_commit(). */
	unsigned creates, deletes, modifies;

	/* Private to call.c. */
	unsigned heard_creates, heard_deletes, heard_modifies;
	struct ring_op op; /* filled in by the handler, for call_commit() */
	struct text note;  /* memory of op.note */
	size_t n_bytes;	   /* size of the note, for quota.h */
	struct ring_request request;
	void (*done)(struct call *c, int rc);
	void (*caught_up)(struct call *c, int rc);
	void (*left)(void *data); /* from call_wait() */
	void *left_data;
	int drained;		  /* errno if the mount ends; 0: ETIMEDOUT */
	struct call *next, *prev; /* list of waiting calls */
	bool waits, hurries;
	uint64_t until_ms;	      /* interrupted: time of the EINTR; or 0 */
	struct call *earlier, *later; /* list of interrupted calls */
};

enum {
	CALL_BUCKETS = 256
};

struct tree {
	struct ring *ring;
	struct herald *herald; /* may be NULL: then nothing is announced */
	char *mountpoint;
	uid_t uid;
	gid_t gid;
	mode_t write_mode;
	char *version, *address;
	char *upgrade;				 /* content of status/upgrade */
	int (*on_upgrade)(void *data);		 /* may be NULL */
	int (*write_backup)(void *data, int fd); /* may be NULL */
	struct tree_backup *backups;		 /* a list */
	void *data_of_owner;
	struct cluster *cluster; /* may be NULL */
	uint32_t expect, restart_grace_ms;
	struct timespec started;
	bool draining;
	struct call *waiting[CALL_BUCKETS]; /* by name; private to call.c */
	struct call *hurried;	/* interrupted calls, oldest first; private */
	struct handle *handles; /* by number */
	uint64_t last_handle;
	unsigned n_waiting; /* unread open handles of recover/ itself */
	struct tree_locks *locks;
	struct quota *quotas;
	size_t n_quota_files, n_quota_bytes; /* sum over all users */
	uint64_t turn;			     /* counts the turns of the loop */
	uint64_t last_serial;
	struct errand *errands;
	uint64_t errands_ms; /* when to repeat refused ones */
	struct kept_waiter *kept_waiters;
	struct turns *turns;		      /* private to turns.c */
	struct fars *fars;		      /* private to rpc/client.c */
	struct near *nears;		      /* private to rpc/server.c */
	bool holds_talks;		      /* see tree_hold() */
	uint64_t groups_rest_ms;	      /* private to groups.c */
	const struct dir *const *dirs;	      /* by enum tree_dir */
	void *data[TREE_N_DIRS];	      /* see tree_data() */
	struct timespec changed[TREE_N_DIRS]; /* mtime of each directory */
	bool passes_fixed; /* it is saved or loaded as ringfs 1.0.0 does it */
	bool warned_pid;
};

/* Return whether uid is root or the mount's owner. No quota limits them: they
 * could just as well end the daemon. */
static inline bool tree_is_owner(const struct tree *t, uid_t uid)
{
	return uid == 0 || uid == t->uid;
}

/* Return whether the root has an entry for d. */
static inline bool tree_is_shown(const struct dir *d)
{
	return d->which != TREE_SCRATCH && d->which != TREE_CALL_CMD;
}

/* Return a pointer to the data of directory d in this tree. It is NULL at
 * first; the directory's finish() frees it. */
static inline void **tree_data(struct tree *t, enum tree_dir d)
{
	return &t->data[d];
}

/* The directories, for the files above them. Files below use tree->dirs. */
extern const struct dir dir_keys, dir_owned, dir_recover, dir_release,
	dir_parked, dir_done, dir_submit, dir_peers, dir_route, dir_status,
	dir_ctl, dir_leaders, dir_leading, dir_model, dir_events, dir_call,
	dir_serve, dir_call_cmd;

/* ---- node.c ---- */

/* The meaning of a node id. */
struct node {
	const struct dir *dir;	   /* for a directory other than the root */
	const struct dir *in;	   /* for a file: its directory */
	const struct files *files; /* for a file: in->files */
	uint64_t id;
	bool root, ghost;
};

struct node tree_node(const struct tree *t, fuse_ino_t ino);
/* The directory that has ino as an entry; NULL: the tree itself, or nobody. */
const struct dir *tree_dir_of(const struct tree *t, fuse_ino_t ino);
fuse_ino_t tree_ino_of_dir(enum tree_dir d);
fuse_ino_t tree_ino_of(enum tree_dir d, uint64_t id);
/* Return the inode number for stat(2), which is the same for each lookup of a
 * name. */
fuse_ino_t tree_number_of(const struct dir *d, uint64_t id);

/* Convert a time in microseconds, for a struct stat. */
struct timespec tree_time_of(uint64_t us);
void tree_attr_default(const struct tree *t, struct stat *st);
/* Fill in the attributes of directory d, or for NULL of the root. For a
 * subdirectory, the caller must set the inode number. */
void tree_attr_dir(const struct tree *t, const struct dir *d, struct stat *st);
/* Get the type, mode and owner of an entry of d. 0, or -ENOENT if it is gone. */
int tree_attr_owner(struct tree *t, const struct dir *d, uint64_t id,
		    struct stat *st);
/* Get all its attributes. */
int tree_attr(struct tree *t, const struct dir *d, uint64_t id,
	      struct stat *st);
/* Return how long the kernel may cache the attributes of an entry of d, in
 * seconds. */
double tree_attr_timeout(const struct dir *d);
/* Like tree_attr(), as an entry. The kernel may cache subdirectories, but no
 * files. */
int tree_entry(struct tree *t, const struct dir *d, uint64_t id,
	       struct fuse_entry_param *e);
/* Find name in d, as an entry. 0 or a negative errno. */
int tree_find(struct tree *t, const struct dir *d, const char *name,
	      struct fuse_entry_param *e);
/* Make an entry for a name in d that has no node of its own, because it is gone
 * again, or because only the herald has asked for it. All of these names share
 * one node: the kernel needs about 1 KiB for each node that it knows. When
 * somebody else looks the name up, the kernel replaces the node. */
void tree_ghost(const struct tree *t, const struct dir *d,
		struct fuse_entry_param *e);

/* Return the name of a node of the cluster, or "" for RING_NONE. */
const char *tree_node_name(const struct tree *t, uint32_t index);

/* ---- news.c ---- */

/* Update the mtime of directory d, because its listing has changed. */
void tree_touch(struct tree *t, enum tree_dir d);
/* Let the herald announce to watchers that this happened to name in d. */
void tree_post(struct tree *t, enum tree_dir d, const char *name,
	       enum herald_what what);
/* Drop the pending announcements for name in d, because the kernel itself is
 * just raising an event for it. */
void tree_forget(struct tree *t, enum tree_dir d, const char *name);

/* ---- flock.c ---- */

void tree_lock_init(struct tree *t);
void tree_lock_finish(struct tree *t);

/* Handle flock(2) of h, whose node is ino, as a local lock. Replies: err 0,
 * EWOULDBLOCK, EINTR, ENOLCK, ESTALE. Unlocking never fails. */
void tree_lock_ask(fuse_req_t req, fuse_ino_t ino, struct handle *h, int op);
/* Give h an exclusive lock, if the lock is free. */
void tree_lock_take(struct tree *t, struct handle *h);
/* Take the lock away from h. */
void tree_lock_drop(struct tree *t, struct handle *h);
/* Handle the last close of h. */
void tree_lock_close(struct tree *t, struct handle *h);
/* The object of the local lock ino has this version now. Callers that wait for
 * another version are told so. */
void tree_lock_renew(struct tree *t, uint64_t ino, uint64_t version);

/* Answer callers that have waited too long. Returns when the next call is
 * due. */
uint64_t tree_lock_tick(struct tree *t, uint64_t now_ms);
void tree_lock_drain(struct tree *t);

/* Count a call of user uid that waits for another caller, as for a lock.
 * Returns false if the user has too many of them; call tree_wait_end() in any
 * case. */
bool tree_wait_begin(struct tree *t, uid_t uid);
void tree_wait_end(struct tree *t, uid_t uid);
/* Return until when a call that begins now may wait, because the kernel may
 * have a limit. */
uint64_t tree_wait_until(const struct tree *t);

/* Return whether h has an exclusive local lock. */
bool tree_lock_is_held(const struct handle *h);
/* Save the local lock that h holds, and restore it. */
void tree_lock_save(const struct handle *h, struct buf *out);
void tree_lock_load(struct tree *t, struct handle *h, struct bytes_in *in);
/* Return whether a place is kept for an interrupted caller, or a lock is about
 * to be granted. */
bool tree_lock_is_busy(const struct tree *t);

/* ---- handle.c ---- */

/* Make an open file for the requesting user. Returns NULL if the user has too
 * many (ENOSPC). */
struct handle *handle_make(fuse_req_t req, const struct files *files,
			   uint64_t id, int flags);
void handle_free(struct tree *t, struct handle *h);
/* Add an open file with the number that the kernel knows. The caller fills
 * it. */
struct handle *handle_add(struct tree *t, const struct files *files,
			  uint64_t number);
/* Return the open file with that number, which is fh of struct
 * fuse_file_info. */
struct handle *handle_find(const struct tree *t, uint64_t number);

/* Record that the open file h uses n_bytes of memory from now on. 0, or
 * -ENOSPC: the user has too much already, so this is not allowed. */
int handle_charge(struct tree *t, struct handle *h, size_t n_bytes);

/* Replace the text of h by what its file contains now. 0; -ENOENT; -ENOSPC as
 * above. */
int handle_render(struct tree *t, struct handle *h);

/* ---- call.c ---- */

/* Make a call for the kernel's request. Never NULL; ends with call_reply(). */
struct call *call_make(fuse_req_t req, enum call_what what);
/* Like call_make(), for a request about name in d. */
struct call *call_in(fuse_req_t req, enum call_what what, const struct dir *d,
		     const char *name);

/* Answer c and release it. rc: 0, or a negative errno. If a call fails to open
 * a file, its handle is released as by a last close. */
void call_reply(struct call *c, int rc);

/* Answer a CALL_READ. bytes are borrowed during the call. */
void call_reply_bytes(struct call *c, const void *bytes, size_t n);

/* Answer a CALL_READ at offset off of a file whose contents are text. */
void call_reply_slice(struct call *c, const struct text *text, size_t size,
		      off_t off);
/* The same for the handle's text. A read from the beginning renders it anew. */
void call_reply_text(struct call *c, size_t size, off_t off);

/* Submit c->op to the ring. Then done(c, rc) is called, which must end with
 * call_reply(); if done is NULL, call_reply() is called directly. If the caller
 * has too much under way (-ENOSPC), this happens inside this function. done is
 * not called if the call was interrupted in the meantime. Data borrowed by op
 * may be released when this function returns. */
void call_commit(struct call *c, void (*done)(struct call *c, int rc));

/* Wait until everything that any node had committed before now has been applied
 * here. Then done(c, rc) is called, as in call_commit(). */
void call_catch_up(struct call *c, void (*done)(struct call *c, int rc));

/* Let c wait until call_go_on(), for code that submits its own requests to the
 * ring. If c is interrupted and still waits some ms later, or the mount ends
 * (in that case also inside this function), c is answered, c->req becomes NULL,
 * and left(data) is called once, to abandon the requests. It may end c at
 * once. */
void call_wait(struct call *c, void (*left)(void *data), void *data);

/* End the waiting of c, because none of its requests is under way any more.
 * Afterwards c ends with call_reply(), which only releases it if c->req is
 * NULL. */
void call_go_on(struct call *c);

/* Return the first of the calls that wait for the ring and concern name, linked
 * by next, newest first. The list may contain a few calls about other names. */
struct call *call_waiting(struct tree *t, const char *name);

/* A key has changed: announce this to the watchers that get no event from the
 * kernel. */
void call_hear(struct tree *t, const struct ring_change *change);
/* Answer EINTR to callers that were interrupted and have waited long enough.
 * Returns when the next call is due. */
uint64_t call_tick(struct tree *t, uint64_t now_ms);
void call_drain(struct tree *t);

/* Check that the caller may touch what belongs to uid: it must be uid, the
 * mount's owner, or root. 0 or -EPERM. */
int call_may(const struct call *c, uid_t uid);

/* Check that the caller may administer the node: it must be the mount's owner
 * or root. 0 or -EPERM. */
int call_may_administer(const struct call *c);

/* ---- received.c ---- */

/* End a receive(). If rc is 0, the renamed file is removed. */
void tree_received(struct call *c, int rc);

#endif
