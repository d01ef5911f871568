/* SPDX-License-Identifier: MIT */
#include "fs/workarounds/last_file.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "fs/vfs/save.h"
#include "fs/workarounds/probes.h"
#include "fs/workarounds/program.h"
#include "gossip/base/fields.h"
#include "gossip/base/hash.h"
#include "gossip/base/util.h"

#define LIFETIME_MS 10000
/* An mtime counts as copied if it precedes the file's creation by more than this. */
#define COPIED_AGE_MS 2000
#define RECORDS_MAX   4096     /* when full, the oldest record is dropped */
#define TID_MASK      0x3fffff /* Linux has at most 2^22 threads */
#define TAG_RECORD    1	       /* field tag in the upgrade message */
/* A copy looks up its destination at least this often: twice for stat(2), and once for
 * open(2). */
#define COPY_LOOKUPS 3

/* How far the thread has got with setting the file's attributes. An upgrade saves these
 * numbers. */
enum stage {
	STAGE_MODE_IS_LAST, /* a chmod drops the record */
	STAGE_PRIVATE,	    /* created owner-only; a chmod is expected */
	STAGE_FINISHING,    /* the mode is set, but not yet the times */
	STAGE_HAS_TIMES,    /* both are set; xattrs may follow */
};

struct last_file {
	pid_t tid;
	uid_t uid;
	uint32_t queue;
	char *name;
	uint64_t handle; /* handle.number of the created file */
	bool is_open;	 /* no descriptor of the submission was closed yet */
	bool is_empty;	 /* the file was closed without a write */
	bool is_submission;
	bool is_exclusive; /* the file was created with O_EXCL */
	/* The thread looked up the name at least COPY_LOOKUPS times, as shutil does. */
	bool is_copy;
	/* The thread looked up the name before the create, and is known not to have
	 * tried to set its attributes. */
	bool is_examined;
	/* The thread is known to copy, so it may set the times of an empty file. */
	bool is_certain_copy;
	/* The thread's umask denies reading and writing to group and others, so a
	 * private mode is no sign of a copy. */
	bool has_private_umask;
	enum stage stage;
	uint64_t until_ms;
	UT_hash_handle hh; /* by tid, oldest first */
};

static struct last_file **records_of(struct tree *t)
{
	return (struct last_file **)tree_data(t, TREE_SUBMIT);
}

void last_file_forget(struct tree *t, pid_t tid)
{
	struct last_file **all = records_of(t), *r = NULL;

	HASH_FIND(hh, *all, &tid, sizeof(tid), r);
	if (r == NULL)
		return;
	HASH_DEL(*all, r);
	free(r->name);
	free(r);
}

static struct last_file *add_record(struct tree *t, pid_t tid)
{
	struct last_file **all = records_of(t);
	struct last_file *r = xcalloc(1, sizeof(*r));

	last_file_forget(t, tid);
	if (*all != NULL &&
	    (HASH_COUNT(*all) == RECORDS_MAX || (*all)->until_ms <= boot_ms()))
		last_file_forget(t, (*all)->tid);
	r->tid = tid;
	HASH_ADD(hh, *all, tid, sizeof(r->tid), r);
	return r;
}

/* Return the hash key of the caller's record, which is its thread id. A caller outside
 * our pid namespace has none, and gets a negative hash of the file name. */
static pid_t record_key_of(const struct call *c, const char *name)
{
	if (c->pid != 0)
		return c->pid;
	return -1 - (pid_t)(hash_bytes(name, strlen(name)) & INT32_MAX);
}

void last_file_on_duplicate(const struct call *c)
{
	const struct ring_key *key = ring_find_id(c->tree->ring, c->id);

	last_file_forget(c->tree,
			 record_key_of(c, key != NULL ? key->name : ""));
}

