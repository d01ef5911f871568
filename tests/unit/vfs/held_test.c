/* SPDX-License-Identifier: MIT */
/* Requests that wait for something other than the ring: signals, deadlines, upgrades and
 * shutdown. Also the records of their callers. */
#include <semaphore.h>

#include "fs/herald/herald_impl.h"
#include "fs/callers/inspector.h"
#include "fs/vfs/late_size.h"
#include "fs/workarounds/tools.h"
#include "tests/unit/vfs/tree_rig.h"

enum {
	HELPERS_PER_USER = 8,
	LATE_SIZE_MS = 1000,
	NO_TID = 1 << 22, /* from here on, no thread exists */
	N_EXITED = 10000,
};

static sem_t may_return;

static int result_after(struct rig *r, uint64_t unique, uint64_t ms)
{
	tree_flush(r->tree, r->boot_ms += ms);
	return rig_error(r, unique);
}

/* Send a signal to the caller of the last request, and return the reply. */
static int result_of_signal(struct rig *r)
{
	uint64_t unique = r->unique;

	check_int(result_after(r, unique, 50), RIG_WAITS);
	check(held_is_busy(), "an upgrade would not wait");
	rig_interrupt(r, unique);
	check_int(result_after(r, unique, HELD_GRACE_MS - 1), RIG_WAITS);
	return result_after(r, unique, 1);
}

/* ---- Inspections ---- */

static void hang(void *facts, size_t size)
{
	(void)facts;
	(void)size;
	sem_wait(&may_return);
}

static void ignore(void *data, const void *facts)
{
	(void)data;
	(void)facts;
}

/* Occupy all helper threads that the caller's user may have. */
static void block_inspections(struct rig *r)
{
	const struct inspection blocked = {r->uid, "", 1, hang, .done = ignore};

	sem_init(&may_return, 0, 0);
	inspector_destroy(r->tree->inspector);
	r->tree->inspector = inspector_create(uv_default_loop());
	for (int i = 0; i < HELPERS_PER_USER; i++)
		inspector_start(r->tree->inspector, &blocked);
}

static void test_inspections(void)
{
	struct rig *r = rig_create_ready();

	fake_key(r->ring, "k", RING_PARKED, RING_NONE, "note");
	block_inspections(r);
	rig_open(r, tree_ino_of(TREE_OWNED, 9999), O_RDONLY);
	check_int(result_of_signal(r), ENOENT);
	ok("after a signal, the open of a key that is gone has its usual "
	   "error");

	tools_find_or_add(r->tree, RIG_TID);
	rig_lookup(r, r->dirs[PARKED], "k");
	check_int(result_of_signal(r), 0);
	rig_open(r, r->entry.nodeid, O_RDONLY);
	check_int(result_of_signal(r), 0);
	rig_unlink(r, r->dirs[PARKED], "k");
	check_int(result_of_signal(r), EINTR);
	check_int(r->ring->n_submitted, 0);
	ok("after a signal, an unidentified caller reads, but changes nothing");

	check_int(rig_unlink(r, r->dirs[PARKED], "k"), RIG_WAITS);
	uint64_t unique = r->unique;

	for (int i = 0; i < HELPERS_PER_USER; i++)
		sem_post(&may_return);
	while (inspector_is_busy(r->tree->inspector))
		tree_flush(r->tree, r->boot_ms);
	rig_turn(r);
	check_int(rig_error(r, unique), 0);
	rig_destroy(r);
	ok("without a signal, a request is handled once its caller has been "
	   "identified");
}

/* ---- An open that waits for the herald ---- */

/* Open a key after the herald has got a reply with another size. */
static uint64_t open_after_herald(struct rig *r, uint64_t ino)
{
	const struct node n = tree_node(r->tree, ino);

	late_size_record(r->tree, &n, 0);
	check_int(rig_open(r, ino, O_RDONLY), RIG_WAITS);
	return r->unique;
}

static void test_late_size(void)
{
	static struct herald *herald;
	struct rig *r = rig_create_ready();
	struct herald_config config = {.loop = uv_default_loop(),
				       .mountpoint = "/nowhere",
				       .place = -1};
	struct herald_item item;

	fake_key(r->ring, "k", RING_PARKED, RING_NONE, "note");
	uint64_t ino = rig_ino(r, PARKED, "k");

	tree_herald_dirs(daemon_dirs, &config);
	check_int(herald_make(&config, &herald), 0);
	r->tree->herald = herald;
	herald_post(herald, TREE_PARKED, "k", HERALD_MODIFY);
	check(herald_queue_next(&herald->queue, TREE_PARKED, &item), "no work");
	herald_settled(herald, TREE_PARKED, "k", HERALD_MODIFY, true);

	open_after_herald(r, ino);
	check_int(result_of_signal(r), 0);
	uint64_t unique = open_after_herald(r, ino);

	check_int(result_after(r, unique, LATE_SIZE_MS - 1), RIG_WAITS);
	check_int(result_after(r, unique, 1), 0);
	unique = open_after_herald(r, ino);
	tree_drain(r->tree);
	check_int(rig_error(r, unique), 0);
	rig_destroy(r);
	ok("a signal, the deadline and a shutdown let a waiting open succeed");
}

/* ---- Callers ---- */

static void test_callers(void)
{
	struct rig *r = rig_create_ready();

	caller_of(r->tree, getpid())->has_retried = true;
	for (pid_t tid = NO_TID; tid < NO_TID + N_EXITED; tid++) {
		caller_of(r->tree, tid);
		tree_flush(r->tree, r->boot_ms);
	}
	check(HASH_COUNT(r->tree->callers) < N_EXITED / 10, "records pile up");
	check(caller_of(r->tree, getpid())->has_retried, "a record was lost");
	rig_destroy(r);
	ok("the record of a thread lasts until the thread has exited");
}

int main(void)
{
	test_late_size();
	test_callers();
	test_inspections();
	return 0;
}
