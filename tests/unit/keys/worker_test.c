/* SPDX-License-Identifier: MIT */
/* Locks of workers: what a flock in recover/ takes, and how it is given back,
 * however the worker ends. Also local locks: on whose keys they are possible,
 * and the place of an interrupted waiter. */
#include "fs/keys/kept_locks.h"
#include "fs/vfs/journal.h"
#include "fs/vfs/vfs.h"
#include "tests/unit/vfs/tree_rig.h"

enum {
	EXCLUSIVE = F_WRLCK,
	SHARED = F_RDLCK,
	UNLOCK = F_UNLCK,
	GRACE_MS = 100,
	ANSWER_MS = 45, /* the ring may still answer */
	AGAIN_MS = 100, /* after a refusal */
};

static struct rig_file open_key(struct rig *r, enum rig_dir d, const char *name)
{
	check_int(rig_open(r, rig_ino(r, d, name), O_RDONLY), 0);
	return r->file;
}

static int flock_of(struct rig *r, const struct rig_file *f, uint32_t type)
{
	return rig_lock(r, FUSE_SETLKW, f, type, FUSE_LK_FLOCK);
}

static int try_flock(struct rig *r, const struct rig_file *f, uint32_t type)
{
	return rig_lock(r, FUSE_SETLK, f, type, FUSE_LK_FLOCK);
}

/* Advance the time by ms, and let the tree notice it. */
static void pass(struct rig *r, uint64_t ms)
{
	r->boot_ms += ms;
	tree_flush(r->tree, r->boot_ms);
	if (!r->slow)
		rig_turn(r);
}

static struct rig *with_offer(void)
{
	struct rig *r = rig_create_ready();

	fake_key(r->ring, "k", RING_OFFERED, 0, "note");
	return r;
}

static bool is(const struct rig *r, enum ring_state state)
{
	return fake_get(r->ring, "k")->state == state;
}

static void test_take(void)
{
	struct rig *r = with_offer();
	struct rig_file a = open_key(r, RECOVER, "k");
	struct rig_file b = open_key(r, RECOVER, "k");

	check_int(flock_of(r, &a, EXCLUSIVE), 0);
	check(is(r, RING_HELD) && rig_has(r, OWNED, "k"), "taken");
	check_int(flock_of(r, &a, EXCLUSIVE), 0);
	check_int(flock_of(r, &b, EXCLUSIVE), EWOULDBLOCK); /* does not wait */
	check_int(rig_pread(r, &a, 100, 0), 0);
	check(strcmp((char *)r->bytes, "note") == 0, "%s", r->bytes);
	check_int(rig_pread(r, &b, 100, 0), ESTALE);
	struct rig_file owned = open_key(r, OWNED, "k");

	check_int(try_flock(r, &owned, EXCLUSIVE), EWOULDBLOCK);
	rig_close(r, &b);
	check(is(r, RING_HELD), "his who took it");
	rig_close(r, &a);
	check(is(r, RING_OFFERED), "given back");
	check_int(fake_get(r->ring, "k")->reason, RING_GIVEN_BACK);
	rig_close(r, &owned);
	rig_destroy(r);
	ok("an exclusive flock takes the key, and the last close gives it "
	   "back");
}

static void test_many(void)
{
	enum {
		KEYS_N = 500,
		WORKERS = 2 * KEYS_N
	};
	static struct rig_file files[WORKERS];
	struct rig *r = rig_create_ready();
	char name[16];
	int n_won = 0;

	for (int i = 0; i < KEYS_N; i++) {
		snprintf(name, sizeof(name), "k%d", i);
		fake_key(r->ring, name, RING_OFFERED, 0, "");
	}
	for (int i = 0; i < WORKERS; i++) {
		snprintf(name, sizeof(name), "k%d", i / 2);
		files[i] = open_key(r, RECOVER, name);
		r->slow = i % 2 == 0; /* the second asks before the answer */
		n_won += flock_of(r, &files[i], EXCLUSIVE) == 0;
	}
	for (size_t i = 0; i < r->ring->n_keys; i++)
		check_int(r->ring->keys[i]->state, RING_HELD);
	check_int(n_won, 0); /* first calls wait, second ones fail */
	for (int i = 0; i < WORKERS; i++)
		rig_close(r, &files[i]);
	for (size_t i = 0; i < r->ring->n_keys; i++)
		check_int(r->ring->keys[i]->state, RING_OFFERED);
	rig_destroy(r);
	ok("%d workers for %d keys: each key is taken once, and given back",
	   WORKERS, KEYS_N);
}

