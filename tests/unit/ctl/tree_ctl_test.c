/* SPDX-License-Identifier: MIT */
/* ctl without a mount: batches that are cut into parts, and what happens to the
 * rest if one part is refused, interrupted or drained; verbs that name a
 * token. */
#include "fs/vfs/vfs.h"
#include "gossip/base/load.h"
#include "gossip/base/util.h"
#include "tests/unit/vfs/tree_rig.h"

enum {
	N_CUT = 3 * RING_OPS_MAX + 1 /* enough operations for four parts */
};

/* These replace the real load of the machine. */
static long n_waiting_threads;
static uint64_t loop_cpu_us;

long load_count_waiting(void)
{
	return n_waiting_threads;
}

struct load_sample load_measure(void)
{
	return (struct load_sample){.now_us = boot_us(),
				    .cpu_us = loop_cpu_us,
				    .is_overloaded = n_waiting_threads > 0};
}

static struct rig_file open_ctl(struct rig *r, uint32_t flags)
{
	check_int(rig_open(r, r->dirs[CTL], flags), 0);
	return r->file;
}

static int ctl_write(struct rig *r, const struct rig_file *f, const char *s)
{
	return rig_pwrite(r, f, s, strlen(s), 0);
}

/* ---- A batch of four parts ---- */

/* Write name number i of the batch. Each part begins with a claim of
 * "key<part>"; its other names do not exist and are to be finished. */
static void put_name(struct text *x, size_t i)
{
	if (i % RING_OPS_MAX == 0)
		text_printf(x, "key%zu", i / RING_OPS_MAX);
	else
		text_printf(x, "none%zu", i);
}

static void write_batch(struct rig *r, const struct rig_file *f)
{
	struct text x = {0};
	size_t piece = 60000;

	for (size_t i = 0; i < N_CUT; i++) {
		text_puts(&x, i % RING_OPS_MAX == 0 ? "claim " : "finish ");
		put_name(&x, i);
		text_puts(&x, "\n");
	}
	for (size_t at = 0; at < x.len; at += piece)
		check_int(rig_pwrite(r, f, x.base + at,
				     x.len - at < piece ? x.len - at : piece,
				     at),
			  0);
	text_finish(&x);
}

/* Write the batch, and begin to read: this waits for the ring. */
static struct rig_file begin(struct rig *r)
{
	struct rig_file f = open_ctl(r, O_RDWR);

	write_batch(r, &f);
	r->slow = true;
	check_int(rig_pread(r, &f, 65536, 0), RIG_WAITS);
	return f;
}

static bool is_there(const struct rig *r, int part)
{
	char name[8];

	snprintf(name, sizeof(name), "key%d", part);
	return fake_get(r->ring, name) != NULL;
}

/* Compare the answers, from the last reply and further reads. words has the
 * answers to the claim and to the others, for each part. */
static void answers_are(struct rig *r, const struct rig_file *f,
			const char *const words[4][2])
{
	struct text got = {0}, want = {0};

	r->slow = false;
	while (r->len > 0) {
		text_add(&got, (const char *)r->bytes, r->len);
		check_int(rig_pread(r, f, 65536, 0), 0);
	}
	for (size_t i = 0; i < N_CUT; i++) {
		text_puts(&want, words[i / RING_OPS_MAX][i % RING_OPS_MAX > 0]);
		text_puts(&want, " ");
		put_name(&want, i);
		text_puts(&want, "\n");
	}
	check_int(got.len, want.len);
	check(memcmp(got.base, want.base, got.len) == 0, "the answers");
	text_finish(&got);
	text_finish(&want);
}

static void test_parts(void)
{
	struct rig *r = rig_create_ready();
	size_t before = r->ring->n_submitted;
	struct rig_file f = begin(r);
	uint64_t unique = r->unique;

	check_int(r->ring->n_submitted, before + 1); /* one at a time */
	fake_answer(r->ring);
	check_int(r->ring->n_submitted, before + 2);
	check(is_there(r, 0) && !is_there(r, 1), "one part");
	fake_answer(r->ring);
	check_int(r->ring->n_submitted, before + 3);
	fake_answer(r->ring);
	check_int(r->ring->n_submitted, before + 4);
	check_int(rig_error(r, unique), RIG_WAITS);
	fake_answer(r->ring);
	check_int(rig_error(r, unique), 0);
	answers_are(r, &f,
		    (const char *const[4][2]){{"ok", "ENOENT"},
					      {"ok", "ENOENT"},
					      {"ok", "ENOENT"},
					      {"ok", "ENOENT"}});
	rig_close(r, &f);
	rig_destroy(r);
	ok("a large batch is sent in parts, and answered as a whole, in order");
}

