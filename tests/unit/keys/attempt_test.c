/* SPDX-License-Identifier: MIT */
/* Calls through the path of an attempt that race with the end of that attempt. A
 * real mount cannot hold a call between its lookup, its request and its commit. */
#include "fs/text/attempt_path.h"
#include "ring/machine/fence.h"
#include "tests/unit/vfs/tree_rig.h"

enum change {
	REMOVE,
	MOVE_TO_DONE,
	MOVE_TO_PARKED,
	MOVE_TO_RECOVER,
	MOVE_TO_SUBMIT,
	DELAY,
	WRITE, /* this and the following ones change only the note */
	TRUNCATE,
	TOUCH,
	N_CHANGES
};

enum ending {
	GIVEN_BACK, /* the token stays */
	TAKEN_AGAIN,
	CLAIMED_AGAIN,
	HIDDEN,
	N_ENDINGS
};

/* What the kernel knows of the path. */
struct path {
	uint64_t attempts, dir;
	char name[RING_NAME_MAX];
	struct rig_file file;
};

static uint64_t look_up(struct rig *r, uint64_t dir, const char *name)
{
	check_int(rig_lookup(r, dir, name), 0);
	return r->entry.nodeid;
}

static struct rig *with_attempt(struct path *p, enum ring_state state)
{
	struct rig *r = rig_create_ready();
	uint64_t id = fake_key(r->ring, "k", state, 0, "note");

	snprintf(p->name, sizeof(p->name), ATTEMPT_NAME_FORMAT, id, id);
	p->attempts = look_up(r, r->dirs[ROOT], ATTEMPTS_DIR);
	p->dir = look_up(r, p->attempts, p->name);
	check_int(rig_open(r, look_up(r, p->dir, "k"), O_RDWR), 0);
	p->file = r->file;
	return r;
}

static int change_key(struct rig *r, const struct path *p, enum change change)
{
	static const enum rig_dir to[] = {[MOVE_TO_DONE] = DONE,
					  [MOVE_TO_PARKED] = PARKED,
					  [MOVE_TO_RECOVER] = RECOVER,
					  [MOVE_TO_SUBMIT] = SUBMIT};

	switch (change) {
	case REMOVE:
		return rig_unlink(r, p->dir, "k");
	case DELAY:
		return rig_setxattr(r, p->file.ino, "user.ring.at", "+1h");
	case WRITE:
		return rig_pwrite(r, &p->file, "x", 1, 0);
	case TRUNCATE:
		return rig_resize(r, p->file.ino, 1, NULL);
	case TOUCH:
		return rig_touch(r, p->file.ino);
	default:
		return rig_rename(r, p->dir, "k", r->dirs[to[change]], "k");
	}
}

static void end_attempt(struct ring *ring, enum ending ending)
{
	struct ring_key *key = fake_get(ring, "k");

	if (ending == GIVEN_BACK) {
		fake_change(ring, key, &(struct ring_op){.type = RING_RETURN});
	} else if (ending == TAKEN_AGAIN) {
		fake_pass(ring, "k", RING_HELD, 0);
	} else if (ending == CLAIMED_AGAIN) {
		fake_end(ring, "k");
		fake_key(ring, "k", RING_HELD, 0, "note");
	} else {
		key->hidden = true;
	}
}

static void test_late_call(enum change change, enum ending ending)
{
	struct path p;
	struct rig *r = with_attempt(&p, RING_HELD);

	end_attempt(r->ring, ending);
	check_int(change_key(r, &p, change), change == WRITE ? ESTALE : ENOENT);
	check_int(rig_pread(r, &p.file, 1, 0), ESTALE);
	check_int(rig_open(r, p.file.ino, O_RDONLY), ENOENT);
	check_int(rig_lookup(r, p.dir, "k"), ENOENT);
	check_int(rig_lookup(r, p.attempts, p.name), ENOENT);
	check_int(r->ring->n_submitted, 0);
	rig_destroy(r);
}

/* The state machine compares the id and the token, and then checks the fence. It
 * changes a note only while the key is running. */
static void test_late_commit(enum change change)
{
	struct path p;
	struct rig *r = with_attempt(&p, RING_HELD);

	r->slow = true;
	check_int(change_key(r, &p, change), RIG_WAITS);
	const struct ring_op *op = r->ring->first->pending->ops;
	const struct ring_key *key = fake_get(r->ring, "k");

	check(op->id == key->id && op->token == key->token, "change %d",
	      change);
	check(fence_admits(&op->args, key), "change %d", change);
	end_attempt(r->ring, GIVEN_BACK);
	check(change >= WRITE || !fence_admits(&op->args, key), "change %d",
	      change);
	end_attempt(r->ring, TAKEN_AGAIN);
	rig_turn(r);
	check(rig_error(r, r->unique) > 0, "change %d", change);
	rig_destroy(r);
}

static void test_other_name(void)
{
	struct path p;
	struct rig *r = with_attempt(&p, RING_HELD);

	fake_key(r->ring, "other", RING_HELD, 0, "");
	check_int(rig_lookup(r, p.dir, "other"), ENOENT);
	check_int(rig_unlink(r, p.dir, "other"), ENOENT);
	check_int(r->ring->n_submitted, 0);
	rig_destroy(r);
	ok("an attempt's directory leads to no other key");
}

static void test_handover(void)
{
	struct path p;
	struct rig *r = with_attempt(&p, RING_RELEASING);

	check_int(change_key(r, &p, MOVE_TO_SUBMIT), 0);
	check_int(fake_get(r->ring, "k")->reason, RING_MOVED);
	rig_destroy(r);
	ok("stopping an attempt whose key is in release/ hands the key over");
}

int main(void)
{
	for (enum change c = 0; c < N_CHANGES; c++)
		for (enum ending e = 0; e < N_ENDINGS; e++)
			test_late_call(c, e);
	ok("a path that was looked up before its attempt ended changes "
	   "nothing");
	for (enum change c = 0; c < N_CHANGES; c++)
		test_late_commit(c);
	ok("a change that is committed after its attempt ended has no effect");
	test_other_name();
	test_handover();
	return 0;
}
