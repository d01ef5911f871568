/* SPDX-License-Identifier: MIT */
/* System calls on the key "k", as the kernel turns them into requests (fs/namei.c).
 *
 * The model has the directory locks, the single retry after ESTALE, and the inotify events
 * of successful calls. A killed caller closes the file that it has created. A test advances each thread one request at a time. */
#ifndef TESTS_UNIT_VFS_KERNEL_MODEL_H
#define TESTS_UNIT_VFS_KERNEL_MODEL_H

#include "fs/text/attempt_path.h"
#include "tests/unit/vfs/tree_rig.h"

enum action {
	ACT_CREATE,	 /* open(2) with O_CREAT and flags */
	ACT_UNLINK,	 /* unlink(2) */
	ACT_RENAME,	 /* renameat2(2) with flags */
	ACT_RENAME_INTO, /* the same, with a descriptor of the target directory */
	ACT_FLOCK,	 /* open(2), then flock(2) without waiting */
	ACT_REMOTE_END,	  /* another node ends the key */
	ACT_REMOTE_OFFER, /* the cluster offers the key to this node again */
};

struct system_call {
	const char *name;
	enum action action;
	enum rig_dir dir, to;
	uint32_t flags;
	bool in_attempt; /* the source of a rename is .attempts/ID-TOKEN/k */
};

/* The request that a thread sends next, or waits for. */
enum phase {
	PHASE_ATTEMPTS,
	PHASE_DIR,
	PHASE_TARGET_DIR,
	PHASE_NAME,
	PHASE_TARGET_NAME,
	PHASE_CHANGE,
	PHASE_OPEN,
	PHASE_FLOCK,
	PHASE_RETURNED,
};

enum {
	RESULT_KILLED = -1
};

struct thread {
	const struct system_call *call;
	pid_t tid;
	enum phase phase;
	uint64_t unique; /* of the request that it waits for, or 0 */
	uint64_t ino;	 /* of the file that it has looked up */
	unsigned
		locks; /* bit set of directories; ROOT is the lock of all renames */
	bool is_retrying, is_killed;
	int result; /* 0, an errno, or RESULT_KILLED */
};

struct kernel {
	struct rig *rig;
	unsigned locks;
	uint64_t id, token; /* of the attempt that callers name */
	bool is_announced
		[N_RIG_DIRS]; /* the last event says that the name exists */
};

static inline bool thread_renames(const struct thread *t)
{
	return t->call->action == ACT_RENAME ||
	       t->call->action == ACT_RENAME_INTO;
}

static inline bool kernel_lock(struct kernel *k, struct thread *t)
{
	unsigned locks = t->call->in_attempt ? 0 : 1U << t->call->dir;

	if (thread_renames(t))
		locks |= 1U << t->call->to | 1U << ROOT;
	if (k->locks & locks)
		return false;
	k->locks |= t->locks = locks;
	return true;
}

static inline void kernel_unlock(struct kernel *k, struct thread *t)
{
	k->locks &= ~t->locks;
	t->locks = 0;
}

static inline void kernel_return(struct kernel *k, struct thread *t, int result)
{
	bool retries = result == ESTALE && !t->is_retrying;
	enum phase first = t->call->in_attempt ? PHASE_ATTEMPTS : PHASE_DIR;

	kernel_unlock(k, t);
	t->is_retrying |= retries;
	t->phase = retries ? first : PHASE_RETURNED;
	t->result = result;
}

static inline void kernel_look_up_attempt(const struct kernel *k)
{
	const struct dir *attempts = k->rig->tree->dirs[TREE_ATTEMPTS];
	char name[RING_NAME_MAX];

	(void)snprintf(name, sizeof(name), ATTEMPT_NAME_FORMAT, k->id,
		       k->token);
	rig_lookup(k->rig, tree_ino_of_dir(attempts, RING_TOP), name);
}

/* From now on, callers name the current attempt of "k", if there is such a key. */
static inline void kernel_name_attempt(struct kernel *k)
{
	const struct ring_key *key = fake_get(k->rig->ring, "k");

	if (key == NULL)
		return;
	k->id = key->id;
	k->token = key->token;
	kernel_look_up_attempt(k);
}

static inline void kernel_send_change(struct rig *r, uint64_t source,
				      const struct system_call *c)
{
	if (c->action == ACT_CREATE)
		rig_create(r, source, "k", c->flags);
	else if (c->action == ACT_UNLINK)
		rig_unlink(r, source, "k");
	else
		rig_rename2(r, source, "k", r->dirs[c->to], c->flags);
}

