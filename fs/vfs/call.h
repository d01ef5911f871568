/* SPDX-License-Identifier: MIT */
/* The state of a FUSE request, from its arrival until the reply. Thread: the
 * loop. */
#ifndef FS_VFS_CALL_H
#define FS_VFS_CALL_H

#include <errno.h>

#include "fs/vfs/dir.h"
#include "fs/vfs/held.h"

enum call_what {
	CALL_CREATE, /* reply: entry of c->id, and c->handle */
	CALL_MKNOD,  /* reply: entry of c->id */
	CALL_OPEN,   /* reply: c->handle */
	CALL_READ,   /* reply: bytes, with call_reply_bytes() */
	CALL_WRITE,  /* reply: c->size */
	CALL_ATTR,   /* reply: attributes of c->id */
	CALL_PLAIN,  /* reply: success */
	CALL_LOOKUP, /* see call_look_again() */
};

/* A FUSE request in progress. call_make() allocates it, and call_reply() frees it.
 * If a signal ends its wait (interrupt.h), the kernel gets an error. The struct then
 * remains, with req == NULL, until the result arrives. */
struct call {
	struct tree *tree;
	struct held *held; /* NULL once the kernel has a reply */
	fuse_req_t req;	   /* held->req, or NULL */
	enum call_what what;
	const struct dir *dir; /* directory of the name or file */
	const struct dir *to;  /* target directory of a rename */
	const struct files *files;
	uint32_t queue;	 /* queue that contains dir and to */
	uint64_t dir_id; /* id of the directory that contains name */
	uint64_t id;
	char name[RING_NAME_MAX + 1];
	mode_t mode; /* mode of the new file */
	uid_t uid;
	gid_t gid;
	pid_t pid; /* id of the thread; 0 from outside our pid namespace */
	struct handle *handle;
	struct fuse_file_info fi;
	size_t size;
	off_t offset;	/* file offset of a read */
	bool is_stream; /* the file is read and written in parallel */

	/* For call_wait(). */
	bool may_repeat; /* it is safe to repeat after an upgrade */
	bool is_long;	 /* a signal ends the wait at once */
	/* Despite may_repeat, a handled signal does not end the wait. */
	bool outlasts_signals;
	/* A handled signal may end the current wait, as it does with may_repeat. */
	bool is_interruptible;
	/* The wait is for a barrier, or a new key that call_leave() withdraws. */
	bool is_revocable;
	/* Signals do not end the wait, which must be bounded. Programs cannot repeat
	 * close(2), and some take its EINTR for success. */
	bool is_close;
	/* The bytes of a write that have had their effect. If there are any, the caller
	 * gets their count instead of EINTR. */
	size_t n_written;
	uint64_t limit_ms; /* deadline of the wait, or 0 */
	int expired; /* errno at that or held.h's deadline; 0: ETIMEDOUT */
	int drained; /* errno if the mount ends; 0: ETIMEDOUT */

	/* The key directories (bits 1 << enum ring_view) in which the kernel itself
	 * raises a CREATE, DELETE or MODIFY inotify event if this call succeeds.
	 * Set them before call_commit(). */
	unsigned creates, deletes, modifies;

	/* Set while the kernel retries the system call (sharing.c). req is then a
	 * LOOKUP request or NULL. */
	struct retry *retry;
	void (*reply_error)(struct call *c, int error); /* may be NULL */

	/* Private to interrupt.c. */
	uint32_t interrupted_ms; /* from the first signal to the latest check */
	struct kill_check *kill_check;
	/* Called just before the wait ends because the caller's process was killed. May be NULL. */
	void (*on_killed)(struct call *c);

	/* The kernel is to announce c->name in c->dir or c->to, which is no view. If the
	 * call fails, the herald does. */
	bool owes_create;

	/* Private to call.c. */
	unsigned heard_creates, heard_deletes, heard_modifies;
	struct ring_op op; /* filled in by the handler, for call_commit() */
	struct text note;  /* buffer that op.note points to */
	size_t n_bytes;	   /* size of the note, for quota.h */
	struct ring_request request;
	void (*done)(struct call *c, int rc);
	void (*received)(struct call *c, int rc);
	void (*caught_up)(struct call *c, int rc);
	void (*look)(fuse_req_t req, const struct node *at, const char *name);
	void (*left)(void *data); /* from call_wait() */
	void *left_data;
	struct call *next, *prev; /* list of waiting calls */
	bool waits;
};

/* Create a call for req. Never returns NULL. call_reply() frees the call. */
struct call *call_make(fuse_req_t req, enum call_what what);
/* Like call_make(), for a request about name in the directory at, or about the
 * attribute name of the file at. */
struct call *call_in(fuse_req_t req, enum call_what what, const struct node *at,
		     const char *name);

/* Reply to c with rc, which is 0 or a negative errno, and free c. If c is a failed
 * open, also release its handle. */
void call_reply(struct call *c, int rc);

/* Answer a CALL_READ. bytes are borrowed during the call. */
void call_reply_bytes(struct call *c, const void *bytes, size_t n);

/* Answer a CALL_READ of a file whose contents are text. */
void call_reply_slice(struct call *c, const struct text *text);
/* Answer a CALL_READ from the handle's text. A read at offset 0 renders the text
 * again first. */
void call_reply_text(struct call *c);

