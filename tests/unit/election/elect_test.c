/* SPDX-License-Identifier: MIT */
/* Open files that stand for election: what each of them is told, and that the
 * ring keeps no candidates of closed files. Two other nodes stand, too. */
#include <sys/file.h>

#include "fs/vfs/vfs.h"
#include "tests/unit/vfs/tree_rig.h"

enum {
	GRACE_MS = 100,
	ANSWER_MS = 45, /* the ring may still answer */
};

static uint64_t leaders, leading; /* the directories */

/* Advance the time by ms, and do everything that follows. */
static void pass(struct rig *r, uint64_t ms)
{
	r->boot_ms += ms;
	for (int i = 0; i < 4; i++) {
		tree_flush(r->tree, r->boot_ms);
		rig_turn(r);
	}
}

static struct rig *ready(void)
{
	struct rig *r = rig_create_ready();

	check_int(rig_lookup(r, FUSE_ROOT_ID, "leaders"), 0);
	leaders = r->entry.nodeid;
	check_int(rig_lookup(r, FUSE_ROOT_ID, "leading"), 0);
	leading = r->entry.nodeid;
	check_int(rig_mknod(r, leaders, "x", S_IFREG | 0644), 0);
	return r;
}

static struct rig_file open_x(struct rig *r, uint32_t flags)
{
	check_int(rig_lookup(r, leaders, "x"), 0);
	check_int(rig_open(r, r->entry.nodeid, flags), 0);
	return r->file;
}

/* Return the unique of the request. */
static uint64_t ask(struct rig *r, const struct rig_file *f, uint32_t opcode,
		    uint32_t type)
{
	rig_lock(r, opcode, f, type, FUSE_LK_FLOCK);
	uint64_t unique = r->unique;

	pass(r, 0);
	return unique;
}

static int lock(struct rig *r, const struct rig_file *f)
{
	return rig_error(r, ask(r, f, FUSE_SETLKW, F_WRLCK));
}

static int try_lock(struct rig *r, const struct rig_file *f)
{
	return rig_error(r, ask(r, f, FUSE_SETLK, F_WRLCK));
}

static int unlock(struct rig *r, const struct rig_file *f)
{
	return rig_error(r, ask(r, f, FUSE_SETLKW, F_UNLCK));
}

static int by(struct rig *r, int node, enum ring_op_type type)
{
	int rc = fake_election_by(&r->ring->elections, node, type, "x", 1);

	pass(r, 0);
	return rc;
}

static uint32_t n_candidates(const struct rig *r)
{
	return ring_election(r->ring, "x")->n_candidates;
}

static bool is_leading(struct rig *r)
{
	int error = rig_lookup(r, leading, "x");

	check(error == 0 || error == ENOENT, "%d", error);
	return error == 0;
}

static void finish(struct rig *r)
{
	pass(r, 0);
	check_int(n_candidates(r), 0);
	rig_destroy(r);
}

static void test_lead(void)
{
	struct rig *r = ready();
	struct rig_file a = open_x(r, O_RDONLY), b = open_x(r, O_RDONLY);

	check_int(lock(r, &a), 0);
	check(is_leading(r), "shown");
	check_int(lock(r, &a), 0);
	check_int(try_lock(r, &b), EWOULDBLOCK);
	uint64_t waits = ask(r, &b, FUSE_SETLKW, F_WRLCK);

	check_int(try_lock(r, &b), EWOULDBLOCK);
	check_int(by(r, 1, RING_STAND), -EINPROGRESS);
	check_int(rig_unlink(r, leaders, "x"), EBUSY);
	check_int(unlock(r, &a), 0);
	check_int(rig_error(r, waits), 0);
	check(is_leading(r), "the next is ours, too");
	rig_close(r, &b);
	pass(r, 0);
	check(!is_leading(r), "node 1 leads");
	check_int(lock(r, &a), RIG_WAITS);
	waits = r->unique;
	check_int(by(r, 1, RING_RESIGN), 0);
	check_int(rig_error(r, waits), 0);
	rig_close(r, &a);
	finish(r);
	ok("the holder of the lock leads, and the next one follows at once");
}

/* Two threads use the same open file. */
static void test_unlock_beside_waiter(void)
{
	struct rig *r = ready();
	struct rig_file a = open_x(r, O_RDONLY);

	check_int(by(r, 1, RING_STAND), 0);
	uint64_t waits = ask(r, &a, FUSE_SETLKW, F_WRLCK);

	check_int(unlock(r, &a), 0); /* it has nothing yet */
	check_int(rig_error(r, waits), RIG_WAITS);
	check_int(by(r, 1, RING_RESIGN), 0);
	check_int(rig_error(r, waits), 0);
	rig_close(r, &a);
	finish(r);
	ok("unlocking does not end the wait of another thread");
}

