/* SPDX-License-Identifier: MIT */
/* All operations of the tree that wait for the ring, combined with everything
 * that can happen meanwhile: each refusal, an interrupt at any moment, a kernel
 * that no longer needs the answer, and the end of the mount. The rig checks
 * that each request is answered once. */
#include "fs/vfs/vfs.h"
#include "tests/unit/vfs/tree_rig.h"

/* ---- Operations that wait ---- */

struct act {
	const char *what;
	int (*run)(struct rig *r);
	/* Called first, to open a file. NULL: none is needed. */
	void (*open)(struct rig *r);
	int gone; /* the errno if the ring answers ENOENT for the operation */
	enum {
		PLAIN,
		OPENS, /* on success, r->file is open */
		BATCH  /* there is a text for each name, not an errno */
	} kind;
};

static struct rig_file file; /* opened by open() */

static void open_owned(struct rig *r)
{
	check_int(rig_open(r, rig_ino(r, OWNED, "held"), O_RDWR), 0);
	file = r->file;
}

static void open_made(struct rig *r)
{
	check_int(rig_create(r, r->dirs[KEYS], "made", O_RDWR), 0);
	file = r->file;
}

static void open_submitted(struct rig *r)
{
	check_int(rig_create(r, r->dirs[SUBMIT], "made", O_RDWR), 0);
	file = r->file;
}

static void open_lines(struct rig *r)
{
	check_int(rig_open(r, r->dirs[CTL], O_WRONLY), 0);
	file = r->file;
}

static void open_batch(struct rig *r)
{
	check_int(rig_open(r, r->dirs[CTL], O_RDWR), 0);
	file = r->file;
	check_int(rig_pwrite(r, &file, "claim\nnew\n", 10, 0), 0);
}

static void open_dir(struct rig *r)
{
	check_int(rig_opendir(r, r->dirs[STATUS]), 0);
	file = r->file;
}

static int claim(struct rig *r)
{
	return rig_create(r, r->dirs[KEYS], "new", O_WRONLY | O_EXCL);
}

static int claim_by_mknod(struct rig *r)
{
	return rig_mknod(r, r->dirs[KEYS], "new", S_IFREG | 0644);
}

static int submit(struct rig *r)
{
	return rig_create(r, r->dirs[SUBMIT], "new", O_WRONLY);
}

static int submit_by_mknod(struct rig *r)
{
	return rig_mknod(r, r->dirs[SUBMIT], "new", S_IFREG | 0644);
}

static int finish(struct rig *r)
{
	return rig_unlink(r, r->dirs[KEYS], "held");
}

static int finish_owned(struct rig *r)
{
	return rig_unlink(r, r->dirs[OWNED], "held");
}

static int finish_offered(struct rig *r)
{
	return rig_unlink(r, r->dirs[RECOVER], "offered");
}

static int let_go(struct rig *r)
{
	return rig_unlink(r, r->dirs[RELEASE], "releasing");
}

static int discard(struct rig *r)
{
	return rig_unlink(r, r->dirs[PARKED], "parked");
}

static int give(struct rig *r)
{
	return rig_rename(r, r->dirs[OWNED], "held", r->dirs[RECOVER], "held");
}

static int park(struct rig *r)
{
	return rig_rename(r, r->dirs[OWNED], "held", r->dirs[PARKED], "held");
}

static int take(struct rig *r)
{
	return rig_rename(r, r->dirs[RECOVER], "offered", r->dirs[OWNED],
			  "offered");
}

static int retry(struct rig *r)
{
	return rig_rename(r, r->dirs[PARKED], "parked", r->dirs[RECOVER],
			  "parked");
}

static int write_note(struct rig *r)
{
	return rig_pwrite(r, &file, "new note", 8, 0);
}

static int truncate_path(struct rig *r)
{
	return rig_resize(r, file.ino, 1, NULL);
}

