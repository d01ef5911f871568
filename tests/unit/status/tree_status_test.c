/* SPDX-License-Identifier: MIT */
/* The texts of status/ while they change, the nodes of ctl, and how much memory
 * another user can make the daemon use. */
#include "fs/vfs/quota.h"
#include "tests/unit/vfs/tree_rig.h"

static void make_key(struct rig *r, int i)
{
	char name[16];

	snprintf(name, sizeof(name), "k%d", i);
	fake_key(r->ring, name, RING_HELD, 0, "");
}

static uint64_t size_of(struct rig *r, uint64_t ino)
{
	check_int(rig_getattr(r, ino), 0);
	return r->attr.size;
}

/* Open a file, let its text change, and check its size and text again. */
static void test_one_text(void)
{
	struct rig *r = rig_create_ready();

	for (int i = 0; i < 9; i++)
		make_key(r, i);
	uint64_t nine = rig_ino(r, STATUS, "keys"), number = r->attr.ino;

	check_int(rig_open(r, nine, O_RDONLY), 0);
	struct rig_file f = r->file;

	check(rig_ino(r, STATUS, "keys") == nine, "the same text, one node");
	make_key(r, 9);
	uint64_t ten = rig_ino(r, STATUS, "keys");

	check(ten != nine && r->attr.ino == number, "another node, one file");
	check_int(r->attr.size, 3);
	check_int(size_of(r, nine), 2);
	check_int(rig_pread(r, &f, 100, 0), 0);
	check(r->len == 2 && r->bytes[0] == '9', "as it was opened");
	check(rig_says(r, ten, "10\n"), "as it is now");
	rig_close(r, &f);
	/* Look it up, change it twice, and only then open it. */
	check_int(rig_open(r, nine, O_RDONLY), 0);
	f = r->file;
	uint64_t size = size_of(r, nine);

	for (int i = 10; i < 100; i++)
		make_key(r, i);
	check_int(rig_lookup(r, r->dirs[STATUS], "keys"), 0);
	check_int(size_of(r, nine), size);
	check_int(rig_pread(r, &f, 100, 0), 0);
	check_int(r->len, size);
	rig_close(r, &f);
	rig_destroy(r);
	ok("an open file of status/ has one size and one text");
}

static void test_times(void)
{
	struct rig *r = rig_create_ready();
	uint64_t before;

	make_key(r, 0);
	rig_ino(r, STATUS, "keys");
	before = r->attr.mtime * 1000000000 + r->attr.mtimensec;
	fake_pass(r->ring, "k0", RING_HELD, 1); /* the number is the same */
	rig_ino(r, STATUS, "keys");
	check(r->attr.mtime * 1000000000 + r->attr.mtimensec == before,
	      "it says the same");
	make_key(r, 1);
	rig_ino(r, STATUS, "keys");
	check(r->attr.mtime * 1000000000 + r->attr.mtimensec > before,
	      "it says something else");
	rig_destroy(r);
	ok("a file of status/ has the time of its last change");
}

static void test_ctl(void)
{
	struct rig *r = rig_create_ready();

	check_int(rig_lookup(r, FUSE_ROOT_ID, "ctl"), 0);
	uint64_t one = r->entry.nodeid, number = r->attr.ino;

	check_int(rig_lookup(r, FUSE_ROOT_ID, "ctl"), 0);
	check(r->entry.nodeid != one && r->attr.ino == number, "its own node");
	check_int(rig_getattr(r, one), 0);
	check_int(r->attr.ino, number);
	check_int(rig_open(r, one, O_RDWR), 0);
	check(r->file.open_flags & FOPEN_NONSEEKABLE, "a stream");
	struct rig_file f = r->file;

	rig_close(r, &f);
	check_int(rig_open(r, one, O_RDONLY), 0);
	check(!(r->file.open_flags & FOPEN_NONSEEKABLE), "a text");
	f = r->file;
	rig_close(r, &f);
	rig_destroy(r);
	ok("each look-up of ctl has a node of its own, and the same number");
}

static unsigned workers_when_open(struct rig *r, uint32_t uid, uint32_t flags)
{
	r->uid = uid;
	check_int(rig_opendir_with(r, r->dirs[RECOVER], flags), 0);
	unsigned n = r->tree->n_waiting;

	rig_release(r, &r->file, FUSE_RELEASEDIR);
	check_int(r->tree->n_waiting, 0);
	return n;
}

static void test_idle_stranger(void)
{
	struct rig *r = rig_create_ready();

	check_int(workers_when_open(r, RIG_OWNER, O_RDONLY), 1);
	check_int(workers_when_open(r, RIG_OWNER, O_RDONLY | O_DIRECTORY), 0);
	check_int(workers_when_open(r, 2000, O_RDONLY), 0);
	rig_destroy(r);
	ok("a stranger who has recover open is no worker, and gets no work "
	   "sent "
	   "here");
}