/* Begin a batch on an overloaded machine. It pauses after its second part. */
static struct rig_file begin_throttled(struct rig *r)
{
	struct rig_file f = begin(r);

	fake_answer(r->ring);
	size_t before = r->ring->n_submitted;

	n_waiting_threads = 1;
	loop_cpu_us += 1000;
	fake_answer(r->ring);
	check_int(tree_flush(r->tree, r->boot_ms), 1);
	check_int(r->ring->n_submitted, before);
	return f;
}

static void test_throttled(void)
{
	struct rig *r = rig_create_ready();
	struct rig_file other = open_ctl(r, O_WRONLY);
	struct rig_file f = begin_throttled(r);
	uint64_t unique = r->unique;

	r->slow = false;
	check_int(ctl_write(r, &other, "claim other\n"), 0);
	check_int(rig_error(r, unique), RIG_WAITS);
	r->boot_ms += 3;
	tree_flush(r->tree, r->boot_ms);
	rig_turn(r);
	check_int(rig_error(r, unique), 0);
	check(is_there(r, 3), "the last part");
	n_waiting_threads = 0;
	rig_close(r, &other);
	rig_close(r, &f);
	rig_destroy(r);
	ok("a throttled batch lets a small one pass, and then resumes");
}

static void test_throttled_drained(void)
{
	struct rig *r = rig_create_ready();

	begin_throttled(r);
	tree_drain(r->tree);
	check_int(rig_error(r, r->unique), ETIMEDOUT);
	n_waiting_threads = 0;
	tree_flush(r->tree, r->boot_ms);
	rig_turn(r);
	check(is_there(r, 1) && !is_there(r, 2), "the rest is not sent");
	rig_destroy(r);
	ok("a shutdown ends a throttled batch");
}

/* Count the commits of a batch that claims n names. */
static size_t n_commits(size_t n)
{
	struct rig *r = rig_create_ready();
	struct rig_file f = open_ctl(r, O_RDWR);
	size_t before = r->ring->n_submitted;
	struct text x = {0};

	text_puts(&x, "claim\n");
	for (size_t i = 0; i < n; i++)
		text_puts(&x, "k\n");
	check_int(rig_pwrite(r, &f, x.base, x.len, 0), 0);
	check_int(rig_pread(r, &f, 65536, 0), 0);
	size_t commits = r->ring->n_submitted - before;

	text_finish(&x);
	rig_close(r, &f);
	rig_destroy(r);
	return commits;
}

static void test_slices(void)
{
	check_int(n_commits(4096), 1);
	check_int(n_commits(4097), 5);
	ok("holes 31: a batch is one commit, or goes in slices of 1024");
}

/* Batches of short names take far more memory than their text. */
static void test_many_batches(void)
{
	static char text[60000] = "claim";
	static struct rig_file files[100];
	struct rig *r = rig_create_ready();
	int error = RIG_WAITS;
	size_t n = 0;

	for (size_t i = 5; i < sizeof(text); i += 2)
		memcpy(text + i, i + 1 < sizeof(text) ? "\na" : "\n",
		       i + 1 < sizeof(text) ? 2 : 1);
	rig_become_member(r);
	r->slow = true;
	while (error == RIG_WAITS && n < 100) {
		files[n] = open_ctl(r, O_RDWR);
		check_int(rig_pwrite(r, &files[n], text, sizeof(text), 0), 0);
		error = rig_pread(r, &files[n++], 65536, 0);
	}
	check_int(error, ENOSPC);
	while (fake_answer(r->ring))
		continue;
	while (n > 0)
		rig_close(r, &files[--n]);
	rig_destroy(r);
	ok("what a user's batches take is bounded, however short the names");
}

/* The answers to a batch are kept until the next one begins, and no longer. */
static void test_old_answers(void)
{
	struct rig *r = rig_create_ready();

	rig_become_member(r);
	struct rig_file f = open_ctl(r, O_RDWR);
	const struct text *x = &handle_find(r->tree, f.fh)->text;

	check_int(ctl_write(r, &f, "finish\na\nb\n"), 0);
	check_int(rig_pread(r, &f, 1, 0), 0);
	check(x->cap > 0 && x->len <= r->tree->n_quota_bytes, "counted");
	check_int(ctl_write(r, &f, "claim c\n"), 0);
	check_int(x->cap, 0);
	check_int(rig_pread(r, &f, 4096, 0), 0);
	check(strcmp((const char *)r->bytes, "ok c\n") == 0, "%s", r->bytes);
	rig_close(r, &f);

	f = open_ctl(r, O_WRONLY);
	r->slow = true;
	check_int(ctl_write(r, &f, "claim d\nclaim e\n"), RIG_WAITS);
	check_int(r->tree->n_quota_bytes, 16);
	r->slow = false;
	rig_turn(r);
	rig_close(r, &f);
	rig_destroy(r);
	ok("what ctl keeps for a user is counted");
}

