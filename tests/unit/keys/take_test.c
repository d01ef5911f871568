/* SPDX-License-Identifier: MIT */
/* The dispatcher of the top level, through `take`, with a ring that is slow or refuses. */
#include "fs/vfs/vfs.h"
#include "tests/unit/vfs/tree_rig.h"

enum {
	AGAIN_MS = 200,
	RESERVED_MS = 5000,
	MANY = 3000, /* more stale offers than the dispatcher keeps */
};

static struct rig *with_offers(void)
{
	struct rig *r = rig_create_ready();

	r->ring->status.is_shown = true;
	r->slow = true;
	fake_key(r->ring, "old", RING_OFFERED, 0, "");
	fake_key(r->ring, "new", RING_OFFERED, 0, "");
	return r;
}

static void pass(struct rig *r, uint64_t ms)
{
	r->boot_ms += ms;
	tree_flush(r->tree, r->boot_ms);
}

static void commit(struct rig *r)
{
	pass(r, 0);
	rig_turn(r);
}

static struct rig_file ask(struct rig *r)
{
	check_int(rig_lookup(r, FUSE_ROOT_ID, "take"), 0);
	check_int(rig_open(r, r->entry.nodeid, O_RDWR | O_NONBLOCK), 0);
	struct rig_file f = r->file;

	check_int(rig_pread(r, &f, RING_NAME_MAX, 0), EAGAIN);
	return f;
}

static void check_path(struct rig *r, const struct rig_file *f, const char *end)
{
	check_int(rig_pread(r, f, RING_NAME_MAX, 0), 0);
	check(strstr((char *)r->bytes, end) != NULL, "%s", r->bytes);
}

static void test_key_lost_to_rival(void)
{
	struct rig *r = with_offers();

	fake_end(r->ring, "new");
	struct rig_file first = ask(r);
	struct rig_file second = ask(r);

	pass(r, 0);
	fake_end(r->ring, "old");
	rig_turn(r);
	fake_key(r->ring, "new", RING_OFFERED, 0, "");
	commit(r);
	check_int(rig_pread(r, &second, 1, 0), EAGAIN);
	check_path(r, &first, "/new\n");
	rig_destroy(r);
	ok("a taker that loses a key keeps its turn, and gets the next at "
	   "once");
}

static void test_retry_after_refusal(void)
{
	struct rig *r = with_offers();
	struct rig_file f = ask(r);

	r->ring->refuse = -EROFS;
	commit(r);
	r->ring->refuse = 0;
	pass(r, AGAIN_MS - 1);
	check(r->ring->first == NULL, "it asks too early");
	pass(r, 1);
	commit(r);
	check_path(r, &f, "/old\n");
	rig_destroy(r);
	ok("after a refusal, the dispatcher pauses and then tries the same "
	   "key");
}

/* Drain a node whose health is then `during`, and resume it with the health `after`. */
static void check_drain(enum ring_health during, enum ring_health after)
{
	struct rig *r = with_offers();

	ring_drain(r->ring, r->boot_ms, true);
	r->ring->status.health = during;
	struct rig_file f = ask(r);

	commit(r);
	check_int(rig_pread(r, &f, 1, 0), EAGAIN);
	ring_drain(r->ring, r->boot_ms, false);
	r->ring->status.health = after;
	pass(r, AGAIN_MS);
	commit(r);
	check_path(r, &f, "/old\n");
	rig_destroy(r);
}

static void test_drain(void)
{
	check_drain(RING_DRAINING, RING_READY);
	ok("a draining node leaves its offers alone");
	check_drain(RING_FULL, RING_FULL);
	ok("a node with a full disk takes offers, unless it is also draining");
}

static void test_close_during_take(void)
{
	struct rig *r = with_offers();
	struct rig_file f = ask(r);

	pass(r, 0);
	rig_release(r, &f, FUSE_RELEASE);
	rig_turn(r);
	commit(r);
	check_int(fake_get(r->ring, "old")->state, RING_OFFERED);
	check_int(fake_get(r->ring, "old")->attempts, 0);
	rig_destroy(r);
	ok("a key that is taken after the close is returned");
}

static void test_reservation_expiry(void)
{
	struct rig *r = with_offers();
	struct rig_file f = ask(r);

	commit(r);
	pass(r, RESERVED_MS - 1);
	commit(r);
	check_int(fake_get(r->ring, "old")->state, RING_HELD);
	pass(r, 1);
	commit(r);
	commit(r);
	check_int(fake_get(r->ring, "old")->state, RING_OFFERED);
	check_int(rig_pread(r, &f, 1, 0), EAGAIN);
	commit(r);
	check_path(r, &f, "/old\n");
	rig_destroy(r);
	ok("an unread key is offered again after 5 s, in its old place");
}

static void test_stale_offers(void)
{
	struct rig *r = with_offers();
	struct rig_file f = ask(r);

	commit(r);
	check_path(r, &f, "/old\n");
	for (int i = 0; i < MANY; i++) {
		fake_key(r->ring, "brief", RING_OFFERED, 0, "");
		fake_end(r->ring, "brief");
	}
	f = ask(r);
	commit(r);
	check_path(r, &f, "/new\n");
	rig_destroy(r);
	ok("dropping stale offers loses no valid offer");
}

static void test_idle_worker_count(void)
{
	struct rig *r = with_offers();

	ask(r);
	ask(r);
	pass(r, 0);
	check_int(r->tree->n_waiting, 0);
	struct rig_file third = ask(r);

	pass(r, 0);
	check_int(r->tree->n_waiting, 1);
	rig_release(r, &third, FUSE_RELEASE);
	pass(r, 0);
	check_int(r->tree->n_waiting, 0);
	rig_destroy(r);
	ok("a taker counts as an idle worker only if there is no key for it");
}

int main(void)
{
	test_idle_worker_count();
	test_key_lost_to_rival();
	test_retry_after_refusal();
	test_drain();
	test_close_during_take();
	test_reservation_expiry();
	test_stale_offers();
	return 0;
}