static void test_many_files(void)
{
	static struct rig_file files[QUOTA_FILES];
	struct rig *r = rig_create_ready();

	rig_become_member(r);
	for (int i = 0; i < QUOTA_FILES; i++) {
		make_key(r, 0); /* so that each has another text */
		check_int(rig_open(r, rig_ino(r, STATUS, "json"), O_RDONLY), 0);
		files[i] = r->file;
		fake_end(r->ring, "k0");
	}
	check_int(rig_open(r, rig_ino(r, STATUS, "json"), O_RDONLY), EMFILE);
	check_int(rig_opendir(r, r->dirs[KEYS]), EMFILE);
	check_int(rig_create(r, r->dirs[KEYS], "new", O_WRONLY), EMFILE);
	check_int(r->ring->n_keys, 0);
	r->uid = 3000;
	check_int(rig_cat(r, rig_ino(r, STATUS, "json")), 0);
	r->uid = 2000;
	for (int i = 0; i < QUOTA_FILES; i++)
		rig_close(r, &files[i]);
	check_int(rig_cat(r, rig_ino(r, STATUS, "json")), 0);
	rig_destroy(r);
	ok("another user can open 1024 files at a time, and affects nobody "
	   "else");
}

/* As from a user namespace. */
static void test_many_uids(void)
{
	static struct rig_file files[QUOTA_ALL_FILES];
	struct rig *r = rig_create_ready();
	uint64_t ino = rig_ino(r, STATUS, "state");

	for (unsigned i = 0; i < QUOTA_ALL_FILES; i++) {
		r->uid = 100000 + i / QUOTA_FILES;
		check_int(rig_open(r, ino, O_RDONLY), 0);
		files[i] = r->file;
	}
	r->uid++;
	check_int(rig_open(r, ino, O_RDONLY), EMFILE);
	r->uid = RIG_OWNER;
	check_int(rig_cat(r, ino), 0);
	for (unsigned i = 0; i < QUOTA_ALL_FILES; i++)
		rig_close(r, &files[i]);
	r->uid = 200000;
	check_int(rig_cat(r, ino), 0);
	rig_destroy(r);
	ok("a user with thousands of uids can neither block the owner nor fill "
	   "the memory");
}

static void test_many_bytes(void)
{
	static char names[100000];
	struct rig *r = rig_create_ready();
	struct rig_file files[20];
	size_t total = 0;
	int error = 0, n = 0;

	memset(names, 'x', sizeof(names));
	for (size_t i = 199; i < sizeof(names); i += 200)
		names[i] = '\n';
	rig_become_member(r);
	for (; error == 0; n++) {
		check_int(rig_open(r, r->dirs[CTL], O_RDWR), 0);
		files[n] = r->file;
		for (int i = 0; i < 100 && error == 0; i++) {
			error = rig_pwrite(r, &files[n], names, sizeof(names),
					   0);
			total += error == 0 ? sizeof(names) : 0;
		}
	}
	check_int(error, ENOSPC);
	check(total <= QUOTA_BYTES && total + sizeof(names) > QUOTA_BYTES,
	      "%zu bytes", total);
	while (n-- > 0)
		rig_close(r, &files[n]);
	rig_destroy(r);
	ok("the open batches of a member have a common limit in bytes");
}

/* Many writes that wait for the ring, each with a whole note. */
static void test_many_notes(void)
{
	static char note[RING_NOTE_MAX];
	struct rig *r = rig_create_ready();

	rig_become_member(r);
	check_int(rig_create(r, r->dirs[KEYS], "k", O_WRONLY), 0);
	struct rig_file f = r->file;

	r->slow = true;
	for (size_t i = 0; i < QUOTA_BYTES / sizeof(note); i++)
		check_int(rig_pwrite(r, &f, note, sizeof(note), 0), RIG_WAITS);
	check_int(rig_pwrite(r, &f, note, sizeof(note), 0), ENOSPC);
	rig_turn(r);
	check_int(rig_pwrite(r, &f, note, sizeof(note), 0), RIG_WAITS);
	r->slow = false;
	rig_turn(r);
	rig_close(r, &f);
	rig_destroy(r);
	ok("the waiting writes of a member are limited in bytes, too");
}

int main(void)
{
	test_one_text();
	test_times();
	test_ctl();
	test_many_files();
	test_many_uids();
	test_idle_stranger();
	test_many_bytes();
	test_many_notes();
	return 0;
}