static void test_turns(void)
{
	struct rig *r = rig_create_ready();
	size_t before = r->ring->n_submitted;
	struct rig_file f[4];
	uint64_t unique[4];

	for (int i = 0; i < 4; i++) {
		if (i == 3)
			rig_become_member(r);
		f[i] = begin(r);
		unique[i] = r->unique;
	}
	check_int(r->ring->n_submitted,
		  before + 3); /* at most two of each user */
	for (int i = 0; i < 3; i++)
		fake_answer(r->ring);
	check_int(r->ring->n_submitted, before + 6);
	for (int i = 0; i < 9; i++)
		fake_answer(r->ring);
	check_int(rig_error(r, unique[0]), RIG_WAITS);
	check_int(rig_error(r, unique[1]), RIG_WAITS);
	check_int(rig_error(r, unique[3]), 0);
	rig_interrupt(r, unique[2]); /* between its turns */
	r->boot_ms += 45;
	tree_flush(r->tree, r->boot_ms);
	check_int(rig_error(r, unique[2]), EINTR);
	rig_turn(r);
	check_int(rig_error(r, unique[0]), 0);
	r->slow = false;
	for (int i = 0; i < 4; i++)
		rig_close(r, &f[i]);
	rig_destroy(r);
	ok("the batches of one user take turns, so that others do not wait for "
	   "all of them");
}

static void test_part_refused(void)
{
	static const int refusals[] = {-EROFS, -ETIMEDOUT, -ENOSPC};
	static const char *const words[] = {"EROFS", "ETIMEDOUT", "ENOSPC"};
	static const char *const rests[] = {"EROFS", "EAGAIN", "ENOSPC"};

	for (int i = 0; i < 3; i++) {
		struct rig *r = rig_create_ready();
		struct rig_file f = begin(r);
		uint64_t unique = r->unique;
		const char *word = words[i], *rest = rests[i];

		fake_answer(r->ring);
		r->ring->refuse = refusals[i];
		fake_answer(r->ring);
		r->ring->refuse = 0;
		rig_turn(r);
		check_int(rig_error(r, unique), 0);
		answers_are(r, &f,
			    (const char *const[4][2]){{"ok", "ENOENT"},
						      {word, word},
						      {rest, rest},
						      {rest, rest}});
		check(is_there(r, 0) && r->ring->n_keys == 1,
		      "only the first part is carried out");
		rig_close(r, &f);
		rig_destroy(r);
	}
	ok("if a part is refused, each of its names has the error, and the "
	   "later parts are not sent");
}

static void test_all_refused(void)
{
	struct rig *r = rig_create_ready();
	struct rig_file f = begin(r);
	uint64_t unique = r->unique;

	r->ring->refuse = -EROFS;
	rig_turn(r);
	check_int(rig_error(r, unique), EROFS);
	r->slow = false;
	rig_close(r, &f);
	f = begin(r);
	unique = r->unique;
	r->ring->refuse = -ETIMEDOUT;
	fake_answer(r->ring);
	r->ring->refuse = 0;
	rig_turn(r);
	check_int(rig_error(r, unique), ETIMEDOUT);
	r->slow = false;
	rig_close(r, &f);
	check_int(r->ring->n_keys, 0);
	rig_destroy(r);
	ok("a read fails if no part was done, with ETIMEDOUT if one may have "
	   "been");
}

static void test_interrupted(void)
{
	struct rig *r = rig_create_ready();
	size_t before = r->ring->n_submitted;
	struct rig_file f = begin(r);
	uint64_t unique = r->unique;

	fake_answer(r->ring);
	rig_interrupt(r, unique);
	r->boot_ms += 45; /* the ring might answer in time */
	tree_flush(r->tree, r->boot_ms);
	check_int(rig_error(r, unique), EINTR);
	rig_close(r, &f); /* before the ring has answered */
	rig_turn(r);
	check_int(r->ring->n_submitted, before + 2);
	check(is_there(r, 0) && !is_there(r, 1) && !is_there(r, 2) &&
		      !is_there(r, 3),
	      "what was done stays, the rest is not done");
	rig_destroy(r);
	ok("after a signal during a batch, the answered parts remain done");
}