static void test_unlock(void)
{
	struct rig *r = with_offer();
	struct rig_file a = open_key(r, RECOVER, "k");

	check_int(flock_of(r, &a, UNLOCK), 0);
	check_int(flock_of(r, &a, EXCLUSIVE), 0);
	check_int(flock_of(r, &a, UNLOCK), 0);
	check(is(r, RING_OFFERED), "given back");
	check_int(flock_of(r, &a, EXCLUSIVE), EWOULDBLOCK); /* its back-off */
	fake_get(r->ring, "k")->backoff_ms = 0;
	check_int(flock_of(r, &a, EXCLUSIVE), 0);
	check(is(r, RING_HELD), "taken again");
	rig_close(r, &a);
	rig_destroy(r);
	ok("unlocking gives the key back, and it can be taken again after the "
	   "back-off");
}

static void test_moved_on(void)
{
	struct rig *r = with_offer();
	struct rig_file a = open_key(r, RECOVER, "k");

	check_int(flock_of(r, &a, EXCLUSIVE), 0);
	check_int(rig_unlink(r, r->dirs[OWNED], "k"), 0);
	check_int(rig_create(r, r->dirs[KEYS], "k", O_WRONLY), 0);
	struct rig_file made = r->file;

	rig_close(r, &a);
	check(is(r, RING_HELD), "the next life is another's");
	rig_close(r, &made);

	fake_pass(r->ring, "k", RING_OFFERED, 0);
	a = open_key(r, RECOVER, "k");
	check_int(flock_of(r, &a, EXCLUSIVE), 0);
	fake_pass(r->ring, "k", RING_OFFERED, 0); /* our node was down */
	fake_pass(r->ring, "k", RING_HELD, 0);
	rig_close(r, &a);
	check(is(r, RING_HELD), "somebody else has taken it since");
	rig_destroy(r);
	ok("a key that was finished or has moved on is not given back");
}

/* ---- Signals ---- */

static void test_interrupted(void)
{
	struct rig *r = with_offer();
	struct rig_file a = open_key(r, RECOVER, "k");

	r->slow = true;
	check_int(flock_of(r, &a, EXCLUSIVE), RIG_WAITS);
	uint64_t first = r->unique;

	rig_interrupt(r, first);
	pass(r, ANSWER_MS);
	check_int(rig_error(r, first), ETIMEDOUT);
	check_int(flock_of(r, &a, EXCLUSIVE), RIG_WAITS);
	rig_turn(r);
	check_int(rig_error(r, r->unique), 0);
	pass(r, 2 * GRACE_MS);
	rig_turn(r);
	check(is(r, RING_HELD), "he is there");
	rig_close(r, &a);
	rig_turn(r);
	check(is(r, RING_OFFERED), "given back");
	rig_destroy(r);
	ok("a worker that repeats an interrupted flock gets its key");
}

static void test_gone(void)
{
	struct rig *r = with_offer();
	struct rig_file a = open_key(r, RECOVER, "k");

	r->slow = true;
	check_int(flock_of(r, &a, EXCLUSIVE), RIG_WAITS);
	rig_interrupt(r, r->unique);
	pass(r, ANSWER_MS);
	rig_turn(r);
	pass(r, GRACE_MS - 1);
	rig_turn(r);
	check(is(r, RING_HELD), "he may come back");
	pass(r, 1);
	rig_turn(r);
	check(is(r, RING_OFFERED), "he does not");
	rig_close(r, &a);

	a = open_key(r, RECOVER, "k");
	check_int(flock_of(r, &a, EXCLUSIVE), RIG_WAITS);
	rig_interrupt(r, r->unique); /* kill -9 */
	rig_close(r, &a);
	rig_turn(r);
	check(is(r, RING_OFFERED), "taken for nobody");
	check_int(fake_get(r->ring, "k")->attempts, 0);
	rig_destroy(r);
	ok("a key that was taken for a dead worker is offered again, without a "
	   "failure");
}

