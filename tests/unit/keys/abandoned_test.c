/* SPDX-License-Identifier: MIT */
/* --recover-after and `heartbeat` in virtual time: what restarts a key's timer, what
 * keeps a key from expiring, and which time does not count. */
#include "fs/keys/abandoned.h"
#include "tests/unit/vfs/tree_rig.h"

enum {
	PERIOD_MS = 10000,
	MARGIN_MS = 1000,
	STEP_MS = 50,
	LONG_MS = 25000, /* ends in the middle of a period */
};

static bool by_heartbeat; /* which of the two with_key() sets */

static void pass(struct rig *r, uint64_t ms)
{
	for (uint64_t end_ms = r->boot_ms + ms; r->boot_ms < end_ms;) {
		r->boot_ms += STEP_MS;
		tree_flush(r->tree, r->boot_ms);
		if (!r->slow)
			rig_turn(r);
	}
}

static void require_heartbeat(struct ring_key *key)
{
	static struct ring_rare rare = {.heartbeat_ms = PERIOD_MS};
	static struct ring_extra extra = {.rare = &rare};

	key->extra = &extra;
}

/* The key "k" is older than the timers, as after an upgrade. */
static struct rig *with_key(enum ring_state state, uint32_t holder)
{
	struct rig *r = rig_create_ready();

	r->ring->status.is_shown = r->ring->status.has_quorum = true;
	fake_key(r->ring, "k", state, holder, "note");
	if (by_heartbeat)
		require_heartbeat(fake_get(r->ring, "k"));
	else
		r->tree->recover_after_ms = PERIOD_MS;
	abandoned_finish(r->tree);
	abandoned_init(r->tree);
	return r;
}

static void check_quiet(struct rig *r, uint64_t ms, const char *when)
{
	size_t n = r->ring->n_submitted;

	pass(r, ms);
	check(r->ring->n_submitted == n, "given back too early: %s", when);
}

/* Half of the period has passed. */
static struct rig *with_idle_key(void)
{
	struct rig *r = with_key(RING_HELD, 0);

	check_quiet(r, PERIOD_MS / 2, "at the start");
	return r;
}

/* Check that the key expires in ms, and destroy the rig. */
static void expires_in(struct rig *r, uint64_t ms, const char *when)
{
	check_quiet(r, ms - MARGIN_MS, when);
	pass(r, 2 * (uint64_t)MARGIN_MS);
	check(fake_get(r->ring, "k")->attempts == 1, "not given back: %s",
	      when);
	rig_destroy(r);
	ok("a key expires on time %s", when);
}

static struct rig_file open_key(struct rig *r, enum rig_dir d, uint32_t flags)
{
	check_int(rig_open(r, rig_ino(r, d, "k"), flags), 0);
	return r->file;
}

static void test_signs_of_life(void)
{
	struct rig *r = with_idle_key();

	check_int(rig_cat(r, rig_ino(r, OWNED, "k")), 0);
	expires_in(r, PERIOD_MS / 2, "although it is read");

	r = with_idle_key();
	check_int(rig_touch(r, rig_ino(r, OWNED, "k")), 0);
	expires_in(r, PERIOD_MS, "after a touch");
}

static void test_lock_defers_recovery(void)
{
	struct rig *r = with_idle_key();
	struct rig_file f = open_key(r, OWNED, O_RDONLY);

	check_int(rig_lock(r, FUSE_SETLK, &f, F_RDLCK, FUSE_LK_FLOCK), 0);
	check_quiet(r, 2 * (uint64_t)PERIOD_MS, "while it is locked");
	rig_close(r, &f);
	expires_in(r, PERIOD_MS, "after an unlock");
}

static void test_pending_write(void)
{
	struct rig *r = with_idle_key();
	struct rig_file f = open_key(r, OWNED, O_WRONLY);

	r->slow = true;
	check_int(rig_pwrite(r, &f, "x", 1, 0), RIG_WAITS);
	check_quiet(r, LONG_MS, "during a write");
	r->slow = false;
	rig_turn(r);
	rig_close(r, &f);
	expires_in(r, PERIOD_MS, "after a write that waited for its commit");
}