/* Begin a batch, and interrupt its read while a part is under way. */
static struct rig_file begin_paused(struct rig *r)
{
	struct rig_file f = begin(r);
	uint64_t unique = r->unique;

	rig_interrupt(r, unique);
	r->boot_ms += HELD_GRACE_MS;
	tree_flush(r->tree, r->boot_ms);
	check_int(rig_error(r, unique), EINTR);
	return f;
}

static void test_continued(void)
{
	for (int n_answered = 0; n_answered <= 1; n_answered++) {
		struct rig *r = rig_create_ready();
		struct rig_file f = begin_paused(r);

		for (int i = 0; i < n_answered; i++)
			fake_answer(r->ring);
		check_int(r->tree->dirs[TREE_CTL]->is_busy(r->tree),
			  n_answered < 1);
		check_int(rig_pread(r, &f, 65536, 0), RIG_WAITS);
		rig_turn(r);
		answers_are(r, &f,
			    (const char *const[4][2]){{"ok", "ENOENT"},
						      {"ok", "ENOENT"},
						      {"ok", "ENOENT"},
						      {"ok", "ENOENT"}});
		rig_close(r, &f);
		rig_destroy(r);
	}
	ok("the next read continues an interrupted batch");
}

static void test_refused_while_paused(void)
{
	struct rig *r = rig_create_ready();
	struct rig_file f = begin_paused(r);

	r->ring->refuse = -ETIMEDOUT;
	fake_answer(r->ring);
	r->ring->refuse = 0;
	r->slow = false;
	check_int(rig_pread(r, &f, 65536, 0), ETIMEDOUT);
	check_int(r->ring->n_keys, 0);
	rig_close(r, &f);
	rig_destroy(r);
	ok("an interrupted batch is not continued if its part has failed");
}

static void test_replaced(void)
{
	struct rig *r = rig_create_ready();
	struct rig_file f = begin_paused(r);

	r->slow = false;
	check_int(ctl_write(r, &f, "claim c\n"), 0);
	check_int(rig_pread(r, &f, 4096, 0), 0);
	check(strcmp((const char *)r->bytes, "ok c\n") == 0, "%s", r->bytes);
	check_int(r->ring->n_keys, 1);
	rig_close(r, &f);
	rig_destroy(r);
	ok("a write ends an interrupted batch, and begins a new one");
}

static void test_drained(void)
{
	struct rig *r = rig_create_ready();
	size_t before = r->ring->n_submitted;
	struct rig_file f = begin(r);
	uint64_t unique = r->unique;

	fake_answer(r->ring);
	tree_drain(r->tree);
	check_int(rig_error(r, unique), ETIMEDOUT);
	rig_turn(r);
	check_int(r->ring->n_submitted, before + 2);
	r->slow = false;
	rig_close(r, &f);
	rig_destroy(r);
	ok("draining ends a batch, and sends no more of it");
}

/* ---- Tokens ---- */

/* Send verb with the token of k plus `off`. It must end with error. */
static void at(struct rig *r, const char *verb, int off, int error)
{
	struct rig_file f = open_ctl(r, O_WRONLY);
	char line[64];

	snprintf(line, sizeof(line), "%s %llu k\n", verb,
		 (unsigned long long)fake_get(r->ring, "k")->token + off);
	int got = ctl_write(r, &f, line);

	check(got == error, "%s: got %s", line, strerror(got));
	rig_close(r, &f);
}

static enum ring_state state_of_k(const struct rig *r)
{
	return fake_get(r->ring, "k")->state;
}

static void test_tokens(void)
{
	struct rig *r = rig_create_ready();

	fake_key(r->ring, "k", RING_HELD, 0, "");
	at(r, "give-at", 1, ENOENT);
	at(r, "park-at", 1, ENOENT);
	at(r, "take-at", 0, ENOENT); /* it is not in recover */
	check_int(state_of_k(r), RING_HELD);
	at(r, "give-at", 0, 0);
	check_int(state_of_k(r), RING_OFFERED);
	check_int(fake_get(r->ring, "k")->reason, RING_GIVEN_BACK);
	at(r, "take-at", 0, ENOENT); /* its back-off is not over */
	at(r, "park-at", 0, ENOENT);
	at(r, "give-at", 0, ENOENT);
	fake_get(r->ring, "k")->backoff_ms = 0;
	at(r, "take-at", 1, ENOENT);
	at(r, "take-at", 0, 0);
	check_int(state_of_k(r), RING_HELD);
	at(r, "park-at", 0, 0);
	check_int(state_of_k(r), RING_PARKED);
	at(r, "park-at", 0, ENOENT);
	fake_pass(r->ring, "k", RING_OFFERED, 0);
	at(r, "park-at", 0, 0);
	fake_pass(r->ring, "k", RING_HELD, 1); /* held by another node */
	at(r, "give-at", 0, ENOENT);
	rig_destroy(r);
	ok("take-at, give-at and park-at require the token, and the same state "
	   "as mv");
}