static void test_gone_in_second_attempt(void)
{
	struct rig *r = with_offer();
	struct rig_file a = open_key(r, RECOVER, "k");

	check_int(flock_of(r, &a, EXCLUSIVE), 0);
	check_int(rig_rename(r, r->dirs[OWNED], "k", r->dirs[RECOVER], "k"), 0);
	fake_get(r->ring, "k")->backoff_ms = 0;
	r->slow = true;
	check_int(flock_of(r, &a, EXCLUSIVE), RIG_WAITS);
	rig_interrupt(r, r->unique);
	pass(r, ANSWER_MS);
	rig_turn(r);
	check(is(r, RING_HELD), "the take was not carried out");
	pass(r, GRACE_MS);
	rig_turn(r);
	check(is(r, RING_OFFERED), "the key was not given back");
	check_int(fake_get(r->ring, "k")->attempts, 1);
	rig_close(r, &a);
	rig_destroy(r);
	ok("an interrupted flock is no failure, even if its file has had the "
	   "key before");
}

static void test_shared(void)
{
	struct rig *r = with_offer();
	struct rig_file a = open_key(r, RECOVER, "k");

	check_int(flock_of(r, &a, SHARED), 0);
	check(is(r, RING_OFFERED), "a reader takes nothing");
	check_int(flock_of(r, &a, EXCLUSIVE), 0);
	check(is(r, RING_HELD), "the conversion takes it");
	rig_close(r, &a);
	rig_destroy(r);
	ok("a shared lock takes a key only when it becomes exclusive");
}

/* ---- Refusals ---- */

static void test_refused(void)
{
	static const int errors[][2] = {
		{EROFS, ENOLCK},     {ENOSPC, ENOLCK},	  {EAGAIN, ENOLCK},
		{ETIMEDOUT, ENOLCK}, {ECANCELED, ENOLCK},
	};
	struct rig *r = with_offer();
	struct rig_file a = open_key(r, RECOVER, "k");

	for (size_t i = 0; i < sizeof(errors) / sizeof(errors[0]); i++) {
		r->ring->refuse = -errors[i][0];
		check_int(flock_of(r, &a, EXCLUSIVE), errors[i][1]);
	}
	r->ring->refuse = 0;
	r->uid = r->gid = 2000;
	check_int(flock_of(r, &a, EXCLUSIVE), EPERM);
	r->uid = r->gid = RIG_OWNER;
	check(is(r, RING_OFFERED), "untouched");
	r->slow = true;
	check_int(flock_of(r, &a, EXCLUSIVE), RIG_WAITS);
	tree_drain(r->tree);
	check_int(rig_error(r, r->unique), ENOLCK);
	rig_turn(r);
	rig_close(r, &a);
	rig_destroy(r);
	ok("a flock that is impossible now, or for this user, fails with the "
	   "reason");
}

static void test_give_repeated(void)
{
	struct rig *r = with_offer();
	struct rig_file a = open_key(r, RECOVER, "k");

	check_int(flock_of(r, &a, EXCLUSIVE), 0);
	r->ring->refuse = -EROFS;
	rig_close(r, &a);
	check(is(r, RING_HELD), "the ring is not to be had");
	r->ring->refuse = 0;
	pass(r, AGAIN_MS);
	check(is(r, RING_OFFERED), "given back");

	fake_get(r->ring, "k")->backoff_ms = 0;
	a = open_key(r, RECOVER, "k");
	check_int(flock_of(r, &a, EXCLUSIVE), 0);
	r->ring->refuse = -EROFS;
	check_int(flock_of(r, &a, UNLOCK), 0); /* it never fails, nor hangs */
	check_int(flock_of(r, &a, EXCLUSIVE), EWOULDBLOCK);
	r->ring->refuse = 0;
	pass(r, AGAIN_MS);
	check(is(r, RING_OFFERED), "given back, too");
	rig_close(r, &a);
	rig_destroy(r);
	ok("a key is given back as soon as the ring accepts that, and nobody "
	   "waits for it");
}

/* ---- Late workers ---- */