/* Submit a request that a user has made. If it only saves checkpoints of keys that run on this
 * node, or gives them up, it waits for the end of an outage: a checkpoint until commands get
 * SIGTERM, anything else until the lease ends. */
void call_submit(struct tree *t, struct ring_request *request);

/* Submit c->op with call_submit(). Then done(c, rc) is called, which must end with
 * call_reply(); if done is NULL, call_reply() is called directly. If the caller
 * is over its quota (-ENOSPC), that happens before this function returns. done is
 * not called if the call was interrupted in the meantime. Data borrowed by op may
 * be released when this function returns. */
void call_commit(struct call *c, void (*done)(struct call *c, int rc));

/* Map the result rc of the last step of a multi-step operation to the result for
 * the caller. -EROFS, -EAGAIN and -ENOSPC promise that nothing has changed, but
 * earlier steps may take effect. They therefore become -ETIMEDOUT, which means that
 * the outcome is unknown. */
static inline int call_result_after_partial_commit(int rc)
{
	return rc == -EROFS || rc == -EAGAIN || rc == -ENOSPC ? -ETIMEDOUT : rc;
}

/* Create or recognize a barrier: an operation that is always rejected. Its
 * reply proves that all earlier log entries have been applied. */
struct ring_op call_barrier(void);
bool call_is_barrier(const struct ring_op *op);

/* Wait until everything that any node had committed before now has been applied
 * here. Then done(c, rc) is called, as in call_commit(). */
void call_catch_up(struct call *c, void (*done)(struct call *c, int rc));

/* Retry a failed lookup of name in `at`: catch up with the log, then let look()
 * answer req. If catching up fails or times out, reply ENOENT. */
void call_look_again(fuse_req_t req, const struct node *at, const char *name,
		     void (*look)(fuse_req_t req, const struct node *at,
				  const char *name));

/* Answer a lookup that has found the key id, after catching up with the log. Reply
 * ENOENT if the key has ended by then, or if catching up fails or times out. */
void call_confirm_key(fuse_req_t req, const struct node *at, const char *name,
		      uint64_t id);

/* Leave c unanswered until call_go_on(), for handlers that submit their own ring
 * requests. A deadline, an unmount or some signals (interrupt.h) cancel the wait: the
 * kernel gets an error, c->req becomes NULL, and left(data) is called once to abandon
 * those requests. left() may free c. During an unmount, this happens before
 * call_wait() returns. */
void call_wait(struct call *c, void (*left)(void *data), void *data);

/* Like call_wait(), for an unbounded wait that has no side effects yet, such as a
 * blocking read. A signal cancels it at once, and after an upgrade the request is
 * dispatched again. If the kernel has a request timeout, the caller gets EAGAIN
 * before it expires (fuse 9). */
void call_wait_long(struct call *c, void (*left)(void *data), void *data);

/* Fail the blocked call c now, without waiting for the ring. When the ring's
 * result arrives, c is freed without a second reply. */
void call_leave(struct call *c, int error);

/* Mark c as answered, after the handler has called fuse_reply_*() itself. Sets
 * c->req to NULL. */
void call_note_reply(struct call *c);

/* call_attach() makes h the request of c, which must have none. call_detach()
 * removes the request from c and returns it unanswered. */
void call_attach(struct call *c, struct held *h);
struct held *call_detach(struct call *c);

static inline bool call_is_interrupted(const struct call *c)
{
	return c->held != NULL && held_is_interrupted(c->held);
}

/* Keep c, whose FUSE request was already answered, in the list of waiting calls
 * until call_go_on(). This defers the inotify events for its change. */
void call_suspend(struct call *c);

/* Resume c after a wait, once none of its ring requests is pending. Follow this
 * with call_reply(), which only frees c if c->req is NULL. */
void call_go_on(struct call *c);

/* Return the hash bucket of waiting calls for the key name: a list linked by
 * `next`, newest first. It may also contain calls for other names. */
struct call *call_waiting(struct tree *t, const char *name);

/* Raise the inotify events for a change of a key, except for those that the kernel
 * raises itself because a local system call made the change. */
void call_hear(struct tree *t, const struct ring_change *change);

/* Check permission to modify an object owned by uid. Returns 0 if the caller is
 * uid, the mount's owner or root, and otherwise -EPERM. */
int call_may(const struct call *c, uid_t uid);

/* Check that the caller may administer the node: it must be the mount's owner
 * or root. 0 or -EPERM. */
int call_may_administer(const struct call *c);

/* Set the type of c->op, and fill in the caller's credentials. */
void call_set_op(struct call *c, enum ring_op_type type);

/* Continue a rename: pass text, which is copied, to c->to as the contents of
 * name. Then received(c, rc) is called, which must end with call_reply(). */
void call_hand_over(struct call *c, const char *name, const struct text *text,
		    void (*received)(struct call *c, int rc));
/* Complete the receive() operation of a struct dir with the result rc. */
void tree_received(struct call *c, int rc);

/* Parse the value of an extended attribute as a decimal number of at most 9
 * digits. Returns 0 if the value is invalid. */
uint64_t xattr_number(const char *value, size_t len);

/* A setattr() for struct files that succeeds and changes nothing. cp -p, install,
 * touch and the shell's `>` all set attributes, and must not fail. */
void xattr_accept(struct call *c, const struct stat *st, int to_set);

#endif