static int truncate_file(struct rig *r)
{
	return rig_resize(r, file.ino, 1, &file);
}

static int say_lines(struct rig *r)
{
	return rig_pwrite(r, &file, "claim new\n", 10, 0);
}

static int read_answers(struct rig *r)
{
	return rig_pread(r, &file, 4096, 0);
}

static int sync_dir(struct rig *r)
{
	return rig_fsync(r, &file, FUSE_FSYNCDIR);
}

static const struct act acts[] = {
	{"claim", claim, NULL, ENOENT, OPENS},
	{"mknod in keys", claim_by_mknod, NULL, ENOENT, PLAIN},
	{"submit", submit, NULL, ENOENT, OPENS},
	{"mknod in submit", submit_by_mknod, NULL, ENOENT, PLAIN},
	{"rm in keys", finish, NULL, ENOENT, PLAIN},
	{"rm in owned", finish_owned, NULL, ENOENT, PLAIN},
	{"rm in recover", finish_offered, NULL, ENOENT, PLAIN},
	{"rm in release", let_go, NULL, ENOENT, PLAIN},
	{"rm in parked", discard, NULL, ENOENT, PLAIN},
	{"give back", give, NULL, ENOENT, PLAIN},
	{"park", park, NULL, ENOENT, PLAIN},
	{"take", take, NULL, ENOENT, PLAIN},
	{"retry", retry, NULL, ENOENT, PLAIN},
	{"write in owned", write_note, open_owned, ESTALE, PLAIN},
	{"write in keys", write_note, open_made, ESTALE, PLAIN},
	{"write in submit", write_note, open_submitted, ESTALE, PLAIN},
	{"truncate", truncate_path, open_owned, ENOENT, PLAIN},
	{"ftruncate", truncate_file, open_owned, ESTALE, PLAIN},
	{"sync status", sync_dir, open_dir, 0, PLAIN},
	{"a line of ctl", say_lines, open_lines, ENOENT, PLAIN},
	{"a batch of ctl", read_answers, open_batch, 0, BATCH},
};

enum {
	N_ACTS = sizeof(acts) / sizeof(acts[0])
};

/* ---- Preparations ---- */

static struct rig *prepared(const struct act *a)
{
	struct rig *r = rig_create_ready();

	fake_key(r->ring, "held", RING_HELD, 0, "note");
	fake_key(r->ring, "offered", RING_OFFERED, 0, "note");
	fake_key(r->ring, "releasing", RING_RELEASING, 0, "note");
	fake_key(r->ring, "parked", RING_PARKED, RING_NONE, "note");
	file.fh = 0;
	if (a->open != NULL)
		a->open(r);
	return r;
}

static void close_prepared(struct rig *r)
{
	if (file.fh != 0)
		rig_close(r, &file);
	file.fh = 0;
}

static void finished(struct rig *r, const struct act *a, int error)
{
	r->slow = false;
	r->ring->refuse = r->ring->refuse_op = 0;
	if (a->kind == OPENS && error == 0) {
		struct rig_file f = r->file;

		rig_close(r, &f);
	}
	close_prepared(r);
	check(r->tree->handles == NULL, "%s: a handle is left", a->what);
	rig_destroy(r);
}

static void expect(const struct act *a, const char *when, int got, int want)
{
	check(got == want, "%s, %s: %s, want %s", a->what, when,
	      got == RIG_WAITS ? "no answer" : strerror(got),
	      want == RIG_WAITS ? "no answer" : strerror(want));
}

/* Make the request, which must wait. Return its unique. */
static uint64_t ask(struct rig *r, const struct act *a)
{
	r->slow = true;
	expect(a, "as the ring waits", a->run(r), RIG_WAITS);
	return r->unique;
}

/* ---- Answers ---- */