static void test_token_users(void)
{
	struct rig *r = rig_create_ready();

	fake_key(r->ring, "k", RING_HELD, 0, "");
	rig_become_member(r);
	at(r, "give-at", 0, EPERM);
	at(r, "park-at", 0, EPERM);
	fake_pass(r->ring, "k", RING_OFFERED, 0);
	at(r, "take-at", 0, 0); /* what is offered is for all */
	check_int(fake_get(r->ring, "k")->uid, 2000);
	at(r, "give-at", 0, 0);
	rig_destroy(r);
	ok("take-at, give-at and park-at are for the user of the key");
}

/* The same with keys in a batch. */
static void test_token_batch(void)
{
	struct rig *r = rig_create_ready();
	struct rig_file f = open_ctl(r, O_RDWR);

	fake_key(r->ring, "k", RING_HELD, 0, "");
	fake_key(r->ring, "l", RING_HELD, 0, "");
	struct text x = {0};

	text_printf(&x, "give-at %llu k\npark-at 7 l\npark-at %llu l\n",
		    (unsigned long long)fake_get(r->ring, "k")->token,
		    (unsigned long long)fake_get(r->ring, "l")->token);
	check_int(rig_pwrite(r, &f, x.base, x.len, 0), 0);
	check_int(rig_pread(r, &f, 4096, 0), 0);
	check(strcmp((const char *)r->bytes, "ok k\nENOENT l\nok l\n") == 0,
	      "%s", r->bytes);
	check_int(state_of_k(r), RING_OFFERED);
	check_int(fake_get(r->ring, "l")->state, RING_PARKED);
	text_finish(&x);
	rig_close(r, &f);
	rig_destroy(r);
	ok("take-at, give-at and park-at also work in batches");
}

static int force_line(struct rig *r, const char *line)
{
	struct rig_file f = open_ctl(r, O_WRONLY);
	int got = ctl_write(r, &f, line);

	rig_close(r, &f);
	return got;
}

/* In a batch, force waits for the items before it, and the items after it
 * wait. */
static void test_force_batch(struct rig *r)
{
	struct rig_file f = open_ctl(r, O_RDWR);

	fake_key(r->ring, "l", RING_HELD, 1, "");
	check_int(ctl_write(r, &f,
			    "claim new\nforce new\nforce l\nforce none\n"
			    "claim new\nfinish new\n"),
		  0);
	check_int(rig_pread(r, &f, 4096, 0), 0);
	check(strcmp((const char *)r->bytes,
		     "ok new\nok new\nok l\n"
		     "ENOENT none\nok new\nok new\n") == 0,
	      "%s", r->bytes);
	rig_close(r, &f);
}

static void test_force(void)
{
	struct rig *r = rig_create_ready();

	fake_key(r->ring, "k", RING_HELD, 1, "");
	check_int(force_line(r, "finish k\n"), EREMOTE);
	at(r, "force-at", 1, ENOENT);
	rig_become_member(r);
	check_int(force_line(r, "force k\n"), EPERM);
	at(r, "force-at", 0, EPERM);
	r->uid = 1000; /* the user of the key */
	at(r, "force-at", 0, 0);
	check(fake_get(r->ring, "k") == NULL, "gone");
	check_int(force_line(r, "force k\n"), ENOENT);
	ok("force finishes a key that another node holds, for the user of the "
	   "key");

	r->uid = 0;
	r->ring->refuse_op = -EHOSTUNREACH;
	fake_key(r->ring, "k", RING_HELD, 1, "");
	check_int(force_line(r, "force k\n"), EHOSTUNREACH);
	r->ring->refuse_op = 0;
	test_force_batch(r);
	rig_destroy(r);
	ok("force also works in batches");
}

int main(void)
{
	test_parts();
	test_slices();
	test_throttled();
	test_throttled_drained();
	test_turns();
	test_many_batches();
	test_old_answers();
	test_part_refused();
	test_all_refused();
	test_interrupted();
	test_continued();
	test_refused_while_paused();
	test_replaced();
	test_drained();
	test_tokens();
	test_token_users();
	test_token_batch();
	test_force();
	return 0;
}