static inline void kernel_send(const struct kernel *k, struct thread *t)
{
	struct rig *r = k->rig;
	const struct system_call *c = t->call;
	bool is_target =
		t->phase == PHASE_TARGET_DIR || t->phase == PHASE_TARGET_NAME;
	uint64_t source = c->in_attempt ? tree_ino_of(TREE_ATTEMPTS, k->token)
					: r->dirs[c->dir];

	r->pid = (uint32_t)t->tid;
	if (t->phase == PHASE_ATTEMPTS)
		rig_lookup(r, FUSE_ROOT_ID, ATTEMPTS_DIR);
	else if (t->phase == PHASE_DIR && c->in_attempt)
		kernel_look_up_attempt(k);
	else if (t->phase <= PHASE_TARGET_DIR)
		rig_lookup(r, FUSE_ROOT_ID,
			   rig_names[is_target ? c->to : c->dir]);
	else if (t->phase <= PHASE_TARGET_NAME)
		rig_lookup(r, is_target ? r->dirs[c->to] : source, "k");
	else if (t->phase == PHASE_CHANGE)
		kernel_send_change(r, source, c);
	else if (t->phase == PHASE_OPEN)
		rig_open(r, t->ino, c->flags);
	else
		rig_lock(r, FUSE_SETLK, &r->file, F_WRLCK, FUSE_LK_FLOCK);
	t->unique = r->unique;
}

static inline void kernel_on_name(struct kernel *k, struct thread *t, int error)
{
	const struct system_call *c = t->call;

	if (error != 0 && (error != ENOENT || c->action != ACT_CREATE)) {
		kernel_return(k, t, error);
	} else if (thread_renames(t)) {
		t->phase = PHASE_TARGET_NAME;
	} else if (error != 0 || c->action == ACT_UNLINK) {
		t->phase = PHASE_CHANGE;
	} else if (c->flags & O_EXCL) {
		kernel_return(k, t, EEXIST);
	} else {
		kernel_unlock(k, t);
		t->ino = k->rig->entry.nodeid;
		t->phase = PHASE_OPEN;
	}
}

static inline void kernel_close_file(const struct kernel *k,
				     const struct thread *t)
{
	const struct handle *h = k->rig->tree->handles;

	while (h != NULL && h->opener != t->tid)
		h = h->hh.next;
	check(h != NULL, "a CREATE has opened no file");
	rig_close(k->rig, &(struct rig_file){.ino = h->ino, .fh = h->number});
}

static inline void kernel_on_reply(struct kernel *k, struct thread *t,
				   int error)
{
	const struct system_call *c = t->call;

	if (t->phase == PHASE_DIR && c->in_attempt && error != 0) {
		kernel_return(k, t, error);
		return;
	}
	switch (t->phase) {
	case PHASE_ATTEMPTS:
		check_int(error, 0);
		t->phase = PHASE_DIR;
		break;
	case PHASE_DIR:
	case PHASE_TARGET_DIR:
		check_int(error, 0); /* or the kernel would detach mounts */
		t->phase = t->phase == PHASE_DIR && c->action == ACT_RENAME
				   ? PHASE_TARGET_DIR
				   : PHASE_NAME;
		break;
	case PHASE_NAME:
		kernel_on_name(k, t, error);
		break;
	case PHASE_TARGET_NAME:
		if (error == ENOENT || (error == 0 && c->flags == 0))
			t->phase = PHASE_CHANGE;
		else
			kernel_return(k, t, error != 0 ? error : EEXIST);
		break;
	case PHASE_CHANGE:
		if (error == 0 && !c->in_attempt)
			k->is_announced[c->dir] = c->action == ACT_CREATE;
		if (error == 0 && c->action == ACT_CREATE && t->is_killed)
			kernel_close_file(k, t);
		if (error == 0 && thread_renames(t))
			k->is_announced[c->to] = true;
		kernel_return(k, t, error);
		break;
	default:
		if (error == 0 && t->phase == PHASE_OPEN &&
		    c->action == ACT_FLOCK)
			t->phase = PHASE_FLOCK;
		else
			kernel_return(k, t, error);
	}
}

static inline void kernel_act_remotely(struct kernel *k, struct thread *t)
{
	struct ring *ring = k->rig->ring;
	bool exists = fake_get(ring, "k") != NULL;

	if (exists && t->call->action == ACT_REMOTE_END)
		fake_end(ring, "k");
	else if (exists)
		fake_pass(ring, "k", RING_OFFERED, ring->self);
	kernel_return(k, t, exists ? 0 : ENOENT);
}

/* The kernel interrupts the request of a killed thread, but still waits for the reply. */
static inline void kernel_kill(const struct kernel *k, struct thread *t)
{
	t->is_killed = true;
	if (t->unique != 0 && rig_error(k->rig, t->unique) == RIG_WAITS)
		rig_interrupt(k->rig, t->unique);
}

/* Let t send its next request, or let the ring commit one change if t waits. Returns
 * whether anything has happened. */
static inline bool kernel_step(struct kernel *k, struct thread *t)
{
	struct rig *r = k->rig;

	if (t->phase == PHASE_RETURNED)
		return false;
	if (t->is_killed && t->unique == 0)
		kernel_return(k, t, RESULT_KILLED);
	else if (t->call->action >= ACT_REMOTE_END)
		kernel_act_remotely(k, t);
	else if (t->unique == 0 &&
		 (t->phase != PHASE_NAME || kernel_lock(k, t)))
		kernel_send(k, t);
	else if (t->unique == 0 || (rig_error(r, t->unique) == RIG_WAITS &&
				    !fake_answer(r->ring)))
		return false;
	tree_flush(r->tree, r->boot_ms);
	if (t->unique != 0 && rig_error(r, t->unique) != RIG_WAITS) {
		kernel_on_reply(k, t, rig_error(r, t->unique));
		t->unique = 0;
	}
	return true;
}

#endif
