/* SPDX-License-Identifier: MIT */
/* Threads that open the same name in call/ take turns (fs/vfs/turns.h). */
#include "fs/vfs/vfs.h"
#include "tests/unit/vfs/tree_rig.h"

enum {
	N_PLACES = 4,
	TURN_MS = 2,
	WAIT_MS = 20,
};

static uint64_t cmd; /* the directory call/get */

static void pass(struct rig *r, uint64_t ms)
{
	r->boot_ms += ms;
	tree_flush(r->tree, r->boot_ms);
}

static struct rig *begin(void)
{
	struct rig *r = rig_create_ready();

	check_int(rig_lookup(r, FUSE_ROOT_ID, "call"), 0);
	check_int(rig_lookup(r, r->entry.nodeid, "get"), 0);
	cmd = r->entry.nodeid;
	/* The rig has looked up ctl, which may share its queue with a name. */
	pass(r, TURN_MS);
	return r;
}

static int lookup_by(struct rig *r, uint32_t pid, const char *name)
{
	r->pid = pid;
	return rig_lookup(r, cmd, name);
}

/* Let threads 1 to N_PLACES look up the name. Returns the node of the last. */
static uint64_t take_places(struct rig *r)
{
	for (uint32_t pid = 1; pid <= N_PLACES; pid++)
		check_int(lookup_by(r, pid, "k"), 0);
	return r->entry.nodeid;
}

static void test_open_makes_room(void)
{
	struct rig *r = begin();
	uint64_t node = take_places(r);

	check_int(lookup_by(r, 10, "k"), RIG_WAITS);
	uint64_t first = r->unique;
	check_int(lookup_by(r, 11, "k"), RIG_WAITS);
	uint64_t second = r->unique;

	/* A thread with a place may ask again. */
	check_int(lookup_by(r, N_PLACES, "k"), 0);
	check_int(rig_error(r, first), RIG_WAITS);
	check_int(rig_open(r, node, O_RDONLY), 0);
	struct rig_file f = r->file;

	check_int(rig_error(r, first), 0);
	check_int(rig_error(r, second), RIG_WAITS);
	check(r->entry.nodeid != node, "two threads have the same node");
	pass(r, TURN_MS); /* the others do not want to open it */
	check_int(rig_error(r, second), 0);
	rig_close(r, &f);
	rig_destroy(r);
	ok("threads that open one name take turns");
}

static void test_others_do_not_wait(void)
{
	struct rig *r = begin();

	take_places(r);
	check_int(lookup_by(r, 0, "k"), 0); /* of another pid namespace */
	/* One user in 64 shares this one's queue, by chance. */
	for (r->uid = RIG_OWNER + 1; lookup_by(r, 10, "k") != 0; r->uid++)
		check(r->uid < RIG_OWNER + 5, "every user waits");
	r->uid = RIG_OWNER;
	check_int(lookup_by(r, 11, "k"), RIG_WAITS);
	uint64_t unique = r->unique;

	check_int(rig_getattr(r, cmd), 0);
	check_int(rig_error(r, unique), RIG_WAITS);
	tree_drain(r->tree);
	check_int(rig_error(r, unique), 0);
	rig_destroy(r);
	ok("users do not wait for each other, and nobody at the end");
}

/* Threads with a place keep it by asking again and again. */
static void test_wait_is_limited(void)
{
	struct rig *r = begin();

	take_places(r);
	check_int(lookup_by(r, 10, "k"), RIG_WAITS);
	uint64_t unique = r->unique;

	for (int ms = 1; ms < WAIT_MS; ms++) {
		r->boot_ms++;
		take_places(r);
		check_int(rig_error(r, unique), RIG_WAITS);
	}
	pass(r, 1);
	check_int(rig_error(r, unique), 0);
	rig_destroy(r);
	ok("a lookup never waits for long");
}

static void test_ctl(void)
{
	struct rig *r = begin();

	for (r->pid = 1; r->pid <= 2 * N_PLACES; r->pid++) {
		check_int(rig_lookup(r, FUSE_ROOT_ID, "ctl"), 0);
		check_int(rig_cat(r, r->entry.nodeid), 0);
	}
	for (r->pid = 1; r->pid <= N_PLACES; r->pid++)
		check_int(rig_lookup(r, FUSE_ROOT_ID, "ctl"), 0);
	check_int(rig_lookup(r, FUSE_ROOT_ID, "ctl"), RIG_WAITS);
	uint64_t unique = r->unique;

	pass(r, TURN_MS);
	check_int(rig_error(r, unique), 0);
	rig_destroy(r);
	ok("lookups of ctl take turns, even if nobody opens it");
}

int main(void)
{
	test_open_makes_room();
	test_others_do_not_wait();
	test_wait_is_limited();
	test_ctl();
	return 0;
}