static void test_outage(struct ring_status during, const char *when)
{
	struct rig *r = with_key(RING_HELD, 0);
	struct ring_status healthy = r->ring->status;

	pass(r, MARGIN_MS);
	r->ring->status = during;
	check_quiet(r, LONG_MS, when);
	r->ring->status = healthy;
	expires_in(r, PERIOD_MS, when);
}

static void test_outages_and_stalls(void)
{
	test_outage((struct ring_status){.is_shown = true},
		    "after a loss of the quorum");
	test_outage((struct ring_status){.has_quorum = true},
		    "after a loss of the lease");
	test_outage((struct ring_status){.is_shown = true,
					 .has_quorum = true,
					 .health = RING_FULL},
		    "after a full disk");
	struct rig *r = with_idle_key();

	r->boot_ms += LONG_MS;
	expires_in(r, PERIOD_MS / 2, "after a stall of the daemon");

	r = with_idle_key();
	r->tree->is_held = true;
	check_quiet(r, LONG_MS, "during an upgrade");
	r->tree->is_held = false;
	expires_in(r, MARGIN_MS, "after an upgrade that was called off");
}

static void never_expires(struct rig *r, const char *what)
{
	check_quiet(r, LONG_MS, what);
	rig_destroy(r);
	ok("%s does not expire", what);
}

static void test_exempt_keys(void)
{
	never_expires(with_key(RING_HELD, 1), "another node's key");
	never_expires(with_key(RING_OFFERED, 0), "an offered key");
	struct rig *r = with_idle_key();

	fake_get(r->ring, "k")->flags |= RING_FLAG_DISPATCHED;
	never_expires(r, "a key from next");

	r = with_idle_key();
	fake_get(r->ring, "k")->hidden = true;
	never_expires(r, "a hidden key");

	r = with_key(RING_OFFERED, 0);
	struct rig_file f = open_key(r, RECOVER, O_RDONLY);

	check_int(rig_lock(r, FUSE_SETLK, &f, F_WRLCK, FUSE_LK_FLOCK), 0);
	never_expires(r, "a worker's key");
}

static void test_next_attempt(void)
{
	struct rig *r = with_idle_key();

	fake_pass(r->ring, "k", RING_HELD, 0);
	check_quiet(r, PERIOD_MS - MARGIN_MS, "by the timer of an older token");
	r->slow = true;
	pass(r, LONG_MS);
	check_int(r->ring->n_submitted, 1);
	check(abandoned_is_busy(r->tree),
	      "an upgrade must wait for the answer");
	fake_pass(r->ring, "k", RING_OFFERED, 0);
	fake_pass(r->ring, "k", RING_HELD, 0);
	r->slow = false;
	rig_turn(r);
	check_int(fake_get(r->ring, "k")->state, RING_HELD);
	expires_in(r, PERIOD_MS,
		   "although a late expiry of its last attempt arrives");
}

static void test_failed_request(void)
{
	struct rig *r = with_idle_key();

	r->ring->refuse = -ETIMEDOUT;
	pass(r, PERIOD_MS);
	check_int(r->ring->n_submitted, 1);
	r->ring->refuse = 0;
	expires_in(r, PERIOD_MS / 2, "after a request that failed");
}

static void test_lock_is_no_heartbeat(void)
{
	struct rig *r = with_idle_key();
	struct rig_file f = open_key(r, OWNED, O_RDONLY);

	r->tree->recover_after_ms = LONG_MS;
	check_int(rig_lock(r, FUSE_SETLK, &f, F_WRLCK, FUSE_LK_FLOCK), 0);
	rig_close(r, &f);
	f = open_key(r, OWNED, O_RDONLY);
	check_int(rig_lock(r, FUSE_SETLK, &f, F_WRLCK, FUSE_LK_FLOCK), 0);
	expires_in(r, PERIOD_MS / 2, "although it is unlocked and locked");
}

static void test_common_rules(void)
{
	test_signs_of_life();
	test_pending_write();
	test_outages_and_stalls();
	test_next_attempt();
	test_failed_request();
}

int main(void)
{
	test_common_rules();
	test_lock_defers_recovery();
	test_exempt_keys();
	by_heartbeat = true;
	test_common_rules();
	test_lock_is_no_heartbeat();
	return 0;
}