static void test_late(void)
{
	struct rig *r = with_offer();
	uint64_t dir = r->dirs[RECOVER];

	check_int(rig_lookup(r, dir, "gone"), ENOENT);
	check_int(rig_create(r, dir, "gone", O_RDONLY), ESTALE);
	check_int(rig_lookup(r, dir, "other"), ENOENT);
	r->pid++;
	check_int(rig_lookup(r, dir, "gone"), ENOENT);
	r->pid--;
	check_int(rig_lookup(r, dir, "gone"), 0);
	check_int(rig_open(r, r->entry.nodeid, O_RDONLY), 0);
	struct rig_file f = r->file;

	check_int(rig_getattr(r, f.ino), 0);
	check_int(flock_of(r, &f, EXCLUSIVE), EWOULDBLOCK);
	check_int(rig_pread(r, &f, 100, 0), ESTALE);
	rig_close(r, &f);
	check_int(rig_lookup(r, dir, "gone"), ENOENT);

	r->pid = 0; /* of another pid namespace */
	check_int(rig_create(r, dir, "gone", O_RDONLY), 0);
	f = r->file;
	check_int(flock_of(r, &f, EXCLUSIVE), EWOULDBLOCK);
	rig_close(r, &f);
	r->pid = RIG_TID;
	check_int(rig_create(r, dir, "gone", O_WRONLY), EPERM);
	check_int(rig_create(r, dir, "gone", O_RDONLY | O_EXCL), EPERM);
	check_int(rig_mknod(r, dir, "gone", S_IFREG | 0644), EPERM);
	check_int(r->ring->n_keys, 1);
	for (r->pid = 1; r->pid < 3000; r->pid++)
		check_int(rig_create(r, dir, "gone", O_RDONLY), ESTALE);
	rig_destroy(r);
	ok("a late worker gets a file without a name, and no key");
}

/* ---- Local locks ---- */

static void test_whose(void)
{
	struct rig *r = with_offer();

	fake_key(r->ring, "remote", RING_HELD, 1, "");
	fake_key(r->ring, "parked", RING_PARKED, RING_NONE, "");
	struct rig_file a = open_key(r, KEYS, "remote");
	struct rig_file b = open_key(r, PARKED, "parked");

	check_int(flock_of(r, &a, EXCLUSIVE), ENOLCK);
	check_int(flock_of(r, &b, SHARED), ENOLCK);
	rig_close(r, &a);
	rig_close(r, &b);
	rig_destroy(r);
	ok("a key can be locked only on the machine that has it");
}

static void test_place_is_kept(void)
{
	struct rig *r = rig_create_ready();

	fake_key(r->ring, "k", RING_HELD, 0, "");
	struct rig_file f[4];
	uint64_t asked[4];

	for (int i = 0; i < 4; i++)
		f[i] = open_key(r, OWNED, "k");
	check_int(flock_of(r, &f[0], EXCLUSIVE), 0);
	for (int i = 1; i < 4; i++) {
		check_int(flock_of(r, &f[i], EXCLUSIVE), RIG_WAITS);
		asked[i] = r->unique;
	}
	for (int i = 1; i < 3; i++) { /* both get a signal */
		rig_interrupt(r, asked[i]);
		check_int(rig_error(r, asked[i]), EINTR);
	}
	check_int(flock_of(r, &f[1], EXCLUSIVE), RIG_WAITS);
	asked[1] = r->unique;
	rig_close(r, &f[0]);
	check_int(rig_error(r, asked[1]), 0);
	check_int(flock_of(r, &f[1], UNLOCK), 0);
	check_int(rig_error(r, asked[3]), RIG_WAITS);
	check_int(flock_of(r, &f[2], EXCLUSIVE), 0); /* granted meanwhile */
	rig_interrupt(r, asked[3]);
	check_int(flock_of(r, &f[2], UNLOCK), 0);
	pass(r, GRACE_MS - 1);
	check_int(try_flock(r, &f[2], EXCLUSIVE), EWOULDBLOCK);
	pass(r, 1);
	check_int(try_flock(r, &f[2], EXCLUSIVE), 0);
	for (int i = 1; i < 4; i++)
		rig_close(r, &f[i]);
	rig_destroy(r);
	ok("a signal does not cost the place in the queue, for 100 ms");
}

/* More callers than are handled in one turn get a signal, and do not return. */
static void test_many_places(void)
{
	enum {
		N = 300
	};
	static struct rig_file f[N];
	struct rig *r = rig_create_ready();

	fake_key(r->ring, "k", RING_HELD, 0, "");
	for (int i = 0; i < N; i++) {
		f[i] = open_key(r, OWNED, "k");
		flock_of(r, &f[i], EXCLUSIVE);
		if (i > 0)
			rig_interrupt(r, r->unique);
	}
	r->boot_ms += GRACE_MS + 1;
	check_int(tree_flush(r->tree, r->boot_ms), 0); /* there is more to do */
	check_int(tree_flush(r->tree, r->boot_ms) > 0, 1);
	for (int i = 0; i < N; i++)
		rig_close(r, &f[i]);
	rig_destroy(r);
	ok("places that are given up at the same time do not wait for the next "
	   "event");
}