void last_file_record(const struct call *c)
{
	struct last_file *r = add_record(c->tree, record_key_of(c, c->name));
	struct probes probes = probes_take(c->tree, c->pid, c->name);

	r->uid = c->uid;
	r->queue = c->queue;
	r->name = xstrdup(c->name);
	r->is_submission = c->dir->which == TREE_SUBMIT;
	r->is_open = r->is_submission && (c->fi.flags & O_ACCMODE) != O_RDONLY;
	r->handle = c->handle->number;
	r->is_exclusive = c->fi.flags & O_EXCL;
	r->is_examined = probes.n_lookups > 1 && !probes.may_have_touched;
	r->is_copy = probes.n_lookups >= COPY_LOOKUPS;
	/* Require one more lookup, because the kernel repeats a lookup if it has a
	 * stale entry for the name. */
	r->is_certain_copy = probes.n_lookups > COPY_LOOKUPS;
	r->has_private_umask =
		c->req == NULL || (~fuse_req_ctx(c->req)->umask & 066) == 0;
	if ((c->mode & 077) == 0 && !r->is_exclusive &&
	    (r->is_copy || !r->is_submission))
		r->stage = STAGE_PRIVATE;
	r->until_ms = boot_ms() + LIFETIME_MS;
}

/* Search from the newest record, which is the most likely match. Do not set
 * is_empty in a record that callers without a thread id share: one of them may be
 * a touch(1) that still has the file open, and has yet to set its times. */
void last_file_on_close(const struct call *c, bool is_written)
{
	struct last_file *r = *records_of(c->tree);

	if (r != NULL)
		r = ELMT_FROM_HH(r->hh.tbl, r->hh.tbl->tail);
	while (r != NULL && r->handle != c->handle->number)
		r = r->hh.prev;
	if (r == NULL)
		return;
	r->is_open = false;
	if (r->tid > 0)
		r->is_empty = !is_written;
}

/* Return the record of the thread tid, or NULL. It does not apply to a call that needs a
 * free name, because a stub would make that call fail with a false EEXIST. */
static struct last_file *find_record(struct tree *t, pid_t tid)
{
	struct last_file *r = NULL;

	HASH_FIND(hh, *records_of(t), &tid, sizeof(tid), r);
	if (r == NULL || boot_ms() >= r->until_ms ||
	    program_needs_free_name(tid))
		return NULL;
	/* Remember a recognized program now. The caller is identified for its LOOKUP,
	 * but not for the SETATTR that follows. */
	if (program_of(tid) != PROGRAM_OTHER)
		r->is_certain_copy = true;
	return r;
}

static bool record_matches(const struct last_file *r, uint32_t queue,
			   const char *name)
{
	return r->queue == queue && strcmp(r->name, name) == 0;
}

static uint64_t stub_id_of(const struct last_file *r)
{
	return WORKAROUNDS_STUB | (uint64_t)(r->tid & TID_MASK) << 32 | r->uid;
}

/* Return whether the new mtime is clearly earlier than the creation of r's file, and so
 * was copied from another file. A producer that touches the name to submit it again
 * passes the current time, perhaps rounded. */
static bool is_copied_time(const struct last_file *r, const struct stat *st,
			   int to_set)
{
	uint64_t age_ms = boot_ms() + LIFETIME_MS - r->until_ms;
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	double ago_ms = difftime(now.tv_sec, st->st_mtim.tv_sec) * 1e3 +
			(double)(now.tv_nsec - st->st_mtim.tv_nsec) / 1e6;

	return to_set & FUSE_SET_ATTR_MTIME &&
	       ago_ms > (double)(age_ms + COPIED_AGE_MS);
}

/* Return whether setting these times may be meant to submit the name again. */
static bool may_be_touch(const struct last_file *r, const struct stat *st,
			 int to_set)
{
	if (to_set & (FUSE_SET_ATTR_ATIME_NOW | FUSE_SET_ATTR_MTIME_NOW))
		return true;
	if (!r->is_empty || r->is_certain_copy ||
	    (r->is_examined && is_copied_time(r, st, to_set)))
		return false;
	return to_set & (FUSE_SET_ATTR_ATIME | FUSE_SET_ATTR_MTIME);
}

/* Return whether the record outlasts a chmod. install(1) sets the mode both before and
 * after the close. A producer that did not use O_EXCL must lose its record: it would find
 * a stub, so its next touch of the name would succeed without submitting a job. */