static void test_success(void)
{
	for (size_t i = 0; i < N_ACTS; i++) {
		struct rig *r = prepared(&acts[i]);
		uint64_t unique = ask(r, &acts[i]);

		rig_turn(r);
		expect(&acts[i], "then", rig_error(r, unique), 0);
		finished(r, &acts[i], 0);
	}
	ok("%d operations wait for the ring, and then succeed", N_ACTS);
}

/* Errors of a whole request, and the errno that the caller gets. */
static void test_refused_whole(void)
{
	static const int errors[][2] = {
		{EROFS, EROFS},		{EAGAIN, EAGAIN},
		{ENOSPC, ENOSPC},	{ETIMEDOUT, ETIMEDOUT},
		{ECANCELED, ETIMEDOUT}, {EINTR, ETIMEDOUT},
	};

	for (size_t i = 0; i < N_ACTS; i++) {
		for (size_t e = 0; e < sizeof(errors) / sizeof(errors[0]);
		     e++) {
			struct rig *r = prepared(&acts[i]);
			size_t before = r->ring->n_keys;

			r->ring->refuse = -errors[e][0];
			int error = acts[i].run(r);

			expect(&acts[i], "refused", error, errors[e][1]);
			check_int(r->ring->n_keys, before);
			finished(r, &acts[i], error);
		}
	}
	ok("each refusal of a whole request has its errno");
}

static void test_refused_op(void)
{
	static const int errors[] = {EEXIST, EREMOTE, ENOENT, ENOSPC};

	for (size_t i = 0; i < N_ACTS; i++) {
		for (size_t e = 0; e < sizeof(errors) / sizeof(errors[0]);
		     e++) {
			const struct act *a = &acts[i];
			struct rig *r = prepared(a);
			int want = errors[e] == ENOENT ? a->gone : errors[e];

			r->ring->refuse_op = -errors[e];
			int error = a->run(r);

			expect(a, "refused", error,
			       a->kind == BATCH ? 0 : want);
			check(a->kind != BATCH ||
				      strstr((char *)r->bytes, " new\n"),
			      "%s", r->bytes);
			finished(r, a, error);
		}
	}
	ok("each refusal of an operation has its errno, ESTALE for open files");
}

/* ---- Interrupts ---- */

enum {
	GRACE_MS = 45
};

static void pass(struct rig *r, uint64_t ms)
{
	r->boot_ms += ms;
	tree_flush(r->tree, r->boot_ms);
}

/* Return the errno with which a signal may end the wait of a. */
static int error_of_signal(const struct act *a)
{
	bool is_repeatable = a->run == claim || a->run == claim_by_mknod ||
			     a->run == submit || a->run == submit_by_mknod ||
			     a->run == sync_dir;

	return is_repeatable ? EINTR : ETIMEDOUT;
}

/* Send a fatal signal; the ring does not answer in time. */
static void interrupt(struct rig *r, const struct act *a, uint64_t unique)
{
	rig_interrupt(r, unique);
	pass(r, GRACE_MS - 1);
	expect(a, "just interrupted", rig_error(r, unique), RIG_WAITS);
	rig_interrupt(r, unique); /* another one gives no more time */
	check_int(tree_flush(r->tree, r->boot_ms), 1);
	pass(r, 1);
	expect(a, "interrupted", rig_error(r, unique), error_of_signal(a));
}

static void interrupt_waiting(const struct act *a, bool done, bool close)
{
	struct rig *r = prepared(a);
	uint64_t unique = ask(r, a);

	interrupt(r, a, unique);
	rig_interrupt(r, unique); /* without effect */
	if (close)
		close_prepared(r);
	r->ring->done = done;
	rig_turn(r);
	done |= a->kind == BATCH && !close; /* it waits for the next read */
	check(done || !fake_get(r->ring, "new"), "%s", a->what);
	finished(r, a, EINTR);
}

static void test_interrupted(void)
{
	for (size_t i = 0; i < N_ACTS; i++) {
		interrupt_waiting(&acts[i], false, false);
		interrupt_waiting(&acts[i], true, false);
		interrupt_waiting(&acts[i], false, true);
		interrupt_waiting(&acts[i], true, true);
	}
	ok("a fatal signal soon ends the wait, whatever the ring does then");
}