static void test_bound(void)
{
	enum {
		MOST = 4096
	};
	struct rig *r = rig_create_ready();

	fake_key(r->ring, "k", RING_HELD, 0, "");
	struct rig_file a = open_key(r, OWNED, "k"), b = open_key(r, KEYS, "k");

	check_int(flock_of(r, &a, EXCLUSIVE), 0);
	r->uid = r->gid = 2000;
	for (int i = 0; i < MOST; i++)
		check_int(flock_of(r, &b, SHARED), RIG_WAITS);
	uint64_t last = r->unique;

	check_int(flock_of(r, &b, SHARED), ENOLCK);
	r->uid = r->gid = RIG_OWNER;
	check_int(flock_of(r, &b, SHARED), RIG_WAITS);
	check_int(flock_of(r, &a, UNLOCK), 0);
	check_int(rig_error(r, last), RIG_WAITS); /* not all in one turn */
	for (int i = 0; i < 16; i++)
		pass(r, 0);
	check_int(rig_error(r, last), 0);
	rig_close(r, &a);
	rig_close(r, &b);
	rig_destroy(r);
	ok("%d calls of one user can wait at a time, and no turn answers all "
	   "of them",
	   MOST);
}

static void test_has_workers(void)
{
	struct rig *r = with_offer();
	struct rig_file a = open_key(r, RECOVER, "k");

	check(!tree_has_workers(r->tree), "only opened");
	check_int(flock_of(r, &a, SHARED), 0);
	check(!tree_has_workers(r->tree), "only reserved");
	check_int(flock_of(r, &a, EXCLUSIVE), 0);
	check(tree_has_workers(r->tree), "taken");
	check_int(flock_of(r, &a, UNLOCK), 0);
	check(!tree_has_workers(r->tree), "given back");
	rig_close(r, &a);
	fake_key(r->ring, "here", RING_HELD, 0, "");
	struct rig_file b = open_key(r, OWNED, "here");

	check(!tree_has_workers(r->tree), "only read");
	check_int(try_flock(r, &b, EXCLUSIVE), 0);
	check(tree_has_workers(r->tree), "locked in owned/");
	rig_close(r, &b);
	check(!tree_has_workers(r->tree), "closed");
	rig_destroy(r);
	ok("a worker is who has taken a key, or has locked one that is held "
	   "here");
}

static void count_record(void *n, const struct journal_record *)
{
	++*(int *)n;
}

/* Count the locks that a next daemon would find in j. */
static int n_recorded_locks(const struct journal *j)
{
	int n = 0;

	journal_replay(bytes_in_of(j->bytes.base, j->bytes.len), JOURNAL_LOCK,
		       count_record, &n);
	return n;
}

/* The ring does this when the lease runs out, or while a request may end the attempt. */
static void set_hidden(struct rig *r, bool is_hidden)
{
	struct ring_key *key = fake_get(r->ring, "k");
	unsigned before = fake_views(r->ring, key);

	key->hidden = is_hidden;
	fake_tell(r->ring,
		  (struct ring_change){.key = key,
				       .before = before,
				       .after = fake_views(r->ring, key)});
}

static void test_recorded_lock(void)
{
	struct rig *r = with_offer();
	struct rig_file a = open_key(r, RECOVER, "k");
	struct journal j = {.fd = -1};

	r->tree->journal = &j;
	check_int(flock_of(r, &a, EXCLUSIVE), 0);
	check_int(n_recorded_locks(&j), 1);
	set_hidden(r, true);
	check_int(n_recorded_locks(&j), 0);
	kept_locks_write_journal(r->tree);
	check_int(n_recorded_locks(&j), 0);
	set_hidden(r, false);
	check_int(n_recorded_locks(&j), 1);
	r->slow = true; /* so the key stays in owned/ */
	rig_close(r, &a);
	check_int(n_recorded_locks(&j), 0);
	check(!kept_locks_exist(r->tree), "a closed lock is still counted");
	rig_turn(r);
	rig_destroy(r);
	journal_finish(&j);
	ok("a lock is recorded for the next daemon only while it is open, and "
	   "owned/ lists its key");
}

int main(void)
{
	test_take();
	test_many();
	test_unlock();
	test_moved_on();
	test_interrupted();
	test_gone();
	test_gone_in_second_attempt();
	test_shared();
	test_has_workers();
	test_refused();
	test_give_repeated();
	test_late();
	test_whose();
	test_place_is_kept();
	test_many_places();
	test_bound();
	test_recorded_lock();
	return 0;
}
