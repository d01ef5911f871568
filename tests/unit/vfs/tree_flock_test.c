/* SPDX-License-Identifier: MIT */
/* flock(2) on the files of a key: waiting for another caller. */
#include "tests/unit/vfs/tree_rig.h"

static struct rig *with_key(void)
{
	struct rig *r = rig_create_ready();

	fake_key(r->ring, "held", RING_HELD, 0, "note");
	return r;
}

static struct rig_file open_held(struct rig *r, enum rig_dir d)
{
	check_int(rig_open(r, rig_ino(r, d, "held"), O_RDONLY), 0);
	return r->file;
}

static int flock_of(struct rig *r, const struct rig_file *f, uint32_t type)
{
	return rig_lock(r, FUSE_SETLKW, f, type, FUSE_LK_FLOCK);
}

static void test_locks(void)
{
	struct rig *r = with_key();
	struct rig_file a = open_held(r, OWNED), b = open_held(r, KEYS);
	struct rig_file c = open_held(r, OWNED);

	check_int(flock_of(r, &a, F_WRLCK), 0);
	check_int(rig_lock(r, FUSE_SETLK, &b, F_RDLCK, FUSE_LK_FLOCK), EAGAIN);
	check_int(flock_of(r, &b, F_RDLCK), RIG_WAITS);
	uint64_t second = r->unique;

	check_int(flock_of(r, &c, F_WRLCK), RIG_WAITS);
	uint64_t third = r->unique;

	check_int(flock_of(r, &a, F_UNLCK), 0);
	check_int(rig_error(r, second), 0);
	rig_interrupt(r, third);
	check_int(rig_error(r, third), EINTR);
	rig_interrupt(r, 2 * (r->n_asked + 1));
	check_int(flock_of(r, &c, F_WRLCK), EINTR);
	check_int(flock_of(r, &c, F_WRLCK), RIG_WAITS);
	third = r->unique;
	rig_close(r, &b);
	check_int(rig_error(r, third), 0);
	check_int(flock_of(r, &a, F_RDLCK), RIG_WAITS);
	second = r->unique;
	fake_end(r->ring, "held");
	check_int(rig_error(r, second), ESTALE);
	check_int(flock_of(r, &a, F_RDLCK), ESTALE);
	check_int(flock_of(r, &a, F_UNLCK), 0);
	check_int(rig_lock(r, FUSE_SETLK, &a, F_RDLCK, 0), ENOLCK);
	check_int(rig_lock(r, FUSE_SETLKW, &a, F_WRLCK, 0), ENOLCK);
	check_int(rig_lock(r, FUSE_GETLK, &a, F_WRLCK, 0), ENOLCK);
	rig_close(r, &a);
	rig_close(r, &c);
	rig_destroy(r);
	ok("a wait for a lock ends with the other locks, a signal, or the key");
}

static void test_locks_drained(void)
{
	struct rig *r = with_key();
	struct rig_file a = open_held(r, OWNED), b = open_held(r, KEYS);

	check_int(flock_of(r, &a, F_WRLCK), 0);
	check_int(flock_of(r, &b, F_WRLCK), RIG_WAITS);
	uint64_t second = r->unique;

	tree_drain(r->tree);
	check_int(rig_error(r, second), ENOLCK);
	check_int(flock_of(r, &b, F_WRLCK), ENOLCK);
	rig_destroy(r);
	ok("at the end of the mount, waiters for a lock get ENOLCK");
}

int main(void)
{
	test_locks();
	test_locks_drained();
	return 0;
}
