/* SPDX-License-Identifier: MIT */
/* Shared commits in virtual time: callers that cannot retry, or that do not return.
 * tests/fs/shared_commits.bats has the kernel's part. */
#include "fs/vfs/sharing.h"
#include "fs/vfs/vfs.h"
#include "tests/unit/vfs/tree_rig.h"

enum {
	KERNEL_TID = 2,
	USER_TID = 100,
	RETRIES_MAX = 1024,
	STEP_MS = 50,
};

static char state; /* of every thread */
static unsigned n_inspections;

static bool is_user_thread(pid_t tid)
{
	return tid != KERNEL_TID;
}

static char thread_state(pid_t tid)
{
	(void)tid;
	n_inspections++;
	return state;
}

static struct rig *begin(bool inherits_mount)
{
	const struct tree_config config = {.shares_commits = true,
					   .inherits_mount = inherits_mount,
					   .is_user_thread = is_user_thread,
					   .thread_state = thread_state};
	struct rig *r = rig_create_ready();

	sharing_finish(r->tree);
	sharing_init(r->tree, &config);
	fake_key(r->ring, "k", RING_HELD, 0, "note");
	r->pid = USER_TID;
	return r;
}

static void pass(struct rig *r, uint64_t ms, char new_state)
{
	state = new_state;
	for (uint64_t i = 0; i < ms; i += STEP_MS)
		tree_flush(r->tree, r->boot_ms += STEP_MS);
}

static int finish(struct rig *r)
{
	return rig_unlink(
		r, tree_ino_of_dir(r->tree->dirs[TREE_OWNED], RING_TOP), "k");
}

static int look_up_owned(struct rig *r)
{
	return rig_lookup(r, FUSE_ROOT_ID, "owned");
}

static void finishes_at_once(struct rig *r, const char *when)
{
	check_int(finish(r), 0);
	rig_destroy(r);
	ok("a finish needs no retry by the kernel %s", when);
}

static void test_no_retry(void)
{
	struct rig *r = begin(false);

	r->pid = 0;
	finishes_at_once(r, "outside the pid namespace");
	r = begin(false);
	r->pid = KERNEL_TID;
	finishes_at_once(r, "for a kernel thread");
	r = begin(false);
	check_int(rig_getattr(r, tree_ino_of(TREE_OWNED, 9999)), ESTALE);
	finishes_at_once(r, "after another ESTALE");
	r = begin(false);
	tree_hold(r->tree, true);
	finishes_at_once(r, "before an upgrade");
	finishes_at_once(begin(true), "right after an upgrade");
	for (r = begin(false); r->pid < USER_TID + RETRIES_MAX; r->pid++)
		check_int(finish(r), ESTALE);
	finishes_at_once(r, "beyond the limit");
}

static void test_not_repeated(void)
{
	struct rig *r = begin(true);

	pass(r, 2000, 'R');
	check_int(finish(r), ESTALE);
	pass(r, 2000, 'R');
	check_int(look_up_owned(r), 0);
	check(r->ring->n_submitted == 0, "a later lookup has finished the key");
	rig_destroy(r);
	ok("a change that the kernel does not retry is dropped");
}

static void test_reused_tid(void)
{
	struct rig *r = begin(false);

	check_int(finish(r), ESTALE);
	r->uid++;
	check_int(look_up_owned(r), 0);
	check(r->ring->n_submitted == 0, "another user has finished the key");
	rig_destroy(r);
	ok("another user with the same thread id does not continue a retry");
}

static void test_result_is_kept(char waits_in, uint64_t ms, int expected)
{
	struct rig *r = begin(false);

	check_int(finish(r), ESTALE);
	check_int(look_up_owned(r), 0);
	pass(r, ms, waits_in);
	check_int(finish(r), expected);
	rig_destroy(r);
	ok("a result is %s for a thread in state %c",
	   expected == 0 ? "kept" : "dropped", waits_in);
}

static void test_waiting_for_lock(void)
{
	struct rig *r = begin(false);

	check_int(finish(r), ESTALE);
	check_int(look_up_owned(r), 0);
	n_inspections = 0;
	pass(r, 1000, 'D');
	check(n_inspections <= 4, "%u inspections", n_inspections);
	pass(r, 250, 'X');
	check(!sharing_is_busy(r->tree), "a retry outlives its thread");
	rig_destroy(r);
	ok("a thread that waits for the lock is seldom inspected, but its "
	   "death is noticed");
}

static void test_cork(void)
{
	struct rig *r = begin(false);
	const pid_t member = USER_TID + 20;

	for (; r->pid < (uint32_t)member; r->pid++)
		check_int(finish(r), ESTALE);
	check_int(finish(r), ESTALE);
	check_int(look_up_owned(r), 0);
	check_int(finish(r), 0);
	check(sharing_cork_ms(r->tree, member) > 0, "a member is not delayed");
	check_int(sharing_cork_ms(r->tree, member + 1), 0);
	check_int(sharing_cork_ms(r->tree, 0), 0);
	pass(r, 200, 'R');
	check(sharing_is_busy(r->tree), "the other callers are gone");
	check_int(sharing_cork_ms(r->tree, member), 0);
	rig_destroy(r);
	ok("takes and writes wait for a batch only if their thread has just "
	   "shared a commit");
}

/* The thread tid looks up "k" in owned/, and then in recover/ after it has moved there. */
static int look_up_moved(struct rig *r, pid_t tid, bool calls_between)
{
	r->pid = (uint32_t)tid;
	fake_pass(r->ring, "k", RING_HELD, 0);
	check_int(rig_lookup(r, r->dirs[OWNED], "k"), 0);
	if (calls_between)
		check_int(rig_getattr(r, r->entry.nodeid), 0);
	fake_pass(r->ring, "k", RING_OFFERED, 0);
	return rig_lookup(r, r->dirs[RECOVER], "k");
}

static void test_restarted_rename(void)
{
	struct rig *r = begin(false);

	check_int(look_up_moved(r, USER_TID, false), ESTALE);
	check_int(rig_lookup(r, r->dirs[RECOVER], "k"), 0);
	ok("a key that moves between two lookups makes the kernel retry, once");
	check_int(look_up_moved(r, USER_TID + 1, true), 0);
	check_int(look_up_moved(r, KERNEL_TID, false), 0);
	check_int(look_up_moved(r, 0, false), 0);
	r->pid = USER_TID + 2;
	fake_pass(r->ring, "k", RING_HELD, 0);
	fake_key(r->ring, "other", RING_OFFERED, 0, "note");
	check(rig_has(r, OWNED, "k") && rig_has(r, OWNED, "k") &&
		      rig_has(r, RECOVER, "other") && rig_has(r, KEYS, "other"),
	      "a key is missing");
	rig_destroy(r);
	ok("ordinary lookups do not make the kernel retry");
}

int main(void)
{
	test_no_retry();
	test_not_repeated();
	test_reused_tid();
	test_cork();
	test_restarted_rename();
	test_waiting_for_lock();
	test_result_is_kept('D', 600000, 0);
	test_result_is_kept('R', 30000, 0);
	test_result_is_kept('S', 10000, ENOENT);
	test_result_is_kept('Z', 200, ENOENT);
	return 0;
}