/* Texts of files count for the user who reads them. */
static void test_quota(void)
{
	struct rig *r = ready();
	struct rig_file lead = open_x(r, O_RDWR);

	check_int(lock(r, &lead), 0);
	r->uid = r->gid = 2000;
	struct rig_file a = open_x(r, O_RDONLY);

	check_int(rig_pread(r, &a, 4096, 0), 0);
	check_int(r->tree->n_quota_bytes, r->len);
	check_int(rig_lookup(r, leading, "x"), 0);
	check_int(rig_open(r, r->entry.nodeid, O_RDONLY), 0);
	struct rig_file b = r->file;
	size_t before = r->tree->n_quota_bytes;

	check_int(rig_pread(r, &b, 4096, 0), 0);
	check_int(r->tree->n_quota_bytes, before + r->len);
	rig_close(r, &a);
	rig_close(r, &b);
	rig_close(r, &lead);
	finish(r);
	ok("what is read from leaders/ and leading/ counts for its reader");
}

static void test_signals(void)
{
	struct rig *r = ready();
	struct rig_file a = open_x(r, O_RDONLY);

	check_int(by(r, 1, RING_STAND), 0);
	for (int i = 0; i < 5; i++) {
		uint64_t unique = ask(r, &a, FUSE_SETLKW, F_WRLCK);

		if (i == 0)
			check_int(by(r, 2, RING_STAND), -EINPROGRESS);
		rig_interrupt(r, unique);
		pass(r, ANSWER_MS);
		check_int(rig_error(r, unique), EINTR);
		pass(r, GRACE_MS - 1);
	}
	uint64_t unique = ask(r, &a, FUSE_SETLKW, F_WRLCK);

	check_int(by(r, 1, RING_RESIGN), 0);
	check_int(rig_error(r, unique), 0);
	check_int(unlock(r, &a), 0);

	rig_interrupt(r, ask(r, &a, FUSE_SETLKW, F_WRLCK));
	pass(r, ANSWER_MS);
	check_int(by(r, 2, RING_RESIGN), 0); /* it wins, but nobody waits */
	check(ring_election(r->ring, "x")->n_leaders == 1, "it is kept");
	pass(r, GRACE_MS);
	check_int(n_candidates(r), 0);
	rig_close(r, &a);
	finish(r);
	ok("E8, E9: a signal does not cost the place, and a dead candidate is "
	   "withdrawn");
}

/* The answer is lost, but the node still stands. */
static void test_signal_before_upgrade(void)
{
	struct rig *r = ready();
	struct rig_file a = open_x(r, O_RDONLY);

	check_int(by(r, 1, RING_STAND), 0);
	uint64_t unique = ask(r, &a, FUSE_SETLKW, F_WRLCK);

	check_int(rig_error(r, unique), RIG_WAITS);
	check(!held_is_busy(), "a waiting candidate delays an upgrade");
	rig_interrupt(r, unique);
	check(held_is_busy(), "an upgrade would lose the signal");
	pass(r, ANSWER_MS);
	check_int(rig_error(r, unique), EINTR);
	check(!held_is_busy(), "the upgrade still waits");
	check_int(by(r, 1, RING_RESIGN), 0);
	rig_close(r, &a);
	finish(r);
	ok("an upgrade waits until an interrupted candidate has its reply");
}

static void test_strays(void)
{
	struct rig *r = ready();
	struct rig_file a = open_x(r, O_RDONLY);

	r->ring->refuse = -ETIMEDOUT;
	r->ring->done = true;
	check_int(lock(r, &a), ENOLCK);
	r->ring->refuse = 0;
	tree_on_status(r->tree);
	pass(r, 0);
	check_int(n_candidates(r), 0);
	r->slow = true;
	rig_lock(r, FUSE_SETLKW, &a, F_WRLCK, FUSE_LK_FLOCK);
	rig_interrupt(r, r->unique); /* killed */
	pass(r, ANSWER_MS);
	rig_close(r, &a);
	r->slow = false;
	finish(r);
	ok("E6, E7: a candidate in the ring without an open file is withdrawn");
}

