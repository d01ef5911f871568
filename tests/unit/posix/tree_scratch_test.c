/* SPDX-License-Identifier: MIT */
/* Scratch files: files that are written beside a key and renamed over it, as by
 * rsync, sed -i and editors. */
#include <malloc.h>

#include "fs/vfs/vfs.h"
#include "tests/unit/vfs/tree_rig.h"

/* What a program does: write text into a new file. */
static int save(struct rig *r, enum rig_dir d, const char *name,
		const char *text)
{
	int error = rig_create(r, r->dirs[d], name, O_WRONLY | O_EXCL);
	struct rig_file f = r->file;

	if (error != 0)
		return error;
	error = rig_pwrite(r, &f, text, strlen(text), 0);
	rig_close(r, &f);
	return error;
}

static int move(struct rig *r, enum rig_dir from, const char *name,
		enum rig_dir to, const char *new_name)
{
	return rig_rename(r, r->dirs[from], name, r->dirs[to], new_name);
}

static void note_is(struct rig *r, const char *name, uint64_t life,
		    const char *text)
{
	const struct ring_key *key = fake_get(r->ring, name);

	check(key != NULL && key->note_len == strlen(text) &&
		      memcmp(key->note, text, key->note_len) == 0,
	      "%s says %s", name, text);
	check(life == 0 || key->id == life, "%s has the same life", name);
}

static void test_file(void)
{
	struct rig *r = rig_create_ready();

	for (int d = 0; d < ROOT; d++) {
		bool writable = d != ROUTE && d != STATUS && d != CTL;

		if (d == CTL)
			continue;
		check_int(save(r, d, ".x", "text"), writable ? 0 : EPERM);
		check(rig_has(r, d, ".x") == writable, "%s", rig_names[d]);
	}
	check_int(r->ring->n_submitted, 0);
	uint64_t ino = rig_ino(r, OWNED, ".x");

	check(ino != rig_ino(r, KEYS, ".x"), "two files");
	check(rig_says(r, ino, "text"), "it is read");
	check_int(rig_chmod(r, ino, S_IFREG | 0600), 0);
	check_int(r->attr.mode, S_IFREG | 0600);
	check_int(rig_touch(r, ino), 0);
	check_int(rig_resize(r, ino, 6, NULL), 0);
	check_int(rig_open(r, ino, O_RDWR), 0);
	struct rig_file f = r->file;

	f.flags |= O_APPEND;
	check_int(rig_pwrite(r, &f, "s", 1, 0), 0);
	check_int(rig_unlink(r, r->dirs[OWNED], ".x"), 0);
	check(!rig_has(r, OWNED, ".x"), "gone");
	check_int(rig_pread(r, &f, 100, 2), 0);
	check(r->len == 5 && memcmp(r->bytes, "xt\0\0s", 5) == 0, "open still");
	rig_close(r, &f);
	check_int(rig_getattr(r, ino), ESTALE);
	rig_destroy(r); /* with the remaining files */
	ok("names with a leading dot are files of this node, in writable "
	   "directories");
}

/* rsync, vim: .K.XXXX onto K. */
static void test_onto_key(void)
{
	struct rig *r = rig_create_ready();
	uint64_t life = fake_key(r->ring, "k", RING_HELD, 0, "old");

	check_int(save(r, OWNED, ".k.a", "new"), 0);
	check_int(move(r, OWNED, ".k.a", OWNED, ".k.b"), 0);
	check_int(move(r, OWNED, ".k.b", OWNED, "k"), 0);
	note_is(r, "k", life, "new");
	check(!rig_has(r, OWNED, ".k.a") && !rig_has(r, OWNED, ".k.b"), "gone");
	check_int(save(r, KEYS, ".k", "newer"), 0);
	check_int(move(r, KEYS, ".k", KEYS, "k"), EEXIST);
	check_int(move(r, KEYS, ".k", RECOVER, "k"), EPERM);
	check_int(move(r, KEYS, ".k", OWNED, "k"), 0);
	note_is(r, "k", life, "newer");
	check_int(save(r, KEYS, ".l", "l's"), 0);
	check_int(move(r, KEYS, ".l", KEYS, "l"), 0);
	note_is(r, "l", 0, "l's");
	check_int(save(r, SUBMIT, ".m", "m's"), 0);
	check_int(move(r, SUBMIT, ".m", SUBMIT, "m"), 0);
	check(rig_says(r, rig_ino(r, RECOVER, "m"), "m's"), "submitted");
	check_int(move(r, OWNED, "k", OWNED, ".k"), EPERM);
	rig_destroy(r);
	ok("a scratch file becomes the note of a key, or a new key with that "
	   "note");
}

static void test_no_key_in_owned(void)
{
	struct rig *r = rig_create_ready();
	uint64_t life = fake_key(r->ring, "k", RING_HELD, 0, "old");

	r->ring->status.is_shown = true;
	fake_key(r->ring, "other", RING_HELD, 0, "new");
	check_int(move(r, OWNED, "other", OWNED, "k"), EPERM);
	check_int(move(r, OWNED, "k", OWNED, "k~"), EPERM);
	check_int(move(r, OWNED, "gone", OWNED, "k"), ENOENT);
	check_int(save(r, OWNED, ".new", "new"), 0);
	check_int(move(r, OWNED, ".new", OWNED, "new"), EPERM);
	check_int(r->ring->n_keys, 2);
	rig_become_member(r);
	check_int(save(r, OWNED, ".his", "lie"), 0);
	check_int(move(r, OWNED, ".his", OWNED, "k"), EPERM);
	r->uid = RIG_OWNER;
	note_is(r, "k", life, "old");
	rig_destroy(r);
	ok("a rename in owned/ neither makes nor finishes a key");
}