static int proc_result;

static int has_fatal_signal(pid_t tid)
{
	(void)tid;
	return proc_result;
}

/* /proc shows `first` for almost a second after the signal, and `then` afterwards. */
static void interrupt_change(const struct act *a, int first, int then,
			     int error)
{
	struct rig *r = prepared(a);
	uint64_t unique = ask(r, a);

	r->tree->has_fatal_signal = has_fatal_signal;
	proc_result = first;
	rig_interrupt(r, unique);
	for (int i = 0; i < 1000 / GRACE_MS; i++)
		pass(r, GRACE_MS);
	expect(a, "at first", rig_error(r, unique), RIG_WAITS);
	proc_result = then;
	pass(r, GRACE_MS);
	rig_turn(r);
	expect(a, "then", rig_error(r, unique), error);
	finished(r, a, error);
}

static void test_handled_signal(void)
{
	for (const struct act *a = acts; a < acts + N_ACTS; a++) {
		int error = error_of_signal(a);

		interrupt_change(a, 0, 0, error == EINTR ? EINTR : 0);
		interrupt_change(a, 0, 1, error);
		interrupt_change(a, -ESRCH, -ESRCH, error);
	}
	ok("after a signal, a call waits for its result, unless it is safe to "
	   "repeat, or its caller is killed or not shown in /proc");
}

static void test_interrupted_and_answered(void)
{
	for (size_t i = 0; i < N_ACTS; i++) {
		struct rig *r = prepared(&acts[i]);
		uint64_t unique = ask(r, &acts[i]);

		rig_interrupt(r, unique);
		pass(r, GRACE_MS - 1);
		rig_turn(r);
		expect(&acts[i], "answered in time", rig_error(r, unique), 0);
		pass(r, 1);
		finished(r, &acts[i], 0);
	}
	ok("an interrupted caller still gets its result if that arrives soon");
}

static void test_interrupted_early_or_late(void)
{
	for (size_t i = 0; i < N_ACTS; i++) {
		const struct act *a = &acts[i];
		struct rig *r = prepared(a);

		r->slow = true;
		rig_interrupt(r, 2 * (r->n_asked + 1));
		expect(a, "interrupted before", a->run(r), RIG_WAITS);
		pass(r, GRACE_MS);
		expect(a, "then", rig_error(r, r->unique), error_of_signal(a));
		rig_turn(r);
		finished(r, a, EINTR);

		r = prepared(a);
		int error = a->run(r);

		expect(a, "not interrupted yet", error, 0);
		rig_interrupt(r, r->unique);
		rig_turn(r);
		finished(r, a, error);
	}
	ok("a signal before the request also ends it; one after it has no "
	   "effect");
}

/* Many callers wait at the same time. Every second one is interrupted, and the
 * ring answers one by one. */
static void test_all_at_once(void)
{
	uint64_t uniques[16];
	struct rig *r = rig_create_ready();
	char name[8];

	r->slow = true;
	for (int i = 0; i < 16; i++) {
		snprintf(name, sizeof(name), "k%d", i);
		check_int(rig_mknod(r, r->dirs[KEYS], name, S_IFREG),
			  RIG_WAITS);
		uniques[i] = r->unique;
	}
	for (int i = 15; i >= 0; i -= 2)
		rig_interrupt(r, uniques[i]);
	pass(r, GRACE_MS);
	for (int i = 0; i < 16; i++) {
		check_int(rig_error(r, uniques[i]), i % 2 ? EINTR : RIG_WAITS);
		fake_answer(r->ring);
		check_int(rig_error(r, uniques[i]), i % 2 ? EINTR : 0);
	}
	check_int(r->ring->n_keys, 8);
	rig_destroy(r);
	ok("many requests wait at the same time, and each gets its own answer");
}