static bool may_set_mode_again(const struct last_file *r)
{
	return r->is_open && r->is_exclusive;
}

bool last_file_allows(const struct call *c, const struct ring_key *key,
		      const struct stat *st, int to_set)
{
	struct last_file *r = find_record(
		c->tree, record_key_of(c, key != NULL ? key->name : ""));

	/* Reset the lookup count, so that the lookups of this system call do not make
	 * the thread's next create look like a copy. */
	probes_take(c->tree, c->pid, "");
	if (r == NULL || r->uid != c->uid || to_set & FUSE_SET_ATTR_SIZE)
		return false;
	if (is_copied_time(r, st, to_set))
		probes_renew_inspections(c->tree, c->pid);
	if (may_be_touch(r, st, to_set)) {
		probes_on_refusal(c->tree, c->pid, r->name);
		return false;
	}
	if (key != NULL ? !record_matches(r, key->queue, key->name)
			: c->id != stub_id_of(r))
		return false;
	if (to_set & FUSE_SET_ATTR_MTIME && r->stage == STAGE_PRIVATE)
		r->stage = STAGE_MODE_IS_LAST;
	if (to_set & FUSE_SET_ATTR_MTIME && r->stage == STAGE_FINISHING)
		r->stage = STAGE_HAS_TIMES;
	if (!(to_set & FUSE_SET_ATTR_MODE) || c->pid == 0)
		return true;
	if (r->stage == STAGE_MODE_IS_LAST && !may_set_mode_again(r))
		last_file_forget(c->tree, r->tid);
	else if (r->stage == STAGE_PRIVATE)
		r->stage = STAGE_FINISHING;
	return true;
}

/* Return whether the thread tid is finishing a copy (see last_file.h), and id is
 * the key or stub of that copy. */
static bool is_finishing(struct tree *t, pid_t tid, uint64_t id)
{
	const struct last_file *r = find_record(t, tid);

	if (r == NULL || r->stage < STAGE_FINISHING)
		return false;
	if (id & WORKAROUNDS_STUB)
		return id == stub_id_of(r);
	const struct ring_key *key = ring_find_id(t->ring, id);

	return key != NULL && record_matches(r, key->queue, key->name);
}

/* Return whether the thread tid may see its stub, which requires that it is in a system
 * call that sets attributes. Returns if_unknown if /proc does not show the call. A
 * thread that finds no stub may submit the name again, so it stops counting as a
 * certain copy. */
static bool sees_stub(struct tree *t, pid_t tid, bool if_unknown)
{
	struct last_file *r = find_record(t, tid);

	if (program_may_set_attributes(tid, if_unknown))
		return true;
	if (r != NULL)
		r->is_certain_copy = false;
	return false;
}

bool last_file_hides(struct tree *t, fuse_ino_t ino, pid_t tid)
{
	uint64_t id = tree_node(t, ino).id;

	if (!(id & WORKAROUNDS_STUB))
		return is_finishing(t, tid, id);
	/* For chown(2), the kernel fetches the attributes first. */
	return !is_finishing(t, tid, id) && !sees_stub(t, tid, false);
}

bool last_file_may_open(const struct call *c)
{
	if (!is_finishing(c->tree, c->pid, c->id))
		return false;
	if ((c->fi.flags & O_ACCMODE) == O_RDONLY)
		return true;
	/* Any other open for writing submits the name again. */
	return find_record(c->tree, c->pid)->stage == STAGE_HAS_TIMES &&
	       (c->fi.flags & (O_ACCMODE | O_TRUNC | O_APPEND | O_NONBLOCK)) ==
		       O_WRONLY;
}

/* A producer that uses O_EXCL may be submitting the name again. If it found a stub, the
 * kernel would fail the open with EEXIST, without sending a CREATE. */
static bool is_exclusive_producer(const struct last_file *r)
{
	return r->is_exclusive && program_of(r->tid) != PROGRAM_INSTALL;
}