/* The note arrives too late, or not at all: the source must still exist. */
static void test_refused(void)
{
	struct rig *r = rig_create_ready();

	fake_key(r->ring, "k", RING_HELD, 0, "old");
	check_int(save(r, OWNED, ".k", "new"), 0);
	r->ring->refuse = -EROFS;
	check_int(move(r, OWNED, ".k", OWNED, "k"), EROFS);
	r->ring->refuse = 0;
	r->slow = true;
	check_int(move(r, OWNED, ".k", OWNED, "k"), RIG_WAITS);
	uint64_t unique = r->unique;

	fake_end(r->ring, "k");
	rig_turn(r);
	check_int(rig_error(r, unique), ENOENT);
	r->slow = false;
	check(rig_has(r, OWNED, ".k"), "it stays");
	rig_destroy(r);
	ok("a rename that fails loses nothing");
}

static void test_room(void)
{
	static char bytes[65536];
	struct rig *r = rig_create_ready();
	char name[16];
	int n = 0, error = 0;

	for (; error == 0; n++) {
		snprintf(name, sizeof(name), ".%d", n);
		error = rig_mknod(r, r->dirs[KEYS], name, S_IFREG | 0600);
	}
	check_int(error, ENOSPC);
	check_int(n, 2049);
	rig_become_member(r);
	check_int(rig_create(r, r->dirs[KEYS], ".his", O_WRONLY), 0);
	struct rig_file f = r->file;
	uint64_t at = 0;

	while ((error = rig_pwrite(r, &f, bytes, sizeof(bytes), at)) == 0)
		at += sizeof(bytes);
	check_int(error, ENOSPC);
	check_int(at, 8 << 20);
	check_int(rig_pwrite(r, &f, "x", 1, INT64_MAX), ENOSPC);
	check_int(rig_pwrite(r, &f, "x", 1, UINT64_MAX), EFBIG);
	rig_close(r, &f);
	check_int(move(r, KEYS, ".his", KEYS, "his"), EFBIG);
	rig_destroy(r);
	ok("a user can have 2048 scratch files with 8 MiB");
}

static size_t memory(void)
{
	struct mallinfo2 m = mallinfo2();

	return m.uordblks + m.hblkhd;
}

static void test_shrunk(void)
{
	struct rig *r = rig_create_ready();
	size_t before = memory();
	char name[16];

	for (int i = 0; i < 8; i++) {
		snprintf(name, sizeof(name), ".%d", i);
		check_int(save(r, KEYS, name, "text"), 0);
		uint64_t ino = rig_ino(r, KEYS, name);

		check_int(rig_resize(r, ino, 7 << 20, NULL), 0);
		check_int(rig_resize(r, ino, i, NULL), 0);
	}
	check(memory() < before + (1 << 20), "%zu bytes", memory() - before);
	rig_destroy(r);
	ok("a scratch file that was truncated takes no more memory than its "
	   "size");
}

/* A refused write ends the submission. */
static void test_torn_submission(void)
{
	static char bytes[70000];
	struct rig *r = rig_create_ready();

	check_int(rig_create(r, r->dirs[SUBMIT], "big", O_WRONLY), 0);
	struct rig_file f = r->file;

	check_int(rig_pwrite(r, &f, bytes, 65536, 0), 0);
	check_int(rig_pwrite(r, &f, bytes, 4464, 65536), EFBIG);
	rig_close(r, &f);
	check_int(r->ring->n_keys, 0);
	check_int(rig_create(r, r->dirs[SUBMIT], "big", O_WRONLY), 0);
	f = r->file;
	check_int(rig_pwrite(r, &f, bytes, 70000, 0), EFBIG);
	check_int(rig_pwrite(r, &f, "short", 5, 0), EFBIG);
	rig_close(r, &f);
	check_int(r->ring->n_keys, 0);
	rig_destroy(r);
	ok("a submission of which a write was refused is not offered");
}

/* Heartbeats of a worker. */
static void test_touch(void)
{
	struct rig *r = rig_create_ready();

	fake_key(r->ring, "k", RING_HELD, 0, "note");
	uint64_t keys = rig_ino(r, KEYS, "k"), before = r->attr.mtime;

	rig_turn(r);
	fake_turn(r->ring);
	check_int(rig_touch(r, rig_ino(r, OWNED, "k")), 0);
	check_int(rig_getattr(r, keys), 0);
	check(r->attr.mtime > before, "for everybody");
	note_is(r, "k", 0, "note");
	size_t n = r->ring->n_submitted;

	check_int(rig_create(r, r->dirs[KEYS], "new", O_WRONLY), 0);
	struct rig_file f = r->file;

	check_int(rig_touch(r, rig_ino(r, OWNED, "new")), 0);
	check_int(r->ring->n_submitted, n + 1);
	rig_close(r, &f);
	rig_destroy(r);
	ok("touch in owned/ sets the time of the note");
}

int main(void)
{
	test_file();
	test_onto_key();
	test_no_key_in_owned();
	test_refused();
	test_room();
	test_shrunk();
	test_torn_submission();
	test_touch();
	return 0;
}