static void test_lines_interrupted(void)
{
	struct rig *r = rig_create_ready();

	check_int(rig_open(r, r->dirs[CTL], O_WRONLY), 0);
	struct rig_file f = r->file;

	r->slow = true;
	check_int(rig_pwrite(r, &f, "claim a\nclaim b\nclaim c\n", 24, 0),
		  RIG_WAITS);
	uint64_t unique = r->unique;

	rig_interrupt(r, unique);
	pass(r, GRACE_MS - 1);
	fake_turn(r->ring);
	check_int(rig_error(r, unique), RIG_WAITS);
	pass(r, 1); /* no extra time for the second line */
	check_int(rig_error(r, unique), ETIMEDOUT);
	/* The next write starts anew, although the ring has not answered
	 * yet. */
	check_int(rig_pwrite(r, &f, "claim d\n", 8, 0), RIG_WAITS);
	rig_turn(r);
	check_int(rig_error(r, r->unique), 0);
	check(fake_get(r->ring, "a") && !fake_get(r->ring, "b") &&
		      !fake_get(r->ring, "c") && fake_get(r->ring, "d"),
	      "the lines that were begun");
	rig_close(r, &f);
	rig_destroy(r);
	ok("a fatal signal between two lines of ctl drops the following ones");
}

/* ---- Ends caused by the kernel ---- */

static void test_forgetful(void)
{
	for (size_t i = 0; i < N_ACTS; i++) {
		const struct act *a = &acts[i];
		struct rig *r = prepared(a);
		uint64_t unique = ask(r, a);

		r->forgetful = true;
		rig_turn(r);
		expect(a, "unheard", rig_error(r, unique), 0);
		r->forgetful = false;
		finished(r, a, EINTR); /* nothing was opened */
	}
	struct rig *r = rig_create_ready();

	r->forgetful = true;
	check_int(rig_open(r, rig_ino(r, STATUS, "json"), O_RDONLY), 0);
	check_int(rig_opendir(r, r->dirs[KEYS]), 0);
	r->forgetful = false;
	check(r->tree->handles == NULL, "a handle is left");
	rig_destroy(r);
	ok("an answer that the kernel refuses leaves nothing open");
}

static void test_drain(void)
{
	for (size_t i = 0; i < N_ACTS; i++) {
		const struct act *a = &acts[i];
		struct rig *r = prepared(a);
		uint64_t unique = ask(r, a);

		tree_drain(r->tree);
		expect(a, "drained", rig_error(r, unique), ETIMEDOUT);
		rig_interrupt(r, unique);
		rig_turn(r);
		finished(r, a, ETIMEDOUT);

		r = prepared(a);
		tree_drain(r->tree);
		int error = a->run(r);

		expect(a, "when drained", error,
		       a->kind == BATCH ? ETIMEDOUT : EROFS);
		check_int(rig_getattr(r, r->dirs[KEYS]), 0);
		finished(r, a, error);
	}
	ok("at the end of the mount, waiting requests are in doubt and new "
	   "ones are refused");
}

/* After an abort there are no releases: open files end with the tree. */
static void test_abort(void)
{
	for (size_t i = 0; i < N_ACTS; i++) {
		struct rig *r = prepared(&acts[i]);

		check_int(acts[i].run(r), 0);
		check_int(rig_opendir(r, r->dirs[KEYS]), 0);
		check_int(rig_readdir(r, &r->file, 4096, 0), 0);
		rig_destroy(r);
	}
	ok("files that are never closed end with the tree");
}

int main(void)
{
	test_success();
	test_refused_whole();
	test_refused_op();
	test_interrupted();
	test_handled_signal();
	test_interrupted_and_answered();
	test_interrupted_early_or_late();
	test_all_at_once();
	test_lines_interrupted();
	test_forgetful();
	test_drain();
	test_abort();
	return 0;
}
