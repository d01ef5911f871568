/* SPDX-License-Identifier: MIT */
/* Claims in keys/ that lose a race, or their caller. */
#include "fs/vfs/vfs.h"
#include "tests/unit/vfs/tree_rig.h"

enum {
	OTHER_NODE = 1,
};

static int lock(struct rig *r, const struct rig_file *f, uint32_t opcode)
{
	return rig_lock(r, opcode, f, F_WRLCK, FUSE_LK_FLOCK);
}

/* Another node gets the key, in this state, while our claim waits for its commit. */
static int lose_race(struct rig *r, uint32_t flags, enum ring_state state)
{
	r->slow = true;
	r->pid = 0;
	check_int(rig_create(r, r->dirs[KEYS], "k", flags), RIG_WAITS);
	uint64_t unique = r->unique;

	fake_key(r->ring, "k", state,
		 state == RING_DONE ? RING_NONE : OTHER_NODE, "");
	r->slow = false;
	rig_turn(r);
	return rig_error(r, unique);
}

static void test_lost_race(void)
{
	static const struct {
		uint32_t flags;
		enum ring_state state;
		int error;
	} races[] = {
		{O_RDONLY, RING_HELD, ESTALE},
		{O_RDONLY, RING_DONE, EEXIST},
		{O_RDONLY | O_EXCL, RING_HELD, EEXIST},
		{O_RDONLY | O_TRUNC, RING_HELD, EEXIST},
		{O_WRONLY, RING_HELD, EEXIST},
	};

	for (size_t i = 0; i < sizeof(races) / sizeof(races[0]); i++) {
		struct rig *r = rig_create_ready();

		check_int(lose_race(r, races[i].flags, races[i].state),
			  races[i].error);
		rig_destroy(r);
	}
	ok("the loser of a race is sent to the winner's key, if it can open "
	   "that");
}

static void test_conflict(void)
{
	struct rig *r = rig_create_ready();

	r->ring->status.is_shown = true;
	fake_key(r->ring, "k", RING_HELD, OTHER_NODE, "");
	check_int(rig_open(r, rig_ino(r, KEYS, "k"), O_RDONLY), 0);
	const struct rig_file f = r->file;

	check_int(lock(r, &f, FUSE_SETLK), EWOULDBLOCK);
	check_int(lock(r, &f, FUSE_SETLKW), ENOLCK);
	check_int(rig_lock(r, FUSE_SETLK, &f, F_UNLCK, FUSE_LK_FLOCK), 0);
	r->ring->status.is_shown = false;
	check_int(lock(r, &f, FUSE_SETLK), ENOLCK);
	r->ring->status.is_shown = true;
	fake_end(r->ring, "k");
	check_int(lock(r, &f, FUSE_SETLK), EWOULDBLOCK);
	check_int(lock(r, &f, FUSE_SETLKW), ESTALE);
	rig_destroy(r);
	ok("a key that is known to run elsewhere, or has just ended, is a "
	   "conflict");
}

static int fatal_signal;

static int has_fatal_signal(pid_t)
{
	return fatal_signal;
}

/* The caller gets a signal during the commit, and closes the file without a lock. */
static enum ring_state state_after_signal(int proc_result)
{
	struct rig *r = rig_create_ready();

	fatal_signal = proc_result;
	r->tree->has_fatal_signal = has_fatal_signal;
	r->slow = true;
	r->pid = 0;
	check_int(rig_create(r, r->dirs[KEYS], "k", O_WRONLY), RIG_WAITS);
	uint64_t unique = r->unique;

	rig_interrupt(r, unique);
	r->slow = false;
	rig_turn(r);
	check_int(rig_error(r, unique), 0);
	rig_close(r, &r->file);
	enum ring_state state = fake_get(r->ring, "k")->state;

	rig_destroy(r);
	return state;
}

static void test_signal(void)
{
	check_int(state_after_signal(2), RING_OFFERED);
	check_int(state_after_signal(1), RING_OFFERED);
	check_int(state_after_signal(0), RING_HELD);
	check_int(state_after_signal(-ESRCH), RING_HELD);
	ok("a claim is given back only if its caller is known to die during "
	   "the commit");
}

int main(void)
{
	test_lost_race();
	test_conflict();
	test_signal();
	return 0;
}