fuse_ino_t last_file_lookup(struct tree *t, const struct node *at,
			    const char *name, pid_t tid, bool is_shown)
{
	const struct last_file *r = find_record(t, tid);

	probes_on_lookup(t, tid, name);
	if (r == NULL || !r->is_submission ||
	    !record_matches(r, at->queue, name))
		return 0;
	/* A thread that is finishing a copy sees the stub. But with a umask such as
	 * 077, any create followed by a chmod looks like a copy. Such a thread may
	 * just be checking whether the name is free again, so it sees the name only
	 * if other threads do. */
	if (r->stage >= STAGE_FINISHING)
		return r->has_private_umask && !is_shown
			       ? 0
			       : tree_ino_of(TREE_SUBMIT, stub_id_of(r));
	if (is_exclusive_producer(r) ||
	    !sees_stub(t, tid, r->is_exclusive || r->is_copy))
		return 0;
	return tree_ino_of(TREE_SUBMIT, stub_id_of(r));
}

bool last_file_is_attr_lookup(struct tree *t, const struct node *at,
			      const char *name, pid_t tid)
{
	const struct last_file *r = find_record(t, tid);

	return r != NULL && r->is_submission &&
	       record_matches(r, at->queue, name) &&
	       !is_exclusive_producer(r) &&
	       (program_may_set_attributes(tid, true) ||
		program_gets_attributes(tid));
}

bool last_file_needs_program(struct tree *t, const struct request *r, pid_t tid)
{
	const struct last_file *own = find_record(t, tid);

	if (own == NULL || !own->is_submission)
		return false;
	if (r->type == REQUEST_GETATTR)
		return r->ino == tree_ino_of(TREE_SUBMIT, stub_id_of(own));
	struct node at = tree_node(t, r->ino);

	return r->type == REQUEST_LOOKUP && at.dir == t->dirs[TREE_SUBMIT] &&
	       record_matches(own, at.queue, r->name);
}

void last_file_save(struct tree *t, struct buf *out)
{
	struct buf fields = {0};

	for (const struct last_file *r = *records_of(t); r; r = r->hh.next) {
		struct buf one = {0};

		buf_u32(&one, (uint32_t)r->tid);
		buf_u32(&one, r->uid);
		buf_u32(&one, r->queue);
		buf_string(&one, r->name);
		buf_u8(&one, r->is_submission);
		buf_u8(&one, r->is_exclusive);
		buf_u8(&one, r->is_copy);
		buf_u64(&one, r->until_ms);
		buf_u8(&one, r->has_private_umask);
		buf_u8(&one, (uint8_t)r->stage);
		buf_u64(&one, r->handle);
		buf_u8(&one, r->is_empty);
		buf_u8(&one, r->is_certain_copy);
		buf_u8(&one, r->is_examined);
		buf_u8(&one, r->is_open);
		field_put_nested(&fields, TAG_RECORD, &one);
		free(one.base);
	}
	tree_save_fields(&fields, out);
}

void last_file_load(struct tree *t, struct bytes_in *in)
{
	struct bytes_in fields = tree_load_fields(in);

	for (struct field f; field_next(&fields, &f);) {
		if (f.tag != TAG_RECORD)
			continue;
		struct last_file *r = add_record(t, (pid_t)bytes_u32(&f.value));

		r->uid = bytes_u32(&f.value);
		r->queue = bytes_u32(&f.value);
		r->name = buf_string_of(&f.value);
		r->is_submission = bytes_u8(&f.value) != 0;
		r->is_exclusive = bytes_u8(&f.value) != 0;
		r->is_copy = bytes_u8(&f.value) != 0;
		r->until_ms = bytes_u64(&f.value);
		r->has_private_umask = bytes_u8(&f.value) != 0;
		r->stage = bytes_u8(&f.value);
		r->handle = bytes_u64(&f.value);
		r->is_empty = bytes_u8(&f.value) != 0;
		r->is_certain_copy = bytes_u8(&f.value) != 0;
		r->is_examined = bytes_u8(&f.value) != 0;
		r->is_open = bytes_u8(&f.value) != 0;
		in->bad |= f.value.bad;
	}
}

void last_file_finish(struct tree *t)
{
	while (*records_of(t) != NULL)
		last_file_forget(t, (*records_of(t))->tid);
}
