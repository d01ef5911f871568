/* SPDX-License-Identifier: MIT */
/* The output that a key keeps with its success. */
#include "tests/unit/machine/memory_rig.h"

#define LEN 500

static int succeed_with(uint32_t q, const char *name, struct ring_args args)
{
	check_int(submit(q, name, 0), 0);
	check_int(act(q, RING_TAKE, name), 0);
	return ask(q, (struct ring_op){
			      .type = RING_KEEP, .name = name, .args = args});
}

static struct ring_args printed(size_t len)
{
	return (struct ring_args){.output = {filler, len}};
}

static uint32_t kept(uint32_t q, const char *name)
{
	const struct ring_extra *x = key(q, name)->extra;

	return x != NULL ? x->output_len : 0;
}

static void test_life(void)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 1);
	uint32_t q = make_queue("q");

	check_int(succeed_with(q, "a", (struct ring_args){.is_silent = 1}), 0);
	check(key(q, "a")->flags & RING_FLAG_SILENT, "silence is kept");
	check(key(q, "a")->extra == NULL, "and takes no memory");
	uint64_t used = memory_of(w.k).used;

	check_int(succeed_with(q, "b", printed(LEN)), 0);
	check_int(kept(q, "b"), LEN);
	check(memory_of(w.k).used >= 2 * used + LEN, "it is counted");
	check_int(succeed_with(q, "c", printed(RING_OUTPUT_MAX + 1)), 0);
	check_int(kept(q, "c"), 0);
	snapshot();
	check_int(act(q, RING_RETRY, "a"), 0);
	check_int(act(q, RING_RETRY, "b"), 0);
	check(!(key(q, "a")->flags & RING_FLAG_SILENT), "of the former run");
	check_int(kept(q, "b"), 0);
	world_end("a short output is counted and stored, until a retry");
}

static bool is_unsupervised_after(uint32_t q, uint8_t is_unsupervised,
				  enum ring_op_type end)
{
	check_int(ask(q, (struct ring_op){.type = RING_TAKE,
					  .name = "k",
					  .args.is_unsupervised =
						  is_unsupervised}),
		  0);
	check_int(act(q, end, "k"), 0);
	snapshot();
	return ring_key_is_unsupervised(key(q, "k"));
}

static void test_unsupervised(unsigned level)
{
	const bool is_recorded = level >= RING_WAS_UNSUPERVISED_LEVEL;

	world_begin(level, RING_KEEP_S, 1);
	uint32_t q = make_queue("q");

	check_int(submit(q, "k", 0), 0);
	check_int(is_unsupervised_after(q, 1, RING_KEEP), is_recorded);
	check_int(act(q, RING_RETRY, "k"), 0);
	check_int(is_unsupervised_after(q, 0, RING_RETURN), is_recorded);
	check_int(is_unsupervised_after(q, 0, RING_PARK), false);
	check_int(act(q, RING_RETRY, "k"), 0);
	check_int(is_unsupervised_after(q, 1, RING_RETURN), false);
	check_int(is_unsupervised_after(q, 1, RING_GIVE), is_recorded);
	world_end(is_recorded ? "a key records an unsupervised attempt"
			      : "older levels do not record supervision");
}

static void test_fingerprint(void)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 1);
	uint32_t q = make_queue("q");
	struct ring_op op = {.type = RING_MARK_QUEUE,
			     .name = "q",
			     .token = RING_MARK_FINGERPRINT,
			     .args.fingerprint = {"files", 5}};
	struct ring_args args = op.args;

	check_int(ask(q, op), 0);
	args.changed_files = 1;
	check_int(succeed_with(q, "a", args), 0);
	args.changed_files = 4;
	check_int(succeed_with(q, "b", args), 0);
	snapshot();
	check(strcmp(ring_rare(key(q, "a")->extra)->fingerprint, "files") == 0,
	      "key");
	check(strcmp(machine_queue_id(w.k, q)->fingerprint, "files") == 0,
	      "queue");
	check_int(machine_queue_id(w.k, q)->changed_files, 5);
	check_int(act(q, RING_RETRY, "a"), 0);
	check(ring_rare(key(q, "a")->extra)->fingerprint == NULL,
	      "a retry drops it");
	op.args.fingerprint.len = 0;
	check_int(ask(q, op), 0);
	check_int(machine_queue_id(w.k, q)->changed_files, 0);
	args.fingerprint = (struct ring_bytes){filler, RING_FILES_MAX + 1};
	check_int(succeed_with(q, "c", args), -EINVAL);
	world_end("keys and queues store fingerprints");
}

static void test_room(void)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 1);
	uint32_t pinned = make_queue("pinned"), q = make_queue("q");

	for (unsigned i = 0; i < 2000; i++)
		check_int(succeed_with(q, named("%u", i), printed(LEN)), 0);
	check(kept(q, "1999") == LEN && memory_of(w.k).used <= MIB, "the new");
	check(key(q, "1000") == NULL || kept(q, "1000") == 0, "old ones go");
	check_int(set_policy(pinned, RING_POLICY_KEEP, 3600), 0);
	for (unsigned i = 0; i < 800; i++)
		check_int(succeed_with(pinned, named("%u", i), printed(LEN)),
			  0);
	check(kept(pinned, "0") == LEN && kept(pinned, "799") == 0, "half");
	world_end("outputs are dropped to make room for keys, and no success "
		  "is refused");
}

static void test_level(void)
{
	world_begin(RING_QUEUES_LEVEL, RING_KEEP_S, 1);
	uint32_t q = make_queue("q");

	check(machine_op_level(RING_KEEP,
			       &(struct ring_args){.is_silent = 1}) ==
		      RING_LEVEL_1_2,
	      "silence");
	check_int(succeed_with(q, "b", printed(LEN)), -EPROTONOSUPPORT);
	world_end("outputs need feature level 4");
}

static void run(uint64_t seed)
{
	(void)seed;
	test_life();
	test_unsupervised(RING_WAS_UNSUPERVISED_LEVEL);
	test_unsupervised(RING_WAS_UNSUPERVISED_LEVEL - 1);
	test_fingerprint();
	test_room();
	test_level();
}

int main(void)
{
	return scratch_run(run, 0);
}