static void test_time(void)
{
	static const char zeros[100000];
	struct rig *r = ready();
	struct rig_file a = open_x(r, O_RDONLY), b = open_x(r, O_RDONLY);

	r->ring->elections.leads_ms = 0;
	check_int(lock(r, &a), RIG_WAITS);
	uint64_t unique = r->unique;

	check(!is_leading(r), "it leads, but not for certain");
	r->ring->elections.leads_ms = 5000;
	pass(r, 1000);
	check_int(rig_error(r, unique), 0);
	check_int(rig_lookup(r, leading, "x"), 0);
	check_int(rig_open(r, r->entry.nodeid, O_RDWR), 0);
	struct rig_file f = r->file;

	check_int(rig_pread(r, &f, 100, 0), 0);
	check(strstr((char *)r->bytes, "left_ms 5000\n") != NULL, "%s",
	      r->bytes);
	check_int(rig_pwrite(r, &f, "here\n", 5, 0), 0);
	check_int(ring_election(r->ring, "x")->candidates->value_len, 4);
	size_t n = r->ring->n_submitted;

	check_int(rig_pwrite(r, &f, zeros, sizeof(zeros), 0), EFBIG);
	check_int(r->ring->n_submitted, n);
	r->ring->elections.leads_ms = 0;
	check(!is_leading(r), "not heard for long");
	check_int(rig_pread(r, &f, 100, 0), ESTALE);
	r->ring->elections.leads_ms = 5000;
	check_int(ask(r, &b, FUSE_SETLKW, F_WRLCK) != 0, 1);
	unique = r->unique;

	fake_up(&r->ring->elections, 0); /* our life has ended */
	tree_on_status(r->tree);
	pass(r, 0);
	check(!is_leading(r), "lost");
	check_int(lock(r, &a), ESTALE);
	check_int(rig_pread(r, &a, 100, 0), ESTALE);
	check_int(rig_error(r, unique), RIG_WAITS); /* behind our former life */
	fake_expire(&r->ring->elections, "x");
	pass(r, 0);
	check_int(rig_error(r, unique), 0);
	rig_close(r, &a);
	rig_close(r, &b);
	rig_close(r, &f);
	finish(r);
	ok("E10, E11: it leads only while that is certain, and stands again in "
	   "a new life");
}

static void test_refused(void)
{
	struct rig *r = ready();
	struct rig_file a = open_x(r, O_RDWR), b = open_x(r, O_RDONLY);

	check_int(rig_error(r, ask(r, &a, FUSE_SETLKW, F_RDLCK)), ENOLCK);
	r->uid = r->gid = 2000;
	check_int(lock(r, &a), ENOLCK);
	r->uid = r->gid = RIG_OWNER;
	check_int(rig_pwrite(r, &a, "a\nb\n", 4, 0), EINVAL);
	check_int(rig_pwrite(r, &a, "a\n", 2, 0), 0);
	check_int(lock(r, &a), 0);
	check_int(ring_election(r->ring, "x")->candidates->value_len, 1);
	uint64_t waits = ask(r, &b, FUSE_SETLKW, F_WRLCK);

	r->ring->status.health = RING_DRAINING;
	tree_on_status(r->tree);
	pass(r, 0);
	check_int(rig_error(r, waits), ENOLCK);
	check_int(lock(r, &b), ENOLCK);
	check(is_leading(r), "it leads on");
	r->ring->status.health = RING_READY;
	tree_on_status(r->tree);
	waits = ask(r, &b, FUSE_SETLKW, F_WRLCK);
	check_int(rig_error(r, waits), RIG_WAITS);
	tree_drain(r->tree);
	check_int(rig_error(r, waits), ENOLCK);
	rig_close(r, &b);
	rig_close(r, &a);
	rig_destroy(r);
	ok("E18, E19: if standing is not allowed, or not possible now, the "
	   "error is ENOLCK");
}

/* flock(1) opens with O_CREAT, whatever the ring can do at the moment. */
static void test_create(void)
{
	struct rig *r = ready();

	r->ring->refuse = -EROFS;
	check_int(rig_create(r, leaders, "y", O_WRONLY), EROFS);
	check_int(rig_create(r, leaders, "y", O_RDONLY), 0);
	struct rig_file f = r->file;

	check_int(lock(r, &f), ENOLCK);
	rig_close(r, &f);
	r->ring->refuse = 0;
	check_int(rig_create(r, leaders, "x", O_RDONLY), 0);
	f = r->file;
	check_int(lock(r, &f), 0);
	check(is_leading(r), "the existing election was opened");
	rig_close(r, &f);
	check_int(rig_mknod(r, leaders, "x", S_IFREG | 0644), EEXIST);
	check_int(rig_create(r, leaders, "x", O_RDONLY | O_EXCL), EEXIST);
	check_int(rig_create(r, leaders, "y", O_RDONLY), 0);
	f = r->file;
	check_int(lock(r, &f), 0);
	rig_close(r, &f);
	pass(r, 0);
	check_int(rig_unlink(r, leaders, "y"), 0);
	check_int(rig_lookup(r, leaders, "y"), ENOENT);
	finish(r);
	ok("an election can be opened with O_CREAT even if the ring is "
	   "unavailable");
}

static void test_removed_before_open(void)
{
	struct rig *r = ready();

	check_int(rig_lookup(r, leaders, "x"), 0);
	uint64_t nodeid = r->entry.nodeid;

	check_int(rig_unlink(r, leaders, "x"), 0);
	pass(r, 0);
	check_int(rig_open(r, nodeid, O_RDONLY), 0);
	struct rig_file f = r->file;

	check_int(lock(r, &f), 0);
	check(is_leading(r), "the election was made again");
	rig_close(r, &f);
	finish(r);
	ok("a file that is removed between lookup and open can be locked");
}

int main(void)
{
	test_lead();
	test_unlock_beside_waiter();
	test_quota();
	test_signals();
	test_signal_before_upgrade();
	test_strays();
	test_time();
	test_refused();
	test_create();
	test_removed_before_open();
	return 0;
}
